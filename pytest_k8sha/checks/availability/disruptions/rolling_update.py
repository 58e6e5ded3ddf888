"""Rolling updates under traffic: a rollout and its rollback, and a rollout whose image cannot be pulled.

A rollout changes an annotation of the pod template, as `kubectl rollout restart` does. The rollback restores the
template, so that the controller returns to the earlier revision.

The unpullable image is in an added init container. The workload's own images stay unchanged, because a changed field
would conflict with the next server-side apply.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.draining import require_workloads
from pytest_k8sha.checks.availability.disruptions.rollouts import (
    Rollout,
    RolloutManager,
)
from pytest_k8sha.checks.availability.disruptions.services import (
    NO_FRONT,
    frontends_of,
    judge_services,
    service_trial,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.kubernetes.rollouts import is_manual, partition_of
from pytest_k8sha.experiments.faults.unpullable_image import UNPULLABLE_IMAGE
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    StateRecorder,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload

MIN_STALL_SECONDS = 10.0
"""The minimum seconds for which a rollout stays stalled, so that the controller removes as many pods as it is allowed
to while traffic is running."""


@check(
    "AVL-SRV-001",
    "A rollout and its rollback lose no request",
    severity="high",
    impact="disrupt",
    why="Otherwise every release and every rollback is a small outage that users notice and no monitoring counts.",
    remedy="Use RollingUpdate with maxUnavailable: 0, a readiness probe, a preStop sleep of some seconds and a "
    "longer termination grace period. The new pod must fit next to the old ones: check required "
    "anti-affinity, host ports, ReadWriteOnce volumes and quotas first.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("requests-lost-in-update")],
    trial=FaultTrial("update", suggested=True),
)
def check_rollout(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check changes the pod template of each Deployment and StatefulSet, and reverts it. It skips
    a workload that is paused, or has `OnDelete` or a partition.
    """
    threshold = thresholds["update"]

    def update(updates: RolloutManager, recorder: StateRecorder) -> list[Rollout]:
        rollouts = updates.restart(recorder)
        updates.wait(recorder, rollouts, timeout=threshold.within)
        for rollout in rollouts:
            _judge_completion(judge, rollout, "update", threshold)
        return rollouts

    workloads = _select_workloads(judge, current_inventory, update_obstacle)
    _roll_out_and_back(cluster, judge, current_inventory, workloads, threshold, "update", update)


@check(
    "AVL-IMG-002",
    "An update whose image cannot be pulled loses no request, and can be rolled back",
    severity="high",
    impact="disrupt",
    why="A misspelt tag or an unreachable registry should delay a release, not stop the service.",
    remedy="Use RollingUpdate with maxUnavailable: 0, so that the old replicas serve until new ones are ready. The new "
    "pod must fit next to the old ones: check required anti-affinity, host ports, ReadWriteOnce volumes and "
    "quotas first.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("requests-lost-in-update")],
)
def check_unpullable_image(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check adds an init container, `k8sha-nobody-has-it`, with an image from a nonexistent
    registry (`registry.invalid`) to each Deployment, and then removes it. The Deployment's own
    containers are not changed, so a release that uses server-side apply gets no conflict during or
    after the experiment.

    The old replicas must keep serving, and the rollback must complete. A Deployment is inconclusive
    if a policy rejects the init container, or if no new pod waits for the image. StatefulSets are
    skipped, because a StatefulSet can wait indefinitely for a pod that cannot start, even after a
    rollback. AVL-IMG-001 finds pods that are already waiting for an image.

    The time limit of the `image` experiment applies once until the rollout stalls, and once to the
    rollback.
    """
    threshold = thresholds["image"]

    def stall(updates: RolloutManager, recorder: StateRecorder) -> list[Rollout]:
        rollouts = updates.roll_out_unpullable_image(recorder)
        earliest = clock.now() + MIN_STALL_SECONDS

        def all_stalled(state: ClusterState) -> bool:
            if state.asked <= earliest:
                return False
            return all(rollout.pods_without_image(state) for rollout in rollouts)

        recorder.until(
            all_stalled, timeout=threshold.within, what="every rollout is stalled on its image"
        )
        for rollout in rollouts:
            _judge_stalled(judge, rollout, recorder.frames)
        return rollouts

    workloads = _select_workloads(judge, current_inventory, _rollback_obstacle)
    name = "an image that cannot be pulled"
    _roll_out_and_back(cluster, judge, current_inventory, workloads, threshold, name, stall)


def _roll_out_and_back(
    cluster: Cluster,
    judge: Judge,
    inventory: Inventory,
    workloads: Sequence[Workload],
    threshold: TrialThreshold,
    name: str,
    roll_out: Callable[[RolloutManager, StateRecorder], list[Rollout]],
) -> None:
    """Calls ``roll_out`` under traffic, and rolls the workloads back. Judges the rollbacks, and the requests during the
    rollouts that started. A workload without a rollout is inconclusive."""
    if not workloads:
        return

    with (
        service_trial(cluster, frontends_of(inventory, workloads), threshold) as run,
        StateRecorder(cluster) as recorder,
        RolloutManager(cluster, workloads, seconds=2 * threshold.within + 120) as updates,
    ):
        with run.fault(name):
            rollouts = roll_out(updates, recorder)
            rollbacks = updates.roll_back(recorder)
            updates.wait(recorder, rollbacks, timeout=threshold.within)
        run.await_recovery()

    for rollback in rollbacks:
        _judge_completion(judge, rollback, "rollback", threshold)
    for workload, reason in updates.refused:
        judge.inconclusive(workload, f"its template could not be changed: {reason}")
    judge_services(judge, run, threshold, [rollout.workload for rollout in rollouts])


def _judge_stalled(judge: Judge, rollout: Rollout, states: Sequence[ClusterState]) -> None:
    """Checks that ready replicas remained in the last recorded state of the stalled rollout."""
    stalled = next((state for state in reversed(states) if rollout.pods_without_image(state)), None)
    if stalled is None:
        reasons = states[-1].troubles(rollout.workload)
        observation = (
            f"no new pod was seen to wait for {UNPULLABLE_IMAGE} while no old pod was terminating"
        )
        judge.inconclusive(
            rollout.workload, f"{observation}: {reasons or 'no pod reports a reason'}"
        )
        return

    ready = len(stalled.ready(rollout.workload))
    reason = rollout.pods_without_image(stalled)[0].trouble
    judge.that(
        ready > 0,
        rollout.workload,
        seen=f"{ready} of {rollout.workload.replicas} replicas were ready while the update hung: {reason}",
        rule="replicas of the old template serve until new ones are ready",
        remedy="set strategy.type: RollingUpdate with maxUnavailable: 0, if the new pod fits next to the old ones: "
        "check required anti-affinity, host ports, ReadWriteOnce volumes and quotas first",
        code="no-ready-replica",
    )


def _judge_completion(
    judge: Judge, rollout: Rollout, action: str, threshold: TrialThreshold
) -> None:
    rule = f"an update or a rollback completes within {threshold.within:g} s ({threshold.source})"
    if rollout.ended is None:
        observation = f"the {action} was not complete after {rollout.seconds:.0f} s: {rollout.why}"
        judge.failed(
            rollout.workload, seen=observation, rule=rule, code=f"rollout-timeout:{action}"
        )
        return

    judge.measure(f"{action} of {rollout.workload}", round(rollout.seconds, 2), "s")
    judge.passed(rollout.workload, f"the {action} took {rollout.seconds:.1f} s")


def _select_workloads(
    judge: Judge, inventory: Inventory, skip_reason: Callable[[Workload], str]
) -> list[Workload]:
    """Returns the updatable workloads behind a Service. Reports why the others are skipped."""
    require_workloads(inventory)
    chosen = []
    for workload in inventory.scalable:
        reason = skip_reason(workload)
        if not reason and not frontends_of(inventory, [workload]):
            reason = NO_FRONT
        if reason:
            judge.skipped(workload, reason)
        else:
            chosen.append(workload)
    return chosen


def update_obstacle(workload: Workload) -> str:
    """Returns why a workload cannot be updated, or an empty string."""
    if not workload.builtin:
        return f"this trial updates only Deployments and StatefulSets of the API group apps, not a {workload.kind}"

    if is_manual(workload.obj):
        return "it is paused, or updated by hand (OnDelete)"

    # The pods below the partition keep serving, so a rollout without lost requests would prove nothing about them.
    partition = partition_of(workload.obj)
    if partition:
        kept = min(partition, workload.replicas)
        return (
            f"spec.updateStrategy.rollingUpdate.partition is {partition}, "
            f"so a rollout would not replace {kept} of its {workload.replicas} pods"
        )
    return ""


def _rollback_obstacle(workload: Workload) -> str:
    """Returns why a workload cannot be updated, or its stalled rollout not be rolled back, or an empty string
    (https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#forced-rollback)."""
    obstacle = update_obstacle(workload)
    if obstacle or workload.kind == "Deployment":
        return obstacle
    return "a StatefulSet may wait for ever for a pod that cannot start, even after its template is rolled back"
