"""The detection matrix as one run of tests saw it: verdicts by check and set-up, shown at its end.

What must come out is in the documentation (docs/matrix.md, which `ci/docs` makes from the mutants).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field


@dataclass
class Matrix:
    """Verdicts by check and set-up. A set-up is SUITE/NAME; SUITE/good is the one that every check must pass on."""

    rows: dict[str, dict[str, str]] = field(default_factory=dict)
    seconds: dict[str, float] = field(default_factory=dict)

    def put(self, check: str, setup: str, verdict: str) -> None:
        self.rows.setdefault(check, {})[setup] = verdict

    def good(self, check: str) -> str:
        """The verdicts on good set-ups. What one cluster could not evaluate, another may have."""
        verdicts = {v for s, v in self.rows[check].items() if s.endswith("/good")}
        return ", ".join(sorted(verdicts - {"not evaluated"} or verdicts)) or "-"

    def killers(self, check: str) -> list[str]:
        """The mutants that failed the check."""
        return sorted(
            s.partition("/")[2]
            for s, v in self.rows[check].items()
            if v == "failed" and not s.endswith("/good")
        )

    def lines(self) -> Iterable[str]:
        """For a terminal."""
        for check in sorted(self.rows):
            yield f"{check}  good: {self.good(check):<14} failed by: {', '.join(self.killers(check)) or '-'}"
        slow = sorted(self.seconds.items(), key=lambda item: -item[1])[:5]
        if slow:
            yield "slowest: " + ", ".join(f"{name} {seconds:.1f} s" for name, seconds in slow)
