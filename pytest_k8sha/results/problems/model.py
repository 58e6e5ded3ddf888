"""A problem is one thing to do. An entry of the to-do list has the problems that are alike."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.results.model import RehearsedPatch

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.model import ObjectRef, Purpose
    from pytest_k8sha.results.findings import Offender


class Consequence(IntEnum):
    """What a problem leads to, most urgent first."""

    BROKEN = 1
    EXPOSED = 2
    MAINTENANCE = 3
    LOSS = 4
    DEPENDENCY = 5
    HYGIENE = 6

    @property
    def label(self) -> str:
        return _LABELS[self]


_LABELS = {
    Consequence.BROKEN: "broken now",
    Consequence.EXPOSED: "open to other tenants",
    Consequence.MAINTENANCE: "fails at the next drain, update or restart",
    Consequence.LOSS: "fails when a node, a zone or data is lost",
    Consequence.DEPENDENCY: "fails when a dependency fails",
    Consequence.HYGIENE: "hygiene",
}


class Section(IntEnum):
    """The sections of the to-do list, in their order."""

    BROKEN = 1
    RUNNING_OUT = 2
    DATA = 3
    EXPOSED = 4
    NEXT_FAILURE = 5
    DEPENDENCY = 6
    MINOR = 7
    SUGGESTIONS = 8


_HEADINGS = {
    Section.BROKEN: Consequence.BROKEN.label,
    Section.RUNNING_OUT: "running out",
    Section.DATA: "data that would be lost for good",
    Section.EXPOSED: Consequence.EXPOSED.label,
    Section.NEXT_FAILURE: "stops at the next failure, drain or update",
    Section.DEPENDENCY: Consequence.DEPENDENCY.label,
    Section.MINOR: "minor",
    Section.SUGGESTIONS: "suggestions",
}
SINGLE_NODE = "single-node"
"""The root cause that a cluster has one node."""
_USAGE_CHECKS = ("AVL-USE-", Tag.USAGE)


@dataclass(frozen=True)
class Problem:
    """One object of one cluster with one cause, and the findings that follow from it, also about other objects."""

    id: str
    """Eight hexadecimal digits that identify the problem across runs: a hash of cluster, object, cause and call."""
    cause: str
    """The name of the cause, such as ``single-replica``. It never changes."""
    title: str
    """States what is wrong and names the object."""
    consequence: Consequence
    severity: str
    """The highest severity of its findings."""
    cluster: str
    ref: ObjectRef
    """The object that it is about."""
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
    purpose: Purpose | None = None
    """Set if the problem can stop the cluster DNS, an entry point or a database."""
    minor: bool = False
    """Whether it is neither an outage nor an exposure."""
    add_on: str = ""
    """For a suggestion about an add-on, its namespace."""
    variant: str = ""
    """Which of the titles of its cause it has. Empty for the general one."""
    rehearsal: RehearsedPatch = field(default=RehearsedPatch(), compare=False)
    """What its patch did on a copy."""
    dependents: tuple[str, ...] = field(default=(), compare=False)
    """If it is an outage: the workloads and routes that depend on its object."""
    suggestion: bool = False
    """Whether it is only a good practice: the run has no evidence of a consequence on this cluster."""
    call: str = ""
    """For a problem of a fault search, the call, such as ``web -> db``. ``object`` is then the caller."""
    replay: str = ""
    """For a problem of a fault search, the command that shows it again."""
    parts: tuple[Problem, ...] = field(default=(), compare=False)
    """The problems of single objects that it combines, the gravest first. Empty if it is such a problem itself."""
    is_root_cause: bool = False
    """Whether its object causes its parts, so that its remedy replaces theirs."""
    loses_data: bool = False
    """Whether data would be lost for good."""
    template: str = ""
    """The title that one of its findings gives, before the object is filled in. Empty for the title of its cause."""

    @cached_property
    def object(self) -> str:
        """The text of ``ref``, which ignores the API version."""
        return str(self.ref)

    @property
    def to_fix(self) -> tuple[Problem, ...]:
        """The problems whose patches or remedies resolve it."""
        # On one node, the patches that add or spread replicas do not help.
        if not self.parts or self.cause == SINGLE_NODE:
            return (self,)

        parts = tuple(part for part in self.parts if not part.accepted) or self.parts
        patched = tuple(part for part in parts if part.fix)
        if self.is_root_cause and len(patched) < len(parts):
            return (self, *patched)
        return parts

    @property
    def section(self) -> Section:
        if self.suggestion:
            return Section.SUGGESTIONS
        if self.minor:
            return Section.MINOR
        if self.consequence is Consequence.BROKEN:
            return Section.RUNNING_OUT if self.is_running_out else Section.BROKEN
        if self.loses_data:
            return Section.DATA
        if self.consequence is Consequence.EXPOSED:
            return Section.EXPOSED
        if self.consequence is Consequence.DEPENDENCY:
            return Section.DEPENDENCY
        return Section.NEXT_FAILURE

    @property
    def affected(self) -> tuple[Problem, ...]:
        """For a root cause, the gravest part of each other object. Accepted ones are left out while any is open."""
        if not self.is_root_cause:
            return ()

        open_parts = [part for part in self.parts if not part.accepted]
        by_object: dict[str, Problem] = {}
        for part in open_parts or self.parts:
            if part.object not in {self.object, f"Cluster {self.cluster}"}:
                by_object.setdefault(part.object, part)
        return tuple(by_object.values())

    @property
    def checks(self) -> list[str]:
        return list(dict.fromkeys(finding.check for finding in self.findings))

    @property
    def no_fix_reason(self) -> str:
        """Why it has no patch. Empty if it has one, or if its checks give no reason."""
        if self.fix:
            return ""
        return next((f.no_fix_reason for f in self.findings if f.no_fix_reason), "")

    @property
    def is_running_out(self) -> bool:
        """Whether it is as urgent as what is broken, but only its usage shows that so far."""
        if self.consequence is not Consequence.BROKEN or not self.findings:
            return False
        return all(
            finding.check.startswith(prefixes_of(*_USAGE_CHECKS)) for finding in self.findings
        )

    @property
    def label(self) -> str:
        """Its consequence, as reports name it."""
        return "running out" if self.is_running_out else self.consequence.label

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
    """An entry of the to-do list: the problems or the suggestions with the same cause, in any namespace and cluster,
    or the suggestions about an add-on. The worst comes first."""

    cause: str
    title: str
    """The title of its only problem, or one that names the first objects and counts the others."""
    remedy: str
    """A remedy that applies to all of its problems. Empty if there is none."""
    problems: tuple[Problem, ...]
    id: str = ""
    """Selects the entry in commands and links. It is the cause, unless that has several entries."""

    @property
    def minor(self) -> bool:
        return self.problems[0].minor

    @property
    def suggestion(self) -> bool:
        return self.problems[0].suggestion

    @property
    def add_on(self) -> str:
        return self.problems[0].add_on

    @property
    def heading(self) -> str:
        """The heading under which the terminal lists it."""
        return _HEADINGS[self.problems[0].section]

    @property
    def label(self) -> str:
        if self.problems[0].section is Section.DATA:
            return self.heading
        return self.problems[0].label

    @property
    def consequence(self) -> Consequence:
        return self.problems[0].consequence

    @property
    def severity(self) -> str:
        return self.problems[0].severity

    @property
    def why(self) -> str:
        return "" if self.add_on else self.problems[0].why

    @property
    def checks(self) -> list[str]:
        return list(dict.fromkeys(check for problem in self.problems for check in problem.checks))
