"""Checks and waits follow the rules about rollouts and container states, also in the rare cases."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.workloads.pod_specs import images
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.experiments.traffic import applied_workloads
from pytest_k8sha.lint.for_systems import network_addons
from pytest_k8sha.models.diagnosis import pods as pod_health
from pytest_k8sha.models.diagnosis.state import ClusterState
from tests.unit.workload_sample import inventory, pods, workload


@pytest.mark.parametrize(
    ("reason", "fails"),
    [
        ("RegistryUnavailable", True),
        ("InvalidImageName", True),
        ("SignatureValidationFailed", True),
        ("ContainerCreating", False),
    ],
)
def test_a_pod_that_cannot_get_its_image_fails(reason, fails):
    web = workload(replicas=1)
    [pod] = pods(web, "node-1", ready=False)
    pod["status"]["containerStatuses"] = [
        {"image": "web:2", "state": {"waiting": {"reason": reason}}}
    ]

    [finding] = images.waiting(inventory(web, pods=[pod]))

    assert finding.is_failed is fails
    assert (pod_diagnosis.signature_remedy("web:2") in finding.remedy) is (
        reason == "SignatureValidationFailed"
    )


@pytest.mark.parametrize(("max_surge", "stops_first"), [(0, True), (1, False)])
def test_without_a_surge_an_update_frees_quota(max_surge, stops_first):
    web = workload(replicas=2, strategy={"rollingUpdate": {"maxSurge": max_surge}}).obj
    web["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": "2"}

    assert pod_diagnosis._frees_quota(web) is stops_first


@pytest.mark.parametrize(("max_surge", "expected"), [(0, False), (1, True)])
def test_without_a_surge_an_update_needs_no_spare_node(max_surge, expected):
    web = workload(replicas=2, strategy={"rollingUpdate": {"maxSurge": max_surge}}).obj
    pod = SimpleNamespace(owner=web, spec={"hostNetwork": True}, replicas=2)

    assert network_addons._update_needs_spare_node(pod) is expected


def test_a_test_does_not_wait_for_the_update_of_an_on_delete_daemon_set():
    agent = workload(kind="DaemonSet", replicas=None, updateStrategy={"type": "OnDelete"}).obj
    agent["status"] = {"observedGeneration": 1, "desiredNumberScheduled": 2, "numberReady": 2}

    has_started, _ = applied_workloads._has_started(agent)

    assert has_started


@pytest.mark.parametrize("reason", ["SignatureValidationFailed", "PreCreateHookError"])
def test_a_container_that_the_kubelet_cannot_create_is_unhealthy(reason):
    [pod] = pods(workload(replicas=1), "node-1", ready=False)
    pod["status"]["containerStatuses"] = [{"name": "web", "state": {"waiting": {"reason": reason}}}]

    symptoms = pod_health.symptoms(ClusterState(now=0, objects={("", "Pod"): [pod]}))

    assert [symptom.code for symptom in symptoms] == ["cannot-start"]


def test_a_replica_set_frees_no_quota():
    web = workload(kind="ReplicaSet", replicas=4).obj
    web["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": "2"}

    assert not pod_diagnosis._frees_quota(web)
