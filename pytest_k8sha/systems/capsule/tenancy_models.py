"""The tenancy model ``capsule``: a Tenant object, whose owner creates the namespaces."""

from __future__ import annotations

import copy
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.quantity import strictest
from pytest_k8sha.extension import (
    ApiError,
    EnvironmentFailure,
    OperatedModel,
    condition,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.capsule import API_VERSION, CREATED_BY, SYSTEM, TENANT_LABELS

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.extension import Object, Tenant, TenantSpec

MANAGED_BY = "projectcapsule.dev/managed-by"
GENERATED = (
    "capsule.clastix.io/network-policy",
    "capsule.clastix.io/limit-range",
    "capsule.clastix.io/resource-quota",
)


class CapsuleModel(OperatedModel):
    """Creates a Tenant, and lets its owner create the namespaces.

    The persona ``admin`` must be an owner of the Tenant, and a user of Capsule.
    """

    name = "capsule"
    operator = "Capsule"
    api_version = API_VERSION
    kind = "Tenant"
    folder = SYSTEM.fixtures / "tenant"

    def template_problems(self, order: TenantSpec, main: Sequence[Object]) -> list[str]:
        problems = super().template_problems(order, main)
        if any(value_at(obj, "spec.preventDeletion") for obj in main):
            problems.append(
                "with spec.preventDeletion, the run could not delete its Tenant; remove the field"
            )

        if "admin" not in order.personas:
            problems.append(
                "tenant.yaml needs the persona admin, an owner who creates the namespaces"
            )
        return problems

    def establish(self, tenant: Tenant, namespaces: list[Object], objects: list[Object]) -> None:
        (written,) = self.main_objects(objects)
        body = copy.deepcopy(written)
        # Capsule may remove or forbid each label of a namespace that the Tenant does not list.
        options = body.setdefault("spec", {}).setdefault("namespaceOptions", {})
        options.setdefault("additionalMetadataList", []).append(
            {"labels": dict(tenant.cluster.run.labels)}
        )
        self.create_new(tenant, body)
        self.wait(tenant, lambda: self._pending(tenant, ()))
        for namespace in namespaces:
            metadata = {
                **namespace["metadata"],
                "labels": {**labels_of(namespace), TENANT_LABELS[0]: tenant.name},
            }
            self._create_namespace(tenant, {**namespace, "metadata": metadata})

        self.wait(tenant, lambda: self._pending(tenant, tenant.namespaces))
        self.apply_to_each(tenant, [obj for obj in objects if obj is not written])
        self.wait(tenant, lambda: self._missing_quotas(tenant))

    def _create_namespace(self, tenant: Tenant, namespace: Object) -> None:
        try:
            tenant.admin.resource("v1", "Namespace").create(namespace)
        except ApiError as error:
            if error.status != 403:
                raise
            raise EnvironmentFailure(
                f"{tenant.admin} cannot create the namespace {name_of(namespace)} of {tenant}: {error}",
                remedy="in tenant.yaml, give admin a group that owns the Tenant, and one from spec.users of the "
                "CapsuleConfiguration",
            ) from error

    def _pending(self, tenant: Tenant, namespaces: Sequence[str]) -> str:
        """Returns what is still missing until the Tenant and these namespaces are ready; empty if nothing is."""
        obj = self._read(tenant)
        # Some versions of Capsule report only status.state.
        ready = condition(obj, "Ready") or {
            "status": str(value_at(obj, "status.state") == "Active")
        }
        if ready["status"] != "True":
            return (
                f"the Tenant is not ready: {redact_text(ready.get('message', 'it has no status'))}"
            )

        bindings = tenant.cluster.resource("rbac.authorization.k8s.io/v1", "RoleBinding")
        listed = [space["name"] for space in value_at(obj, "status.spaces") or []]
        listed += value_at(obj, "status.namespaces") or []
        missing = [name for name in namespaces if name not in listed or not bindings.list(name)]
        if not missing:
            return ""

        return f"Capsule has not bound the owners in {', '.join(missing)}"

    def _missing_quotas(self, tenant: Tenant) -> str:
        """Says which namespaces still lack a quota of the Tenant's rules; empty if none does.

        Another controller of Capsule creates the ResourceQuotas of a rule, after the Tenant is
        ready.
        """
        quotas = tenant.cluster.resource("v1", "ResourceQuota")
        expected = len(_rule_quotas(self._read(tenant)))
        missing = [
            name
            for name in tenant.namespaces
            if len(quotas.list(name, labels=MANAGED_BY)) < expected
        ]
        if not missing:
            return ""

        return f"the quotas of its rules are missing in {', '.join(missing)}"

    def _read(self, tenant: Tenant) -> Object:
        return tenant.cluster.resource(API_VERSION, self.kind).get(tenant.name)

    def delete(self, tenant: Tenant) -> None:
        tenant.cluster.resource(API_VERSION, self.kind).delete(tenant.name, missing_ok=True)

    def total_quota(self, tenant: Tenant) -> dict[str, Fraction]:
        obj = self._read(tenant)
        quotas = _rule_quotas(obj)
        if value_at(obj, "spec.resourceQuotas.scope") != "Namespace":
            quotas += value_at(obj, "spec.resourceQuotas.items") or []

        # A quota with scopes limits only some objects.
        unscoped = [quota for quota in quotas if not quota.keys() & {"scopes", "scopeSelector"}]

        limits: list[tuple[str, str | float]] = []
        for quota in unscoped:
            hard = quota.get("hard") or {}
            limits.extend(hard.items())
        return strictest(limits)

    def is_inherited(self, tenant: Tenant, obj: Object) -> bool:  # noqa: ARG002 - the signature of NamespaceGroups
        return bool(labels_of(obj).keys() & {MANAGED_BY, CREATED_BY, *GENERATED})


def _rule_quotas(tenant: Object) -> list[Object]:
    """Returns the quotas of the rules that apply to all namespaces of a Tenant."""
    rules = [
        rule for rule in value_at(tenant, "spec.rules") or [] if not rule.get("namespaceSelector")
    ]
    return [quota for rule in rules for quota in rule.get("quota") or []]


TENANCY_MODELS = [CapsuleModel()]
