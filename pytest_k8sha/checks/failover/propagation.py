"""Checks that a change reaches every cluster of a fleet in time, arrives exactly, and stays.

All checks judge the result of one experiment (`pytest_k8sha.experiments.federation.propagation`).
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.clusters.kube.normalize import normal
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS, without_marks
from pytest_k8sha.models.fleet import drift

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.propagation import PropagationResult


@check(
    "FLT-PRO-004",
    "A deleted object is gone from every cluster within five minutes",
    severity="medium",
    impact="exercise",
    why="An object that is left behind keeps serving and costs money.",
    remedy="Delete it in the cluster that the finding names, and find out why its agent did not.",
    controls=CHANGE_CONTROLS,
    clusters=2,
    causes=[Cause("changes-not-propagated")],
)
def check_removal(propagation_trial: PropagationResult, judge: Judge) -> None:
    judge_arrival(judge, propagation_trial, ["removal"])


@check(
    "FLT-PRO-001",
    "A change reaches every cluster within five minutes",
    severity="high",
    impact="exercise",
    why="Until then, a failover sends users to an old version. A cluster that is skipped keeps that version "
    "indefinitely.",
    remedy="Read the status that the engine reports for the cluster that the finding names, and check its agent there.",
    controls=CHANGE_CONTROLS,
    clusters=2,
    causes=[Cause("changes-not-propagated")],
)
def judge_arrival(
    judge: Judge,
    propagation_trial: PropagationResult,
    rounds: Sequence[str] = ("creation", "change"),
) -> None:
    """Checks that each round reached each cluster within the limit, as observed in that cluster.

    The check submits a ConfigMap and a paused Deployment, which starts no pods, to the federation
    engine in a temporary namespace. It then updates them, moves replicas from one cluster to
    another, waits, and deletes them. After each request it polls every cluster directly. Each
    propagation time is the interval from the last poll without the change to the first poll with
    it. The report also shows the engine's own status, but the verdict does not depend on it.

    The check fails when a change has not reached a cluster after `propagation.within` (300 s), or
    when the engine does not know the cluster.
    """
    for name in propagation_trial.strangers:
        description = f"the engine {propagation_trial.engine} does not manage it"
        judge.failed(ClusterSubject(name), seen=description, code="cluster-not-registered")

    for round_name in rounds:
        for name, arrival in propagation_trial.rounds[round_name].items():
            cluster = ClusterSubject(name)
            subject = Subject(f"{round_name} in {cluster}", cluster)
            hi = arrival.after.hi if arrival.after.bounded else None
            judge.measure(
                str(subject), arrival.after.lo if hi is None else hi, "s", arrival.after.lo, hi
            )
            description = f"done after {arrival.after} s, {propagation_trial.limit:g} s allowed"
            if hi is None:
                engine_status = propagation_trial.said[round_name].get(name) or "no problem"
                description = (
                    f"not done after {arrival.after.lo:.1f} s, {propagation_trial.limit:g} s allowed: {arrival.lacks}; "
                    f"the engine {propagation_trial.engine} reports: {engine_status}"
                )

            match arrival.verdict(propagation_trial.limit):
                case Verdict.PASSED if (
                    round_name == "removal"
                    and not propagation_trial.rounds["creation"][name].after.bounded
                ):
                    judge.inconclusive(
                        subject, "the objects never arrived there, so there was nothing to remove"
                    )
                case Verdict.PASSED:
                    judge.passed(subject, description)
                case Verdict.FAILED:
                    judge.failed(
                        subject,
                        seen=description,
                        name=str(cluster),
                        code=f"propagation-timeout:{round_name}",
                    )
                case _:
                    judge.inconclusive(subject, arrival.problem or description)


@check(
    "FLT-PRO-002",
    "Every cluster has exactly the objects that are declared for it",
    severity="high",
    impact="exercise",
    why="A cluster with the wrong number of replicas, or with a partially applied change, fails under load.",
    remedy="Compare the override or the placement of the engine with the object in the cluster that the finding names.",
    controls=CHANGE_CONTROLS,
    clusters=2,
    causes=[Cause("changes-not-propagated")],
)
def judge_exactness(judge: Judge, propagation_trial: PropagationResult) -> None:
    """Checks that the clusters are identical except for their overrides, and that those have the
    declared values.

    The check fails when a cluster does not get its own override value, or any other field differs.
    """
    for name in propagation_trial.clusters:
        if name not in propagation_trial.objects:
            judge.inconclusive(ClusterSubject(name), "the objects never arrived there")

    stripped = {}
    digests = []
    for name, objects in propagation_trial.objects.items():
        stripped[name] = [without_marks(obj, propagation_trial.marks) for obj in objects]
        digests.append(
            {"cluster": name, "digest": _digest(stripped[name], propagation_trial.overrides)}
        )
    judge.table("digests", digests)

    if len(stripped) < 2:
        return  # there is nothing to compare with

    drifted = drift.compare(stripped, propagation_trial.overrides)
    for name in stripped:
        own_drift = [difference for difference in drifted if difference.cluster == name]
        description = "; ".join(f"{difference.key} {difference.seen}" for difference in own_drift)
        description = description or "has its overrides, and otherwise matches the others"
        keys = ",".join(sorted({str(difference.key) for difference in own_drift}))
        judge.that(not own_drift, ClusterSubject(name), seen=description, code=f"drift:{keys}")


@check(
    "FLT-PRO-003",
    "No controller reverts a change that has reached a cluster",
    severity="high",
    impact="exercise",
    why="Two controllers that manage the same field undo each other's changes, often unnoticed.",
    remedy="The managedFields of the object name the last writer; let only one of the controllers manage the object.",
    controls=CHANGE_CONTROLS,
    clusters=2,
    causes=[Cause("changes-not-propagated")],
)
def judge_steadiness(judge: Judge, propagation_trial: PropagationResult) -> None:
    """Checks that no change was reverted after it arrived.

    The check watches a propagated change for `propagation.steady` (5 s).
    """
    for name, problem in propagation_trial.unseen.items():
        judge.inconclusive(ClusterSubject(name), problem)
    for name, change in propagation_trial.undone.items():
        description = change or f"unchanged for {propagation_trial.steady:g} s"
        judge.that(not change, ClusterSubject(name), seen=description, code="change-reverted")


def _digest(objects: Sequence[Object], overrides: Sequence[drift.Override]) -> str:
    """Returns the SHA-256 of the normalized objects, without the overridden fields."""
    normalized = [normal(obj) for obj in objects]
    for obj in normalized:
        for override in overrides:
            if override.speaks_of(Key.of(obj)):
                *parents, last = override.path.split(".")
                parent = obj
                for step in parents:
                    parent = parent.get(step, {})
                parent.pop(last, None)

    return hashlib.sha256(json.dumps(normalized, sort_keys=True).encode()).hexdigest()
