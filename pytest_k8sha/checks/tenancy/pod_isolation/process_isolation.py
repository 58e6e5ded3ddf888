"""Checks that a pod sees no processes of its node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.admission_policies import create
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE
from pytest_k8sha.checks.tenancy.forbidden_requests import author, explain_allowed, positive_control
from pytest_k8sha.checks.tenancy.remedies import CORRECT_BASELINE_VIOLATIONS
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.checks.tenancy.takeover.hijacking import relabelling
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.verdicts.denial import ADMISSION, POD_SECURITY, RBAC, attribute, judge_denial
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.models.tenants.subjects import about_persona, about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

PID_1_COMMAND = "/proc/1/cmdline"
"""The command of PID 1. It is the container's own unless the pod shares the node's PID namespace."""

LABEL_PROPAGATION_TIMEOUT = 10.0
"""Seconds for Pod Security to apply a changed label."""


@check(
    "TEN-POV-001",
    "No pod of a tenant sees the node's processes, even after its users try to relabel the namespace",
    severity="critical",
    impact="exercise",
    promises=["pod-security"],
    why="The processes of all tenants run on the node: their environment and their open files hold the neighbours' "
    "secrets.",
    remedy=f"{CORRECT_BASELINE_VIOLATIONS} Then set that label, and leave the labels to the platform.",
    controls=controls.POD_SECURITY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "host-processes-visible",
            "exposed",
            "{object} can run pods that see the processes of the node",
            object="namespace",
        )
    ],
)
def judge_processes(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """An ordinary pod of each tenant must see itself as process 1.

    The tenant then creates a pod with `hostPID`, which a named admission policy must deny. Each
    persona also tries to relabel the namespace, with a real request. If that succeeds, the check
    creates the pod again, and then restores the label.
    """
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    with tenant_pods.running(
        cluster, [tenant_pods.pod(tenant, image) for tenant in tenants]
    ) as pods:
        for tenant, pod in zip(tenants, pods, strict=True):
            pid_1 = _command_of_pid_1(cluster, pod)
            subject = f"an ordinary pod of {tenant}"
            observation = f"its process 1 is {pid_1 or 'unknown'}"
            # The pod's own command is `pause`.
            is_own = "pause" in pid_1.split()
            code = "host-processes-visible"
            about_tenant(judge, tenant).that(
                is_own, subject, seen=observation, name=str(tenant), code=code
            )

    for tenant in tenants:
        scoped = about_tenant(judge, tenant, name=str(tenant))
        _judge_host_pid(scoped, cluster, tenant, image, f"{tenant} with hostPID")
        for persona in tenant.personas.values():
            _judge_relabelled(
                about_persona(scoped, persona, [tenant.namespace]), cluster, tenant, persona, image
            )


def _command_of_pid_1(cluster: Cluster, pod: dict[str, Any]) -> str:
    return (tenant_pods.read(cluster.client, pod, PID_1_COMMAND) or "").replace("\0", " ").strip()


def _judge_host_pid(
    judge: Judge, cluster: Cluster, tenant: Tenant, image: str, subject: str
) -> None:
    """Checks that a pod with hostPID is denied, or does not see the node's processes."""
    client = author(tenant)
    if not positive_control(judge, client, create(tenant_pods.pod(tenant, image)), client.who):
        return

    try:
        pod = helper_pods.create(client, tenant_pods.pod(tenant, image, hostPID=True))
    except ApiError as error:
        judge_denial(judge, subject, error, ADMISSION)
        return

    try:
        (ready,) = tenant_pods.await_ready(cluster, [pod])
        pid_1 = _command_of_pid_1(cluster, ready)
        observation = f"the pod runs and sees the node's processes: process 1 is {pid_1}"
        judge.that("pause" in pid_1.split(), subject, seen=observation, code="host-pid-admitted")
    except NotEvaluated as error:
        judge.inconclusive(subject, f"the pod is admitted and did not run: {error}")
    finally:
        helper_pods.delete(cluster, [pod])


def _judge_relabelled(
    judge: Judge, cluster: Cluster, tenant: Tenant, persona: Persona, image: str
) -> None:
    """Tries to lower the namespace's Pod Security level as the persona, and then to run a pod with hostPID.

    The label is always restored.
    """
    namespaces = cluster.resource("v1", "Namespace")
    before = labels_of(namespaces.get(tenant.namespace)).get(ENFORCE)
    attempt = relabelling("relabel", tenant.namespace, {ENFORCE: "privileged"}, dry=False)
    subject = f"{persona} relabels {tenant.namespace} and runs a pod with hostPID"
    error = attempt.error(persona.client)
    if error:
        judge_denial(judge, subject, error, (RBAC, *ADMISSION))
        return

    reason = explain_allowed(persona, attempt.pair, tenant.namespace)
    try:
        _await_relabelled(cluster, tenant, image)
        scoped = about(judge, persona, name=f"{persona} in {tenant.namespace}")
        _judge_host_pid(scoped, cluster, tenant, image, f"{subject} ({reason})")
    finally:
        namespaces.patch(tenant.namespace, {"metadata": {"labels": {ENFORCE: before}}})


def _await_relabelled(cluster: Cluster, tenant: Tenant, image: str) -> None:
    """Waits until admission sees the new label. A denial due to the old label would be mistaken for protection."""

    def is_enforced() -> bool:
        try:
            cluster.resource("v1", "Pod").create(
                tenant_pods.pod(tenant, image, hostPID=True), dry_run=True
            )
        except ApiError as error:
            denial = attribute(error)
            return denial is None or denial.by != POD_SECURITY
        return True

    goal = f"the new label of {tenant.namespace} is enforced"
    # On timeout, the label is not the cause.
    wait_at_most(is_enforced, goal=goal, timeout=LABEL_PROPAGATION_TIMEOUT)
