"""Pods of any owner that get no node, cannot start, or keep being killed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.pods import REVISION
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.durations import DAY, WEEK
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import condition, conditions_of, is_ready
from pytest_k8sha.core.kubernetes.objects import (
    annotations_of,
    group_of,
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_diagnosis import spec_of
from pytest_k8sha.core.kubernetes.pod_status import (
    CANNOT_START,
    all_container_statuses,
    in_crash_loop,
    is_terminated,
    last_termination,
)
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import conditions, probe_kills
from pytest_k8sha.models.diagnosis.scheduling import Scheduling
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS, ClusterState, created
from pytest_k8sha.models.diagnosis.symptom import NEVER, Symptom, identifier, quote
from pytest_k8sha.models.workloads.starting import YOUNG
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

CRASHES = 3
KILLS = 2
"""The number of evictions, or of restarts that end with a lack of memory, that is no longer an accident."""
_START_TIME = 60
"""A container that exits by itself within this many seconds has failed to start."""
_MAX_NAMED = 3
"""A command selects more pods than this by their labels."""

# The reasons with which a kubelet evicts or rejects a pod. Those of a node's shutdown are not among them.
_EVICTED = (
    "Evicted",
    "OutOf",
    "UnexpectedAdmissionError",
    "SysctlForbidden",
    "TopologyAffinityError",
)


def symptoms(state: ClusterState) -> Iterator[Symptom]:
    unscheduled = []
    evicted = []
    for pod in state.of_kind("", "Pod"):
        status = pod.get("status") or {}
        if is_terminated(pod):
            if status.get("reason", "").startswith(_EVICTED):
                evicted.append(pod)
        elif pod["spec"].get("nodeName"):
            yield from _of_containers(state, pod)
        elif not (waits_on_purpose(pod) or is_being_deleted(pod)):
            unscheduled.append(pod)

    # The oldest pod stands for the others of its owner, which can be thousands.
    scheduling = Scheduling(state)
    for pods in grouped((state.subject_of(pod), pod) for pod in unscheduled).values():
        yield scheduling.symptom_of(min(pods, key=created))

    for pods in grouped((state.subject_of(pod), pod) for pod in evicted).values():
        yield from _of_evictions(state, pods)


def waits_on_purpose(pod: Object) -> bool:
    """A queue holds a pod with a gate, and a pod with a negative priority only takes spare room."""
    spec = pod["spec"]
    if spec.get("nodeName"):
        return False
    return bool(spec.get("schedulingGates")) or spec.get("priority", 0) < 0


def _of_containers(state: ClusterState, pod: Object) -> Iterator[Symptom]:
    for container in all_container_statuses(pod):
        if container.get("restartCount", 0) >= KILLS:
            yield from _of_restarts(state, pod, container)
        if not container.get("ready"):
            yield from _of_waiting(state, pod, container)
            yield from _of_unready_member(state, pod, container)


def _of_unready_member(state: ClusterState, pod: Object, container: Object) -> Iterator[Symptom]:
    """Judges a running container of an operator's pod. Built-in workloads report that in their own status."""
    if "running" not in (container.get("state") or {}) or runs_to_completion(pod):
        return
    if "." not in group_of(owner_of(pod)):
        return

    # An operator may keep a standby unready on purpose, and only its resource can tell.
    owners = list(state.owners(pod))
    if not all(owner.get("status") for owner in owners) or any(map(is_ready, owners)):
        return

    since = seconds_or_zero(condition(pod, "Ready").get("lastTransitionTime")) or created(pod)
    text = f"container {container['name']} is running, but does not become ready"
    yield Symptom(pod, conditions.CODE, text, since=since, grace=IN_PROGRESS)


def _of_waiting(state: ClusterState, pod: Object, container: Object) -> Iterator[Symptom]:
    waiting = value_at(container, "state.waiting") or {}
    if waiting.get("reason") in CANNOT_START:
        grace = state.grace
    elif waiting.get("reason") == "ContainerCreating":
        grace = IN_PROGRESS
    else:
        return

    since = seconds_or_zero(condition(pod, "Ready").get("lastTransitionTime")) or created(pod)
    text = quote(waiting, f"container {container['name']}")
    causes = _node_of(state, pod) if grace == IN_PROGRESS else []
    yield Symptom(pod, "cannot-start", text, since=since, grace=grace, causes=causes)


def _of_restarts(state: ClusterState, pod: Object, container: Object) -> Iterator[Symptom]:
    last = last_termination(container)
    is_looping = in_crash_loop(container)
    lacks_memory = last.get("reason") == "OOMKilled"
    probe = _probe_that_stops(state, pod, container, last)

    # Workers exit by themselves to be restarted. The reason Unknown means that the node was restarted.
    is_orderly = last.get("exitCode") == 0 or last.get("reason") == "Unknown"
    if is_orderly and not (is_looping or lacks_memory or probe):
        return

    ended = seconds_or_zero(last.get("finishedAt")) or created(pod)
    if state.age(pod, ended) > WEEK:
        return

    restarts = container["restartCount"]
    lifetime = state.age(pod, created(pod))
    if lacks_memory:
        is_frequent = restarts >= max(KILLS, lifetime / WEEK)
    elif is_looping or probe:
        is_frequent = restarts >= CRASHES
    else:
        # Many programs crash until what they depend on has started.
        was_starting = 0 <= ended - created(pod) < IN_PROGRESS and not state.is_simulated
        if was_starting and is_ready(pod):
            return
        is_frequent = restarts >= max(CRASHES, lifetime / DAY)

    text = f"container {container['name']} was restarted {restarts} times"
    if last:
        text += f", last after {identifier(last.get('reason'))} (exit code {last.get('exitCode')})"
    if _blocks_rollout(state, pod):
        text += "; the rollout waits for this new pod"

    # The other remedies change the pod template, which replaces the pod.
    remedy = restart_remedy(pod, container, last, probe)
    if not (lacks_memory or probe):
        remedy = _with_replacement(pod, remedy)

    # The restarts themselves show that it has lasted.
    grace = 0.0 if is_frequent and state.age(pod, ended) < DAY else NEVER
    cause = "memory-near-limit" if lacks_memory else ""
    yield Symptom(
        pod,
        "keeps-restarting",
        text,
        since=ended,
        grace=grace,
        remedy=remedy,
        symptom_of=cause,
        is_explained=bool(probe),
        may_be_overload=not probe and _may_lack_node_resources(pod, container, last),
    )


def _with_replacement(pod: Object, remedy: str) -> str:
    """A pod that is repaired in place keeps its restart count, and is reported for another day."""
    # Nothing replaces a pod without an owner, and deleting the mirror of a static pod does not restart it.
    is_replaced = owner_of(pod).get("kind") not in {None, "Node"} and not runs_to_completion(pod)
    # A deletion would also remove the data in an emptyDir, which restarts keep.
    has_local_data = any("emptyDir" in volume for volume in value_at(pod, "spec.volumes") or ())
    if has_local_data or not is_replaced:
        return f"{remedy}. The finding ends a day after the last restart"

    delete = command("kubectl -n {} delete pod {}", namespace_of(pod), name_of(pod))
    return f"{remedy}. If that does not replace the pod, wait a day or reset its restart count with `{delete}`"


def _blocks_rollout(state: ClusterState, pod: Object) -> bool:
    """Whether an unready pod has the newest revision of a Deployment that still runs pods of an earlier one."""
    owners = {owner["kind"]: owner for owner in state.owners(pod)}
    deployment = owners.get("Deployment")
    replica_set = owners.get("ReplicaSet")
    if is_ready(pod) or not (deployment and replica_set):
        return False

    status = deployment.get("status") or {}
    has_old_pods = status.get("replicas", 0) > status.get("updatedReplicas", 0)
    revision = annotations_of(deployment).get(REVISION)
    return bool(has_old_pods and revision and revision == annotations_of(replica_set).get(REVISION))


def _probe_that_stops(state: ClusterState, pod: Object, container: Object, last: Object) -> str:
    """Returns the probe that stopped a container, unless the current run has lasted much longer."""
    started = seconds_or_zero(value_at(container, "state.running.startedAt"))
    if started and state.age(pod, started) > probe_kills.run_time(last) + YOUNG:
        return ""
    return probe_kills.failing_probe(pod, spec_of(pod, container), last)


def _may_lack_node_resources(pod: Object, container: Object, last: Object) -> bool:
    """Whether a container works between its restarts, and has neither crashed at once nor reached its own limit."""
    if not is_ready(pod):
        return False
    if last.get("reason") == "OOMKilled":
        return not pod_resources.container_limit(pod["spec"], spec_of(pod, container), "memory")

    was_killed = last.get("exitCode") in {probe_kills.SIGKILL_EXIT, probe_kills.SIGTERM_EXIT}
    return was_killed or probe_kills.run_time(last) >= _START_TIME


def restart_remedy(pod: Object, container: Object, last: Object, probe: str = "") -> str:
    """Returns the remedy for a container, given its status, its last termination, and the probe that stops it."""
    name = container["name"]
    if last.get("reason") == "OOMKilled":
        return f"raise the memory request and limit of container {name}, or reduce what it uses"

    spec = spec_of(pod, container)
    if probe:
        limit = pod_resources.container_limit(pod["spec"], spec, "cpu")
        more = (
            f"more time to start, or more CPU than its limit of {limit}"
            if limit
            else "more time to start"
        )
        return (
            f"container {name} ends after {probe_kills.run_time(last):.0f} s, which is when its {probe} gives up: "
            f"correct the probe, or give the container {more}"
        )

    logs = command("kubectl -n {} logs {} -c {} --previous", namespace_of(pod), name_of(pod), name)
    remedy = f"correct the error that `{logs}` shows"
    if spec.get("livenessProbe") or spec.get("startupProbe"):
        return f"{remedy}, or the probe that kills the container"
    return remedy


def _of_evictions(state: ClusterState, pods: list[Object]) -> Iterator[Symptom]:
    """Judges the evicted pods of one owner, which stay until the garbage collector removes them."""
    recent = [pod for pod in pods if state.age(pod, last_change(pod)) < WEEK]
    if not recent:
        return

    latest = max(recent, key=last_change)
    since = last_change(latest)
    # Nothing replaces a pod without an owner.
    is_serious = len(recent) >= KILLS or not owner_of(latest)
    yield Symptom(
        latest,
        "evicted",
        quote(latest["status"]),
        since=since,
        grace=0.0 if is_serious and state.age(latest, since) < DAY else NEVER,
        remedy=_eviction_remedy(recent),
        causes=_node_of(state, latest),
        may_be_overload=was_evicted_by_pressure(latest),
    )


def _eviction_remedy(pods: list[Object]) -> str:
    """Evicted pods outlast the correction of their workload, and are reported until they are deleted."""
    remedy = "set the pod's requests and limits to what it really uses, or give the nodes more of that resource"
    # A pod without an owner may be the only copy of its manifest.
    if not all(map(owner_of, pods)):
        return remedy

    namespace = namespace_of(pods[0])
    shared = set.intersection(*(set(labels_of(pod).items()) for pod in pods))
    if len(pods) > _MAX_NAMED and shared:
        selector = ",".join(f"{key}={value}" for key, value in sorted(shared))
        delete = command(
            "kubectl -n {} delete pod --field-selector=status.phase=Failed -l {}",
            namespace,
            selector,
        )
    else:
        delete = command("kubectl -n {} delete pod {}", namespace, sorted(map(name_of, pods)))
    return f"{remedy}; then delete the evicted pods: `{delete}`"


def was_evicted_by_pressure(pod: Object) -> bool:
    """Whether the kubelet evicted a pod because the node ran short, and not for the pod's own storage limit."""
    if value_at(pod, "status.reason") != "Evicted":
        return False
    if condition(pod, "DisruptionTarget").get("reason") == "TerminationByKubelet":
        return True

    # Kubelets before 1.26 do not set that condition.
    volumes = pod["spec"].get("volumes") or ()
    has_size_limit = any(value_at(volume, "emptyDir.sizeLimit") for volume in volumes)
    return not (has_size_limit or pod_resources.limits(pod["spec"]).get("ephemeral-storage"))


def last_change(pod: Object) -> float:
    times = [item.get("lastTransitionTime") for item in conditions_of(pod)]
    return max(map(seconds_or_zero, times), default=0.0) or created(pod)


def _node_of(state: ClusterState, pod: Object) -> list[Object]:
    node = state.find("", "Node", pod["spec"].get("nodeName", ""))
    return [node] if node else []
