"""Asks a server whether the series of a rule exist, and tells a wrong selector from one that waits for a failure.

A missing series is *certain* if it will not appear by itself, as with a misspelled metric or an unknown job. It
is not certain if an event may create it, as with ``code="500"`` before the first error.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from difflib import SequenceMatcher

import promql_parser as ast

from pytest_k8sha.experiments.probes.metric_sources import MissingSeries
from pytest_k8sha.systems.prometheus import exporters, promql
from pytest_k8sha.systems.prometheus.expression_rules import ABSENT

_TARGET_LABELS = frozenset({"job", "cluster"})
"""Their values do not depend on what happens in the target."""
_EVENT = re.compile(r"_(total|count|sum|bucket)$|error|fail")
"""Client libraries export a metric with labels only after its first event."""
_BY_INVENTORY = ("kube_", "kubelet_", "node_", "container_")
"""These metrics exist only where there is an object or a device of their kind."""


@dataclass
class SeriesSearch:
    """Looks up the selectors of rules on one server, and caches the answers.

    ``has_result`` runs a query. ``names`` are the metrics of the last ``history`` seconds, and ``recorded``
    those of the recording rules. ``optional`` is a regular expression for the metrics that may be missing.
    """

    has_result: Callable[[str], bool]
    names: Collection[str]
    recorded: Collection[str]
    history: int
    optional: str = ""
    _exists: dict[str, bool] = field(default_factory=dict)

    def missing(self, query: str) -> list[MissingSeries]:
        """Returns the series that a query needs and that the server does not have."""
        try:
            return self._missing(promql.parse(query))
        except (promql.InvalidExpression, promql.UnsupportedExpression) as reason:
            return [MissingSeries(f"its series were not looked up: {reason}", is_certain=False)]

    def _missing(self, node: ast.Expr) -> list[MissingSeries]:
        if isinstance(node, ast.VectorSelector):
            series = self._search(node)
            return [series] if series else []
        if isinstance(node, ast.Call) and node.func.name in ABSENT:
            return []

        operator = str(node.op) if isinstance(node, ast.BinaryExpr) else ""
        children = promql.children(node)
        if operator == "or":
            return self._missing_in_best(children)
        if operator == "unless":  # its right side may be empty
            children = children[:1]

        missing = []
        for child in children:
            missing.extend(self._missing(child))
        return missing

    def _missing_in_best(self, sides: Iterable[ast.Expr]) -> list[MissingSeries]:
        """Returns what the more complete side of ``or`` lacks, because one side is enough."""
        candidates = []
        for side in sides:
            missing = self._missing(side)
            if promql.selectors(side):  # a default such as vector(0) does not count
                candidates.append(missing)

        def gravity(missing: list[MissingSeries]) -> tuple[bool, int]:
            return any(series.is_certain for series in missing), len(missing)

        return min(candidates, key=gravity, default=[])

    def _search(self, selector: ast.VectorSelector) -> MissingSeries | None:
        """Returns why a selector finds no series, or None if it finds some or need not."""
        name = promql.metric_name(selector)
        matchers = [
            matcher for matcher in promql.matchers(selector) if not name or matcher[0] != "__name__"
        ]
        if name.startswith("ALERTS") or (self.optional and re.fullmatch(self.optional, name)):
            return None
        if (name in self.names or not name) and self._exist(name, matchers):
            return None
        if not name:
            return MissingSeries(
                f"{promql.selector_text(selector)} selects no series now", is_certain=False
            )
        if name not in self.names:
            return self._unknown_metric(name)

        may_appear = (
            bool(_EVENT.search(name)) or name.startswith(_BY_INVENTORY) or name in self.recorded
        )
        targets = [matcher for matcher in matchers if matcher[0] in _TARGET_LABELS]
        if targets and not self._exist(name, targets):
            text = promql.matchers_text("", targets)
            if may_appear and self._exist("up", targets):
                return MissingSeries(f"{name} has no series with {text} yet", is_certain=False)
            return MissingSeries(f"{name} has no series with {text}", is_certain=True)

        # A matcher that rejects the empty value needs its label to exist.
        for label, operator, value in matchers:
            if promql.accepts(operator, value, "") is False and not self._exist(
                name, [*targets, (label, "!=", "")]
            ):
                is_certain = not name.startswith(_BY_INVENTORY) and name not in self.recorded
                return MissingSeries(f"no series of {name} has the label {label}", is_certain)

        # A value such as code="500" appears with the failure that the rule is for.
        return MissingSeries(
            f"{name} has no series with {promql.matchers_text('', matchers)} yet", is_certain=False
        )

    def _unknown_metric(self, name: str) -> MissingSeries:
        """Explains a metric that the server does not have at all."""
        if name in self.recorded:
            return MissingSeries(f"the recording rule {name} has no result yet", is_certain=False)

        problem = f"the metric {name} does not exist"
        prefix = f"{name.partition('_')[0]}_"
        removed = exporters.not_exported(name)
        if removed:
            return MissingSeries(f"{problem}: {removed[0]}", is_certain=True)
        if ":" in name:  # by convention, only recording rules use colons
            return MissingSeries(
                f"{problem}, and no rule of this server records it", is_certain=True
            )

        siblings = [other for other in self.names if other.startswith(prefix)]
        if not siblings:
            return MissingSeries(
                f"{problem}, nor does any other that starts with {prefix}", is_certain=True
            )

        similar = next((other for other in sorted(siblings) if _is_misspelling(name, other)), "")
        if similar:
            return MissingSeries(f"{problem}, but {similar} does", is_certain=True)
        if _EVENT.search(name) or name.startswith(_BY_INVENTORY):
            return MissingSeries(
                f"{problem} yet; it may appear with the first event or object", is_certain=False
            )

        return MissingSeries(problem, is_certain=True)

    def _exist(self, name: str, matchers: list[tuple[str, str, str]]) -> bool:
        """Whether a selector has a series now or in the history.

        The history is read only if there is no current series, because that costs more.
        """
        selector = promql.matchers_text(name, matchers)
        if selector not in self._exists:
            queries = f"count({selector})", f"count(last_over_time({selector}[{self.history}s]))"
            self._exists[selector] = any(map(self.has_result, queries))
        return self._exists[selector]


def _is_misspelling(name: str, other: str) -> bool:
    """Whether two names differ only in the suffix ``_total``, or in the spelling of one part."""
    parts = name.split("_")
    other_parts = other.split("_")
    if len(parts) != len(other_parts):
        return other == f"{name}_total"

    differences = [(a, b) for a, b in zip(parts, other_parts, strict=True) if a != b]
    if len(differences) != 1:
        return False

    part, other_part = differences[0]
    is_close = SequenceMatcher(None, part, other_part).ratio() >= 0.8
    # The same first letters rule out opposites, such as "available" and "unavailable".
    return is_close and part.isalpha() and part[:2] == other_part[:2]
