"""A read-only run computes access from Roles and bindings. It must send few requests, and find what the API server
decides differently."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.tenancy.permissions.access import Pair, review_access
from pytest_k8sha.rules.tenancy.permissions.authorizers import REVIEWS, RULES
from pytest_k8sha.rules.tenancy.tenant import Persona
from pytest_k8sha.suites.tenancy.forbidden_requests import SENT, Attempt, computed_denial, forbid
from tests.unit.suites.tenancy.test_access_matrix import EVERYWHERE, Grant, Server, _rule

SPACES = [f"team-{number}" for number in range(60)]
PAIRS = [Pair(verb, "", f"kind-{number}") for number in range(20) for verb in ("get", "delete")]


class ReadOnly(Snapshot):
    @property
    def read_only(self) -> bool:
        return True

    def current(self, api_version: str, kind: str, namespace: str = "") -> Any:  # noqa: ARG002
        return self.client.objects(kind)  # type: ignore[attr-defined]


@dataclass
class Rbac(Server):
    """Has a role and a binding for each listed grant, except the ``unbound`` ones."""

    unbound: list[Grant] = field(default_factory=list)
    revoked: list[Grant] = field(default_factory=list)
    """Listed and bound, but denied by an authorizer that the lists do not show."""
    unreadable: str = ""
    sent: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self.snapshot = ReadOnly(self)  # type: ignore[arg-type]

    def objects(self, kind: str) -> list[dict[str, Any]]:
        if kind == self.unreadable:
            raise ApiError(403, method="GET", path=kind, message="forbidden")
        objects = []
        for number, grant in enumerate(self.grants):
            if (
                grant.listed
                and grant not in self.unbound
                and kind.startswith("Cluster") == (grant.where == EVERYWHERE)
            ):
                meta = {
                    "name": f"grant-{number}",
                    **({} if grant.where == EVERYWHERE else {"namespace": grant.where}),
                }
                role = {"kind": kind.removesuffix("Binding"), "name": meta["name"]}
                subjects = [{"kind": "User", "name": grant.who}]
                objects.append(
                    {
                        "metadata": meta,
                        "rules": [_rule(grant)],
                        "roleRef": role,
                        "subjects": subjects,
                    }
                )
        return objects

    def request(
        self, method: str, path: str, *, body: Any = None, who: tuple[str, ...] = (), **_: Any
    ) -> Any:
        self.sent[path if path in {RULES, REVIEWS} else method] += 1
        if path.endswith("/selfsubjectreviews") and who:
            return {"status": {"userInfo": {"username": who[0], "groups": who[1:]}}}
        if method != "GET":
            return super().request(method, path, body=body, who=who)
        attributes = {"verb": "list", "resource": path.rpartition("/")[2], "namespace": "other"}
        if not self._decide({"user": who[0], "groups": who[1:], "resourceAttributes": attributes})[
            "allowed"
        ]:
            message = f'User "{who[0]}" cannot list resource "pods"'
            raise ApiError(403, method=method, path=path, reason="Forbidden", message=message)
        return {}

    def user(self, name: str, groups: tuple[str, ...]) -> Any:
        return self.impersonate(name, (*groups, "system:authenticated"))

    def _decide(self, spec: dict[str, Any]) -> dict[str, Any]:
        request = (
            spec["user"],
            spec["resourceAttributes"]["verb"],
            spec["resourceAttributes"]["resource"],
        )
        if any(request == (grant.who, grant.verb, grant.resource) for grant in self.revoked):
            return {"allowed": False}
        return super()._decide(spec)


def users(cluster: Any, count: int = 50) -> list[Persona]:
    return [Persona(cluster, "user", user=f"user-{number}") for number in range(count)]


def allowed(
    cluster: Any, spaces: list[str] = SPACES, count: int = 50
) -> set[tuple[str, str, str, str]]:
    scans = review_access((persona, spaces, PAIRS) for persona in users(cluster, count))
    assert not [problem for scan in scans for problem in scan.problems]
    return {
        (s.persona.user, space, p.verb, p.what)
        for s in scans
        for space in s.spaces
        for p, _ in s.allowed
    }


def test_the_sample_covers_each_identity_namespace_and_resource_once_in_a_run() -> None:
    cluster = Rbac([])
    assert not allowed(cluster)
    attributes = [spec["resourceAttributes"] for spec in cluster.asked]
    assert {spec["user"] for spec in cluster.asked} >= {persona.user for persona in users(cluster)}
    assert {each["namespace"] for each in attributes} >= set(SPACES)
    assert {each["resource"] for each in attributes} >= {pair.resource for pair in PAIRS}
    assert cluster.sent[REVIEWS] <= len(SPACES) + 2
    cluster.sent.clear()
    assert not allowed(cluster, SPACES[5:])
    assert not cluster.sent[RULES]
    assert 16 <= cluster.sent[REVIEWS] < 32


def test_each_binding_in_a_finding_is_confirmed_by_a_review() -> None:
    cluster = Rbac([Grant(f"user-{number}", EVERYWHERE, "get", "kind-3") for number in range(50)])
    assert len(allowed(cluster, ["one"])) == 50
    confirmed = {spec["user"] for spec in cluster.asked if cluster._decide(spec)["allowed"]}
    assert len(confirmed) == 50


def test_one_review_that_allows_more_than_the_rules_leads_to_all_reviews() -> None:
    """The sample meets the user who may do everything. That reveals a single permission of another user."""
    everything = [
        Grant("user-1", EVERYWHERE, pair.verb, pair.resource, listed=False) for pair in PAIRS
    ]
    cluster = Rbac([*everything, Grant("user-2", "team-2", "delete", "kind-7", listed=False)])
    for _ in range(2):
        others = {each for each in allowed(cluster, SPACES[:3], 3) if each[0] != "user-1"}
        assert others == {("user-2", "team-2", "delete", "kind-7")}


def test_a_review_that_denies_a_computed_permission_leads_to_reviews_of_all_of_them() -> None:
    grants = [Grant(f"user-{number}", EVERYWHERE, "get", "kind-1") for number in range(3)]
    cluster = Rbac(grants, revoked=grants[1:])
    assert allowed(cluster, ["one"], 3) == {("user-0", "one", "get", "kind-1")}


def test_a_user_with_rules_that_no_binding_explains_is_listed_in_each_namespace() -> None:
    unbound = [
        Grant("user-1", "default", "get", "kind-1"),
        Grant("user-1", "team-40", "delete", "kind-2"),
    ]
    assert allowed(Rbac(unbound, unbound=unbound)) == {("user-1", "team-40", "delete", "kind-2")}


@pytest.mark.parametrize("kind", ["Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding"])
def test_the_server_lists_the_rules_if_an_rbac_kind_cannot_be_read(kind: str) -> None:
    cluster = Rbac(
        [Grant("user-1", "one", "get", "kind-1"), Grant("user-2", EVERYWHERE, "get", "kind-2")]
    )
    cluster.unreadable = kind
    assert allowed(cluster, ["one"]) == {
        ("user-1", "one", "get", "kind-1"),
        ("user-2", "one", "get", "kind-2"),
    }


@pytest.mark.parametrize("authorizer", [{"complete": False}, {"abac": True}])
def test_nothing_is_computed_beside_another_authorizer(authorizer: dict[str, Any]) -> None:
    cluster = Rbac([Grant("user-7", "one", "delete", "kind-9", listed=False)], **authorizer)
    assert allowed(cluster, ["one"], 9) == {("user-7", "one", "delete", "kind-9")}
    assert not review_access([(users(cluster)[0], "one", PAIRS)])[0].computed


def test_a_review_without_an_answer_confirms_nothing_for_later_checks() -> None:
    cluster = Rbac([])
    allowed(cluster, ["one"], 1)
    cluster.sick = True
    for _ in range(2):
        scans = review_access((persona, "one", PAIRS) for persona in users(cluster)[1:])
        assert all(scan.problems for scan in scans)


def read(personas: list[Persona]) -> list[tuple[str, str]]:
    """Returns the failures when each persona lists three resources."""
    judge = Judge()
    for persona in personas:
        for resource in ("pods", "events", "services"):
            forbid(
                judge,
                persona,
                Attempt(f"list {resource}", "GET", f"/api/v1/namespaces/other/{resource}"),
            )
    assert judge.count()[Verdict.PASSED] + judge.count()[Verdict.FAILED] == 3 * len(personas)
    return [(f.subject.split()[1], f.subject.split()[-1]) for f in judge.findings if f.is_failed]


def test_real_requests_are_sent_for_each_identity_each_resource_and_each_matching_rule() -> None:
    cluster = Rbac([Grant("user-40", "other", "list", "services")])
    assert read(users(cluster)) == [("(user-40)", "services")]
    assert 50 <= cluster.sent["GET"] <= 50 + 2 * SENT + 1


def test_one_request_that_is_not_denied_leads_to_all_requests() -> None:
    hidden = [("user-20", "pods"), ("user-30", "services")]
    cluster = Rbac(
        [Grant(user, "other", "list", resource, listed=False) for user, resource in hidden]
    )
    assert read(users(cluster)) == [("(user-20)", "pods"), ("(user-30)", "services")]


def test_a_persona_with_its_own_credentials_sends_every_request() -> None:
    cluster = Rbac([Grant("user-30", "other", "list", "services", listed=False)])
    personas = users(cluster)
    for persona in personas:
        persona.client.impersonates = False  # type: ignore[misc]
    assert read(personas) == [("(user-30)", "services")]


def test_a_kubeconfig_that_impersonates_sends_every_request() -> None:
    """Its server may be a proxy that returns more than the rules allow."""
    cluster: Any = Rbac([Grant("user-30", "other", "list", "services", listed=False)])
    personas = [
        Persona(cluster, "user", connect=lambda _, user=user: user.client)
        for user in users(cluster)
    ]
    assert all(persona.impersonated for persona in personas)
    assert read(personas) == [("(user-30)", "services")]


def test_one_request_that_succeeds_against_the_rules_leads_to_all_reviews() -> None:
    """The viewer gets the permission after earlier checks have confirmed its rules."""
    cluster = Rbac([])
    personas, pairs = users(cluster), [Pair("list", "", "secrets")]
    review_access((persona, "other", pairs) for persona in personas)
    cluster.grants.append(Grant("user-1", "other", "list", "secrets", listed=False))
    assert not computed_denial(personas[1], Attempt("", "GET", "/api/v1/namespaces/other/secrets"))
    scans = review_access((persona, "other", pairs) for persona in personas)
    assert [scan.persona.user for scan in scans if scan.allowed] == ["user-1"]


def test_reviews_do_not_count_as_real_requests() -> None:
    cluster = Rbac([])
    personas, secrets = users(cluster), Attempt("", "GET", "/api/v1/namespaces/other/secrets")
    read(personas)
    computed_denial(personas[0], secrets)
    for _ in range(SENT):
        allowed(cluster, ["one"], 1)
    cluster.sent.clear()
    assert all(computed_denial(persona, secrets) for persona in personas)
    assert cluster.sent["GET"] == SENT - 1
