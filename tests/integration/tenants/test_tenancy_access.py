"""The access checks of tenants and their diagnostics, on a real API server."""

import copy
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.tenancy.admission import podsecurity_labels
from pytest_k8sha.checks.tenancy.fair_share import quota
from pytest_k8sha.checks.tenancy.provisioning import leftovers, lifecycle
from pytest_k8sha.checks.tenancy.rbac import (
    access_matrix,
    escalation,
    pod_access,
    secrets,
    visibility,
)
from pytest_k8sha.checks.tenancy.takeover import hijacking
from pytest_k8sha.clusters.kube.client import TIMEOUT
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.clock import Deadline, epoch
from pytest_k8sha.core.errors import ImpactRefused
from pytest_k8sha.core.model import Impact, Run, Verdict, nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.diagnosis.failure_state import diagnostics
from pytest_k8sha.models.rbac import access
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.tenant import Persona, Tenant

RBAC = "rbac.authorization.k8s.io"


def open_cluster(local_cluster, folder, ceiling=None):
    run = Run(id="run-tenancy", owner="tests", expires=int(epoch()) + 3600)
    provider = LocalProvider(local_cluster.settings)
    return Cluster(local_cluster.state, provider, run=run, private=folder, ceiling=ceiling)


@pytest.fixture(scope="module")
def cluster(local_cluster, tmp_path_factory):
    return open_cluster(local_cluster, tmp_path_factory.mktemp("private"))


def developer_binding(tenant, kind, metadata, role_kind, role_name):
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": kind,
        "metadata": metadata,
        "roleRef": {"apiGroup": RBAC, "kind": role_kind, "name": role_name},
        "subjects": [{"apiGroup": RBAC, "kind": "Group", "name": f"{tenant.name}:developers"}],
    }


def grant_to_developers(cluster, tenant, kind, name, rules):
    """Creates a Role or ClusterRole, and a binding of the same name."""
    metadata = {"name": name}
    if kind == "Role":
        metadata["namespace"] = tenant.namespace

    role = {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": metadata, "rules": rules}
    cluster.apply([role, developer_binding(tenant, f"{kind}Binding", metadata, kind, name)])


@contextmanager
def developer_cluster_role(cluster, tenant, name, rules):
    grant_to_developers(cluster, tenant, "ClusterRole", name, rules)
    try:
        yield
    finally:
        cluster.resource(f"{RBAC}/v1", "ClusterRoleBinding").delete(name)
        cluster.resource(f"{RBAC}/v1", "ClusterRole").delete(name)


def wait_until_allowed(persona, verb, resource, **scope):
    eventually(
        lambda: persona.may(verb, resource=resource, **scope)[0],
        what=f"{persona} may {verb} {resource}",
    )


@pytest.fixture(scope="module")
def leaky_tenant(cluster):
    """A tenant with the handbook's roles. Its developers also have wildcard, named and cluster-wide rules."""
    wildcard_rule = {"apiGroups": ["*"], "resources": ["*/status"], "verbs": ["patch"]}
    named_rule = {
        "apiGroups": [""],
        "resources": ["secrets"],
        "resourceNames": ["db"],
        "verbs": ["get", "update"],
    }
    wide_rule = {
        "apiGroups": ["", "apps"],
        "resources": ["nodes", "nodes/proxy", "deployments"],
        "verbs": ["get", "list"],
    }

    spec = TenantSpec(name=nonce("leaky"), template=bundled("fixtures", "tenants", "handbook"))
    tenant = template.establish(cluster, spec)
    grant_to_developers(cluster, tenant, "Role", f"{tenant.name}-wildcard", [wildcard_rule])

    with developer_cluster_role(cluster, tenant, f"{tenant.name}-wide", [named_rule, wide_rule]):
        wait_until_allowed(tenant.developer, "get", "nodes")
        yield tenant
        for namespace in tenant.namespaces:
            cluster.delete_namespace(namespace)


def run_check(check, *arguments):
    judge = Judge()
    check(judge, *arguments)
    return judge


def failed_findings(judge):
    return [finding for finding in judge.findings if finding.verdict is Verdict.FAILED]


@pytest.fixture(scope="class", params=["developer", "viewer", "workload"])
def scans(cluster, leaky_tenant, request):
    """Scans a persona's access twice: guided by the rules that the server lists, and with a review of each request."""
    persona = leaky_tenant.persona(request.param)
    scopes = [(persona, [space]) for space in (leaky_tenant.namespace, "kube-system", "")]

    guided = access.scan(cluster, scopes)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(access, "rules_of", lambda *_: None)
        exhaustive = access.scan(cluster, scopes)

    return SimpleNamespace(guided=guided, exhaustive=exhaustive)


class TestGuidedScan:
    def test_it_finds_the_same_permissions_as_an_exhaustive_scan(self, scans):
        for guided, exhaustive in zip(scans.guided, scans.exhaustive, strict=True):
            # An exhaustive scan cannot know the names in resourceNames.
            unnamed = {(request, reason) for request, reason in guided.allowed if not request.name}

            assert unnamed == set(exhaustive.allowed), guided.namespace

    def test_it_decides_as_many_requests_as_an_exhaustive_scan(self, scans):
        for guided, exhaustive in zip(scans.guided, scans.exhaustive, strict=True):
            assert guided.decided == exhaustive.decided == exhaustive.asked

    def test_it_needs_fewer_than_half_of_the_access_reviews(self, scans):
        guided_reviews = sum(scan.asked for scan in scans.guided)
        exhaustive_reviews = sum(scan.asked for scan in scans.exhaustive)

        assert guided_reviews < exhaustive_reviews / 2

    def test_it_finds_a_permission_for_a_named_object(self, cluster, leaky_tenant):
        (scan,) = access.scan(cluster, [(leaky_tenant.developer, ["kube-system"])])

        permissions = {(request.verb, request.what) for request, _ in scan.allowed}
        assert ("get", "secrets 'db'") in permissions


@pytest.fixture(scope="module")
def read_only_cluster(local_cluster, tmp_path_factory):
    return open_cluster(local_cluster, tmp_path_factory.mktemp("read-only"), Impact.OBSERVE)


@pytest.fixture(scope="module")
def read_only_tenant(read_only_cluster, leaky_tenant):
    assert leaky_tenant.spec is not None
    return template.describe(read_only_cluster, leaky_tenant.spec)


class TestObserveCeiling:
    @pytest.mark.parametrize(
        ("check", "verdict"),
        [
            pytest.param(access_matrix.judge_cluster_scope, Verdict.FAILED, id="cluster scope"),
            pytest.param(
                access_matrix.judge_default_accounts, Verdict.PASSED, id="default accounts"
            ),
            pytest.param(quota.judge_bounded, Verdict.FAILED, id="quota"),
            pytest.param(podsecurity_labels.judge_labels, Verdict.FAILED, id="Pod Security labels"),
            pytest.param(lifecycle.judge_complete, Verdict.FAILED, id="provisioning"),
        ],
    )
    def test_a_read_only_check_reaches_its_verdict(
        self, read_only_cluster, read_only_tenant, check, verdict
    ):
        judge = run_check(check, read_only_cluster, [read_only_tenant])

        assert judge.conclude()[0] is verdict, judge.findings

    def test_a_viewer_who_reads_secrets_is_detected(self, read_only_tenant):
        judge = run_check(secrets.judge_viewers, [read_only_tenant])

        assert judge.conclude()[0] is Verdict.FAILED, judge.findings

    def test_a_check_that_writes_is_refused(self, read_only_cluster, read_only_tenant):
        with pytest.raises(ImpactRefused):
            run_check(escalation.judge_roles, read_only_cluster, [read_only_tenant])


def diagnose(cluster, tenant, judge, namespaces):
    """Returns the sections of the diagnostics of a failed check."""
    findings = failed_findings(judge)
    assert findings
    personas = list(tenant.personas.values())

    with pytest.MonkeyPatch.context() as patch:
        # On a busy machine, the usual time budget would leave out sections.
        patch.setattr(diagnostics, "BUDGET", 60.0)
        return diagnostics.collect(cluster, namespaces, findings=findings, personas=personas).data


@contextmanager
def frozen_api_server(cluster):
    faults = cluster.provider.faults(cluster.state)
    faults.freeze("kube-apiserver")
    try:
        yield
    finally:
        faults.thaw("kube-apiserver")
        eventually(
            lambda: cluster.client.get("/readyz"), what="the API server is ready", timeout=60
        )


@pytest.fixture(scope="module")
def frozen_diagnostics(cluster, leaky_tenant):
    """Collects diagnostics while the API server does not respond."""

    def collect():
        return diagnostics.collect(cluster, leaky_tenant.namespaces).data

    eventually(lambda: collect().get("nodes"), what="the diagnostics list the nodes")

    with frozen_api_server(cluster):
        timer = Deadline(0)
        sections = collect()
        return SimpleNamespace(sections=sections, seconds=timer.spent)


class TestDiagnostics:
    @pytest.fixture
    def node_access_diagnostics(self, cluster, leaky_tenant):
        assert leaky_tenant.developer.may("get", "secrets", name="db", namespace="*")
        judge = run_check(escalation.judge_nodes, cluster, [leaky_tenant])
        return diagnose(cluster, leaky_tenant, judge, namespaces=[])

    def test_they_name_the_role_binding_its_author_and_the_rule(self, cluster, leaky_tenant):
        judge = run_check(secrets.judge_viewers, [leaky_tenant])
        # A review in all namespaces, by another persona, must not disturb the diagnostics.
        assert leaky_tenant.developer.may("get", "secrets", name="db", namespace="*")

        sections = diagnose(cluster, leaky_tenant, judge, leaky_tenant.namespaces)

        text = "\n".join(sections["who allowed this"])
        assert f"RoleBinding tenant-viewers/{leaky_tenant.namespace}: created 20" in text
        assert "written by pytest-k8sha" in text
        assert "[get list watch] on [*]" in text
        assert ", which allows it" in text

    def test_they_name_the_cluster_role_binding(self, leaky_tenant, node_access_diagnostics):
        text = "\n".join(node_access_diagnostics["who allowed this"])

        assert f"ClusterRoleBinding {leaky_tenant.name}-wide: created 20" in text

    def test_they_list_the_roles_of_the_subject(self, leaky_tenant, node_access_diagnostics):
        text = "\n".join(node_access_diagnostics["what else these subjects may"])

        assert f"everywhere: ClusterRole {leaky_tenant.name}-wide" in text

    def test_they_give_up_on_a_frozen_server_before_a_request_times_out(self, frozen_diagnostics):
        assert frozen_diagnostics.seconds < TIMEOUT / 2

    def test_they_list_the_sections_that_timed_out(self, leaky_tenant, frozen_diagnostics):
        text = "\n".join(frozen_diagnostics.sections["left out"])

        assert list(frozen_diagnostics.sections) == ["left out"]
        assert f"namespace {leaky_tenant.namespace}" in text
        assert "nodes" in text


def reports_leak(judge, persona, request, binding):
    """Whether a single failed finding names the persona, the request and the binding."""
    for finding in failed_findings(judge):
        text = f"{finding.subject} {finding.seen}"
        if persona in text and request in text and f'"{binding}' in text:
            return True
    return False


class TestHandbookRoles:
    def test_the_wildcard_of_the_viewer_exposes_secrets(self, leaky_tenant):
        judge = run_check(secrets.judge_viewers, [leaky_tenant])

        assert reports_leak(judge, "viewer", "list secrets", "tenant-viewer"), judge.findings

    def test_the_admin_can_write_endpoints(self, cluster, leaky_tenant):
        judge = run_check(hijacking.judge_endpoints, cluster, [leaky_tenant])

        assert reports_leak(judge, "admin", "endpoints", "tenant-admin"), judge.findings

    def test_a_viewer_needs_no_binding_in_each_namespace_of_its_tenant(self, leaky_tenant):
        tenant = copy.copy(leaky_tenant)
        tenant.namespaces = [*leaky_tenant.namespaces, "default"]

        judge = run_check(secrets.judge_viewers, [tenant])

        assert not any(finding.is_inconclusive for finding in judge.findings)

    def test_a_viewer_without_any_access_is_inconclusive(self, leaky_tenant):
        tenant = copy.copy(leaky_tenant)
        tenant.namespaces = ["default"]

        judge = run_check(secrets.judge_viewers, [tenant])

        assert any(finding.is_inconclusive for finding in judge.findings)

    def test_exec_is_not_evaluated_for_a_developer_who_may_read_secrets(
        self, cluster, leaky_tenant
    ):
        """The mutant developer-exec covers a developer who may not."""
        judge = run_check(pod_access.judge_own_pods, cluster, [leaky_tenant])

        (finding,) = [finding for finding in judge.findings if "developer" in finding.subject]
        assert finding.verdict is Verdict.NOT_EVALUATED
        assert finding.seen == "the tenant's developer reads the secrets anyway"


def test_leftovers_are_the_namespaced_and_cluster_scoped_objects_of_a_tenant(cluster, leaky_tenant):
    objects = [str(obj) for obj in leftovers.remains(cluster, leaky_tenant).found]

    assert f"ClusterRoleBinding {leaky_tenant.name}-wide" in objects
    assert f"RoleBinding {leaky_tenant.namespace}/tenant-admins" in objects
    assert f"Namespace {leaky_tenant.namespace}" in objects
    assert "kube-system" not in "\n".join(objects)


@pytest.fixture(scope="module")
def neighbours(cluster, leaky_tenant):
    """Runs the visibility checks with four neighbours.

    Two are closed to the tenant's developers, one has a RoleBinding for them, and one is named in their ClusterRole.
    """
    namespaces = [cluster.create_namespace(f"next-{number}") for number in range(4)]
    _, _, bound, named = namespaces
    tenants = [leaky_tenant]
    tenants += [Tenant(cluster, namespace, (namespace,), {}) for namespace in namespaces]

    metadata = {"name": "visitors", "namespace": bound}
    cluster.apply([developer_binding(leaky_tenant, "RoleBinding", metadata, "ClusterRole", "view")])
    wait_until_allowed(leaky_tenant.developer, "list", "pods", namespace=bound)

    rule = {
        "apiGroups": [""],
        "resources": ["namespaces"],
        "resourceNames": [named],
        "verbs": ["get"],
    }
    with developer_cluster_role(cluster, leaky_tenant, f"{leaky_tenant.name}-by-name", [rule]):
        wait_until_allowed(leaky_tenant.developer, "get", "namespaces", name=named)
        return SimpleNamespace(
            namespaces=namespaces,
            bound=bound,
            named=named,
            listing=run_check(visibility.judge_visibility, cluster, tenants),
            existence=run_check(visibility.judge_existence, cluster, tenants),
        )


def exposed_namespaces(judge, namespaces, request):
    """Returns those of the namespaces that a failed finding about this request names."""
    exposed = set()
    for finding in failed_findings(judge):
        if request in finding.subject:
            exposed.update(namespace for namespace in namespaces if namespace in finding.subject)
    return exposed


class TestVisibility:
    @pytest.mark.parametrize(
        "identity",
        [{"account": "default", "namespace": "kube-public"}, {"user": "default"}],
        ids=["service account", "user"],
    )
    def test_a_user_named_like_a_namespace_is_not_a_leak(self, cluster, identity):
        """Each denial quotes the user's name, which here contains the name of the neighbour's namespace."""
        persona = Persona(cluster, "workload", **identity)
        visitor = Tenant(cluster, "visitor", ("kube-public",), {"workload": persona})
        neighbour = Tenant(cluster, "neighbour", ("default",), {})

        judge = run_check(visibility.judge_existence, cluster, [visitor, neighbour])

        assert [finding.verdict for finding in judge.findings] == [Verdict.PASSED]

    def test_only_the_neighbour_with_a_binding_exposes_its_pods(self, neighbours):
        exposed = exposed_namespaces(neighbours.listing, neighbours.namespaces, "list the pods in")

        assert exposed == {neighbours.bound}

    def test_a_binding_or_a_named_rule_reveals_that_a_namespace_exists(self, neighbours):
        exposed = exposed_namespaces(
            neighbours.existence, neighbours.namespaces, "whether there is a namespace"
        )

        assert exposed == {neighbours.bound, neighbours.named}

    def test_neighbours_with_the_same_bindings_share_a_finding(self, leaky_tenant, neighbours):
        developer = str(leaky_tenant.developer)

        findings = [
            finding for finding in neighbours.existence.findings if developer in finding.subject
        ]

        assert len(findings) == 3

    def test_each_neighbour_is_probed_if_the_rules_cannot_be_listed(
        self, leaky_tenant, monkeypatch
    ):
        """Any of the unknown rules could name a namespace."""
        persona = leaky_tenant.developer
        monkeypatch.setattr(visibility, "rules_of", lambda _: None)

        groups = visibility._split_named_namespaces([(persona, ["one", "two", "three"])])

        assert list(groups) == [(persona, ["one"]), (persona, ["two"]), (persona, ["three"])]
