"""Permissions that a persona's own rules do not show: those of other members, and of roles that it may bind."""

from __future__ import annotations

from random import Random

import pytest

from pytest_k8sha.checks.tenancy.rbac import bindable_roles, bound_subjects
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants.discovery import proposal
from tests import detection
from tests.unit.checks.tenancy.test_public_bindings import binding, rbac
from tests.unit.models.rbac.rbac_world import TEAMS, World
from tests.unit.tenant_objects import namespace

RBAC = "rbac.authorization.k8s.io"


def role(name, verb, resource, group="", names=()):
    rule = {"verbs": [verb], "apiGroups": [group], "resources": [resource]}
    return rbac("ClusterRole", name, rules=[rule | {"resourceNames": list(names)}])


ROLES = [
    role("root", "*", "*", "*"),
    role("secrets", "get", "secrets"),
    role("classes", "list", "storageclasses", "storage.k8s.io"),
    role("relabel", "patch", "namespaces"),
    role("relabel-shop", "patch", "namespaces", names=["shop"]),
    role("quotas", "delete", "resourcequotas"),
    role("share", "create", "rolebindings", RBAC),
]


def world(*objects):
    """In each tenant, the group with the tenant's name has the role ``own``."""
    spaces = [namespace(team, {"team": team}) for team in TEAMS]
    return World([*spaces, namespace("kube-system"), *ROLES, *objects], Random(0))  # noqa: S311 - a seeded order


def proposed_shop(*bindings):
    cluster = world(binding("User zoe", "own", "shop"), *bindings)
    (shop,) = [tenant for tenant in proposal.read(cluster).tenants if tenant.name == "shop"]
    return shop


@pytest.mark.parametrize("scope", ["", "kube-system"])
def test_a_user_with_a_role_outside_the_tenant_becomes_a_persona(scope):
    shop = proposed_shop(binding("User zoe", "secrets", scope))

    assert [persona.user for persona in shop.personas] == ["member-of-shop", "zoe"]
    assert shop.members == ()


@pytest.mark.parametrize(
    "bindings",
    [
        [],
        [binding("User zoe", "root")],
        [binding("User zoe", "secrets"), binding("Group shop", "secrets")],
    ],
    ids=["no other role", "cluster administrator", "the roles of a persona"],
)
def test_other_users_stay_members(bindings):
    assert proposed_shop(*bindings).members == ("zoe",)


def judge_with_member(*bindings):
    cluster = world(binding("User zoe", "own", "shop"), *bindings)
    spec = TenantSpec.model_validate({"name": "shop", "expects": {"members": ["zoe"]}})
    cluster.tenants[-1].spec = spec
    judge = Judge()

    bound_subjects.judge_members(judge, cluster, cluster.tenants)
    return judge


@pytest.mark.parametrize(
    ("name", "scope"),
    [("root", ""), ("secrets", ""), ("secrets", "kube-system"), ("relabel", "shop")],
)
def test_a_member_with_more_permissions_than_the_personas_is_named(name, scope):
    judge = judge_with_member(binding("User zoe", name, scope))

    (finding,) = [finding for finding in judge.findings if finding.is_inconclusive]
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "zoe" in finding.subject
    assert name in finding.seen


@pytest.mark.parametrize(
    "bindings",
    [
        [binding("User zoe", "classes")],
        [binding("User zoe", "secrets", "shop")],
        [binding("User zoe", "secrets"), binding("Group shop", "secrets")],
    ],
    ids=["harmless", "in its own namespace", "reviewed with a persona"],
)
def test_a_member_with_nothing_to_review_passes(bindings):
    assert judge_with_member(*bindings).conclude()[0] is Verdict.PASSED


def bind_failures(name, *held):
    """Returns the failures of a user who has the roles ``held``, and may bind the role ``name``."""
    bindings = [binding("Group shop", each, "shop") for each in ("binder", *held)]
    cluster = world(role("binder", "bind", "clusterroles", RBAC, [name]), *bindings)
    judge = Judge()

    bindable_roles.forbid_gains(judge, [(cluster.tenants[-1].developer, ["shop"])])
    return [code for _, code in detection.failures(judge)]


@pytest.mark.parametrize("name", ["root", "relabel", "relabel-shop", "quotas"])
def test_binding_a_named_role_with_forbidden_permissions_fails(name):
    assert bind_failures(name, "share") == [f"bind-by-name-allowed:shop:ClusterRole/{name}"]


@pytest.mark.parametrize(
    ("name", "held"),
    [
        ("secrets", ["share"]),
        ("absent", ["share"]),
        ("relabel-shop", ["share", "relabel"]),
        ("relabel", []),
    ],
    ids=["ordinary role", "missing role", "already held", "may not write bindings"],
)
def test_binding_a_named_role_passes_if_nothing_forbidden_is_gained(name, held):
    assert bind_failures(name, *held) == []


@pytest.mark.parametrize(
    ("names", "deletes_rule"), [(["relabel"], True), (["relabel", "secrets"], False)]
)
def test_the_remedy_never_empties_resource_names(names, deletes_rule):
    """A rule without names would allow binding every role."""
    bindings = [binding("Group shop", each, "shop") for each in ("binder", "share")]
    cluster = world(role("binder", "bind", "clusterroles", RBAC, names), *bindings)
    judge = Judge()

    bindable_roles.forbid_gains(judge, [(cluster.tenants[-1].developer, ["shop"])])

    (finding,) = [finding for finding in judge.findings if finding.is_failed]
    assert finding.remedy.startswith("delete") is deletes_rule
    assert "ClusterRole relabel" not in finding.remedy, "others may depend on that role"
