"""Which subjects are bound in a tenant's namespaces, and where the rights of a role come from."""

from __future__ import annotations

from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.rbac import permission_findings
from pytest_k8sha.checks.tenancy.rbac.bound_subjects import judge_members
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from tests.unit.uncached import uncached

PLATFORM = {"kind": "Group", "name": "sre"}


def tenant(name: str, *members: str) -> Tenant:
    order = TenantSpec.model_validate({"name": name, "expects": {"members": [*members]}})
    developer = Persona(None, "developer", user=f"{name}-dev", groups=(f"{name}:devs",))  # type: ignore[arg-type]
    return Tenant(None, name, (name,), {"developer": developer}, spec=order)  # type: ignore[arg-type]


def judged(
    *subjects: dict[str, Any],
    members: tuple[str, ...] = (),
    others: tuple[str, ...] = ("globex", "initech"),
    members_of_all: tuple[str, ...] = (),
    everywhere: tuple[dict[str, Any], ...] = (),
) -> Judge:
    """With these subjects bound in the first tenant, and those of ``everywhere`` in all."""
    bindings = {"acme": [*subjects, *everywhere], "globex": everywhere, "initech": everywhere}

    def listed(namespace: str = "") -> list[dict[str, Any]]:
        metadata = {"name": "guests", "namespace": namespace}
        role = {"kind": "ClusterRole", "name": "view"}
        return (
            [{"metadata": metadata, "roleRef": role, "subjects": bindings[namespace]}]
            if namespace
            else []
        )

    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=listed))
    judge = Judge()
    first = tenant("acme", *members, *members_of_all)
    tenants = [first, *(tenant(name, *members_of_all) for name in others)]
    judge_members(judge, uncached(cluster), tenants)
    return judge


@pytest.mark.parametrize(
    ("subject", "verdict"),
    [
        ({"kind": "User", "name": "acme-dev"}, Verdict.PASSED),
        ({"kind": "Group", "name": "acme:devs"}, Verdict.PASSED),
        ({"kind": "ServiceAccount", "name": "app"}, Verdict.PASSED),
        ({"kind": "ServiceAccount", "name": "argocd", "namespace": "argocd"}, Verdict.PASSED),
        ({"kind": "Group", "name": "system:serviceaccounts:acme"}, Verdict.PASSED),
        ({"kind": "User", "name": "contractor"}, Verdict.INCONCLUSIVE),
        ({"kind": "User", "name": "globex-dev"}, Verdict.FAILED),
        ({"kind": "Group", "name": "globex:devs"}, Verdict.FAILED),
        ({"kind": "ServiceAccount", "name": "app", "namespace": "globex"}, Verdict.FAILED),
        ({"kind": "Group", "name": "system:serviceaccounts:globex"}, Verdict.FAILED),
        ({"kind": "Group", "name": "system:authenticated"}, Verdict.FAILED),
        ({"kind": "User", "name": "system:anonymous"}, Verdict.FAILED),
    ],
)
def test_which_subjects_may_be_bound(subject: dict[str, Any], verdict: Verdict) -> None:
    """Members and the platform's accounts; of a user whom no tenant names the tenant is unknown."""
    judge = judged(subject)
    assert judge.conclude()[0] is verdict
    if verdict is not Verdict.PASSED:
        assert "RoleBinding acme/guests" in judge.conclude()[1]


def test_a_tenant_names_its_further_members() -> None:
    """A description has a few personas, and a team has more people."""
    assert (
        judged({"kind": "User", "name": "contractor"}, members=("contractor",)).conclude()[0]
        is Verdict.PASSED
    )


@pytest.mark.parametrize("others", [("globex",), ("globex", "initech")])
def test_a_group_that_every_tenant_binds_must_be_declared(others: tuple[str, ...]) -> None:
    """It may be the platform's, or that of all developers."""
    shared = partial(judged, others=others, everywhere=(PLATFORM,))
    verdict, reason = shared().conclude()[:2]
    assert verdict is Verdict.INCONCLUSIVE
    assert "Group sre" in reason

    assert shared(members=("sre",)).conclude()[0] is Verdict.FAILED
    assert shared(members_of_all=("sre",)).conclude()[0] is Verdict.PASSED


DEFAULTS = {"kubernetes.io/bootstrapping": "rbac-defaults"}
SELECTOR = {"matchLabels": {"rbac.authorization.k8s.io/aggregate-to-edit": "true"}}
ESCALATE = {
    "apiGroups": ["rbac.authorization.k8s.io"],
    "resources": ["roles"],
    "verbs": ["escalate"],
}
ACT = {"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}


def role(name: str, *rules: dict[str, Any], **labels: str) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "labels": {**labels, **SELECTOR["matchLabels"]}},
        "rules": [*rules],
    }


EDIT = {
    "metadata": {"name": "edit", "labels": DEFAULTS},
    "rules": [ESCALATE, ACT],
    "aggregationRule": {"clusterRoleSelectors": [SELECTOR]},
}
ROLES = [EDIT, role("system:aggregate-to-edit", ACT, **DEFAULTS), role("team-roles", ESCALATE)]
REASON = 'RBAC: allowed by RoleBinding "devs/acme" of ClusterRole "edit" to Group "acme:devs"'


def explained(
    pair: Pair, reason: str = REASON, roles: list[dict[str, Any]] = ROLES
) -> grants.Explanation:
    cluster: Any = SimpleNamespace(
        resource=lambda *_: SimpleNamespace(find=lambda *_: EDIT),
        snapshot=SimpleNamespace(list=lambda *_: roles),
    )
    return grants.explain(cluster, reason, pair)


def test_the_remedy_names_the_role_that_a_rule_is_aggregated_from() -> None:
    """Taken out of the aggregating role, the rule is there again within a second
    (https://kubernetes.io/docs/reference/access-authn-authz/rbac/#aggregated-clusterroles)."""
    reason = explained(Pair("escalate", "rbac.authorization.k8s.io", "roles"))
    assert 'aggregates from ClusterRole "team-roles"' in reason.text
    assert 'from ClusterRole "team-roles"' in permission_findings.remedy(reason)
    assert permission_findings.usual_in(["acme"], reason) == ""


def test_the_source_of_a_rule_is_found_if_roles_aggregate_each_other() -> None:
    cycle = [{**role(name), "aggregationRule": EDIT["aggregationRule"]} for name in ("a", "b")]
    pair = Pair("escalate", "rbac.authorization.k8s.io", "roles")
    assert (
        'aggregates from ClusterRole "team-roles"' in explained(pair, roles=[*cycle, *ROLES]).text
    )


def test_a_role_of_kubernetes_is_right_in_a_tenants_own_namespace() -> None:
    """Everywhere else it is a breach, and the remedy is another role: the API server restores this one."""
    pair = Pair("impersonate", "", "serviceaccounts")
    reason = explained(pair)
    assert 'ClusterRole "edit" of Kubernetes' in permission_findings.usual_in(["acme"], reason)
    assert permission_findings.usual_in(["globex"], reason) == ""
    assert "to a role of your own" in permission_findings.remedy(reason)

    of_admin = explained(pair, REASON.replace('"edit"', '"cluster-admin"'))
    assert permission_findings.usual_in(["acme"], of_admin) == "", "no role for users"


def test_the_name_of_a_subject_cannot_make_a_rule_one_of_kubernetes() -> None:
    reason = f'{REASON.partition(" to ")[0]} to Group "friends of Kubernetes itself"'
    explanation = explained(Pair("escalate", "rbac.authorization.k8s.io", "roles"), reason)
    assert permission_findings.usual_in(["acme"], explanation) == ""


@pytest.mark.parametrize(("kind", "shown"), [("ServiceAccount", "shop/ci"), ("Group", "ci/shop")])
def test_a_remedy_puts_the_namespace_before_the_name(kind: str, shown: str) -> None:
    remedy = permission_findings.remedy(
        grants.Explanation(
            f'RBAC: allowed by RoleBinding "deploy/shop" of Role "deploy" to {kind} "ci/shop"'
        )
    )
    assert f'{kind} "{shown}" from RoleBinding "shop/deploy"' in remedy
