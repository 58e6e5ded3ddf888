"""The objective of `Cluster.writes`: the writes that may be lost, and any clause that traffic takes."""

from __future__ import annotations

import re
from dataclasses import dataclass

from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes.objective import FASTEST, TIMES, Clause, Objective, pace

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

DEFAULT_RATE = 20.0
"""That of `Cluster.writes`. It is raised if a time limit needs that."""

SLOW_WRITE = 2.0
SLOW_SHARE = 0.25
"""Under a time limit, a write has failed after this share of the limit, but not before `SLOW_WRITE` seconds."""

_RPO = re.compile(r"(?i:rpo)\s*(?P<relation><=|<)\s*(?P<duration>.+)")


class WriteCount(Clause):
    """A clause that allows no write of some kind."""

    @property
    def unit(self) -> str:
        return "writes"


NO_LOSS = WriteCount("lost_writes", "<=", 0, "no lost write")


@dataclass(frozen=True)
class WritesObjective:
    """``outage`` has the clauses other than ``loss``. For these, a write has failed after ``timeout`` seconds."""

    loss: Clause
    outage: Objective | None
    rate: float
    timeout: float

    @classmethod
    def parse(cls, text: str | None, rate: float, write_timeout: float) -> WritesObjective:
        """Parses an objective such as ``rpo <= 5s, recovery <= 20s``. Raises `UsageError`."""
        parts = [] if text is None else [part.strip() for part in str(text).split(",")]
        of_loss = [part for part in parts if part.lower().startswith("rpo")]
        if len(of_loss) > 1:
            raise UsageError("the objective names rpo twice", value=text)

        loss = _rpo_clause(of_loss[0]) if of_loss else NO_LOSS
        others = [part for part in parts if part not in of_loss]
        if not others:
            return cls(loss, None, rate, write_timeout)

        outage = Objective.parse(", ".join(others))
        limits = [each.limit for each in outage.clauses if each.figure in TIMES and each.limit > 0]
        if limits and rate == DEFAULT_RATE:
            rate = min(max(rate, pace(min(limits))), FASTEST)

        timeout = _timeout(outage, limits, write_timeout)
        outage.fit(rate, timeout)
        return cls(loss, outage, rate, timeout)

    @property
    def counts_writes(self) -> bool:
        """Whether a clause is about a share of the writes, as an error rate or a percentile is."""
        return bool(self.outage and any(each.figure not in TIMES for each in self.outage.clauses))


def _rpo_clause(text: str) -> Clause:
    match = _RPO.fullmatch(text)
    limit = durations.seconds(match["duration"]) if match else None
    if match is None or limit is None or (limit == 0 and match["relation"] == "<"):
        raise UsageError(
            "the objective of the writes is invalid",
            value=text,
            remedy='write it as "rpo <= 5s", or leave it out to allow no lost write',
        )

    relation = match["relation"]
    return (
        Clause("rpo", relation, limit, f"rpo {relation} {match['duration']}") if limit else NO_LOSS
    )


def _timeout(outage: Objective, limits: list[float], write_timeout: float) -> float:
    """Returns the seconds after which a write has failed. No time limit is shorter, and no percentile's is longer."""
    longest = min([write_timeout, *limits])
    latencies = [clause for clause in outage.clauses if clause.share is not None]
    for clause in latencies:
        if clause.limit > longest:
            problem = (
                f"a write counts as failed after {longest:g} s, so {clause} cannot be verified"
            )
            raise UsageError(problem, value=clause.text, remedy=f"allow {longest:g}s or less")

    if not limits:
        return write_timeout
    slow = max(SLOW_WRITE, SLOW_SHARE * min(limits), *(clause.limit for clause in latencies))
    return min(slow, longest)
