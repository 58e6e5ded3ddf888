"""The checks that lose and drain nodes pass on a good set-up, fail on their mutants, and leave nothing if killed."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers.commands import Home, kill
from tests.integration.setups.conftest import lab  # noqa: F401

FOLDER = Path(__file__).parents[3] / "fixtures" / "mutants"
MUTANTS = [mutant for mutant in mutants.load([FOLDER]).values() if mutant.suite == "whatif"]
GOOD = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: default}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector: {matchLabels: {app: web}}
        matchLabelKeys: [pod-template-hash]
      containers: [{name: app, image: "app:1"}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web, namespace: default}
spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}
"""


@pytest.fixture(scope="module")
def source(lab):  # noqa: F811
    lab.apply(GOOD)
    await_pods(lab, 3)
    return lab


def await_pods(source, count):
    pods = source.cluster.resource("v1", "Pod")
    eventually(lambda: sum(map(is_ready, pods.list())) >= count, timeout=120)


def test_the_good_set_up_passes_and_each_mutant_fails(source):
    arguments = (
        "AVL-WIF",
        "--skip=AVL-WIF-005,AVL-WIF-006,AVL-WIF-008",
        "--",
        "--k8sha-drain=zone=local-a",
    )
    good = source.run(*arguments)
    assert [str(result.verdict) for result in good.values()] == ["passed"] * 5, [
        r.reason for r in good.values()
    ]
    source.cluster.apply([obj for mutant in MUTANTS for obj in mutant.overlay])
    await_pods(source, 4)
    results = source.run(*arguments)
    for mutant in MUTANTS:
        detection.assert_detected(mutant, results)


def test_a_killed_sweep_leaves_no_process_and_recover_removes_its_files(source, tmp_path):
    home = Home(tmp_path)
    program = home.start("whatif", "--cluster", f"x=context:lab,kubeconfig={source.kubeconfig}")

    def is_rehearsing():
        """The scheduler starts when the copy is loaded."""
        logs = home.state.glob("runs/*/clusters/copy-*/logs/kube-scheduler-0.log")
        return any("Starting Kubernetes Scheduler" in log.read_text() for log in logs)

    try:
        eventually(is_rehearsing, timeout=300, interval=0.02, growth=1)
    finally:
        kill(program, group=True)
    eventually(home.processes, accept=lambda processes: not processes, timeout=120)
    assert list(home.state.glob("runs/*"))
    assert home.run("recover").code == 0
    assert not list(home.state.glob("runs/*"))
