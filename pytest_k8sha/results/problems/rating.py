"""Completes a problem with what the run knows beyond its findings, and decides how much attention it gets."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import PLATFORM, Purpose, Severity, Verdict
from pytest_k8sha.results.model import RehearsedPatch, ReportModel, severity_rank
from pytest_k8sha.results.ownership.owners import APPLIED_FACT, Owners
from pytest_k8sha.results.problems.evidence import has_consequence
from pytest_k8sha.results.problems.model import Consequence, Problem

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.cause_table import Cause
    from pytest_k8sha.results.problems.classification import CauseGroup

_BRIEF_OUTAGES = {"", "autoscaler"}
"""The variants of a single replica whose pod can be replaced on another node."""
_SLOW_RECOVERY = ("RST-BIA-", "RST-WFL-", Tag.RECOVERY_TIME)
"""The restore checks whose failures cost time, and no data."""


class Rating:
    """Rates the problems of one report."""

    def __init__(self, model: ReportModel) -> None:
        self._model = model
        self._owners = model.owners or {c.name: Owners.of(c.facts) for c in model.clusters}
        self._applied_namespaces = {c.name: c.facts.get(APPLIED_FACT) or () for c in model.clusters}

        self._purposes: dict[tuple[str, str], Purpose] = {}
        for result in model.results:
            for finding in result.findings:
                if finding.purpose:
                    self._purposes[result.cluster, str(finding.object)] = finding.purpose

    def rate(self, problem: Problem, root: CauseGroup) -> Problem:
        """Returns the problem with the rehearsal of its patch, its dependents and its urgency."""
        run = root.members[0].result.run
        rehearsal = self._model.patches.get((run, problem.id))
        if problem.fix and rehearsal:
            problem = _with_rehearsal(problem, rehearsal)

        dependencies = self._model.dependencies.get(problem.cluster)
        is_outage = problem.consequence not in {Consequence.EXPOSED, Consequence.HYGIENE}
        if dependencies is not None and is_outage:
            problem = replace(problem, dependents=dependencies.dependents_of(problem.object))

        if self._is_suggestion(problem, root):
            return self._as_suggestion(problem, root)
        return self._with_urgency(problem, root.cause)

    def _is_suggestion(self, problem: Problem, root: CauseGroup) -> bool:
        has_purpose = (problem.cluster, problem.object) in self._purposes
        is_add_on = self._belongs_to_add_on(problem)

        # Few add-ons serve the requests of users, and their only pod is replaced within minutes.
        is_brief_outage = problem.cause == "single-replica" and problem.variant in _BRIEF_OUTAGES
        if is_add_on and is_brief_outage and not has_purpose:
            return True

        # A variant can be milder than its cause, such as a missing audit label beside the right enforce label.
        if problem.consequence is Consequence.HYGIENE:
            root = replace(root, cause=root.cause._replace(consequence=Consequence.HYGIENE))

        # The route of an add-on usually leads to its dashboard.
        is_critical = has_purpose or (not is_add_on and self._is_route_backend(problem))
        return not has_consequence(root, is_critical=is_critical)

    def _is_route_backend(self, problem: Problem) -> bool:
        dependencies = self._model.dependencies.get(problem.cluster)
        return dependencies is not None and problem.object in dependencies.route_backends

    def _as_suggestion(self, problem: Problem, root: CauseGroup) -> Problem:
        # Where the rule has found no consequence, that of the cause, such as "broken now", would be untrue.
        consequence = Consequence.HYGIENE if root.is_harmless else problem.consequence
        return replace(
            problem,
            suggestion=True,
            minor=True,
            consequence=consequence,
            variant=problem.variant if problem.variant in root.cause.variants else "",
            add_on=problem.namespace if self._is_summarized(problem) else "",
        )

    def _with_urgency(self, problem: Problem, cause: Cause) -> Problem:
        """Decides whether a problem is minor, and whether it stops something that many others depend on."""
        if _is_minor(problem, cause):
            return replace(problem, minor=True)

        purpose = cause.purpose or self._purposes.get((problem.cluster, problem.object))
        if _loses_data(problem, cause, purpose):
            problem = replace(problem, loses_data=True)

        if cause.never_minor or cause.cluster_wide or problem.consequence is Consequence.EXPOSED:
            return problem
        return replace(problem, purpose=purpose)

    def _is_summarized(self, suggestion: Problem) -> bool:
        """Returns whether a suggestion is only counted, together with the others of its add-on."""
        selection = self._model.selection
        if PLATFORM in selection.teams or suggestion.namespace in selection.namespaces:
            return False  # the user asked for exactly these
        return self._belongs_to_add_on(suggestion)

    def _belongs_to_add_on(self, problem: Problem) -> bool:
        if problem.namespace in self._applied_namespaces.get(problem.cluster, ()):
            return False  # the run deployed it, so it is under test

        owners = self._owners.get(problem.cluster, Owners())
        return problem.team == PLATFORM and owners.teams.get(problem.namespace) == PLATFORM


def _loses_data(problem: Problem, cause: Cause, purpose: Purpose | None) -> bool:
    if cause.name == "single-replica":
        return purpose is Purpose.EPHEMERAL_DATABASE

    check = problem.findings[0].check
    costs_only_time = check.startswith(prefixes_of(*_SLOW_RECOVERY))
    is_about_backups = check.startswith("RST-") and not costs_only_time
    return cause.loses_data or (is_about_backups and problem.consequence is Consequence.LOSS)


def _is_minor(problem: Problem, cause: Cause) -> bool:
    """Whether a problem can wait. Hygiene always can, and what is broken or exposed never can."""
    if problem.consequence is Consequence.HYGIENE:
        return True
    if problem.consequence in {Consequence.BROKEN, Consequence.EXPOSED}:
        return False
    if cause.cluster_wide or cause.never_minor or cause.loses_data:
        return False
    return 0 < severity_rank(problem.severity) < Severity.HIGH


def _with_rehearsal(problem: Problem, rehearsal: RehearsedPatch) -> Problem:
    """Returns the problem with the rehearsal of its patch. A patch that failed on the copy is withheld."""
    if rehearsal.verdict is Verdict.FAILED:
        remedy = f"its patch is {rehearsal}. Resolve that first. Then: {problem.remedy}"
        return replace(problem, fix=None, remedy=remedy, rehearsal=rehearsal)
    return replace(problem, fix=rehearsal.fix or problem.fix, rehearsal=rehearsal)
