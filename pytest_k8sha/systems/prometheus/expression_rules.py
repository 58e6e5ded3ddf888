"""Follows labels and values through an expression, and finds the parts that cannot work.

The analysis goes from the selectors upwards, and computes a `Series` for each node: the labels and values that
its result can have. For example, ``count(up)`` is at least 1, so ``count(up) == 0`` is never true.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING

import promql_parser as ast

from pytest_k8sha.systems.prometheus import exporters, promql, selector_rules
from pytest_k8sha.systems.prometheus.mistakes import NEVER, UNRELIABLE
from pytest_k8sha.systems.prometheus.series import MIRRORED, Series

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding


RATES = frozenset({"rate", "irate", "increase", "resets"})
ABSENT = frozenset({"absent", "absent_over_time"})
# The lowest and highest value that each function can return.
_RANGES = {
    **dict.fromkeys([*RATES, "changes", "sqrt", "stddev_over_time"], (0, inf)),
    "count_over_time": (1, inf),
    "present_over_time": (1, 1),
    "minute": (0, 59),
    "hour": (0, 23),
    "day_of_week": (0, 6),
}
# The functions whose values stay within the range of their argument.
_SAME_RANGE = frozenset(
    {
        "label_replace",
        "label_join",
        "sort",
        "sort_desc",
        "min_over_time",
        "max_over_time",
        "avg_over_time",
        "last_over_time",
    }
)
_PER_CGROUP = frozenset(
    {
        "container_cpu_usage_seconds_total",
        "container_memory_working_set_bytes",
        "container_memory_usage_bytes",
    }
)
_CGROUP_LABELS = ("container", "container_name", "image", "id", "name")
_NO_LABELS = Series(only=frozenset(), is_conditional=False, is_never_empty=True)


@dataclass
class Analysis:
    """Collects the mistakes of the expression at ``at``. ``recorded`` are the names of the known recording rules."""

    at: FieldPath
    recorded: Collection[str] = ()
    mistakes: list[Finding] = field(default_factory=list)

    def series(self, node: ast.Expr) -> Series:
        """Returns what is known about the result of a node, and adds the mistakes in it to ``mistakes``."""
        if isinstance(node, ast.VectorSelector):
            self.mistakes += selector_rules.mistakes_of(node, self.recorded, self.at)
            return selector_rules.series_of(node, self.recorded)
        if isinstance(node, ast.NumberLiteral):
            return replace(_NO_LABELS, is_scalar=True).between(node.val, node.val)

        operands = [self.series(child) for child in promql.children(node)]
        if isinstance(node, ast.AggregateExpr):
            self._check_cgroups(node, operands[-1])
            return _aggregate(node, operands[-1])
        if isinstance(node, ast.Call):
            return self._call(node, operands)
        if isinstance(node, ast.BinaryExpr):
            return self._binary(node, *operands)
        if isinstance(node, ast.UnaryExpr):
            operand = operands[0]
            return operand.between(-operand.high, -operand.low)

        return operands[0] if operands else Series(is_scalar=True)

    def _call(self, node: ast.Call, arguments: list[Series]) -> Series:
        name = node.func.name
        if node.func.return_type == ast.ValueType.Scalar:
            return replace(_NO_LABELS, is_scalar=True)
        if name in ABSENT:
            return _absent(node.args[0])
        if name == "vector":
            return _NO_LABELS.between(arguments[0].low, arguments[0].high)
        if name in {"info", "histogram_quantiles"}:
            return Series()

        series = next((argument for argument in arguments if not argument.is_scalar), _NO_LABELS)
        if name in RATES:
            argument = promql.unwrap(node.args[0])
            self._check_counter(name, argument)
            # Unlike a subquery, a plain range filters no samples.
            if isinstance(argument, ast.MatrixSelector):
                series = replace(series, is_conditional=False)
        elif name == "histogram_quantile":
            self._check_histogram(node, *arguments)
        elif name in {"label_replace", "label_join"}:
            # The second argument is the label that the function sets.
            series = series.setting([getattr(promql.unwrap(node.args[1]), "val", "")])

        if name in {"histogram_quantile", "histogram_fraction"}:
            series = series.dropping(["le"])
        if name == "abs":
            return series.between(0, max(-series.low, series.high))
        if name in _SAME_RANGE:
            return series

        return series.between(*_RANGES.get(name, ()))

    def _check_counter(self, function: str, argument: ast.Expr) -> None:
        """Reports a function for counters, such as ``rate``, that is applied to a known gauge."""
        name = (
            promql.metric_name(argument.vector_selector)
            if isinstance(argument, ast.MatrixSelector)
            else ""
        )
        if function != "resets" and (metric := exporters.describe(name)) and not metric.is_counter:
            message = f"{function}() takes each decrease of the gauge {name} for a counter reset"
            self.mistakes.append(
                UNRELIABLE.failed("rate-of-gauge", self.at, message, "use delta() or deriv()")
            )

    def _check_cgroups(self, node: ast.AggregateExpr, series: Series) -> None:
        """Reports a sum that counts containers twice.

        The kubelet has a series for each container, and one without a container for the whole pod.
        """
        is_compound = any(
            isinstance(n, (ast.BinaryExpr, ast.AggregateExpr)) for n in promql.walk(node.expr)
        )
        if str(node.op) != "sum" or is_compound:
            return

        for selector in promql.selectors(node.expr):
            name = promql.metric_name(selector)
            result = _aggregate(node, series)
            is_selective = any(label in _CGROUP_LABELS for label, _, _ in promql.matchers(selector))
            if name in _PER_CGROUP and not is_selective and all(map(result.lacks, _CGROUP_LABELS)):
                message = f"the sum counts each container twice or more: {name} also has series for whole pods"
                remedy = (
                    'add the matcher container!="", and check the threshold, since the value drops'
                )
                self.mistakes.append(
                    UNRELIABLE.failed("containers-counted-twice", self.at, message, remedy)
                )

    def _check_histogram(self, node: ast.Call, quantile: Series, buckets: Series) -> None:
        if quantile.low > 1:
            message = f"histogram_quantile({quantile.low:g}, …) is always +Inf: a quantile is between 0 and 1"
            self.mistakes.append(
                UNRELIABLE.failed("quantile-range", self.at, message, "write 0.99 for 99%", "error")
            )

        names = [promql.metric_name(selector) for selector in promql.selectors(node.args[1])]
        if buckets.lacks("le") and names and all(name.endswith("_bucket") for name in names):
            message = "histogram_quantile() returns nothing, because the aggregation inside it drops the label le"
            remedy = "keep le, as in sum by (le)"
            self.mistakes.append(
                NEVER.failed("histogram-without-le", self.at, message, remedy, "warning")
            )

    def _binary(self, node: ast.BinaryExpr, left: Series, right: Series) -> Series:
        """Returns the result of a set operator, an arithmetic operator or a comparison."""
        operator = str(node.op)
        modifier = node.modifier
        if operator == "or":
            return left.union(right)

        result = right if left.is_scalar else left
        if not left.is_scalar and not right.is_scalar:
            if modifier and (modifier.fill_values.lhs, modifier.fill_values.rhs) != (None, None):
                return Series()
            result = self._match(node, left, right)
        if operator in {"and", "unless"}:
            return replace(left, is_conditional=True, is_never_empty=False)

        if operator not in MIRRORED:  # arithmetic
            if operator == "-" and not left.is_scalar and self._is_same(node):
                return result.between(0, 0)
            return result.between(*left.calculate(operator, right))

        # A comparison. With `bool` it returns 0 or 1, and otherwise it filters the vector.
        if modifier and modifier.return_bool:
            return result.between(0, 1)
        if left.is_scalar:
            left, right, operator = right, left, MIRRORED[operator]
        if left.compare(operator, right) is False:
            self._report_impossible(node, operator, left, right)
            return replace(result.between(), is_conditional=True, is_never_empty=False)
        # `== 1` and `> 0` keep only the current state of a metric such as kube_pod_status_phase.
        if (operator, right.low, right.high) in {("==", 1, 1), (">", 0, 0)}:
            result = replace(result, varying=result.varying - _state_labels(node.lhs))

        return result.between(left.low, left.high).filtered(operator, right)

    def _report_impossible(
        self, node: ast.BinaryExpr, operator: str, left: Series, right: Series
    ) -> None:
        """Reports a comparison that is never true, with a specific remedy for the common causes."""
        threshold = (
            f"{right.low:g}" if right.low == right.high else f"a value that is {right.range_text}"
        )
        message = (
            f"the comparison {operator} {threshold} is never true: the value is {left.range_text}"
        )
        remedy = "compare with a value that the expression can have"
        parts = list(promql.walk(node))
        aggregations = {str(part.op) for part in parts if isinstance(part, ast.AggregateExpr)}
        if any(
            isinstance(part, ast.BinaryExpr) and str(part.op) == "-" and self._is_same(part)
            for part in parts
        ):
            message += ", because both sides of the subtraction are the same series"
            remedy = "aggregate across the label that you compare, as in max(x) - min(x) without by"
        elif left.low == 1 and left.high == inf and "count" in aggregations:
            remedy = "count() of no series returns nothing, not 0; use absent()"
        elif left.high == 0 and "sum" in aggregations:
            remedy = "use count(), because sum() adds the zeros"

        self.mistakes.append(NEVER.failed("impossible-comparison", self.at, message, remedy))

    def _is_same(self, node: ast.BinaryExpr) -> bool:
        """Whether both sides are the same series, matched on all labels."""
        if node.modifier and node.modifier.matching:
            return False
        return self._simplified(node.lhs).prettify() == self._simplified(node.rhs).prettify()

    def _simplified(self, node: ast.Expr) -> ast.Expr:
        """Removes the aggregations that have only one series in each group."""
        node = promql.unwrap(node)
        if isinstance(node, ast.AggregateExpr) and str(node.op) in {"sum", "min", "max", "avg"}:
            inner = promql.unwrap(node.expr)
            if isinstance(inner, ast.AggregateExpr):
                labels = _aggregate(inner, Series()).only
                if labels is not None and _aggregate(node, Series(only=labels)).only == labels:
                    return self._simplified(inner)
        return node

    def _match(self, node: ast.BinaryExpr, left: Series, right: Series) -> Series:
        """Checks the matching of two vectors, and returns the labels of the result."""
        operator = str(node.op)
        modifier = node.modifier
        matching = modifier.matching if modifier else None
        # These are the labels of on (…) or of ignoring (…).
        labels = matching.labels if matching else []
        is_on = matching is not None and matching.type == ast.LabelModifierType.Include

        def is_compared(label: str) -> bool:
            return (label in labels) == is_on

        on_labels = frozenset(labels if is_on else ()) - {"__name__"}
        self._check_partners(
            operator, left.expecting(on_labels), right.expecting(on_labels), is_compared
        )

        is_one_to_many = modifier and modifier.card == ast.VectorMatchCardinality.OneToMany
        many_side, one_side = (right, left) if is_one_to_many else (left, right)
        is_set_operator = operator in {"and", "unless"}
        if modifier and modifier.group_labels is not None and not is_set_operator:
            absent = [label for label in modifier.group_labels if one_side.lacks(label)]
            result = many_side.setting(modifier.group_labels).dropping(absent)
        elif is_on:
            result = many_side.keeping(labels)
        else:
            result = many_side.dropping(labels)

        uncompared = sorted(label for label in one_side.varying if not is_compared(label))
        if uncompared and "uid" not in labels and not is_set_operator:
            listed = ", ".join(uncompared)
            message = f"the rule fails as soon as two series on one side of {operator} differ only in {listed}"
            remedy = f"aggregate that side, as in min without ({listed}) (…), or match on these labels too"
            self.mistakes.append(UNRELIABLE.failed("duplicate-series", self.at, message, remedy))

        is_conditional = left.is_conditional or right.is_conditional
        return replace(result, is_conditional=is_conditional, is_never_empty=False)

    def _check_partners(
        self, operator: str, left: Series, right: Series, is_compared: Callable[[str], bool]
    ) -> None:
        """Reports two vectors whose series differ in a label on which they are matched."""
        for finding in self.mistakes:
            if finding.code == "vectors-never-match" and finding.severity == "error":
                return  # the outer operators of an empty result would only repeat it

        certain = [pair for pair in _certain_differences(left, right) if is_compared(pair[0])]
        likely = [pair for pair in _likely_differences(left, right) if is_compared(pair[0])]
        differences = [*certain, *likely]
        if not differences:
            return

        _, reason = differences[0]
        labels = ", ".join(sorted({label for label, _ in differences}))
        message = f"no series on the left of {operator} matches one on the right: {reason}"
        remedy = f"leave {labels} out of the matching: name the shared labels in on (…), or use ignoring (…)"
        severity = NEVER.severity if certain else "warning"
        self.mistakes.append(
            NEVER.failed("vectors-never-match", self.at, message, remedy, severity)
        )


def _certain_differences(left: Series, right: Series) -> Iterator[tuple[str, str]]:
    """Yields each label in which the two sides differ for certain, with the reason."""
    for label, value in left.fixed.items():
        other_value = right.fixed.get(label, "")
        if value and other_value and value != other_value:
            yield label, f'{label} is "{value}" on the left and "{other_value}" on the right'

    for side, series, other in (("left", left, right), ("right", right, left)):
        for label in series.fixed:
            if other.lacks(label):
                yield label, f"only the {side} side has the label {label}"


def _likely_differences(left: Series, right: Series) -> Iterator[tuple[str, str]]:
    """Yields each label that only one side has by default, with the reason."""
    for side, series, other in (("left", left, right), ("right", right, left)):
        for label in sorted({*series.likely, *series.fixed}):
            if other.lacks(label) or label in other.unlikely:
                reason = (
                    f"only the {side} side has the label {label}, unless relabeling changes that"
                )
                yield label, reason


def _state_labels(node: ast.Expr) -> set[str]:
    """Returns the labels, such as ``phase``, for which only the series of the current state is 1."""
    selector = promql.unwrap(node)
    metric = (
        exporters.describe(promql.metric_name(selector))
        if isinstance(selector, ast.VectorSelector)
        else None
    )
    if metric and metric.high == 1:
        return set(metric.values)
    return set()


def _absent(argument: ast.Expr) -> Series:
    """Returns the result of ``absent(argument)``.

    The result has the labels that the selector compares with ``=``.
    """
    selector = argument.vector_selector if isinstance(argument, ast.MatrixSelector) else argument
    if not isinstance(selector, ast.VectorSelector):
        return Series(
            only=None if isinstance(selector, ast.ParenExpr) else frozenset(), low=1, high=1
        )

    matchers = promql.matchers(selector)
    labels = [label for label, _, _ in matchers]
    equal = {
        label: value
        for label, operator, value in matchers
        if operator == "=" and label != "__name__"
    }
    fixed = {label: value for label, value in equal.items() if value and labels.count(label) == 1}
    return Series(only=frozenset(equal), fixed=fixed, low=1, high=1)


def _aggregate(node: ast.AggregateExpr, series: Series) -> Series:
    """Returns the result of an aggregation of ``series``."""
    operator = str(node.op)
    modifier = node.modifier
    # These select series, and keep their labels and values.
    if operator in {"topk", "bottomk", "limitk", "limit_ratio"}:
        return replace(series, varying=frozenset())
    if modifier and modifier.type == ast.AggModifierType.Without:
        series = series.dropping(modifier.labels)
    else:
        labels = modifier.labels if modifier else []
        series = series.keeping(labels).expecting({*labels} - {"__name__"})

    if operator == "count_values":
        series = series.setting([getattr(node.param, "val", "")])

    ranges = {
        "sum": (series.low if series.low >= 0 else -inf, series.high if series.high <= 0 else inf),
        **dict.fromkeys(["count", "count_values"], (1, inf)),
        **dict.fromkeys(["min", "max", "avg"], (series.low, series.high)),
        "group": (1, 1),
    }
    return series.between(*ranges.get(operator, ()))
