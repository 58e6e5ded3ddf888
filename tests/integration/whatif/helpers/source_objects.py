"""Builds and creates the objects of a source cluster."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.wait import eventually

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
TIMEOUT = 400.0


def manifest(
    api_version: str, kind: str, path: str, labels: Object | None = None, **fields: Any
) -> Object:
    """``path`` is ``namespace/name``, or the name of a cluster-scoped object."""
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, "labels": labels or {}} | (
        {"namespace": namespace} if namespace else {}
    )
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def app(path: str) -> Object:
    return {"app": path.rpartition("/")[2]}


def node(
    index: int, name: str, labels: Object, cpu: int, dedicated: str = "", version: str = ""
) -> Object:
    """A simulated node with 4 GiB for each CPU. ``index`` chooses its addresses."""
    options = LocalOptions.model_validate(
        {"cpu": str(cpu), "memory": f"{4 * cpu}Gi", "kubernetes": version}
    )
    result = nodes.manifest(index, options, options.version)
    result["metadata"] = {
        "name": name,
        "labels": result["metadata"]["labels"] | {HOST: name} | labels,
    }
    result["spec"]["taints"] = [taint(dedicated)] if dedicated else []
    return result


def taint(pool: str) -> Object:
    """The taint of a dedicated pool, which is also its toleration."""
    return {"key": "dedicated", "value": pool, "effect": "NoSchedule"}


def container(name: str, cpu: str = "100m", memory: str = "128Mi") -> Object:
    """It meets the restricted Pod Security Standard."""
    return {
        "name": name,
        "image": f"registry.invalid/{name}:1.4.2",
        "resources": {"requests": {"cpu": cpu, "memory": memory}, "limits": {"memory": memory}},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "runAsNonRoot": True,
            "runAsUser": 1000,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }


def workload(kind: str, path: str, pod: Object, **spec: Any) -> Object:
    template = {"metadata": {"labels": app(path)}, "spec": pod}
    spec |= {"selector": {"matchLabels": app(path)}, "template": template}
    return manifest("apps/v1", kind, path, app(path), spec=spec)


def spread(path: str, key: str, **fields: Any) -> Object:
    selector = {"labelSelector": {"matchLabels": app(path)}}
    return {
        "maxSkew": 1,
        "topologyKey": key,
        "whenUnsatisfiable": "DoNotSchedule",
        **selector,
        **fields,
    }


def affinity(rule: str, path: str, key: str) -> Object:
    return {rule: {REQUIRED: [{"topologyKey": key, "labelSelector": {"matchLabels": app(path)}}]}}


def node_terms(key: str, *values: str) -> Object:
    return {
        "nodeSelectorTerms": [
            {"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}
        ]
    }


def budget(path: str, selector: Object | None = None, **spec: Any) -> Object:
    spec["selector"] = {"matchLabels": selector or app(path)}
    return manifest("policy/v1", "PodDisruptionBudget", path, spec=spec)


def service(path: str, port: int = 8080, **spec: Any) -> Object:
    return manifest(
        "v1", "Service", path, spec={"selector": app(path), "ports": [{"port": port}], **spec}
    )


def claim_template() -> Object:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disk",
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {"metadata": {"name": "data"}, "spec": spec}


def volume(claim: str, key: str, value: str, source: Object | None = None) -> list[Object]:
    """A volume that only the nodes with this label can use, and its claim."""
    name, (namespace, claim_name) = claim.replace("/", "-"), claim.split("/")
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disk",
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": namespace, "name": claim_name},
        "nodeAffinity": {"required": node_terms(key, value)},
        **(source or {"csi": {"driver": "ebs.csi.aws.com", "volumeHandle": name}}),
    }
    return [
        manifest("v1", "PersistentVolume", name, spec=spec),
        manifest(
            "v1",
            "PersistentVolumeClaim",
            claim,
            spec=claim_template()["spec"] | {"volumeName": name},
        ),
    ]


def owned_by(owner: Object, obj: Object) -> Object:
    reference = {
        key: (owner | owner["metadata"])[key] for key in ("apiVersion", "kind", "name", "uid")
    }
    return obj | {
        "metadata": obj["metadata"] | {"ownerReferences": [reference | {"controller": True}]}
    }


def create(client: Client, objects: Iterable[Object]) -> list[Object]:
    """Creates the objects without the labels of a run, so that checks take them for the user's. Waits until a new
    namespace or kind can be used."""
    return [_create(client, obj) for obj in objects]


def _create(client: Client, obj: Object) -> Object:
    kind, name = obj["kind"], obj["metadata"]["name"]
    path = client.resource(obj["apiVersion"], kind).kind.path(obj["metadata"].get("namespace", ""))
    created: Object = client.request("POST", path, body=json.dumps(obj).encode(), timeout=TIMEOUT)

    def is_served() -> bool:
        client.discovery.forget()
        return any(served.qualified == name for served in client.discovery.preferred)

    if kind == "Namespace":
        eventually(lambda: client.get(f"{path}/{name}/serviceaccounts/default"), timeout=TIMEOUT)
    elif kind == "ResourceQuota":
        eventually(lambda: client.get(f"{path}/{name}")["status"].get("used"), timeout=TIMEOUT)
    elif kind == "CustomResourceDefinition":
        eventually(is_served, what=f"{name} is served", timeout=TIMEOUT)
    return created


def create_nodes(client: Client, objects: Iterable[Object]) -> None:
    names = {obj["metadata"]["name"] for obj in create(client, objects)}
    eventually(
        lambda: names <= {*nodes.Nodes(client).ready()},
        what="the nodes accept pods",
        timeout=TIMEOUT,
    )
