"""Waits until the restored claims, workloads and Services work, or make no more progress."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.wait import eventually, report_wait
from pytest_k8sha.experiments.backups.outcome import admission, references
from pytest_k8sha.experiments.backups.outcome.simulation import InfrastructureSimulation
from pytest_k8sha.experiments.backups.outcome.state import WORKLOADS, RestoredState
from pytest_k8sha.experiments.backups.outcome.verdicts import (
    RestoreTarget,
    RestoreVerdicts,
    has_outcome,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_BLOCKED_TIMEOUT = 30.0
"""Seconds without progress after which a known obstacle counts. The scheduler and the binder retry within that time."""
_STALLED_TIMEOUT = 180.0
"""The same if no obstacle is known, or on real nodes, where an operator or a node autoscaler may still remove it."""
TIMEOUT = 1800.0
_POLICY_DELAY = 3.0
"""Seconds for the API servers to load a new admission policy. No status reports that they have."""


def await_outcome(
    cluster: ConnectedCluster,
    objects: Mapping[Key, Object],
    *,
    operated: Mapping[Key, Object] | None = None,
    omitted: Collection[Key] = (),
    simulate: bool = True,
    beside_original: bool = False,
    timeout: float = TIMEOUT,
) -> list[Finding]:
    """Returns a finding for each claim, workload, Service and route among the restored ``objects``.

    The objects have their status from the time of the backup. ``operated`` has the custom resources and workloads that
    operators must make ready, and ``omitted`` the objects that were left out on purpose. With ``simulate``, a local
    cluster gets the nodes and volumes that they need. ``beside_original`` says that the original pods still occupy the
    nodes.
    """
    subjects = {
        key: obj
        for key, obj in objects.items()
        if has_outcome(key, obj) and not normalize.skipped(obj)
    }
    subjects |= operated or {}
    not_exercised = [
        key
        for key, obj in objects.items()
        if key.qualified in references.KINDS and not normalize.skipped(obj)
    ]
    if not subjects and not not_exercised:
        return []

    is_local = sealing.is_local(cluster.state)
    simulate = simulate and is_local
    simulation = InfrastructureSimulation(cluster, subjects, omitted)
    namespaces = {key.namespace for key in subjects}
    target = partial(
        RestoreTarget,
        omitted=omitted,
        runs_pods=not is_local,
        binds_volumes=not is_local or sealing.binds_volumes(cluster.state),
        must_have_room=not (simulate or beside_original),
    )

    def find(key: Key) -> Object | None:
        version = subjects[key]["apiVersion"] if key in subjects else "v1"
        return cluster.resource(version, key.kind).find(key.name, key.namespace)

    def reference_findings() -> list[Finding]:
        current = target(cache(find))
        return [references.judge_references(k, objects[k], current) for k in sorted(not_exercised)]

    if not subjects:
        return reference_findings()

    deadline = clock.Deadline(timeout)
    # One timer for each stage, so any progress starts a new one, but a pod that keeps restarting does not.
    timers: dict[tuple[int, ...], clock.Deadline] = {}
    while True:
        state = read_state(cluster, namespaces)
        verdicts = RestoreVerdicts(subjects, state, target(cache(find)))
        remaining = len(verdicts.blocked) + len(verdicts.in_progress)
        pods = [pod for namespace in namespaces for pod in state.of_kind("Pod", namespace)]
        stage = (remaining, sum(map(state.is_ready, pods)), simulation.added_nodes)
        idle = timers.setdefault(stage, clock.Deadline(0)).spent

        is_blocked = is_local and not verdicts.in_progress
        idle_timeout = _BLOCKED_TIMEOUT if is_blocked else _STALLED_TIMEOUT
        if not remaining or idle > idle_timeout or deadline.passed:
            policies = admission.pod_policies(objects)
            revised = _revise_passes(
                cluster, verdicts.findings, state, target(cache(find)), policies
            )
            return [*revised, *reference_findings()]

        if simulate:
            simulation.step(state)
        report_wait("the restored claims are bound, and the pods are ready", deadline)
        clock.pause(min(1.0 + idle / 4, 5.0))


def _revise_passes(
    cluster: ConnectedCluster,
    findings: Mapping[Key, Finding],
    state: RestoredState,
    target: RestoreTarget,
    policies: Mapping[str, Object],
) -> list[Finding]:
    """Withdraws the pass of a workload whose images may not be pulled, or whose pods cannot be replaced."""
    if policies:
        clock.pause(_POLICY_DELAY)

    dry_run = partial(cluster.resource("v1", "Pod").create, dry_run=True)
    revised = dict(findings)
    for key, finding in findings.items():
        if not finding.is_passed or key.qualified not in WORKLOADS:
            continue

        # Unlike the template, a pod also has the pull secrets of its service account.
        pod = next(iter(state.pods_of(state.objects[key])), None)
        if pod is None:
            continue

        if policies and key.kind not in {"Pod", "Job"}:
            objection = admission.judge_replacement(key, pod, policies, dry_run)
            if objection is not None:
                revised[key] = objection

        if not target.runs_pods and not revised[key].is_failed:
            reason = references.missing_pull_secrets(key, pod["spec"], target)
            if reason:
                revised[key] = Finding.skipped(key, reason)
    return list(revised.values())


def read_state(cluster: ConnectedCluster, namespaces: Collection[str] = ()) -> RestoredState:
    """Reads a cluster whose API servers may have just restarted. Raises `WaitTimeout`."""
    return eventually(
        lambda: RestoredState.read(cluster, namespaces),
        what="the restored objects can be read",
        timeout=_STALLED_TIMEOUT,
    )
