"""A run imports and starts only what it needs."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

from pytest_k8sha.core.catalogue import check_index
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.catalogue.system_checks import built_in_nodes
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled

ENV = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[3])}


def test_selecting_one_check_imports_no_other(tmp_path):
    code = f"""
import json, sys, pytest
class Count:
    def pytest_collection_finish(self, session):
        json.dump([len(session.items), list(sys.modules)], open("seen.json", "w"))
options = ["--co", "-qq", "-c", "pytest.ini", "--import-mode=importlib", "--ignore-glob=/*/test_scenarios.py"]
pytest.main([*options, "-k=AVL-IMG-001", {str(bundled("suites"))!r}], [Count()])
"""
    (tmp_path / "pytest.ini").write_text("[pytest]")
    processes.run([sys.executable, "-c", code], timeout=120, cwd=tmp_path, env=ENV)

    items, modules = json.loads((tmp_path / "seen.json").read_text())
    assert items == 1
    with_checks = {
        check_index.function_of(check).partition(":")[0] for check in check_index.bundled_checks()
    }
    imported = sorted(with_checks.intersection(modules))
    assert imported == [check_index.function_of("AVL-IMG-001").partition(":")[0]]


def test_the_index_has_the_node_id_of_each_check():
    assert built_in_nodes([bundled("suites")]) == Catalogue.of([bundled("suites")]).nodes


def test_a_run_writes_its_report_once_and_imports_nothing_unused(tmp_path):
    env = {**ENV, "K8SHA_STATE": str(tmp_path / "state"), "PYTHONPROFILEIMPORTTIME": "1"}
    argv = [
        sys.executable,
        "-m",
        "pytest_k8sha.cli",
        "run",
        "AVL-NOD-003",
        "--cluster=a=local",
        "--impact=observe",
    ]
    done = processes.run([*argv, "--json"], timeout=120, cwd=tmp_path, env=env, check=False)

    assert (done.code, json.loads(done.stdout)["exit_code"]) == (5, 5)
    assert (tmp_path / "k8sha-out" / "index.html").exists()
    imported = [
        line.rpartition("|")[2].strip()
        for line in done.stderr.splitlines()
        if line.startswith("import time")
    ]
    assert imported.count("pytest_k8sha.results.html.run_page") == 1
    unused = (
        "models.tenants.tenancy_models.existing",
        "models.tenants.resource_usage.prices",
        "clusters.providers.kind.provider",
        "models.workloads.model",
    )
    assert not {f"pytest_k8sha.{name}" for name in unused}.intersection(imported)


def test_a_run_gets_the_exit_code_of_pytest_if_its_caller_ignores_sigchld(tmp_path):
    """The kernel discards the exit codes of children while that signal is ignored, and programs inherit this."""
    code = "import signal; signal.signal(signal.SIGCHLD, signal.SIG_IGN); from pytest_k8sha.cli import main; main()"
    argv = [
        sys.executable,
        "-c",
        code,
        "run",
        "AVL-NOD-003",
        "--cluster=a=local",
        "--impact=observe",
        "--json",
    ]
    env = {**ENV, "K8SHA_STATE": str(tmp_path / "state")}
    done = processes.run(argv, timeout=120, cwd=tmp_path, env=env, check=False)

    assert (done.code, json.loads(done.stdout).get("exit_code")) == (5, 5)
