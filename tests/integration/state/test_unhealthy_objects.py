"""What real controllers report about broken objects is found, on the cluster and on its twin."""

from __future__ import annotations

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.unhealthy_objects import check_events, check_status
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import LABEL_RUN, Run
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.results.problems import problems
from tests import detection
from tests.conftest import kept
from tests.integration.helpers.commands import Home

MUTANTS = [mutant for mutant in mutants.built_in().values() if mutant.suite == "health"]
API = "APIService v1.billing.example.com"
IN_STATUS = {
    (API, "api-unavailable"),
    ("Namespace retired", "deletion-stuck"),
    ("Job default/export", "unschedulable"),
}
IN_EVENTS = {("DaemonSet kube-system/agent", "pods-not-created")}


def await_failures(cluster, expected):
    def failures():
        judge = Judge()
        cluster.snapshot.forget()
        check_status(cluster, [], judge)
        check_events(cluster, [], judge)
        return set(detection.failures(judge))

    eventually(
        failures, accept=expected.issubset, what="the symptoms last", timeout=240, interval=2
    )


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    base = tmp_path_factory.mktemp("health")
    with kept(base / "kept", "lab=local,nodes=3,node_grace=600") as local:
        cluster = Cluster(
            local.state, LocalProvider(), run=Run("r-health", "test", 2**31), private=base
        )
        accounts = cluster.resource("v1", "ServiceAccount")
        eventually(
            lambda: accounts.find("default", "default"), what="pods are admitted", timeout=120
        )

        for mutant in MUTANTS:
            for obj in mutant.overlay:
                cluster.resource(obj["apiVersion"], obj["kind"]).create(obj)
                if obj["kind"] == "Pod":  # it must have its node before the pod that it repels
                    cluster.wait("pod/orders", namespace="default")

        # A namespace that is deleted before the API is known to be unavailable goes away.
        await_failures(cluster, {(API, "api-unavailable")})
        namespaces = cluster.resource("v1", "Namespace")
        namespaces.create({"metadata": {"name": "retired"}})
        namespaces.patch("retired", {"metadata": {"labels": {LABEL_RUN: None}}})
        namespaces.delete("retired")

        await_failures(cluster, IN_STATUS | IN_EVENTS)
        yield local


def run(folder, cluster):
    done = Home(folder).run(
        "run", "AVL-RUN-002", "AVL-RUN-003", "--cluster", cluster, "--out", folder / "out"
    )
    assert done.code == 1, done.stdout + done.stderr
    return load([folder / "out" / "record.jsonl"])


@pytest.fixture(scope="module")
def report(source, tmp_path_factory):
    return run(tmp_path_factory.mktemp("user"), f"lab=context,kubeconfig={source.kubeconfig}")


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_the_mutant_fails_its_check(report, mutant):
    detection.assert_detected(mutant, {result.check: result for result in report.results})


def test_a_namespace_that_an_api_holds_up_is_part_of_its_problem(report):
    subjects = {p.object: {finding.name for finding in p.findings} for p in problems(report)}

    assert subjects[API] == {API, "Namespace retired"}
    assert len(subjects) == len(MUTANTS)


def test_a_twin_shows_the_status_of_its_source_but_no_events(source, tmp_path):
    copied = run(tmp_path, f"lab=twin,kubeconfig={source.kubeconfig}")
    results = {result.check: result for result in copied.results}

    assert set(detection.failures(results["AVL-RUN-002"])) == IN_STATUS
    assert results["AVL-RUN-003"].verdict == "not evaluated"
