"""Which part of a platform manages an object, and what that means for a finding about the object.

Each platform recognizes its own objects, through `AddOn.object_managers`. For what users deploy with Helm or a GitOps
tool, see `clusters.kube.changes.managed_by`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import workload_of
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.add_ons import ObjectManager
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

OBJECT_MANAGERS: ExtensionPoint[Callable[[Object, str], ObjectManager | None]] = ExtensionPoint(
    "AddOn.object_managers", Callable
)

COLOCATED = "replicas-colocated"
IN_ONE_PLACE = (COLOCATED, "no-replica-remains")
"""The cause codes of a workload whose ready replicas are all on one node, or in one zone."""
_RESOLVED_ON_NODES = frozenset({"control-plane", "insufficient-capacity", "node-affinity"})
"""The cause codes whose remedy is to add or repair nodes, whoever manages the workload."""


def manager_of(obj: Object, service: str = "") -> ObjectManager | None:
    """Returns what would revert a direct change. ``service`` is the name of the cluster's managed service, if any."""
    managers = (recognize(obj, service) for recognize in OBJECT_MANAGERS)
    return next(filter(None, managers), None)


def at_version(manager: ObjectManager, minor: int | None) -> ObjectManager:
    """Returns the manager without the settings that a minor version of Kubernetes does not have yet."""
    later = {name for name, since in manager.fields_since.items() if (minor or since) < since}
    fields = tuple(name for name in manager.only_fields if name not in later)
    return replace(manager, only_fields=fields)


def add_on_mode(obj: Object) -> str:
    """Returns how the add-on manager of Kubernetes would treat an object: ``Reconcile``, ``EnsureExists`` or empty.

    Many manifests carry this label to clusters without an add-on manager, so it counts only where one is known to run.
    """
    return labels_of(obj).get("addonmanager.kubernetes.io/mode", "")


def with_manager(
    finding: Finding, manager: ObjectManager, *, is_setting: bool, pods: Sequence[Object] = ()
) -> Finding:
    """Returns a failed finding about a managed object, without its patch and with a remedy that is not reverted.

    ``is_setting`` says that it is about the object's manifest, and not about an observed or rehearsed failure. Only
    such a finding can become a suggestion. ``pods`` are the ready pods of a Deployment or StatefulSet.
    """
    code = finding.code.partition(":")[0]
    if code in _RESOLVED_ON_NODES:
        return finding

    if finding.fix:
        finding = replace(finding, fix=None, no_fix_reason=f"{manager.name} would revert a patch")

    if code in manager.remedies:
        return replace(finding, remedy=manager.remedies[code])
    if code in IN_ONE_PLACE and len(pods) > 1:
        return replace(finding, remedy=move_one_pod(pods, manager))

    if is_setting and not _can_configure(manager, finding.location.field):
        return replace(
            finding,
            seen=f"{finding.seen}; {manager.name} manages it, and has no setting for this",
            remedy=f"report it to the vendor, because {manager.name} reverts a direct change",
            suggestion=True,
        )

    if is_setting:
        return replace(finding, remedy=in_settings(finding.remedy, manager))
    return replace(finding, remedy=f"{finding.remedy.rstrip('.')}. {_warning(manager)}")


def in_settings(remedy: str, manager: ObjectManager) -> str:
    """Directs a change to the place where users configure the object."""
    if not manager.settings:
        return f"{manager.name} reverts direct changes, so ask the vendor for this: {remedy}"
    return f"{manager.name} reverts direct changes, so use {manager.settings} for this: {remedy}"


def move_one_pod(pods: Sequence[Object], manager: ObjectManager) -> str:
    """Returns the remedy for ready replicas that share a node or zone. Without the cordon, the new pod returns to
    the same node if the others are busier."""
    pod = min(pods, key=name_of)
    cordon = command("kubectl cordon {}", pod["spec"]["nodeName"])
    delete = command("kubectl -n {} delete pod {}", pod["metadata"]["namespace"], name_of(pod))
    kind, _ = workload_of(pod)
    return (
        f"{_effect_on_data(pod)}if another node has room, run `{cordon}` and `{delete}`. If the new pod starts in "
        "the same zone although another has room, repeat that for it. Then uncordon the nodes. "
        f"Do not edit the {kind}, which {manager.name} manages"
    )


def _effect_on_data(pod: Object) -> str:
    """Returns what to know about the data of a pod before it is deleted, as the start of a remedy."""
    if claim_names(pod["spec"]):
        return (
            "unless a volume ties the pod to its node or zone, which would leave it Pending, and "
        )
    if workload_of(pod).kind == "StatefulSet":
        return "the pod has no claim, so it loses its data when it is deleted; if you can accept that, and "
    return ""


def _can_configure(manager: ObjectManager, field: str) -> bool:
    if manager.only_fields:
        return any(name in manager.only_fields for name in re.findall(r"\w+", field))
    return bool(manager.settings)


def _warning(manager: ObjectManager) -> str:
    step = f"use {manager.settings}" if manager.settings else "ask the vendor"
    return f"To change the object itself, {step}: {manager.name} reverts direct changes"
