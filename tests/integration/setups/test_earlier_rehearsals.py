"""A program that was written for bfd37659 still rehearses patches on a copy."""

from pytest_k8sha.core.settings import bundled

PROGRAM = """
from pathlib import Path

import pytest

from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.plugin.rehearsals.patch_rehearsal import lines
from pytest_k8sha.plugin.session import KEY
from pytest_k8sha.suites.availability.rehearsals.rehearsed_losses import LAST_SWEEP
from pytest_k8sha.whatif.change.patches import PatchRehearsal, Trial

pytestmark = pytest.mark.k8sha_impact("observe")


def replicas(cluster):
    return cluster.resource("apps/v1", "Deployment").get("web", "default")["spec"]["replicas"]


def test_one_patch(cluster):
    change = Change("patch", "apps/v1", "Deployment", "web", "default", {"spec": {"replicas": 3}})
    rehearsal = PatchRehearsal(cluster, journal=cluster.journal, earlier=LAST_SWEEP[cluster])

    assert rehearsal.run([Trial(Fix("Add replicas", (change,)))], replicas) == 3
    assert replicas(cluster) == 2


def test_the_patches_of_a_record(cluster, pytestconfig):
    (line,) = lines(pytestconfig.stash[KEY], Path("record.jsonl"))

    assert line["cluster"] == cluster.name
    assert line["patches"]
    assert "not evaluated" not in [patch["verdict"] for patch in line["patches"].values()]
"""

BLOCKED_DRAIN = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: default}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: 'web:1'}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web, namespace: default}
spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}
"""


def test_the_earlier_calls_rehearse_patches(lab, pytester, monkeypatch):
    """Two bundled checks run first, and find that the budget blocks each drain."""
    lab.apply(BLOCKED_DRAIN)
    lab.cluster.wait("deployment/web", namespace="default")
    monkeypatch.setenv("KUBECONFIG", str(lab.kubeconfig))
    program = pytester.makepyfile(test_program=PROGRAM)
    checks = bundled("suites", "availability")

    result = pytester.runpytest_subprocess(
        checks,
        program,
        "-k=test_all_nodes_can_be_drained or test_each_pdb_allows_an_eviction or test_program",
        "--k8sha-cluster=prod=context:lab",
        "--k8sha-whatif",
        "--k8sha-record=record.jsonl",
        timeout=400,
    )

    result.assert_outcomes(passed=2, failed=2)
