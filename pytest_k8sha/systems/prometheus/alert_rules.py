"""Finds the mistakes of one alerting rule whose expression parses."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

import promql_parser as ast

from pytest_k8sha.systems.prometheus import exporters, promql, templates
from pytest_k8sha.systems.prometheus.mistakes import ALWAYS, EMPTY_LABEL, NEVER, UNRELIABLE
from pytest_k8sha.systems.prometheus.series import MIRRORED

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object
    from pytest_k8sha.systems.prometheus.rule_context import RuleContext
    from pytest_k8sha.systems.prometheus.series import Series

_MEMBERS = frozenset({"cluster", "instance", "node", "pod"})
"""Labels that differ between the members of a healthy group."""
# An expression for the age of a process: "mysql_global_status_uptime" or "time() - process_start_time_seconds".
_AGE = re.compile(
    r"(?:\w+(?:uptime(?:_in)?_seconds|_status_uptime)|time\(\) - \w+_(?:start|boot)_time\w*)(?:\{.*\})?"
)


def mistakes_of(
    rule: Object, root: ast.Expr, series: Series, context: RuleContext, at: FieldPath
) -> Iterator[Finding]:
    """Yields the mistakes in the condition and the templates of an alert. ``series`` describes the result of
    ``root``."""
    root = promql.unwrap(root)
    yield from _always_fires(root, series, at / "expr")
    yield from _healthy_series(root, at / "expr")
    if isinstance(root, ast.BinaryExpr) and (operator := str(root.op)) in MIRRORED:
        left = promql.unwrap(root.lhs)
        right = promql.unwrap(root.rhs)
        # The number may be on either side: "5 < x" is read as "x > 5".
        for operand, comparison, threshold in (
            (left, operator, right),
            (right, MIRRORED[operator], left),
        ):
            if isinstance(threshold, ast.NumberLiteral):
                yield from _threshold(
                    operand, f"{comparison} {threshold.val:g}", context, at / "expr"
                )
                is_age = comparison in {"<", "<="} and _AGE.fullmatch(str(operand))
                if is_age and 0 < threshold.val <= (promql.seconds(rule.get("for")) or 0):
                    message = f"it misses a single restart, after which the condition holds for {threshold.val:g} s"
                    yield UNRELIABLE.failed(
                        "for-outlasts-age", at / "for", message, "remove for, or shorten it"
                    )

    yield from _template_mistakes(rule, series, at)


def _template_mistakes(rule: Object, series: Series, at: FieldPath) -> Iterator[Finding]:
    """Reports a template that prints a dropped label, and a label that contains the changing value."""
    for section in ("labels", "annotations"):
        for key, text in (rule.get(section) or {}).items():
            dropped = [
                label for label in templates.printed_labels(str(text)) if series.lacks(label)
            ]
            if dropped:
                message = (
                    f"$labels.{dropped[0]} is always empty, because the expression drops that label"
                )
                remedy = f"keep {dropped[0]} in by (…) or on (…), or remove it from the template"
                yield EMPTY_LABEL.failed("label-dropped", at / section / key, message, remedy)

            if (
                section == "labels"
                and templates.prints_value(str(text))
                and series.low != series.high
            ):
                message = f"the label {key} contains the value, so each new value starts a new alert and resets for"
                yield NEVER.failed(
                    "value-in-label", at / section / key, message, "use an annotation", "warning"
                )


def _always_fires(root: ast.Expr, series: Series, at: FieldPath) -> Iterator[Finding]:
    """Reports an expression that returns a series whatever the values are. An alert fires for each series."""
    if not promql.selectors(root):  # a heartbeat such as vector(1)
        return
    if isinstance(root, ast.BinaryExpr) and root.modifier and root.modifier.return_bool:
        message = "with bool, the comparison returns 0 instead of dropping a series, and the alert fires for that too"
        yield ALWAYS.failed("bool-comparison", at, message, "remove bool")
    elif series.is_never_empty:
        message = "the expression always returns a series, so the alert always fires"
        yield ALWAYS.failed(
            "never-empty", at, message, "apply the comparison last, as in (x or vector(0)) > 1"
        )
    elif not series.is_conditional:
        message = "no comparison can drop a series, so the alert fires whatever the value is"
        yield ALWAYS.failed(
            "no-condition", at, message, "compare the value with a threshold that is not always met"
        )


def _healthy_series(root: ast.Expr, at: FieldPath) -> Iterator[Finding]:
    """Finds selectors that include series whose values look like a problem in a healthy cluster."""
    if any(
        isinstance(node, ast.BinaryExpr) and str(node.op) in {"and", "unless", "*"}
        for node in promql.walk(root)
    ):
        return  # another operand may exclude them

    has_quantile = any(
        isinstance(n, ast.Call) and n.func.name == "histogram_quantile" for n in promql.walk(root)
    )
    for selector in promql.selectors(root):
        name = promql.metric_name(selector)
        if name == "kube_pod_status_phase" and _selects(
            selector, "phase", "Succeeded", "Failed", "Pending"
        ):
            if not _selects(selector, "phase", "Running"):
                message = "the selector includes the phase Succeeded, so the alert fires for each completed pod"
                yield ALWAYS.failed(
                    "completed-pods", at, message, 'select phase=~"Pending|Failed|Unknown"'
                )
        elif (
            name == "apiserver_request_duration_seconds_bucket"
            and has_quantile
            and _selects(selector, "verb", "WATCH")
        ):
            message = (
                "the quantile includes WATCH and CONNECT requests, which stay open for minutes"
            )
            yield ALWAYS.failed(
                "long-running-requests", at, message, 'add the matcher verb!~"WATCH|CONNECT"'
            )


def _selects(selector: ast.VectorSelector, label: str, *values: str) -> bool:
    """Whether a selector certainly accepts all of these values of a label."""
    matchers = [
        (operator, pattern)
        for name, operator, pattern in promql.matchers(selector)
        if name == label
    ]
    return all(
        promql.accepts(operator, pattern, value)
        for operator, pattern in matchers
        for value in values
    )


def _threshold(
    operand: ast.Expr, condition: str, context: RuleContext, at: FieldPath
) -> Iterator[Finding]:
    """Yields the mistakes of an alert that compares ``operand`` with a number, as in the ``condition`` "> 1"."""
    if isinstance(operand, ast.VectorSelector):
        yield from _selector_threshold(operand, condition, context, at)
    elif isinstance(operand, ast.AggregateExpr) and condition in {"> 1", "!= 1", ">= 2"}:
        yield from _counts_members(operand, at)


def _selector_threshold(
    selector: ast.VectorSelector, condition: str, context: RuleContext, at: FieldPath
) -> Iterator[Finding]:
    """Reports a threshold on a counter, and an alert on ``up`` that misses a target that has vanished."""
    name = promql.metric_name(selector)
    metric = exporters.describe(name)
    if metric and metric.is_counter and condition.startswith(">"):
        message = (
            f"the counter {name} only grows, so the alert does not resolve when the problem ends"
        )
        yield ALWAYS.failed("counter-threshold", at, message, "compare increase(…[15m]) instead")
        return

    jobs = [matcher for matcher in promql.matchers(selector) if matcher[0] == "job"]
    if name != "up" or condition not in {"== 0", "< 1", "!= 1"} or not jobs:
        return

    _, operator, job = jobs[0]
    if context.may_vanish_unnoticed(operator, job):
        message = "up has no series for a target that service discovery no longer lists, so the alert stays silent"
        remedy = f'add an alert on absent(up{{job{operator}"{job}"}}), one for each cluster'
        # A rule file is often linted without its prometheus.yml, in which the job may have static targets.
        is_rule_file = at.path[0] != "spec"
        yield UNRELIABLE.failed(
            "up-without-absent", at, message, remedy, "note" if is_rule_file else None
        )


def _counts_members(outer: ast.AggregateExpr, at: FieldPath) -> Iterator[Finding]:
    """Reports ``count(count by (pod, version) (…))``, which is meant to count versions and counts pods."""
    if str(outer.op) != "count" or outer.modifier is not None:
        return

    inner = promql.unwrap(outer.expr)
    if not isinstance(inner, ast.AggregateExpr) or not inner.modifier:
        return
    if inner.modifier.type != ast.AggModifierType.By:
        return
    if not isinstance(promql.unwrap(inner.expr), ast.VectorSelector):
        return

    members = [label for label in inner.modifier.labels if label in _MEMBERS]
    versions = [label for label in inner.modifier.labels if label not in _MEMBERS]
    if members and any(re.search("hash|version|revision", label) for label in versions):
        listed = ", ".join(versions)
        message = (
            f"it counts one series for each {members[0]}, so it fires with two of them, even if their "
            f"{listed} is the same"
        )
        yield ALWAYS.failed("counts-members", at, message, f"group by ({listed}) only")
