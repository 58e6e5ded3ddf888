"""Experiments in tests: the marker, the fixture, the control run, on a real local cluster without Chaos Mesh."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

ORDER = """
apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {{name: {name}}}
spec:
  action: {action}
  members: {{component: {component}}}
  blastRadius: 100%
  accept: [outage]
  hold: {hold}
"""
FILES = {
    "restart": ORDER.format(
        name="restart", action="restart", component="kube-apiserver", hold="0s"
    ),
    "freeze": ORDER.format(name="freeze", action="freeze", component="kube-apiserver", hold="15s"),
    "pause": ORDER.format(name="pause", action="freeze", component="kube-apiserver", hold="5s"),
    "scheduler": ORDER.format(
        name="scheduler", action="restart", component="kube-scheduler", hold="0s"
    ),
    "nobody": """
apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {name: nobody}
spec: {action: delete, pods: {namespaces: [default], names: [nobody]}}
""",
}

TESTS = """
import time

from pytest_k8sha import apiread

@pytest.mark.chaos("restart.yaml", objective="downtime <= 120s")
def test_survives(chaos, cluster, availability):
    with availability(apiread(cluster), rate=10) as probe:
        chaos.run(probe)

@pytest.mark.chaos("pause.yaml", objective="downtime <= 2s")
def test_hurts(chaos, cluster, availability):
    with availability(apiread(cluster), rate=10, timeout=1) as probe:
        chaos.run(probe)

@pytest.mark.chaos("pause.yaml", objective="downtime <= 2s")
def test_hurts_a_block(chaos, cluster, availability):
    with availability(apiread(cluster), rate=10, timeout=1) as probe, chaos.running(probe):
        time.sleep(5)

@pytest.mark.chaos("freeze.yaml", abort="error_rate > 20% over 3s")
def test_is_aborted(chaos, cluster, availability):
    with availability(apiread(cluster), rate=10) as probe:
        chaos.run(probe)

@pytest.mark.chaos("nobody.yaml")
def test_hits_no_pod(chaos):
    chaos.run()

@pytest.mark.chaos("restart.yaml")
def test_forgets(chaos):
    assert chaos.reports == []

@pytest.mark.chaos("scheduler.yaml")
def test_inside(chaos, cluster):
    with chaos.running() as live:
        assert live.report.effect
"""


def written(inner: Inner, text: str, *names: str) -> None:
    for name in names:
        (inner.pytester.path / f"{name}.yaml").write_text(FILES[name])
    inner.write(text)


def test_a_service_is_judged_under_a_fault(real: Inner) -> None:
    """Passed where the objective is kept, failed where it is not; inconclusive where the fault was aborted, hit no pod,
    or was never made. The record has fault, phases and the comparison with the same requests without a fault."""
    written(real, TESTS, *FILES)
    real.run("--k8sha-chaos-control", "-k", "not hurts")
    verdicts = {
        name.split(" ")[0].split("[")[0]: verdict for name, verdict in real.verdicts().items()
    }
    assert verdicts == {
        "test_survives": "passed",
        "test_is_aborted": "inconclusive",
        "test_hits_no_pod": "inconclusive",
        "test_forgets": "inconclusive",
        "test_inside": "passed",
    }
    found = {name.split("[")[0]: result for name, result in real.results().items()}
    survived = found["test_survives"]
    quiet, hurt = survived["timelines"]
    assert quiet["subject"].endswith("without a fault")
    assert quiet["faults"] == []
    assert [fault["name"] for fault in hurt["faults"]] == ["restart: restart kube-apiserver"]
    tables = survived["tables"]
    phases = [row["phase"] for row in tables["experiment restart"]]
    assert phases == [
        "preflight",
        "steady before",
        "inject",
        "prove",
        "hold",
        "recover",
        "steady after",
    ]
    (both,) = (rows for name, rows in tables.items() if name.endswith("without and with the fault"))
    assert {row["figure"] for row in both} >= {"error_rate %", "downtime s"}
    assert "the abort condition is met: error_rate" in found["test_is_aborted"]["reason"]
    assert [len(line["faults"]) for line in found["test_is_aborted"]["timelines"]] == [0, 1]
    assert "zero targets" in found["test_hits_no_pod"]["reason"]
    assert "never ran" in found["test_forgets"]["reason"]
    assert real.left() == []


def test_an_objective_that_is_not_kept_fails(real: Inner) -> None:
    """An API server that is frozen for longer than the objective fails it: with `run`, and around a block.

    The rate is low because each sample is a TLS handshake: at 60 a second, an API server that is short of CPU never
    catches up."""
    written(real, TESTS, *FILES)
    real.run("-k", "hurts")
    found = real.results()
    assert len(found) == 2
    for result in found.values():
        assert result["verdict"] == "failed"
        assert "wanted downtime <= 2s" in result["reason"]


LITMUS = """
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target

class Litmus:
    '''Another project's engine: it takes a ConfigMap away, and puts it back.'''
    name = "litmus"
    def __init__(self, cluster): self.maps = cluster.resource("v1", "ConfigMap")
    def _there(self): return self.maps.find("prey", "default") is not None
    def resolve(self, order):
        return Candidates((Target("ConfigMap", "prey", "default"),) if self._there() else (), 2, "objects")
    def risks(self, order, chosen): return {}
    def steady(self, order): return Observation(self._there(), "the prey is there")
    def inject(self, plan): self.maps.delete("prey", "default")
    def observe(self, plan): return Observation(not self._there(), "the prey is gone")
    def lasts(self, plan): return True
    def recover(self, plan): self.maps.create({"metadata": {"name": "prey"}}, "default")

def pytest_k8sha_chaos_engines(config):
    return {"litmuschaos.io": Litmus}
"""

MADE = """
from pytest_k8sha.experiments.faults.spec import experiment_spec

def of(group):
    return experiment_spec(
        "hunt", "apply", manifest={"object": {"apiVersion": f"{group}/v1", "kind": "ChaosEngine"}}
    )

def test_made_here(chaos, cluster):
    maps = cluster.resource("v1", "ConfigMap")
    maps.create({"metadata": {"name": "prey"}}, "default")
    (report,) = chaos.run(None, of("litmuschaos.io"))
    assert report.effect == "the prey is gone"
    maps.delete("prey", "default")

def test_nobodys(chaos):
    chaos.run(None, of("krkn.dev"))

def test_nothing_to_run(chaos):
    chaos.run()
"""


def test_experiments_made_in_a_test_and_engines_of_others(real: Inner) -> None:
    """Without a marker a test brings its own orders; a plugin's engine takes the objects of its group, and what no
    engine takes is told. An experiment without a name is a mistake."""
    real.write(MADE, conftest=LITMUS)
    real.run()
    found = {name.split("[")[0]: result for name, result in real.results().items()}
    assert {name: result["verdict"] for name, result in found.items()} == {
        "test_made_here": "passed",
        "test_nobodys": "inconclusive",
        "test_nothing_to_run": "inconclusive",
    }
    assert "krkn.dev" in found["test_nobodys"]["reason"]
    assert "no experiment is given" in found["test_nothing_to_run"]["reason"]


@pytest.mark.parametrize(
    ("marker", "said"),
    [
        ('"missing.yaml"', "missing.yaml"),
        ('"restart.yaml", objektive="downtime <= 5s"', "objektive"),
        ('"restart.yaml", objective="downtime"', "objective"),
        ('"restart.yaml", abort="error_rate < 5%"', "abort condition"),
        ("5", "takes paths"),
    ],
)
def test_a_marker_that_cannot_be_meant_is_reported_first(
    inner: Inner, marker: str, said: str
) -> None:
    """While tests are collected, before a cluster is made."""
    written(inner, f"@pytest.mark.chaos({marker})\ndef test_x(chaos): pass\n", "restart")
    result = inner.run()
    result.assert_outcomes(errors=1)
    assert said in result.stdout.str()
    assert not inner.left()
