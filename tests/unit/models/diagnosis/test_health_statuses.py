"""Node conditions, and the status fields of custom resources, are reported, passed, or named as not understood."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability import cluster_state, unhealthy_objects
from pytest_k8sha.checks.availability.workloads import stateful_sets
from pytest_k8sha.clusters.kube.listing.summaries import summarize
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.diagnosis import polarity
from pytest_k8sha.models.workloads.model import Workload
from tests.detection import codes, failures
from tests.unit.models.diagnosis.test_health import (
    DAY,
    HOUR,
    ago,
    conditions,
    custom,
    judged,
    make,
    node,
    state_of,
)

READY = conditions("Ready/True")
HEALTHY_REASONS = {
    "ContainerRuntimeUnhealthy": "ContainerRuntimeIsHealthy",
    "CorruptDockerOverlay2": "NoCorruptDockerOverlay2",
    "CperHardwareErrorFatal": "CperHardwareHasNoFatalError",
    "DiskBadBlock": "DiskBadBlock",
    "FrequentContainerdRestart": "NoFrequentContainerdRestart",
    "FrequentDockerRestart": "NoFrequentDockerRestart",
    "FrequentKubeletRestart": "NoFrequentKubeletRestart",
    "FrequentUnregisterNetDevice": "NoFrequentUnregisterNetDevice",
    "KernelDeadlock": "KernelHasNoDeadlock",
    "KubeProxyUnhealthy": "KubeProxyIsHealthy",
    "KubeletUnhealthy": "KubeletIsHealthy",
    "NTPProblem": "NTPIsUp",
    "ReadonlyFilesystem": "FilesystemIsNotReadOnly",
    "XfsShutdown": "XfsHasNotShutDown",
    "ReadOnlyRootFileSystem": "ReadOnlyRootFileSystemNotDetected",
    "ResourceExhausted": "ResourcesOK",
    "StoragePressureRootFileSystem": "StoragePressureRootFileSystemNotDetected",
}
"""The 14 conditions of node-problem-detector (6632ca67), and three of GKE."""


@pytest.fixture
def not_passed(monkeypatch):
    """Runs AVL-RUN-002 on objects, and returns its findings other than the pass."""

    def run(*objects):
        monkeypatch.setattr(cluster_state, "read", lambda *_: state_of(*objects))
        judge = Judge()
        unhealthy_objects.check_status(None, [], judge)
        return [finding for finding in judge.findings if not finding.is_passed]

    return run


def summary(kind, name="a", **fields):
    obj = make(kind, name, **fields)
    return summarize(obj, obj["apiVersion"], obj["kind"])


def test_a_healthy_node_with_a_problem_detector_passes(not_passed):
    absent = " ".join(f"{name}/False/{reason}" for name, reason in HEALTHY_REASONS.items())
    assert not_passed(node(f"Ready/True SysctlChanged/True/NodeSysctlChange {absent}")) == []


@pytest.mark.parametrize("name", HEALTHY_REASONS)
def test_each_fault_of_a_problem_detector_is_reported(name):
    assert codes(judged(node(f"Ready/True {name}/True"))) == ["node-unhealthy"]


def test_an_unknown_node_condition_is_named(not_passed):
    (finding,) = not_passed(node("Ready/True FanSlow/True"))
    assert finding.verdict == "not evaluated"
    assert "FanSlow" in finding.seen


@pytest.mark.parametrize(
    "reason", ["DiskHasNoReadError", "LinkHasNotFailed", "BusErrorNotDetected", "FailedOver"]
)
def test_a_reason_may_deny_a_failure(reason):
    assert not polarity.names_failure(reason)


@pytest.mark.parametrize(
    "reason", ["KeyNotFoundError", "FailedNotVisible", "NodeError", "Failed: not there"]
)
def test_a_failure_may_contain_a_negation(reason):
    assert polarity.names_failure(reason)


@pytest.mark.parametrize(
    "status",
    [
        {"CacheClusterStatus": "ResizeFailed"},
        {"stackState": "CREATE_FAILED"},
        {"status": "ERROR, the key is gone"},
        {"engine": {"health": "HEALTH_ERR"}, "state": "Created"},
        {"hosts": [{"status": "Active"}, {"status": "FailedLookup"}]},
        {"healthy": False},
        {"workersReady": "0/4"},
        {"replicas": 2, "readyReplicas": 0},
        {"failureMessage": "the quota is used up"},
        {"ingress": [{"routerName": "edge", **conditions("Admitted/False/HostTaken")}]},
        {"health": {"status": "Missing"}, "operationState": {"phase": "Failed"}},
        {
            "health": {"status": "Healthy"},
            "sync": {"status": "OutOfSync"},
            "operationState": {"phase": "Error"},
        },
        conditions("Available/True Progressing/False/RolloutAborted"),
        conditions("Complete/True/JobFailed"),
        conditions("Ready/false"),
        conditions("Ready/True QuorumLost/True"),
        conditions("Ready/True CertificateExpired/True/Expired"),
        {"phase": "Running", "lastBackup": {"state": "Failed"}},
        {**READY, "latestSnapshotStatus": "Error"},
        {"state": "Down"},
        {"phase": "Offline"},
        {"phase": "CrashLoopBackOff"},
    ],
    ids=str,
)
def test_a_failure_in_a_field_of_any_name_is_reported(not_passed, status):
    assert failures(not_passed(custom(status))) == [("Cache shop/a", "failed-status")]


@pytest.mark.parametrize(
    "status",
    [
        {},
        {"CacheClusterStatus": "Running"},
        {"workersReady": "0/0"},
        {"phase": "Succeeded", "steps": [{"phase": "Failed"}]},
        {"health": {"status": "Healthy"}, "operationState": {"phase": "Failed"}},
        {**READY, "errorMessage": "it timed out once"},
        {**READY, "previousState": "Failed", "upgradeHistory": [{"state": "Failed"}]},
        {**READY, "exports": [{"state": "Failed", "startTime": ago(DAY)}]},
        {**READY, "proxy": {"ready": False}, "upgradeStatus": "Unavailable"},
        {"ingress": [conditions("Admitted/True")]},
        conditions("PartiallyReady/True Ready/True"),
        conditions("Ready/true"),
        conditions("Ready/True QuorumLost/False/QuorumLost CertificateNotExpired/True"),
        conditions("Ready/True Expired/True ScaledDown/True"),
        {**READY, "interfaces": [{"state": "down"}]},
        {**READY, "lastFailedBackup": {"state": "Failed"}},
    ],
    ids=str,
)
def test_a_healthy_status_passes_despite_past_failures_and_unused_parts(not_passed, status):
    assert not_passed(custom(status)) == []


@pytest.mark.parametrize(
    "status",
    [
        {"state": 2},
        {"phase": "Wedged", **conditions("Synced/True")},
        {"health": {"status": "Missing"}, "sync": {"status": "Synced"}},
        {"shards": {"east": {"state": "Rejected"}}},
        {"phase": "Hibernating", "ready": False},
        conditions("Admitted/False"),
    ],
    ids=str,
)
def test_a_status_that_is_not_understood_is_named_once(not_passed, status):
    (finding,) = not_passed(custom(status), custom(status, "b"))
    assert finding.verdict == "not evaluated"
    assert "Cache.example.com" in finding.seen


def test_an_object_that_was_ready_a_minute_ago_has_time_to_recover():
    writes = [{"time": ago(60), "subresource": "status"}]
    assert not failures(judged(custom({"ready": False}, managedFields=writes)))


def test_a_sentence_is_a_state_only_for_the_kind_that_defines_it():
    status = {"currentState": "Pool Decommissioning Not Allowed"}
    tenant = summary("minio.min.io/v2/Tenant", status=status)
    assert failures(judged(tenant, custom(status))) == [("Tenant shop/a", "failed-status")]


def test_a_later_success_in_the_same_field_makes_up_for_a_failed_run():
    kind = "example.com/v1/ExportJob"
    failed = summary(kind, status={"result": {"status": "failed"}})
    later = summary(kind, "b", status={"result": {"status": "successful"}}, age=HOUR)

    assert codes(judged(failed)) == ["run-failed"]
    assert not judged(failed, later)


@pytest.mark.parametrize("field", ["syncStatus", "errorMessage"])
def test_the_text_of_a_field_is_redacted(field):
    (finding,) = judged(custom({field: "Failed: login with s3cr3t was refused"}))
    assert "s3cr3t" not in str(finding.as_dict())


@pytest.mark.parametrize(("policy", "is_failed"), [("Always", True), (None, False)])
def test_the_restarts_of_a_sidecar_count_for_a_stateful_set_unlike_those_of_an_init_container(
    policy, is_failed
):
    spec = {"initContainers": [{"name": "proxy", "restartPolicy": policy}]}
    status = {**READY, "initContainerStatuses": [{"name": "proxy", "restartCount": 50}]}
    pod = make("v1/Pod", spec=spec, status=status)
    workload = Workload(make("apps/v1/StatefulSet", spec={"replicas": 1}))
    inventory = SimpleNamespace(
        workloads_of_kind=lambda _: [workload], pods_of=lambda _: [pod], ready_count=lambda _: 1
    )

    (finding,) = stateful_sets.health(inventory, [])

    assert finding.is_failed is is_failed


@pytest.mark.parametrize(
    ("revision", "updated", "is_blocked"), [("2", 1, True), ("1", 1, False), ("2", 2, False)]
)
def test_a_crashing_pod_blocks_a_rollout_if_it_is_to_replace_old_pods(
    revision, updated, is_blocked
):
    key = "deployment.kubernetes.io/revision"
    counts = {"replicas": 2, "updatedReplicas": updated}
    deployment = make("apps/v1/Deployment", status=counts, annotations={key: "2"})
    replica_set = make("apps/v1/ReplicaSet", owner=deployment, annotations={key: revision})

    container = {
        "name": "app",
        "restartCount": 5,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"reason": "Error", "exitCode": 1, "finishedAt": ago(60)}},
    }
    spec = {"nodeName": "n", "containers": [{"name": "app"}]}
    pod = make("v1/Pod", spec=spec, status={"containerStatuses": [container]}, owner=replica_set)

    (finding,) = judged(deployment, replica_set, pod)

    assert ("rollout" in finding.seen) is is_blocked
