"""A label of Pod Security does not confine the pods that ran before it was set."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.admission.podsecurity_labels import judge_labels
from pytest_k8sha.checks.tenancy.fixes.pod_security import PREFIX
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from tests.unit.checks.restore.test_recovery_points import cluster_of
from tests.unit.models.diagnosis.test_health import make, problems_of


def labeled_cluster(*, is_privileged, phase):
    namespace = make("v1/Namespace", "bank")
    modes = ("enforce", "audit", "warn")
    namespace["metadata"]["labels"] = {PREFIX + mode: "restricted" for mode in modes}

    container = {"name": "agent", "securityContext": {"privileged": is_privileged}}
    pod = make("v1/Pod", "agent", spec={"containers": [container]}, status={"phase": phase})
    pod["metadata"]["namespace"] = "bank"

    cluster = cluster_of([namespace, pod])
    cluster.capabilities = SimpleNamespace(version="v1.34.1")
    cluster.state = SimpleNamespace(provider="context")
    return cluster


def judged(cluster):
    tenant = SimpleNamespace(namespaces=["bank"], expects=SimpleNamespace(pod_security="baseline"))
    judge = Judge()
    judge_labels(judge, cluster, [tenant])
    return judge


@pytest.mark.parametrize(
    ("is_privileged", "phase", "codes"),
    [(True, "Running", ["pod-has-node-access"]), (True, "Succeeded", []), (False, "Running", [])],
)
def test_a_privileged_pod_fails_a_namespace_with_the_right_labels(is_privileged, phase, codes):
    judge = judged(labeled_cluster(is_privileged=is_privileged, phase=phase))

    assert [f.code for f in judge.findings if f.verdict is Verdict.FAILED] == codes


def test_the_right_labels_do_not_pass_if_pods_cannot_be_listed():
    cluster = labeled_cluster(is_privileged=True, phase="Running")
    list_kind = cluster.snapshot.current

    def refuse_pods(api_version, kind, *arguments):
        if kind == "Pod":
            raise ApiError(403, method="GET", path="/api/v1/pods")
        return list_kind(api_version, kind, *arguments)

    cluster.snapshot.current = refuse_pods

    assert judged(cluster).conclude()[0] is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(("version", "has_patch"), [("v1.22.17", False), ("v1.23.0", True)])
def test_labels_are_not_patched_on_a_release_that_ignores_them(version, has_patch):
    cluster = labeled_cluster(is_privileged=False, phase="Running")
    cluster.capabilities.version = version
    del cluster.snapshot.namespace("bank")["metadata"]["labels"][PREFIX + "warn"]

    (finding,) = (f for f in judged(cluster).findings if f.verdict is Verdict.FAILED)

    assert bool(finding.fix) is has_patch


@pytest.mark.parametrize("is_privileged", [False, True])
@pytest.mark.parametrize(
    "labels",
    [{}, {"enforce": "baseline", "enforce-version": "v1.25"}],
    ids=["no labels", "old version"],
)
def test_each_remedy_sets_the_label_of_its_finding(labels, is_privileged):
    cluster = labeled_cluster(is_privileged=is_privileged, phase="Running")
    metadata = cluster.snapshot.namespace("bank")["metadata"]
    metadata["labels"] = {PREFIX + key: value for key, value in labels.items()}

    failures = [finding for finding in judged(cluster).findings if finding.is_failed]

    assert len(failures) == 3
    for finding in failures:
        label = finding.subject.removeprefix("bank: ")
        assert f"{label}=" in finding.remedy

    (problem,) = problems_of(failures)
    assert problem.remedy == failures[0].remedy
