"""What the findings on a twin say about a source with other settings."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants import credentials
from pytest_k8sha.models.tenants.impersonation import by_kubeconfig
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from pytest_k8sha.plugin.twins import allowed_checks
from pytest_k8sha.plugin.twins.dry_run_copy import tenant_on
from pytest_k8sha.plugin.twins.dry_run_evaluation import DryRunEvaluation
from pytest_k8sha.plugin.twins.evaluation import Evaluation


def twin(*flags: str) -> Any:
    server = {
        "metadata": {"labels": {"component": "kube-apiserver"}},
        "spec": {"containers": [{"args": flags}]},
    }
    about: dict[str, Any] = dict.fromkeys(
        ("source", "version", "taken", "gaps", "differences", "unenforced_policies")
    )
    return SimpleNamespace(
        name="prod",
        state=SimpleNamespace(
            provider="twin", details={"about": {**about, "unread": {"secrets": "403"}}}
        ),
        client=SimpleNamespace(who="administrator"),
        guard=SimpleNamespace(),
        kinds=[],
        snapshot=SimpleNamespace(
            list=lambda *key: [server] if "Pod" in key else [], of_kind=lambda *_: []
        ),
    )


def test_allowed_checks_exist_and_do_not_disrupt() -> None:
    """An unknown check, such as that of a new system, is not allowed."""
    checks = Catalogue.of([bundled("suites")]).checks
    assert {entry for entry in allowed_checks.ALLOWED if not entry.endswith("-")} <= checks.keys()
    assert all(
        spec.impact < Impact.DISRUPT
        for spec in checks.values()
        if spec.id.startswith(allowed_checks.ALLOWED)
    )
    with pytest.raises(NotEvaluated):
        allowed_checks.require("TEN-NEW-001", "prod")


@pytest.mark.parametrize(
    ("check", "flag", "on_copy", "expected"),
    [
        ("TEN-POD-001", "--v=2", "failed", "failed"),
        ("TEN-POD-001", "--admission-control-config-file=x", "failed", "inconclusive"),
        ("TEN-POD-001", "--admission-control-config-file=x", "passed", "inconclusive"),
        ("TEN-HIJ-003", "--v=2", "failed", "failed"),
        (
            "TEN-HIJ-003",
            "--enable-admission-plugins=DenyServiceExternalIPs",
            "failed",
            "inconclusive",
        ),
        ("TEN-QUO-001", "--disable-admission-plugins=ResourceQuota", "passed", "inconclusive"),
        ("TEN-ACC-001", "--authorization-mode=Node,RBAC", "passed", "passed"),
        ("TEN-ACC-001", "--authorization-mode=RBAC,Webhook", "passed", "inconclusive"),
    ],
)
def test_the_flags_of_the_source_limit_the_verdict(
    check: str, flag: str, on_copy: str, expected: str
) -> None:
    """A verdict stays only if the flag cannot change it."""
    cluster, judge = twin(flag), Judge()
    evaluation = Evaluation(cluster, check, judge)
    evaluation.start()
    cluster.guard.observer.sending("developer", "POST", "/api/v1/namespaces/acme/pods", {})
    judge.that(on_copy == "passed", "a pod", seen="")
    evaluation.revise()
    assert judge.conclude()[0] == expected


@pytest.mark.parametrize(
    ("only_rbac", "flag", "user", "may_pass"),
    [
        (True, "--v=2", "alice", True),
        (False, "--v=2", "alice", False),
        (True, "--disable-admission-plugins=ValidatingAdmissionPolicy", "alice", False),
        (True, "--v=2", "", False),
    ],
    ids=["only RBAC", "cloud authorizer", "no policies", "own kubeconfig"],
)
def test_dry_runs_pass_only_if_the_source_decides_like_the_copy(only_rbac, flag, user, may_pass):
    source = twin(flag)
    source.snapshot.derived = lambda *_: SimpleNamespace(only_rbac=only_rbac)
    tenant = Tenant(source, "acme", ("acme",), {"admin": Persona(source, "admin", user=user)})
    judge = Judge()
    evaluation = DryRunEvaluation(twin(), "TEN-NSP-001", judge, [tenant])

    judge.passed("a request")
    evaluation.revise()

    assert (not evaluation.doubts) is may_pass


def test_a_persona_with_its_own_login_is_impersonated_on_the_copy(monkeypatch):
    monkeypatch.setattr(credentials, "proved", lambda _, connect: connect())
    monkeypatch.setattr(credentials, "seen", lambda _: {"username": "alice", "groups": ["acme"]})
    source = twin()
    admin = Persona(source, "admin", connect=lambda _: source.client)
    copy = twin()
    copy.client.impersonate = lambda user, groups: ("copy", user, groups)

    tenant = tenant_on(copy, Tenant(source, "acme", ("acme",), {"admin": admin}))

    assert tenant.admin.client == ("copy", "alice", ("acme",))


def test_redacted_policies_give_no_verdict() -> None:
    """The pass would rest on placeholders."""
    cluster, judge = twin(), Judge()
    evaluation = Evaluation(cluster, "TEN-NET-015", judge)
    evaluation.start()
    policies = {"items": [{"spec": {"action": "redacted-0123456789abcdef"}}]}
    cluster.guard.observer.answered("GET", "/apis/mesh.test/v1/policies", policies)
    judge.passed("acme")
    evaluation.revise()
    assert judge.conclude()[0] == "not evaluated"


def test_an_unread_kind_is_forbidden_only_to_the_administrator() -> None:
    """The request of a tenant must reach RBAC, or a leak would look like a denial."""
    cluster = twin()
    Evaluation(cluster, "TEN-ACC-004", Judge()).start()
    cluster.guard.observer.sending("developer", "GET", "/api/v1/secrets", None)
    with pytest.raises(ApiError):
        cluster.guard.observer.sending("administrator", "GET", "/api/v1/secrets", None)


def test_the_kubeconfig_of_a_persona_is_not_used() -> None:
    """It points to the source, which must get no request under the twin's impact ceiling."""
    persona: Any = None
    with pytest.raises(EnvironmentFailure, match="twin"):
        by_kubeconfig(twin(), "absent", "", persona)
