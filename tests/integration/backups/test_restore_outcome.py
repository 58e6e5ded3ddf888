"""A restore into a local cluster is judged by whether the applications come back, and calls nothing outside."""

from __future__ import annotations

import json
from contextlib import ExitStack

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.wait import eventually
from tests import restore_objects as objects
from tests.conftest import kept
from tests.integration.backups.test_restore_manifests import command
from tests.integration.whatif.test_twin_isolation import BLOCKED, Listeners, add_routes, use_routes
from tests.restore_objects import NAMESPACE, ZONE, claim, service, volume, workload

HOST = "kubernetes.io/hostname"
APART = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "apart"}}}
HEALTHY = [
    objects.storage_class("cloud", "disks.example.com"),
    objects.storage_class("by-hand", "kubernetes.io/no-provisioner"),
    claim("dynamic", storageClassName="cloud"),
    workload("dynamic", claims=["dynamic"]),
    volume("free", {HOST: "rack-7"}, storageClassName="by-hand"),
    claim("late", storageClassName="by-hand"),
    workload("late", claims=["late"]),
    workload("gpu", container={"resources": {"limits": {"example.com/gpu": 2, "cpu": 64}}}),
    workload("agent", kind="DaemonSet", nodeSelector={"pool": "edge"}),
    workload(
        "apart",
        replicas=3,
        nodeSelector={"pool": "web"},
        affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [APART]}},
    ),
    service("apart"),
    service("of-an-operator"),
]
BROKEN = [
    claim("classless", storageClassName="forgotten", volumeName="forgotten"),
    workload("classless", claims=["classless"]),
    service("classless"),
    workload("no-account", serviceAccountName="forgotten"),
    workload("no-priority", kind="StatefulSet", priorityClassName="forgotten"),
    workload("no-secret", container={"envFrom": [{"secretRef": {"name": "forgotten"}}]}),
    volume("north", {ZONE: "north"}),
    claim("north", volumeName="north"),
    workload("south", claims=["north"], nodeSelector={ZONE: "south"}),
]


def connect(running, folder):
    run = Run("r-outcome", "test", 2**31)
    return Cluster(running.state, LocalProvider(), run=run, private=folder)


@pytest.fixture(scope="module")
def listeners():
    with ExitStack() as stack:
        yield Listeners(stack)


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    """The backup of a database with a zonal volume, which mounts a long-lived token."""
    folder = tmp_path_factory.mktemp("source")
    token = objects.manifest("Secret", "robot", type="kubernetes.io/service-account-token")
    token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "robot"}
    variable = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "robot", "key": "token"}}}
    application = [
        objects.namespace(),
        objects.manifest("ServiceAccount", "robot"),
        token,
        volume("db", {ZONE: "local-b"}, persistentVolumeReclaimPolicy="Delete"),
        claim("db"),
        workload("db", kind="StatefulSet", claims=["db"], container={"env": [variable]}),
        service("db"),
    ]
    with kept(folder / "state", "source=local,nodes=2,node-grace=120") as source:
        cluster = connect(source, folder)
        cluster.apply(application)
        sets = cluster.resource("apps/v1", "StatefulSet")
        eventually(lambda: value_at(sets.get("db", NAMESPACE), "status.readyReplicas"), timeout=120)

        made = command(source, "backup", "manifests", "source", "--out", folder / "backup")
        assert made.code == 0, made.stderr
    return folder / "backup"


@pytest.fixture(scope="module")
def running(backup, tmp_path_factory):
    with kept(tmp_path_factory.mktemp("state"), "target=local,nodes=1") as running:
        yield running


@pytest.fixture(scope="module")
def restored(running, backup):
    return command(running, "restore", "manifests", backup, "--into", "target", "--json")


@pytest.fixture(scope="module")
def target(running, restored, tmp_path_factory):
    return connect(running, tmp_path_factory.mktemp("private"))


def outcome_of(target, manifests):
    backup = objects.backup_of(*manifests)
    _, restore = objects.restore_manifests(backup, target)
    return objects.results(restore.outcome)


def test_a_bound_claim_gets_its_volume_back(restored, target):
    assert restored.code == 0, restored.stdout + restored.stderr
    assert json.loads(restored.stdout)["outcome"]["passed"] == 3

    bound = target.resource("v1", "PersistentVolumeClaim").get("db", NAMESPACE)
    assert (bound["status"]["phase"], bound["spec"]["volumeName"]) == ("Bound", "db")
    assert target.resource("v1", "Pod").get("db-0", NAMESPACE)["status"]["phase"] == "Running"


def test_a_restored_volume_cannot_delete_a_directory_of_this_machine(target):
    spec = target.resource("v1", "PersistentVolume").get("db")["spec"]

    assert spec["persistentVolumeReclaimPolicy"] == "Retain"


def test_healthy_workloads_get_the_nodes_and_volumes_that_they_need(target):
    assert outcome_of(target, HEALTHY) == {
        "PersistentVolumeClaim dynamic": "not evaluated",
        "Deployment dynamic": "passed",
        "PersistentVolumeClaim late": "passed",
        "Deployment late": "passed",
        "Deployment gpu": "passed",
        "DaemonSet agent": "passed",
        "Deployment apart": "passed",
        "Service apart": "passed",
        "Service of-an-operator": "not evaluated",
    }


def test_what_cannot_run_fails_with_its_cause(target):
    assert outcome_of(target, BROKEN) == {
        "PersistentVolumeClaim classless": "claim-not-bound",
        "Deployment classless": "pod-not-scheduled",
        "Service classless": "no-endpoints",
        "Deployment no-account": "pod-not-created",
        "StatefulSet no-priority": "pod-not-created",
        "Deployment no-secret": "pod-dependency-missing",
        "PersistentVolumeClaim north": "passed",
        "Deployment south": "pod-not-scheduled",
    }


def test_the_command_fails_for_an_equal_claim_that_does_not_bind(running, target, tmp_path):
    unbound = claim("unbound", storageClassName="forgotten", volumeMode="Filesystem")
    unbound["metadata"]["finalizers"] = ["kubernetes.io/pvc-protection"]
    (tmp_path / "claim.json").write_text(json.dumps(unbound))

    done = command(running, "restore", "manifests", tmp_path, "--into", "target", "--json")

    summary = json.loads(done.stdout)
    assert (done.code, summary["counts"]["restored-equal"]) == (1, 1)
    assert list(summary["failures"]) == ["PersistentVolumeClaim depot/unbound"]


def test_no_request_leaves_the_cluster_after_a_restore(target, listeners):
    """The test of a twin shows that an ordinary cluster calls these listeners."""
    client = target.client
    add_routes(client, listeners)
    widget = {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": {"name": "one"}}
    eventually(lambda: client.request("POST", "/apis/example.com/v2/widgets", body=widget))

    def calls_were_tried():
        api = client.get("/apis/apiregistration.k8s.io/v1/apiservices/v1.example.org")
        conversion = use_routes(client).get("/apis/example.com/v1/widgets/one", "")
        return BLOCKED in conversion and BLOCKED in str(api.get("status"))

    eventually(calls_were_tried, timeout=90)

    assert listeners.drain() == set()
