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
_FREE_TEXT = re.compile(r"pattern|regex|match|query|path|route|handler|ur[il]|key|index|user|_id$")


def series_of(selector: VectorSelector, recorded: Collection[str]) -> Series:
    """``recorded`` are the names of the recording rules, whose series can have any labels."""
    name = promql.metric_name(selector)
    matchers = promql.matchers(selector)
    matchers = [matcher for matcher in matchers if matcher[0] != "__name__"]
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
    name = promql.metric_name(selector)
    matchers = promql.matchers(selector)
    metric = None if name in recorded else exporters.describe(name)
    if name not in recorded and (missing := exporters.not_exported(name)):
        yield NEVER.failed(
            "metric-not-exported",
            at,
            f"{name} selects nothing: {missing[0]}",
            missing[1],
            "warning",
        )

    by_label = grouped((label, (operator, value)) for label, operator, value in set(matchers))
    for label, operator, value in dict.fromkeys(matchers):
        # The instance of a probed endpoint.
        shown = redact_text(value, "path") if "://" in value else value
        text = f'{label}{operator}"{shown}"'
        is_name = bool(_NAMES.fullmatch(label))
        is_pattern = re.search(r"\.[*+]", value) or (
            _PATTERN.search(value) and not _FREE_TEXT.search(label)
        )
        if operator in {"=", "!="} and (is_pattern or (is_name and re.search(r"[*|]", value))):
            regex = re.sub(r"(?<![.\])])\*", ".*", shown)
            effect = "matches no series" if operator == "=" else "excludes no series"
            message = f"{text} {effect}: {operator} compares the text literally"
            remedy = f'write {label}{operator[0]}~"{regex}"'
            is_certain = is_name or re.fullmatch(r"\([\w.-]+(\|[\w.-]+)+\)", value)
            yield NEVER.failed(
                "pattern-in-equality", at, message, remedy, None if is_certain else "warning"
            )
        elif operator in {"=~", "!~"} and re.search(r"\w[-_]\*(?:$|\|)", value):
            message = (
                f"{text} is a regular expression, in which * repeats only the character before it"
            )
            remedy = 'write {}{}"{}"'.format(label, operator, re.sub(r"(?<=[-_])\*", ".*", shown))
            yield (NEVER if operator == "=~" else UNRELIABLE).failed(
                "glob-in-regex", at, message, remedy, "warning"
            )
        elif operator == "=" and any(
            promql.accepts(*other, value) is False for other in by_label[label]
        ):
            message = f"{text} contradicts another matcher for {label}, and a series must satisfy all of them"
            yield NEVER.failed(
                "contradictory-matchers", at, message, f'list alternatives as {label}=~"a|b"'
            )
            return
        elif metric is None or promql.accepts(operator, value, "") is not False:
            continue
        elif (values := metric.values.get(label)) and all(
            promql.accepts(operator, value, v) is False for v in values
        ):
            message = f"{text} matches no series of {name}"
            yield NEVER.failed(
                "unknown-label-value", at, message, f"use one of {', '.join(values)}"
            )
        elif label in metric.lacks.split() or (
            label.startswith("label_") and name.startswith("kube_")
        ):
            message = (
                f"{text} matches nothing unless relabeling adds {label}: {name} has no such label"
            )
            if label in {"pod_name", "container_name"}:
                remedy = f"use the label {label.removesuffix('_name')}"
            else:
                remedy = f"join {name} with a metric that has {label}"
            yield NEVER.failed("unknown-label", at, message, remedy, "warning")
