"""What is known about the result of an expression without any data: its labels and the range of its values.

Each operation of PromQL turns one `Series` into another. After ``sum by (job)``, no label but ``job`` can be
present (`Series.keeping`). After ``> 5``, no value is below 5 (`Series.filtered`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from math import inf, isnan

MIRRORED = {"==": "==", "!=": "!=", ">": "<", "<": ">", ">=": "<=", "<=": ">="}
"""Each comparison with the one that swaps its sides."""


@dataclass(frozen=True)
class Series:
    """The facts that hold for every series in the result of an expression. The default knows nothing."""

    is_scalar: bool = False
    only: frozenset[str] | None = None
    """No other label can be present. None if any can."""
    dropped: frozenset[str] = frozenset()
    """The labels that are certainly absent."""
    fixed: Mapping[str, str] = field(default_factory=dict)
    """The labels that are certainly present, each with its value, or with an empty string if that is unknown."""
    likely: frozenset[str] = frozenset()
    """The labels that are present unless relabeling drops them."""
    unlikely: frozenset[str] = frozenset()
    """The labels that are absent unless relabeling adds them."""
    varying: frozenset[str] = frozenset()
    """The labels in which alone two series can differ."""
    low: float = -inf
    high: float = inf
    is_conditional: bool = True
    """Whether the presence of a series may itself show a problem."""
    is_never_empty: bool = False

    def lacks(self, label: str) -> bool:
        """Whether a label is certainly absent."""
        return label in self.dropped or (self.only is not None and label not in self.only)

    def keeping(self, labels: Iterable[str]) -> Series:
        """Returns the series with no labels but these, as after ``by``."""
        kept = frozenset(labels)
        return replace(
            self._select(kept.__contains__), only=kept if self.only is None else kept & self.only
        )

    def dropping(self, labels: Iterable[str]) -> Series:
        """Returns the series without these labels, as after ``without``."""
        removed = frozenset(labels)
        only = None if self.only is None else self.only - removed
        return replace(
            self._select(lambda label: label not in removed),
            only=only,
            dropped=self.dropped | removed,
        )

    def setting(self, labels: Iterable[str]) -> Series:
        """Returns the series after these labels got unknown values, which may be empty."""
        new = frozenset(labels)
        only = None if self.only is None else self.only | new
        rest = self._select(lambda label: label not in new)
        return replace(rest, only=only, dropped=self.dropped - new, unlikely=self.unlikely - new)

    def expecting(self, labels: Iterable[str]) -> Series:
        """Returns the series with these labels marked as likely.

        A label that an expression names in ``by`` or ``on`` is probably present, unless something dropped it.
        """
        return replace(
            self,
            likely=self.likely
            | {x for x in labels if not self.lacks(x) and x not in self.unlikely},
        )

    def _select(self, keep: Callable[[str], bool]) -> Series:
        return replace(
            self,
            fixed={label: value for label, value in self.fixed.items() if keep(label)},
            likely=frozenset(filter(keep, self.likely)),
            varying=frozenset(filter(keep, self.varying)),
        )

    def between(self, low: float = -inf, high: float = inf) -> Series:
        """Returns the series with this range of values. A bound that is NaN counts as unknown."""
        return replace(self, low=-inf if isnan(low) else low, high=inf if isnan(high) else high)

    def union(self, other: Series) -> Series:
        """Returns what holds for the series of both, as in the result of ``or``."""
        only = None
        if self.only is not None and other.only is not None:
            only = self.only | other.only

        dropped_by_either = self.dropped | other.dropped
        dropped = {label for label in dropped_by_either if self.lacks(label) and other.lacks(label)}
        return Series(
            only=only,
            dropped=frozenset(dropped),
            low=min(self.low, other.low),
            high=max(self.high, other.high),
            is_conditional=self.is_conditional or other.is_conditional,
            is_never_empty=self.is_never_empty or other.is_never_empty,
        )

    def compare(self, operator: str, other: Series) -> bool | None:
        """Returns the result that a comparison has for all possible values; None if it depends on them."""
        if operator in {"<", "<="}:
            return other.compare(MIRRORED[operator], self)
        if operator in {">", ">="}:
            always = self.low > other.high if operator == ">" else self.low >= other.high
            never = self.high <= other.low if operator == ">" else self.high < other.low
            return always if always or never else None
        if self.high < other.low or self.low > other.high:
            return operator == "!="
        if self.low == self.high == other.low == other.high:
            return operator == "=="
        return None

    def filtered(self, operator: str, other: Series) -> Series:
        """Returns the series that pass a comparison."""
        low = max(self.low, other.low) if operator in {"==", ">", ">="} else self.low
        high = min(self.high, other.high) if operator in {"==", "<", "<="} else self.high
        if self.compare(operator, other):
            return self

        narrowed = self.between(low, high) if low <= high else self.between()
        return replace(narrowed, is_conditional=True, is_never_empty=False)

    def calculate(self, operator: str, other: Series) -> tuple[float, float]:
        """Returns the range of the result of an arithmetic operator."""
        if operator == "+":
            return self.low + other.low, self.high + other.high
        if operator == "-":
            return self.low - other.high, self.high - other.low
        if operator in {"*", "/"} and self.low >= 0 and other.low >= 0:
            # Only a positive constant scales the range. Otherwise, only the sign is known.
            if not 0 < other.low == other.high < inf:
                return 0, inf
            factor = other.low
            if operator == "*":
                return (self.low * factor, self.high * factor)
            return (self.low / factor, self.high / factor)
        return -inf, inf

    @property
    def range_text(self) -> str:
        if self.low == self.high:
            return f"always {self.low:g}"
        if self.high == inf:
            return f"at least {self.low:g}"
        if self.low == -inf:
            return f"at most {self.high:g}"
        return f"between {self.low:g} and {self.high:g}"
