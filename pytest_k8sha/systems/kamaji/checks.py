"""Checks Kamaji's TenantControlPlanes and DataStores. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL
from pytest_k8sha.extension import Cause, NotEvaluated, check, name_of, value_at
from pytest_k8sha.lint.for_systems.guest_rules import UNUSABLE, at, judge_objects
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.systems.kamaji import GROUP, lint_rules

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object, Scope

STATE = "status.kubernetesResources.version.status"


def _status(control_plane: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a control plane that is not ready or blocks writes, and a DataStore that it cannot use."""
    replicas = value_at(control_plane, lint_rules.REPLICAS)
    location = at(control_plane, "status")
    if replicas == 0:
        raise NotEvaluated("it is scaled to zero")

    state = value_at(control_plane, STATE) or "missing"
    ready = _ready_replicas(control_plane, scope)
    desired = replicas or 2
    if state not in {"Ready", "WriteLimited"} or ready < desired:
        message = f"{ready} of {desired} replicas are ready, and its status is {state}"
        remedy = "read the logs of its pods, its DataStore and Kamaji"
        yield UNUSABLE.failed("not-ready", location, message, remedy)

    if state == "WriteLimited":
        path = "spec.writePermissions"
        message = "its API server rejects writes, so the guest may not replace its pods"
        yield UNUSABLE.failed("writes-blocked", at(control_plane, path), message, f"remove {path}")

    name = lint_rules.store_of(control_plane)
    store = lint_rules.find_store(scope, name)
    if name and (store is None or value_at(store, "status.ready") is False):
        problem = "is not ready" if store else "does not exist"
        message = f"its DataStore {name} {problem}"
        remedy = "restore the DataStore and its Secrets"
        yield UNUSABLE.failed("not-ready:DataStore", location, message, remedy)


def _ready_replicas(control_plane: Object, scope: Scope) -> int:
    deployments = scope.by_name("apps", "Deployment", control_plane["metadata"]["namespace"])
    deployment = deployments.get(name_of(control_plane))
    # Kamaji's copy of the Deployment's status is not updated while the DataStore or Kamaji itself is down.
    if deployment:
        status = deployment.get("status")
    else:
        status = value_at(control_plane, "status.kubernetesResources.deployment")
    return value_at(status, "readyReplicas") or 0


@check(
    "TEN-KMJ-001",
    "Every Kamaji control plane has its own data, and authorizes its users",
    severity="high",
    impact="observe",
    why="Two control planes on one schema serve each other's Secrets, and a DataStore's credentials open all schemas.",
    remedy="Give each control plane its own schema, and keep the credentials of a DataStore in Secrets.",
    controls=ACCESS_CONTROL,
    requires=[f"kind:tenantcontrolplanes.{GROUP}"],
    causes=[
        Cause(
            "kamaji-data-exposed",
            "exposed",
            "{object} {exposes|expose} the data of a guest cluster",
        )
    ],
)
def check_isolation(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if:

    - two control planes share a schema, in one DataStore or in two with a common endpoint;
    - several control planes share a NATS DataStore;
    - a DataStore has a password or key inline;
    - an API server allows every request.
    """
    judge_objects(judge, cluster, lint_rules.ISOLATION)


@check(
    "AVL-KMJ-001",
    "Every Kamaji control plane is redundant and ready",
    severity="high",
    impact="observe",
    why="While its control plane is down, a guest has no API, and none of its pods is replaced.",
    remedy="Run two replicas or more, on a DataStore that is ready.",
    controls=REDUNDANCY,
    requires=[f"kind:tenantcontrolplanes.{GROUP}"],
    causes=[
        Cause(
            "kamaji-not-working",
            "broken",
            "{object} {is|are} not ready, or cannot work as configured",
        ),
        Cause(
            "kamaji-not-redundant",
            "maintenance",
            "{object} {has|have} one replica",
            code="one-replica",
        ),
    ],
)
def check_availability(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if:

    - a control plane has one replica, is not ready or blocks writes;
    - its DataStore is missing, not ready or invalid;
    - its address ranges are inconsistent.

    Ready replicas are read from the control plane's Deployment, or from its own status if there is
    no Deployment. A control plane that is scaled to zero is skipped.
    """
    # The status comes first, because it skips the other rules for a control plane without replicas.
    judge_objects(judge, cluster, {lint_rules.CONTROL_PLANE: [_status]}, lint_rules.AVAILABILITY)


CHECKS = [check_isolation, check_availability]
