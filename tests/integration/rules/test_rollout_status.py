"""Compares the completion of rollouts with `kubectl rollout status`, and partitions with the StatefulSet controller."""

from __future__ import annotations

import subprocess  # noqa: TID251
from itertools import product

import pytest

from pytest_k8sha.core.kubernetes.conditions import is_observed, is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.rollouts import is_below_partition, is_complete, replica_counts
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers.kubectl_program import kubectl  # noqa: F401
from tests.integration.rules.helpers.control_plane import DEADLINE, workload

NEW_TEMPLATE = {"spec": {"template": {"metadata": {"labels": {"new": "yes"}}}}}


@pytest.fixture
def compare(plane, kubectl, tmp_path):  # noqa: F811
    """Returns a function that compares our answers with kubectl's, for workloads that no longer change."""
    options = [
        f"--kubeconfig={plane.cluster.kubeconfig}",
        f"--cache-dir={tmp_path}",
        "--watch=false",
    ]

    def is_complete_for_kubectl(obj):
        target = [obj["kind"], name_of(obj), "-n", obj["metadata"]["namespace"]]
        command = [kubectl, "rollout", "status", *target, *options]
        output = subprocess.check_output(command, text=True, timeout=DEADLINE)
        # Without a watch, the exit code is 0 in both cases.
        return not output.lower().startswith("waiting")

    def compare_all(cases):
        ours = [is_complete(obj) for obj in cases]
        rule = f"completion of {cases[0]['kind']} rollouts"
        plane.compare(rule, cases, ours, lambda: [is_complete_for_kubectl(obj) for obj in cases])

    return compare_all


def wait_for_counts(plane, obj, **expected):
    """Returns the workload once its controller reports these replica counts."""

    def read():
        return plane.resource(obj["kind"]).get(name_of(obj), obj["metadata"]["namespace"])

    def has_counts(current):
        return (
            is_observed(current) and replica_counts(current)._asdict().items() >= expected.items()
        )

    return eventually(read, accept=has_counts, timeout=DEADLINE)


def pods_of(plane, obj):
    return plane.resource("Pod").list(obj["metadata"]["namespace"])


def ready_stateful_set(plane, partition, start=0):
    """Creates a StatefulSet with three ready pods, in a namespace of its own."""
    stateful_set = workload(
        "StatefulSet",
        "db",
        plane.namespace(),
        replicas=3,
        ordinals={"start": start},
        podManagementPolicy="Parallel",
        updateStrategy={"rollingUpdate": {"partition": partition}},
    )
    plane.create([stateful_set])
    wait_for_counts(plane, stateful_set, total=3)

    plane.make_ready(pods_of(plane, stateful_set))
    return wait_for_counts(plane, stateful_set, ready=3)


def test_a_stateful_set_is_complete_when_kubectl_says_so(plane, compare):
    """One pod is replaced and becomes ready, unless the partition keeps all three."""
    cases = [ready_stateful_set(plane, partition=0)]
    for partition, updated, ready in [(0, 2, 2), (1, 2, 2), (2, 1, 3), (3, 0, 3)]:
        stateful_set = plane.patch(ready_stateful_set(plane, partition), NEW_TEMPLATE)
        wait_for_counts(plane, stateful_set, updated=min(updated, 1))

        pods = pods_of(plane, stateful_set)
        plane.make_ready(pod for pod in pods if not is_ready(pod))
        cases.append(wait_for_counts(plane, stateful_set, updated=updated, ready=ready))

    compare(cases)


@pytest.mark.parametrize("start", [0, 5])
def test_a_deleted_pod_below_the_partition_keeps_the_old_template(plane, start):
    stateful_set = plane.patch(ready_stateful_set(plane, partition=2, start=start), NEW_TEMPLATE)
    wait_for_counts(plane, stateful_set, updated=1)

    for pod in pods_of(plane, stateful_set):
        plane.resource("Pod").delete(name_of(pod), pod["metadata"]["namespace"])
    pods = eventually(
        lambda: pods_of(plane, stateful_set), accept=lambda pods: len(pods) == 3, timeout=DEADLINE
    )

    ours = [is_below_partition(stateful_set, ordinal) for ordinal in range(start, start + 3)]
    assert ours == ["new" not in labels_of(pod) for pod in pods]


def test_a_deployment_is_complete_when_kubectl_says_so(plane, compare):
    """The test writes the status of each ReplicaSet, from which the controller derives that of the Deployment."""
    cases = []
    for total, ready, available in [(1, 1, 1), (2, 1, 1), (2, 2, 1), (2, 2, 2)]:
        namespace = plane.namespace()
        [deployment] = plane.create([workload("Deployment", "web", namespace, replicas=2)])
        wait_for_counts(plane, deployment, total=0)

        [replica_set] = plane.resource("ReplicaSet").list(namespace)
        status = {"replicas": total, "readyReplicas": ready, "availableReplicas": available}
        plane.patch(replica_set, {"status": status}, subresource="status")
        cases.append(wait_for_counts(plane, deployment, total=total))

    compare(cases)


def test_a_daemon_set_is_complete_when_kubectl_says_so(plane, compare):
    """This control plane has no DaemonSet controller, so the test writes each status."""
    cases = []
    for observed, updated, available in product([0, 1], [1, 2], [1, 2]):
        [daemon_set] = plane.create([workload("DaemonSet", "agent", plane.namespace())])
        status = {
            "observedGeneration": observed,
            "desiredNumberScheduled": 2,
            "numberReady": 2,
            "updatedNumberScheduled": updated,
            "numberAvailable": available,
        }
        cases.append(plane.patch(daemon_set, {"status": status}, subresource="status"))

    compare(cases)
