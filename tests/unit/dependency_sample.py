"""Objects for the tests of the dependency map. Each takes a name of the form ``namespace/name``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object


def manifest(api_version: str, kind: str, path: str, **fields: Any) -> Object:
    namespace, name = path.split("/")
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        **fields,
    }


def service(path: str, *ports: int, **spec: Any) -> Object:
    """It selects the Deployment of the same name. Its ports lead to 10000 above them, unless it is headless."""
    offset = 0 if spec.get("clusterIP") == "None" else 10_000
    listed = [{"name": f"p{port}", "port": port, "targetPort": port + offset} for port in ports]
    return manifest(
        "v1",
        "Service",
        path,
        spec={"selector": {"app": path.split("/")[1]}, "ports": listed, **spec},
    )


def deployment(
    path: str, env: Mapping[str, str] | None = None, *, args: Sequence[str] = (), mounts: str = ""
) -> Object:
    labels = {"app": path.split("/")[1]}
    variables = [{"name": name, "value": value} for name, value in (env or {}).items()]
    container = {"name": "app", "image": "example.com/app:1", "env": variables, "args": [*args]}
    pod: Object = {"containers": [container]}
    if mounts:
        container["volumeMounts"] = [{"name": "files", "mountPath": "/etc/app"}]
        pod["volumes"] = [{"name": "files", "configMap": {"name": mounts}}]
    template = {"metadata": {"labels": labels}, "spec": pod}
    return manifest(
        "apps/v1",
        "Deployment",
        path,
        spec={"selector": {"matchLabels": labels}, "template": template},
    )


def config_map(path: str, data: Mapping[str, str]) -> Object:
    return manifest("v1", "ConfigMap", path, data=dict(data))


def ingress(path: str, host: str, backend: str, port: int = 80) -> Object:
    target = {"service": {"name": backend, "port": {"name": f"p{port}"}}}
    rule = {
        "host": host,
        "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": target}]},
    }
    return manifest("networking.k8s.io/v1", "Ingress", path, spec={"rules": [rule]})
