"""A read-only run answers the isolation checks that need dry runs on its copy."""

from __future__ import annotations

import sys

import pytest
import yaml

from pytest_k8sha import results as reports
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results.problems import problems
from pytest_k8sha.runs.selection import select
from pytest_k8sha.whatif.selection import DRY_RUN_CHECKS
from tests.integration.helpers.commands import Home
from tests.integration.whatif.helpers import source_objects as objects

RBAC = "rbac.authorization.k8s.io"
TEAMS = ("open", "guarded", "hooked")
ADMISSION = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: guard}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [namespaces]}]
  validations: [{expression: "request.userInfo.username != 'guarded-dev'"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: guard}
spec: {policyName: guard, validationActions: [Deny]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: engine}
webhooks:
- name: namespaces.engine.test
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  clientConfig: {service: {namespace: kube-system, name: absent}}
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: hooked}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [namespaces]}]
"""


def role(name, verb, resource):
    rules = [{"apiGroups": [""], "resources": [resource], "verbs": [verb]}]
    return objects.manifest(f"{RBAC}/v1", "ClusterRole", name) | {"rules": rules}


def binding(name, subject, subject_kind="User"):
    """Binds the ClusterRole of the same name."""
    namespace, _, role_name = name.rpartition("/")
    kind = "RoleBinding" if namespace else "ClusterRoleBinding"
    return objects.manifest(f"{RBAC}/v1", kind, name) | {
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role_name},
        "subjects": [{"kind": subject_kind, "name": subject}],
    }


def source_objects():
    """Each team may patch its namespace. A policy stops one of them, and a webhook may stop another."""
    for team in TEAMS:
        yield objects.manifest("v1", "Namespace", team)
        yield binding(f"{team}/edit", f"{team}-dev")
        yield binding(f"{team}/relabel", f"{team}-dev")

    yield role("relabel", "patch", "namespaces")
    yield role("self-service", "create", "namespaces")
    yield binding("self-service", "open-dev")
    yield role("election", "create", "endpoints")
    yield objects.manifest("v1", "ServiceAccount", "open/database")
    yield binding("open/election", "database", "ServiceAccount")

    pod = {"containers": [objects.container("api", "100m")]}
    yield objects.workload("Deployment", "open/api", pod, replicas=2)
    yield from yaml.safe_load_all(ADMISSION)


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    owner = Home(tmp_path_factory.mktemp("source"))
    try:
        done = owner.run("up", "--cluster", "source=local,nodes=2,zones=2")
        assert done.code == 0, done.stderr

        cluster = owner.kept("source", Impact.DISRUPT)
        cluster.apply(list(source_objects()))

        # The namespaces of a run are not taken for tenants.
        unlabeled = {"metadata": {"labels": dict.fromkeys(cluster.run.labels)}}
        for team in TEAMS:
            cluster.resource("v1", "Namespace").patch(team, unlabeled)
        yield cluster
    finally:
        owner.run("down", "--all")


@pytest.fixture(
    scope="module",
    params=[[], ["--k8sha-impact=observe", "--k8sha-rehearse-patches"]],
    ids=["plain pytest", "as k8sha check"],
)
def model(request, source, tmp_path_factory):
    """`k8sha check` has the copy for patches. Plain pytest has a smaller one, and only the cluster's ceiling."""
    home = Home(tmp_path_factory.mktemp("run"))
    record = home.work / "record.jsonl"

    argv = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--k8sha-whatif"]
    argv += select(["AVL-WIF-002", "TEN-ACC-002", *prefixes_of(*DRY_RUN_CHECKS)]).paths
    argv += [f"--k8sha-cluster=prod=context,kubeconfig={source.state.kubeconfig}"]
    argv += [f"--k8sha-record={record}", *request.param]
    processes.run(argv, env=home.env, cwd=home.work, timeout=600, check=False)

    return reports.load([record])


def result_of(model, check):
    (result,) = [result for result in model.results if result.check == check]
    return result


def bindings_with(verdict, result):
    findings = [finding for finding in result.findings if finding.verdict is verdict]
    related = [ref for finding in findings for ref in finding.related]
    return {f"{ref.namespace}/{ref.name}" for ref in related if ref.kind == "RoleBinding"}


def test_only_the_request_that_nothing_can_deny_fails(model):
    result = result_of(model, "TEN-NSP-001")

    assert (result.cluster, result.on_copy) == ("prod", True)
    assert bindings_with(Verdict.FAILED, result) == {"open/relabel"}
    assert bindings_with(Verdict.INCONCLUSIVE, result) == {"hooked/relabel"}


def test_relabelling_is_a_problem_and_a_leader_election_is_a_suggestion(model):
    is_suggestion = {problem.object: problem.suggestion for problem in problems(model)}

    assert not is_suggestion["RoleBinding open/relabel"]
    assert is_suggestion["RoleBinding open/election"]


def test_a_dry_run_fails_even_if_another_check_reports_its_binding(model):
    assert result_of(model, "TEN-ACC-002").verdict is Verdict.FAILED
    assert result_of(model, "TEN-NSP-002").verdict is Verdict.FAILED


def test_the_other_checks_and_the_rehearsal_pass(model):
    checks = {*prefixes_of(*DRY_RUN_CHECKS), "AVL-WIF-002"} - {
        "TEN-NSP-001",
        "TEN-HIJ-001",
        "TEN-NSP-002",
    }

    for check in checks:
        result = result_of(model, check)
        assert result.verdict is Verdict.PASSED, f"{check}: {result.reason}"


@pytest.mark.usefixtures("model")
def test_the_source_gets_no_dry_run(source):
    metrics = str(source.client.get("/metrics"))

    assert 'dry_run=""' in metrics
    assert 'dry_run="All"' not in metrics
