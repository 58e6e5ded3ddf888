"""Finds the mistakes in one series selector, and derives what is known about its series."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import redact_text
from pytest_k8sha.systems.prometheus import exporters, promql
from pytest_k8sha.systems.prometheus.mistakes import NEVER, UNRELIABLE
from pytest_k8sha.systems.prometheus.series import Series

if TYPE_CHECKING:
    from promql_parser import VectorSelector

    from pytest_k8sha.extension import FieldPath, Finding

_NAMES = re.compile(
    r"job|instance|cluster|namespace|pod|container|node|deployment|statefulset|phase|code|status"
)
"""Labels whose values never contain the characters of a pattern, unlike a path or a host."""
_PATTERN = re.compile(
    r"^(?!(?:in|out)bound\|)[\w.(-]+(?:\|[\w.()-]+)+$|^\^.+\$$|^\d\.\.$|\[\w-\w\]|\\d|^[\w-]+-\*$"
)
"""Alternatives, anchors and wildcards. Istio's names for Envoy's clusters have a ``|`` too."""
# Labels whose values may rightly look like a pattern.
_FREE_TEXT = re.compile(r"pattern|regex|match|query|path|route|handler|ur[il]|key|index|user|_id$")


def series_of(selector: VectorSelector, recorded: Collection[str]) -> Series:
    """Returns the labels and values that a selector's series have, from its matchers and from the metric's
    exporter.

    ``recorded`` are the names of the recording rules, whose series can have any labels.
    """
    name = promql.metric_name(selector)
    matchers = promql.matchers(selector)
    matchers = [matcher for matcher in matchers if matcher[0] != "__name__"]
    # A matcher that rejects the empty value proves that its label is present.
    fixed = {
        label: ""
        for label, operator, value in matchers
        if promql.accepts(operator, value, "") is False
    }
    fixed |= {label: value for label, operator, value in matchers if operator == "=" and value}
    dropped = frozenset(
        label for label, operator, value in matchers if (operator, value) == ("=", "")
    )
    if not name or ":" in name or name in recorded or name.startswith("ALERTS"):
        return Series(fixed=fixed, dropped=dropped)

    target_labels = frozenset({"job", "instance"}) - dropped
    metric = exporters.describe(name)
    if metric is None:
        return Series(fixed=fixed, dropped=dropped, likely=target_labels)

    keys = frozenset(metric.keys.split())
    return Series(
        fixed=fixed,
        dropped=dropped,
        likely=target_labels | keys,
        unlikely=frozenset(metric.lacks.split()) - fixed.keys(),
        varying=frozenset(key for key in keys if not fixed.get(key)),
        low=metric.low,
        high=metric.high,
        is_conditional="reason" in keys,  # such a series exists only while the reason applies
    )


def mistakes_of(
    selector: VectorSelector, recorded: Collection[str], at: FieldPath
) -> Iterator[Finding]:
    """Yields the mistakes of a selector: one for its metric, and at most one for each matcher."""
    name = promql.metric_name(selector)
    matchers = promql.matchers(selector)
    is_recorded = name in recorded
    missing = None if is_recorded else exporters.not_exported(name)
    if missing:
        reason, remedy = missing
        message = f"{name} selects nothing: {reason}"
        yield NEVER.failed("metric-not-exported", at, message, remedy, "warning")

    by_label = grouped((label, (operator, value)) for label, operator, value in set(matchers))
    for matcher in dict.fromkeys(matchers):
        label, operator, value = matcher
        mistake = _pattern_mistake(matcher, at)
        if mistake is not None:
            yield mistake
            continue

        others = by_label[label] if operator == "=" else []
        if any(promql.accepts(*other, value) is False for other in others):
            message = f"{_text(matcher)} contradicts another matcher for {label}, and a series must satisfy all of them"
            remedy = f'list alternatives as {label}=~"a|b"'
            yield NEVER.failed("contradictory-matchers", at, message, remedy)
            return

        if not is_recorded:
            yield from _label_mistakes(name, matcher, at)


def _shown(value: str) -> str:
    # The instance of a probed endpoint is a URL, which may hold a secret.
    return redact_text(value, "path") if "://" in value else value


def _text(matcher: tuple[str, str, str]) -> str:
    label, operator, value = matcher
    return f'{label}{operator}"{_shown(value)}"'


def _pattern_mistake(matcher: tuple[str, str, str], at: FieldPath) -> Finding | None:
    """Finds a pattern that is compared literally, or a glob that is read as a regular expression."""
    label, operator, value = matcher
    is_name = bool(_NAMES.fullmatch(label))
    is_pattern = (
        re.search(r"\.[*+]", value)
        or (_PATTERN.search(value) and not _FREE_TEXT.search(label))
        or (is_name and re.search(r"[*|]", value))
    )
    if operator in {"=", "!="} and is_pattern:
        regex = re.sub(r"(?<![.\])])\*", ".*", _shown(value))
        effect = "matches no series" if operator == "=" else "excludes no series"
        message = f"{_text(matcher)} {effect}: {operator} compares the text literally"
        remedy = f'write {label}{operator[0]}~"{regex}"'
        is_certain = is_name or re.fullmatch(r"\([\w.-]+(\|[\w.-]+)+\)", value)
        return NEVER.failed(
            "pattern-in-equality", at, message, remedy, None if is_certain else "warning"
        )

    # Matches a glob such as "web-*".
    if operator in {"=~", "!~"} and re.search(r"\w[-_]\*(?:$|\|)", value):
        regex = re.sub(r"(?<=[-_])\*", ".*", _shown(value))
        message = f"{_text(matcher)} is a regular expression, in which * repeats only the character before it"
        remedy = f'write {label}{operator}"{regex}"'
        rule = NEVER if operator == "=~" else UNRELIABLE
        return rule.failed("glob-in-regex", at, message, remedy, "warning")

    return None


def _label_mistakes(name: str, matcher: tuple[str, str, str], at: FieldPath) -> Iterator[Finding]:
    """Reports a matcher that needs a label or a value which the exporter of the metric does not write."""
    label, operator, value = matcher
    metric = exporters.describe(name)
    # A matcher that accepts the empty string also matches a series without the label.
    if metric is None or promql.accepts(operator, value, "") is not False:
        return

    known = metric.values.get(label)
    is_object_label = label.startswith("label_") and name.startswith("kube_")
    if known and all(promql.accepts(operator, value, each) is False for each in known):
        message = f"{_text(matcher)} matches no series of {name}"
        yield NEVER.failed("unknown-label-value", at, message, f"use one of {', '.join(known)}")
    elif label in metric.lacks.split() or is_object_label:
        message = f"{_text(matcher)} matches nothing unless relabeling adds {label}: {name} has no such label"
        if label in {"pod_name", "container_name"}:
            remedy = f"use the label {label.removesuffix('_name')}"
        else:
            remedy = f"join {name} with a metric that has {label}"
        yield NEVER.failed("unknown-label", at, message, remedy, "warning")
