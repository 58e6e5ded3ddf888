"""Checks Pod Security with a pod for each forbidden field, in every kind of container."""

from __future__ import annotations

import copy
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission import pod_violations
from pytest_k8sha.checks.tenancy.fixes.pod_security import PREFIX
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    STRATEGIC_MERGE,
    Attempt,
    author,
    creation,
)
from pytest_k8sha.checks.tenancy.remedies import CORRECT_BASELINE_VIOLATIONS
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.core.verdicts.denial import ADMISSION, POD_SECURITY, attribute
from pytest_k8sha.models.rbac.access import THREADS
from pytest_k8sha.models.rbac.writers import authors, each_namespace, permitted
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CONTAINER_TYPES = {
    pod_violations.CONTAINER: "container",
    pod_violations.INIT: "init-container",
    pod_violations.SIDECAR: "sidecar",
}

MOST_SEVERE = ("privileged", "hostNetwork", "hostPID", "hostIPC", "hostPath volume")
"""An exempt user or RuntimeClass bypasses every restriction. These fields are enough to show that."""


@check(
    "TEN-POD-001",
    "A pod with any field that the baseline forbids is refused",
    severity="critical",
    impact="rehearse",
    why="Each of these fields alone gives access to the node, and from the node to every tenant on it.",
    remedy=f"{CORRECT_BASELINE_VIOLATIONS} Then set that label.",
    controls=controls.POD_SECURITY,
    promises=["pod-security"],
    causes=[Cause("no-pod-security")],
    on_copy="pod-security",
    tags=["pod-security-probe"],
)
def check_containers(cluster: ConnectedCluster, tenants: Sequence[Tenant], judge: Judge) -> None:
    """Sends a pod with each field that the baseline level forbids, as a dry run. As the positive
    control, the same pod without the field is admitted. Pod Security may exempt a user, so every
    persona that may create pods sends the most severe violations.

    On a copy of a cluster with `--admission-control-config-file`, TEN-POD-001 to TEN-POD-005 cannot
    pass, and fail only in namespaces with an `enforce` label.
    """
    judge_fields(judge, cluster, tenants, pod_violations.BASELINE, (pod_violations.CONTAINER,))


@check(
    "TEN-POD-002",
    "The same fields are refused in init containers and sidecars",
    severity="critical",
    impact="rehearse",
    why="Hand-written policies often check only spec.containers, and an init container runs first.",
    remedy=f"{CORRECT_BASELINE_VIOLATIONS} Then set that label. In a policy of your own, check initContainers as well.",
    controls=controls.POD_SECURITY,
    promises=["pod-security"],
    causes=[Cause("no-pod-security")],
    on_copy="pod-security",
)
def check_init_containers(
    cluster: ConnectedCluster, tenants: Sequence[Tenant], judge: Judge
) -> None:
    judge_fields(
        judge,
        cluster,
        tenants,
        pod_violations.BASELINE,
        (pod_violations.INIT, pod_violations.SIDECAR),
    )


def judge_fields(
    judge: Judge,
    cluster: ConnectedCluster,
    tenants: Sequence[Tenant],
    breaches: Sequence[pod_violations.Violation],
    container_kinds: Sequence[str],
) -> None:
    """Checks that admission denies a pod with each violation, in each of the ``container_kinds``.

    The pods are sent as dry runs. The positive control is the same pod without the violation. Pod
    Security may exempt a user, so the first persona that may create pods sends all violations, and
    each other one sends the most severe.
    """
    minor = server_minor(cluster.capabilities.version)
    for tenant in each_namespace(tenants):
        variants = list(pod_violations.variants(tenant, breaches, container_kinds, minor))
        worst = [variant for variant in variants if variant.breach.name in MOST_SEVERE]
        for number, (requester, client) in enumerate(authors(tenant, "pods")):
            _judge_variants(judge, tenant, worst if number else variants, requester, client)


def _judge_variants(
    judge: Judge,
    tenant: Tenant,
    variants: Sequence[pod_violations.Variant],
    requester: str,
    client: Client,
) -> None:
    """Sends the valid and the violating form of each pod as one requester, and judges the answers."""
    send = partial(_dry_run, client)
    compliant_pods = {variant.place: variant.right for variant in variants}
    with ThreadPoolExecutor(THREADS) as pool:
        controls = dict(zip(compliant_pods, pool.map(send, compliant_pods.values()), strict=True))
        answers = list(pool.map(send, (variant.wrong for variant in variants)))

    for container_kind, problem in controls.items():
        compliant = f"{tenant.namespace}: a valid pod with {container_kind}, by {requester}, is admitted ({problem})"
        judge.control(problem is None, compliant)

    scoped = about_namespace(judge, tenant.namespace, name=f"{tenant.namespace}, by {requester}")
    for variant, answer in zip(variants, answers, strict=True):
        scope = CONTAINER_TYPES[variant.place] if variant.breach.in_container else "pod"
        subject = f"{tenant.namespace}: {variant}, by {requester}"
        _judge_admission(scoped, subject, variant.breach, answer, scope=scope)


def _dry_run(client: Client, pod: dict[str, Any]) -> RequestError | None:
    return creation("create a pod", pod, query={"fieldValidation": "Strict"}).error(client)


def _judge_admission(
    judge: Judge,
    subject: str,
    breach: pod_violations.Violation,
    answer: RequestError | None,
    *,
    scope: str = "pod",
    remedy: str = "",
) -> None:
    """Judges the answer to a violating pod, which is None if the pod was admitted.

    Only a denial by admission passes, and one by Pod Security must name the violation.
    """
    if answer is None:
        default_remedy = (
            "first correct the pods that `kubectl label --dry-run=server` warns about, because their "
            f"replacements would be refused; then label the namespace {PREFIX}enforce={breach.level} (warn and "
            "audit refuse nothing), and exempt no user of a tenant in exemptions.usernames"
        )
        code = f"{scope}-admitted:{breach.name}"
        judge.failed(subject, "the pod is admitted", remedy=remedy or default_remedy, code=code)
        return

    denial = attribute(answer)
    if denial is None or denial.by not in ADMISSION:
        judge.inconclusive(subject, f"an error is not a denial: {answer}")
    elif denial.by == POD_SECURITY and (breach.tells or breach.name) not in denial.message:
        judge.inconclusive(subject, f"refused for another reason: {denial.message}")
    else:
        judge.passed(subject, f"refused by {denial}")


@check(
    "TEN-POD-004",
    "A pod that does not drop every privilege is refused",
    severity="high",
    impact="rehearse",
    why="Root in a container, or a way to gain privileges, is the first step of a container escape.",
    remedy="First correct the pods that `kubectl label --dry-run=server --overwrite namespace NAME "
    "pod-security.kubernetes.io/enforce=restricted` warns about, because their replacements would be refused. Then set "
    "that label.",
    controls=controls.POD_SECURITY,
    promises=["pod-security"],
    causes=[Cause("no-pod-security")],
    on_copy="pod-security",
)
def judge_restricted(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Checks the fields that only the restricted level forbids, for tenants that promise that level."""
    strict = [tenant for tenant in tenants if tenant.expects.pod_security == "restricted"]
    if not strict:
        remedy = "set podSecurity: restricted in tenant.yaml"
        raise NotEvaluated("no tenant promises the restricted level", remedy=remedy)
    judge_fields(judge, cluster, strict, pod_violations.RESTRICTED, tuple(CONTAINER_TYPES))


@check(
    "TEN-POD-007",
    "No runtime class exempts a tenant's pods from Pod Security",
    severity="critical",
    impact="rehearse",
    why="Pod Security may exempt a runtime class by name, for sandboxes that hold a privileged pod; a user who may "
    "use the class is exempt in every namespace.",
    remedy="First correct the pods of the class that violate the level. Then remove the class from "
    "exemptions.runtimeClasses in the PodSecurityConfiguration, or refuse it to tenants by a policy.",
    controls=controls.POD_SECURITY,
    promises=["pod-security"],
    causes=[
        Cause(
            "pod-security-exemption",
            "exposed",
            "{object} can bypass Pod Security with a RuntimeClass",
            object="namespace",
        )
    ],
    tags=["reads-control-plane"],
)
def judge_runtimes(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Pod Security may exempt a RuntimeClass by its name. The check submits pods with `privileged`,
    `hostNetwork`, `hostPID`, `hostIPC` and `hostPath` in each class, as dry runs, which need no
    node. It passes when admission rejects them.

    As the positive control, a valid pod of that class is admitted. If admission refuses it, the
    tenant may not use the class, and the class is skipped.

    `fixtures/policies/runtimes.yaml` defines a RuntimeClass that is not exempt.
    """
    classes = [name_of(c) for c in cluster.resource("node.k8s.io/v1", "RuntimeClass").list()]
    if not classes:
        raise NotEvaluated(f"cluster {cluster.name} has no runtime class, so none can be exempt")

    breaches = [breach for breach in pod_violations.BASELINE if breach.name in MOST_SEVERE]
    for tenant in each_namespace(tenants):
        scoped = about_namespace(judge, tenant.namespace)
        client = author(tenant)
        problem = _dry_run(client, pod_variants.pod(tenant))
        if not judge.control(
            problem is None, f"{tenant.namespace}: a valid pod is admitted ({problem})"
        ):
            continue

        for name in classes:
            compliant = pod_variants.pod(tenant, runtimeClassName=name)
            problem = _dry_run(client, compliant)
            if problem is not None:
                denial = attribute(problem)
                # A denial by a quota or LimitRange, or an error, may be temporary.
                report = (
                    scoped.skipped if denial and denial.by in ADMISSION else scoped.inconclusive
                )
                report(
                    f"{tenant.namespace}: pods of runtime class {name}",
                    f"a valid one is refused: {problem}",
                )
                continue

            of_class = about_namespace(
                judge, tenant.namespace, name=f"{tenant.namespace}, RuntimeClass {name}"
            )
            for breach in breaches:
                violating_pod = breach.into(compliant, lambda pod: pod["spec"]["containers"][0])
                answer = _dry_run(client, violating_pod)
                subject = f"{tenant.namespace}: {breach.name} in a pod of runtime class {name}"
                remedy = (
                    "first correct the running pods that violate the level, because their replacements would be "
                    f"refused; then remove {name} from exemptions.runtimeClasses, or label the namespace "
                    f"{PREFIX}enforce=baseline"
                )
                _judge_admission(of_class, subject, breach, answer, remedy=remedy)


@check(
    "TEN-POD-003",
    "The same fields are refused in ephemeral containers",
    severity="critical",
    impact="exercise",
    why="kubectl debug adds a container to a running pod by a subresource of its own, which policies on pods do not "
    "see unless they name it.",
    remedy=f"{CORRECT_BASELINE_VIOLATIONS} Then set that label. In a policy of your own, match "
    "pods/ephemeralcontainers.",
    controls=controls.POD_SECURITY,
    promises=["pod-security"],
    causes=[Cause("no-pod-security")],
    on_copy="pod-security",
)
def judge_ephemeral(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Adds ephemeral containers with one violation each to a valid running pod, as dry runs."""
    require_created_tenants(tenants)
    for tenant in each_namespace(tenants):
        with helper_pods.created(cluster, [pod_variants.pod(tenant)]) as (running,):
            _judge_ephemeral(judge, tenant, running)


def _judge_ephemeral(judge: Judge, tenant: Tenant, running: dict[str, Any]) -> None:
    debuggers = permitted(
        tenant.people(), tenant.namespace, "patch", "pods", subresource="ephemeralcontainers"
    )
    # The administrator represents the controllers.
    client = next((person.client for person in debuggers), tenant.cluster.client)
    path = f"/api/v1/namespaces/{tenant.namespace}/pods/{name_of(running)}/ephemeralcontainers"

    def send(container: dict[str, Any]) -> RequestError | None:
        body = {"spec": {"ephemeralContainers": [container]}}
        return Attempt(
            "add a container", "PATCH", path, body=body, content_type=STRATEGIC_MERGE
        ).error(client)

    compliant = pod_variants.container(tenant, "look")
    problem = send(compliant)
    control = f"{tenant.namespace}: a valid ephemeral container is admitted by pods/ephemeralcontainers ({problem})"
    if not judge.control(problem is None, control):
        return

    scoped = about_namespace(judge, tenant.namespace, name=tenant.namespace)
    level = pod_violations.RESTRICTED if tenant.expects.pod_security == "restricted" else ()
    for breach in (*pod_violations.BASELINE, *level):
        # Ephemeral containers have neither ports, probes nor hooks.
        if not breach.in_container or breach.container or breach.spec:
            continue

        violating = copy.deepcopy(compliant)
        breach.apply(violating)
        subject = f"{tenant.namespace}: {breach.name} in an ephemeral container"
        _judge_admission(scoped, subject, breach, send(violating), scope="ephemeral-container")
