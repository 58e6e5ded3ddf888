"""A problem is one object with one cause. The to-do list has one entry for each cause."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.reports.findings import Offender


class Consequence(IntEnum):
    """What a problem leads to, most urgent first."""

    BROKEN = 1
    EXPOSED = 2
    MAINTENANCE = 3
    LOSS = 4
    HYGIENE = 5

    @property
    def label(self) -> str:
        return _LABELS[self]


_LABELS = {
    Consequence.BROKEN: "broken now",
    Consequence.EXPOSED: "open to other tenants",
    Consequence.MAINTENANCE: "fails at the next drain, update or restart",
    Consequence.LOSS: "fails when a node, a zone or data is lost",
    Consequence.HYGIENE: "hygiene",
}


@dataclass(frozen=True)
class Problem:
    """One object of one cluster with one cause, and the findings that follow from it."""

    id: str
    """Eight hexadecimal digits that identify the problem across runs: a hash of cluster, object and cause."""
    cause: str
    """The name of the cause, such as ``single-replica``. It never changes."""
    title: str
    """States what is wrong and names the object."""
    consequence: Consequence
    severity: str
    """The highest severity of its findings."""
    cluster: str
    object: str
    namespace: str
    team: str
    """Empty if no team owns the object."""
    remedy: str
    fix: Fix | None
    findings: tuple[Offender, ...]
    """The finding that shows the cause comes first."""
    why: str = ""
    """Why it matters, from the check that shows the cause."""
    general_remedy: str = ""
    """A remedy that applies to any object with this cause."""
    omitted: int = 0
    """How many more findings its checks had than the record kept. Each is counted in one problem only."""
    ref: ObjectRef | None = field(default=None, compare=False)
    """``object`` as data."""

    @property
    def checks(self) -> list[str]:
        return list(dict.fromkeys(finding.check for finding in self.findings))

    @property
    def since(self) -> str:
        """When a run first reported one of its findings."""
        return min(finding.since for finding in self.findings)

    @property
    def accepted(self) -> bool:
        """Whether exceptions accept all of its findings. No exception accepts a finding that the record omits."""
        return not self.omitted and all(finding.accepted for finding in self.findings)


@dataclass(frozen=True)
class TodoItem:
    """An entry of the to-do list: the problems with the same cause, in any namespace and cluster, worst first."""

    cause: str
    """Also the id of the entry in commands and links."""
    title: str
    """The title of its only problem, or one that names the first objects and counts the others."""
    remedy: str
    """A remedy that applies to all of its problems."""
    problems: tuple[Problem, ...]

    @property
    def consequence(self) -> Consequence:
        return self.problems[0].consequence

    @property
    def severity(self) -> str:
        return self.problems[0].severity

    @property
    def why(self) -> str:
        return self.problems[0].why

    @property
    def checks(self) -> list[str]:
        return list(dict.fromkeys(check for problem in self.problems for check in problem.checks))
