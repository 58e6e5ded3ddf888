"""The checks of Memcached resources. They run on a cluster and in ``k8sha lint``."""

from collections.abc import Iterator

from k8sha_memcached import API_VERSION
from pytest_k8sha.extension import Cause, Object, Problem, resource_check


@resource_check(
    "AVL-MEM-001",
    "Every Memcached has at least two replicas",
    api_version=API_VERSION,
    kind="Memcached",
    severity="high",
    why="When the only replica restarts, every request goes to the database.",
    remedy="Set spec.replicas to 2 or more.",
    causes=[Cause("memcached-not-redundant", "maintenance", "{object} {is|are} not redundant")],
)
def check_replicas(memcached: Object) -> Iterator[Problem]:
    replicas = memcached.get("spec", {}).get("replicas", 1)
    if replicas < 2:
        patch = {"spec": {"replicas": 2}} if replicas else None  # scaling to zero is deliberate
        yield Problem(
            f"spec.replicas is {replicas}", code="few-replicas", field="spec.replicas", patch=patch
        )


CHECKS = [check_replicas]
