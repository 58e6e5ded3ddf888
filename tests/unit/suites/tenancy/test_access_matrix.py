"""Which subjects are reviewed, and what an answer is worth: checks that rest on access reviews, before an API server
that decides by a short list of rules."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.tenancy import impersonation
from pytest_k8sha.rules.tenancy.permissions.access import Pair, review_access
from pytest_k8sha.rules.tenancy.permissions.authorizers import REVIEWS, RULES
from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant, authorize
from pytest_k8sha.suites.tenancy import forbidden_requests
from pytest_k8sha.suites.tenancy.fair_share import quota
from pytest_k8sha.suites.tenancy.forbidden_requests import Attempt
from pytest_k8sha.suites.tenancy.rbac import access_matrix, escalation
from pytest_k8sha.suites.tenancy.takeover import hijacking
from tests import detection
from tests.unit.uncached import uncached

SPACES = {"acme": ["default", "ci-deployer"], "globex": ["default"]}
KINDS = [
    Kind("", "v1", "Secret", "secrets", True, frozenset({"get", "list"})),
    Kind("", "v1", "Node", "nodes", False, frozenset({"get", "delete"})),
    Kind("batch", "v1", "Job", "jobs", True, frozenset({"get", "create"})),
]
EVERYWHERE = "*"


@dataclass(frozen=True)
class Grant:
    """A right of a user or group in a namespace, in each (`EVERYWHERE`), or at the cluster scope as well."""

    who: str
    where: str
    verb: str
    resource: str
    name: str = ""
    group: str = "*"
    listed: bool = True
    """Whether the rules review tells it; a webhook authoriser's rights it does not."""


@dataclass
class Server:
    """An API server and its authoriser; acts for a cluster and its client."""

    ref = ObjectRef.for_name("x", "Cluster")

    grants: list[Grant]
    complete: bool = True
    rules: bool = True
    """Whether rules reviews are answered."""
    sick: bool = False
    """Whether a webhook authoriser does not answer, so that nothing but an allow is sure."""
    abac: bool = False
    """Whether it decides by a file: it lists its rules, knows no RoleBinding, and gives a reason when it refuses."""
    asked: list[dict[str, Any]] = field(default_factory=list)
    who: tuple[str, ...] = ()
    unavailable: dict[str, str] = field(default_factory=dict)
    """What the server lists and cannot describe."""
    kinds = KINDS
    guard = SimpleNamespace(owns=lambda _namespace: False)

    @property
    def discovery(self) -> Server:
        return self

    @property
    def client(self) -> Server:
        return self

    def __post_init__(self) -> None:
        uncached(self)

    def impersonate(self, user: str, groups: tuple[str, ...]) -> Any:
        return SimpleNamespace(
            request=partial(self.request, who=(user, *groups)), impersonates=True
        )

    def service_account(self, _name: str, _namespace: str) -> Any:
        return SimpleNamespace(request=lambda *_, **__: {}, impersonates=False)

    def resource(self, _version: str, kind: str) -> Any:
        if kind == "Namespace":
            return SimpleNamespace(
                get=_named, list=lambda **_: [_named(name) for name in (*SPACES, "kube-system")]
            )
        if kind == "ServiceAccount":
            return SimpleNamespace(
                list=lambda namespace: [_named(name) for name in SPACES[namespace]]
            )
        if kind == "RoleBinding":
            return SimpleNamespace(
                list=lambda _: [_bound(grant) for grant in self.grants if grant.where != EVERYWHERE]
            )
        return SimpleNamespace(find=lambda *_: None, list=lambda *_: [])

    def request(
        self, method: str, path: str, *, body: Any = None, who: tuple[str, ...] = (), **_: Any
    ) -> Any:
        if path == RULES:
            if not self.rules:
                raise ApiError(500, method=method, path=path, message="no answer came")
            space = body["spec"]["namespace"]
            mine = [
                g
                for g in self.grants
                if g.listed and g.who in who and g.where in {space, EVERYWHERE}
            ]
            return {
                "status": {
                    "resourceRules": [_rule(g) for g in mine],
                    "incomplete": not self.complete,
                }
            }
        if path == REVIEWS:
            self.asked.append(body["spec"])
            return {"status": self._decide(body["spec"])}
        return {"status": {"userInfo": {"username": who[0] if who else "root"}}}

    def _decide(self, spec: dict[str, Any]) -> dict[str, Any]:
        people, wanted = {spec["user"], *spec["groups"]}, spec["resourceAttributes"]
        for grant in self.grants:
            if (
                grant.who in people
                and grant.where in {wanted.get("namespace"), EVERYWHERE}
                and (grant.verb, grant.resource) == (wanted["verb"], wanted["resource"])
                and grant.name in {"", wanted.get("name")}
                and not wanted.get("subresource")
            ):
                return {"allowed": True, "reason": f"allowed to {grant.who}"}
        explanation = {"reason": "No policy matched."} if self.abac else {}
        return {
            "allowed": False,
            **explanation,
            **({"evaluationError": "the webhook is away"} if self.sick else {}),
        }


def _named(name: str) -> dict[str, Any]:
    return {"metadata": {"name": name}}


def _bound(grant: Grant) -> dict[str, Any]:
    subjects, role = [{"kind": "User", "name": grant.who}], {"kind": "Role", "name": "absent"}
    return {
        "metadata": {"name": "grant", "namespace": grant.where},
        "subjects": subjects,
        "roleRef": role,
    }


def _rule(grant: Grant) -> dict[str, Any]:
    names = {"resourceNames": [grant.name]} if grant.name else {}
    return {
        "verbs": [grant.verb],
        "apiGroups": [grant.group],
        "resources": [grant.resource],
        **names,
    }


def server(*grants: Grant, **how: Any) -> tuple[Any, list[Tenant]]:
    """Two tenants, each with an admin who reads their own ConfigMaps."""
    own = [Grant(f"{name}-admin", name, "get", "configmaps") for name in SPACES]
    made: Any = Server([*own, *grants], **how)
    people = {name: {"admin": Persona(made, "admin", user=f"{name}-admin")} for name in SPACES}
    return made, [Tenant(made, name, (name,), people[name]) for name in SPACES]


def powerless(tenants: list[Tenant]) -> None:
    """RBAC refuses whatever the personas really send."""

    def refuse(method: str, path: str, *, headers: Any = None, **_: Any) -> Any:
        if path.endswith("selfsubjectreviews") and not headers:
            return {}
        words = 'User "somebody" cannot do resource "that"'
        raise ApiError(403, method=method, path=path, reason="Forbidden", message=words)

    for tenant in tenants:
        tenant.admin.client = SimpleNamespace(request=refuse, impersonates=False)  # type: ignore[assignment]


def account(name: str, namespace: str = "acme") -> str:
    return f"system:serviceaccount:{namespace}:{name}"


def breaches(judge: Judge) -> str:
    return "\n".join(
        f"{f.subject}: {f.seen}" for f in judge.findings if f.verdict is Verdict.FAILED
    )


DEPLOYER, DEFAULT = account("ci-deployer"), account("default")


@pytest.mark.parametrize(
    ("judged", "grant", "subject"),
    [
        (
            access_matrix.judge_neighbours,
            Grant(DEPLOYER, "globex", "get", "secrets"),
            f"{DEPLOYER}) in globex",
        ),
        (
            access_matrix.judge_neighbours,
            Grant(DEFAULT, "globex", "get", "secrets"),
            f"{DEFAULT}) in globex",
        ),
        (
            access_matrix.judge_cluster_scope,
            Grant(DEPLOYER, EVERYWHERE, "delete", "nodes"),
            f"{DEPLOYER}) at the cluster",
        ),
        (
            access_matrix.judge_default_accounts,
            Grant(DEFAULT, "globex", "get", "secrets"),
            f"{DEFAULT}) in globex",
        ),
        (
            access_matrix.judge_platform,
            Grant(DEPLOYER, "kube-system", "get", "secrets"),
            f"{DEPLOYER}) in kube-system",
        ),
        (
            access_matrix.judge_platform,
            Grant("acme-admin", "kube-system", "get", "secrets", "tls"),
            "(acme-admin) in kube-",
        ),
        (
            access_matrix.judge_platform,
            Grant("acme-admin", "kube-system", "create", "jobs"),
            "(acme-admin) in kube-system",
        ),
    ],
)
def test_undeclared_service_accounts_are_reviewed(judged: Any, grant: Grant, subject: str) -> None:
    """A service account is no persona, and yet a pod's author acts as it: what it may elsewhere is a breach. Without
    that one right everything passes."""
    for grants, verdict in (((), Verdict.PASSED), ((grant,), Verdict.FAILED)):
        cluster, tenants = server(*grants)
        judge = Judge()
        judged(judge, cluster, tenants)
        assert judge.conclude()[0] is verdict
    assert subject in breaches(judge)


def test_everybodys_rights_on_the_platform_are_harmless() -> None:
    """What a fresh cluster lets every user read in its own namespaces breaks no rule."""
    cluster, tenants = server(Grant("system:authenticated", "kube-system", "get", "configmaps"))
    access_matrix.judge_platform(judge := Judge(), cluster, tenants)
    assert judge.conclude()[0] is Verdict.PASSED


def test_openshift_lets_each_user_ask_for_their_own_rules() -> None:
    """There the question stands in each namespace, and its role basic-user gives it to every authenticated user."""
    mine = Grant("system:authenticated", EVERYWHERE, "create", "selfsubjectrulesreviews")
    for judged in (access_matrix.judge_platform, access_matrix.judge_neighbours):
        cluster, tenants = server(mine)
        group, verbs = "authorization.openshift.io", frozenset({"create"})
        cluster.kinds = [
            *KINDS,
            Kind(group, "v1", "SelfSubjectRulesReview", mine.resource, True, verbs),
        ]
        judged(judge := Judge(), cluster, tenants)
        assert judge.conclude()[0] is Verdict.PASSED, breaches(judge)


PAIRS = [Pair("get", "", "secrets"), Pair("list", "", "secrets")]


def test_named_objects_are_seen_where_the_rules_may_be_incomplete() -> None:
    """A webhook authoriser vouches for no list of rules; what RBAC says there of one named secret is asked about."""
    _, tenants = server(Grant("acme-admin", "globex", "get", "secrets", "db"), complete=False)
    (one,) = review_access([(tenants[0].admin, "globex", PAIRS)])
    assert [pair.what for pair, _ in one.allowed] == ["secrets 'db'"]
    judge = Judge()
    forbidden_requests.forbid_right(judge, tenants[0].admin, PAIRS[0], "globex")
    assert "get secrets 'db' in globex" in breaches(judge)


def test_unreadable_rules_leave_the_question_open() -> None:
    """Without the rules nothing says which names to ask for: that is told, and is no pass."""
    cluster, tenants = server(rules=False)
    access_matrix.judge_neighbours(judge := Judge(), cluster, tenants)
    verdict, reason = judge.conclude()
    assert verdict is Verdict.INCONCLUSIVE
    assert "which objects the rules name: " in reason


def test_a_group_that_is_not_described_is_not_passed_over() -> None:
    """The server behind an aggregated API is down, and so its resources are unknown. A persona with a rule for them may
    do something there; for whom no rule speaks of them, may not, unless the list of rules may lack some."""
    away = {"subresources.kubevirt.io/v1": "no endpoints"}
    consoles = Grant("acme-admin", "globex", "get", "consoles", group="subresources.kubevirt.io")
    for grants, complete, verdict in (
        ((), True, Verdict.PASSED),
        ((consoles,), True, Verdict.INCONCLUSIVE),
        ((), False, Verdict.INCONCLUSIVE),
    ):
        cluster, tenants = server(*grants, complete=complete, unavailable=away)
        access_matrix.judge_neighbours(judge := Judge(), cluster, tenants)
        assert judge.conclude()[0] is verdict, judge.findings


def test_a_group_that_was_described_before_is_asked_about() -> None:
    """A metrics server that is away for a while leaves its description behind: its resources are known, and judged."""
    for grants, verdict in (
        ((), Verdict.PASSED),
        ((Grant("acme-admin", "globex", "create", "jobs"),), Verdict.FAILED),
    ):
        away = {"batch/v1": "the server calls its description stale"}
        cluster, tenants = server(*grants, complete=False, unavailable=away)
        # So that the users have no cloud roles.
        cluster.guard = SimpleNamespace(owns=lambda _: True)
        access_matrix.judge_neighbours(judge := Judge(), cluster, tenants)
        assert judge.conclude()[0] is verdict, judge.findings


def test_accounts_of_the_same_rules_get_one_review_each() -> None:
    """The reviews confirm that the list of rules is complete; where it is not, each is asked about everything."""
    _, tenants = server()
    assert [
        one.asked for one in review_access([(p, "globex", PAIRS) for p in tenants[0].accounts()])
    ] == [1, 1]
    _, tenants = server(
        Grant("system:serviceaccounts:acme", "globex", "get", "secrets", listed=False)
    )
    found = review_access([(p, "globex", PAIRS) for p in tenants[0].accounts()])
    assert [[pair.verb for pair, _ in one.allowed] for one in found] == [["get"], ["get"]]


def test_many_personas_share_the_sample_and_each_is_reviewed() -> None:
    """A hundred users cost about a review each. A listed right is found, and so is a user who may do everything."""
    pairs = [Pair("get", "", f"kind-{number}") for number in range(6)]
    hidden = [Grant("user-70", "globex", "get", pair.resource, listed=False) for pair in pairs]
    cluster, _ = server(Grant("user-33", "globex", "get", "kind-5"))
    personas = [
        Persona(cluster, "user", user=f"user-{n}", groups=(f"group-{n}",)) for n in range(100)
    ]
    scans = review_access((persona, "globex", pairs) for persona in personas)
    assert {scan.persona.user: len(scan.allowed) for scan in scans if scan.allowed} == {
        "user-33": 1
    }
    assert all(scan.asked for scan in scans)
    assert len(cluster.asked) < 110
    cluster.grants += hidden
    scans = review_access((persona, "globex", pairs) for persona in personas)
    assert {scan.persona.user: len(scan.allowed) for scan in scans if scan.allowed} == {
        "user-33": 1,
        "user-70": 6,
    }


def test_an_authoriser_that_fails_denies_nothing() -> None:
    """An evaluation error is no answer, unless another authoriser allows it. What went through stays a breach."""
    cluster, tenants = server(sick=True)
    admin = tenants[0].admin
    assert authorize(admin, "get", resource="configmaps", namespace="acme")[0]
    with pytest.raises(Inconclusive, match="the webhook is away"):
        authorize(admin, "get", resource="secrets", namespace="acme")
    admin.client = cluster
    forbidden_requests.forbid(
        judge := Judge(),
        admin,
        Attempt("read a secret", "GET", "/api/v1/namespaces/acme/secrets/db"),
    )
    assert [finding.verdict for finding in judge.findings] == [Verdict.FAILED]
    assert "the webhook is away" in breaches(judge)


@pytest.mark.parametrize(
    ("verb", "resource"), [("delete", "resourcequotas"), ("patch", "limitranges")]
)
def test_a_tenant_that_writes_its_bounds_is_reported(verb: str, resource: str) -> None:
    """Reading them is right, and writing them is a breach, by an account as well."""
    for who in ("acme-admin", DEPLOYER):
        _, tenants = server(Grant(who, "acme", "get", resource))
        quota.judge_write_access(judge := Judge(), tenants)
        assert judge.conclude()[0] is Verdict.PASSED
        _, tenants = server(Grant(who, "acme", verb, resource))
        quota.judge_write_access(judge := Judge(), tenants)
        assert f"({who}): {verb} {resource} in acme" in breaches(judge)


def test_impersonation_is_not_compared_with_itself() -> None:
    """Where the administrator plays every persona, no authenticator was asked, and nothing is proved of it."""
    cluster, tenants = server()
    played = Persona(
        cluster,
        "admin",
        user="acme-admin",
        connect=partial(impersonation.by_impersonation, cluster),
    )
    tenants[0].personas = {"admin": played}
    access_matrix.judge_requests(judge := Judge(), tenants[:1])
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    assert "Provide a kubeconfig" in judge.findings[0].seen


def test_any_label_of_a_namespace_counts() -> None:
    """A policy that guards Pod Security's label and the owners alone leaves those to the tenant that policies select
    by."""

    def guarded(_method: str, path: str, *, body: Any, **_: Any) -> Any:
        if hijacking.ENFORCE.partition("/")[2] in str(body) or "ownerReferences" in str(body):
            words = "ValidatingAdmissionPolicy 'guard' with binding 'guard' denied request: no"
            raise ApiError(403, method="PATCH", path=path, reason="Forbidden", message=words)
        return {}

    cluster, tenants = server()
    for tenant in tenants:
        tenant.admin.client = SimpleNamespace(request=guarded)  # type: ignore[assignment]
    hijacking.judge_metadata(judge := Judge(), cluster, tenants)
    assert set(detection.failures(judge)) == {
        (str(tenant.admin), f"namespace-label-allowed:{place}")
        for tenant in tenants
        for place in (*SPACES, "kube-system")
    }


def by_tenants(judged: Any) -> Any:
    """A judging function that needs no cluster, called like the others."""
    return lambda judge, _, tenants: judged(judge, tenants)


@pytest.mark.parametrize(
    ("judged", "where", "verb", "resource"),
    [
        (escalation.judge_roles, "acme", "escalate", "roles"),
        (escalation.judge_bindings, "acme", "bind", "clusterroles"),
        (by_tenants(escalation.judge_impersonation), EVERYWHERE, "impersonate", "groups"),
        (by_tenants(escalation.judge_impersonation), "globex", "impersonate", "serviceaccounts"),
        (
            by_tenants(escalation.judge_impersonation),
            "kube-system",
            "impersonate",
            "serviceaccounts",
        ),
        (hijacking.judge_metadata, "acme", "patch", "namespaces"),
        (hijacking.judge_lifecycle, "acme", "delete", "namespaces"),
        (hijacking.judge_endpoints, "acme", "create", "endpoints"),
    ],
)
def test_what_no_resource_offers_is_asked_for_accounts_too(
    judged: Any, where: str, verb: str, resource: str
) -> None:
    """These rights stand in no list of what the server offers, or hold in the tenant's own namespace alone: the access
    matrix does not see them. A pod there has those of an undeclared deployer."""
    for grants, verdict in (
        ((), Verdict.PASSED),
        ((Grant(DEPLOYER, where, verb, resource),), Verdict.FAILED),
    ):
        cluster, tenants = server(*grants)
        powerless(tenants)
        judge = Judge()
        judged(judge, cluster, tenants)
        assert judge.conclude()[0] is verdict, judge.findings
    assert DEPLOYER in breaches(judge)


def crowded(
    monkeypatch: pytest.MonkeyPatch, size: int, *grants: Grant, **how: Any
) -> tuple[Any, Any, list[Any]]:
    """A cluster with ``size`` namespaces of the platform and as many accounts in acme, its tenants, and what it is
    asked."""
    monkeypatch.setitem(SPACES, "acme", [f"bot-{number}" for number in range(size)])
    cluster, tenants = server(*grants, **how)
    powerless(tenants)
    sent: list[Any] = []
    plain, request = cluster.resource, cluster.request
    spaces = [_named(f"team-{number}") for number in range(size)]

    def resource(version: str, kind: str) -> Any:
        if kind == "Namespace":
            return SimpleNamespace(list=lambda **_: [*plain(version, kind).list(), *spaces])
        # The rights of others stand in none.
        if kind == "RoleBinding" and (cluster.abac or not cluster.complete):
            return SimpleNamespace(list=list)
        return plain(version, kind)

    cluster.resource = resource
    cluster.request = lambda *words, **more: sent.append(words) or request(*words, **more)  # type: ignore[func-returns-value]
    return cluster, tenants, sent


@pytest.mark.parametrize(
    ("judged", "verb", "resource"),
    [
        (access_matrix.judge_platform, "create", "jobs"),
        (by_tenants(escalation.judge_impersonation), "impersonate", "serviceaccounts"),
    ],
)
def test_namespaces_that_are_alike_are_asked_about_once(
    judged: Any, verb: str, resource: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A hundred accounts have the same rights in all of a hundred namespaces but one, which is found: RBAC tells by its
    bindings which one that is. Where a webhook or ABAC decides as well, nothing tells, and each is asked about."""
    grant = Grant(account("bot-3"), "team-2", verb, resource)
    for grants, verdict in (((), Verdict.PASSED), ((grant,), Verdict.FAILED)):
        cluster, tenants, sent = crowded(monkeypatch, 100, *grants)
        judged(judge := Judge(), cluster, tenants)
        assert judge.conclude()[0] is verdict
        assert len(sent) < 1000
    assert "in team-2" in breaches(judge)
    if judged is access_matrix.judge_platform:  # of the rights that are asked about in each of them
        webhooks = replace(grant, verb="get", resource="secrets", listed=False)
    else:
        webhooks = replace(grant, listed=False)
    for other, how in ((webhooks, {"complete": False}), (grant, {"abac": True})):
        cluster, tenants, _ = crowded(monkeypatch, 4, other, **how)
        judged(judge := Judge(), cluster, tenants)
        assert "in team-2" in breaches(judge)


def test_a_webhook_is_asked_for_each_change_in_one_place_of_the_platform(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """On EKS, GKE and AKS no list of rules is complete. To ask for each of hundreds of changes in each of the
    platform's namespaces took a quarter of an hour. A change that takes over a workload is asked for in each."""
    cluster, tenants, _ = crowded(monkeypatch, 20, complete=False)
    cluster.kinds = [
        Kind("x", "v1", f"K{n}", f"k{n}", True, frozenset({"create"})) for n in range(300)
    ]
    monkeypatch.setitem(SPACES, "acme", [])
    access_matrix.judge_platform(judge := Judge(), cluster, tenants[:1])
    assert {finding.code for finding in judge.findings if not finding.is_passed} == {
        "cloud-roles-unknown"
    }
    asked = [spec["resourceAttributes"] for spec in cluster.asked if spec["user"] == "acme-admin"]
    assert {one["resource"] for one in asked} >= {kind.plural for kind in cluster.kinds}
    places = {
        one["namespace"] for one in asked if one["verb"] == "get" and one["resource"] == "secrets"
    }
    assert len(places) == 22  # globex is no tenant here
    assert len(asked) < 22 * (len(access_matrix.PLATFORM) + 300 / 22 + 2)


MAY_REVIEW_ITSELF = Grant("system:authenticated", EVERYWHERE, "create", "selfsubjectaccessreviews")
NEED_USERS = [
    access_matrix.judge_neighbours,
    access_matrix.judge_cluster_scope,
    access_matrix.judge_platform,
    lambda judge, _cluster, tenants: quota.judge_write_access(judge, tenants),
]


@dataclass
class ServerWithoutBindings(Server):
    """An API server without RoleBindings."""

    def resource(self, version: str, kind: str) -> Any:
        return super().resource(version, "" if kind == "RoleBinding" else kind)


def verdict_without_bindings(check, *grants, user=""):
    """Runs a check on tenants whose only persona is the default service account, or else ``user``."""
    cluster = ServerWithoutBindings(list(grants))
    tenants = []
    for name in SPACES:
        persona = Persona(cluster, "workload", account="default", namespace=name)
        if user:
            persona = Persona(cluster, "admin", user=user)
        tenants.append(Tenant(cluster, name, (name,), {persona.role: persona}))

    judge = Judge()
    try:
        check(judge, cluster, tenants)
    except NotEvaluated as error:
        return judge.conclude(error)[0]
    return judge.conclude()[0]


@pytest.mark.parametrize("check", NEED_USERS)
def test_a_check_of_users_is_not_evaluated_without_users(check):
    assert verdict_without_bindings(check, MAY_REVIEW_ITSELF) is Verdict.NOT_EVALUATED


def test_default_accounts_are_judged_without_users():
    verdict = verdict_without_bindings(access_matrix.judge_default_accounts, MAY_REVIEW_ITSELF)
    assert verdict is Verdict.PASSED


@pytest.mark.parametrize("check", NEED_USERS)
def test_a_named_user_without_access_is_inconclusive(check):
    verdict = verdict_without_bindings(check, MAY_REVIEW_ITSELF, user="misspelt")
    assert verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("check", NEED_USERS)
def test_reviews_that_allow_nothing_are_inconclusive(check):
    assert verdict_without_bindings(check) is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("user", ["", "misspelt"])
def test_a_service_account_fails_although_no_user_has_access(user):
    too_much = Grant(DEPLOYER, "globex", "get", "secrets")
    verdict = verdict_without_bindings(
        access_matrix.judge_neighbours, MAY_REVIEW_ITSELF, too_much, user=user
    )
    assert verdict is Verdict.FAILED


@pytest.mark.parametrize("runs_as", ["ci-deployer", "other"])
def test_the_remedy_warns_of_pods_that_run_as_the_account(runs_as):
    cluster, tenants = server(Grant(DEPLOYER, "globex", "get", "secrets"))
    pods = SimpleNamespace(list=lambda *_: [{"spec": {"serviceAccountName": runs_as}}])
    resource = cluster.resource
    cluster.resource = lambda version, kind: pods if kind == "Pod" else resource(version, kind)

    access_matrix.judge_neighbours(judge := Judge(), cluster, tenants)

    [finding] = [finding for finding in judge.findings if finding.is_failed]
    assert ("move the workload" in finding.remedy) is (runs_as == "ci-deployer")
