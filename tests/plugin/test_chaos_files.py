"""Experiment files in the test's namespace, by a call or by the marker alone, on a local cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

FILES = {
    "web": """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1", readinessProbe: {tcpSocket: {port: 80}}}]}
""",
    "kill": """
apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {name: kill}
spec: {action: kill, pods: {namespaces: [default], selector: {matchLabels: {app: web}}}}
""",
    "mesh": """
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: mesh}
spec: {action: pod-kill, mode: one, selector: {labelSelectors: {app: web}}}
""",
}

HELPERS = """
from pytest_k8sha import apiread

def pod_names(cluster, namespace):
    return {pod["metadata"]["name"] for pod in cluster.resource("v1", "Pod").list(namespace)}

def deploy(cluster):
    cluster.apply("web.yaml")
    cluster.wait("deployment/web")
    return cluster.namespace, pod_names(cluster, cluster.namespace)

def is_killed(cluster, web):
    namespace, before = web
    return before.isdisjoint(pod_names(cluster, namespace))

@pytest.fixture(scope="module")
def web(cluster):
    return deploy(cluster)
"""


def result_of(inner: Inner, test: str) -> dict[str, Any]:
    inner.pytester.makefile(".yaml", **FILES)
    inner.write(HELPERS + test)
    inner.run()
    [result] = inner.results().values()
    return result


def test_a_fleet_test_kills_its_only_replica(real: Inner) -> None:
    test = """
def test_it(fleet):
    [cluster] = fleet.values()
    web = deploy(cluster)
    cluster.chaos.run("kill.yaml")
    assert is_killed(cluster, web)
"""
    assert result_of(real, test)["verdict"] == "passed"


def test_the_marker_runs_around_a_test_whose_fixture_has_the_workload(real: Inner) -> None:
    test = """
@pytest.mark.chaos("kill.yaml")
def test_it(cluster, web):
    assert is_killed(cluster, web)
"""
    assert result_of(real, test)["verdict"] == "passed"


def test_the_marker_runs_under_the_traffic_and_adds_its_objective(real: Inner) -> None:
    test = """
@pytest.mark.chaos("kill.yaml", objective="downtime <= 30s")
def test_it(cluster, web):
    with cluster.traffic(apiread(cluster), rate=5, objective="longest <= 20s"):
        assert not is_killed(cluster, web)
"""
    result = result_of(real, test)

    [timeline] = result["timelines"]
    assert result["verdict"] == "passed"
    assert [fault["name"] for fault in timeline["faults"]] == ["kill: kill pod"]
    assert {clause["figure"] for clause in timeline["objective"]} == {"downtime", "longest"}


def test_a_failed_assertion_after_a_fault_is_not_also_inconclusive(real: Inner) -> None:
    test = """
def test_it(cluster, chaos, web):
    chaos.run("kill.yaml")
    assert not is_killed(cluster, web)
"""
    result = result_of(real, test)

    assert result["verdict"] == "failed"
    assert not result.get("unfinished")


NO_FAULT = {
    "no workload": """
@pytest.mark.chaos("kill.yaml")
def test_it(cluster): pass
""",
    "no traffic for the objective": """
@pytest.mark.chaos("kill.yaml", objective="downtime <= 3s")
def test_it(cluster, web): pass
""",
    "another file ran": """
@pytest.mark.chaos("mesh.yaml")
def test_it(chaos, web):
    chaos.run("kill.yaml")
""",
    "no with statement": """
def test_it(chaos):
    chaos.running("kill.yaml")
""",
    "no call under the traffic": """
def test_it(cluster, chaos):
    with cluster.traffic(apiread(cluster), rate=5, objective="downtime <= 30s"): pass
""",
}


@pytest.mark.parametrize("case", NO_FAULT)
def test_an_experiment_that_never_ran_is_inconclusive(real: Inner, case: str) -> None:
    assert result_of(real, NO_FAULT[case])["verdict"] == "inconclusive"


def test_traffic_that_starts_after_the_markers_fault_is_refused(real: Inner) -> None:
    test = """
def measure(cluster):
    with cluster.traffic(apiread(cluster), rate=5): pass

@pytest.mark.chaos("kill.yaml")
def test_it(cluster, web):
    measure(cluster)
"""
    result = result_of(real, test)

    assert result["verdict"] == "failed"
    assert "chaos.run()" in result["reason"]


def test_without_chaos_mesh_the_run_fails_and_names_the_key(real: Inner) -> None:
    real.pytester.makefile(".yaml", **FILES)
    real.write('def test_other(cluster): pass\ndef test_it(chaos): chaos.run("mesh.yaml")\n')

    run = real.run()

    assert run.ret == pytest.ExitCode.TESTS_FAILED
    assert "chaos_mesh=true" in run.stdout.str()


def test_the_marker_needs_a_cluster(inner: Inner) -> None:
    inner.write('@pytest.mark.chaos("kill.yaml")\ndef test_it(): pass\n')

    assert inner.run().ret == pytest.ExitCode.USAGE_ERROR


def test_a_marker_without_arguments_is_only_a_label(inner: Inner) -> None:
    inner.write("@pytest.mark.chaos\ndef test_it(k8sha_options): pass\n")

    inner.run().assert_outcomes(passed=1)
