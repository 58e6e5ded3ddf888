"""Checks the objectives of a business impact analysis (BIA) file.

They are compared with each other, with the recovery strategy, and with measured recoveries.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore import bia_map
from pytest_k8sha.checks.restore.controls import CONTINUITY
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.safety.hash_chain import Reader
from pytest_k8sha.experiments.backups import reliability
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import verdict, within
from pytest_k8sha.models.impact_analysis import bia as impact

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.models.impact_analysis.bia import Bia


_MAX_MEASUREMENT_DAYS = 365
"""An older measurement no longer shows how the services recover. This allows for a yearly drill."""


def loaded(path: Path | None) -> Bia:
    """Loads the BIA file. Raises `NotEvaluated` if the plan names none."""
    if path is None:
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "no restore plan names a BIA file",
            remedy="bia: FILE; `k8sha schema bia`",
        )
    return impact.load(path)


@check(
    "RST-BIA-001",
    "No service promises to recover sooner than its dependencies",
    severity="high",
    impact="observe",
    why="A service with an RTO of 15 minutes is down for four hours if its database takes four hours to recover.",
    remedy="Speed up the recovery of the dependency, or relax the objective.",
    controls=CONTINUITY,
    causes=[
        Cause("objectives-not-feasible"),
        Cause(
            "bia-incomplete",
            "hygiene",
            "The impact analysis omits {object}",
            code="dependency-omitted",
        ),
    ],
    reads=["cronjobs.batch", "jobs.batch", "replicasets.apps"],
)
def check_real_dependencies(restore_plan: Plan, judge: Judge, cluster: Cluster) -> None:
    """The RTO and RPO of each dependency in the impact analysis must be at least as strict as those
    of the service. So must those of a critical resource that lists the service. A dependency
    without an RTO is inconclusive; give it one under `critical_resources`.

    The dependencies are also compared with the dependency map: the declared calls of the cluster,
    and the observed calls in the `records` of the restore plan. The check fails if the impact
    analysis omits a call, or if the target has a longer RTO than the caller.

    `objectives: {service: NAME}` in the restore plan takes the RTO and RPO from one service.
    Otherwise, the plan's RPO also applies to backups that the plan does not list.
    """
    bia = loaded(restore_plan.bia)
    fitting(judge, bia)

    recorded = (line for path in restore_plan.records for line in Reader(path).lines)
    lines = [line["data"] for line in recorded if line["kind"] == "dependencies"]
    lines.append({**declared_map(cluster.snapshot).as_dict(), "whole": True})
    bia_map.compare(judge, bia, reduce(DependencyMap.with_line, lines, DependencyMap()))


def fitting(judge: Judge, bia: Bia) -> None:
    """Checks that no service has stricter objectives than the dependencies that it declares."""
    for service in bia.services:
        # A dependency without data has no RPO, but each one can be down.
        judge.require(*(_dependency_subject(service, name, "RTO") for name in service.dependencies))

        resources = [each.name for each in bia.critical_resources if service.name in each.services]
        for name in dict.fromkeys([*service.dependencies, *resources]):
            _judge_dependency(judge, service, name, bia.dependency(name))

    if not any(service.dependencies for service in bia.services):
        judge.skipped("dependencies", "no service has dependencies")

    rows = [
        {
            "service": s.name,
            "criticality": s.criticality,
            "RTO": impact.rto_tier(s.rto),
            "RPO": impact.rpo_tier(s.rpo),
        }
        for s in bia.services
    ]
    judge.table("tiers", rows)


def _judge_dependency(
    judge: Judge, service: impact.Service, name: str, entry: impact.Service | impact.Resource | None
) -> None:
    limits = {
        "RTO": (service.rto, entry.rto if entry else None),
        "RPO": (service.rpo, entry.rpo if entry else None),
    }
    for objective, (service_limit, dependency_limit) in limits.items():
        subject = _dependency_subject(service, name, objective)
        if dependency_limit is None:
            reason = f"the file has no {objective} of {name}; set it under critical_resources"
            judge.skipped(subject, reason)
            continue

        judge.that(
            dependency_limit <= service_limit,
            subject,
            seen=f"the objective is {service_limit:g} s, and that of {name} is {dependency_limit:g} s",
            remedy=f"speed up the recovery of {name}, or relax the objective of {service.name}",
            name=f"{service.name} -> {name}",
            code=f"dependency-misses-objective:{objective}",
            about=ObjectRef.for_name(f"{service.name} -> {name}"),
        )


def _dependency_subject(service: impact.Service, name: str, objective: str) -> str:
    return f"{service.name} depends on {name}: {objective}"


@check(
    "RST-BIA-002",
    "The recovery strategy of each service can meet its objectives",
    severity="high",
    impact="observe",
    why="No backup restores in five minutes; such an objective needs a standby.",
    remedy="Choose a faster strategy, or relax the objective.",
    controls=CONTINUITY,
    causes=[Cause("objectives-not-feasible")],
)
def check_strategies(restore_plan: Plan, judge: Judge) -> None:
    """If strategies are listed by scenario, each scenario's estimate must meet the RTO of each
    service.
    """
    feasible(judge, loaded(restore_plan.bia))


def feasible(judge: Judge, bia: Bia) -> None:
    """Checks that the recovery strategy of each service can meet its objectives."""
    for service in bia.services:
        strategy = bia.strategy(service)
        if strategy is None and bia.scenarios:
            _judge_scenarios(judge, service, bia.scenarios)
            continue

        if strategy is None:
            observation = "no recovery strategy is named"
            remedy = "name one in recovery_strategies"
            judge.failed(
                ObjectRef.for_name(service.name),
                seen=observation,
                remedy=remedy,
                code="no-recovery-strategy",
            )
            continue

        rto, rpo = impact.BEST[strategy]
        capability = f"{strategy} gives an RTO of {rto:g} s and an RPO of {rpo:g} s at best"
        judge.that(
            service.rto >= rto and service.rpo >= rpo,
            ObjectRef.for_name(service.name),
            seen=f"{capability}; the objectives are {service.rto:g} s and {service.rpo:g} s",
            remedy="use a warmer standby, or relax the objective",
            code=f"strategy-misses-objective:{strategy}",
        )


def _judge_scenarios(
    judge: Judge, service: impact.Service, scenarios: Sequence[impact.Scenario]
) -> None:
    """Checks that the estimated recovery time of each scenario meets the service's RTO."""
    for scenario in scenarios:
        subject = ObjectRef.for_name(f"{service.name}: {scenario.scenario}")
        observation = f"the recovery takes an estimated {scenario.estimated_rto:g} s, and the RTO is {service.rto:g} s"
        remedy = "use a faster recovery strategy, or relax the objective"
        judge.that(
            scenario.estimated_rto <= service.rto,
            subject,
            seen=observation,
            remedy=remedy,
            code="scenario-exceeds-rto",
        )


@check(
    "RST-BIA-003",
    "The recoveries that earlier runs measured meet the strictest objective",
    severity="high",
    impact="observe",
    why="An objective is met when it was measured, not when it was written down.",
    remedy="Rehearse the recovery until it meets the objective, or relax the objective.",
    controls=CONTINUITY,
    causes=[Cause("objectives-missed")],
)
def check_measured_recoveries(restore_plan: Plan, judge: Judge) -> None:
    """The recoveries in the records of earlier runs, including failovers, must meet the strictest RTO
    and the strictest RPO. If none of them measured the RTO, or none measured the RPO, in the last
    365 days, the check is inconclusive.
    """
    kept(judge, loaded(restore_plan.bia), restore_plan.records)


def kept(judge: Judge, bia: Bia, records: Sequence[Path]) -> None:
    """Checks that the recoveries measured in earlier runs meet the strictest RTO and RPO; an objective without a
    measurement is inconclusive. Adds the MTTR and the number of recoveries to the report."""
    recoveries = reliability.recoveries(records)
    losses = reliability.recoveries(records, reliability.RPO)
    if not recoveries and not losses:
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "no restore plan names a record with a measured recovery",
            remedy="records: [FILE]",
        )

    strictest = min(bia.services, key=lambda service: service.rto)
    for recovery in recoveries:
        name = f"{recovery.check} on {recovery.cluster}"
        remedy = "rehearse the recovery, or relax the objective"
        subject = f"{name}, for {strictest.name}"
        ref = ObjectRef.for_name(name)
        within(judge, subject, recovery.took, strictest.rto, remedy, name=name, about=ref)

    strictest = min(bia.services, key=lambda service: service.rpo)
    for recovery in losses:
        name = f"{recovery.check} on {recovery.cluster}"
        remedy = "back up or copy more often, or relax the objective"
        subject = f"{name}, for {strictest.name}: writes lost"
        ref = ObjectRef.for_name(name)
        within(
            judge,
            subject,
            recovery.took,
            strictest.rpo,
            remedy,
            name=name,
            code="rpo-exceeded",
            about=ref,
        )

    for quantity, measured in (("recovery time", recoveries), ("writes lost", losses)):
        if not measured:
            reason = (
                "no record measures it; run a failover, or restore a snapshot that the plan names"
            )
            judge.inconclusive(ObjectRef.for_name(quantity), reason)
        else:
            _report_if_outdated(judge, quantity, measured)

    if not recoveries:
        return

    count = len(recoveries)
    lo = sum(recovery.took.lo for recovery in recoveries) / count
    hi = sum(recovery.took.hi for recovery in recoveries) / count
    judge.measure("MTTR", hi, "s", lo, hi)
    judge.measure("recoveries measured", count, "recoveries")


def _report_if_outdated(
    judge: Judge, quantity: str, measured: Sequence[reliability.Recovery]
) -> None:
    """Makes the check inconclusive if even the newest measurement is too old."""
    newest = max(recovery.at for recovery in measured)
    days = round((clock.epoch() - newest) / DAY)
    if days > _MAX_MEASUREMENT_DAYS:
        reason = (
            f"the last measurement is {days} days old, and {_MAX_MEASUREMENT_DAYS} are allowed; "
            "repeat the recovery, and add its record to `records` in the restore plan"
        )
        judge.inconclusive(ObjectRef.for_name(quantity), reason)


@check(
    "RST-BIA-004",
    "The availability computed from measured recoveries meets its objective",
    severity="medium",
    impact="observe",
    why="Three nines allow 43 minutes of downtime a month; a single one-hour restore exceeds that.",
    remedy="Recover faster, fail less often, or relax the objective.",
    controls=CONTINUITY,
    causes=[Cause("objectives-missed")],
)
def check_availability(restore_plan: Plan, judge: Judge) -> None:
    """Each recovery is split into the phases detect, decide, recover and verify. The recoveries are
    treated as the failures of the period `observed:`, to calculate MTTR, MTBF, availability and
    nines as intervals. The result is compared with each service's `availability`. The check is
    inconclusive if the newest recovery is more than 365 days old.

    For a failover, the phases come from four timestamps: the first failed user request, the
    mechanism reporting another member, the start of uninterrupted service, and the first complete
    read of the data. If one is missing, only the total time is recorded, and the finding names the
    missing timestamp.
    """
    available(judge, loaded(restore_plan.bia), restore_plan.records, restore_plan.observed)


def available(judge: Judge, bia: Bia, records: Sequence[Path], observed: float) -> None:
    """Checks the availability objectives against the measured recoveries, each counted as one failure within
    ``observed`` seconds. Adds MTTR, MTBF, nines and the phases of each recovery to the report."""
    with_objective = [service for service in bia.services if service.availability]
    if not with_objective:
        raise NotEvaluated(
            "no service of the BIA file promises an availability", remedy="availability: 0.999"
        )

    recoveries = reliability.recoveries(records)
    if not recoveries or not observed:
        problem = "the number of failures and the observation period are unknown"
        raise NotEvaluated(problem, remedy="records: [FILE] and observed: 90d in the plan")

    computed = reliability.reliability([recovery.took for recovery in recoveries], observed)
    for name, value, unit in (
        ("MTTR", computed.mttr, "s"),
        ("MTBF", computed.mtbf, "s"),
        ("availability", computed.availability, ""),
        ("nines", computed.nines, "nines"),
    ):
        judge.measure(name, value.lo, unit, value.lo, value.hi)

    # Seven decimals, so that the nines are visible.
    availability = computed.availability
    measured_range = f"between {availability.lo:.7f} and {availability.hi:.7f}"
    measured = f"{computed.failures} failures in {observed:.0f} s give {measured_range}"
    for service in with_objective:
        _judge_availability(judge, service, availability, measured)
    _report_if_outdated(judge, "recovery time", recoveries)

    rows = [_phases_row(recovery) for recovery in recoveries]
    judge.table("recovery time actual, in seconds", rows)


def _judge_availability(
    judge: Judge, service: impact.Service, availability: Interval, measured: str
) -> None:
    subject = Subject(f"{service.name}: availability", ObjectRef.for_name(service.name))
    comparison = f"{measured}, {service.availability:g} is promised"

    # Compare unavailability, since `verdict` takes an upper limit.
    unavailability = Interval(1 - availability.hi, 1 - availability.lo)
    match verdict(unavailability, 1 - service.availability):
        case Verdict.PASSED:
            judge.passed(subject, comparison)
        case Verdict.FAILED:
            judge.failed(
                subject,
                seen=comparison,
                remedy="recover faster, fail less often, or relax the objective",
                name=service.name,
                code="availability-too-low",
            )
        case _:
            judge.inconclusive(subject, f"{comparison}: the measurement is too coarse to tell")


def _phases_row(recovery: reliability.Recovery) -> dict[str, str]:
    row = {"check": recovery.check, "cluster": recovery.cluster}
    for part in reliability.PARTS:
        row[part] = str(getattr(recovery.rta, part)) if recovery.rta else "not recorded"
    return row
