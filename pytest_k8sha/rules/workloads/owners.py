"""Finds workloads other than Deployments, StatefulSets and DaemonSets through the owner references of pods."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import (
    annotations_of,
    group_of,
    is_terminated,
    labels_of,
    owner_of,
    value_at,
)
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.workloads import custom_kinds, operators
from pytest_k8sha.rules.workloads.objects import Object, newest
from pytest_k8sha.rules.workloads.unmanaged_pods import NO_SERVICE, runs_to_completion
from pytest_k8sha.rules.workloads.workload import Workload, has_template, role_of

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory

    Scale = tuple[int, str]
    """A replica count and the field that holds it."""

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
) -> Inventory:
    """The inventory with a workload for each owner of running pods. ``scale_of`` reads the scale subresource;
    ``judged`` says whether an object is in a namespace of the inventory.

    Pods belong to the highest owner that declares a replica count, or else to the top owner. A built-in workload stays
    one even if an operator owns it.
    """
    bare = [Workload(r) for r in inventory.replica_sets if not owner_of(r) and has_template(r)]
    workloads = [*inventory.workloads, *bare]
    for (group, kind), custom in custom_kinds.by_group_and_kind().items():
        workloads = custom.add_workloads(
            workloads, [obj for obj in _listed(inventory, group, kind) if judged(obj)]
        )

    workload_uids = {workload.uid for workload in (*inventory.workloads, *workloads)}
    for owned in _by_owner(inventory, workload_uids, scale_of):
        workloads += _workloads(inventory, owned)

    # else its indexes stay valid.
    if list(map(id, workloads)) != list(map(id, inventory.workloads)):
        inventory = replace(inventory, workloads=workloads)

    groups = list(_replica_groups(inventory))
    if not groups:
        return inventory

    return replace(inventory, replica_groups=groups)


def _listed(inventory: Inventory, group: str, kind: str) -> list[Object]:
    """Lists a kind. Empty if that fails, even because of a conversion webhook: its pods are then counted instead."""
    try:
        return inventory.objects(group, kind)
    except ApiError:
        return []


def _chain(
    by_uid: Callable[[str, str], Mapping[str, Object]], reference: Mapping[str, Any], namespace: str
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
    inventory: Inventory, workload_uids: set[str], scale_of: Callable[[Object], Scale | None]
) -> list[_Owned]:
    @cache
    def by_uid(group: str, kind: str) -> dict[str, Object]:
        return {obj["metadata"].get("uid"): obj for obj in _listed(inventory, group, kind)}

    above = {r["metadata"].get("uid"): owner_of(r) for r in inventory.replica_sets}
    groups: dict[tuple[str, str], _Owned] = {}
    for uid, pods in list(inventory.indexes.controlled_pods.items()):
        if (
            uid is None
            or uid in workload_uids
            or not (running := [pod for pod in pods if not is_terminated(pod)])
        ):
            continue

        reference = owner_of(running[0])
        namespace = running[0]["metadata"]["namespace"]
        reference = above.get(reference["uid"]) or reference
        chain = _chain(by_uid, reference, namespace)
        if reference["kind"] in NO_SERVICE or not _runs_pods(reference):
            continue
        if any(obj["metadata"]["uid"] in workload_uids for obj in chain[1:]):
            continue

        scales = ((obj, _scale(obj, scale_of)) for obj in reversed(chain))
        head, scale = next(((obj, scale) for obj, scale in scales if scale), (chain[-1], None))
        top = {
            **chain[-1],
            "name": chain[-1]["metadata"]["name"],
            "uid": chain[-1]["metadata"]["uid"],
        }
        key = namespace, head["metadata"]["uid"]
        owned = groups.setdefault(key, _Owned(head, scale, None if head is chain[-1] else top))
        owned.controllers[uid] = chain[0]
        owned.pods += [(uid, pod) for pod in running]
    return list(groups.values())


def _scale(obj: Object, scale_of: Callable[[Object], Scale | None]) -> Scale | None:
    if "spec" not in obj:
        return None

    path = "spec.replicas" if has_template(obj) else operators.fields_of(obj).get("replicas")
    if path and isinstance(count := value_at(obj, path), int):
        return count, path
    return scale_of(obj)


def _workloads(inventory: Inventory, owned: _Owned) -> Iterator[Workload]:
    """One workload; without a declared replica count, one for each role, such as brokers and their controllers."""
    workload = Workload(owned.obj, controllers=tuple(owned.controllers), top_owner=owned.top_owner)
    pods = [pod for _, pod in owned.pods]
    if has_template(owned.obj) and (owned.scale or not workload.scalable):
        yield workload
    elif owned.scale:
        yield replace(
            workload, template=_template(pods), count=owned.scale[0], replicas_field=owned.scale[1]
        )
    else:
        roles = grouped((role_of(pod), (uid, pod)) for uid, pod in owned.pods)
        for role, members in roles.items():
            pods = [pod for _, pod in members]
            if all(map(runs_to_completion, pods)) and not (
                len(pods) > 1 and inventory.budgets_of_pod(pods[0])
            ):
                continue

            controllers = tuple(dict.fromkeys(uid for uid, _ in members))
            listed = [operators.listed_pods(owned.controllers[uid]) or 0 for uid in controllers]
            reason = "declares no replica count" if "spec" in owned.obj else "could not be read"
            yield replace(
                workload,
                template=_template(pods),
                count=sum(listed) if all(listed) else len(pods),
                replicas_field="",
                counted=""
                if all(listed)
                else f"its pods were counted, as the {workload.kind} {reason}",
                controllers=controllers,
                role=role if len(roles) > 1 else "",
                suffix=role if len(roles) > 1 else "",
            )


def _template(pods: list[Object]) -> Object:
    """A template from pods: the labels that they share, and the spec of the newest without its node."""
    shared = set.intersection(*(set(labels_of(pod).items()) for pod in pods))
    labels = {key: value for key, value in sorted(shared) if not _REVISION.search(key)}
    pod = newest(pods)
    spec = {key: value for key, value in (pod.get("spec") or {}).items() if key != "nodeName"}
    return {"metadata": {"labels": labels, "annotations": annotations_of(pod)}, "spec": spec}


def _replica_groups(inventory: Inventory) -> Iterator[Workload]:
    """Workloads that are replicas of each other: one owner, one program and function, and a common Service or budget.
    Some operators run a Deployment or a StatefulSet for each replica."""
    siblings: dict[tuple[Any, ...], list[Workload]] = {}
    for workload in inventory.workloads:
        owner = (
            operators.owner_by_labels(workload.labels)
            or workload.top_owner
            or owner_of(workload.obj)
        )
        if not owner and "spec" not in workload.obj:  # its owners are unknown, and may be the same
            owner = {
                "apiVersion": workload.obj.get("apiVersion", ""),
                "kind": workload.kind,
                "name": "",
            }

        if owner and workload.scalable and workload.replicas and not workload.role:
            function = tuple(
                sorted(label for label in workload.labels.items() if _FUNCTION.search(label[0]))
            )
            images = tuple(str(container.get("image")) for container in workload.default_containers)
            program = (
                role_of({"spec": workload.pod}),
                *(re.sub(r"[:@][^/]*$", "", image) for image in images),
            )
            identity = (
                workload.namespace,
                owner.get("apiVersion", ""),
                owner["kind"],
                owner["name"],
                program,
                function,
            )
            siblings.setdefault(identity, []).append(workload)

    names = set(inventory.indexes.by_name)
    for (namespace, api_version, kind, name, program, _), members in siblings.items():
        selecting = (
            {id(obj) for obj in (*inventory.services_of(w), *inventory.budgets_of(w))}
            for w in members
        )
        if len(members) < 2 or not set.intersection(*selecting):
            continue

        templates = [
            {"metadata": {"labels": w.labels, "annotations": w.annotations}, "spec": w.pod}
            for w in members
        ]
        template = _template(templates)
        # The operator may assign each member to its own node or zone.
        for key, path in (("nodeSelector", "nodeSelector"), ("affinity", "affinity.nodeAffinity")):
            if any(value_at(w.pod, path) != value_at(members[0].pod, path) for w in members):
                first = members[0].pod.get(key) or {}
                template["spec"][key] = {k: v for k, v in first.items() if k.startswith("podA")}

        prefix = min(workload.name for workload in members).rpartition("-")[0]
        metadata = {"name": name or f"{prefix}*", "namespace": namespace}
        group = Workload(
            {"apiVersion": api_version, "kind": kind, "metadata": metadata},
            template=template,
            count=sum(workload.replicas for workload in members),
            replicas_field="",
            controllers=tuple(
                uid for workload in members for uid in workload.controllers or [workload.uid]
            ),
            suffix=program[0],
        )
        if str(group) in names:
            group = replace(group, suffix=min(workload.name for workload in members))

        names.add(str(group))
        yield group
