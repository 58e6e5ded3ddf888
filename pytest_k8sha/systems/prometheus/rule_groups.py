"""Finds the mistakes in rule groups: those of a rule file, or of the ``spec`` of a PrometheusRule."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import promql_parser as ast

from pytest_k8sha.systems.prometheus import alert_rules, exporters, fields, promql, templates
from pytest_k8sha.systems.prometheus.expression_rules import RATES, Analysis
from pytest_k8sha.systems.prometheus.fields import mappings
from pytest_k8sha.systems.prometheus.mistakes import INVALID_RULE, NOT_ANALYZED, UNRELIABLE
from pytest_k8sha.systems.prometheus.rule_context import RuleContext, context_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object, Scope

LOOKBACK = 300
"""Seconds for which a query still sees the last sample of a series."""


def mistakes_of(document: Any, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes of all groups and rules. Each message about a rule starts with that rule's name.

    ``document`` has the key ``groups``. ``at`` has a path if it is the spec of a PrometheusRule.
    """
    context = context_of(scope)
    if not at.path:
        context.add_rules(document)

    yield from fields.check(
        document, "PrometheusRule" if at.path else "rule file", at, INVALID_RULE
    )
    names = set()
    for index, group in mappings(document, "groups"):
        location = at / "groups" / index
        name = str(group.get("name", ""))
        yield from fields.check(group, "rule group", location, INVALID_RULE)
        if not name or name in names:
            message = f"two groups have the name {name}" if name else "the group has no name"
            yield INVALID_RULE.failed(
                "group-name", location, message, "give each group its own name"
            )

        names.add(name)
        interval = promql.seconds(group.get("interval")) or 0
        for number, rule in mappings(group, "rules"):
            title = (
                f"alert {rule['alert']}"
                if rule.get("alert")
                else f"rule {rule.get('record') or number + 1}"
            )
            for mistake in _rule(rule, interval, context, location / "rules" / number):
                yield replace(mistake, seen=f"{title}: {mistake.seen}")


def _rule(rule: Object, interval: float, context: RuleContext, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes of one rule. ``interval`` is that of its group in seconds, or 0 if it sets none."""
    yield from _structure(rule, at)
    try:
        root = promql.parse(str(rule.get("expr", "")))
    except promql.UnsupportedExpression as reason:
        yield NOT_ANALYZED.failed("not-analyzed", at / "expr", f"not analyzed: {reason}")
        return
    except promql.InvalidExpression as reason:
        remedy = "correct the expression"
        if "in label matching, expected string" in str(reason):
            remedy = "compare the label with a quoted string; a matcher cannot compare two labels"
        message = f"the expression is not valid PromQL, so no rule of this file or object is loaded: {reason}"
        yield INVALID_RULE.failed("invalid-promql", at / "expr", message, remedy)
        return

    if not promql.is_instant(root):
        message = "each evaluation fails, because the result is not an instant vector or a number"
        yield INVALID_RULE.failed(
            "result-type", at / "expr", message, "apply a function such as rate() to the range"
        )
        return

    # An expression that has a removed metric and its successor is written for both versions of the exporter.
    names = {promql.metric_name(selector) for selector in promql.selectors(root)}
    replaced = {name for name in names if exporters.successor(name) in names}
    analysis = Analysis(at / "expr", context.recorded | replaced if replaced else context.recorded)
    series = analysis.series(root)
    yield from analysis.mistakes
    yield from _interval_mistakes(rule, root, interval, at)
    yield from _quota_ratio(root, at / "expr")
    if rule.get("alert"):
        yield from alert_rules.mistakes_of(rule, root, series, context, at)


def _structure(rule: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the fields of a rule, apart from its expression."""
    yield from fields.check(rule, "rule", at, INVALID_RULE)
    if bool(rule.get("alert")) == bool(rule.get("record")):
        yield INVALID_RULE.failed(
            "rule-type", at, "a rule needs exactly one of alert and record", "set one of them"
        )
    elif rule.get("record"):
        for key in ("for", "keep_firing_for", "annotations"):
            if rule.get(key) and promql.seconds(rule[key]) != 0:
                yield INVALID_RULE.failed(
                    "alert-field", at / key, f"a recording rule cannot have {key}", "remove it"
                )

        name = str(rule["record"])
        if not re.fullmatch(r"[A-Za-z_:][\w:]*", name, re.ASCII):
            message = "the name is not a valid metric name"
            is_fatal = "{" in name or "}" in name
            if not is_fatal:
                message += " before Prometheus 3"
            remedy = "use only letters, digits, underscores and colons"
            yield INVALID_RULE.failed(
                "metric-name", at / "record", message, remedy, None if is_fatal else "warning"
            )

    for section in ("labels", "annotations"):
        for key, text in (rule.get(section) or {}).items():
            location = at / section / key
            # The schema of a PrometheusRule requires strings, while a rule file may have a number here.
            if at.path[0] == "spec" and not isinstance(text, str):
                yield INVALID_RULE.failed(
                    "wrong-type", location, f"the value of {key} is not a string", "quote it"
                )
            elif rule.get("alert") and (problem := templates.syntax_problem(str(text))):
                remedy = (
                    "remove the backslash" if problem.startswith("\\") else "correct the template"
                )
                yield INVALID_RULE.failed(
                    "invalid-template", location, f"the template is invalid: {problem}", remedy
                )

            if not re.fullmatch(r"[A-Za-z_]\w*", key, re.ASCII):
                message = f"{key} is not a valid name before Prometheus 3"
                remedy = "use letters, digits and underscores"
                yield INVALID_RULE.failed("label-name", location, message, remedy, "warning")


def _interval_mistakes(
    rule: Object, root: ast.Expr, interval: float, at: FieldPath
) -> Iterator[Finding]:
    """Reports a group that runs so rarely that a recorded series has gaps, or that a rate misses samples."""
    if rule.get("record") and interval > LOOKBACK:
        message = f"its group runs every {interval:g} s, but an instant query sees a sample for only {LOOKBACK} s"
        remedy = (
            "set the interval of the group to 2m or less, or read the series with last_over_time()"
        )
        yield UNRELIABLE.failed("recorded-too-rarely", at / "record", message, remedy)
        return

    calls = (
        node for node in promql.walk(root) if isinstance(node, ast.Call) and node.func.name in RATES
    )
    windows = [
        call.args[0].range.total_seconds()
        for call in calls
        if isinstance(call.args[0], ast.MatrixSelector)
    ]
    if windows and max(windows) < interval:
        message = f"its group runs every {interval:g} s, but the rule looks at only the last {max(windows):g} s"
        remedy = "make the range at least as long as the interval of the group"
        yield UNRELIABLE.failed("range-shorter-than-interval", at / "expr", message, remedy)


def _quota_ratio(root: ast.Expr, at: FieldPath) -> Iterator[Finding]:
    """Reports the usage of containers, or a count of pods, that is divided by a quota."""
    for node in promql.walk(root):
        if not isinstance(node, ast.BinaryExpr) or str(node.op) != "/":
            continue

        used = {promql.metric_name(selector) for selector in promql.selectors(node.lhs)}
        hard = {promql.metric_name(selector) for selector in promql.selectors(node.rhs)}
        is_usage = used and all(name.startswith(("container_", "kube_pod_info")) for name in used)
        if is_usage and hard == {"kube_resourcequota"}:
            message = (
                "this ratio does not show when the quota is exhausted: a quota counts requests and limits, not "
                "usage, and leaves out completed pods"
            )
            remedy = 'to watch the quota, divide kube_resourcequota{type="used"} by type="hard", ignoring (type)'
            yield UNRELIABLE.failed("usage-is-not-quota", at, message, remedy, "note")
