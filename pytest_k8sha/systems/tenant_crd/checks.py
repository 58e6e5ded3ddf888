"""Checks the spec and the status of each Tenant object, in either schema. Read-only."""

from collections.abc import Iterator

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.core.kubernetes.quantity import is_quantity, parse
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    Object,
    Problem,
    is_being_deleted,
    resource_check,
    value_at,
)
from pytest_k8sha.models.tenants.tenancy_models.tenant_crd import API, KIND, messages
from pytest_k8sha.models.tenants.tenancy_models.tenant_schemas import (
    has_handbook_schema,
    normalized,
)


@resource_check(
    "TEN-TCR-001",
    "The spec of each Tenant object is complete and does not contradict itself",
    api_version=API,
    kind=KIND,
    severity="medium",
    why="The schema accepts any string as an amount and any combination of fields, and the controller then has to "
    "ignore one of them.",
    remedy="Correct the field of the Tenant.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "tenant-crd-spec-inconsistent",
            "hygiene",
            "{object} {has|have} an incomplete or contradictory spec",
        )
    ],
)
def check_spec(tenant: Object) -> Iterator[Problem]:
    """The check reads every Tenant of a cluster, and needs no tenancy model. Like `k8sha lint`, it
    finds:

    - a missing quota, or an amount that is not a quantity;
    - `allowedNamespaces` without isolation;
    - a user with several roles;
    - `allowPrivileged` that contradicts the Pod Security level;
    - an allowed registry without a final slash, which also admits longer names.
    """
    spec = normalized(tenant, ()).get("spec") or {}
    field = "spec.resourceQuota" if has_handbook_schema(tenant) else "spec.quota"
    if not spec.get("quota"):
        remedy = "limit CPU, memory, storage and pods above their usage"
        yield Problem("it has no quota", "no-quota", field, remedy=remedy)

    for name, amount in (spec.get("quota") or {}).items():
        if not is_quantity(amount):
            message = f"its quota of {name} is {amount!r}, which is not a quantity"
            remedy = "write an amount such as 500m or 200Gi"
            yield Problem(message, f"invalid-quantity:{name}", field, remedy=remedy)

    networking = spec.get("networking") or {}
    if networking.get("allowedNamespaces") and not networking.get("isolation", True):
        message = "allowedNamespaces restricts nothing without isolation"
        remedy = "first list every namespace that its pods exchange traffic with, then set isolation: true"
        yield Problem(message, "not-isolated", "spec.networking", remedy=remedy)

    yield from _several_roles(spec.get("users") or {})
    yield from _security(value_at(tenant, "spec.security") or {})


def _several_roles(users_by_role: Object) -> Iterator[Problem]:
    roles_by_user: dict[str, list[str]] = {}
    for role, users in users_by_role.items():
        for user in users:
            roles_by_user.setdefault(user["name"], []).append(role)

    for name, roles in roles_by_user.items():
        if len(set(roles)) > 1:
            message = (
                f"{name} has the roles {' and '.join(roles)}, and gets the permissions of both"
            )
            remedy = "keep one role for each user"
            yield Problem(message, f"several-roles:{name}", "spec.users", remedy=remedy)


def _security(security: Object) -> Iterator[Problem]:
    level = security.get("podSecurityStandard")
    allowed = security.get("allowPrivileged")
    if level and allowed is not None and allowed != (level == "privileged"):
        verb = "forbids" if allowed else "admits"
        message = (
            f"allowPrivileged is {str(allowed).lower()}, but the level {level} {verb} such pods"
        )
        yield Problem(message, "privileged-contradiction", "spec.security.allowPrivileged")

    for index, registry in enumerate(security.get("allowedRegistries") or []):
        if not registry.endswith("/"):
            message = f"as a prefix of image names, {registry} also admits {registry}-other"
            field = f"spec.security.allowedRegistries[{index}]"
            remedy = "have the controller add a slash, or write one"
            yield Problem(message, f"open-prefix:{registry}", field, remedy=remedy)


@resource_check(
    "TEN-TCR-002",
    "Each Tenant object is active, and within its quota",
    api_version=API,
    kind=KIND,
    severity="high",
    why="Without a controller the API server stores a Tenant, and nothing of what it declares exists.",
    remedy="Check that the Tenant controller runs, and read its log for this tenant.",
    controls=controls.NAMESPACE_INTEGRITY,
    needs_status=True,
    causes=[
        Cause("tenant-crd-not-active", "broken", "{object} {is|are} not active, or over quota")
    ],
)
def check_status(tenant: Object) -> Iterator[Problem]:
    """The check reads every Tenant of a cluster, and needs no tenancy model. The phase must be
    `Ready`, and the usage in the status must not exceed the quota. A Tenant that is being deleted
    is not evaluated.
    """
    if is_being_deleted(tenant):
        raise NotEvaluated("it is being deleted")

    tenant = normalized(tenant, ())
    status = tenant.get("status") or {}
    quota = tenant["spec"].get("quota") or {}
    if not status.get("phase"):
        yield Problem("it has no phase, so no controller has acted on it", "no-status")
    elif status["phase"] != "Ready":
        yield Problem(
            f"its phase is {status['phase']}: {messages(status)}", f"phase:{status['phase']}"
        )

    for name, usage in (status.get("usage") or {}).items():
        if is_quantity(quota.get(name, "")) and parse(usage.get("used", 0)) > parse(quota[name]):
            message = f"it uses {usage['used']} of {name}, and its quota is {quota[name]}"
            yield Problem(
                message, f"over-quota:{name}", remedy="raise the quota, or remove workloads"
            )


CHECKS = [check_spec, check_status]
