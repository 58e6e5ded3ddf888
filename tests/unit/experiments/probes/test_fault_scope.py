"""Only a change that is known to have reached the pods counts as a fault. The objects are in memory."""

from __future__ import annotations

from copy import deepcopy
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.clusters.faults import InjectedFault
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.probes.fault_scope import watch


def named(kind, **fields):
    return {"kind": kind, "metadata": {"name": "shop", "namespace": "shop", "uid": kind}, **fields}


VOLUMES = [{"configMap": {"name": "shop"}}, {"secret": {"secretName": "shop"}}]
OBJECTS = {
    "Namespace": named("Namespace"),
    "Pod": named("Pod", spec={"containers": [], "volumes": VOLUMES}),
    "Service": named("Service", spec={"selector": {"app": "shop"}}),
    "ConfigMap": named("ConfigMap", data={"colour": "red"}),
    "Secret": named("Secret", data={"colour": "cmVk"}),
    "NetworkPolicy": named("NetworkPolicy", spec={"podSelector": {}}),
}


@pytest.mark.parametrize(
    ("kind", "fields", "counts"),
    [
        ("ConfigMap", {"data": {"colour": "blue"}}, False),
        ("Secret", {"data": {"colour": "Ymx1ZQ=="}}, False),
        ("NetworkPolicy", {"spec": {"podSelector": {}, "ingress": [{}]}}, False),
        ("Service", {"spec": {"selector": {"app": "other"}}}, True),
        ("Pod", {"metadata": {"name": "other", "namespace": "shop", "uid": "other"}}, True),
    ],
)
def test_a_change_that_may_take_effect_later_is_no_fault(monkeypatch, kind, fields, counts):
    monkeypatch.setattr(watch.measured_test, "needs_fault", True)
    objects = deepcopy(OBJECTS)

    def resource(_, listed):
        items = [objects[listed]] if listed in objects else []
        return MagicMock(list=lambda *_, **__: deepcopy(items))

    cluster = MagicMock(resource=resource)
    cluster.guard.namespaces = ["shop"]

    fault_watch = watch.FaultWatch(cluster)
    with fault_watch.running():
        objects[kind].update(fields)

    assert (not fault_watch.doubt("service/shop")) is counts


def empty_cluster(name):
    cluster = MagicMock(ConnectedCluster, injected_faults=[], guard=MagicMock(namespaces=[]))
    cluster.name = name
    cluster.resource().list.return_value = []
    return cluster


@pytest.mark.parametrize(
    ("hit", "age", "doubt"),
    [
        ("east", 0, ""),
        ("east", 60, "no fault or change"),
        ("west", 0, "the faults were in cluster"),
    ],
)
def test_a_fault_counts_only_in_the_measured_cluster_and_block(monkeypatch, hit, age, doubt):
    fleet = {name: empty_cluster(name) for name in ("east", "west")}
    monkeypatch.setattr(watch.measured_test, "fixtures", {"fleet": fleet})

    fault_watch = watch.FaultWatch(fleet["east"])
    with fault_watch.running():
        fleet[hit].injected_faults.append(InjectedFault(at=clock.now() - age))

    found = fault_watch.doubt("service/shop")
    assert found.startswith(doubt)
    assert bool(found) is bool(doubt)


@pytest.mark.parametrize(("hit", "counts"), [("east", False), ("west", True)])
def test_a_call_to_a_node_counts_only_for_a_fault_in_another_cluster(monkeypatch, hit, counts):
    """The measured object stands for east, bound to a namespace."""
    node = {"status": {"addresses": [{"address": "192.0.2.1"}]}}
    other = empty_cluster(hit)
    other.resource().list.return_value = [node]
    dependencies = MagicMock(objects=set(), outside_hosts={"192.0.2.1"})
    monkeypatch.setattr(watch, "Dependencies", lambda *_: dependencies)
    monkeypatch.setattr(watch.measured_test, "fixtures", {"cluster": other})

    fault_watch = watch.FaultWatch(empty_cluster("east"), [OBJECTS["Service"]])
    with fault_watch.running():
        other.injected_faults.append(InjectedFault([ObjectRef("Pod", "unrelated")]))

    assert (not fault_watch.doubt("service/shop")) is counts
