"""Are the tenants isolated?"""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import PLATFORM, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.models.workloads.namespaces import is_system
from pytest_k8sha.results.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.results.answers.observations import RunObservations, basis_of, undecided
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.ownership.owners import Owners
from pytest_k8sha.results.problems import Consequence

_REQUIRED = {
    "access to other tenants was not checked": (Tag.NEIGHBOUR_ACCESS,),
    "cluster-wide permissions were not checked": (Tag.CLUSTER_ACCESS,),
    "the permissions of all users were not checked": (Tag.PUBLIC_ACCESS,),
    "impersonation was not checked": (Tag.IMPERSONATION,),
    "access to kubelets was not checked": (Tag.KUBELET_ACCESS,),
    "the network was not checked": (Tag.NETWORK_POLICIES, Tag.NETWORK_PROBE),
    "Pod Security was not checked": (Tag.POD_SECURITY_LABELS, Tag.POD_SECURITY_PROBE),
    "the storage behind the volumes was not compared": (Tag.SHARED_STORAGE,),
}
"""A yes needs one check of each row."""
_DRY_RUNS = {
    Tag.NAMESPACE_CHANGE: "change namespaces",
    Tag.ESCALATION: "give itself more permissions",
}
"""A tenant that can do one of these things can remove what keeps it apart."""
_USE_A_COPY = "it needs the copy that `k8sha check` and `k8sha nightly --whatif` start"
DEPENDS_ON = ("TEN-",)


def candidates(observed: RunObservations) -> Iterator[RunAnswer]:
    """Yields answers, of which the first counts."""
    if _has_no_neighbours(observed):
        yield from _without_neighbours(observed)

    # Access that a tenant has is graver than a safeguard that is missing.
    with_access = observed.problems_of(Tag.NEIGHBOUR_ACCESS, Tag.NETWORK_PROBE)
    for problem in (*with_access, *observed.problems_of("TEN-")):
        if problem.consequence is Consequence.EXPOSED:
            yield observed.from_problem(ShortAnswer.NO, problem)

    deciding = [r for r in observed.results_of("TEN-") if r.severity in {"critical", "high"}]
    yield from undecided(deciding)

    for topic, checks in _REQUIRED.items():
        yield from observed.unless_evaluated(topic, *checks)

        # Such as an invalid policy, whose effect is unknown.
        for problem in observed.problems_of(*checks):
            yield observed.doubt_from(problem, "whether that lets a tenant in")

    yield from _untried(observed)

    # This is a suggestion if a DaemonSet needs the level, but Pod Security then confines nothing.
    for finding in observed.failures_of(Tag.POD_SECURITY_LABELS):
        if finding.suggestion and finding.code == "pod-security-level:privileged":
            yield observed.from_finding(ShortAnswer.NOT_KNOWN, finding)

    # A neighbour that can reach a node or the cluster scope can reach this team too.
    if any(result.left_out for result in deciding):
        yield not_known("it also depends on findings of others, which this report leaves out")

    yield from _unenforced(observed)
    yield _yes(observed)


def _unenforced(observed: RunObservations) -> Iterator[RunAnswer]:
    """Policies isolate nothing unless the network plugin enforces them, which a probe shows."""
    if any(result.verdict is Verdict.PASSED for result in observed.results_of(Tag.NETWORK_PROBE)):
        return

    for result in observed.results_of(Tag.NETWORK_POLICIES):
        for skipped in result.with_verdict(Verdict.NOT_EVALUATED):
            if skipped.code == "enforcement-unknown":
                yield not_known(skipped.subject, Basis.CONFIGURATION, quote=skipped.seen)


def _untried(observed: RunObservations) -> Iterator[RunAnswer]:
    for check in prefixes_of(Tag.OPTIONAL_SUBJECTS, *_DRY_RUNS):
        if not observed.results_of(check):
            yield not_known(f"{check} did not run")

    for tag, action in _DRY_RUNS.items():
        for result in observed.results_of(tag):
            if result.reason_code is not ReasonCode.NEEDS_WRITE_ACCESS:
                continue

            # Another authorizer or a proxy may allow what the RBAC of a copy denies.
            if result.subjects.get(Verdict.PASSED):
                fact = f"no tenant can {action} on the copy, but {result.check} {result.reason}"
                yield not_known(fact, Basis.REHEARSED)

            reason = result.reason if result.on_copy else _USE_A_COPY
            yield not_known(f"whether a tenant can {action} was not checked: {reason}")


def _without_neighbours(observed: RunObservations) -> Iterator[RunAnswer]:
    # What every user may do is open even if there is no second tenant.
    for problem in observed.problems_of(Tag.PUBLIC_ACCESS):
        yield observed.from_problem(ShortAnswer.NO, problem)

    # A tenant's namespace can have the name of an add-on.
    teams = Owners.of(observed.facts).teams
    add_ons = [name for name in sorted(teams) if teams[name] == PLATFORM and not is_system(name)]
    fact = "fewer than two tenants were found"
    if add_ons:
        fact += f"; counted as the platform: {listed(add_ons, 2)}"
    yield RunAnswer(ShortAnswer.NOT_APPLICABLE, fact, Basis.CONFIGURATION)


def _has_no_neighbours(observed: RunObservations) -> bool:
    between_tenants = (Tag.NEIGHBOUR_ACCESS, Tag.NETWORK_POLICIES, Tag.NETWORK_PROBE)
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
    if observed.failures_of(Tag.NEIGHBOUR_ACCESS, Tag.NETWORK_POLICIES, Tag.NETWORK_PROBE):
        fact += ", except for the access that the suggestions list"

    for result in observed.results_of(Tag.NETWORK_PROBE):
        if result.verdict is Verdict.PASSED:
            return RunAnswer(ShortAnswer.YES, f"{fact}; the network was probed", basis_of(result))
    return RunAnswer(ShortAnswer.YES, f"{fact}; no connection was tried", Basis.CONFIGURATION)
