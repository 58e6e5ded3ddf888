"""The kinds that a check needed and went on without, because the user may not list them."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


@dataclass
class ReadGaps:
    """A check with a gap keeps its violations. It does not pass, and is unfinished, so it resolves no finding."""

    _refusals: dict[str, Exception] = field(default_factory=dict)
    _affecting_others: set[str] = field(default_factory=set)

    def add(self, kinds: str, refusal: Exception, *, affects_others: bool = False) -> None:
        """Adds a kind, in the plural. ``affects_others`` means that its objects could make other subjects fail."""
        self._refusals.setdefault(kinds, refusal)
        if affects_others:
            self._affecting_others.add(kinds)

    def qualify(self, finding: Finding) -> Finding:
        """Turns a pass that an unread object could refute into a skip."""
        if not (self._affecting_others and finding.is_passed):
            return finding

        kinds = ", ".join(sorted(self._affecting_others))
        seen = f"no fault was found, but {kinds} were not read"
        return replace(finding, verdict=Verdict.NOT_EVALUATED, seen=seen, code="")

    def ending(self, error: BaseException | None) -> BaseException | None:
        """Returns the error with which the check ends, given the one that it raised."""
        # That there was nothing to check is a conclusion from absence too.
        ran_to_end = error is None or isinstance(error, NotEvaluated)
        if not (self._refusals and ran_to_end):
            return error

        first = next(iter(self._refusals.values()))
        return Inconclusive(f"checked without {', '.join(self._refusals)}: {first}")
