"""Judges the restored claims, workloads and Services at one moment."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition, is_condition_true, is_ready
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, service_selects, slices_of
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.ports import target_container, target_of
from pytest_k8sha.core.kubernetes.rollouts import replica_counts
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.experiments.backups.outcome import simulation
from pytest_k8sha.experiments.backups.outcome.node_labels import required_labels
from pytest_k8sha.experiments.backups.outcome.state import (
    CLAIM,
    WORKLOADS,
    RestoredState,
    class_key,
    volume_key,
)
from pytest_k8sha.experiments.traffic.applied_workloads import is_custom
from pytest_k8sha.models.workloads.pod_references import references

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_REMEDIES = {
    "claim-lost": "restore the claim together with its PersistentVolume",
    "claim-not-bound": "restore the claim's PersistentVolume or StorageClass, and check the volume's spec.claimRef",
    "pod-not-created": "restore what the pods need, or correct the setting that prevents them",
    "pod-not-scheduled": "restore the pod's volumes, and provide a node that meets its requirements",
    "pod-dependency-missing": "include this object in the backup, or create it before the restore",
    "no-endpoints": "correct the workload that the Service selects",
}


@dataclass(frozen=True)
class RestoreTarget:
    """What the cluster that received a restore can show."""

    find: Callable[[Key], Object | None]
    """Returns an object of the core API group, or a restored custom resource, from the cluster."""
    omitted: Collection[Key] = ()
    """The objects that the restore left out on purpose. What needs one of them is not evaluated."""
    runs_pods: bool = True
    binds_volumes: bool = True
    must_have_room: bool = True
    """Whether a pod that fits on no node is a failure. Otherwise it is inconclusive."""


def has_outcome(key: Key, obj: Object) -> bool:
    """Whether a restored object must do more than exist."""
    if key.qualified == "Service":
        return bool(value_at(obj, "spec.selector")) and value_at(obj, "spec.type") != "ExternalName"
    return key.qualified in {CLAIM, *WORKLOADS}


def is_ready_resource(obj: Object) -> bool:
    """Whether an object is a custom resource that its operator reports as ready or available."""
    return is_custom(obj) and (is_ready(obj) or is_condition_true(obj, "Available"))


class RestoreVerdicts:
    """The ``findings`` about ``objects``, which have their status from the time of the backup.

    ``blocked`` has the objects that do not work for a known reason, and ``in_progress`` those without one.
    """

    def __init__(
        self, objects: Mapping[Key, Object], state: RestoredState, target: RestoreTarget
    ) -> None:
        self._state = state
        self._target = target
        self.findings: dict[Key, Finding] = {}
        self.blocked: set[Key] = set()
        self.in_progress: set[Key] = set()

        # The verdict of a Service depends on those of its workloads.
        for key in sorted(objects, key=lambda key: (key.kind == "Service", key)):
            self.findings[key] = self._judge(key, objects[key])

    def _judge(self, key: Key, original: Object) -> Finding:
        if is_custom(original):
            return self._custom_resource(key)

        restored = self._state.objects.get(key)
        if restored is None and key.qualified in WORKLOADS and controller(original):
            return self._unfinished(key, "its operator has not created it")
        if restored is None and key.kind == "Job":
            return Finding.skipped(key, "it was deleted before its pods were seen")
        if restored is None:
            return Finding.inconclusive(key, "it was deleted after the restore")

        if key.kind == CLAIM:
            return self._claim(key, original, restored)
        if key.kind == "Service":
            return self._service(key, restored)
        return self._workload(key, original, restored)

    def _failed(self, key: Key, seen: str, code: str) -> Finding:
        self.blocked.add(key)
        return Finding.failed(key, seen, code=code, remedy=_REMEDIES[code])

    def _unfinished(self, key: Key, seen: str) -> Finding:
        self.in_progress.add(key)
        return Finding.inconclusive(key, seen)

    def _custom_resource(self, key: Key) -> Finding:
        restored = self._target.find(key)
        if restored and is_ready_resource(restored):
            return Finding.passed(key, "it is ready")
        return self._unfinished(key, "it was ready at the time of the backup, and is not now")

    def _claim(self, key: Key, original: Object, claim: Object) -> Finding:
        phase = value_at(claim, "status.phase")
        if phase not in {"Bound", "Lost"}:
            return self._pending_claim(key, original, claim)

        volume = self._state.volume_of(claim) or {}
        if phase == "Lost" or value_at(volume, "spec.claimRef.uid") != claim["metadata"]["uid"]:
            return self._failed(key, "it has lost its volume", "claim-lost")

        if value_at(volume, "spec.csi.driver") == simulation.DRIVER:
            return Finding.skipped(key, "its volume is simulated: no storage system runs here")
        return Finding.passed(key, f"it is bound to the volume {name_of(volume)}")

    def _pending_claim(self, key: Key, original: Object, claim: Object) -> Finding:
        state = self._state
        if value_at(original, "status.phase") == "Pending":
            return Finding.skipped(key, "it was also Pending at the time of the backup")
        if not self._target.binds_volumes:
            return Finding.inconclusive(key, "the volume controllers of this cluster are disabled")

        obstacle = self._binding_obstacle(claim)
        if obstacle:
            return self._failed(key, f"it is Pending: {obstacle}", "claim-not-bound")

        pods = state.of_kind("Pod", key.namespace)
        if state.waits_for_pod(claim) and not any(key.name in state.claims_of(pod) for pod in pods):
            return Finding.skipped(key, "it waits for its first consumer, and no pod uses it")
        return self._unfinished(key, "it is still Pending")

    def _binding_obstacle(self, claim: Object) -> str:
        """Returns why a claim cannot be bound; empty if no reason is visible."""
        state = self._state
        if value_at(claim, "status.phase") == "Lost":
            return "it has lost its volume"

        if claim["spec"].get("volumeName"):
            volume = state.volume_of(claim)
            if volume is None:
                return f"{volume_key(claim)} does not exist"

            reference = volume["spec"].get("claimRef") or {}
            for field in ("namespace", "name", "uid"):
                if reference.get(field) not in {None, claim["metadata"][field]}:
                    return f"{volume_key(claim)} is reserved for another or an earlier claim"
            return ""

        if state.provisioner_of(claim) or state.free_volumes(claim):
            return ""
        if class_key(claim).name and not state.class_of(claim):
            return f"it has no volume, and {class_key(claim)} does not exist"
        return "it has no volume and no provisioner"

    def _workload(self, key: Key, original: Object, workload: Object) -> Finding:
        exemption = self._exemption(key, original, workload)
        if exemption:
            return Finding.skipped(key, exemption)

        # A restore cannot make a workload healthier than it was.
        desired = self._desired_pods(workload)
        ready_before = _ready_at_backup(original)
        finding = self._pods(key, workload, min(desired, ready_before or desired))
        if ready_before != 0 or finding.is_passed:
            return finding
        return Finding.skipped(key, f"{finding.seen}; it had no ready pod in the backup either")

    def _exemption(self, key: Key, original: Object, workload: Object) -> str:
        """Returns why the pods of a workload are not evaluated; empty if they are."""
        spec = workload["spec"]
        had_no_nodes = value_at(original, "status.desiredNumberScheduled") == 0
        if spec.get("replicas") == 0 or spec.get("suspend") or had_no_nodes:
            return "it is not meant to have pods"

        pod_spec = template_of(workload)["spec"]
        for reference in references(pod_spec):
            needed = Key("", reference.kind, key.namespace, reference.name)
            if needed in self._target.omitted:
                return f"its pods need {needed}, which is not part of this restore"

        has_scheduler = pod_spec.get("schedulerName", "default-scheduler") != "default-scheduler"
        needs_controller = pod_spec.get("schedulingGates") or pod_spec.get("resourceClaims")
        if (has_scheduler or needs_controller) and not self._target.runs_pods:
            return "its pods need a scheduler or a controller that cannot run on simulated nodes"
        return ""

    def _desired_pods(self, workload: Object) -> int:
        # On simulated nodes, one pod of a DaemonSet shows as much as all of them.
        if workload["kind"] == "DaemonSet" and self._target.runs_pods:
            return int(value_at(workload, "status.desiredNumberScheduled") or 1)
        return int(workload["spec"].get("replicas", 1))

    def _pods(self, key: Key, workload: Object, desired: int) -> Finding:
        missing = self._missing_data(key, workload)
        if missing:
            return self._failed(key, f"its pods need {missing}", "pod-dependency-missing")

        pods = self._state.pods_of(workload)
        has_succeeded = any(value_at(pod, "status.phase") == "Succeeded" for pod in pods)
        if key.kind in {"Job", "Pod"} and (has_succeeded or value_at(workload, "status.succeeded")):
            return Finding.passed(key, "a pod has run to completion")

        ready = sum(map(self._state.is_ready, pods))
        reached = "ready" if self._target.runs_pods else "admitted and scheduled"
        summary = f"{min(ready, desired)} of {desired} pods are {reached}"
        if ready >= desired:
            return Finding.passed(key, summary)

        for pod in pods:
            if condition(pod, "PodScheduled").get("reason") == "Unschedulable":
                return self._unschedulable(key, pod, summary)

        refusal = self._refusal(key, workload) if len(pods) < desired else ""
        if refusal:
            return self._failed(key, f"{summary}: {refusal}", "pod-not-created")

        # The cause may be this cluster, which may lack access to a registry or a database.
        for failure in pod_diagnosis.failures_of(pods):
            return self._unfinished(key, f"{summary}: {failure}")
        return self._unfinished(key, summary)

    def _missing_data(self, key: Key, workload: Object) -> str:
        """Describes a missing ConfigMap or Secret. A simulated node would start the pod without it."""
        for reference in references(template_of(workload)["spec"]):
            if reference.kind in {"ConfigMap", "Secret"}:
                needed = Key("", reference.kind, key.namespace, reference.name)
                problem = reference.problem(self._target.find(needed))
                if problem:
                    return f"{needed}, which {problem}"
        return ""

    def _unschedulable(self, key: Key, pod: Object, summary: str) -> Finding:
        message = condition(pod, "PodScheduled").get("message", "")
        seen = f"{summary}: {redact_text(message)}"

        claims = self._state.claims_of(pod).values()
        if any(claim is None or self._binding_obstacle(claim) for claim in claims):
            return self._failed(key, seen, "pod-not-scheduled")

        volumes = simulation.volumes_of(self._state, pod)
        if volumes is None:
            return self._unfinished(key, seen)

        fits_no_possible_node = required_labels(pod["spec"], volumes) is None
        if fits_no_possible_node or self._target.must_have_room:
            return self._failed(key, seen, "pod-not-scheduled")
        return self._unfinished(key, seen)

    def _refusal(self, key: Key, workload: Object) -> str:
        """Returns why a controller does not create its pods; empty if no reason is visible."""
        if workload["spec"].get("paused"):
            return "a paused Deployment creates no ReplicaSet"

        # The controller retries ever more slowly, so a refusal counts even if a pod was created in the same second.
        events = self._state.of_kind("Event", key.namespace)
        refusal = pod_diagnosis.of_creation(workload, (), events=events)
        return refusal.message if refusal else ""

    def _service(self, key: Key, service: Object) -> Finding:
        workloads = self._selected_workloads(key, service)
        if workloads and all(finding.is_failed for finding in workloads):
            return self._failed_service(key, service, workloads)

        # While a workload is starting, a pod with the port may still appear.
        if workloads and all(finding.is_passed for finding in workloads):
            unknown = self._unknown_target_ports(key, service)
            if unknown:
                return _without_target_ports(key, service, unknown)

        if self._has_endpoint(key, service):
            return Finding.passed(key, "it has a ready endpoint")

        if any(finding.is_passed or finding.is_inconclusive for finding in workloads):
            return self._unfinished(key, "it has no ready endpoint")
        return Finding.skipped(key, "it selects no workload that is expected to run here")

    def _unknown_target_ports(self, key: Key, service: Object) -> list[str]:
        """Returns the named target ports that none of the selected pods declares."""
        neighbours = self._state.of_kind("Pod", key.namespace)
        pods = [pod for pod in neighbours if service_selects(service, pod)]

        unknown = []
        for port in service["spec"].get("ports") or ():
            target = target_of(port)
            is_resolved = any(target_container(port, pod["spec"]) for pod in pods)
            if isinstance(target, str) and not is_resolved:
                unknown.append(target)
        return unknown

    def _failed_service(self, key: Key, service: Object, workloads: list[Finding]) -> Finding:
        """Judges a Service whose workloads have all failed. Some of their pods may still be ready."""
        can_start = any(finding.code != "pod-dependency-missing" for finding in workloads)
        if can_start and self._has_endpoint(key, service):
            return Finding.passed(key, "it has a ready endpoint")

        seen = f"it has no endpoint, because {workloads[0].subject} does not run"
        return self._failed(key, seen, "no-endpoints")

    def _selected_workloads(self, key: Key, service: Object) -> list[Finding]:
        """Returns the findings of the evaluated workloads whose pods a Service selects."""
        selected = []
        for other, finding in self.findings.items():
            # The pods of a Job end, and then are no endpoints.
            if other.namespace != key.namespace or other.kind in {CLAIM, "Service", "Job"}:
                continue

            workload = self._state.objects.get(other)
            if workload and (finding.is_passed or finding.is_failed or finding.is_inconclusive):
                pods = [template_of(workload), *self._state.pods_of(workload)]
                if any(covers(service["spec"].get("selector"), labels_of(pod)) for pod in pods):
                    selected.append(finding)
        return selected

    def _has_endpoint(self, key: Key, service: Object) -> bool:
        state = self._state
        pods = filter(state.is_ready, state.of_kind("Pod", key.namespace))
        ready = {pod["metadata"]["uid"] for pod in pods}
        for endpoint_slice in slices_of(key.name, state.of_kind("EndpointSlice", key.namespace)):
            # A pod that lacks the named target port is listed without ports.
            if service["spec"].get("ports") and not endpoint_slice.get("ports"):
                continue

            for endpoint in ready_endpoints([endpoint_slice]):
                if value_at(endpoint, "targetRef.uid") in ready:
                    return True
        return False


def _without_target_ports(key: Key, service: Object, unknown: list[str]) -> Finding:
    """Judges a Service with target ports that do not exist. Waiting cannot change the result."""
    spec = service["spec"]
    seen = f"targetPort {', '.join(unknown)} is not the name of any container port of its pods"
    # The clients of a headless Service connect to the pods directly.
    if len(unknown) < len(spec["ports"]) or spec.get("clusterIP") == "None":
        return Finding.skipped(key, f"{seen}; its clients may not need that port")

    remedy = "set targetPort to the name or the number of a container port"
    return Finding.failed(key, seen, code="unknown-target-port", remedy=remedy)


def _ready_at_backup(workload: Object) -> int | None:
    """Returns the number of ready pods at the time of the backup; None if the backup does not say."""
    status = workload.get("status") or {}
    if workload["kind"] == "Pod" and status.get("phase"):
        return int(is_ready(workload))
    if is_condition_true(workload, "Failed"):
        return 0
    if not status.get("observedGeneration"):
        return None
    return replica_counts(workload).ready
