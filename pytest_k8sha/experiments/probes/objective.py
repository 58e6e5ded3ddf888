"""Objectives: ``downtime <= 5s, error_rate < 0.1%``, what they require of the probe, and when they are met.

    OBJECTIVE = CLAUSE {"," CLAUSE}
    CLAUSE    = FIGURE ("<" | "<=" | ">" | ">=") (DURATION | SHARE)
    FIGURE    = downtime | longest | recovery | error_rate | availability | p50 | p99 | p99.9 …
    DURATION  = such as 500ms, 5s, 2m or 1m30s
    SHARE     = such as 0.1%

Times and rates have an upper limit (``<``, ``<=``), availability a lower one. A number without a unit is refused.
"""

from __future__ import annotations

import math
import operator
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core import durations
from pytest_k8sha.core.durations import SECONDS
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.interval import Interval

TIMES = ("downtime", "longest", "recovery")
FIGURES = (*TIMES, "error_rate", "availability", "p50", "p99", "p99.9")

PARTS = 20
"""The probe must take at least this many samples within a time objective. With an error of two periods, the error bar
is then a tenth of the objective (the rule T <= target/20 for open-loop probes)."""

FASTEST = 1000.0
"""The highest rate of a probe, in samples per second."""

# Matches "p99.9 < 300ms" and "downtime <= 1m30s", where "30s" is the rest.
_CLAUSE = re.compile(
    r"(?P<figure>[A-Za-z_]+[0-9.]*)\s*(?P<relation><=|>=|<|>)\s*(?P<number>[0-9]+(?:\.[0-9]+)?)\s*(?P<unit>[A-Za-zµ%]*)"
    r"(?P<rest>[0-9A-Za-zµ. ]*)",
    re.ASCII,
)
_RELATIONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_PERCENTILE = re.compile(r"p([0-9]{1,2}(?:\.[0-9]{1,3})?)", re.ASCII)


@dataclass(frozen=True)
class Clause:
    """One clause of an objective, such as ``downtime <= 5s``.

    ``figure`` is the metric, and ``text`` the clause as it is shown. ``limit`` is in seconds, or a fraction of 1 for
    rates.
    """

    figure: str
    relation: str
    limit: float
    text: str

    @property
    def share(self) -> float | None:
        """The fraction of requests that a percentile covers, such as 0.99; None for other metrics."""
        match = _PERCENTILE.fullmatch(self.figure)
        return float(match[1]) / 100 if match else None

    @property
    def unit(self) -> str:
        if self.figure in {"error_rate", "availability"}:
            return "%"
        return "s"

    def judge(self, value: Interval) -> Verdict:
        """Passes if every value in the interval meets the limit, fails if none does, and is otherwise inconclusive."""
        compare = _RELATIONS.get(self.relation, operator.ge)
        met = [compare(bound, self.limit) for bound in (value.lo, value.hi)]
        if all(met):
            return Verdict.PASSED
        return Verdict.INCONCLUSIVE if any(met) else Verdict.FAILED

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Objective:
    """A list of clauses that must all be met."""

    clauses: tuple[Clause, ...]

    @classmethod
    def parse(cls, text: str) -> Objective:
        """Parses an objective. Raises `UsageError` that names the invalid clause."""
        clauses = tuple(_clause(part.strip(), text) for part in text.split(","))

        figures: set[str] = set()
        for clause in clauses:
            if clause.figure in figures:
                raise UsageError(f"the objective names {clause.figure} twice", value=text)
            figures.add(clause.figure)
        return cls(clauses)

    def fit(self, rate: float, timeout: float) -> None:
        """Verifies that a probe with ``rate`` samples per second and this ``timeout`` can evaluate the objective.

        Raises `UsageError` that names a sufficient rate or timeout.
        """
        for clause in self.clauses:
            if clause.figure in TIMES:
                _fit_time(clause, rate, timeout)
            elif clause.share is not None and clause.limit > timeout:
                problem = (
                    f"requests time out after {timeout:g} s, so {clause.text} cannot be verified"
                )
                raise UsageError(
                    problem, value=clause.text, remedy=f"timeout={clause.limit:g} or more"
                )

    @property
    def budget(self) -> float | None:
        """The fraction of requests that may fail, from availability or error_rate; None if neither is set."""
        for clause in self.clauses:
            if clause.figure == "availability":
                return 1 - clause.limit
            if clause.figure == "error_rate":
                return clause.limit
        return None

    def __str__(self) -> str:
        return ", ".join(clause.text for clause in self.clauses)


def pace(limit: float) -> float:
    """Returns the lowest rate, in samples per second, that resolves a time of ``limit`` seconds."""
    return math.ceil(PARTS / limit * 1000) / 1000


def _clause(text: str, objective: str) -> Clause:
    """Parses one clause. ``objective`` is the whole text, for the message of the `UsageError`."""
    match = _CLAUSE.fullmatch(text)
    if not match:
        remedy = "write it as downtime <= 5s, error_rate < 0.1%, p99 < 300ms, availability >= 99.9%"
        raise UsageError(
            f"the objective cannot be parsed at {text!r}", value=objective, remedy=remedy
        )

    figure = match["figure"]
    relation = match["relation"]
    unit = match["unit"]
    number = float(match["number"])
    percentile = _PERCENTILE.fullmatch(figure)
    if figure not in FIGURES and not percentile:
        raise UsageError("the objective names an unknown metric", value=figure, allowed=FIGURES)
    if percentile and not 0 < float(percentile[1]) < 100:
        raise UsageError("there is no such percentile", value=figure, allowed=["p1 to p99.999"])

    units = ["%"] if figure in {"error_rate", "availability"} else list(SECONDS)
    if unit not in units and ("%" in units or durations.unit_seconds(unit) is None):
        problem = "has an unknown unit" if unit else "has no unit"
        raise UsageError(f"the objective {text!r} {problem}", value=unit or None, allowed=units)

    is_minimum = figure == "availability"
    if (relation[0] == ">") != is_minimum:
        bound, relations = ("a lower", [">", ">="]) if is_minimum else ("an upper", ["<", "<="])
        raise UsageError(f"{figure} has {bound} limit", value=text, allowed=relations)
    if unit == "%" and number > 100:
        raise UsageError("a percentage cannot exceed 100 %", value=text)

    value = f"{match['number']}{unit}{match['rest'].rstrip()}"
    limit = number / 100 if unit == "%" else durations.seconds(value)
    if limit is None or (unit == "%" and match["rest"]):
        examples = ["500ms", "5s", "1m30s", "0.1%"]
        raise UsageError(
            "the objective has an invalid duration or percentage", value=text, allowed=examples
        )
    if (relation == "<" and limit == 0) or (relation == ">" and limit == 1):
        raise UsageError("no measurement can meet this objective", value=text)

    return Clause(figure, relation, limit, f"{figure} {relation} {value}")


def _fit_time(clause: Clause, rate: float, timeout: float) -> None:
    """Raises `UsageError` unless a probe with this rate and timeout can resolve the time that a clause limits."""
    if clause.limit <= 0:
        problem = "zero downtime cannot be measured: an outage fits between two samples"
        remedy = "give the longest downtime that users accept, or require error_rate <= 0%"
        raise UsageError(problem, value=clause.text, remedy=remedy)

    needed_rate = pace(clause.limit)
    if needed_rate > FASTEST:
        problem = f"the objective is below what a probe can resolve: it needs {needed_rate:g} samples per second"
        remedy = f"an objective of {PARTS / FASTEST * 1000:g}ms or more, at a rate of {FASTEST:g}"
        raise UsageError(problem, value=clause.text, remedy=remedy)

    if rate < needed_rate:
        problem = (
            f"the objective is below the resolution of a probe with {rate:g} samples per second"
        )
        raise UsageError(problem, value=clause.text, remedy=f"rate={needed_rate:g} or more")

    if timeout > clause.limit:
        problem = f"the request timeout of {timeout:g} s is longer than the objective, so a hang could not be evaluated"
        raise UsageError(problem, value=clause.text, remedy=f"timeout={clause.limit:g} or less")
