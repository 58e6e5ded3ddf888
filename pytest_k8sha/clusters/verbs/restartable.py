"""Finds the objects for which the API server accepts a restart, although some or all of their pods stay."""

from __future__ import annotations

from typing import TYPE_CHECKING, NoReturn

from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.conditions import is_observed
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

    replicas = replica_counts(obj).desired
    if replicas == 0:
        _refuse_without_pods(obj, name)

    partition = partition_of(obj)
    if replicas <= partition:
        raise UsageError(
            f"a restart would replace no pod: the partition is {partition}, and spec.replicas is {replicas}",
            value=name,
            remedy="set spec.updateStrategy.rollingUpdate.partition to 0, or delete the pods",
        )

    # These are no errors: a test may restart only its canary pods, and an operator may delete the old pods.
    if 0 < partition < replicas:
        message = (
            f"the partition of {name} keeps {partition} of its {replicas} pods from restarting"
        )
        caller.warn(message)
    elif is_on_delete(obj):
        message = (
            f"{name} has the OnDelete strategy, so its pods restart only when they are deleted"
        )
        caller.warn(message)


def _refuse_without_pods(obj: Object, name: str) -> NoReturn:
    if obj["kind"] != "DaemonSet":
        cause = "spec.replicas is 0"
        remedy = "scale it up first, or leave it out"
    elif is_observed(obj):
        cause = "the DaemonSet matches no node"
        remedy = "correct its node selector or tolerations, or leave it out"
    else:
        cause = "the DaemonSet has no pods yet"
        remedy = "wait until it is ready first"
    raise UsageError(f"a restart would replace no pod: {cause}", value=name, remedy=remedy)
