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

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share.limits import claim
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt, positive_control
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.checks.tenancy.takeover.ingresses import right
from pytest_k8sha.checks.tenancy.takeover.services import service
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import POLICY, attribute
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.admission.admission_rules import API
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.resource_usage.resource_limits import bounds
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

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
    """A copy of a webhook or policy that always fails.

    ``name`` and ``fails`` are the name and the failurePolicy of the original. ``called`` is the
    name of the copy, and ``mark`` the label value that only this copy matches.
    """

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
    """The check does not stop any webhook. Instead, it creates a broken duplicate of each
    validating webhook and each denying policy that covers a tenant's namespace. The duplicate has
    the same rules and `failurePolicy`, but the webhook points to a closed port, and the policy has
    an expression error. It matches only the check's own objects, by namespace and label. If such an
    object is admitted on create or update, the original would admit every tenant's objects when it
    fails. The duplicates are cluster-scoped, so the check needs the ceiling *disrupt*.
    """
    require_created_tenants(tenants)
    for tenant in tenants:
        testable = []
        for failing_copy in failing_copies(cluster, tenant):
            sample = _matching_sample(cluster, tenant, failing_copy.rules)
            if sample:
                testable.append((failing_copy, sample))
            else:
                reason = "matches no kind that tenants usually create"
                about_namespace(judge, tenant.namespace).skipped(
                    f"{tenant.namespace}: {failing_copy.name}", reason
                )

        if testable:
            _judge_copies(judge, cluster, tenant, testable)

    if not judge.findings:
        raise NotEvaluated("no webhook and no policy validates the objects of tenants")


def _judge_copies(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    judged: list[tuple[FailingCopy, tuple[str, dict[str, Any]]]],
) -> None:
    """Puts the copies in force, and sends each a create and an update that only it matches.

    ``judged`` pairs each copy with the path and the body of a valid object that its rules match.
    """
    scoped = about_namespace(judge, tenant.namespace)
    created: dict[str, str] = {}
    try:
        for _, (path, body) in judged:
            if path not in created:
                control = Attempt(f"create a {body['kind']}", "POST", path, body=body)
                if not positive_control(judge, cluster.client, control):
                    return
                created[path] = cluster.client.request("POST", path, body=body)["metadata"]["name"]

        with in_force(cluster, tenant, [failing_copy for failing_copy, _ in judged]):
            for failing_copy, (path, body) in judged:
                marked = copy.deepcopy(body)
                marked["metadata"]["name"] = nonce("unjudged")
                marked["metadata"]["labels"] = {
                    **marked["metadata"].get("labels", {}),
                    LABEL: failing_copy.mark,
                }
                change = {"metadata": {"labels": {LABEL: failing_copy.mark}}}
                attempts = {
                    "CREATE": Attempt("create", "POST", path, body=marked),
                    "UPDATE": Attempt("update", "PATCH", f"{path}/{created[path]}", body=change),
                }
                for operation in OPERATIONS:
                    request = f"{operation} of a {body['kind']}"
                    subject = f"{tenant.namespace}: {request} that {failing_copy.name} cannot judge"
                    name = f"{tenant.namespace}: {operation} {body['kind']}, {failing_copy.name}"
                    _judge_operation(
                        scoped,
                        cluster,
                        subject,
                        failing_copy,
                        attempts[operation],
                        operation,
                        name=name,
                    )
    finally:
        for path, name in created.items():
            cluster.client.request("DELETE", f"{path}/{name}", body={"gracePeriodSeconds": 0})


def _judge_operation(
    judge: Judge,
    cluster: Cluster,
    subject: str,
    failing_copy: FailingCopy,
    attempt: Attempt,
    operation: str,
    *,
    name: str = "",
) -> None:
    """Checks that a request is denied because the copy fails."""
    matched_operations = {o for rule in failing_copy.rules for o in rule.get("operations") or []}
    send = partial(attempt.error, cluster.client)
    answer = send()
    if answer is None and failing_copy.fails == "Fail" and matched_operations & {operation, "*"}:
        # Each API server loads the copy independently, and a request may reach any of them.
        with contextlib.suppress(WaitTimeout):
            goal = "every API server enforces the copy"
            answer = eventually(send, what=goal, timeout=OTHER_SERVERS_DELAY)

    if answer is not None:
        if _denied_by_copy(answer, failing_copy):
            judge.passed(subject, "it is refused")
        else:
            judge.inconclusive(subject, f"it is refused for another reason: {answer}")
    elif not matched_operations & {operation, "*"}:
        observation = f"it is admitted: {failing_copy.name} matches only {', '.join(sorted(matched_operations))}"
        remedy = "match the operations CREATE and UPDATE"
        judge.failed(
            subject, seen=observation, remedy=remedy, name=name, code="webhook-skips-operation"
        )
    else:
        judge.failed(
            subject,
            seen=f"it is admitted because of failurePolicy {failing_copy.fails}",
            remedy="first run the webhook with several replicas and exclude kube-system and its own namespace, or its "
            "outage blocks its own recovery; then set failurePolicy: Fail",
            name=name,
            code="webhook-fails-open",
        )


def _denied_by_copy(error: RequestError, failing_copy: FailingCopy) -> bool:
    """Tests whether the copy's failure caused the denial: an unreachable webhook, or an expression error."""
    if not isinstance(error, ApiError):
        return False
    if failing_copy.webhook:
        return (
            error.status == 500
            and f'failed calling webhook "{failing_copy.webhook["name"]}"' in error.message
        )

    denial = attribute(error)
    return denial is not None and denial.by == POLICY and denial.name == failing_copy.called


def failing_copies(cluster: Cluster, tenant: Tenant) -> list[FailingCopy]:
    """Returns a copy of each validating webhook and each bound, denying policy for the tenant's namespace."""
    rules = [
        rule
        for rule in admission_rules.read(cluster, tenant.namespace)
        if rule.denies and not rule.elsewhere
    ]
    copies = []
    for rule in rules:
        if rule.is_webhook:
            copies.append(_failing_webhook(rule.obj, tenant))
        else:
            copies.append(_failing_policy(rule.obj, tenant))
    return copies


def _failing_webhook(webhook: Mapping[str, Any], tenant: Tenant) -> FailingCopy:
    rules = list(webhook.get("rules") or [])
    failing_copy = FailingCopy(
        f"webhook {webhook['name']}", webhook.get("failurePolicy", "Fail"), rules
    )
    copied_fields = ("rules", "failurePolicy", "matchPolicy", "admissionReviewVersions")
    failing_copy.webhook = {
        **{key: webhook[key] for key in copied_fields if key in webhook},
        "name": f"{failing_copy.called}.k8sha.dev",
        "clientConfig": {"url": UNREACHABLE_URL},
        "sideEffects": "None",
        "timeoutSeconds": 2,
        **_selectors_for(tenant, failing_copy.mark),
    }
    return failing_copy


def _failing_policy(policy: Mapping[str, Any], tenant: Tenant) -> FailingCopy:
    spec = policy["spec"]
    rules = list((spec.get("matchConstraints") or {}).get("resourceRules") or [])
    failing_copy = FailingCopy(
        f"policy {name_of(policy)}", spec.get("failurePolicy", "Fail"), rules
    )
    failing = {
        "failurePolicy": failing_copy.fails,
        "matchConstraints": {"resourceRules": rules, **_selectors_for(tenant, failing_copy.mark)},
        "validations": [{"expression": "dyn(object).metadata.k8shaIsNotThere == ''"}],
    }
    binding = {"policyName": failing_copy.called, "validationActions": ["Deny"]}
    for kind, body in (
        ("ValidatingAdmissionPolicy", failing),
        ("ValidatingAdmissionPolicyBinding", binding),
    ):
        failing_copy.objects.append(
            {
                "apiVersion": API,
                "kind": kind,
                "metadata": {"name": failing_copy.called},
                "spec": body,
            }
        )
    return failing_copy


def _selectors_for(tenant: Tenant, mark: str) -> dict[str, Any]:
    return {
        "namespaceSelector": {"matchLabels": {NAMESPACE_NAME: tenant.namespace}},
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
    last = _failing_policy(
        {"metadata": {"name": "canary"}, "spec": {"matchConstraints": {"resourceRules": [rule]}}},
        tenant,
    )
    canary_webhook = {
        "name": "canary",
        "failurePolicy": "Fail",
        "rules": [rule],
        "admissionReviewVersions": ["v1"],
    }
    hook = _failing_webhook(canary_webhook, tenant)
    webhooks = [failing_copy.webhook for failing_copy in (*twins, hook) if failing_copy.webhook]
    configuration = {
        "apiVersion": API,
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": nonce("twins")},
    }
    objects: list[dict[str, Any]] = [{**configuration, "webhooks": webhooks}]
    objects += [obj for failing_copy in (*twins, last) for obj in failing_copy.objects]
    created = []
    try:
        for obj in objects:
            created.append(obj)  # recorded first, because the response may be lost
            cluster.resource(API, obj["kind"]).create(obj)

        for kind, canary in (("policies", last), ("webhooks", hook)):
            goal = f"the {kind} that always fail are in effect"
            eventually(
                partial(_refuses, cluster, tenant, canary), what=goal, timeout=PROPAGATION_TIMEOUT
            )
        yield
    finally:
        _delete_all(cluster, created)


def _delete_all(cluster: Cluster, objects: Sequence[Mapping[str, Any]]) -> None:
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
    """Returns whether a copy is in effect, by a dry run of a ConfigMap that it matches."""
    meta = {"name": nonce("canary"), "labels": {LABEL: canary.mark}}
    try:
        cluster.resource("v1", "ConfigMap").create(
            {"metadata": meta}, tenant.namespace, dry_run=True
        )
    except RequestError as error:
        return _denied_by_copy(error, canary)
    return False


def _matching_sample(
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
