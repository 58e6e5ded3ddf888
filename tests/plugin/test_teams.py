"""``--k8sha-team`` and ``--k8sha-namespace`` filter the checks of a run on a real control plane."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

OBJECTS = """
apiVersion: v1
kind: Namespace
metadata: {name: RED, labels: {team: red}}
---
apiVersion: v1
kind: Namespace
metadata: {name: BLUE, labels: {team: blue}}
---
apiVersion: v1
kind: Namespace
metadata: {name: MIXED, labels: {team: red}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: guest, namespace: MIXED, labels: {team: blue}}
spec:
  replicas: 0
  selector: {matchLabels: {app: guest}}
  template:
    metadata: {labels: {app: guest}}
    spec: {containers: [{name: guest, image: example.com/guest:1}]}
"""

CHECKS = """
from suites.availability.conftest import _named_namespaces, namespaces

@check("AVL-OWN-001", "Reads", severity="high", impact="observe", why="w", remedy="r")
def test_read(cluster, judge):
    cluster.snapshot.forget()
    cluster.snapshot.list("apps/v1", "Deployment")
    judge.passed("Deployment RED/api")
    judge.failed("Deployment BLUE/etl", seen="broken")
    judge.failed("Deployment MIXED/guest", seen="broken")

@check("AVL-OWN-002", "Disrupts", severity="high", impact="disrupt", why="w", remedy="r")
def test_disrupt(cluster, namespaces, judge):
    for name in namespaces:
        judge.passed(f"Namespace {name}")
"""


def test_a_run_is_limited_to_a_team(real: Inner) -> None:
    """Failures of other teams neither fail it nor reach its record, and trials get only the team's own namespaces."""
    names = {key: nonce(key.lower()) for key in ("RED", "BLUE", "MIXED")}
    objects, checks = OBJECTS, CHECKS
    for key, name in names.items():
        objects, checks = objects.replace(key, name), checks.replace(key, name)
    Path("objects.yaml").write_text(objects)
    real.write(checks)
    run = real.run("--k8sha-cluster=local=local,apply=objects.yaml", "--k8sha-team=red")
    run.assert_outcomes(passed=2)
    results = real.results()
    assert results["AVL-OWN-001"]["left_out"] == 2
    assert [finding["subject"] for finding in results["AVL-OWN-002"]["findings"]] == [
        f"Namespace {names['RED']}"
    ]
    assert (
        names["BLUE"] not in json.dumps(results) + (real.record.parent / "index.html").read_text()
    )


@pytest.mark.parametrize(("option", "workers"), [("team", 0), ("namespace", 0), ("team", 2)])
def test_an_unknown_name_ends_the_run(real: Inner, option: str, workers: int) -> None:
    """Before any check, with the names that exist."""
    real.write(CHECKS.partition("\n\n")[2].partition("\n\n")[0])
    run = real.run(f"--k8sha-{option}=nobody", workers=workers)
    assert run.ret == pytest.ExitCode.USAGE_ERROR
    run.stderr.fnmatch_lines(
        [
            f"ERROR: unknown {option}: 'nobody';*allowed: *{'platform' if option == 'team' else 'default'}*"
        ]
    )
    assert real.lines("result") == []
