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
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls, tenant_objects
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    creation,
    positive_control,
    update,
)
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import POLICY, attribute
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.admission.admission_rules import API, operations_on
from pytest_k8sha.models.tenants import pod_variants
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
    fails. The duplicates are cluster-scoped, so the check needs the ceiling *disrupt*. A policy that
    matches a tenant's objects only by `resourceNames` is inconclusive.
    """
    require_created_tenants(tenants)
    for tenant in tenants:
        testable = []
        for failing_copy in failing_copies(cluster, tenant):
            sample = _matching_sample(cluster, tenant, failing_copy.rules)
            if sample:
                testable.append((failing_copy, sample))
            else:
                _report_untested(judge, cluster, tenant, failing_copy)

        if testable:
            _judge_copies(judge, cluster, tenant, testable)

    if not judge.findings:
        raise NotEvaluated("no webhook and no policy validates the objects of tenants")


def _report_untested(
    judge: Judge, cluster: Cluster, tenant: Tenant, failing_copy: FailingCopy
) -> None:
    """Reports a copy that matches no sample. It is skipped only if it guards none of their kinds."""
    judge = about_namespace(judge, tenant.namespace)
    subject = f"{tenant.namespace}: {failing_copy.name}"

    for_any_name = [{**rule, "resourceNames": []} for rule in failing_copy.rules]
    sample = _matching_sample(cluster, tenant, for_any_name)
    if sample:
        reason = f"matches a {sample['kind']} only by resourceNames, so the check cannot test it"
        judge.inconclusive(subject, f"{reason}; its failurePolicy is {failing_copy.fails}")
    else:
        judge.skipped(subject, "matches no kind that tenants usually create")


def _judge_copies(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    judged: list[tuple[FailingCopy, dict[str, Any]]],
) -> None:
    """Puts the copies in force, and sends each a create and an update that only it matches.

    ``judged`` pairs each copy with a valid object that its rules match.
    """
    with ExitStack() as stack:
        existing: dict[str, dict[str, Any]] = {}  # by kind
        for _, sample in judged:
            if sample["kind"] not in existing:
                control = creation(f"create a {sample['kind']}", sample)
                if not positive_control(judge, cluster.client, control):
                    return
                existing[sample["kind"]] = stack.enter_context(
                    tenant_objects.temporary(cluster, sample)
                )

        stack.enter_context(in_force(cluster, tenant, [failing_copy for failing_copy, _ in judged]))
        for failing_copy, sample in judged:
            kind = sample["kind"]
            labels = {LABEL: failing_copy.mark}
            marked = copy.deepcopy(sample)
            marked["metadata"]["name"] = nonce("unjudged")
            marked["metadata"]["labels"] |= labels
            attempts = {
                "CREATE": creation("create", marked),
                "UPDATE": update("update", existing[kind], {"metadata": {"labels": labels}}),
            }

            for operation, attempt in attempts.items():
                subject = f"{tenant.namespace}: {operation} of a {kind} that {failing_copy.name} cannot judge"
                name = f"{tenant.namespace}: {operation} {kind}, {failing_copy.name}"
                scoped = about_namespace(judge, tenant.namespace, name=name)
                _judge_operation(scoped, cluster, subject, failing_copy, attempt, operation)


def _judge_operation(
    judge: Judge,
    cluster: Cluster,
    subject: str,
    failing_copy: FailingCopy,
    attempt: Attempt,
    operation: str,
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
        judge.failed(subject, seen=observation, remedy=remedy, code="webhook-skips-operation")
    else:
        judge.failed(
            subject,
            seen=f"it is admitted because of failurePolicy {failing_copy.fails}",
            remedy="first run the webhook with several replicas and exclude kube-system and its own namespace, or its "
            "outage blocks its own recovery; then set failurePolicy: Fail",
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
    copies = []
    for rule in admission_rules.read(cluster, tenant.namespace):
        if rule.denies and not rule.elsewhere:
            make_copy = _failing_webhook if rule.is_webhook else _failing_policy
            copies.append(make_copy(rule.obj, tenant))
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
        metadata = {"name": failing_copy.called}
        failing_copy.objects.append(
            {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": body}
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
    with ExitStack() as stack:
        for obj in objects:
            resource = cluster.resource(API, obj["kind"])
            # Registered first, because the response may be lost.
            stack.callback(resource.delete, name_of(obj), missing_ok=True)
            resource.create(obj)

        for kind, canary in (("policies", last), ("webhooks", hook)):
            goal = f"the {kind} that always fail are in effect"
            eventually(
                partial(_refuses, cluster, tenant, canary), what=goal, timeout=PROPAGATION_TIMEOUT
            )
        yield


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
) -> dict[str, Any] | None:
    """Returns a valid object of the first kind that tenants create, and whose creation the rules match."""
    samples = [
        tenant_objects.manifest(tenant, "v1", "ConfigMap", "judged"),
        pod_variants.deployment(tenant, replicas=0),
        tenant_objects.service(tenant),
        pod_variants.pod(tenant),
        tenant_objects.ingress(tenant),
        tenant_objects.claim(tenant, tenant_objects.smallest_claim(cluster, tenant.namespace)),
        tenant_objects.manifest(tenant, "v1", "Secret", "judged"),
    ]
    for sample in samples:
        pair = creation("create", sample).pair
        if "CREATE" in operations_on(rules, pair.group, pair.resource):
            return sample
    return None
