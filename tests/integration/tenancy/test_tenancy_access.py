"""The tenancy checks against a real API server: few reviews decide as all do, and a low ceiling is kept."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube.client import TIMEOUT
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.clock import Deadline, epoch
from pytest_k8sha.core.errors import ImpactRefused
from pytest_k8sha.core.model import Impact, Run, Verdict, nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.tenancy import template
from pytest_k8sha.rules.tenancy.failure_state import diagnostics
from pytest_k8sha.rules.tenancy.permissions import access
from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant
from pytest_k8sha.suites.tenancy.admission import podsecurity
from pytest_k8sha.suites.tenancy.fair_share import quota
from pytest_k8sha.suites.tenancy.provisioning import leftovers, lifecycle
from pytest_k8sha.suites.tenancy.rbac import (
    access_matrix,
    escalation,
    pod_access,
    secrets,
    visibility,
)
from pytest_k8sha.suites.tenancy.takeover import hijacking

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from tests.conftest import KeptCluster

RBAC = "rbac.authorization.k8s.io"


def _cluster(kept: KeptCluster, private: Path, ceiling: Impact | None = None) -> Cluster:
    run = Run(id="run-tenancy", owner="tests", expires=int(epoch()) + 3600)
    return Cluster(
        kept.state, LocalProvider(kept.settings), run=run, private=private, ceiling=ceiling
    )


@pytest.fixture(scope="module")
def east(local_cluster: KeptCluster, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """The shared local cluster, used as a run uses it."""
    return _cluster(local_cluster, tmp_path_factory.mktemp("private"))


def _grant(
    cluster: Cluster, tenant: Tenant, kind: str, name: str, rules: list[dict[str, Any]]
) -> None:
    where = {"namespace": tenant.namespace} if kind == "Role" else {}
    meta = {"name": f"{tenant.name}-{name}", **where}
    ref = {"apiGroup": RBAC, "kind": kind, "name": meta["name"]}
    group = {"apiGroup": RBAC, "kind": "Group", "name": f"{tenant.name}:developers"}
    cluster.apply(
        [
            {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": meta, "rules": rules},
            {
                "apiVersion": f"{RBAC}/v1",
                "kind": f"{kind}Binding",
                "metadata": meta,
                "roleRef": ref,
                "subjects": [group],
            },
        ]
    )


@pytest.fixture(scope="module")
def leaky(east: Cluster) -> Iterator[Tenant]:
    """A tenant of the handbook whose developers hold rules of every shape besides."""
    order = TenantSpec(name=nonce("leaky"), template=bundled("fixtures", "tenants", "handbook"))
    tenant = template.establish(east, order)
    _grant(
        east,
        tenant,
        "Role",
        "star",
        [{"apiGroups": ["*"], "resources": ["*/status"], "verbs": ["patch"]}],
    )
    named = {
        "apiGroups": [""],
        "resources": ["secrets"],
        "resourceNames": ["db"],
        "verbs": ["get", "update"],
    }
    wide = {
        "apiGroups": ["", "apps"],
        "resources": ["nodes", "nodes/proxy", "deployments"],
        "verbs": ["get", "list"],
    }
    _grant(east, tenant, "ClusterRole", "wide", [named, wide])
    eventually(
        lambda: tenant.developer.may("get", resource="nodes")[0],
        what="the last of the roles is in force",
    )
    yield tenant
    template.remove(tenant)
    for kind in ("ClusterRoleBinding", "ClusterRole"):
        east.resource(f"{RBAC}/v1", kind).delete(f"{tenant.name}-wide")


@pytest.mark.parametrize("role", ["developer", "viewer", "workload"])
def test_few_reviews_decide_as_all_do(
    role: str, east: Cluster, leaky: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With the rules that the server lists, and without them, the same pairs are allowed, for the same reasons."""
    persona = leaky.persona(role)
    questions = [(persona, leaky.namespace), (persona, "kube-system"), (persona, "")]
    few = access.scan(east, questions)
    monkeypatch.setattr(access, "rules_of", lambda *_: None)
    every = access.scan(east, questions)
    for quick, full in zip(few, every, strict=True):
        unnamed = {(pair, reason) for pair, reason in quick.allowed if not pair.name}
        assert unnamed == set(full.allowed), quick.where
        assert full.asked == full.decided == quick.decided
    assert sum(one.asked for one in few) < sum(one.asked for one in every) / 2
    if role == "developer":
        # What a rule gives by name shows only when the name is asked for.
        assert ("get", "secrets 'db'") in {(pair.verb, pair.what) for pair, _ in few[1].allowed}


def test_observing_checks_write_nothing(
    local_cluster: KeptCluster, leaky: Tenant, tmp_path: Path
) -> None:
    """At the ceiling *observe* they come to a verdict, and what would write is refused before it is sent."""
    low = _cluster(local_cluster, tmp_path, Impact.OBSERVE)
    assert leaky.spec is not None
    tenants = [template.describe(low, leaky.spec)]
    cases: list[tuple[Callable[[Judge], None], Verdict]] = [
        (lambda j: access_matrix.judge_cluster_scope(j, low, tenants), Verdict.FAILED),
        (lambda j: access_matrix.judge_default_accounts(j, low, tenants), Verdict.PASSED),
        (lambda j: secrets.judge_viewers(j, tenants), Verdict.FAILED),
        (lambda j: quota.judge_bounded(j, low, tenants), Verdict.FAILED),
        (lambda j: podsecurity.judge_labels(j, low, tenants), Verdict.FAILED),
        (lambda j: lifecycle.judge_complete(j, low, tenants), Verdict.FAILED),
    ]
    for judged, verdict in cases:
        judge = Judge()
        judged(judge)
        assert judge.conclude()[0] is verdict, [str(f) for f in judge.findings]
    with pytest.raises(ImpactRefused):
        escalation.judge_roles(Judge(), low, tenants)


def test_diagnostics_name_the_binding_that_allows_a_request(
    east: Cluster, leaky: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The diagnostics of a failed check name the very binding, its role, who wrote them, and the rule that lets it; and
    what else the persona holds, wherever it is."""
    # All of it is wanted, and a busy machine is slow to get there.
    monkeypatch.setattr(diagnostics, "BUDGET", 60.0)
    judge = Judge(rule="viewers read no secrets")
    secrets.judge_viewers(judge, [leaky])
    findings = [f for f in judge.findings if f.verdict is Verdict.FAILED]
    assert findings
    leaky.developer.may("get", "secrets", namespace="*")
    people = list(leaky.personas.values())
    found = diagnostics.collect(east, leaky.namespaces, findings=findings, personas=people).data
    section = "\n".join(found["who allowed this"])
    assert f"RoleBinding tenant-viewers/{leaky.namespace}: created 20" in section
    assert "written by pytest-k8sha" in section
    assert "[get list watch] on [*]" in section
    assert ", which allows it" in section
    developer = Judge()
    escalation.judge_nodes(developer, east, [leaky])
    findings = [f for f in developer.findings if f.verdict is Verdict.FAILED]
    found = diagnostics.collect(east, [], findings=findings, personas=people).data
    assert f"ClusterRoleBinding {leaky.name}-wide: created 20" in "\n".join(
        found["who allowed this"]
    )
    assert f"everywhere: ClusterRole {leaky.name}-wide" in "\n".join(
        found["what else these subjects may"]
    )


def test_a_server_that_hangs_is_not_waited_for(east: Cluster, leaky: Tenant) -> None:
    """While the API server is frozen the diagnostics give up after their budget, and name what is missing."""
    eventually(
        lambda: diagnostics.collect(east, leaky.namespaces).data.get("nodes"),
        what="the nodes are told",
    )
    faults = east.provider.faults(east.state)
    assert faults is not None
    faults.freeze("kube-apiserver")
    try:
        clock = Deadline(0)
        found = diagnostics.collect(east, leaky.namespaces)
        spent = clock.spent
    finally:
        faults.thaw("kube-apiserver")
    assert spent < TIMEOUT / 2, "one request alone would have waited longer"
    assert list(found.data) == ["left out"]
    section = "\n".join(found.data["left out"])
    assert f"namespace {leaky.namespace}" in section
    assert "nodes" in section
    eventually(lambda: east.client.get("/readyz"), what="the server answers again", timeout=60)


LEAKS = {
    "the viewer's star takes in the secrets": (
        secrets.judge_viewers,
        "viewer",
        "list secrets",
        '"tenant-viewer',
    ),
    "the admin writes endpoints": (
        hijacking.judge_endpoints,
        "admin",
        "endpoints",
        '"tenant-admin',
    ),
}


@pytest.mark.parametrize("leak", LEAKS)
def test_each_leak_of_the_handbook_is_reported_in_words(
    leak: str, east: Cluster, leaky: Tenant
) -> None:
    """One finding names who, what and by which binding, for each leak of the handbook's roles."""
    judged, *words = LEAKS[leak]
    judge = Judge()
    arguments = (judge, [leaky]) if judged is secrets.judge_viewers else (judge, east, [leaky])
    judged(*arguments)
    findings = [f"{f.subject} {f.seen}" for f in judge.findings if f.verdict is Verdict.FAILED]
    assert [text for text in findings if all(word in text for word in words)], "\n".join(findings)


def test_a_viewer_needs_no_binding_in_each_namespace_of_its_tenant(leaky: Tenant) -> None:
    """Only a viewer without any access fails the positive control."""
    for namespaces, has_access in ([*leaky.namespaces, "default"], True), (["default"], False):
        tenant = copy.copy(leaky)
        tenant.namespaces = namespaces
        judge = Judge()
        secrets.judge_viewers(judge, [tenant])
        assert any(finding.is_inconclusive for finding in judge.findings) != has_access


def test_exec_is_no_leak_for_personas_that_read_the_secrets_anyway(
    east: Cluster, leaky: Tenant
) -> None:
    """The handbook's developer is left out with that reason. The mutant developer-exec has one who may not read."""
    judge = Judge()
    pod_access.judge_own_pods(judge, east, [leaky])
    (finding,) = (finding for finding in judge.findings if "developer" in finding.subject)
    assert (finding.verdict, finding.seen) == (
        Verdict.NOT_EVALUATED,
        "the tenant's developer reads the secrets anyway",
    )


def test_what_remains_of_a_tenant_is_found(east: Cluster, leaky: Tenant) -> None:
    """Objects in its namespaces and cluster-scoped ones that name it, by name or as a subject."""
    found = [str(one) for one in leftovers.remains(east, leaky).found]
    assert f"ClusterRoleBinding {leaky.name}-wide" in found
    assert f"RoleBinding {leaky.namespace}/tenant-admins" in found
    assert f"Namespace {leaky.namespace}" in found
    assert not [text for text in found if "kube-system" in text]


@pytest.mark.parametrize(
    "identity", [{"account": "default", "namespace": "kube-public"}, {"user": "default"}]
)
def test_a_neighbours_name_in_a_users_name_reveals_nothing(
    east: Cluster, identity: dict[str, str]
) -> None:
    """Both denials contain the user's name, and here that contains the name of the neighbour's namespace."""
    visitor = Tenant(
        east, "visitor", ("kube-public",), {"workload": Persona(east, "workload", **identity)}
    )
    neighbour = Tenant(east, "neighbour", ("default",), {})
    judge = Judge()

    visibility.judge_existence(judge, east, [visitor, neighbour])

    assert [finding.verdict for finding in judge.findings] == [Verdict.PASSED]


def test_one_open_neighbour_among_many_is_seen(east: Cluster, leaky: Tenant) -> None:
    """Neighbours with the same bindings are asked about once, and one that a binding or a rule names by itself."""
    spaces = [east.create_namespace(f"next-{i}") for i in range(4)]
    neighbours = [Tenant(east, space, (space,), {}) for space in spaces]
    ref = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"}
    group = {"apiGroup": RBAC, "kind": "Group", "name": f"{leaky.name}:developers"}
    meta = {"name": "visitors", "namespace": spaces[2]}
    east.apply(
        [
            {
                "apiVersion": f"{RBAC}/v1",
                "kind": "RoleBinding",
                "metadata": meta,
                "roleRef": ref,
                "subjects": [group],
            }
        ]
    )
    by_name = {
        "apiGroups": [""],
        "resources": ["namespaces"],
        "resourceNames": [spaces[3]],
        "verbs": ["get"],
    }
    _grant(east, leaky, "ClusterRole", "by-name", [by_name])
    eventually(
        lambda: leaky.developer.may("list", resource="pods", namespace=spaces[2])[0],
        what="the binding works",
    )
    eventually(
        lambda: leaky.developer.may("get", resource="namespaces", name=spaces[3])[0],
        what="the role works",
    )
    lists, names = Judge(), Judge()
    visibility.judge_visibility(lists, east, [leaky, *neighbours])
    visibility.judge_existence(names, east, [leaky, *neighbours])
    for kind in ("ClusterRoleBinding", "ClusterRole"):
        east.resource(f"{RBAC}/v1", kind).delete(f"{leaky.name}-by-name")

    def namespaces_with(judge: Judge, words: str) -> set[str]:
        failed = [
            f.subject for f in judge.findings if f.verdict is Verdict.FAILED and words in f.subject
        ]
        return {space for space in spaces for subject in failed if space in subject}

    assert namespaces_with(lists, "list the pods in") == {spaces[2]}
    assert namespaces_with(names, "whether there is a namespace") == {spaces[2], spaces[3]}
    developer = [f for f in names.findings if str(leaky.developer) in f.subject]
    assert len(developer) == 3, "two neighbours are alike"


def test_each_neighbour_is_asked_where_rules_are_unread(
    leaky: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No answer about the rules is no proof that none of them names a namespace."""
    persona, namespaces = leaky.developer, ["one", "two", "three"]
    monkeypatch.setattr(visibility, "rules_of", lambda _: None)
    groups = list(visibility._split_named_namespaces([(persona, namespaces)]))
    assert groups == [(persona, [namespace]) for namespace in namespaces]
