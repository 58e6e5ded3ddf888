"""Checks for labels that exempt an object or a namespace from admission policies, by a selector or in their code."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.admission_policies import (
    ENGINES,
    all_violations,
    create,
    refused,
)
from pytest_k8sha.checks.tenancy.admission.label_references import referenced_labels
from pytest_k8sha.checks.tenancy.forbidden_requests import forbid_all, positive_control
from pytest_k8sha.checks.tenancy.takeover.hijacking import REFUSED_BY, relabelling
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.verdicts.denial import attribute
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.admission import policy_engines
from pytest_k8sha.models.admission.policy_engines import EngineRule
from pytest_k8sha.models.network.policy import Selector
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.models.tenants.tenant import Tenant

Labels = dict[str, str | None]
"""A label change. The value None removes the label."""

OTHER = "k8sha-other"
"""A value that no selector names. Removing a required label instead would get the object denied for that reason."""

MAX_LABEL_CHANGES = 8
"""The maximum number of label changes to try on each object and each namespace."""


@dataclass
class SelectorExemptions:
    """The label changes that exempt an object, and those that exempt a namespace, from a policy or webhook.

    ``by`` names those policies and webhooks. ``annotations`` exempt an object from a policy engine.
    """

    objects: list[Labels] = field(default_factory=list)
    namespaces: list[Labels] = field(default_factory=list)
    by: list[str] = field(default_factory=list)
    annotations: list[policy_engines.ExemptingAnnotation] = field(default_factory=list)


def find_exemptions(cluster: Cluster, tenant: Tenant) -> SelectorExemptions:
    """Reads the selectors and the code of the policies, bindings and validating webhooks for the tenant's namespace.
    Changes that add labels come first: an object that lacks one may be refused for that."""
    labels = labels_of(cluster.resource("v1", "Namespace").get(tenant.namespace))
    exemptions = SelectorExemptions()

    applying = []
    for rule in _built_in_rules(cluster):
        selectors = map(Selector.model_validate, rule.namespace_selectors)
        if all(selector.matches(labels) for selector in selectors):
            applying.append(rule)

    names = {rule.name for rule in applying}
    for annotation in policy_engines.EXEMPTING_ANNOTATIONS:
        if f"webhook {annotation.webhook}" in names:
            exemptions.annotations.append(annotation)

    # The policies of an engine have selectors of their own, besides those of its webhook.
    applying += policy_engines.read(cluster, tenant.namespace)

    def collect(name: str, changes: list[Labels], into: list[Labels]) -> None:
        for change in changes:
            exemptions.by.append(name)
            if change not in into:
                into.append(change)

    for rule in applying:
        for selector in rule.object_selectors:
            collect(rule.name, exempting_changes(selector, {}), exemptions.objects)
        for selector in rule.namespace_selectors:
            collect(rule.name, exempting_changes(selector, labels), exemptions.namespaces)

        # A required label is read because it is validated, and another value would get the object denied for that.
        for key, value in referenced_labels(rule.code):
            if key not in tenant.expects.labels:
                collect(rule.name, [{key: value}], exemptions.objects)

    exemptions.objects.sort(key=_takes_label_away)
    exemptions.namespaces.sort(key=_takes_label_away)
    return exemptions


def _takes_label_away(change: Labels) -> bool:
    return None in change.values() or OTHER in change.values()


def trials(changes: Sequence[Labels]) -> list[Labels]:
    """Returns all changes combined, because several policies may match an object, and each change alone, because
    another label may cause a denial."""
    together = {key: value for change in changes for key, value in change.items()}
    if not changes:
        return []
    return [together, *(change for change in changes if change != together)]


def format_labels(labels: Labels) -> str:
    return ", ".join(
        f"{key}={value}" if value is not None else f"no {key}" for key, value in labels.items()
    )


def exempting_changes(selector: Mapping[str, Any], labels: Mapping[str, str]) -> list[Labels]:
    """Returns each single-label change after which the selector no longer matches; none if it matches everything.
    ``labels`` are the current labels, empty for an object that does not exist yet."""
    changed = None if labels else OTHER
    changes: list[Labels] = [{key: changed} for key in selector.get("matchLabels") or {}]
    for expression in selector.get("matchExpressions") or []:
        key = expression["key"]
        operator = expression["operator"]
        # The value of the label for which the expression is false.
        if operator == "NotIn":
            value = expression["values"][0]
        else:
            value = {"DoesNotExist": "yes", "Exists": None, "In": changed}[operator]
        changes.append({key: value})
    return changes


def _built_in_rules(cluster: Cluster) -> Iterator[EngineRule]:
    """Yields each policy and webhook. All of its selectors must match: a policy has its own and those of its
    binding."""
    group = "admissionregistration.k8s.io/v1"
    for hook in cluster.resource(group, "ValidatingWebhookConfiguration").list():
        for webhook in hook.get("webhooks") or []:
            conditions = webhook.get("matchConditions")
            yield EngineRule(
                f"webhook {webhook['name']}", *_selector_pair(webhook), code=conditions
            )

    policies = {
        name_of(p): p["spec"] for p in cluster.resource(group, "ValidatingAdmissionPolicy").list()
    }
    for binding in cluster.resource(group, "ValidatingAdmissionPolicyBinding").list():
        spec = binding["spec"]
        policy = policies.get(spec["policyName"]) or {}
        matching = (spec.get("matchResources") or {}, policy.get("matchConstraints") or {})
        yield EngineRule(f"policy {spec['policyName']}", *_selector_pair(*matching), code=policy)


def _selector_pair(*matching: dict[str, Any]) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    objects = [match.get("objectSelector") or {} for match in matching]
    namespaces = [match.get("namespaceSelector") or {} for match in matching]
    return objects, namespaces


@check(
    "TEN-POL-006",
    "No label that a tenant can set exempts its objects or its namespace from a policy",
    severity="high",
    impact="rehearse",
    promises=["policies"],
    why="An objectSelector exempts every object that carries a label, and authors label their own objects; a "
    "namespaceSelector is safe only as long as tenants cannot relabel their namespaces.",
    remedy="Exempt by namespace and by user instead of by labels of objects, and let only the platform change "
    "namespaces.",
    controls=controls.ADMISSION_POLICY,
    causes=[
        Cause("policy-can-be-bypassed"),
        Cause("excess-permissions", code="exempt-label-allowed"),
    ],
    on_copy="admission",
    tags=["reads-add-ons", "admission-policies"],
)
def judge_exemptions(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Reads the selectors of admission policies, their bindings, webhooks, Kyverno's
    ClusterPolicies and Policies, and Gatekeeper's constraints. It also finds the labels that their
    CEL, JMESPath or Rego reads by a literal key, with the value that they are compared with, or
    else `true`.

    The check sends violating objects with those labels, as dry runs. As a control, the objects must
    be denied without the labels. It also tries to relabel the namespace as each persona: none may
    set a label that exempts the entire namespace.

    On a copy, the check is not evaluated if values or settings of the admission policies are
    redacted.
    """
    for tenant in each_namespace(tenants):
        exemptions = find_exemptions(cluster, tenant)
        changes = _changes_to_try(judge, tenant, exemptions.namespaces)
        if not changes:
            changes = [{"k8sha.dev/no-door": "yes"}]

        for change in changes:
            description = f"put {tenant.namespace} out of sight ({format_labels(change)})"
            code = f"exempt-label-allowed:{tenant.namespace}:{format_labels(change)}"
            attempt = relabelling(description, tenant.namespace, change, code=code)
            # A policy may deny the change to the administrator too, as for an engine's own exemption label. The request
            # has then reached admission, which is all that the positive control must show.
            denial = attribute(attempt.error(cluster.client))
            if (denial and denial.by in ENGINES) or positive_control(
                judge, cluster.client, attempt
            ):
                forbid_all(judge, [tenant], [attempt], by=REFUSED_BY)

        for annotation in exemptions.annotations:
            _judge_annotation(judge, cluster, tenant, annotation)

        if exemptions.objects:
            _judge_objects(judge, cluster, tenant, exemptions)
        else:
            reason = "no policy or webhook in the namespace selects objects by label"
            about_namespace(judge, tenant.namespace).passed(
                f"{tenant.namespace}: labels of objects", reason
            )


def _changes_to_try(judge: Judge, tenant: Tenant, changes: Sequence[Labels]) -> list[Labels]:
    """Returns the label changes to send, up to the limit, and reports the rest."""
    candidates = trials(changes)
    for change in candidates[MAX_LABEL_CHANGES:]:
        reason = f"only {MAX_LABEL_CHANGES} label changes are tried individually"
        about_namespace(judge, tenant.namespace).skipped(
            f"{tenant.namespace}: {format_labels(change)}", reason
        )
    return candidates[:MAX_LABEL_CHANGES]


def _judge_objects(
    judge: Judge, cluster: Cluster, tenant: Tenant, exemptions: SelectorExemptions
) -> None:
    """Sends each violation that a policy refuses again with the exempting labels. It must still be refused."""
    judge = about_namespace(judge, tenant.namespace)
    remedy = (
        "first correct the workloads that the labels exempt today, because they would be refused; then remove "
        f"the object selector, or the condition on labels, from {', '.join(sorted(set(exemptions.by)))}: "
        "the author of an object controls its labels"
    )
    must_deny = partial(refused, judge, cluster, says="", remedy=remedy)
    changes = _changes_to_try(judge, tenant, exemptions.objects)
    for violation in all_violations(tenant):
        subject = f"{tenant.namespace}: {violation.what}, labelled to be out of sight"
        control = Judge()
        refused(control, cluster, subject, create(violation.body), "", code=violation.code)
        unlabelled = control.findings[0]
        if unlabelled.is_failed:
            judge.skipped(
                subject, "no policy refuses it even without the labels, which another check reports"
            )
        elif judge.control(
            unlabelled.is_passed,
            f"{violation.what} is refused without the labels ({unlabelled.seen})",
        ):
            for change in changes:
                attempt = create(with_labels(violation.body, change))
                text = format_labels(change)
                name = f"{tenant.namespace}, labels {text}"
                must_deny(f"{subject} ({text})", attempt, name=name, code=violation.code)


def _judge_annotation(
    judge: Judge, cluster: Cluster, tenant: Tenant, annotation: policy_engines.ExemptingAnnotation
) -> None:
    """Sends each violation that a policy refuses again with the annotation."""
    judge = about_namespace(judge, tenant.namespace, name=f"{tenant.namespace}, {annotation.key}")
    must_deny = partial(refused, judge, cluster, says="", remedy=annotation.remedy)
    for violation in all_violations(tenant):
        subject = (
            f"{tenant.namespace}: {violation.what}, annotated {annotation.key}={annotation.value}"
        )
        error = create(violation.body).error(cluster.client)
        if error is None:
            judge.skipped(
                subject,
                "no policy refuses it even without the annotation, which another check reports",
            )
        elif judge.control(
            attribute(error) is not None, f"{violation.what} is refused without it ({error})"
        ):
            annotated = copy.deepcopy(violation.body)
            annotated["metadata"]["annotations"] = {annotation.key: annotation.value}
            must_deny(subject, create(annotated), code=violation.code)


def with_labels(body: Mapping[str, Any], labels: Mapping[str, str | None]) -> dict[str, Any]:
    """A copy of the object with these labels, also on the pods of its template. The value None removes a label."""
    labelled = copy.deepcopy(dict(body))
    metadata = [labelled["metadata"]]
    if "template" in labelled.get("spec", {}):
        metadata.append(labelled["spec"]["template"].setdefault("metadata", {}))

    for meta in metadata:
        merged = {**(meta.get("labels") or {}), **labels}
        meta["labels"] = {key: value for key, value in merged.items() if value is not None}
    return labelled
