"""Whether a change of the pod template rolls out without an outage, and the fix of the update strategy."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import surge
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, per_workload
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.limit_ranges import with_defaults
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_quotas import missing_resource
from pytest_k8sha.core.kubernetes.ports import declared_numbers
from pytest_k8sha.core.kubernetes.quantity import scaled
from pytest_k8sha.core.kubernetes.rollouts import (
    is_manual,
    max_unavailable,
    partition_of,
    uses_recreate,
)
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.models.scheduler.spread_terms import terms_of
from pytest_k8sha.models.scheduler.volumes import find_claim, is_shareable
from pytest_k8sha.models.workloads import singletons
from pytest_k8sha.models.workloads.budget_arithmetic import counts
from pytest_k8sha.models.workloads.container_fields import field_path
from pytest_k8sha.models.workloads.state import DATA_PORTS, may_keep_data

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def holds_data(workload: Workload) -> bool:
    """Whether the pods may have data of their own, which a second pod would not have or would corrupt."""
    volumes = workload.pod.get("volumes") or []
    ports = declared_numbers(workload.containers)
    persistent = any(
        {"persistentVolumeClaim", "hostPath", "nfs", "iscsi", "ephemeral"} & {*item}
        for item in volumes
    )
    return (
        workload.kind == "StatefulSet"
        or persistent
        or bool(ports & DATA_PORTS)
        or may_keep_data(workload)
    )


def has_room(planner: Planner, workload: Workload, added: int = 0) -> bool:
    """Whether a surge pod can start next to the replicas and ``added`` more.

    False under a quota with scopes, because a patch can move the pods into its scope.
    """
    quotas = planner.quotas(workload.namespace)
    if quotas is None or any(
        {"scopes", "scopeSelector"} & {*(quota.get("spec") or {})} for quota in quotas
    ):
        return False
    return surge.obstacle(planner.topology, workload, added) is None


@per_workload
def can_replace_pods(planner: Planner, workload: Workload) -> bool:
    """Whether all replicas are ready now, and a new pod would be admitted, scheduled and given its volumes."""
    inventory = planner.inventory
    pods = inventory.pods_of(workload)
    if not pods or not all(map(is_ready, pods)):
        return False
    if workload.scalable and len(pods) != workload.replicas:
        return False

    if is_manual(workload.obj) or partition_of(workload.obj):
        return False
    if workload.spec.get("volumeClaimTemplates") or (len(pods) == 1 and holds_data(workload)):
        return False

    # A new pod may start on another node while the old one still has the volume.
    for name in claim_names(workload.pod):
        if not is_shareable(find_claim(inventory, workload.namespace, name)):
            return False

    for term in terms_of(workload):
        if term.hard and term.is_constraint:
            if term.min_domains > 1 or not inventory.domains_by_node(term.key):
                return False

    return bool(planner.nodes_by_zone(workload)) and _declares_quota_resources(planner, workload)


def _declares_quota_resources(planner: Planner, workload: Workload) -> bool:
    """Whether each container has the requests and limits that the quotas require, or gets them from a LimitRange.

    A quota on CPU or memory rejects a new pod without that request or limit, even if older pods run without it.
    """
    quotas = planner.quotas(workload.namespace)
    if quotas is None:
        return False

    limited: set[str] = set()
    for quota in quotas:
        limited.update(value_at(quota, "spec.hard") or {})

    defaults = planner.inventory.defaults(workload.namespace)
    admitted = [with_defaults(container, defaults) for container in all_containers(workload.pod)]
    spec = {"resources": workload.pod.get("resources"), "containers": admitted}
    return not missing_resource(limited, spec)


@per_workload
def is_safe(planner: Planner, workload: Workload) -> bool:
    """Whether a rollout with the current strategy keeps a replica available, and can finish."""
    if not can_replace_pods(planner, workload):
        return False
    replicas = len(planner.inventory.pods_of(workload))
    stopped = max_unavailable(workload.kind, workload.spec, replicas)
    return stopped < replicas and (stopped > 0 or has_room(planner, workload))


def _has_unpinned_image(workload: Workload) -> bool:
    return any(image_of(container).is_latest for container in long_running(workload.pod))


def assumption(workload: Workload) -> str:
    """Returns the `Fix.assumption` of a fix that changes the pod template; empty if a rollout needs none."""
    if may_keep_data(workload):
        return "its data is still there after the rollout has replaced each pod"
    if _has_unpinned_image(workload):
        return "it works with the image that the rollout pulls"
    return ""


def template_fix(workload: Workload, summary: str, change: Change) -> Fix:
    """Returns a fix that changes the pod template. ``summary`` has no full stop."""
    return Fix(f"{summary}; {side_effect(workload)}.", (change,), assumption=assumption(workload))


def side_effect(workload: Workload) -> str:
    """The end of the summary of a fix that changes the pod template."""
    if _has_unpinned_image(workload):
        return (
            "this starts a rollout, which may pull a newer version of an image that is not pinned"
        )
    return "this starts a rollout"


def container_patch(
    workload: Workload, container: Object, fields: Object, **pod_fields: object
) -> Object:
    """Returns a strategic merge patch for the fields of one container."""
    key = "containers" if container in workload.containers else "initContainers"
    return {
        "spec": {"template": {"spec": {**pod_fields, key: [{"name": container["name"], **fields}]}}}
    }


def container_to_patch(planner: Planner, result: Finding) -> tuple[Workload, Object] | None:
    """Returns the workload of a result, and the container that has its field; the default container for a field of the
    pod. None if a rollout is not safe."""
    workload = planner.workload(result)
    if workload is None or not workload.containers or not is_safe(planner, workload):
        return None

    for container in long_running(workload.pod):
        if result.location.field.startswith(field_path(workload, container)):
            return workload, container
    return workload, workload.default_containers[0]


def surge_strategy(workload: Workload) -> Object:
    """Returns the strategy that stops no pod before its replacement is ready."""
    has_surge = scaled(value_at(workload.spec, "strategy.rollingUpdate.maxSurge"), 1, up=True)
    return {
        "type": "RollingUpdate",
        "rollingUpdate": {"maxUnavailable": 0, **({} if has_surge else {"maxSurge": 1})},
    }


def fix(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-WRK-006. A change of the strategy starts no rollout."""
    workload = planner.workload(result)
    if workload is None or workload.kind != "Deployment" or not can_replace_pods(planner, workload):
        return None

    # The strategy may be what keeps two pods, or two versions, from running at once.
    inventory = planner.inventory
    if singletons.exemption(workload.pod):
        return None
    if uses_recreate(workload.spec) or shared_claims.stops_first(workload):
        return None

    # A constraint that counts the old pods can block a surge pod, and leaves the new pods unevenly spread.
    counts_old_pods = any(
        term.hard and term.is_constraint and not term.per_revision for term in terms_of(workload)
    )
    if has_room(planner, workload) and not counts_old_pods:
        strategy = surge_strategy(workload)
        summary = f"Let updates of {workload} start a new pod before they stop one"
    elif _may_stop_one_pod(inventory, workload):
        strategy = {"rollingUpdate": {"maxUnavailable": 1}}
        summary = f"Let updates of {workload} stop one pod at a time"
    else:
        return None

    change = changes.patch(workload.obj, {"spec": {"strategy": strategy}}, "merge")
    return Fix(f"{summary}.", (change,))


def _may_stop_one_pod(inventory: Inventory, workload: Workload) -> bool:
    """Whether a replica remains, and as many as each budget requires."""
    for budget in inventory.budgets_of(workload):
        selected, must_stay = counts(inventory, budget)
        if selected <= must_stay:
            return False
    return inventory.wanted(workload) > 1
