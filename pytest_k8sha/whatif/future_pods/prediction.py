"""Finds the pods that a schedule, an autoscaler or a new node will add."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.placement import DEFAULT_SCHEDULERS
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.models.restarts import next_pods
from pytest_k8sha.models.restarts.next_pods import NextPod
from pytest_k8sha.models.workloads import scale_to_zero
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.whatif.replicas import Replica

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload
    from pytest_k8sha.whatif.replicas import Source


class Occasion(StrEnum):
    """Why a pod will be created. The value names the pod in messages."""

    SCHEDULE = "the pod of its next run"
    FIRST_REPLICA = "the first pod that its autoscaler starts"
    NEXT_REPLICA = "the next pod that its autoscaler adds"
    NEW_NODE = "its pod for one more node"
    FAILOVER = "a new pod"


@dataclass(frozen=True, eq=False)
class FuturePod:
    """A pod that does not exist yet. ``replica`` stands for it on the copy."""

    occasion: Occasion
    next: NextPod
    replica: Replica

    @property
    def is_additional(self) -> bool:
        """Whether pods like it are running, whose replacements other checks judge."""
        return self.occasion in {Occasion.NEXT_REPLICA, Occasion.NEW_NODE}


def predict(source: Source, namespaces: Collection[str]) -> Iterator[FuturePod | Finding]:
    """Yields each future pod of the namespaces, or the reason why it is not started."""
    for occasion, pod in _next_pods(source, namespaces):
        if isinstance(pod, Finding):
            yield pod
        elif pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS or pod.spec.get("nodeName"):
            yield pod.skipped("the default scheduler does not place its pods")
        else:
            replica = Replica(_manifest(source, pod), "", pod.template["spec"])
            yield FuturePod(occasion, pod, replica)


def _next_pods(
    source: Source, namespaces: Collection[str]
) -> Iterator[tuple[Occasion, NextPod | Finding]]:
    is_selected = partial(is_judged, chosen=namespaces)
    # The inventory of a rehearsal lacks these. A finished pod shows what admission adds to the next one.
    inventory = replace(
        source.inventory,
        autoscalers=source.snapshot["horizontalpodautoscalers.autoscaling"],
        limits=source.snapshot["limitranges"],
        pods=source.snapshot["pods"],
    )
    with_quota = {quota["metadata"]["namespace"] for quota in source.snapshot["resourcequotas"]}

    growing = []
    for workload in inventory.workloads:
        if not is_selected(workload.namespace):
            continue

        if not workload.scalable:
            # A new node has room for the pod of a DaemonSet, so only a quota can single it out.
            if workload.namespace in with_quota:
                growing.append(workload)
        elif _is_idle(inventory, workload):
            template = workload.template or workload.spec["template"]
            limits = inventory.indexes.limits[workload.namespace]
            yield Occasion.FIRST_REPLICA, NextPod(workload, template, None, [], limits)
        elif _may_grow(inventory, workload):
            growing.append(workload)

    for pod in next_pods.predict(replace(inventory, workloads=growing), is_selected):
        if isinstance(pod, Finding) or pod.workload.kind == "CronJob":
            yield Occasion.SCHEDULE, pod
        elif not pod.workload.scalable:
            yield Occasion.NEW_NODE, pod
        elif pod.workload.group != "batch":  # an active Job has its pods
            yield Occasion.NEXT_REPLICA, pod


def _is_idle(inventory: Inventory, workload: Workload) -> bool:
    if workload.replicas or not workload.containers:
        return False
    return bool(scale_to_zero.on_demand(inventory.indexes, workload))


def _may_grow(inventory: Inventory, workload: Workload) -> bool:
    maximum = value_at(inventory.indexes.autoscaler_of(workload), "spec.maxReplicas") or 0
    return 0 < workload.replicas < maximum and not inventory.is_placeholder(workload)


def _manifest(source: Source, pod: NextPod) -> Object:
    """Returns the pod, with an empty directory in place of each volume that is still to be provisioned.

    No provisioner runs on the copy, so the scheduler would wait for such a volume forever.
    """
    volumes = {volume["name"]: volume for volume in pod.spec.get("volumes") or ()}
    unprovisioned = list(pod.claim_templates)
    for name, volume in volumes.items():
        claim_name = claim_of(volume)
        claim = source.find("persistentvolumeclaims", claim_name, pod.namespace)
        is_unbound = claim and value_at(claim, "status.phase") != "Bound"
        # An operator gives each of its pods a claim of its own.
        if is_unbound or (claim and pod.workload.derived):
            unprovisioned.append(name)

    for name in unprovisioned:
        volumes[name] = {"name": name, "emptyDir": {}}

    metadata = pod.pod["metadata"] | {"name": f"{pod.workload.name}-{pod.workload.replicas}"}
    return pod.pod | {"metadata": metadata, "spec": pod.spec | {"volumes": list(volumes.values())}}
