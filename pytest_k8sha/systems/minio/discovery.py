"""Finds MinIO by what its pods run, with or without the operator, and asks which servers belong together."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.pod_access import Route, route_to
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.extension import (
    Inconclusive,
    K8shaError,
    ObjectRef,
    is_being_deleted,
    name_of,
    owner_of,
    value_at,
)
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.systems.minio.client import ALIAS, Client
from pytest_k8sha.systems.minio.layout import Layout

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

DEFAULT_PORT = 9000
# Matches "minio server" and "minio --certs-dir /certs server".
_SERVER_COMMAND = re.compile(r"\bminio\s+(?:-\S+\s+(?:[^-\s]\S*\s+)?)*server\b")
# Captures the port in "--address :9000", "MINIO_ADDRESS=0.0.0.0:9000" or "MINIO_API_PORT_NUMBER=9000".
_ADDRESS = re.compile(
    r"(?:--address[=\s]+|\bMINIO_ADDRESS=)\S*:(\d+)|\bMINIO_API_PORT_NUMBER=(\d+)"
)


def server_container(pod_spec: Object) -> Object | None:
    """Returns the container that runs ``minio server``: by its command, or by its image if that starts the server."""
    for container in pod_spec["containers"]:
        arguments = command_line(container)
        is_minio_image = program_of(container) == "minio"
        image_starts_server = is_minio_image and (not arguments or "server" in arguments)
        if _SERVER_COMMAND.search(" ".join(arguments)) or image_starts_server:
            return dict(container)
    return None


def api_port(container: Object) -> int:
    """Returns the port of a server's S3 API, from its arguments or its environment."""
    variables = [
        f"{variable['name']}={variable.get('value')}" for variable in container.get("env") or []
    ]
    match = _ADDRESS.search(" ".join([*command_line(container), *variables]))
    return int(match[1] or match[2]) if match else DEFAULT_PORT


@dataclass(frozen=True)
class Minio:
    """One deployment: the servers that share their objects. ``pods`` are all MinIO pods of its namespace, and
    ``contact`` is the one that reported the layout."""

    cluster: ConnectedCluster
    namespace: str
    pods: Mapping[str, Object]
    contact: str
    scheme: str
    layout: Layout

    @property
    def ref(self) -> ObjectRef:
        name = owner_of(self.pods[self.contact]).get("name") or self.contact
        return ObjectRef("MinIO", name, self.namespace, api_version="")

    def __str__(self) -> str:
        return str(self.ref)

    def container(self, server: str) -> Object:
        return server_container(self.pods[server]["spec"]) or {}

    def client(self, server: str, address: str = "") -> Client:
        """Returns the client in a server's pod. It connects to ``address``, or else to that server."""
        client = _local_client(self.cluster, self.pods[server], self.scheme)
        if not address:
            return client
        return replace(client, url=f"{self.scheme}://{address}")

    def route(self) -> Route | None:
        """Returns the route to the servers' S3 API through a Service, if there is one."""
        container = self.container(self.contact)
        services = self.cluster.resource("v1", "Service").list(self.namespace)
        return route_to(services, self.pods, self.layout.servers, container, api_port(container))


def discover(
    cluster: ConnectedCluster, namespaces: Collection[str]
) -> tuple[list[Minio], dict[ObjectRef, K8shaError]]:
    """Returns the deployments in the namespaces, or in all but the system namespaces, and the error of each server pod
    that belongs to none of them."""
    deployments = list[Minio]()
    errors = dict[ObjectRef, K8shaError]()
    for namespace, pods in _server_pods(cluster, namespaces).items():
        # One server reports all servers of its deployment, so the others need not be asked.
        assigned = set[str]()
        failed = {}
        for name in sorted(pods):
            if name in assigned:
                continue
            try:
                scheme, layout = _ask(cluster, pods, name)
            except K8shaError as error:
                failed[name] = error
                continue
            deployments.append(Minio(cluster, namespace, pods, name, scheme, layout))
            assigned.update(layout.servers)

        # A server that did not answer may have been reported by a later one.
        for name, failure in failed.items():
            if name not in assigned:
                errors[ObjectRef("Pod", name, namespace)] = failure
    return deployments, errors


def _server_pods(
    cluster: ConnectedCluster, namespaces: Collection[str]
) -> dict[str, dict[str, Object]]:
    """Returns the pods that run a MinIO server, by namespace and name."""
    by_namespace: dict[str, dict[str, Object]] = {}
    for requested in namespaces or [""]:  # "" lists all namespaces
        for pod in cluster.resource("v1", "Pod").list(requested):
            namespace = pod["metadata"]["namespace"]
            is_gone = is_terminated(pod) or is_being_deleted(pod)
            if is_judged(namespace, namespaces) and not is_gone and server_container(pod["spec"]):
                by_namespace.setdefault(namespace, {})[name_of(pod)] = pod
    return by_namespace


def _local_client(cluster: ConnectedCluster, pod: Object, scheme: str) -> Client:
    container = server_container(pod["spec"]) or {}
    url = f"{scheme}://127.0.0.1:{api_port(container)}"
    return Client(cluster, pod["metadata"]["namespace"], name_of(pod), container["name"], url)


def _ask(cluster: ConnectedCluster, pods: Mapping[str, Object], name: str) -> tuple[str, Layout]:
    """Returns the URL scheme of a server and the layout that it reports. The response is not kept or quoted, because
    it includes the server's environment variables."""
    by_ip = {value_at(pod, "status.podIP"): pod_name for pod_name, pod in pods.items()}
    errors = []

    def pod_name(endpoint: str) -> str:
        # The host is the pod's IP address, or a DNS name that starts with the pod's name.
        host = endpoint.rpartition(":")[0].strip("[]")
        return by_ip.get(host) or host.partition(".")[0]

    for scheme in ("http", "https"):
        done = _local_client(cluster, pods[name], scheme).run("admin", "info", "--json", ALIAS)
        try:
            response = json.loads(done.stdout)
            error = response.get("error")
            if error:
                errors.append(str(value_at(error, "cause.message") or error)[:200])
                continue

            info = response["info"]
            # A single server is the pod that was asked, whatever endpoint it reports.
            return scheme, Layout.parse(
                info, pod_name if len(info["servers"]) > 1 else lambda _: name
            )
        except ValueError, KeyError, TypeError:
            errors.append(done.stderr or "the response has an unknown format")

    raise Inconclusive(
        f"`mc admin info` failed over HTTP ({errors[0]}) and over HTTPS ({errors[1]})"
    )
