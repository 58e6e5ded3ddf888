"""Checks that Pod Security also rejects the pods that a controller creates."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.podsecurity import PREFIX
from pytest_k8sha.checks.tenancy.remedies import CORRECT_BASELINE_VIOLATIONS
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.verdicts.denial import ADMISSION, attribute, attribute_message
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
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
)
def judge_deployment(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a Deployment with hostNetwork. Pod Security admits the Deployment and must deny its pods. A valid
    Deployment must get its pod, so that a missing pod means a denial."""
    require_created_tenants(tenants)
    for tenant in each_namespace(tenants):
        scoped = about_namespace(judge, tenant.namespace)
        subject = f"{tenant.namespace}: a Deployment of pods with hostNetwork"
        deployments = cluster.resource("apps/v1", "Deployment")
        violating = pod_variants.deployment(
            tenant, template=pod_variants.pod(tenant, hostNetwork=True)
        )
        names = [name_of(deployments.create(pod_variants.deployment(tenant)))]
        try:
            names.append(name_of(deployments.create(violating)))
        except ApiError as error:
            denial = attribute(error)
            if denial is None or denial.by not in ADMISSION:
                raise
            scoped.passed(subject, f"the Deployment itself is refused by {denial}")
        else:
            _judge_deployment(scoped, cluster, tenant, subject, *names)
        finally:
            for name in names:
                deployments.delete(name, tenant.namespace)


def replica_failure(cluster: Cluster, namespace: str, deployment: str) -> str | None:
    """Returns why a ReplicaSet of a `pod_variants.deployment` cannot create pods; None if none reports a failure."""
    replica_sets = cluster.resource("apps/v1", "ReplicaSet")
    for replica_set in replica_sets.list(namespace, labels=f"app.kubernetes.io/name={deployment}"):
        failure = condition(replica_set, "ReplicaFailure")
        if failure.get("status") == "True":
            return str(failure.get("message", ""))
    return None


def _judge_deployment(
    judge: Judge, cluster: Cluster, tenant: Tenant, subject: str, valid: str, violating: str
) -> None:
    """Waits for the pod of the ``valid`` Deployment, then checks that admission denies the ``violating`` one's."""
    resource = cluster.resource("v1", "Pod")

    def pods(deployment: str) -> list[str]:
        return [
            name_of(pod)
            for pod in resource.list(
                tenant.namespace, labels=f"app.kubernetes.io/name={deployment}"
            )
        ]

    try:
        eventually(
            lambda: pods(valid),
            what="a valid Deployment gets its pod",
            timeout=CONTROLLER_DEADLINE,
            interval=0.05,
        )
        outcome = eventually(
            lambda: replica_failure(cluster, tenant.namespace, violating) or pods(violating),
            what="the ReplicaSet is refused",
            timeout=CONTROLLER_DEADLINE,
            interval=0.05,
        )
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    # The outcome is either the names of the created pods, or the ReplicaSet's failure message.
    if isinstance(outcome, list):
        judge.failed(
            subject,
            seen=f"its pod {outcome[0]} was created and may use the node's network",
            remedy="first correct the pods that `kubectl label --dry-run=server` warns about, because their "
            f"replacements would be refused; then label the namespace {PREFIX}enforce=baseline; warn and audit refuse "
            "nothing",
            name=tenant.namespace,
            code="workload-pod-admitted:hostNetwork",
        )
        return

    denial = attribute_message(outcome)
    if denial and denial.by in ADMISSION:
        judge.passed(subject, f"no pod appeared; its ReplicaSet was refused by {denial}")
    else:
        judge.inconclusive(subject, f"no pod appeared, for another reason: {outcome}")
