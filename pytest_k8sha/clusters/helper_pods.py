"""The life cycle of the pods that checks run: create them, wait for them, explain why they do not start, delete them.

The client's guard labels each pod and records it in the journal before it is created, so the end of the run, or
``k8sha recover``, deletes any pod that is left behind.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError, WaitTimeout
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.kubernetes.pod_diagnosis import Cause, Diagnosis
from pytest_k8sha.core.kubernetes.pod_status import (
    container_statuses,
)
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

    StartError = Callable[[Object, str], K8shaError]
    """Builds the error for a pod that cannot start, from the pod and the reason."""

    TimeoutFailure = Callable[[WaitTimeout, list[Object]], K8shaError]
    """Builds the error for a wait that timed out, from the timeout and all pods as they were last read."""


def create(client: Client, manifest: Object) -> Object:
    """Creates a pod as ``client``, in the namespace of its manifest. Raises `ApiError` if it is denied."""
    return client.resource("v1", "Pod").create(manifest)


def delete(cluster: ConnectedCluster, pods: Iterable[Object]) -> None:
    """Deletes the pods immediately, ignoring those that no longer exist."""
    for pod in pods:
        cluster.resource("v1", "Pod").delete(*_location(pod), grace=0, missing_ok=True)


@contextmanager
def created(
    cluster: ConnectedCluster,
    manifests: Iterable[Object],
    namespace: str = "",
    *,
    client: Client | None = None,
) -> Iterator[list[Object]]:
    """Creates the pods as ``client`` (default: the administrator), and deletes them after the block. ``namespace``
    defaults to that of each manifest. If a pod is denied, deletes the earlier ones and raises `ApiError`."""
    resource = (client or cluster).resource("v1", "Pod")
    pods: list[Object] = []
    try:
        for manifest in manifests:
            pods.append(resource.create(manifest, namespace))
        yield pods
    finally:
        delete(cluster, pods)


def reference(name: str, namespace: str) -> Object:
    """Returns an object that identifies a pod to the other functions of this module."""
    return {"metadata": {"name": name, "namespace": namespace}}


def refresh(cluster: ConnectedCluster, pod: Object) -> Object:
    """Returns the current state of a pod. Raises `ApiError` if it no longer exists."""
    return cluster.resource("v1", "Pod").get(*_location(pod))


def surviving(cluster: ConnectedCluster, pod: Object) -> Object | None:
    """Returns the current state of a pod; None if it was deleted or replaced, or is being deleted."""
    current = cluster.resource("v1", "Pod").find(*_location(pod))
    if (
        current is None
        or current["metadata"]["uid"] != pod["metadata"]["uid"]
        or is_being_deleted(current)
    ):
        return None
    return current


def _location(pod: Object) -> tuple[str, str]:
    return name_of(pod), pod["metadata"]["namespace"]


def wait_for(
    cluster: ConnectedCluster,
    pods: Sequence[Object],
    *,
    what: str,
    timeout: float,
    until: Callable[[Object], bool] = is_ready,
    start_error: StartError | None = None,
    timeout_error: TimeoutFailure | None = None,
    interval: float = 0.1,
    growth: float = 1.5,
) -> list[Object]:
    """Returns the pods, in the same order, once ``until`` has been true for each. Such a pod is not read again.

    With ``start_error``, a pod that cannot start ends the wait with that error, and so does one whose image is still
    not pulled at the deadline. Any other timeout raises ``timeout_error``, or else a `WaitTimeout` that explains each
    pending pod. The other arguments, and the errors that are retried, are those of `eventually`.
    """
    latest: dict[int, Object] = {}

    def read() -> list[Object]:
        for index, pod in enumerate(pods):
            if index not in latest or not until(latest[index]):
                latest[index] = refresh(cluster, pod)
        return list(latest.values())

    timing = {"what": what, "timeout": timeout, "interval": interval, "growth": growth}
    return _wait(read, len(pods), until, start_error, timeout_error, **timing)


def wait_for_selected(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    selector: str,
    *,
    count: int,
    **options: Any,
) -> list[Object]:
    """Like `wait_for`, for the pods that match a label selector. Returns the ready ones once there are ``count``."""
    resource = cluster.resource("v1", "Pod")

    def read() -> list[Object]:
        return [
            pod for namespace in namespaces for pod in resource.list(namespace, labels=selector)
        ]

    return _wait(read, count, is_ready, **options)


def _wait(
    read: Callable[[], list[Object]],
    count: int,
    until: Callable[[Object], bool],
    start_error: StartError | None = None,
    timeout_error: TimeoutFailure | None = None,
    **timing: Any,
) -> list[Object]:
    latest: list[Object] = []

    def poll() -> list[Object]:
        latest[:] = read()
        for pod in latest:
            if start_error and (reason := start_failure(pod)):
                raise start_error(pod, reason)
        return [pod for pod in latest if until(pod)]

    def describe(_: object) -> str:
        return ", ".join(f"pod {name_of(pod)} ({explain(pod)})" for pod in latest if not until(pod))

    try:
        return eventually(poll, accept=lambda done: len(done) >= count, describe=describe, **timing)
    except WaitTimeout as error:
        for pod in latest:
            if start_error and (reason := _image_error(pod)):
                raise start_error(pod, reason) from error

        if timeout_error:
            raise timeout_error(error, latest) from error
        raise


def start_failure(pod: Object) -> str:
    """Returns the kubelet's reason why the pod cannot start; empty while it still may."""
    for failure in _container_failures(pod):
        # A helper depends on no other pod, so waiting does not end its crashes.
        keeps_failing = failure.reason in {"CrashLoopBackOff", "CreateContainerError"}
        if keeps_failing or (failure.cause is Cause.IMAGE and failure.timeout == 0):
            return _describe(failure)
    return ""


def _image_error(pod: Object) -> str:
    """Returns the kubelet's reason why the pod has no image so far; empty if no pull has failed."""
    for failure in _container_failures(pod):
        if failure.cause is Cause.IMAGE:
            return _describe(failure)
    return ""


def _container_failures(pod: Object) -> Iterator[Diagnosis]:
    failures = (pod_diagnosis.of_container(pod, status) for status in container_statuses(pod))
    return filter(None, failures)


def explain(pod: Object) -> str:
    """Returns why a pod is not ready, without its name."""
    return _describe(pod_diagnosis.diagnose(pod))


def _describe(diagnosis: Diagnosis) -> str:
    return ": ".join(filter(None, [diagnosis.reason, diagnosis.own_message]))
