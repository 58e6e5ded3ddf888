"""Reads an inventory without the kinds that the user may not list, for the bundled checks that only observe.

Unread workloads, ReplicaSets and autoscalers are left out, and the judge learns of them when a rule needs them
(`unread_kinds`). Any other unread list raises its refusal when it is used. Experiments and users' own checks use
`inventory.read`, which leaves nothing out.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.owners import deployment_of, owner_of
from pytest_k8sha.models.workloads import inventory as inventories
from pytest_k8sha.models.workloads import owners
from pytest_k8sha.models.workloads.unread_kinds import (
    AUTOSCALER,
    BUDGET,
    OPERATOR_WORKLOAD,
    PartialWorkloads,
    UnreadKinds,
)
from pytest_k8sha.models.workloads.workload import KINDS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory

_API_VERSIONS = {
    **dict.fromkeys((*KINDS, "ReplicaSet"), "apps/v1"),
    AUTOSCALER: "autoscaling/v2",
    BUDGET: "policy/v1",
    "Service": "v1",
    "Pod": "v1",
}
"""The kinds from which the workloads and their replicas are determined."""


def read(cluster: ConnectedCluster, namespaces: Collection[str], judge: Judge | None) -> Inventory:
    """Like `inventory.read`. Without a judge to learn what is missing, it is the same."""
    if judge is None or not refusals(cluster):
        return inventories.read(cluster, namespaces)

    chosen = frozenset(namespaces)
    shared = cluster.snapshot.derived(
        (__name__, chosen), partial(_read, cluster, chosen), large=True
    )

    # Each check gets its own indexes: a cached result would hide that it needs an unread kind.
    unread = replace(shared.unread, judge=judge)
    return replace(shared, workloads=PartialWorkloads(shared.workloads, unread), unread=unread)


def refusals(cluster: ConnectedCluster) -> dict[str, ApiError]:
    """Returns the refusal for each of the kinds that determine the workloads, if the user may not list it."""
    return cluster.snapshot.derived(__name__, lambda: dict(_refused_lists(cluster)))


def _refused_lists(cluster: ConnectedCluster) -> Iterator[tuple[str, ApiError]]:
    for kind, api_version in _API_VERSIONS.items():
        try:
            cluster.snapshot.list(api_version, kind)
        except ApiError as error:
            if error.status != 403:
                raise
            yield kind, error


def _read(cluster: ConnectedCluster, chosen: frozenset[str]) -> Inventory:
    refused = dict(refusals(cluster))
    inventory = inventories.list_objects(cluster, chosen, [k for k in KINDS if k not in refused])

    try:
        inventory = inventories.with_owners(cluster, chosen, inventory)
    except ApiError as error:
        if error.status != 403:
            raise
        # On its own, one of an operator's several Deployments would look like a single replica.
        refused[OPERATOR_WORKLOAD] = error
        inventory.workloads = owners.without_siblings(inventory.workloads)

    if "ReplicaSet" in refused and "Pod" not in refused:
        inventory.replica_sets = _replica_sets_from_pods(inventory)
    return replace(inventory, unread=UnreadKinds(refused))


def _replica_sets_from_pods(inventory: Inventory) -> list[Object]:
    """Returns the metadata of the ReplicaSets that connect pods to Deployments. Their names show the Deployment."""
    replica_sets = {}
    for pod in inventory.pods:
        namespace = pod["metadata"]["namespace"]
        deployment = inventory.indexes.by_name.get(f"Deployment {namespace}/{deployment_of(pod)}")
        if deployment is None:
            continue

        reference = {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "name": deployment.name,
            "uid": deployment.uid,
            "controller": True,
        }
        owner = owner_of(pod)
        metadata = {
            "name": owner["name"],
            "namespace": namespace,
            "uid": owner["uid"],
            "ownerReferences": [reference],
        }
        replica_sets[owner["uid"]] = {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": metadata,
        }
    return list(replica_sets.values())
