"""Checks and faults in a test wait for the workloads that it applied, and name those that do not become ready."""

from __future__ import annotations

import os
import sys

from pytest_k8sha.core.runtime import processes

TESTS = """
import pytest
from pytest_k8sha import Inconclusive
from pytest_k8sha.api import running_test
from pytest_k8sha.plugin.fixture_support import cluster_check, inline_checks
from contextlib import nullcontext
from pytest_k8sha.experiments.faults.blocks import pods

def deployment(name, seconds=0, paused=False, **pod):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a:1"}], **pod}}
    spec = {"selector": {"matchLabels": labels}, "template": template, "minReadySeconds": seconds, "paused": paused}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}

def available(cluster, name):
    return cluster.get(f"deployment/{name}")["status"].get("availableReplicas", 0)

BROKEN = deployment("broken", nodeSelector={"no": "node"})

def test_a_check_waits(cluster, apply):
    apply([deployment("slow", 4)])
    with pytest.raises(Inconclusive):
        cluster.check("AVL-SRV-001")
    assert available(cluster, "slow") == 1

def test_a_fault_waits_for_the_other_workloads_too(cluster, monkeypatch):
    cluster.apply([deployment("web"), deployment("backend", 4)])
    monkeypatch.setattr(pods, "injected", lambda *_, **__: nullcontext([available(cluster, "backend")]))
    assert cluster.kill("deployment/web") == 1

def test_a_broken_workload_is_named_and_waited_for_once(cluster, apply, monkeypatch):
    monkeypatch.setattr(cluster_check, "CHECK_START", 3.0)
    apply([BROKEN])
    for named in (True, False):
        with pytest.raises(Inconclusive) as raised:
            cluster.check("AVL-SRV-001")
        assert (f"Deployment {cluster.namespace}/broken" in str(raised.value)) is named

def test_a_broken_workload_does_not_stop_a_fault(cluster, apply, monkeypatch, caplog):
    monkeypatch.setattr(running_test, "READY_TIMEOUT", 3.0)
    apply([deployment("web"), BROKEN])
    assert cluster.kill("deployment/web")
    assert f"{cluster.namespace}/broken" in caplog.text

def test_what_the_test_stopped_is_not_waited_for(cluster, apply, caplog):
    apply([{**BROKEN, "metadata": {"name": name}} for name in ("deleted", "scaled")])
    apply([deployment("paused", paused=True), deployment("stopped")])
    cluster.delete("deployment/deleted")
    cluster.scale("deployment/scaled", 0)
    cluster.wait("deployment/stopped")
    change = {"spec": {"template": {"spec": {"nodeSelector": {"no": "node"}}}}}
    cluster.resource("apps/v1", "Deployment").patch("stopped", change, cluster.namespace)
    with pytest.raises(Inconclusive) as raised:
        cluster.check("AVL-SRV-001")
    assert f"{cluster.namespace}/" not in str(raised.value) + caplog.text

def test_the_trials_end_with_the_first_check_if_it_finds_no_database(cluster, monkeypatch):
    evaluated, evaluate = [], inline_checks.InlineChecks._evaluate
    monkeypatch.setattr(
        inline_checks.InlineChecks, "_evaluate", lambda *args: evaluated.append(args[1].spec.id) or evaluate(*args)
    )
    with pytest.raises(Inconclusive, match="AVL-DBS-009"):
        cluster.check_databases()
    assert evaluated == ["AVL-DBS-001"]
"""


def test_checks_and_faults_wait_for_what_the_test_applied(local_cluster, tmp_path):
    (tmp_path / "test_inner.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    done = processes.run(
        command, env={**os.environ, **local_cluster.env}, cwd=tmp_path, timeout=300, check=False
    )
    assert (done.code, "6 passed" in done.stdout) == (0, True), done.stdout + done.stderr
