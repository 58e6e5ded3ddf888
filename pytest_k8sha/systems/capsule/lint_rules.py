"""The rules of ``k8sha lint`` for the owners of a Capsule Tenant, and for the policies that it holds."""

from collections.abc import Iterator

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.tenants import limits, peers
from pytest_k8sha.lint.tenants.rules import HIERARCHY, WIDE_ROLE
from pytest_k8sha.systems.capsule import GROUP


@lint_rule(limits.NOT_ENFORCED, peers.PEERS, WIDE_ROLE, HIERARCHY, kinds=[(GROUP, "Tenant")])
def _tenant(tenant: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the owners of a Tenant, and applies the usual rules to the quotas, limits and policies in it."""
    spec = tenant.get("spec") or {}
    at = FieldPath(tenant, ("spec",))
    for index, owner in enumerate(spec.get("owners") or []):
        location = at / "owners" / index / "name"
        name = owner["name"]
        if (
            owner["kind"] == "ServiceAccount"
            and not name.startswith("system:serviceaccount:")
            and "$" not in name
        ):
            message = "Capsule rejects a service account without its full user name"
            yield HIERARCHY.failed(
                "invalid-owner", location, message, "write system:serviceaccount:NAMESPACE:NAME"
            )
        elif owner["kind"] == "Group" and name in {
            "system:authenticated",
            "system:serviceaccounts",
        }:
            message = f"the group {name} includes the service accounts of all other tenants"
            yield WIDE_ROLE.failed(
                "all-users-own", location, message, "name the tenant's own group", "error"
            )

    for index, item in enumerate(value_at(spec, "resourceQuotas.items") or []):
        yield from limits.quota_mistakes(item, at / "resourceQuotas" / "items" / index)

    for number, rule in enumerate(spec.get("rules") or []):
        for index, item in enumerate(rule.get("quota") or []):
            yield from limits.quota_mistakes(item, at / "rules" / number / "quota" / index)

    for index, item in enumerate(value_at(spec, "limitRanges.items") or []):
        yield from limits.limit_mistakes(item, at / "limitRanges" / "items" / index)

    for index, item in enumerate(value_at(spec, "networkPolicies.items") or []):
        yield from peers.policy_mistakes(item, at / "networkPolicies" / "items" / index, scope)


LINT_RULES = [LintRules.of(__name__)]
