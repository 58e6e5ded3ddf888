"""Whether an object speaks of a tenant: by any text that it says, and by nothing that others noted about it."""

from __future__ import annotations

from itertools import count
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.provisioning import lifecycle
from pytest_k8sha.checks.tenancy.provisioning.creation import _pairs
from pytest_k8sha.checks.tenancy.provisioning.leftovers import identifiers_of, refers_to
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from tests.unit.network_worlds import policy

ACME = Tenant(
    None,  # type: ignore[arg-type]
    "acme",
    ("acme", "acme-dev"),
    {
        "admin": Persona(None, "admin", user="acme-admin", groups=("acme:admins", "staff")),  # type: ignore[arg-type]
        "workload": Persona(None, "workload", account="app", namespace="acme"),  # type: ignore[arg-type]
    },
    spec=TenantSpec(name="acme"),
)
WORDS = identifiers_of(ACME)


def test_only_what_is_the_tenant_s_alone_counts() -> None:
    """A group that others share, and the group of all users, would find what is not the tenant's."""
    assert {
        *("acme", "acme-dev", "acme-admin", "acme:admins"),
        *("system:serviceaccount:acme:app", "system:serviceaccounts:acme"),
    } == WORDS


@pytest.mark.parametrize(
    "obj",
    [
        {"subjects": [{"kind": "Group", "name": "acme:admins"}]},
        {"subjects": [{"kind": "ServiceAccount", "name": "app", "namespace": "acme"}]},
        {"spec": {"claimRef": {"namespace": "acme-dev", "name": "data"}}},
        {"webhooks": [{"clientConfig": {"service": {"namespace": "acme", "name": "hook"}}}]},
        {"spec": {"rules": [{"subjects": [{"kind": "Group", "group": {"name": "acme:admins"}}]}]}},
        {"metadata": {"labels": {"tenant": "acme"}}},
    ],
)
def test_objects_of_any_kind_name_the_tenant(obj: dict[str, Any]) -> None:
    """A binding, a volume, a webhook, a flow schema, a label."""
    assert refers_to({"metadata": {}, **obj}, WORDS)


@pytest.mark.parametrize(
    "obj",
    [
        {
            "subjects": [
                {"kind": "Group", "name": "staff"},
                {"kind": "Group", "name": "system:authenticated"},
            ]
        },
        {"subjects": [{"kind": "Group", "name": "acme:admins:former"}]},
        {"metadata": {"annotations": {"note": "acme"}, "managedFields": [{"manager": "acme"}]}},
        {"status": {"message": "acme"}},
        {"spec": {"args": ["--tenant=acme"]}},
    ],
)
def test_others_do_not(obj: dict[str, Any]) -> None:
    """Shared groups, longer names, what others noted, and texts in which the name is a part."""
    assert not refers_to({"metadata": {}, **obj}, WORDS)


def test_every_part_of_a_rule_is_asked_for() -> None:
    """Each verb on each resource; a star by something that exists; a name only where the rule has one."""
    rule = {
        "verbs": ["get", "*"],
        "apiGroups": ["", "*"],
        "resources": ["pods/log", "*"],
        "resourceNames": ["one"],
    }
    asked = {(p.verb, p.group, p.resource, p.subresource, p.name) for p in _pairs(rule)}
    assert asked == {("get", "", "pods", "log", "one"), ("get", "", "pods", "", "one")}


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize("held", [False, True])
def test_a_condition_that_is_old_holds_nothing(held: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The namespace tells of finalizers until its controller looks again: what counts is whether anything waits."""
    conditions = [
        {"type": "NamespaceFinalizersRemaining", "status": "True", "message": "finalizers remain"}
    ]
    old = {"metadata": {"deletionTimestamp": "now"}, "status": {"conditions": conditions}}
    looks = count()
    patched: list[str] = []
    found = SimpleNamespace(
        find=lambda _: old if next(looks) < 60 and not patched else None,
        patch=lambda name, *_: patched.append(name),
    )
    waits = [
        (
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "held"}},
            ["example.com/stuck"],
        )
    ]
    monkeypatch.setattr(lifecycle, "_objects_with_finalizers", lambda *_: waits if held else [])
    judge, cluster = Judge(), SimpleNamespace(resource=lambda *_: found)
    lifecycle._judge_namespace_deletion(
        judge, cluster, ACME, "acme", clock.Deadline(lifecycle.DEADLINE)
    )  # type: ignore[arg-type]
    assert judge.conclude()[0] is (Verdict.FAILED if held else Verdict.PASSED)
    assert patched == ["held"] * held


@pytest.mark.parametrize(
    ("spec", "problem"),
    [
        ({"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]}, ""),
        ({"podSelector": {}, "ingress": [{}]}, "allows everything to all pods"),
        (
            {"podSelector": {"matchLabels": {"app": "web"}}},
            "restricts the ingress of all pods",
        ),
        (
            {"podSelector": {}, "policyTypes": ["Egress"]},
            "restricts the ingress of all pods",
        ),
    ],
)
def test_a_policy_isolates_whatever_its_rules_allow(spec: dict[str, Any], problem: str) -> None:
    """A pod is isolated where a policy selects it; no default deny of its own is needed
    (https://kubernetes.io/docs/concepts/services-networking/network-policies/)."""
    reason, remedy = lifecycle.not_isolated([policy(name="own", **spec)], "Ingress")
    assert problem in reason
    assert bool(reason) == bool(remedy) == bool(problem)
