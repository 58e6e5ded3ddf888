"""The wheel of the example system works in pytest and in every subcommand, through its entry point alone."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.continuity import drill_record
from tests import detection, example_system
from tests.drill_files import drill_file
from tests.example_system import CHECK, FIXTURES, MUTANT, broken, good
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home

CLUSTER = "cache=local,nodes=1,audit=metadata"

FAULT_TEST = """
import os, signal
from k8sha_memcached.faults import scaled_to_zero
from pytest_k8sha import check

@check("OWN-MEM-001", "The shop works without its cache", severity="low", impact="disrupt")
def test_without_cache(cluster, judge):
    with scaled_to_zero(cluster, "default", "sessions"):
        os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    """A user who has installed the example, and keeps a cluster with its CRD."""
    user = Home(tmp_path_factory.mktemp("example"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(
            "PYTHONPATH", str(example_system.install_wheel(user.base / "site")), prepend=os.pathsep
        )
        try:
            started = user.run("up", "--cluster", CLUSTER)
            assert started.code == 0, started.stderr
            cluster = user.kept("cache", Impact.DISRUPT)
            cluster.await_kinds(cluster.apply(manifests.load([FIXTURES / "crd.yaml"])))
            cluster.apply(good())
            yield user
        finally:
            user.run("recover")
            user.run("down", "cache")


def memcacheds(home: Home) -> Any:
    return home.kept("cache", Impact.DISRUPT).resource("cache.example.com/v1", "Memcached")


def apply(home: Home, objects: list[dict[str, Any]]) -> None:
    memcacheds(home).patch("sessions", {"spec": objects[0]["spec"]}, "default")


def run_pytest(home: Home, *arguments: str | Path) -> processes.Completed:
    command = [sys.executable, "-m", "pytest", "--k8sha-cluster", CLUSTER, *arguments]
    return processes.run(command, env=home.env, cwd=home.work, timeout=COMMAND_TIMEOUT, check=False)


def requests_of(home: Home, record: Path) -> set[tuple[str, str]]:
    """Returns the verb and path of each request of a run, from the audit log."""
    cluster, mark, run = home.kept("cache"), nonce("mark"), reports.load([record]).runs[0].id
    log = cluster.provider.logs(cluster.state)["audit-0"]
    cluster.client.get("/api/v1/namespaces", mark=mark)
    eventually(lambda: mark in log.read_text(), what="the audit log is complete")
    events = [json.loads(line) for line in log.read_text().splitlines() if f"(run {run})" in line]
    return {(event["verb"], event["requestURI"].partition("?")[0]) for event in events}


def test_pytest_passes_the_good_manifest_and_absent_systems_cost_nothing(
    home: Home, tmp_path: Path
) -> None:
    """The checks of systems that are not on the cluster add no request, and are only counted unless selected by id."""
    apply(home, good())
    example, alone, mixed = (
        bundled("suites", "availability", "test_systems.py"),
        tmp_path / "alone",
        tmp_path / "mixed",
    )
    stateful = bundled("suites", "availability", "stateful", "test_stateful.py")
    restore = bundled("suites", "restore")
    completed = run_pytest(
        home,
        example,
        f"{stateful}::test_minio_is_redundant_and_healthy",
        f"--k8sha-out={alone}",
        "-rs",
    )
    assert (completed.code, "1 passed, 1 not evaluated" in completed.stdout) == (0, True), (
        completed.stdout
    )
    assert "AVL-STO-003: cluster cache: needs kind:tenants.minio.min.io" in completed.stdout

    files = [example, stateful, restore / "test_velero.py", "--import-mode=importlib"]
    names = "avl_mem or ceph or longhorn or minio or cloudnativepg or velero"
    completed = run_pytest(home, *files, "-k", names, f"--k8sha-out={mixed}", "-rs")
    assert (completed.code, "1 passed" in completed.stdout) == (0, True), completed.stdout
    assert "AVL-STO-001" not in completed.stdout
    model = reports.load([mixed / "record.jsonl"])
    assert f"{len(model.absent)} not evaluated" in completed.stdout.splitlines()[-1]
    assert [result.check for result in model.results] == [CHECK]
    assert {"AVL-DBS-004", "AVL-STO-001", "AVL-STO-005", "RST-VEL-001"} <= {
        result.check for result in model.absent
    }
    requests = requests_of(home, mixed / "record.jsonl")
    assert ("list", "/apis/cache.example.com/v1/memcacheds") in requests
    assert requests - requests_of(home, alone / "record.jsonl") == set()


def test_the_commands_without_a_cluster_know_the_system(home: Home) -> None:
    (row,) = [row for row in home.json("catalog") if row["id"] == CHECK]
    assert row["mutants"] == [example_system.MUTANT_NAME]  # so the wheel contains the fixtures
    assert "memcacheds" in home.run("rbac").stdout
    (home.work / "cache.yaml").write_text(yaml.safe_dump_all(broken()))
    completed = home.run("lint", "cache.yaml")
    assert (completed.code, CHECK in completed.stdout) == (1, True), (
        completed.stdout + completed.stderr
    )


def test_run_fails_the_mutant(home: Home) -> None:
    apply(home, broken())
    completed = home.run("run", CHECK, "--cluster", CLUSTER, "--out", "mutant")
    assert (completed.code, CHECK in completed.stdout) == (1, True), (
        completed.stdout + completed.stderr
    )
    (result,) = reports.load([home.work / "mutant" / "record.jsonl"]).results
    detection.assert_detected(MUTANT, {CHECK: result})


@pytest.mark.parametrize(
    ("objects", "verdict"), [(good(), "passed"), (broken(), "failed")], ids=["good", "mutant"]
)
def test_a_drill_verifies_the_check(
    home: Home, tmp_path: Path, objects: list[dict[str, Any]], verdict: str
) -> None:
    apply(home, objects)
    body = f"""
    clusters: {{cache: {{nodes: 1}}}}
    steps:
    - {{name: The cache is redundant, verify: {CHECK}}}
    """
    completed = home.run("drill", "run", drill_file(tmp_path, body), "--out", tmp_path)
    assert completed.code == int(verdict == "failed"), completed.stdout + completed.stderr
    (result,) = drill_record.load(*tmp_path.glob("drills/*"))
    assert [(check["check"], check["verdict"]) for check in result.checks] == [(CHECK, verdict)]


def test_recover_calls_the_undo_handler(home: Home) -> None:
    apply(home, good())
    (home.work / "test_fault.py").write_text(FAULT_TEST)
    completed = run_pytest(home, "test_fault.py", "--k8sha-impact", "disrupt")
    assert completed.code == -signal.SIGKILL, completed.stdout + completed.stderr
    assert memcacheds(home).get("sessions", "default")["spec"]["replicas"] == 0
    assert home.json("recover")["remains"] == 0
    assert memcacheds(home).get("sessions", "default")["spec"]["replicas"] == 3
