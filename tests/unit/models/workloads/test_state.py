"""Which workloads keep data, and that no advice adds replicas to them."""

from __future__ import annotations

import re
from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
)
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers, shared_claims
from pytest_k8sha.models.workloads import state
from pytest_k8sha.models.workloads.workload import Workload
from tests.unit.checks.availability.test_fixes import cluster, fixes, web
from tests.unit.workload_sample import bad, budget, inventory, service, thing, workload

CLAIM = {"persistentVolumeClaim": {"claimName": "files"}}


def running(
    image: str,
    *ports: int,
    volume: dict[str, Any] | None = None,
    path: str = "/data",
    **fields: Any,
) -> Workload:
    container = {
        "name": "main",
        "image": image,
        "ports": [{"containerPort": port} for port in ports],
        **fields,
    }
    pod: dict[str, Any] = {"containers": [container]}
    if volume:
        container["volumeMounts"], pod["volumes"] = (
            [{"name": "v", "mountPath": path}],
            [{"name": "v", **volume}],
        )
    metadata = {"name": "web", "namespace": "shop"}
    return Workload(
        {"kind": "Deployment", "metadata": metadata, "spec": {"template": {"spec": pod}}}
    )


@pytest.mark.parametrize(
    ("subject", "database", "data"),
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
        (
            running("grafana:13", 3000, volume={"emptyDir": {}}, path="/var/lib/grafana"),
            False,
            True,
        ),
        (running("web:1", 8080, volume={"emptyDir": {}}, path="/tmp"), False, False),  # noqa: S108
        (running("web:1", 8080, volume={"emptyDir": {}}, path="/var/lib/web/cache"), False, False),
        (
            running(
                "web:1",
                8080,
                volume={"persistentVolumeClaim": {"claimName": "a", "readOnly": True}},
            ),
            False,
            False,
        ),
    ],
)
def test_databases_and_other_data(subject: Workload, database: bool, data: bool) -> None:
    """A server is a database; its proxies, tools and clients are not; temporary files are no data."""
    assert (state.is_database(subject), state.may_keep_data(subject)) == (database, data)


REDIS = {"image": "redis:7", "ports": [{"name": "http", "containerPort": 6379}]}
DATA = {"volumeMounts": [{"name": "store", "mountPath": "/var/lib/app"}]}
TEMPLATES = [{"metadata": {"name": "data"}}]
NO_SECOND_REPLICA = {
    "database": web(container=REDIS, replicas=1),
    "StatefulSet": web(kind="StatefulSet", replicas=1, volumeClaimTemplates=TEMPLATES),
    "emptyDir": web({"volumes": [{"name": "store", "emptyDir": {}}]}, DATA, replicas=1),
    "Recreate": web(container=REDIS, replicas=1, strategy={"type": "Recreate"}),
}


@pytest.mark.parametrize("scaled", [False, True])
@pytest.mark.parametrize("subject", NO_SECOND_REPLICA.values(), ids=NO_SECOND_REPLICA.keys())
def test_data_needs_a_decision_instead_of_replicas(subject: Workload, scaled: bool) -> None:
    """No rule names a replica count, and there is no patch."""
    scaler = thing(
        "HorizontalPodAutoscaler",
        scaleTargetRef={"kind": subject.kind, "name": "web"},
        maxReplicas=5,
    )
    objects = cluster(subject, budget(minAvailable=1), *[scaler] * scaled)
    findings = [
        *references.replicas(objects, 2),
        *references.replicas(objects, 3),
        *updates.rollout(objects),
    ]
    findings += budgets.satisfiable(objects)
    remedies = [
        f.remedy
        for f in bad(
            [*findings, *spread.losses(objects), *autoscalers.autoscalers(objects, real=False)]
        )
    ]
    assert len(remedies) >= 4
    assert shared_claims.decision(subject)
    assert all(
        shared_claims.decision(subject) in remedy
        and not re.search(r"[Rr]eplicas: \d|\d replicas", remedy)
        for remedy in remedies
    )
    assert fixes(references.check_two_replicas, objects) == [None]


@pytest.mark.parametrize(
    ("name", "patched"),
    [("web", True), ("ingress-nginx-controller", True), ("billing-operator", False)],
)
def test_a_controller_is_scaled_only_if_it_is_made_for_that(name: str, patched: bool) -> None:
    subject = web(replicas=1)
    subject.obj["metadata"]["name"] = name
    assert [fix is not None for fix in fixes(references.check_two_replicas, cluster(subject))] == [
        patched
    ]


@pytest.mark.parametrize(
    "container",
    [
        {"image": "dex:v2", "command": ["/shared/argocd-dex", "rundex"]},
        {"image": "kube-state-metrics:v2"},
    ],
)
def test_a_known_singleton_needs_no_second_replica(container: dict[str, Any]) -> None:
    assert not bad(references.replicas(cluster(web(container=container, replicas=1)), 2))


@pytest.mark.parametrize(
    ("container", "front", "drops", "probed"),
    [
        ({}, service(), True, True),
        ({}, service(clusterIP="None"), False, True),
        (REDIS, service(), False, True),
        ({}, service("web-metrics-service"), False, False),
        ({}, service(ports=[{"name": "metrics", "port": 8080}]), False, False),
        ({"image": "kube-rbac-proxy:1"}, service(), False, False),
    ],
)
def test_only_requests_need_a_delay_and_probes(
    container: dict[str, Any], front: dict[str, Any], drops: bool, probed: bool
) -> None:
    objects = inventory(web(container=container), services=[front])
    assert bool(bad(container_shutdown.shutdown(objects))) is drops
    assert bool(bad(container_probes.probes(objects))) is probed


@pytest.mark.parametrize(("name", "reported"), [("order", False), ("order-metrics", True)])
def test_a_service_with_the_name_of_its_workload_has_clients(name: str, reported: bool) -> None:
    """A name that ends with -metrics does not make the application a worker."""
    subject = web(replicas=1)
    subject.obj["metadata"]["name"] = name
    objects = inventory(subject, services=[service("order-metrics")])
    assert bool(bad(references.replicas(objects, 2))) is reported


@pytest.mark.parametrize(("image", "reported"), [("controller:1", False), ("redis:7", True)])
def test_a_single_pod_without_its_headless_service(image: str, reported: bool) -> None:
    """Only a database has clients that need it."""
    pod = {"containers": [{"name": "main", "image": image}]}
    objects = inventory(workload(kind="StatefulSet", replicas=1, serviceName="web", pod=pod))
    assert bool(bad(references.stateful_services(objects))) is reported


def test_a_host_port_needs_the_old_pod_to_stop_first() -> None:
    subject = web(container={"ports": [{"containerPort": 80, "hostPort": 80}]}, replicas=1)
    [finding] = bad(updates.rollout(cluster(subject, size=1)))
    assert "maxUnavailable: 1, maxSurge: 0" in finding.remedy
    assert "more replicas" not in finding.remedy


@pytest.mark.parametrize(
    ("image", "port", "volume", "expected"),
    [
        ("ledger-store:2", 5432, CLAIM, {shared_claims.REPLICATE}),
        ("mongo:7", 27017, {"emptyDir": {}}, {shared_claims.ADD_VOLUME}),
        ("wiki:2", 8080, CLAIM, set()),
    ],
)
def test_a_single_database_gets_the_step_that_it_lacks(image, port, volume, expected) -> None:
    pod = running(image, volume=volume).pod
    objects = inventory(workload(replicas=1, pod=pod), services=[service(ports=[{"port": port}])])

    [finding] = bad(references.replicas(objects, 2))

    assert {finding.remedy} & {shared_claims.REPLICATE, shared_claims.ADD_VOLUME} == expected


@pytest.mark.parametrize(("replicas", "is_suggestion"), [(1, True), (2, False)])
def test_recreate_is_right_for_the_only_pod_of_a_database(replicas, is_suggestion) -> None:
    database = web(container=REDIS, replicas=replicas, strategy={"type": "Recreate"})

    [finding] = bad(updates.rollout(cluster(database)))

    assert finding.suggestion == is_suggestion


def test_the_remedy_that_adds_a_volume_keeps_the_data_and_allows_updates() -> None:
    pod = running("mongo:7", volume={"emptyDir": {}}).pod
    objects = inventory(workload(replicas=1, pod=pod), services=[service(ports=[{"port": 27017}])])

    [finding] = bad(references.replicas(objects, 2))

    steps = [finding.remedy.index(step) for step in ("export", "mount", "Recreate", "import")]
    assert steps == sorted(steps)
