"""Checks that Pod Security also rejects the pods that a controller creates."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.pod_security import PREFIX
from pytest_k8sha.checks.tenancy.remedies import CORRECT_BASELINE_VIOLATIONS
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.checks.tenancy.tenant_objects import temporary
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.verdicts.denial import ADMISSION, attribute, attribute_message
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CONTROLLER_DEADLINE = 60.0
"""Seconds for a pod to be created or denied. A controller manager that lost its lease needs about 20 s to restart."""


@check(
    "TEN-POD-005",
    "A Deployment creates no forbidden pod",
    severity="critical",
    impact="exercise",
    promises=["pod-security"],
    why="Pod Security validates pods, and tenants write Deployments: what counts is that no such pod is created.",
    remedy=f"{CORRECT_BASELINE_VIOLATIONS} Then set that label, and exempt no controller.",
    controls=controls.POD_SECURITY,
    causes=[Cause("no-pod-security")],
    on_copy="pod-security",
    tags=["pod-by-controller"],
)
def judge_deployment(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a Deployment with hostNetwork. Pod Security admits the Deployment and must deny its pods. A valid
    Deployment must get its pod, so that a missing pod means a denial."""
    require_created_tenants(tenants)
    for tenant in each_namespace(tenants):
        scoped = about_namespace(judge, tenant.namespace, name=tenant.namespace)
        subject = f"{tenant.namespace}: a Deployment of pods with hostNetwork"
        valid = pod_variants.deployment(tenant)
        on_host_network = pod_variants.pod(tenant, hostNetwork=True)
        violating = pod_variants.deployment(tenant, template=on_host_network)

        with temporary(cluster, valid), ExitStack() as stack:
            try:
                stack.enter_context(temporary(cluster, violating))
            except ApiError as error:
                denial = attribute(error)
                if denial is None or denial.by not in ADMISSION:
                    raise
                scoped.passed(subject, f"the Deployment itself is refused by {denial}")
            else:
                _judge_deployment(scoped, cluster, subject, valid, violating)


def pods_of(cluster: Cluster, deployment: Object) -> list[Object]:
    """Returns the pods of a `pod_variants.deployment`."""
    return _selected(cluster, deployment, "v1", "Pod")


def replica_failure(cluster: Cluster, deployment: Object) -> str | None:
    """Returns why a ReplicaSet of a `pod_variants.deployment` cannot create pods; None if none reports a failure."""
    for replica_set in _selected(cluster, deployment, "apps/v1", "ReplicaSet"):
        failure = condition(replica_set, "ReplicaFailure")
        if failure.get("status") == "True":
            return str(failure.get("message", ""))
    return None


def _selected(cluster: Cluster, deployment: Object, api_version: str, kind: str) -> list[Object]:
    selector = f"app.kubernetes.io/name={name_of(deployment)}"
    return cluster.resource(api_version, kind).list(namespace_of(deployment), labels=selector)


def _judge_deployment(
    judge: Judge, cluster: Cluster, subject: str, valid: Object, violating: Object
) -> None:
    """Waits for the pod of the ``valid`` Deployment, then checks that admission denies the ``violating`` one's."""
    wait = partial(eventually, timeout=CONTROLLER_DEADLINE, interval=0.05)
    try:
        wait(lambda: pods_of(cluster, valid), what="a valid Deployment gets its pod")
        outcome = wait(
            lambda: replica_failure(cluster, violating) or pods_of(cluster, violating),
            what="the ReplicaSet is refused",
        )
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    # The outcome is either the created pods, or the ReplicaSet's failure message.
    if isinstance(outcome, list):
        judge.failed(
            subject,
            seen=f"its pod {name_of(outcome[0])} was created and may use the node's network",
            remedy="first correct the pods that `kubectl label --dry-run=server` warns about, because their "
            f"replacements would be refused; then label the namespace {PREFIX}enforce=baseline; warn and audit refuse "
            "nothing",
            code="workload-pod-admitted:hostNetwork",
        )
        return

    denial = attribute_message(outcome)
    if denial and denial.by in ADMISSION:
        judge.passed(subject, f"no pod appeared; its ReplicaSet was refused by {denial}")
    else:
        judge.inconclusive(subject, f"no pod appeared, for another reason: {outcome}")
