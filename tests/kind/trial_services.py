"""A Service with the same name in two clusters, and the requests of a pod to it."""

from __future__ import annotations

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.meshes.callers import Caller, summary
from pytest_k8sha.experiments.meshes.mesh import MeshService, ServiceMesh
from pytest_k8sha.experiments.meshes.testbed import Testbed


def testbed(cluster: Cluster, namespace: str) -> Testbed:
    mesh = ServiceMesh()
    mesh.name = "the network"
    return Testbed(mesh, MeshService(cluster, namespace), 60)


def await_server(caller: Caller, server: str) -> None:
    """Waits until this pod serves ten requests in a row; if ``server`` is empty, until a request gets no response."""
    eventually(
        lambda: caller.send(10),
        what=f"requests go to {server or 'no pod'}",
        timeout=120,
        interval=1,
        accept=lambda replies: {reply.server for reply in replies} == {server},
        describe=summary,
    )


def delete_server(bed: Testbed, version: str) -> None:
    helper_pods.delete(
        bed.service.cluster, [helper_pods.reference(bed.server(version), bed.service.namespace)]
    )
