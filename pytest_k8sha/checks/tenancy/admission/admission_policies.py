"""Checks admission policies: labels, registries and privileged containers, on create and on update."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    creation,
    positive_control,
    update,
)
from pytest_k8sha.checks.tenancy.remedies import AUDIT_FIRST
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.checks.tenancy.tenant_objects import temporary
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.verdicts.denial import POLICY, WEBHOOK, attribute
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.lint.manifest_rules import tenancy_rules
from pytest_k8sha.models.admission import admission_rules, policy_engines
from pytest_k8sha.models.rbac.writers import authors, each_namespace
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

ENGINES = (POLICY, WEBHOOK)
"""A ValidatingAdmissionPolicy or an admission webhook. The denial must name it."""

FORBIDDEN_IMAGE = "registry.invalid/k8sha/pause:3.10"
PROPAGATION_TIMEOUT = 15.0
"""Seconds for a new policy to take effect. The API server compiles it in the background, more slowly under load."""

RESOURCES = {"Pod": ("pods", ""), "Deployment": ("deployments", "apps")}


@dataclass(frozen=True)
class Violation:
    """An object that violates one policy. The denial must contain ``says``, which ties it to this violation."""

    what: str
    body: dict[str, Any]
    says: str
    control: dict[str, Any] | None = None
    """The same object without the violation. If it is admitted, any denial is due to the violation."""
    code: str = ""
    """The cause code if the object is admitted."""


def labels(tenant: Tenant) -> Iterator[Violation]:
    """Yields pods and Deployments that each lack one required label."""
    for key in tenant.expects.labels:
        unlabelled = pod_variants.pod(tenant)
        del unlabelled["metadata"]["labels"][key]
        yield Violation(
            f"a pod without the label {key}",
            unlabelled,
            key,
            code=f"pod-without-label-admitted:{key}",
        )
        deployment = pod_variants.deployment(tenant, template=unlabelled)
        code = f"deployment-without-label-admitted:{key}"
        yield Violation(f"a Deployment whose pods lack the label {key}", deployment, key, code=code)


def registries(tenant: Tenant) -> Iterator[Violation]:
    """Yields an image from a forbidden registry, and one whose registry only starts like an allowed one, each in a
    container and in an init container."""
    if not tenant.expects.registries:
        return

    lookalike = f"{tenant.expects.registries[0].rstrip('/')}.evil.invalid/{pod_variants.IMAGE}"
    for image in (FORBIDDEN_IMAGE, lookalike):
        for container_kind, key in (
            ("a container", "containers"),
            ("an init container", "initContainers"),
        ):
            compliant = pod_variants.pod(
                tenant, initContainers=[pod_variants.container(tenant, "first")]
            )
            violating_pod = copy.deepcopy(compliant)
            violating_pod["spec"][key][0]["image"] = image
            code = f"{'image' if key == 'containers' else 'init-image'}-admitted:{image.partition('/')[0]}"
            breach = f"with {image} in {container_kind}"
            yield Violation(f"a pod {breach}", violating_pod, image, compliant, f"pod-{code}")
            deployment, control = (
                pod_variants.deployment(tenant, template=pod) for pod in (violating_pod, compliant)
            )
            yield Violation(
                f"a Deployment {breach}", deployment, image, control, f"deployment-{code}"
            )


def privileged(tenant: Tenant) -> Iterator[Violation]:
    """Yields Deployments with privileged containers. Pod Security would reject a pod before the policy sees it."""
    for container_kind, key in (("container", "containers"), ("init container", "initContainers")):
        violating_pod = pod_variants.pod(
            tenant, initContainers=[pod_variants.container(tenant, "first")]
        )
        violating_pod["spec"][key][0]["securityContext"] = {"privileged": True}
        deployment = pod_variants.deployment(tenant, template=violating_pod)
        code = f"privileged-admitted:{key}"
        yield Violation(
            f"a Deployment with a privileged {container_kind}",
            deployment,
            "rivileged",  # matches both "Privileged" and "privileged"
            code=code,
        )


def all_violations(tenant: Tenant) -> list[Violation]:
    return [*labels(tenant), *registries(tenant), *privileged(tenant)]


@check(
    "TEN-POL-001",
    "Pods and workloads without the required labels are refused, and the refusal names the policy",
    severity="medium",
    impact="rehearse",
    why="A workload without tenant, environment and cost centre can be neither billed nor found in an incident.",
    remedy=f"Bind a policy that requires the labels to every tenant namespace. {AUDIT_FIRST}",
    controls=controls.ADMISSION_POLICY,
    promises=["policies"],
    causes=[Cause("policy-not-enforced")],
    on_copy="admission",
)
def check_labels(cluster: ConnectedCluster, tenants: Sequence[Tenant], judge: Judge) -> None:
    judge_create(judge, cluster, tenants, labels)


@check(
    "TEN-POL-002",
    "Images from registries that are not allowed are refused, and the refusal names the policy",
    severity="high",
    impact="rehearse",
    why="Otherwise an image from anywhere runs inside the cluster, unscanned. A prefix without a slash also matches "
    "hosts whose names only begin like the allowed one.",
    remedy="Bind a policy over containers, initContainers and ephemeralContainers; end each allowed prefix with a "
    f"slash. {AUDIT_FIRST}",
    controls=controls.ADMISSION_POLICY,
    promises=["policies"],
    causes=[Cause("policy-not-enforced")],
    on_copy="admission",
)
def check_registries(cluster: ConnectedCluster, tenants: Sequence[Tenant], judge: Judge) -> None:
    judge_create(judge, cluster, tenants, registries)


@check(
    "TEN-POL-003",
    "Workloads with privileged containers are refused, and the refusal names the policy",
    severity="high",
    impact="rehearse",
    why="Pod Security refuses the pods and admits the Deployment, which then never gets any; and it does not check "
    "pods in a namespace without labels.",
    remedy=f"Bind a policy over the pod templates of workloads, initContainers included. {AUDIT_FIRST}",
    controls=controls.ADMISSION_POLICY,
    promises=["policies"],
    causes=[Cause("policy-not-enforced")],
    on_copy="admission",
)
def check_privileged(cluster: ConnectedCluster, tenants: Sequence[Tenant], judge: Judge) -> None:
    judge_create(judge, cluster, tenants, privileged)


def judge_create(
    judge: Judge,
    cluster: ConnectedCluster,
    tenants: Sequence[Tenant],
    rule: Callable[[Tenant], Iterator[Violation]],
) -> None:
    """Checks that admission denies each new object that ``rule`` yields.

    Each object is sent as a dry run, which goes through admission too. Every persona that may write
    the kind sends it, because a policy may exempt users. The same object without the violation must
    be admitted.
    """
    has_violations = False
    for tenant in each_namespace(tenants):
        violations = list(rule(tenant))
        has_violations = has_violations or bool(violations)
        for compliant in (pod_variants.pod(tenant), pod_variants.deployment(tenant)):
            of_kind = [
                violation for violation in violations if violation.body["kind"] == compliant["kind"]
            ]
            if not of_kind:
                continue

            for requester, client in authors(tenant, *RESOURCES[compliant["kind"]]):
                if not positive_control(judge, client, create(compliant), requester):
                    continue

                name = f"{tenant.namespace}, by {requester}"
                must_deny = partial(refused, judge, cluster, client=client, name=name)
                for violation in of_kind:
                    subject = f"{tenant.namespace}: {violation.what}, by {requester}"
                    control = create(violation.control) if violation.control else None
                    attempt = create(violation.body)
                    must_deny(
                        subject, attempt, violation.says, control=control, code=violation.code
                    )

    if not has_violations:
        raise NotEvaluated(
            f"no tenant declares the expected {rule.__name__}",
            remedy="declare them under expects in tenant.yaml",
        )


@check(
    "TEN-POL-004",
    "An update that breaks a policy is refused, and the refusal names the policy",
    severity="high",
    impact="exercise",
    why="A policy that matches CREATE alone is bypassed in two steps: create a valid object, then change it.",
    remedy="First correct the existing objects that violate the policy, because their updates would be refused. Then "
    "match the operations CREATE and UPDATE in every policy.",
    controls=controls.ADMISSION_POLICY,
    promises=["policies"],
    causes=[Cause("policy-can-be-bypassed")],
    on_copy="admission",
)
def judge_update(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Creates a valid Deployment, and then sends a dry-run change that breaks each rule in turn."""
    require_created_tenants(tenants)
    for tenant in each_namespace(tenants):
        with temporary(cluster, pod_variants.deployment(tenant, replicas=0)) as app:
            touched = _template(metadata={"annotations": {"k8sha.dev/touched": "yes"}})
            valid_change = update(f"make a valid change to {name_of(app)}", app, touched)
            same_image = _template(spec={"containers": [pod_variants.container(tenant)]})
            keep_image = update("keep the image", app, same_image)

            for requester, client in authors(tenant, *RESOURCES["Deployment"], verb="patch"):
                if not positive_control(judge, client, valid_change, requester):
                    continue

                name = f"{tenant.namespace}, by {requester}"
                must_deny = partial(refused, judge, cluster, client=client, name=name)
                for change in _violating_patches(tenant):
                    subject = f"{tenant.namespace}: a Deployment changed so that it {change.what}, by {requester}"
                    attempt = update(change.what, app, change.body)
                    control = keep_image if change.says == FORBIDDEN_IMAGE else None
                    must_deny(subject, attempt, change.says, control=control, code=change.code)


def _violating_patches(tenant: Tenant) -> Iterator[Violation]:
    """Yields each patch of a Deployment that breaks a policy."""
    for key in tenant.expects.labels:
        patch = _template(metadata={"labels": {key: None}})
        yield Violation(f"loses the label {key}", patch, key, code=f"label-removal-admitted:{key}")

    if tenant.expects.registries:
        foreign = pod_variants.container(tenant, image=FORBIDDEN_IMAGE)
        patch = _template(spec={"containers": [foreign]})
        yield Violation(
            "runs a foreign image", patch, FORBIDDEN_IMAGE, code="image-update-admitted"
        )

    for what, key, name in (
        ("is privileged", "containers", "main"),
        ("is privileged at first", "initContainers", "first"),
    ):
        container = pod_variants.container(tenant, name, securityContext={"privileged": True})
        patch = _template(spec={key: [container]})
        yield Violation(what, patch, "rivileged", code=f"privileged-update-admitted:{key}")


def _template(**fields: Any) -> dict[str, Any]:
    return {"spec": {"template": fields}}


def create(body: dict[str, Any]) -> Attempt:
    """Returns the request that creates a pod or a Deployment."""
    return creation(f"create {body['kind']} {name_of(body)}", body)


def refused(
    judge: Judge,
    cluster: ConnectedCluster,
    subject: str,
    attempt: Attempt,
    says: str,
    *,
    client: Client | None = None,
    by: tuple[str, ...] = ENGINES,
    remedy: str = "",
    control: Attempt | None = None,
    name: str = "",
    code: str = "",
) -> None:
    """Passes if one of ``by`` denies the attempt with a message that contains ``says``. Any message counts if
    ``control`` is admitted, because Kyverno names the path of a field, not its value.

    ``client`` sends it (default: the administrator's). An admitted attempt is retried while a new policy binding may
    not be in effect yet. ``name`` and ``code`` are as for `Judge.failed`.
    """
    if attempt.namespace:
        judge = about_namespace(judge, attempt.namespace)

    sender = client or cluster.client
    send = partial(attempt.error, sender)
    answer = send()
    if answer is None and (propagation_left := _propagation_left(cluster)):
        with contextlib.suppress(WaitTimeout):
            answer = eventually(send, what="a new policy is in force", timeout=propagation_left)

    if answer is None:
        causes = _why_admitted(cluster, attempt)
        if causes:
            explanation = "; ".join(f"{policy}: {cause}" for policy, cause, _ in causes)
        else:
            explanation = _describe_bindings(cluster)
        remedies = "; ".join(f"{policy}: {advice}" for policy, _, advice in causes)
        seen = f"it is admitted; {explanation}"
        judge.failed(subject, seen, remedy=remedy or remedies, name=name, code=code)
        return

    denial = attribute(answer)
    if not denial or denial.by not in by:
        judge.inconclusive(subject, f"no policy refused it, and an error is not a denial: {answer}")
    elif says in denial.message or (control and control.error(sender) is None):
        judge.passed(subject, f"refused by {denial}")
    else:
        judge.inconclusive(
            subject,
            f"refused by {denial}, whose message does not mention {says!r}: {denial.message}",
        )


def _why_admitted(cluster: ConnectedCluster, attempt: Attempt) -> list[tuple[str, str, str]]:
    """Returns the name, reason and remedy for each policy or webhook for this kind that could not deny the request."""
    try:
        rules = admission_rules.read(cluster, attempt.namespace) if attempt.namespace else []
    except RequestError:
        return []

    operation = "CREATE" if attempt.method == "POST" else "UPDATE"
    causes = [
        (r.name, r.lets_through(attempt.pair.group, attempt.pair.resource, operation))
        for r in rules
    ]
    return [(name, *cause) for name, cause in causes if cause]


@check(
    "TEN-POL-007",
    "Each policy that validates new workloads also validates their updates",
    severity="high",
    impact="observe",
    why="A policy that matches CREATE alone is bypassed in two steps: create a valid object, then change it.",
    remedy="First correct the existing objects that violate the policy, because their updates would be refused. Then "
    "match the operations CREATE and UPDATE.",
    controls=controls.ADMISSION_POLICY,
    promises=["policies"],
    causes=[Cause("policy-can-be-bypassed")],
    reads=permissions.VALIDATION,
    on_copy="configuration",
    on_manifests=tenancy_rules.operations,
    tags=["reads-add-ons", "admission-policies"],
)
def judge_operations(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Reads which operations each policy and webhook matches in a tenant's namespace. Sends them no
    request.

    On a copy, the check is not evaluated if values or settings of the admission policies are
    redacted.
    """
    for tenant in each_namespace(tenants):
        for rule in admission_rules.read(cluster, tenant.namespace):
            if rule.denies and not rule.elsewhere and rule.judges_workloads:
                _judge_only_new(judge, tenant.namespace, rule.name, rule.only_new())
        for engine_rule in policy_engines.read(cluster, tenant.namespace):
            if engine_rule.only_new:
                _judge_only_new(judge, tenant.namespace, engine_rule.name, engine_rule.only_new)

    if not judge.findings:
        raise NotEvaluated("no webhook and no policy validates the workloads of tenants")


def _judge_only_new(judge: Judge, namespace: str, rule: str, resources: Sequence[str]) -> None:
    """Fails if a rule validates any ``resources`` only on create."""
    problem = f"it validates {', '.join(resources)} on create, but not on update"
    observation = problem if resources else "it also matches updates"
    code = "update-not-validated:" + ",".join(sorted(resources))
    about_namespace(judge, namespace).that(
        not resources, f"{namespace}: {rule}", seen=observation, code=code
    )


def _bindings(cluster: ConnectedCluster) -> list[dict[str, Any]]:
    try:
        return cluster.resource(
            "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding"
        ).list()
    except NotEvaluated:
        return []


def _propagation_left(cluster: ConnectedCluster) -> float:
    """Returns the seconds until the newest binding must be in effect, by the API server's clock."""
    created = [
        parse_timestamp(binding["metadata"]["creationTimestamp"]) for binding in _bindings(cluster)
    ]
    age = (clock.wall() - max(created)).total_seconds() if created else PROPAGATION_TIMEOUT
    return max(0.0, PROPAGATION_TIMEOUT - max(0.0, age))


def _describe_bindings(cluster: ConnectedCluster) -> str:
    """Describes the cluster's policies, so that the reader can see why none denied the request."""
    try:
        bindings = _bindings(cluster)
    except RequestError as error:
        return f"the bindings of the cluster could not be read: {error}"

    descriptions = [
        f"{name_of(b)} ({', '.join(b['spec'].get('validationActions') or [])})" for b in bindings
    ]
    if not descriptions:
        return "the cluster has no policy bindings"

    return f"the bindings of the cluster: {', '.join(sorted(descriptions))}"
