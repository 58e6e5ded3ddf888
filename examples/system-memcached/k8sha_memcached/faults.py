"""A fault for tests with the impact ``disrupt``: a Memcached has no replicas."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from k8sha_memcached import API_VERSION
from pytest_k8sha.extension import ConnectedCluster, begin_fault, end_fault

SCALE_TO_ZERO = "memcached-scale-to-zero"
"""The name of the fault in journals. It must never change."""


@contextmanager
def scaled_to_zero(cluster: ConnectedCluster, namespace: str, name: str) -> Iterator[None]:
    """Scales a Memcached to zero for the duration of the block. If the run is killed, ``k8sha recover`` restores it."""
    memcacheds = cluster.resource(API_VERSION, "Memcached")
    replicas = memcacheds.get(name, namespace)["spec"]["replicas"]
    fault = {"of": SCALE_TO_ZERO, "namespace": namespace, "name": name, "replicas": replicas}
    entry = begin_fault(cluster, f"Memcached {namespace}/{name}", undo_spec=fault)
    try:
        memcacheds.patch(name, {"spec": {"replicas": 0}}, namespace)
        yield
    finally:
        restore_replicas(cluster, fault)
        end_fault(cluster, entry)


def restore_replicas(cluster: ConnectedCluster, fault: Mapping[str, Any]) -> None:
    """Restores the replica count, unless the Memcached has been deleted or scaled up since."""
    memcacheds = cluster.resource(API_VERSION, "Memcached")
    current = memcacheds.find(fault["name"], fault["namespace"])
    if current and current["spec"]["replicas"] == 0:
        memcacheds.patch(
            fault["name"], {"spec": {"replicas": fault["replicas"]}}, fault["namespace"]
        )
