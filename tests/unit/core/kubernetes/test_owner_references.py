"""The owners of an object, and the workload of a pod."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.core.kubernetes.owners import (
    controller_name,
    controller_or_self,
    deployment_of,
    is_mirror_pod,
    is_owned_by,
    owner_of,
    stays_on_node,
    workload_of,
    workload_reference,
)
from pytest_k8sha.experiments.databases.pod_database import PodDatabase


def pod_of(kind, name):
    references = [
        {"kind": "ConfigMap", "name": "other", "uid": "1"},
        {"kind": kind, "name": name, "uid": "2", "controller": True},
    ]
    return {"metadata": {"labels": {"pod-template-hash": "5d8f"}, "ownerReferences": references}}


def test_the_controller_precedes_other_owners():
    assert owner_of(pod_of("Job", "backup"))["name"] == "backup"


@pytest.mark.parametrize(("uid", "expected"), [("1", True), ("2", True), ("3", False)])
def test_an_owner_need_not_be_the_controller(uid, expected):
    assert is_owned_by(pod_of("Job", "backup"), uid) is expected


@pytest.mark.parametrize(
    ("kind", "name", "expected"),
    [("ReplicaSet", "web-5d8f", "web"), ("ReplicaSet", "web", ""), ("Job", "web-5d8f", "")],
)
def test_a_deployment_is_derived_from_the_name_of_its_replica_set(kind, name, expected):
    assert deployment_of(pod_of(kind, name)) == expected


def test_a_bare_pod_is_its_own_workload():
    pod = {"metadata": {"name": "debug"}}

    assert controller_name(pod) == "debug"
    assert controller_or_self(pod) == workload_of(pod) == ("Pod", "debug")


def test_a_bare_pod_refers_to_no_workload():
    assert workload_reference({"metadata": {"name": "debug"}}, {}) == {}


def test_the_direct_controller_is_the_replica_set():
    assert controller_or_self(pod_of("ReplicaSet", "web-5d8f")) == ("ReplicaSet", "web-5d8f")


@pytest.mark.parametrize(
    ("kind", "name", "expected"),
    [
        ("ReplicaSet", "web-5d8f", ("Deployment", "web")),
        ("ReplicaSet", "web", ("ReplicaSet", "web")),
        ("StatefulSet", "db", ("StatefulSet", "db")),
    ],
)
def test_the_workload_is_derived_from_the_pod_alone(kind, name, expected):
    assert workload_of(pod_of(kind, name)) == expected


@pytest.mark.parametrize(
    ("owners", "any_owner", "expected"),
    [
        pytest.param([{"kind": "Rollout", "controller": True}], False, "Rollout", id="controller"),
        pytest.param([{"kind": "Rollout"}], False, "ReplicaSet", id="other-owner-ignored"),
        pytest.param([{"kind": "Rollout"}], True, "Rollout", id="other-owner-accepted"),
        pytest.param([], True, "ReplicaSet", id="no-owner"),
    ],
)
def test_the_workload_is_found_through_the_replica_set(owners, any_owner, expected):
    pod = pod_of("ReplicaSet", "web-5d8f")
    replica_sets = {"2": {"metadata": {"ownerReferences": owners}}}

    assert workload_reference(pod, replica_sets, any_owner=any_owner)["kind"] == expected


def test_an_unknown_replica_set_stands_for_the_workload():
    assert workload_reference(pod_of("ReplicaSet", "web-5d8f"), {})["name"] == "web-5d8f"


def test_an_additional_owner_of_a_replica_set_is_no_database_operator():
    built_in = {"apiVersion": "apps/v1", "controller": True}
    pod = {"metadata": {"ownerReferences": [{**built_in, "kind": "ReplicaSet", "name": "db-1"}]}}
    owners = [{"kind": "ConfigMap"}, {**built_in, "kind": "Deployment", "name": "db"}]
    objects = {"db-1": {"metadata": {"ownerReferences": owners}}, "db": {"metadata": {}}}
    resource = SimpleNamespace(find=lambda name, _namespace: objects[name])
    cluster = SimpleNamespace(resource=lambda *_: resource)
    database = SimpleNamespace(cluster=cluster, namespace="shop", pods=lambda: [pod])

    assert not PodDatabase.has_operator(database)


@pytest.mark.parametrize(
    ("kind", "expected"), [("DaemonSet", True), ("Node", True), ("Job", False)]
)
def test_daemon_set_pods_and_mirror_pods_stay_on_their_node(kind, expected):
    assert stays_on_node(pod_of(kind, "owner")) is expected


def test_the_annotation_alone_marks_a_mirror_pod():
    assert is_mirror_pod({"metadata": {"annotations": {"kubernetes.io/config.mirror": "5d8f"}}})
