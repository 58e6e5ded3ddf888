"""Keeps a container stopped, using only the Kubernetes API.

A deleted pod is back in seconds, which is too short to test a quorum. This fault gives the container an image name that
is not valid. The kubelet stops the container and cannot start it again, and contacts no registry. The pod keeps its
name, node and volumes, and its controller does not replace it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import STOPPED_CONTAINER
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

SUFFIX = "@stopped-by-k8sha"
"""Makes an image name invalid. The registry stays the same, for admission policies that check it."""

STOP_TIMEOUT = 60.0
"""Seconds for the kubelet to report a stopped container, in addition to the pod's grace period."""


@contextmanager
def stopped(cluster: ConnectedCluster, pod: Object, container: str) -> Iterator[Fault]:
    """Stops a container during the block, and yields the time of the fault. Does not wait for its restart.

    The caller holds the `ClusterLock`. Raises `Inconclusive` if the container might come back with another image, does
    not stop, or is running again at the end of the block.
    """
    require_same_image(pod, container)

    name = name_of(pod)
    namespace = pod["metadata"]["namespace"]
    pods = cluster.resource("v1", "Pod")
    description = f"container {container} of pod {namespace}/{name}"

    def is_stopped() -> bool:
        statuses = container_statuses(pods.get(name, namespace))
        return any(
            status["name"] == container and "running" not in status["state"] for status in statuses
        )

    entry = journal(cluster, pod, container)
    try:
        fault = Fault(f"{name} is stopped", clock.now())
        break_images(cluster, pod, [container])
        timeout = STOP_TIMEOUT + pod["spec"].get("terminationGracePeriodSeconds", 30)
        try:
            eventually(
                is_stopped,
                what=f"{description} has stopped",
                timeout=timeout,
                interval=0.25,
                growth=1.0,
            )
        except WaitTimeout as error:
            raise Inconclusive(f"{description} did not stop within {timeout:g} s") from error

        fault.end = clock.now()
        yield fault
        if not is_stopped():
            raise Inconclusive(f"{description} was started again before the trial ended")
    finally:
        restore_images(cluster, pod, [container])
        undo.end(cluster, entry)


def require_same_image(pod: Object, container: str) -> None:
    """Raises `Inconclusive` if the restart would pull a tag that may have moved.

    That would upgrade one member of a replicated program, and perhaps migrate its data.
    """
    spec = next(spec for spec in pod["spec"]["containers"] if spec["name"] == container)
    if spec.get("imagePullPolicy") == "Always" and not image_of(spec).is_pinned:
        raise Inconclusive(
            f"container {container} of pod {name_of(pod)} was not stopped, because it has imagePullPolicy: Always "
            "and no fixed version, so it might restart with a newer image",
            value=spec["image"],
            remedy="name the running version or its digest in the image",
        )


def journal(cluster: ConnectedCluster, pod: Object, container: str) -> int:
    """Journals that a container is about to be stopped, and returns the entry for `undo.end`."""
    name = name_of(pod)
    namespace = pod["metadata"]["namespace"]
    details = {"of": STOPPED_CONTAINER, "namespace": namespace, "pod": name, "container": container}
    return undo.begin(
        cluster, f"container {container} of pod {namespace}/{name}", undo_spec=details
    )


def break_images(cluster: ConnectedCluster, pod: Object, containers: Collection[str]) -> None:
    """Gives the containers invalid image names. Fails if the pod or an image has changed since ``pod`` was read."""
    _set_suffix(cluster, pod, containers, SUFFIX)


def restore_images(cluster: ConnectedCluster, pod: Object, containers: Collection[str]) -> None:
    """Undoes `break_images`. Idempotent; a replaced pod is not changed."""

    def restore() -> bool:
        current = cluster.resource("v1", "Pod").find(name_of(pod), pod["metadata"]["namespace"])
        if current:
            _set_suffix(cluster, current, containers, "")
        return True

    eventually(restore, what=f"the images of pod {name_of(pod)} are restored")


def restart(cluster: ConnectedCluster, details: Mapping[str, Any]) -> None:
    """Undoes an entry of the `journal`."""
    pod = {"metadata": {"name": details["pod"], "namespace": details["namespace"]}}
    restore_images(cluster, pod, [details["container"]])


def _set_suffix(
    cluster: ConnectedCluster, pod: Object, containers: Collection[str], suffix: str
) -> None:
    operations = []
    for index, spec in enumerate(pod["spec"]["containers"]):
        image = spec["image"].removesuffix(SUFFIX) + suffix
        path = f"/spec/containers/{index}/image"
        if spec["name"] in containers and image != spec["image"]:
            operations += [
                {"op": "test", "path": path, "value": spec["image"]},
                {"op": "replace", "path": path, "value": image},
            ]

    if operations:
        meta = pod["metadata"]
        operations.insert(0, {"op": "test", "path": "/metadata/uid", "value": meta["uid"]})
        cluster.resource("v1", "Pod").patch(
            meta["name"], operations, meta["namespace"], content_type="application/json-patch+json"
        )
