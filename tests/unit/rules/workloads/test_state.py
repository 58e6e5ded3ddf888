"""Which workloads keep data, and that no advice adds replicas to them."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.rules.workloads import state
from pytest_k8sha.rules.workloads.workload import Workload

CLAIM = {"persistentVolumeClaim": {"claimName": "files"}}


def running(
    image: str, *ports: int, volume: dict[str, Any] | None = None, path: str = "/data", **fields: Any
) -> Workload:
    container = {"name": "main", "image": image, "ports": [{"containerPort": port} for port in ports], **fields}
    pod: dict[str, Any] = {"containers": [container]}
    if volume:
        container["volumeMounts"], pod["volumes"] = [{"name": "v", "mountPath": path}], [{"name": "v", **volume}]
    metadata = {"name": "web", "namespace": "shop"}
    return Workload({"kind": "Deployment", "metadata": metadata, "spec": {"template": {"spec": pod}}})


@pytest.mark.parametrize(
    ("workload", "database", "data"),
    [
        (running("redis:alpine", 6379), True, True),
        (running("redis:7"), True, True),
        (running("mirror.example:5000/team/store@sha256:0", 5432, volume=CLAIM), True, True),
        (running("quay.io/minio/minio:1", 9000, volume=CLAIM), True, True),
        (running("haproxy:3", 6379, volume={"emptyDir": {}}), False, False),
        (running("pgbouncer:1", 5432), False, False),
        (running("redis_exporter:1", 9121), False, False),
        (running("postgres-operator:1"), False, False),
        (running("postgres:17", command=["psql"]), False, False),
        (running("strimzi/kafka:4", 8083), False, False),
        (running("prometheus:3", 9090, volume=CLAIM), False, True),
        (running("grafana:13", 3000, volume={"emptyDir": {}}, path="/var/lib/grafana"), False, True),
        (running("web:1", 8080, volume={"emptyDir": {}}, path="/tmp"), False, False),  # noqa: S108
        (running("web:1", 8080, volume={"emptyDir": {}}, path="/var/lib/web/cache"), False, False),
        (running("web:1", 8080, volume={"persistentVolumeClaim": {"claimName": "a", "readOnly": True}}), False, False),
    ],
)
def test_databases_and_other_data(workload: Workload, database: bool, data: bool) -> None:
    """A server is a database; its proxies, tools and clients are not; temporary files are no data."""
    assert (state.is_database(workload), state.may_keep_data(workload)) == (database, data)
