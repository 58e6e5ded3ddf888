"""Runs real pods in a tenant, as its users would, and inspects them from the inside.

The probe image (agnhost) has no shell. Files are read with its ``mounttest`` command and text is printed with
``entrypoint-tester``, both through ``exec`` in the running container.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import helper_pods, pod_ids
from pytest_k8sha.clusters.helper_pods import create as create
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.connections.probing.agnhost import Agent
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    ANSWERS,
    SECURITY,
    START_DEADLINE,
    cannot_start,
)
from pytest_k8sha.experiments.connections.probing.probe_pods import ensure_image as ensure_image
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.tenants import pod_variants

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.models.tenants.tenant import Tenant

    Manifest = dict[str, Any]

REQUEST_TIMEOUT = 10.0
"""The timeout in seconds for one request to a pod's server."""

PORT = 8080
"""Where ``netexec`` serves HTTP."""

SERVE = ("netexec", f"--http-port={PORT}", "--udp-port=-1")
"""The arguments for an echo server."""

RESOURCES: Mapping[str, Any] = {
    "requests": {"cpu": "20m", "memory": "32Mi"},
    "limits": {"cpu": "200m", "memory": "128Mi"},
}

PROGRAMS = ("agnhost", "/agnhost")
"""The locations of the agnhost binary: on the PATH or, in the published image, in the root directory."""


def pod(
    tenant: Tenant,
    image: str,
    args: Sequence[str] = ("pause",),
    *,
    container: Mapping[str, Any] | None = None,
    node: str = "",
    **spec: Any,
) -> Manifest:
    """Returns a compliant pod with the probe image. ``container`` is merged into its container. ``node`` is the node
    that it must be scheduled on."""
    main_container = {
        "name": "main",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "args": list(args),
        "securityContext": copy.deepcopy(SECURITY),
        "resources": copy.deepcopy(RESOURCES),
        **(container or {}),
    }
    if node:
        spec["nodeSelector"] = {HOSTNAME: node}

    manifest = pod_variants.pod(tenant, name=nonce("run"), containers=[main_container], **spec)
    manifest["spec"] = pod_ids.admissible(manifest["spec"], tenant.cluster)
    return manifest


def await_ready(
    cluster: ConnectedCluster, pods: Sequence[Manifest], timeout: float = START_DEADLINE
) -> list[Manifest]:
    """Returns the pods once all are ready. Raises `NotEvaluated`, naming the image, if one cannot start."""

    def not_ready(_: WaitTimeout, latest: list[Manifest]) -> NotEvaluated:
        waiting = [f"{name_of(pod)} ({_image(pod)}: {helper_pods.explain(pod)})" for pod in latest]
        return NotEvaluated(f"pods of the probe image were not ready: {'; '.join(waiting)}")

    return helper_pods.wait_for(
        cluster,
        pods,
        what="the pods are ready",
        timeout=timeout,
        start_error=lambda pod, reason: cannot_start(_image(pod), reason),
        timeout_error=not_ready,
    )


def _image(pod: Manifest) -> str:
    return str(pod["spec"]["containers"][0]["image"])


remove = helper_pods.delete


@contextmanager
def running(cluster: ConnectedCluster, manifests: Sequence[Manifest]) -> Iterator[list[Manifest]]:
    """Creates the pods as the administrator, yields them when all are ready, and deletes them."""
    with helper_pods.created(cluster, manifests) as pods:
        yield await_ready(cluster, pods)


@contextmanager
def serving(cluster: ConnectedCluster, manifests: Sequence[Manifest]) -> Iterator[list[Manifest]]:
    """Like `running`, for pods that run `SERVE`: waits until every server responds, or raises `Inconclusive`."""
    with running(cluster, manifests) as pods:
        parallel_map(lambda pod: _await_answer(cluster, pod), pods, workers=len(pods) or 1)
        yield pods


def _await_answer(cluster: ConnectedCluster, pod: Manifest) -> None:
    def problem() -> str:
        (lane,) = agent(cluster, pod).batch(["/hostname"], REQUEST_TIMEOUT)
        if lane.status == 200:
            return ""
        return lane.problem or f"HTTP status {lane.status}"

    try:
        eventually(
            problem,
            what="the server responds",
            timeout=ANSWERS,
            interval=0.1,
            accept=lambda text: not text,
        )
    except WaitTimeout as error:
        raise Inconclusive(f"the server in pod {name_of(pod)} does not respond: {error}") from error


def agent(cluster: ConnectedCluster, pod: Manifest) -> Agent:
    """The agent in a pod that runs `SERVE`."""
    return Agent(cluster.client, Pod.of(pod, Namespace(pod["metadata"]["namespace"])), PORT)


def call(client: Client, pod: Manifest, *arguments: str, container: str = "") -> ExecResult:
    """Runs agnhost in the running ``container`` (default: the only one). Raises `ApiError` and `TransportError`, and
    `Inconclusive` if the binary is missing."""
    meta = pod["metadata"]
    missing: ApiError | None = None
    for program in PROGRAMS:
        try:
            result = execute(
                client, meta["name"], meta["namespace"], [program, *arguments], container=container
            )
        except ApiError as error:
            is_missing = (
                "executable file not found" in error.message
                or "no such file or directory" in error.message
            )
            if error.status == 500 and is_missing:
                missing = error
                continue

            _raise_if_ended(client, pod, error)
            raise

        # These exit codes mean that the program cannot be executed, or was not found.
        if result.code not in {126, 127}:
            return result

    if missing:  # a container that is exiting also reports missing files
        _raise_if_ended(client, pod, missing)

    raise Inconclusive(
        f"the probe image has no executable {' or '.join(PROGRAMS)}",
        value=pod["spec"]["containers"][0],
    )


def _raise_if_ended(client: Client, pod: Manifest, error: ApiError | None = None) -> None:
    """Raises `NotEvaluated` if the container has exited. One that exits immediately is briefly ready."""
    if error and error.status == 403:
        return

    meta = pod["metadata"]
    current = client.resource("v1", "Pod").get(meta["name"], meta["namespace"])
    for status in current["status"]["containerStatuses"]:
        ended = {**(status.get("lastState") or {}), **(status.get("state") or {})}.get("terminated")
        if ended:
            raise cannot_start(_image(pod), f"it ends with code {ended['exitCode']}") from error


def read(client: Client, pod: Manifest, path: str) -> str | None:
    """Returns the content of a file in the running container, or None if it does not exist. Raises the same errors as
    `call`, and `Inconclusive` if the file is unreadable."""
    result = call(client, pod, "mounttest", f"--file_content={path}")
    head = f'content of file "{path}": '
    if result.code == 0 and head in result.stdout:
        return result.stdout.partition(head)[2].removesuffix("\n")
    if "no such file or directory" in result.stdout:
        return None

    _raise_if_ended(client, pod)
    # Omit the output from the error: it may contain a secret.
    raise Inconclusive(f"{path} in {name_of(pod)} could not be read (exit code {result.code})")


def events(cluster: ConnectedCluster, pod: Manifest) -> list[Manifest]:
    """Returns the events of this pod instance."""
    meta = pod["metadata"]
    return cluster.resource("v1", "Event").list(
        meta["namespace"], fields=f"involvedObject.uid={meta['uid']}"
    )
