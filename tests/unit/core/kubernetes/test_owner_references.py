"""The owners of an object, and the workload of a pod."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.owners import (
    controller_name,
    deployment_of,
    is_mirror_pod,
    is_owned_by,
    owner_of,
    stays_on_node,
)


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
    assert controller_name({"metadata": {"name": "debug"}}) == "debug"


@pytest.mark.parametrize(
    ("kind", "expected"), [("DaemonSet", True), ("Node", True), ("Job", False)]
)
def test_daemon_set_pods_and_mirror_pods_stay_on_their_node(kind, expected):
    assert stays_on_node(pod_of(kind, "owner")) is expected


def test_the_annotation_alone_marks_a_mirror_pod():
    assert is_mirror_pod({"metadata": {"annotations": {"kubernetes.io/config.mirror": "5d8f"}}})
