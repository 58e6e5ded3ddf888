"""Would the standby take over? This question is about all clusters together."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.text import plural
from pytest_k8sha.models.routes.route_apis import UNCONFIRMED
from pytest_k8sha.results.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.results.answers.observations import RunObservations, basis_of, undecided
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.problems import Consequence
from pytest_k8sha.results.recovery.standby import StandbyView, standby_answers

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.recovery.entry import DataEntry

_REAL_FAILOVERS = (Tag.REAL_FAILOVER, "FLT-LOS-", "FLT-PTH-", "FLT-FNC-", "FLT-ERR-")
_DECIDING = (*_REAL_FAILOVERS, Tag.DATABASE_REPLICA, Tag.STANDBY_REHEARSAL, Tag.STANDBY_CREDENTIALS)
"""The replica of a database is a standby too. Its failure decides, but its success says nothing about a cluster."""
_STANDBY_SUFFIXES = ("-replica", "-replicas", "-standby", "-secondary", "-slave", "-read")
DEPENDS_ON = (*_DECIDING, "FLT-", Tag.WORKLOAD_HEALTH, Tag.ROUTE_CONTROLLERS, Tag.BACKUP_COVERAGE)


def candidates(observed: RunObservations, model: ReportModel) -> Iterator[RunAnswer]:
    """Yields answers, of which the first counts."""
    for finding in observed.failures_of(*_DECIDING):
        if not finding.suggestion:
            yield observed.from_finding(ShortAnswer.NO, finding)

    # Missing data is only a suggestion, because the failover may restore it.
    suggestions = observed.failures_of(*_DECIDING)
    suggestions.sort(key=lambda finding: not finding.code.startswith("data-"))
    for finding in suggestions:
        yield observed.from_finding(ShortAnswer.NOT_KNOWN, finding)

    yield from undecided(observed.results_of(*_DECIDING))

    for result in observed.results_of(Tag.CLUSTER_LOSS):
        if result.verdict is Verdict.PASSED:
            fact = "after the loss of a cluster, the service of the failover plan was back in time"
            yield RunAnswer(ShortAnswer.YES, fact, basis_of(result))

    for problem in observed.broken_databases():
        yield observed.doubt_from(problem, "whether a replica could take over")

    standbys = standby_answers(model)
    if standbys:
        yield from _rehearsed(observed, standbys)
    else:
        yield _without_standby(observed, model)


def _rehearsed(observed: RunObservations, standbys: list[StandbyView]) -> Iterator[RunAnswer]:
    # On a copy, a pod that crashes is ready, and nothing sends a request.
    clusters = {standby.pair.standby for standby in standbys}
    broken = [p for p in observed.problems_of("AVL-") if p.consequence is Consequence.BROKEN]
    for problem in (*observed.problems_of(Tag.WORKLOAD_HEALTH), *broken):
        if problem.cluster in clusters:
            answer = observed.from_problem(ShortAnswer.NOT_KNOWN, problem)
            yield answer.within(f"on {problem.cluster}")

    for standby in standbys:
        pair = standby.pair
        verdicts = set(standby.counts) - {Verdict.NOT_EVALUATED}
        if verdicts != {Verdict.PASSED} or pair.other_failures:
            yield _from_rows(standby)
        if not pair.is_declared:
            fact = f"only the workloads at 0 replicas in {pair.standby} were compared; declare it with --standby"
            yield not_known(fact, Basis.REHEARSED)

    yield from _unconfirmed_controllers(observed, standbys)

    # A copy shows nothing about DNS, meshes and load balancers.
    for problem in observed.problems_of("FLT-"):
        if not problem.minor:
            yield observed.doubt_from(problem, "whether that prevents a failover")

    passed = sum(standby.counts[Verdict.PASSED] for standby in standbys)
    workloads = plural(passed, "workload is", "workloads are")
    names = listed(sorted(clusters), 2)
    scheduled = f"{workloads} admitted and scheduled on {names}"

    # A replica that has stopped replicating still has ready pods.
    databases = {entry.name for entry in _databases(observed) if entry.cluster in clusters}
    if databases:
        fact = (
            f"{scheduled}, but the replication of {listed(sorted(databases), 2)} was not measured"
        )
        yield not_known(fact, Basis.REHEARSED)

    # A standby that scales too slowly is overloaded by the first requests.
    small = sum(row.needs_scale_up for standby in standbys for row in standby.workloads)
    if small:
        scheduled += f", {small:,} only after a scale-up that was not timed"

    fact = f"{scheduled}; DNS and the contents of volumes were not compared"
    yield RunAnswer(ShortAnswer.YES, fact, Basis.REHEARSED)


def _unconfirmed_controllers(
    observed: RunObservations, standbys: list[StandbyView]
) -> Iterator[RunAnswer]:
    """Yields "not known" for each route of a standby that may have no controller after a failover."""
    for standby in standbys:
        cluster = standby.pair.standby
        results = [r for r in observed.results_of(Tag.ROUTE_CONTROLLERS) if r.cluster == cluster]
        yield from undecided(results)

        scaled_up = {row.workload for row in standby.workloads}
        for result in results:
            for finding in result.with_verdict(Verdict.NOT_EVALUATED):
                if finding.code == UNCONFIRMED and scaled_up.isdisjoint(map(str, finding.related)):
                    fact = f"on {cluster}, {finding.subject}"
                    yield not_known(fact, Basis.CONFIGURATION, quote=finding.seen)


def _from_rows(standby: StandbyView) -> RunAnswer:
    """Returns "not known" with the reason of the worst row that has not passed, or else the counts."""
    for row in standby.workloads:
        if row.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE} and row.reason:
            return not_known(f"on {row.standby}, {row.workload}", Basis.REHEARSED, quote=row.reason)
    return not_known(standby.summary, Basis.REHEARSED)


def _databases(observed: RunObservations) -> list[DataEntry]:
    return [entry for entry in observed.data if entry.point.content == "database"]


def _may_have_standby(database: DataEntry) -> bool:
    """Whether a database has several claims, or is named like the standby of another workload."""
    return len(database.point.parts) > 1 or database.name.endswith(_STANDBY_SUFFIXES)


def _without_standby(observed: RunObservations, model: ReportModel) -> RunAnswer:
    if not model.has_several_clusters:
        databases = {entry.name for entry in _databases(observed) if _may_have_standby(entry)}
        names = listed(sorted(databases), 2)
        if databases and observed.was_evaluated(Tag.DATABASE_REPLICA):
            return not_known(
                f"no check of the replicas of {names} failed, but only one cluster was checked"
            )
        if databases:
            return not_known(f"only one cluster was checked, and no failover of {names} was tested")

        return RunAnswer(ShortAnswer.NOT_APPLICABLE, "only one cluster was checked")

    results = observed.results_of(Tag.STANDBY_REHEARSAL)
    codes = {result.reason_code for result in results}
    if codes == {ReasonCode.NOT_REQUESTED}:
        return not_known(results[0].reason)
    if codes == {ReasonCode.OTHER}:
        fact = "no standby was found; --standby declares one"
        return RunAnswer(ShortAnswer.NOT_APPLICABLE, fact, Basis.CONFIGURATION)

    reasons = [result.reason for result in results if result.reason]
    return not_known(
        ": ".join(["the loss of a cluster was neither rehearsed nor measured", *reasons[:1]])
    )
