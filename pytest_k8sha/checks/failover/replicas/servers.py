"""Reads replication and passwords from the containers of databases that have no operator, such as those of charts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase, PasswordRef
from pytest_k8sha.clusters.dependencies.settings import config_map_names, settings
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of, template_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.experiments.databases.discovery import has_server_image

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.engine import Engine
    from pytest_k8sha.models.backups.objects import ClusterObjects

_SOURCE_VARIABLE = re.compile(r"(\w+_)?(MASTER|PRIMARY)_HOST|STANDBY_(HOST|WAL\w+_PREFIX)")


@dataclass(frozen=True)
class ServerSettings:
    """How the images of an engine are configured."""

    engine: Engine
    variables: Mapping[str, tuple[str, ...]]
    """The variables that can hold the password of each account."""
    source_pattern: str
    """Finds the source in a command or a configuration file, as its first group."""
    local_variables: tuple[str, ...] = ()
    """Those of the variables for which a replica can have a password of its own."""

    def read(self, objects: ClusterObjects) -> Iterator[DeclaredDatabase]:
        workloads = [*objects.list("apps", "StatefulSet"), *objects.list("apps", "Deployment")]
        servers = list(filter(self._is_server, workloads))
        for server in servers:
            source = self._source(objects, server)
            is_replica = bool(source) and not _is_local(objects, source, server, servers)

            yield DeclaredDatabase(
                objects.cluster.name,
                self.engine.name,
                server,
                list(self._passwords(pod_spec_of(server))),
                is_replica=is_replica,
                source=source,
                aliases=list(_addresses(objects, server)),
            )

    def _passwords(self, pod: Object) -> Iterator[PasswordRef]:
        for account, variables in self.variables.items():
            for variable in variables:
                for ref in password_refs(pod, variable, account):
                    yield replace(ref, is_local=variable in self.local_variables)

    def _is_server(self, workload: Object) -> bool:
        containers = long_running(pod_spec_of(workload))
        return any(has_server_image(self.engine, container) for container in containers)

    def _source(self, objects: ClusterObjects, server: Object) -> str:
        pod = pod_spec_of(server)
        namespace = server["metadata"]["namespace"]
        config_maps = {}
        for name in set(config_map_names(pod)):
            config_map = objects.cluster.resource("v1", "ConfigMap").find(name, namespace)
            config_maps[namespace, name] = value_at(config_map, "data") or {}

        sources = []
        for _, _, key, text in settings(pod, namespace, config_maps):
            if key.endswith("_REPLICATION_MODE") and text == "master":
                return ""
            if _SOURCE_VARIABLE.fullmatch(key):
                sources.append(text)
            sources += re.findall(self.source_pattern, re.sub(r"(?m)^\s*#.*", "", text))

        # A script that computes the host usually looks for a member of its own StatefulSet.
        return next((source for source in sources if source and "$" not in source), "")


def _services(objects: ClusterObjects, server: Object) -> Iterator[Object]:
    labels = labels_of(template_of(server))
    for service in objects.list("", "Service"):
        is_neighbour = service["metadata"]["namespace"] == server["metadata"]["namespace"]
        if is_neighbour and covers(value_at(service, "spec.selector"), labels):
            yield service


def _addresses(objects: ClusterObjects, server: Object) -> Iterator[str]:
    for service in _services(objects, server):
        yield name_of(service)
        for ingress in value_at(service, "status.loadBalancer.ingress") or ():
            yield ingress.get("ip") or ingress.get("hostname", "")


def _is_local(objects: ClusterObjects, source: str, replica: Object, servers: list[Object]) -> bool:
    """Whether a source is a Service or a pod of one of the ``servers`` in the replica's own cluster."""
    host = source.partition(":")[0]
    if host in {"localhost", "127.0.0.1"}:
        return True

    host = re.sub(r"\.svc(\.cluster\.local\.?)?$", "", host)
    for server in servers:
        namespace = server["metadata"]["namespace"]
        without_pod = re.sub(rf"^{re.escape(name_of(server))}-\d+(\.|$)", "", host)
        services = [name_of(service) for service in _services(objects, server)]
        names = [f"{name}.{namespace}" for name in services]
        if namespace == replica["metadata"]["namespace"]:
            names += ["", *services]
        if without_pod in names:
            return True
    return False


def password_refs(pod: Object, variable: str, account: str) -> Iterator[PasswordRef]:
    """Yields where the containers of a pod spec get a variable, or the file that ``VARIABLE_FILE`` names."""
    for container in all_containers(pod):
        entries = {entry["name"]: entry for entry in container.get("env") or ()}
        path = entries.get(f"{variable}_FILE", {}).get("value")
        if path:
            secret, key = _mounted_key(pod, container, PurePosixPath(path))
            yield PasswordRef(account, secret, key, is_file=True)
        elif variable in entries:
            selector = value_at(entries[variable], "valueFrom.secretKeyRef") or {}
            ref = PasswordRef(account, selector.get("name", ""), selector.get("key", ""))
            yield replace(ref, is_optional=bool(selector.get("optional")))
        else:
            # The last source with the key wins.
            for source in reversed(container.get("envFrom") or ()):
                prefix = source.get("prefix", "")
                if source.get("secretRef") and variable.startswith(prefix):
                    key = variable.removeprefix(prefix)
                    yield PasswordRef(account, source["secretRef"]["name"], key, is_optional=True)


def _mounted_key(pod: Object, container: Object, path: PurePosixPath) -> tuple[str, str]:
    """Returns the Secret and the key of a file; both empty if it is not in a Secret volume."""
    secrets = {volume["name"]: volume.get("secret") for volume in pod.get("volumes") or ()}
    for mount in container.get("volumeMounts") or ():
        secret = secrets.get(mount["name"])
        if secret and path.is_relative_to(mount["mountPath"]):
            inner = str(mount.get("subPath", "") / path.relative_to(mount["mountPath"]))
            keys = {item["path"]: item["key"] for item in secret.get("items") or ()}
            return secret["secretName"], keys.get(inner, inner)
    return "", ""
