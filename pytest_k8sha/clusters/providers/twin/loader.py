"""Loads a snapshot into a new local cluster."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.etcd import Etcd
from pytest_k8sha.clusters.kube.objects import condition, name_of, value_at
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import APISERVER, CONTROLLER_MANAGER, KWOK, SCHEDULER
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import comparison, controllers, gaps, origin, revisions
from pytest_k8sha.clusters.providers.twin.adaptation import Adaptation
from pytest_k8sha.clusters.providers.twin.resources import API_SERVICES, DEFINITIONS, NOT_COPIED, REVISIONS, is_built_in
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.errors import StartFailed
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot

_CLIENTS = (KWOK, SCHEDULER, CONTROLLER_MANAGER)
_LEASES = "leases.coordination.k8s.io"
_UNDECODABLE = re.compile(r"failed to list [^\n]*(cannot unmarshal|quantities must|parsing time|illegal base64)[^;\n]*")


def load(state: ClusterState, snapshot: ClusterSnapshot) -> tuple[ClusterSnapshot, list[str]]:
    """Returns the part of the snapshot that was loaded, and how the cluster differs from it after its controllers have
    run."""
    provider, timeout = LocalProvider(), state.options["start_timeout"]
    client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
    store, faults = Store(Etcd(provider.etcd(state), Impact.DISRUPT)), provider.faults(state)
    snapshot, own_nodes = _loadable(snapshot, client), client.resource("v1", "Node").list()
    for component in (*_CLIENTS, APISERVER):
        faults.kill(component)
    store.delete("nodes", own_nodes)
    store.delete(_LEASES, ({"metadata": {"name": name_of(n), "namespace": "kube-node-lease"}} for n in own_nodes))
    store.put(_LEASES, [controllers.ORPHAN])
    adaptation = Adaptation(snapshot, state.options["toleration"])
    for resource in snapshot.objects:
        objects = adaptation.objects(resource)
        store.put(resource, map(controllers.unobserved, objects) if resource in controllers.WORKLOADS else objects)
    faults.start(APISERVER)
    log = provider.logs(state)[f"{APISERVER}-0"]
    eventually(lambda: _serves(client, snapshot, log), what="the copy is ready", timeout=timeout, interval=0.03)
    eventually(
        lambda: store.put(REVISIONS, revisions.reencoded(snapshot, client)),
        what="the copy lists its workloads",
        timeout=timeout,
        accept=lambda _: True,
    )
    for component in _CLIENTS:
        faults.start(component)
    pending = controllers.wait(snapshot, client, timeout)
    differences = comparison.differences(snapshot, client, timeout)
    if pending:
        differences.append(f"not reconciled: {gaps.listed(pending)}")
    snapshot.notes += [f"The copy differs from the source: {difference}." for difference in differences]
    store.put("namespaces", [origin.recorded(client.resource("v1", "Namespace").get(origin.NAMESPACE), snapshot)])
    return snapshot, differences


def _serves(client: Client, snapshot: ClusterSnapshot, log: Path) -> bool:
    if error := _UNDECODABLE.search(log.read_text(errors="replace")):
        raise StartFailed(f"the snapshot has an invalid object ({error[0][:300]})", remedy="take a new snapshot")
    client.get("/readyz")
    client.discovery.forget()
    served = {(kind.qualified, kind.api_version) for kind in client.discovery.kinds}
    return all((resource, items[0]["apiVersion"]) in served for resource, items in snapshot.objects.items() if items)


def _loadable(snapshot: ClusterSnapshot, client: Client) -> ClusterSnapshot:
    """Moves the resources that the cluster cannot serve to ``unread``, and adds missing namespaces."""
    served = {(k.qualified, k.api_version, k.kind, k.namespaced) for k in client.discovery.kinds if "watch" in k.verbs}
    for definition in snapshot[DEFINITIONS]:
        name, spec = name_of(definition), definition["spec"]
        if not is_built_in(name) and condition(definition, "Established").get("status") != "False":
            versions = (f"{spec['group']}/{version['name']}" for version in spec["versions"] if version.get("served"))
            served |= {(name, version, spec["names"]["kind"], spec["scope"] == "Namespaced") for version in versions}
    result = replace(snapshot, objects={}, unread=dict(snapshot.unread), notes=list(snapshot.notes))
    for resource, objects in snapshot.objects.items():
        types = {(resource, obj["apiVersion"], obj["kind"], bool(obj["metadata"].get("namespace"))) for obj in objects}
        if resource == API_SERVICES:  # one that is unavailable would block the deletion of every namespace
            if any(value_at(obj, "spec.service") for obj in objects):
                result.unread[resource] = "a copy has no aggregated APIs"
                result.notes += gaps.aggregated_apis(snapshot)
        elif not types <= served:
            result.unread[resource] = f"the copy does not serve them as {objects[0]['apiVersion']}"
        elif resource not in NOT_COPIED:
            result.objects[resource] = objects
    used = {obj["metadata"].get("namespace") for objects in result.objects.values() for obj in objects}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "spec": {"finalizers": ["kubernetes"]}}
    missing = sorted(used - {None, "", *map(name_of, result["namespaces"])})
    result.objects["namespaces"] = [*result["namespaces"], *({**namespace, "metadata": {"name": n}} for n in missing)]
    return result
