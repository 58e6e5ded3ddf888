"""How reports rate and describe the results of a fault search."""

from __future__ import annotations

from typing import NamedTuple, Protocol

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.model import Result, severity_rank

TABLE = "dependencies"
"""The table of a search that has a row for each call."""
FAILING_FAULTS = "test fails on"
"""A column that only the tables of a search have."""
COLUMNS = ("call", "operation", "calls", "dependency", FAILING_FAULTS, "timeout", "attempts")
"""The order of the columns in the tables of a search. A record sorts them by name."""


class ProblemKind(NamedTuple):
    """One kind of problem that a search finds. In ``title``, ``{object}`` stands for the calls."""

    cause: str
    """It never changes, because it is part of the id of each problem."""
    severity: str
    title: str
    why: str


KINDS = {
    "partial-work": ProblemKind(
        cause="partial-work",
        severity="critical",
        title="The {call|calls} {object} {leaves|each leave} work half finished on failure",
        why="The earlier calls of the request are not undone, as with a charge without a shipment.",
    ),
    "lost-response": ProblemKind(
        cause="lost-response",
        severity="critical",
        title="The {call|calls} {object} {leaves|each leave} inconsistent data if the response is lost",
        why="The server has done the work, but the caller assumes that the call failed.",
    ),
    "duplicate-work": ProblemKind(
        cause="duplicate-work",
        severity="critical",
        title="The {call|calls} {object} {does|each do} the work twice if retried",
        why="After a lost response, the server repeats work that it has done, such as a charge.",
    ),
    "no-recovery": ProblemKind(
        cause="call-does-not-recover",
        severity="high",
        title="The {call|calls} {object} {does|do} not recover after a failure",
        why="The outage of the caller continues after its dependency works again.",
    ),
    "no-timeout": ProblemKind(
        cause="no-timeout",
        severity="high",
        title="The {call|calls} {object} {has|have} no timeout",
        why="While the dependency hangs, requests pile up in the caller, and its clients wait too.",
    ),
    "required": ProblemKind(
        cause="new-required-dependency",
        severity="high",
        title="The {call|calls} {object} {is|are} required, which the test does not expect",
        why="An outage of a dependency that should be optional is an outage for users.",
    ),
    "retries": ProblemKind(
        cause="retries-multiply",
        severity="medium",
        title="Retries of {object} multiply along the chain of callers",
        why="A dependency that fails gets several times its usual load, which delays its recovery.",
    ),
    "timeout-order": ProblemKind(
        cause="timeout-order",
        severity="medium",
        title="The {call|calls} {object} {waits|wait} longer than the caller's own client",
        why="The client gives up first, so the caller's fallback or retry comes too late.",
    ),
}
"""The kinds by the cause code of their findings."""


class _Coded(Protocol):
    """A finding, or an entry of a report that was made from one."""

    @property
    def code(self) -> str: ...
    @property
    def replay(self) -> str: ...


def kind_of(finding: _Coded) -> ProblemKind | None:
    """Returns the kind of a search's finding. None for any other, even if it has the same code."""
    return KINDS.get(finding.code) if finding.replay else None


def has_table(result: Result) -> bool:
    """Whether the result is that of a search, and has the table of its calls."""
    rows = result.tables.get(TABLE) or [{}]
    return {"call", "dependency"} <= rows[0].keys()


def rate(result: Result) -> None:
    """Gives a failed search the severity of its worst problem."""
    if result.check or result.verdict is not Verdict.FAILED:
        return

    kinds = filter(None, map(kind_of, result.findings))
    severities = [result.severity, *(kind.severity for kind in kinds)]
    result.severity = max(severities, key=severity_rank)
