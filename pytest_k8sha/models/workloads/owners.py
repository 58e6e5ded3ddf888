"""Finds workloads other than Deployments, StatefulSets and DaemonSets through the owner references of pods."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.clusters.kube.listing.compressed_list import UidIndex
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    group_of,
    labels_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import owner_of, workload_reference
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.models.workloads import custom_kinds, operators
from pytest_k8sha.models.workloads.objects import newest
from pytest_k8sha.models.workloads.unmanaged_pods import NO_SERVICE, runs_to_completion
from pytest_k8sha.models.workloads.workload import Workload, has_template, role_of

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

    Scale = tuple[int, str]
    """A replica count and the field that holds it."""
    ListKind = Callable[[str, str], Sequence[Object]]

# Matches the keys of labels that change with each update, such as pod-template-hash.
_REVISION = re.compile("hash|revision")
_FUNCTION = re.compile(r"component|role|shard|replset|/node-|^app$|^app\.kubernetes\.io/name$")
"""Matches the keys of labels that distinguish the functions of an operator's workloads."""


@dataclass
class _Owned:
    """The pods below one object, and the objects that own them directly."""

    obj: Object
    scale: Scale | None
    top_owner: Mapping[str, Any] | None
    controllers: dict[str, Object] = field(default_factory=dict)
    pods: list[tuple[str, Object]] = field(default_factory=list)


def complete(
    inventory: Inventory,
    scale_of: Callable[[Object], Scale | None],
    judged: Callable[[Object], bool] = bool,
    list_owners: ListKind | None = None,
) -> Inventory:
    """The inventory with a workload for each owner of running pods. ``scale_of`` reads the scale subresource;
    ``judged`` says whether an object is in a namespace of the inventory. ``list_owners`` replaces
    ``inventory.objects`` for the kinds that own pods, which can be large.

    Pods belong to the highest owner that declares a replica count, or else to the top owner. A built-in workload stays
    one even if an operator owns it.
    """
    bare = [Workload(r) for r in inventory.replica_sets if not owner_of(r) and has_template(r)]
    workloads = [*inventory.workloads, *bare]
    for (group, kind), custom in custom_kinds.by_group_and_kind().items():
        workloads = custom.add_workloads(
            workloads, [obj for obj in _listed(inventory.objects, group, kind) if judged(obj)]
        )

    workload_uids = {workload.uid for workload in (*inventory.workloads, *workloads)}
    for owned in _by_owner(inventory, workload_uids, scale_of, list_owners or inventory.objects):
        workloads += _workloads(inventory, owned)

    # A new inventory has to build its indexes again, so keep this one if nothing was added.
    if list(map(id, workloads)) != list(map(id, inventory.workloads)):
        inventory = replace(inventory, workloads=workloads)

    groups = list(_replica_groups(inventory))
    if not groups:
        return inventory

    return replace(inventory, replica_groups=groups)


def _listed(list_kind: ListKind, group: str, kind: str) -> Sequence[Object]:
    """Lists a kind. Empty if that fails, even because of a conversion webhook: its pods are then counted instead."""
    try:
        return list_kind(group, kind)
    except ApiError:
        return []


def _chain(
    by_uid: Callable[[str, str], UidIndex], reference: Mapping[str, Any], namespace: str
) -> list[Object]:
    """An owner and its owners. The chain ends at an object that cannot be read, which has metadata only."""
    chain: list[Object] = []
    while reference and all(obj["metadata"].get("uid") != reference.get("uid") for obj in chain):
        group, kind = operators.kind_of(reference)
        obj = by_uid(group, kind).get(reference["uid"]) if _runs_pods(reference) else None
        if obj is None:
            metadata = {
                "name": reference["name"],
                "namespace": namespace,
                "uid": reference.get("uid"),
            }
            obj = {
                "apiVersion": reference.get("apiVersion", ""),
                "kind": kind,
                "metadata": metadata,
            }

        chain.append(obj)
        reference = owner_of(obj)
    return chain


def _runs_pods(reference: Mapping[str, Any]) -> bool:
    """Whether an owner runs pods. Other built-in owners, such as a Service or Secret, only serve garbage collection."""
    return "." in group_of(reference) or reference["kind"] == "ReplicationController"


def _by_owner(
    inventory: Inventory,
    workload_uids: set[str],
    scale_of: Callable[[Object], Scale | None],
    list_owners: ListKind,
) -> list[_Owned]:
    """Groups the running pods that belong to no known workload by the object that stands for them."""

    @cache
    def by_uid(group: str, kind: str) -> UidIndex:
        return UidIndex(_listed(list_owners, group, kind))

    replica_sets = {obj["metadata"].get("uid"): obj for obj in inventory.replica_sets}
    groups: dict[tuple[str, str], _Owned] = {}
    for uid, pods in list(inventory.indexes.controlled_pods.items()):
        if uid is None or uid in workload_uids:
            continue
        running = [pod for pod in pods if not is_terminated(pod)]
        if not running:
            continue

        namespace = running[0]["metadata"]["namespace"]
        reference = workload_reference(running[0], replica_sets, any_owner=True)
        chain = _chain(by_uid, reference, namespace)
        if reference["kind"] in NO_SERVICE or not _runs_pods(reference):
            continue
        # A known workload further up already stands for these pods.
        if any(obj["metadata"]["uid"] in workload_uids for obj in chain[1:]):
            continue

        head = _head_of(chain, scale_of)
        owned = groups.setdefault((namespace, head.obj["metadata"]["uid"]), head)
        owned.controllers[uid] = chain[0]
        owned.pods += [(uid, pod) for pod in running]
    return list(groups.values())


def _head_of(chain: list[Object], scale_of: Callable[[Object], Scale | None]) -> _Owned:
    """Returns the highest owner that declares a replica count, or else the top owner, without any pods yet."""
    top = chain[-1]
    top_reference = {**top, "name": top["metadata"]["name"], "uid": top["metadata"]["uid"]}
    for obj in reversed(chain):
        scale = _scale(obj, scale_of)
        if scale:
            return _Owned(obj, scale, None if obj is top else top_reference)
    return _Owned(top, None, None)


def _scale(obj: Object, scale_of: Callable[[Object], Scale | None]) -> Scale | None:
    """Returns the replica count that an owner declares; None if it has none or could not be read."""
    if "spec" not in obj:
        return None

    path = "spec.replicas" if has_template(obj) else operators.fields_of(obj).get("replicas")
    count = value_at(obj, path) if path else None
    if path and isinstance(count, int):
        return count, path
    return scale_of(obj)


def _workloads(inventory: Inventory, owned: _Owned) -> Iterator[Workload]:
    """One workload; without a declared replica count, one for each role, such as brokers and their controllers."""
    workload = Workload(owned.obj, controllers=tuple(owned.controllers), top_owner=owned.top_owner)
    if has_template(owned.obj) and (owned.scale or not workload.scalable):
        yield workload
        return

    if owned.scale:
        count, replicas_field = owned.scale
        template = _template([pod for _, pod in owned.pods])
        yield replace(workload, template=template, count=count, replicas_field=replicas_field)
        return

    roles = grouped((role_of(pod), (uid, pod)) for uid, pod in owned.pods)
    for role, members in roles.items():
        pods = [pod for _, pod in members]
        # Several pods under a budget are a service, whatever their restartPolicy.
        if all(map(runs_to_completion, pods)):
            if len(pods) == 1 or not inventory.budgets_of_pod(pods[0]):
                continue

        controllers = tuple(dict.fromkeys(uid for uid, _ in members))
        count, counted = _count_replicas(owned, controllers, pods)
        name = role if len(roles) > 1 else ""
        yield replace(
            workload,
            template=_template(pods),
            count=count,
            replicas_field="",
            counted=counted,
            controllers=controllers,
            role=name,
            suffix=name,
        )


def _count_replicas(
    owned: _Owned, controllers: tuple[str, ...], pods: list[Object]
) -> tuple[int, str]:
    """Returns the replicas of an owner without a replica count, and `Workload.counted`."""
    listed = [operators.listed_pods(owned.controllers[uid]) or 0 for uid in controllers]
    if all(listed):
        return sum(listed), ""

    reason = "declares no replica count" if "spec" in owned.obj else "could not be read"
    return len(pods), f"its pods were counted, as the {owned.obj.get('kind', '')} {reason}"


def _template(pods: list[Object]) -> Object:
    """A template from pods: the labels that they share, and the spec of the newest without its node."""
    shared = set.intersection(*(set(labels_of(pod).items()) for pod in pods))
    labels = {key: value for key, value in sorted(shared) if not _REVISION.search(key)}
    pod = newest(pods)
    spec = {key: value for key, value in (pod.get("spec") or {}).items() if key != "nodeName"}
    return {"metadata": {"labels": labels, "annotations": annotations_of(pod)}, "spec": spec}


class _Identity(NamedTuple):
    """What workloads have in common if they are replicas of each other."""

    namespace: str
    owner_api_version: str
    owner_kind: str
    owner_name: str
    role: str
    repositories: tuple[str, ...]
    function_labels: tuple[tuple[str, str], ...]


def _replica_groups(inventory: Inventory) -> Iterator[Workload]:
    """Yields one workload for each group of workloads that are replicas of each other.

    Some operators run a Deployment or a StatefulSet for each replica. Those have the same owner, program and function,
    and a common Service or budget.
    """
    siblings: dict[_Identity, list[Workload]] = {}
    for workload in inventory.workloads:
        identity = _identity(workload)
        if identity:
            siblings.setdefault(identity, []).append(workload)

    names = set(inventory.indexes.by_name)
    for identity, members in siblings.items():
        if len(members) < 2 or not _share_service_or_budget(inventory, members):
            continue

        group = _merge_workloads(identity, members)
        if str(group) in names:
            group = replace(group, suffix=min(member.name for member in members))

        names.add(str(group))
        yield group


def without_siblings(workloads: list[Workload]) -> list[Workload]:
    """Leaves out the workloads that may be replicas of each other."""
    counts = Counter(filter(None, map(_identity, workloads)))
    shared = {identity for identity, count in counts.items() if count > 1}
    return [workload for workload in workloads if _identity(workload) not in shared]


def _identity(workload: Workload) -> _Identity | None:
    """Returns None for a workload that cannot be one of several replicas."""
    owner = (
        operators.owner_by_labels(workload.labels) or workload.top_owner or owner_of(workload.obj)
    )
    if not owner and "spec" not in workload.obj:  # its owners are unknown, and may be the same
        owner = {
            "apiVersion": workload.obj.get("apiVersion", ""),
            "kind": workload.kind,
            "name": "",
        }
    if not (owner and workload.scalable and workload.replicas) or workload.role:
        return None

    # Without the tag or digest, which differs during an update.
    repositories = [image_of(container).repository for container in workload.default_containers]
    function = [(key, value) for key, value in workload.labels.items() if _FUNCTION.search(key)]
    return _Identity(
        namespace=workload.namespace,
        owner_api_version=owner.get("apiVersion", ""),
        owner_kind=owner["kind"],
        owner_name=owner["name"],
        role=role_of({"spec": workload.pod}),
        repositories=tuple(repositories),
        function_labels=tuple(sorted(function)),
    )


def _share_service_or_budget(inventory: Inventory, workloads: list[Workload]) -> bool:
    selecting = []
    for workload in workloads:
        objects = [*inventory.services_of(workload), *inventory.budgets_of(workload)]
        selecting.append({id(obj) for obj in objects})
    return bool(set.intersection(*selecting))


def _merge_workloads(identity: _Identity, members: list[Workload]) -> Workload:
    controllers: list[str] = []
    for member in members:
        controllers.extend(member.controllers or [member.uid])

    prefix = min(member.name for member in members).rpartition("-")[0]
    obj = {
        "apiVersion": identity.owner_api_version,
        "kind": identity.owner_kind,
        "metadata": {"name": identity.owner_name or f"{prefix}*", "namespace": identity.namespace},
    }
    return Workload(
        obj,
        template=_common_template(members),
        count=sum(member.replicas for member in members),
        replicas_field="",
        controllers=tuple(controllers),
        suffix=identity.role,
    )


def _common_template(members: list[Workload]) -> Object:
    pods = [
        {
            "metadata": {"labels": member.labels, "annotations": member.annotations},
            "spec": member.pod,
        }
        for member in members
    ]
    template = _template(pods)

    # The operator may assign each member to its own node or zone. Only podAffinity and podAntiAffinity then remain.
    first = members[0].pod
    for name, path in (("nodeSelector", "nodeSelector"), ("affinity", "affinity.nodeAffinity")):
        if any(value_at(member.pod, path) != value_at(first, path) for member in members):
            settings = first.get(name) or {}
            template["spec"][name] = {k: v for k, v in settings.items() if k.startswith("podA")}
    return template
