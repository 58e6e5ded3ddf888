"""Finds the objects for which the API server accepts a restart, although some or all of their pods stay."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import is_on_delete, partition_of, replica_counts

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True


def require_restartable(obj: Object, name: str) -> None:
    """Raises `UsageError` if a restart cannot replace any pod, and warns if it may leave some."""
    keeps_its_pods = obj["kind"] in {"ReplicaSet", "ReplicationController"}
    if keeps_its_pods or not value_at(obj, "spec.template"):
        remedy = "name a Deployment, a StatefulSet or a DaemonSet"
        raise UsageError("this object cannot be restarted", value=name, remedy=remedy)

    if value_at(obj, "spec.paused"):
        remedy = "resume its rollout first"
        raise UsageError("a paused workload cannot be restarted", value=name, remedy=remedy)

    partition = partition_of(obj)
    replicas = replica_counts(obj).desired
    if 0 < replicas <= partition:
        raise UsageError(
            f"a restart would replace no pod: the partition is {partition}, and spec.replicas is {replicas}",
            value=name,
            remedy="set spec.updateStrategy.rollingUpdate.partition to 0, or delete the pods",
        )

    # These are no errors: a test may restart all workloads of a namespace, or only its canary pods, and an operator
    # may delete the old pods.
    if replicas == 0:
        caller.warn(f"{name} has 0 desired pods, so the restart replaces no pod")
    elif 0 < partition < replicas:
        message = (
            f"the partition of {name} keeps {partition} of its {replicas} pods from restarting"
        )
        caller.warn(message)
    elif is_on_delete(obj):
        message = (
            f"{name} has the OnDelete strategy, so its pods restart only when they are deleted"
        )
        caller.warn(message)
