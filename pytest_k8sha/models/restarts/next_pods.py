"""Predicts the pod that each running workload would create next."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import limit_ranges
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.storage import claim_names, claim_template_names
from pytest_k8sha.models.workloads import remedies
from pytest_k8sha.models.workloads.objects import newest
from pytest_k8sha.models.workloads.workload import Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory

_DEFAULTED = re.compile(r"[:;] ([^:;]+) (request|limit) for (?:init )?container ([^;]+)")
"""Matches the entries of the annotation in which the LimitRanger admission plugin lists the values that it set."""
_POD_OWNERS = {"Deployment": "ReplicaSet", "CronJob": "Job"}


@dataclass
class NextPod:
    """The next pod of a workload. ``sample`` is the newest pod of the current template, which shows what mutating
    admission adds, such as sidecars. ``pods`` are the pods that have not terminated."""

    workload: Workload
    template: Object
    sample: Object | None
    pods: list[Object]
    limit_ranges: list[Object]
    earlier_origin: str = ""
    """Why the pod comes from an earlier template; empty if it comes from the current one."""
    is_reconstructed: bool = False
    """Whether that earlier template was derived from ``sample``."""
    class_fields: Object = dataclasses.field(default_factory=dict)
    """The fields of the spec that its RuntimeClass and PriorityClass set today. None removes a field."""
    runtime_class: Object | None = None

    @property
    def has_exact_template(self) -> bool:
        """Whether ``template`` is what the controller submits, without the changes of admission."""
        return not self.is_reconstructed and not self.workload.derived

    @property
    def namespace(self) -> str:
        return self.workload.namespace

    @cached_property
    def spec(self) -> Object:
        """The spec after mutating admission, with the current defaults of LimitRanges."""
        source = self.sample or self.template
        spec = {
            key: value
            for key, value in source["spec"].items()
            if key not in {"nodeName", "ephemeralContainers"}
        }
        # Pods keep a default PriorityClass that has been deleted, and a DaemonSet pins each pod to its node.
        from_template = ["nodeName", "priorityClassName"]
        if not self.workload.scalable:
            from_template.append("affinity")
        for key in from_template:
            spec.pop(key, None)
            if key in self.template["spec"]:
                spec[key] = self.template["spec"][key]

        # The sample has the defaults from the time of its creation. A new pod gets today's instead.
        entries = _DEFAULTED.findall(annotations_of(source).get("kubernetes.io/limit-ranger", ""))
        stale = {(container, f"{field}s"): names.split(", ") for names, field, container in entries}
        defaults = limit_ranges.container_defaults(self.limit_ranges)
        for key in spec.keys() & {"containers", "initContainers"}:
            own = [_without_defaults(container, stale) for container in spec[key] or ()]
            spec[key] = [limit_ranges.with_defaults(container, defaults) for container in own]

        for key, value in self.class_fields.items():
            spec.pop(key, None)
            if value is not None:
                spec[key] = value
        return spec

    @cached_property
    def pod(self) -> Object:
        """The pod that validating admission would see."""
        priority = value_at(self.sample, "spec.priorityClassName")
        priority = self.class_fields.get("priorityClassName", priority)
        spec = self.spec | ({"priorityClassName": priority} if priority else {})
        return self.manifest(self.sample or self.template, spec)

    @property
    def distinct_pods(self) -> list[Object]:
        """The existing pods, if each can have its own claims and other references."""
        if self.workload.derived or "StatefulSet" in self.workload.kind:
            return self.pods
        return []

    @property
    def claim_templates(self) -> list[str]:
        """The names of the ``volumeClaimTemplates``."""
        return claim_template_names(self.workload.spec)

    def spec_of(self, pod: Object) -> Object:
        """The spec of the replacement of one of the `distinct_pods`."""
        if not self.workload.derived:
            return self.spec

        spec = {**pod["spec"], "nodeName": ""}
        for key, value in self.class_fields.items():
            # These were computed for the sample, and an operator may give other pods other values.
            if spec.get(key) == value_at(self.sample, f"spec.{key}"):
                spec.pop(key, None)
                if value is not None:
                    spec[key] = value
        return spec

    def claims_of(self, pod: Object) -> list[str]:
        """The claims that the replacement of one of the `distinct_pods` would mount."""
        if self.workload.derived:
            return claim_names(pod["spec"])
        generated = {name: f"{name}-{pod['metadata']['name']}" for name in self.claim_templates}
        shared = [
            volume
            for volume in self.template["spec"].get("volumes") or ()
            if volume["name"] not in generated
        ]
        return [*generated.values(), *claim_names({"volumes": shared})]

    def manifest(self, source: Object, spec: Object) -> Object:
        """A pod of this workload with the labels and annotations of ``source``."""
        workload = self.workload
        owner = {
            "apiVersion": workload.obj.get("apiVersion", ""),
            "kind": _POD_OWNERS.get(workload.kind, workload.kind),
            "name": workload.name,
            "uid": workload.uid,
            "controller": True,
        }
        if self.sample:
            owner.update(owner_of(self.sample))
        owner["blockOwnerDeletion"] = False

        metadata = {
            "namespace": self.namespace,
            "generateName": f"{workload.name}-",
            "ownerReferences": [owner],
        }
        for key in ("labels", "annotations"):
            values = value_at(source, f"metadata.{key}")
            if values:
                metadata[key] = values
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def passed(self, observation: str) -> Finding:
        return Finding.passed(self.workload, observation)

    def failed(
        self, code: str, observation: str, remedy: str, template_remedy: str = ""
    ) -> Finding:
        """Returns a failed finding about the workload.

        ``template_remedy`` is an alternative that changes the pods; it is directed to their operator, if any.
        """
        remedy = ", or ".join(
            filter(None, [remedy, remedies.for_workload(self.workload, template_remedy)])
        )
        if self.earlier_origin:
            observation += f" ({self.earlier_origin})"
            remedy += "; a change of the template reaches these pods only if the rollout continues"
        return Finding.failed(self.workload, observation, remedy=remedy, code=code)

    def skipped(self, reason: str) -> Finding:
        return Finding.skipped(self.workload, reason)

    def unknown(self, reason: str) -> Finding:
        """Returns an inconclusive finding about the workload."""
        return Finding.inconclusive(self.workload, reason)


PodRule = Callable[[NextPod], Iterable[Finding]]


def predict(
    inventory: Inventory, is_selected: Callable[[str], bool]
) -> Iterator[NextPod | Finding]:
    """Yields the next pod of each workload, CronJob and active Job, or the reason why it creates none."""

    def selected(kind: str) -> list[Object]:
        objects = inventory.objects("batch", kind)
        return [obj for obj in objects if is_selected(obj["metadata"]["namespace"])]

    jobs = selected("Job")
    cron_jobs = selected("CronJob")
    owners = {obj["metadata"].get("uid"): obj for obj in (*inventory.replica_sets, *jobs)}
    for workload in (*inventory.workloads, *_batch_workloads(jobs, cron_jobs)):
        yield _next_pod(inventory, workload, owners)


def _batch_workloads(jobs: list[Object], cron_jobs: list[Object]) -> Iterator[Workload]:
    """Yields each CronJob, which stands for its Jobs, and then the other active Jobs."""
    job_uids = grouped((owner_of(job).get("uid", ""), job["metadata"]["uid"]) for job in jobs)
    for cron_job in cron_jobs:
        controllers = job_uids.get(cron_job["metadata"]["uid"], ())
        yield Workload(cron_job, controllers=tuple(controllers))

    for job in jobs:
        if value_at(job, "status.active") and owner_of(job).get("kind") != "CronJob":
            yield Workload(job)


def _next_pod(
    inventory: Inventory, workload: Workload, owners: Mapping[object, Object]
) -> NextPod | Finding:
    template = workload.template or template_of({"spec": workload.obj.get("spec")})
    if not value_at(template, "spec.containers"):
        return Finding.skipped(workload, "its pod template is not known")

    pods = inventory.pods_of(workload)
    running = [pod for pod in pods if not is_terminated(pod)]
    if not running and not _creates_pods(inventory, workload):
        reason = "it is suspended, scaled to 0 or selects no node"
        return Finding.skipped(workload, reason, code="scaled-to-zero")

    current = [pod for pod in pods if _is_current(workload, template, pod, owners)]
    sample = newest(current) if current else None
    return NextPod(
        workload, template, sample, running, inventory.indexes.limits[workload.namespace]
    )


def _creates_pods(inventory: Inventory, workload: Workload) -> bool:
    if workload.group == "batch":
        return not workload.spec.get("suspend")
    count = (
        inventory.wanted(workload)
        if workload.scalable
        else value_at(workload.obj, "status.desiredNumberScheduled")
    )
    return bool(count)


def _is_current(
    workload: Workload, template: Object, pod: Object, owners: Mapping[object, Object]
) -> bool:
    """Whether a pod was created from the current template. This is assumed for custom kinds."""
    labels = labels_of(pod)
    if "." in workload.group:
        return True
    if workload.kind == "StatefulSet":
        return bool(
            labels.get("controller-revision-hash")
            == value_at(workload.obj, "status.updateRevision")
        )

    if workload.kind == "DaemonSet":
        generation = annotations_of(workload.obj).get("deprecated.daemonset.template.generation")
        return generation in {None, labels.get("pod-template-generation")}

    original = value_at(owners.get(owner_of(pod).get("uid")), "spec.template") or template
    return is_same_template(original, template)


def is_same_template(original: Object, template: Object) -> bool:
    """Whether a ReplicaSet or Job has its owner's ``template``. Its own may have additional labels."""
    return (
        original["spec"] == template["spec"]
        and labels_of(template).items() <= labels_of(original).items()
        and annotations_of(template).items() <= annotations_of(original).items()
    )


def _without_defaults(container: Object, stale: Mapping[tuple[str, str], list[str]]) -> Object:
    """Returns a container without the resources that LimitRanges have set. ``stale`` lists them by container name and
    ``requests`` or ``limits``."""
    resources = dict(container.get("resources") or {})
    for field in ("limits", "requests"):
        dropped = stale.get((container["name"], field), [])
        values = resources.get(field) or {}
        resources[field] = {name: value for name, value in values.items() if name not in dropped}

    return {**container, "resources": resources}
