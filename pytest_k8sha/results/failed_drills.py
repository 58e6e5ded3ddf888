"""Collects the drills that failed from the lines of records, so that the to-do list can include them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.fields import read
from pytest_k8sha.results.model import Result

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import Line


class FailedDrills:
    """Collects the drills that failed.

    The last run of a drill that passed or failed counts. An inconclusive run does not resolve a failure.
    """

    def __init__(self) -> None:
        self._names: dict[str, str] = {}
        self._ends: dict[str, tuple[str, str, dict[str, Any]]] = {}

    def add(self, line: Line, run: str) -> None:
        """Reads a ``drill.start`` or ``drill.end`` line."""
        data = line["data"]
        drill = str(data.get("drill"))
        if line["kind"] == "drill.start":
            self._names[drill] = str(data.get("name") or drill)
        elif data.get("verdict") in (Verdict.PASSED, Verdict.FAILED):
            name = self._names.get(drill, drill)
            if name not in self._ends or self._ends[name][0] <= line["time"]:
                self._ends[name] = line["time"], run, data

    def results(self) -> list[Result]:
        """Returns a failed result for each drill whose last verdict is a failure, sorted by name."""
        ends = sorted(self._ends.items())
        return [
            _result(name, time, run, data)
            for name, (time, run, data) in ends
            if data["verdict"] == Verdict.FAILED
        ]


def _result(name: str, time: str, run: str, data: dict[str, Any]) -> Result:
    """Describes a failed drill as the result of a critical check."""
    texts = {
        "title": f"The drill {name} meets its objectives",
        "nodeid": f"Drill {name}",
        "reason": data.get("reason"),
    }
    texts |= {
        "why": "What failed in a drill would also fail in a real disaster.",
        "started": time,
        "run": run,
    }
    return read(
        Result, {**texts, "suite": "drills", "severity": "critical", "verdict": Verdict.FAILED}
    )
