"""A read-only run computes access from Roles and bindings. It must send few requests, and find what the API server
decides differently."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.forbidden_requests import SENT, Attempt, computed_denial, forbid
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.authorizers import REVIEWS, RULES
from pytest_k8sha.models.tenants.tenant import Persona
from tests.unit.checks.tenancy.fake_authorizer import EVERYWHERE, Grant, Server, policy_rule

NAMESPACES = [f"team-{number}" for number in range(60)]
PAIRS = [Pair(verb, "", f"kind-{number}") for number in range(20) for verb in ("get", "delete")]


class ReadOnlySnapshot(Snapshot):
    @property
    def read_only(self) -> bool:
        return True

    def current(self, api_version: str, kind: str, namespace: str = "") -> Any:  # noqa: ARG002
        return self.client.objects(kind)  # type: ignore[attr-defined]


def rbac_object(kind, name, grant):
    """Returns an object with the fields of both a role and its binding."""
    metadata = {"name": name}
    if grant.namespace != EVERYWHERE:
        metadata["namespace"] = grant.namespace

    return {
        "metadata": metadata,
        "rules": [policy_rule(grant)],
        "roleRef": {"kind": kind.removesuffix("Binding"), "name": name},
        "subjects": [{"kind": "User", "name": grant.subject}],
    }


@dataclass
class RbacServer(Server):
    """Has a role and a binding for each listed grant, except the ``unbound`` ones."""

    unbound: list[Grant] = field(default_factory=list)
    revoked: list[Grant] = field(default_factory=list)
    """Listed and bound, but denied by an authorizer that the lists do not show."""
    unreadable: str = ""
    sent: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self.snapshot = ReadOnlySnapshot(self)  # type: ignore[arg-type]

    def objects(self, kind: str) -> list[dict[str, Any]]:
        if kind == self.unreadable:
            raise ApiError(403, method="GET", path=kind, message="forbidden")

        objects = []
        for number, grant in enumerate(self.grants):
            is_bound = grant.listed and grant not in self.unbound
            is_cluster_wide = grant.namespace == EVERYWHERE
            if is_bound and kind.startswith("Cluster") == is_cluster_wide:
                objects.append(rbac_object(kind, f"grant-{number}", grant))
        return objects

    def request(
        self, method: str, path: str, *, body: Any = None, subject: tuple[str, ...] = (), **_: Any
    ) -> Any:
        self.sent[path if path in {RULES, REVIEWS} else method] += 1
        if path.endswith("/selfsubjectreviews") and subject:
            return {"status": {"userInfo": {"username": subject[0], "groups": subject[1:]}}}
        if method != "GET":
            return super().request(method, path, body=body, subject=subject)
        attributes = {"verb": "list", "resource": path.rpartition("/")[2], "namespace": "other"}
        review = {"user": subject[0], "groups": subject[1:], "resourceAttributes": attributes}
        if not self._decide(review)["allowed"]:
            message = f'User "{subject[0]}" cannot list resource "pods"'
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
        if any(request == (grant.subject, grant.verb, grant.resource) for grant in self.revoked):
            return {"allowed": False}
        return super()._decide(spec)


def users(cluster: Any, count: int = 50) -> list[Persona]:
    return [Persona(cluster, "user", user=f"user-{number}") for number in range(count)]


def allowed(cluster, namespaces=NAMESPACES, count=50):
    """Reviews ``count`` users, and returns the user, namespace, verb and resource of each permission."""
    scans = review_access((persona, namespaces, PAIRS) for persona in users(cluster, count))

    permissions = set()
    for scan in scans:
        assert not scan.problems
        for namespace in scan.spaces:
            for pair, _ in scan.allowed:
                permissions.add((scan.persona.user, namespace, pair.verb, pair.what))
    return permissions


@pytest.fixture
def reviewed_cluster():
    """A cluster without permissions, after the first check of a run."""
    cluster = RbacServer([])
    assert not allowed(cluster)
    return cluster


def test_the_sample_covers_each_identity(reviewed_cluster):
    reviewed = {spec["user"] for spec in reviewed_cluster.reviews}

    assert reviewed >= {persona.user for persona in users(reviewed_cluster)}


def test_the_sample_covers_each_namespace_and_resource_with_few_reviews(reviewed_cluster):
    requests = [spec["resourceAttributes"] for spec in reviewed_cluster.reviews]

    assert {request["namespace"] for request in requests} >= set(NAMESPACES)
    assert {request["resource"] for request in requests} >= {pair.resource for pair in PAIRS}
    assert reviewed_cluster.sent[REVIEWS] <= len(NAMESPACES) + 2


def test_a_later_check_sends_only_a_small_sample(reviewed_cluster):
    reviewed_cluster.sent.clear()

    permissions = allowed(reviewed_cluster, NAMESPACES[5:])

    assert not permissions
    assert not reviewed_cluster.sent[RULES]
    assert 16 <= reviewed_cluster.sent[REVIEWS] < 32


def test_each_binding_in_a_finding_is_confirmed_by_a_review():
    cluster = RbacServer(
        [Grant(f"user-{number}", EVERYWHERE, "get", "kind-3") for number in range(50)]
    )

    permissions = allowed(cluster, ["one"])
    confirmed = {spec["user"] for spec in cluster.reviews if cluster._decide(spec)["allowed"]}

    assert len(permissions) == 50
    assert len(confirmed) == 50


def test_one_review_that_allows_more_than_the_rules_leads_to_all_reviews():
    """The sample meets the user who may do everything. That reveals a single permission of another user."""
    everything = [
        Grant("user-1", EVERYWHERE, pair.verb, pair.resource, listed=False) for pair in PAIRS
    ]
    cluster = RbacServer([*everything, Grant("user-2", "team-2", "delete", "kind-7", listed=False)])

    first_check = allowed(cluster, NAMESPACES[:3], count=3)
    later_check = allowed(cluster, NAMESPACES[:3], count=3)

    of_other_users = {permission for permission in first_check if permission[0] != "user-1"}

    assert of_other_users == {("user-2", "team-2", "delete", "kind-7")}
    assert later_check == first_check


def test_a_review_that_denies_a_computed_permission_leads_to_reviews_of_all_of_them():
    grants = [Grant(f"user-{number}", EVERYWHERE, "get", "kind-1") for number in range(3)]
    cluster = RbacServer(grants, revoked=grants[1:])

    assert allowed(cluster, ["one"], count=3) == {("user-0", "one", "get", "kind-1")}


def test_a_user_with_rules_that_no_binding_explains_is_listed_in_each_namespace():
    unbound = [
        Grant("user-1", "default", "get", "kind-1"),
        Grant("user-1", "team-40", "delete", "kind-2"),
    ]

    assert allowed(RbacServer(unbound, unbound=unbound)) == {
        ("user-1", "team-40", "delete", "kind-2")
    }


@pytest.mark.parametrize("kind", ["Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding"])
def test_the_server_lists_the_rules_if_an_rbac_kind_cannot_be_read(kind):
    cluster = RbacServer(
        [Grant("user-1", "one", "get", "kind-1"), Grant("user-2", EVERYWHERE, "get", "kind-2")]
    )
    cluster.unreadable = kind

    assert allowed(cluster, ["one"]) == {
        ("user-1", "one", "get", "kind-1"),
        ("user-2", "one", "get", "kind-2"),
    }


@pytest.mark.parametrize(
    "authorizer", [{"complete": False}, {"abac": True}], ids=["webhook", "abac"]
)
def test_nothing_is_computed_beside_another_authorizer(authorizer):
    cluster = RbacServer([Grant("user-7", "one", "delete", "kind-9", listed=False)], **authorizer)

    assert allowed(cluster, ["one"], count=9) == {("user-7", "one", "delete", "kind-9")}
    assert not review_access([(users(cluster)[0], ["one"], PAIRS)])[0].computed


def test_a_review_without_an_answer_confirms_nothing_for_later_checks():
    cluster = RbacServer([])
    allowed(cluster, ["one"], count=1)
    cluster.webhook_down = True
    requests = [(persona, ["one"], PAIRS) for persona in users(cluster)[1:]]

    first_check = review_access(requests)
    later_check = review_access(requests)

    assert all(scan.problems for scan in first_check)
    assert all(scan.problems for scan in later_check)


def successful_lists(personas: list[Persona]) -> list[tuple[str, str]]:
    """Lets each persona list three resources, and returns the user and resource of each list that succeeds."""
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


def test_real_requests_are_sent_for_each_identity_each_resource_and_each_matching_rule():
    cluster = RbacServer([Grant("user-40", "other", "list", "services")])

    assert successful_lists(users(cluster)) == [("(user-40)", "services")]
    assert 50 <= cluster.sent["GET"] <= 50 + 2 * SENT + 1


def test_one_request_that_is_not_denied_leads_to_all_requests():
    hidden = [("user-20", "pods"), ("user-30", "services")]
    cluster = RbacServer(
        [Grant(user, "other", "list", resource, listed=False) for user, resource in hidden]
    )

    assert successful_lists(users(cluster)) == [("(user-20)", "pods"), ("(user-30)", "services")]


def test_a_persona_with_its_own_credentials_sends_every_request():
    cluster = RbacServer([Grant("user-30", "other", "list", "services", listed=False)])
    personas = users(cluster)
    for persona in personas:
        persona.client.impersonates = False  # type: ignore[misc]

    assert successful_lists(personas) == [("(user-30)", "services")]


def test_a_kubeconfig_that_impersonates_sends_every_request():
    """Its server may be a proxy that returns more than the rules allow."""
    cluster: Any = RbacServer([Grant("user-30", "other", "list", "services", listed=False)])
    personas = [
        Persona(cluster, "user", connect=lambda _, user=user: user.client)
        for user in users(cluster)
    ]

    assert all(persona.impersonated for persona in personas)
    assert successful_lists(personas) == [("(user-30)", "services")]


def test_one_request_that_succeeds_against_the_rules_leads_to_all_reviews():
    """The viewer gets the permission after earlier checks have confirmed its rules."""
    cluster = RbacServer([])
    personas = users(cluster)
    pairs = [Pair("list", "", "secrets")]
    review_access((persona, ["other"], pairs) for persona in personas)
    cluster.grants.append(Grant("user-1", "other", "list", "secrets", listed=False))

    denial = computed_denial(personas[1], Attempt("", "GET", "/api/v1/namespaces/other/secrets"))
    scans = review_access((persona, ["other"], pairs) for persona in personas)

    assert not denial
    assert [scan.persona.user for scan in scans if scan.allowed] == ["user-1"]


def test_reviews_do_not_count_as_real_requests():
    cluster = RbacServer([])
    personas = users(cluster)
    secrets = Attempt("", "GET", "/api/v1/namespaces/other/secrets")
    successful_lists(personas)
    computed_denial(personas[0], secrets)
    for _ in range(SENT):
        allowed(cluster, ["one"], count=1)
    cluster.sent.clear()

    assert all(computed_denial(persona, secrets) for persona in personas)
    assert cluster.sent["GET"] == SENT - 1
