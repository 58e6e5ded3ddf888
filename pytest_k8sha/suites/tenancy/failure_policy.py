"""Checks whether the API server denies or admits an object when a webhook or policy fails.

No real webhook is stopped. Each webhook and policy that applies to a tenant's namespace gets a copy with the same rules
and failurePolicy that always fails: the webhook's URL points to a closed port, and the policy's expression reads a
missing field. The copy matches only the check's own objects, by namespace and by a unique label value. On create and on
update, the API server treats such an object as it would treat all objects if the original failed. The copies are
cluster-scoped, so the check needs a cluster that may be disrupted.
"""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.clusters.kube.quantity import parse
from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.denial import POLICY, attribute
from pytest_k8sha.rules.tenancy import admission_rules, pod_variants
from pytest_k8sha.rules.tenancy.admission_rules import API
from pytest_k8sha.rules.tenancy.resource_limits import bounds
from pytest_k8sha.rules.tenancy.subjects import about_namespace
from pytest_k8sha.suites.tenancy import controls
from pytest_k8sha.suites.tenancy.forbidden_requests import Attempt, positive_control
from pytest_k8sha.suites.tenancy.ingresses import right
from pytest_k8sha.suites.tenancy.limits import claim
from pytest_k8sha.suites.tenancy.requirements import require_created_tenants
from pytest_k8sha.suites.tenancy.services import service

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.tenancy.tenant import Tenant

LABEL = "k8sha.dev/unjudged"
UNREACHABLE_URL = "https://127.0.0.1:1/"
"""A closed port: port 1 on the API server's own host."""
PROPAGATION_TIMEOUT = 60.0
"""Seconds for the copies to take effect. The API server loads and compiles them in the background, after all else."""
OTHER_SERVERS_DELAY = 5.0
"""Additional seconds for the API servers that the first poll did not reach."""
OPERATIONS = ("CREATE", "UPDATE")


@dataclass
class FailingCopy:
    """A copy of a webhook or policy that always fails. ``name`` is that of the original. ``mark`` is the label value
    that only this copy matches."""

    name: str
    fails: str
    rules: list[dict[str, Any]]
    objects: list[dict[str, Any]] = field(default_factory=list)
    """The policy and binding to create. Webhook copies share one configuration instead."""
    webhook: dict[str, Any] | None = None
    mark: str = field(default_factory=lambda: nonce("m"))
    called: str = field(default_factory=lambda: nonce("twin"))


@check(
    "TEN-POL-005",
    "Requests that a webhook or a policy cannot evaluate are refused, on create and on update",
    severity="high",
    impact="disrupt",
    promises=["policies"],
    why="A user who makes the webhook fail, by load or by an object that it does not understand, otherwise gets "
    "anything admitted; and a webhook that is not called for updates is bypassed in two steps.",
    remedy="First run the webhook with several replicas and exclude kube-system and its own namespace, or its outage "
    "blocks its own recovery. Then set failurePolicy: Fail, and match CREATE and UPDATE.",
    controls=controls.ADMISSION_POLICY,
    causes=[
        Cause(
            "policy-fails-open",
            "exposed",
            "{object} {admits|admit} requests that a policy cannot evaluate",
            object="namespace",
        )
    ],
)
def judge_failures(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Sends objects of a kind that each copy matches, on create and on update.

    The check does not stop any webhook. Instead, it creates a broken copy of each validating
    webhook and each denying policy that covers a tenant's namespace. The copy has the same rules
    and `failurePolicy`, but the webhook points to a closed port, and the policy has an expression
    error. It matches only the check's own objects, by namespace and label. If such an object is
    admitted on create or update, the original would admit every tenant's objects when it fails. The
    copies are cluster-scoped, so the check needs the ceiling *disrupt*.
    """
    require_created_tenants(tenants)
    for tenant in tenants:
        copies = failing_copies(cluster, tenant)
        testable = [
            (twin, kind) for twin in copies if (kind := _kind_of(cluster, tenant, twin.rules))
        ]
        for twin in copies:
            if twin not in [t for t, _ in testable]:
                reason = "matches no kind that tenants usually create"
                about_namespace(judge, tenant.namespace).skipped(
                    f"{tenant.namespace}: {twin.name}", reason
                )

        if testable:
            _judge(judge, cluster, tenant, testable)

    if not judge.findings:
        raise NotEvaluated("no webhook and no policy validates the objects of tenants")


def _judge(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    judged: list[tuple[FailingCopy, tuple[str, dict[str, Any]]]],
) -> None:
    scoped = about_namespace(judge, tenant.namespace)
    created: dict[str, str] = {}
    try:
        for _, (path, body) in judged:
            if path not in created:
                control = Attempt(f"create a {body['kind']}", "POST", path, body=body)
                if not positive_control(judge, cluster.client, control):
                    return
                created[path] = cluster.client.request("POST", path, body=body)["metadata"]["name"]

        with in_force(cluster, tenant, [twin for twin, _ in judged]):
            for twin, (path, body) in judged:
                marked = copy.deepcopy(body)
                marked["metadata"]["name"] = nonce("unjudged")
                marked["metadata"]["labels"] = {
                    **marked["metadata"].get("labels", {}),
                    LABEL: twin.mark,
                }
                change = {"metadata": {"labels": {LABEL: twin.mark}}}
                attempts = {
                    "CREATE": Attempt("create", "POST", path, body=marked),
                    "UPDATE": Attempt("update", "PATCH", f"{path}/{created[path]}", body=change),
                }
                for operation in OPERATIONS:
                    subject = f"{tenant.namespace}: {operation} of a {body['kind']} that {twin.name} cannot judge"
                    name = f"{tenant.namespace}: {operation} {body['kind']}, {twin.name}"
                    _judge_one(
                        scoped, cluster, subject, twin, attempts[operation], operation, name=name
                    )
    finally:
        for path, name in created.items():
            cluster.client.request("DELETE", f"{path}/{name}", body={"gracePeriodSeconds": 0})


def _judge_one(
    judge: Judge,
    cluster: Cluster,
    subject: str,
    twin: FailingCopy,
    attempt: Attempt,
    operation: str,
    *,
    name: str = "",
) -> None:
    matched_operations = {o for rule in twin.rules for o in rule.get("operations") or []}
    send = partial(attempt.error, cluster.client)
    answer = send()
    if answer is None and twin.fails == "Fail" and matched_operations & {operation, "*"}:
        # Each API server loads the copy independently, and a request may reach any of them.
        with contextlib.suppress(WaitTimeout):
            goal = "every API server enforces the copy"
            answer = eventually(send, what=goal, timeout=OTHER_SERVERS_DELAY)

    if answer is not None:
        if _denied_by_copy(answer, twin):
            judge.passed(subject, "it is refused")
        else:
            judge.inconclusive(subject, f"it is refused for another reason: {answer}")
    elif not matched_operations & {operation, "*"}:
        observation = (
            f"it is admitted: {twin.name} matches only {', '.join(sorted(matched_operations))}"
        )
        remedy = "match the operations CREATE and UPDATE"
        judge.failed(
            subject, seen=observation, remedy=remedy, name=name, code="webhook-skips-operation"
        )
    else:
        judge.failed(
            subject,
            seen=f"it is admitted because of failurePolicy {twin.fails}",
            remedy="first run the webhook with several replicas and exclude kube-system and its own namespace, or its "
            "outage blocks its own recovery; then set failurePolicy: Fail",
            name=name,
            code="webhook-fails-open",
        )


def _denied_by_copy(error: RequestError, twin: FailingCopy) -> bool:
    """Tests whether the copy's failure caused the denial: an unreachable webhook, or an expression error."""
    if not isinstance(error, ApiError):
        return False
    if twin.webhook:
        return (
            error.status == 500
            and f'failed calling webhook "{twin.webhook["name"]}"' in error.message
        )

    denial = attribute(error)
    return denial is not None and denial.by == POLICY and denial.name == twin.called


def failing_copies(cluster: Cluster, tenant: Tenant) -> list[FailingCopy]:
    """Returns a copy of each validating webhook and each bound, denying policy for the tenant's namespace."""
    rules = [
        rule
        for rule in admission_rules.read(cluster, tenant.namespace)
        if rule.denies and not rule.elsewhere
    ]
    return [
        _webhook(rule.obj, tenant) if rule.is_webhook else _policy(rule.obj, tenant)
        for rule in rules
    ]


def _webhook(webhook: Mapping[str, Any], tenant: Tenant) -> FailingCopy:
    rules = list(webhook.get("rules") or [])
    twin = FailingCopy(f"webhook {webhook['name']}", webhook.get("failurePolicy", "Fail"), rules)
    copied_fields = ("rules", "failurePolicy", "matchPolicy", "admissionReviewVersions")
    twin.webhook = {
        **{key: webhook[key] for key in copied_fields if key in webhook},
        "name": f"{twin.called}.k8sha.dev",
        "clientConfig": {"url": UNREACHABLE_URL},
        "sideEffects": "None",
        "timeoutSeconds": 2,
        **_narrowed(tenant, twin.mark),
    }
    return twin


def _policy(policy: Mapping[str, Any], tenant: Tenant) -> FailingCopy:
    spec = policy["spec"]
    rules = list((spec.get("matchConstraints") or {}).get("resourceRules") or [])
    twin = FailingCopy(f"policy {name_of(policy)}", spec.get("failurePolicy", "Fail"), rules)
    failing = {
        "failurePolicy": twin.fails,
        "matchConstraints": {"resourceRules": rules, **_narrowed(tenant, twin.mark)},
        "validations": [{"expression": "dyn(object).metadata.k8shaIsNotThere == ''"}],
    }
    binding = {"policyName": twin.called, "validationActions": ["Deny"]}
    for kind, body in (
        ("ValidatingAdmissionPolicy", failing),
        ("ValidatingAdmissionPolicyBinding", binding),
    ):
        twin.objects.append(
            {"apiVersion": API, "kind": kind, "metadata": {"name": twin.called}, "spec": body}
        )
    return twin


def _narrowed(tenant: Tenant, mark: str) -> dict[str, Any]:
    return {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": tenant.namespace}},
        "objectSelector": {"matchLabels": {LABEL: mark}},
    }


@contextmanager
def in_force(cluster: Cluster, tenant: Tenant, twins: Sequence[FailingCopy]) -> Iterator[None]:
    """Creates the copies, waits until they take effect, and deletes them afterwards. Two more copies, which deny
    requests, are created last to signal that moment."""
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["configmaps"],
        "operations": ["CREATE"],
    }
    last = _policy(
        {"metadata": {"name": "canary"}, "spec": {"matchConstraints": {"resourceRules": [rule]}}},
        tenant,
    )
    canary_webhook = {
        "name": "canary",
        "failurePolicy": "Fail",
        "rules": [rule],
        "admissionReviewVersions": ["v1"],
    }
    hook = _webhook(canary_webhook, tenant)
    webhooks = [twin.webhook for twin in (*twins, hook) if twin.webhook]
    configuration = {
        "apiVersion": API,
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": nonce("twins")},
    }
    objects: list[dict[str, Any]] = [{**configuration, "webhooks": webhooks}]
    objects += [obj for twin in (*twins, last) for obj in twin.objects]
    created = []
    try:
        for obj in objects:
            created.append(obj)  # recorded first, because the response may be lost
            cluster.resource(API, obj["kind"]).create(obj)

        for canary in (last, hook):
            goal = (
                f"the {'webhooks' if canary.webhook else 'policies'} that always fail are in effect"
            )
            eventually(
                partial(_refuses, cluster, tenant, canary), what=goal, timeout=PROPAGATION_TIMEOUT
            )
        yield
    finally:
        _remove(cluster, created)


def _remove(cluster: Cluster, objects: Sequence[Mapping[str, Any]]) -> None:
    """Tries to delete every object, then raises the first error."""
    errors = []
    for obj in objects:
        try:
            cluster.resource(API, obj["kind"]).delete(name_of(obj))
        except RequestError as error:
            if not (isinstance(error, ApiError) and error.status == 404):
                errors.append(error)

    if errors:
        raise errors[0]


def _refuses(cluster: Cluster, tenant: Tenant, canary: FailingCopy) -> bool:
    meta = {"name": nonce("canary"), "labels": {LABEL: canary.mark}}
    try:
        cluster.resource("v1", "ConfigMap").create(
            {"metadata": meta}, tenant.namespace, dry_run=True
        )
    except RequestError as error:
        return _denied_by_copy(error, canary)
    return False


def _kind_of(
    cluster: Cluster, tenant: Tenant, rules: Sequence[Mapping[str, Any]]
) -> tuple[str, dict[str, Any]] | None:
    """Returns the path and a valid object of the first kind that the rules match and that tenants create."""
    for (group, resource), body in _sample_objects(cluster, tenant).items():
        for rule in rules:
            if not {"CREATE", "*"} & {*(rule.get("operations") or ())}:
                continue  # the rule only guards updates or deletions
            groups = rule.get("apiGroups") or []
            resources = rule.get("resources") or []
            if {group, "*"} & set(groups) and {resource, "*", "*/*"} & set(resources):
                base = f"/apis/{body['apiVersion']}" if group else "/api/v1"
                return f"{base}/namespaces/{tenant.namespace}/{resource}", body
    return None


def _sample_objects(cluster: Cluster, tenant: Tenant) -> dict[tuple[str, str], dict[str, Any]]:
    meta = {
        "name": nonce("judged"),
        "namespace": tenant.namespace,
        "labels": dict(tenant.expects.labels),
    }
    size = bounds(cluster, tenant.namespace, "PersistentVolumeClaim").least.get(
        "storage", parse("1Gi")
    )
    return {
        ("", "configmaps"): {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta},
        ("apps", "deployments"): pod_variants.deployment(tenant, replicas=0),
        ("", "services"): service(tenant, {}),
        ("", "pods"): pod_variants.pod(tenant),
        ("networking.k8s.io", "ingresses"): right(tenant),
        ("", "persistentvolumeclaims"): claim(tenant, size, tenant.expects.labels),
        ("", "secrets"): {"apiVersion": "v1", "kind": "Secret", "metadata": meta},
    }
