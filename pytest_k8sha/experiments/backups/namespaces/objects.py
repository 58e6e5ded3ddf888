"""Applies the objects of one namespace to another."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.manifests.adaptation import AdaptedObjects
from pytest_k8sha.experiments.backups.manifests.restore import apply_in_order
from pytest_k8sha.experiments.backups.namespaces.method import RestoreFailed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def moved(objects: Mapping[Key, Object], namespace: str) -> dict[Key, Object]:
    """Returns copies of the objects for a namespace, changed as Velero would change them."""
    copies = {}
    for key, original in objects.items():
        obj = copy.deepcopy(original)
        obj["metadata"]["namespace"] = namespace
        if key.qualified == "Service":
            _drop_assigned_node_ports(obj)
        elif key.qualified == "RoleBinding.rbac.authorization.k8s.io":
            for subject in obj.get("subjects") or ():
                if subject.get("namespace") == key.namespace:
                    subject["namespace"] = namespace

        copies[replace(key, namespace=namespace)] = obj
    return copies


def _drop_assigned_node_ports(service: Object) -> None:
    """Removes the node ports that no client has set. They may be in use, not least by the original."""
    entries = service["metadata"].get("managedFields") or ()
    managed = [entry.get("fieldsV1", {}).get("f:spec", {}) for entry in entries]
    if not any("f:healthCheckNodePort" in fields for fields in managed):
        service["spec"].pop("healthCheckNodePort", None)

    for port in service["spec"].get("ports") or ():
        item = f'k:{{"port":{port["port"]},"protocol":"{port["protocol"]}"}}'
        if not any("f:nodePort" in fields.get("f:ports", {}).get(item, {}) for fields in managed):
            port.pop("nodePort", None)


def apply_all(cluster: ConnectedCluster, objects: Mapping[Key, Object]) -> None:
    """Applies objects in dependency order. Raises `RestoreFailed` unless the cluster accepts each."""
    restored = apply_in_order(cluster, AdaptedObjects(dict(objects)))
    problems = restored.refused | restored.unanswered
    if problems:
        reasons = [f"{key}: {reason}" for key, reason in problems.items()]
        raise RestoreFailed(f"cluster {cluster.name} did not accept {listed(reasons)}")
