"""What one run of the matrix recorded."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

SHOP = "shop"
"""The namespace of the example workloads."""


@dataclass
class Outcome:
    """What one run recorded: verdicts and findings by check."""

    seconds: float
    results: list[dict[str, Any]]
    output: str
    status: int

    def of(self, check: str) -> list[dict[str, Any]]:
        return [r for r in self.results if r["check"] == check]

    def verdicts(self, check: str) -> list[str]:
        return [r["verdict"] for r in self.of(check)]

    def part(self, space: str) -> Outcome:
        """What was seen in one namespace, as if it were the example's: a check failed there or it passed."""
        results = []
        for result in self.results:
            findings = [
                {key: _moved(value, space) for key, value in finding.items()}
                for finding in result["findings"]
                if f" {space}/" in finding["subject"]
            ]
            verdicts = {finding["verdict"] for finding in findings}
            verdict = next(
                (v for v in ("failed", "inconclusive", "passed") if v in verdicts), "not evaluated"
            )
            results.append({**result, "findings": findings, "verdict": verdict})
        return Outcome(self.seconds, results, self.output, self.status)

    def findings(self) -> dict[str, list[dict[str, Any]]]:
        """The findings of each check, on all clusters."""
        return {
            r["check"]: [f for one in self.of(r["check"]) for f in one["findings"]]
            for r in self.results
        }


def _moved(value: Any, space: str) -> Any:
    """Returns a field of a finding with the example's namespace in its text."""
    return value.replace(f"{space}/", f"{SHOP}/") if isinstance(value, str) else value
