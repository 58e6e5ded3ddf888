"""A stand-in cluster with the tenants shop and bank, for the evaluation of the policies of add-ons."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import yaml

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object, group_of
from pytest_k8sha.models.network import tenant_connections
from tests.unit.uncached import uncached

if TYPE_CHECKING:
    from collections.abc import Sequence

CLOSED, UNKNOWN, EVERY_PORT = "closed", "not evaluated", "every port"
ADDRESSES = {"shop": "10.1.0.1", "bank": "10.2.0.1"}


def resource(kind: str, path: str, spec: str | Object = "{}", **metadata: Any) -> Object:
    """``kind`` is ``Kind.group``, ``path`` is ``namespace/name`` or ``name``, and ``spec`` may be YAML."""
    name, _, group = kind.partition(".")
    namespace, _, own_name = path.rpartition("/")
    return {
        "apiVersion": f"{group}/v1".lstrip("/"),
        "kind": name,
        "metadata": {
            "name": own_name,
            **({"namespace": namespace} if namespace else {}),
            **metadata,
        },
        "spec": yaml.safe_load(spec) if isinstance(spec, str) else spec,
    }


def network_policy(namespace: str, spec: str = "{podSelector: {}}") -> Object:
    return resource("NetworkPolicy.networking.k8s.io", f"{namespace}/plain", spec)


def config_map(path: str, data: Object) -> Object:
    return {**resource("ConfigMap", path), "data": data}


def pod(path: str, *sidecars: str, ports: Sequence[Object] = (), **metadata: Any) -> Object:
    """The pod's name is also its service account and its label ``app``."""
    namespace, _, name = path.partition("/")
    main = {"name": "main", "ports": [{"name": "sql", "containerPort": 5432}, *ports]}
    spec = {
        "serviceAccountName": name,
        "containers": [main, *({"name": sidecar} for sidecar in sidecars)],
    }
    return {
        **resource("Pod", path, spec, labels={"app": name}, **metadata),
        "status": {"podIP": ADDRESSES[namespace]},
    }


def connections(
    *objects: Object, forbidden: str = "", **expects: Any
) -> tenant_connections.TenantConnections:
    """The pods shop/web and bank/ledger exist unless ``objects`` has a pod in their namespace."""
    occupied = {obj["metadata"]["namespace"] for obj in objects if obj["kind"] == "Pod"}
    stored = [
        *objects,
        *(pod(path) for path in ("shop/web", "bank/ledger") if path[:4] not in occupied),
    ]
    stored += [
        resource("Namespace", n, labels={"kubernetes.io/metadata.name": n, "team": n})
        for n in ADDRESSES
    ]

    def client(version: str, kind: str) -> Any:
        def listed(namespace: str = "", fields: str = "", labels: str = "") -> list[Object]:
            if kind == forbidden:
                raise ApiError(403, method="GET", path="/", message="forbidden")
            return [
                obj
                for obj in stored
                if (obj["apiVersion"], obj["kind"]) == (version, kind)
                and namespace in {"", obj["metadata"].get("namespace")}
                and fields in {"", f"metadata.name={obj['metadata']['name']}"}
                and labels in {"", *obj["metadata"].get("labels", ())}
            ]

        return SimpleNamespace(list=listed)

    served = dict.fromkeys(
        (group_of(obj), obj["apiVersion"].split("/")[-1], obj["kind"]) for obj in stored
    )
    kinds = [
        Kind(group, v, kind, kind.lower(), True, frozenset({"list"})) for group, v, kind in served
    ]
    discovery = SimpleNamespace(discovery=SimpleNamespace(unavailable={}))
    expected = SimpleNamespace(**{"labels": {}, "visitors": [], **expects})
    tenants: Any = [
        SimpleNamespace(name=n, namespaces=[n], expects=expected, people=list) for n in ADDRESSES
    ]
    return tenant_connections.read(
        uncached(SimpleNamespace(resource=client, kinds=kinds, client=discovery)), tenants
    )


def rows(*objects: Object, **options: Any) -> list[Object]:
    return connections(*objects, **options).table("shop", "bank")


def answer(*objects: Object, **options: Any) -> str:
    """Returns the ports of the bank that the shop reaches, with the new pod that it needs for that, if any."""
    texts = []
    for row in rows(*objects, **options):
        new_pod = (
            row["pods"].removeprefix("any new pod of shop") if row["pods"].startswith("any") else ""
        )
        texts.append(row["port"] + new_pod if row["observed"] == "open" else row["observed"])
    return " | ".join(texts)
