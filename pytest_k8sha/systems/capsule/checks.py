"""Checks the Tenants, the configuration and the replications of Capsule. Read-only."""

import re
from collections.abc import Iterator
from itertools import islice

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE
from pytest_k8sha.core.kubernetes.selectors import label_keys
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    Object,
    Problem,
    condition,
    is_being_deleted,
    redact_text,
    resource_check,
    selects,
    value_at,
)
from pytest_k8sha.systems.capsule import API_VERSION, TENANT_LABELS
from pytest_k8sha.systems.capsule.namespace_managers import NAMESPACE_WEBHOOK_PATH

ALL_USERS = ("system:authenticated", "system:unauthenticated", "system:serviceaccounts")
# A group without nested ones, such as "(?:a|b)?". It captures "a|b" and the quantifier.
_INNERMOST_GROUP = re.compile(r"\((?:\?\w*:?)?([^()]*)\)([?*+]?)")
_MAX_ALTERNATIVES = 256


@resource_check(
    "TEN-CAP-001",
    "The owners of a Capsule Tenant cannot get past its limits",
    api_version=API_VERSION,
    kind="Tenant",
    severity="medium",
    why="Owners create and patch their own namespaces. What the Tenant does not fix or count in total is up to them.",
    remedy="Change the Tenant as the finding describes; Capsule reverts changes to the objects that it generates.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "capsule-tenant-not-bounded",
            "exposed",
            "{object} {lets|let} owners get past the limits",
        )
    ],
)
def check_limits(tenant: Object) -> Iterator[Problem]:
    """The check and `k8sha lint` find:

    - owners who can set their own Pod Security level, also by avoiding a `namespaceSelector`;
    - a quota that is per namespace, or only added up afterwards;
    - a registry or host pattern that matches other domains, such as `^host.*`, or one that is
      anchored only at its end.
    """
    spec = tenant.get("spec") or {}
    options = spec.get("namespaceOptions") or {}
    quotas = spec.get("resourceQuotas") or {}
    if not _fixes_pod_security(spec, tenant["metadata"].get("name", "")):
        yield Problem(
            f"owners may set the label {ENFORCE} of their namespaces to privileged, unless another policy forbids it",
            "pod-security-label-open",
            "spec.namespaceOptions",
            remedy="check that the pods comply, then set that label in spec.namespaceOptions.additionalMetadataList",
        )

    if (
        quotas.get("items")
        and options.get("quota") != 1
        and not any(r.get("quota") for r in spec.get("rules") or [])
    ):
        remedy = "move the amounts to spec.rules[].quota, which Capsule 0.14 and later enforce at admission"
        if quotas.get("scope") != "Namespace":
            message = "Capsule adds up this quota only afterwards, so namespaces that fill it at once exceed it"
            yield Problem(
                message, "quota-corrected-afterwards", "spec.resourceQuotas", remedy=remedy
            )
        elif not options.get("quota"):
            message = "each namespace gets the whole quota, and owners may create any number of namespaces"
            remedy = f"set spec.namespaceOptions.quota, or {remedy}"
            yield Problem(
                message, "quota-per-namespace", "spec.resourceQuotas.scope", remedy=remedy
            )

    for field in (
        "spec.containerRegistries.allowedRegex",
        "spec.ingressOptions.allowedHostnames.allowedRegex",
    ):
        pattern = value_at(tenant, field)
        if pattern and not _is_anchored(pattern):
            message = (
                f"{pattern} also matches a host that only contains such a name, "
                "in a domain of the tenant's choice"
            )
            remedy = r"start each alternative with ^ and end it with the domain and $, as in ^.*\.example\.com$"
            yield Problem(
                message, f"regex-not-anchored:{field.split('.')[1]}", field, remedy=remedy
            )


def _alternatives(pattern: str) -> Iterator[str]:
    """Expands the groups of a regular expression that has no character classes."""
    group = _INNERMOST_GROUP.search(pattern)
    if group:
        for choice in group[1].split("|") + ([""] if group[2] in {"?", "*"} else []):
            yield from _alternatives(pattern[: group.start()] + choice + pattern[group.end() :])
    else:
        yield from pattern.split("|")


def _is_anchored(pattern: str) -> bool:
    """Whether a tenant can extend neither end of the name. A pattern for all hosts is not meant as a limit."""
    if pattern.strip("^$()") in {".*", ".+"}:
        return True

    without_classes = re.sub(r"\[[^]]+\]", r"\\w", pattern)
    for alternative in islice(_alternatives(without_classes), _MAX_ALTERNATIVES):
        if not alternative.endswith(("$", r"\z")):
            return False
        # The start is open in "example\.com$" and "^.*example\.com$", and the end in "^host.*$".
        if re.search(r"^(\^?\.[*+])?\w|(?<!\\)\.[*+](\$|\\z)$", alternative):
            return False
    return True


def _covers_tenant(entry: Object, name: str, forbidden: Object) -> bool:
    """Whether an entry selects a new namespace, by labels that its owner cannot set."""
    selector = entry.get("namespaceSelector") or {}
    keys = label_keys(selector)
    labels = {TENANT_LABELS[0]: name}
    return selects(selector, labels) and keys <= {*labels, *(forbidden.get("denied") or ())}


def _fixes_pod_security(spec: Object, name: str) -> bool:
    """Returns whether the Tenant ``name`` keeps its owners from choosing the Pod Security level of a namespace."""
    options = spec.get("namespaceOptions") or {}
    forbidden = options.get("forbiddenLabels") or {}
    metadata = _namespace_metadata(options, name, forbidden)
    patterns = [forbidden.get("deniedRegex"), *_enforced_labels(spec, name, forbidden)]

    if options.get("managedMetadataOnly") or ENFORCE in (forbidden.get("denied") or ()):
        return True
    if any(ENFORCE in (entry.get("labels") or {}) for entry in metadata):
        return True
    return any(_may_match(pattern) for pattern in patterns if pattern)


def _namespace_metadata(options: Object, name: str, forbidden: Object) -> list[Object]:
    """Returns the metadata that Capsule adds to, or requires of, each new namespace of a Tenant."""
    metadata = [options.get("additionalMetadata") or {}, options.get("requiredMetadata") or {}]
    for entry in options.get("additionalMetadataList") or []:
        if _covers_tenant(entry, name, forbidden):
            metadata.append(entry)
    return metadata


def _enforced_labels(spec: Object, name: str, forbidden: Object) -> list[str]:
    """Returns the patterns of the labels that the rules of a Tenant enforce in each new namespace."""
    patterns: list[str] = []
    for rule in spec.get("rules") or []:
        if _covers_tenant(rule, name, forbidden):
            for entry in value_at(rule, "enforce.metadata") or []:
                patterns += entry.get("labels") or {}
    return patterns


def _may_match(pattern: str) -> bool:
    """Returns whether a pattern for labels may match the Pod Security label `ENFORCE`."""
    try:
        return bool(re.search(pattern, ENFORCE))
    except re.error:  # Go may accept it
        return True


def _not_ready(obj: Object) -> Iterator[Problem]:
    """Finds why Capsule has not applied an object. Raises `NotEvaluated` if its status cannot tell."""
    if is_being_deleted(obj):
        raise NotEvaluated("it is being deleted")

    status = obj.get("status") or {}
    ready = condition(obj, "Ready")
    generation = obj["metadata"].get("generation")
    if not status:
        yield Problem("it has no status, so Capsule has not applied it", "no-status")
    elif not ready:
        raise NotEvaluated("this version of Capsule reports no Ready condition")
    elif ready.get("status") != "True":
        yield Problem(
            f"it is not ready: {redact_text(ready.get('message')) or ready.get('reason')}",
            "not-ready",
        )
    elif status.get("observedGeneration", generation) != generation:
        yield Problem(
            f"Capsule has applied generation {status['observedGeneration']} of {generation}",
            "not-applied",
        )


@resource_check(
    "TEN-CAP-002",
    "Capsule has applied each Tenant to all of its namespaces",
    api_version=API_VERSION,
    kind="Tenant",
    severity="high",
    why="A namespace that Capsule could not reconcile keeps running without the tenant's quota and policies.",
    remedy="Resolve the error in the condition, and check that Capsule's controller runs.",
    controls=controls.NAMESPACE_INTEGRITY,
    needs_status=True,
    causes=[Cause("capsule-not-applied", "broken", "Capsule has not applied {object}")],
)
def check_status(tenant: Object) -> Iterator[Problem]:
    """The check fails for a Tenant that has no status, is not ready, or has the status of an
    earlier generation, and for each of its namespaces that is not ready. A Tenant is not evaluated
    if it is being deleted, or if its version of Capsule reports no condition `Ready`.
    """
    yield from _not_ready(tenant)
    for space in value_at(tenant, "status.spaces") or []:
        ready = condition({"status": space}, "Ready")
        if ready.get("status") != "True" and ready.get("reason") != "Terminating":
            message = f"its namespace {space['name']} is not ready: {redact_text(ready.get('message', 'no condition'))}"
            yield Problem(message, f"namespace-not-ready:{space['name']}")


@resource_check(
    "TEN-CAP-003",
    "Capsule's webhook confines each user who may create and patch namespaces",
    api_version=API_VERSION,
    kind="CapsuleConfiguration",
    severity="high",
    why="Capsule lets its users patch every namespace of the cluster, and relies on its webhook to refuse the ones "
    "outside their tenant.",
    remedy="Change the values of Capsule's chart as the finding describes.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "capsule-users-not-confined",
            "exposed",
            "{object} {lets|let} tenants change foreign namespaces",
        )
    ],
)
def check_configuration(configuration: Object) -> Iterator[Problem]:
    """The check and `k8sha lint` find:

    - users whom the webhook ignores;
    - all users as administrators;
    - a namespace webhook that fails open.

    Capsule lets its users create and patch any namespace, and its webhook confines that to their
    tenant. The access checks skip this permission if the webhook is registered for all namespaces
    and fails closed. TEN-NSP-001 tests it with requests. A fix for an object that Capsule generates
    names the Tenant, because Capsule would revert a change of the object.
    """
    spec = configuration.get("spec") or {}
    groups = {user["name"] for user in spec.get("users") or [] if user["kind"] == "Group"}
    for group in spec.get("ignoreUserWithGroups") or []:
        if group in {*groups, *(spec.get("userGroups") or ()), ALL_USERS[0]}:
            message = f"members of {group} get Capsule's permissions, and the webhook ignores their requests"
            remedy = "ignore only a group of cluster administrators"
            yield Problem(
                message, f"users-ignored:{group}", "spec.ignoreUserWithGroups", remedy=remedy
            )

    for administrator in spec.get("administrators") or []:
        if administrator["kind"] == "Group" and administrator["name"] in ALL_USERS:
            message = f"all members of {administrator['name']} are owners of every tenant"
            remedy = "first add the platform's own group, then remove this one"
            yield Problem(message, "all-users-administer", "spec.administrators", remedy=remedy)

    for index, webhook in enumerate(value_at(spec, "admission.validating.webhooks") or []):
        if (
            webhook.get("path") == NAMESPACE_WEBHOOK_PATH
            and webhook.get("failurePolicy") == "Ignore"
        ):
            message = "while Capsule is down, its users may relabel every namespace, including kube-system"
            field = f"spec.admission.validating.webhooks[{index}].failurePolicy"
            remedy = "first run two replicas of Capsule, then set failurePolicy: Fail for the namespace webhook"
            yield Problem(message, "webhook-fails-open", field, remedy=remedy)


@resource_check(
    "TEN-CAP-004",
    "Capsule has copied the objects of each GlobalTenantResource to its tenants",
    api_version=API_VERSION,
    kind="GlobalTenantResource",
    severity="high",
    why="It distributes NetworkPolicies and LimitRanges. If that fails, the Tenant is still reported ready.",
    remedy="Resolve the error in the status; often the replication's service account lacks a permission.",
    controls=controls.NAMESPACE_INTEGRITY,
    needs_status=True,
    causes=[Cause("capsule-not-applied")],
)
def check_replication(replication: Object) -> Iterator[Problem]:
    """The check fails for a GlobalTenantResource that is cordoned, has no status, is not ready, or
    has the status of an earlier generation.
    """
    if value_at(replication, "spec.cordoned"):
        yield Problem(
            "it is cordoned, so new namespaces do not get its objects",
            "cordoned",
            remedy="uncordon it",
        )
    yield from _not_ready(replication)


CHECKS = [check_limits, check_status, check_configuration, check_replication]
