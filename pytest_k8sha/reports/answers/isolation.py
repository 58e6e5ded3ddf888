"""Are the tenants isolated?"""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.core.model import PLATFORM, Verdict
from pytest_k8sha.reports.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.reports.answers.observations import RunObservations, basis_of, undecided
from pytest_k8sha.reports.ownership.owners import Owners
from pytest_k8sha.reports.problems import Consequence

_PERMISSIONS = "TEN-ACC-001"
_POLICIES = "TEN-NET-015"
_PROBES = ("TEN-NET-002", "TEN-NET-016")
_REQUIRED = {
    "access to other tenants was not checked": (_PERMISSIONS,),
    "cluster-wide permissions were not checked": ("TEN-ACC-002",),
    "the permissions of all users were not checked": ("TEN-ACC-011",),
    "impersonation was not checked": ("TEN-ESC-003",),
    "access to kubelets was not checked": ("TEN-ESC-006",),
    "the network was not checked": (_POLICIES, *_PROBES),
    "Pod Security was not checked": ("TEN-POD-006", "TEN-POD-001"),
}
"""A yes needs one check of each row."""


def candidates(observed: RunObservations) -> Iterator[RunAnswer]:
    """Yields answers, of which the first counts."""
    if _has_no_neighbours(observed):
        fact = "fewer than two tenants were found"
        yield RunAnswer(ShortAnswer.NOT_APPLICABLE, fact, Basis.CONFIGURATION)

    # Access that a tenant has is graver than a safeguard that is missing.
    with_access = observed.problems_of(_PERMISSIONS, *_PROBES)
    for problem in (*with_access, *observed.problems_of("TEN-")):
        if problem.consequence is Consequence.EXPOSED:
            yield observed.from_problem(ShortAnswer.NO, problem)

    deciding = [r for r in observed.results_of("TEN-") if r.severity in {"critical", "high"}]
    yield from undecided(deciding)

    for topic, checks in _REQUIRED.items():
        yield from observed.unless_evaluated(topic, *checks)

        # Such as an invalid policy, whose effect is unknown.
        for problem in observed.problems_of(*checks):
            yield observed.from_problem(ShortAnswer.NOT_KNOWN, problem)

    # A neighbour that can reach a node or the cluster scope can reach this team too.
    if any(result.left_out for result in deciding):
        yield not_known("it also depends on findings of others, which this report leaves out")

    yield _yes(observed)


def _has_no_neighbours(observed: RunObservations) -> bool:
    between_tenants = (_PERMISSIONS, _POLICIES, *_PROBES)
    results = observed.results_of(*between_tenants)
    if not results or observed.was_evaluated(*between_tenants) or any(undecided(results)):
        return False
    if any(result.selection for result in results):  # the neighbours are filtered out
        return False

    teams = Owners.of(observed.facts).teams
    namespaces = {name for name, team in teams.items() if team != PLATFORM} - {"default"}
    return bool(teams) and len(namespaces) < 2


def _yes(observed: RunObservations) -> RunAnswer:
    fact = "RBAC, network policies and Pod Security keep them apart"
    if observed.failures_of(_PERMISSIONS, _POLICIES, *_PROBES):
        fact += ", except for the access that the suggestions list"

    for result in observed.results_of(*_PROBES):
        if result.verdict is Verdict.PASSED:
            return RunAnswer(ShortAnswer.YES, f"{fact}; the network was probed", basis_of(result))
    return RunAnswer(ShortAnswer.YES, f"{fact}; no connection was tried", Basis.CONFIGURATION)
