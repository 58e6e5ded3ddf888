"""A checkout refuses an index that is out of date, and an installed package verifies nothing."""

import os
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.rules import index_freshness
from pytest_k8sha.rules.index_freshness import GENERATOR, ROOT, STALE

FAKE_GENERATOR = f"""
import pathlib, runpy, sys
root = pathlib.Path(__file__).parents[2]
with open(root / "runs", "a") as runs:
    runs.write("x")
declared = runpy.run_path(root / "pytest_k8sha/check.py")["SEVERITY"]
sys.exit(0 if declared == (root / "pytest_k8sha/check_index.json").read_text() else {STALE})
"""


def new_process():
    index_freshness._problem_with.cache_clear()
    index_freshness._fingerprint.cache_clear()


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """A checkout with one declaration, whose generator counts its runs in the file ``runs``."""
    for folder in ("pytest_k8sha", "suites", "fixtures/mutants", "ci/generators"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / GENERATOR).write_text(FAKE_GENERATOR)
    (tmp_path / "runs").touch()
    (tmp_path / "pytest_k8sha/check.py").write_text("SEVERITY = 'low'")
    (tmp_path / "pytest_k8sha/check_index.json").write_text("low")
    monkeypatch.setattr(index_freshness, "ROOT", tmp_path)
    yield tmp_path
    new_process()


def run_command(checkout):
    """Verifies the index as a new command would, and returns how often the generator has run so far."""
    new_process()
    index_freshness.require_current(checkout / "pytest_k8sha/check_index.json")
    return len((checkout / "runs").read_text())


def test_the_generator_runs_once_after_an_edit_that_changes_no_declaration(checkout):
    assert [run_command(checkout), run_command(checkout)] == [1, 1]
    (checkout / "pytest_k8sha/check.py").write_text("SEVERITY = 'low'  # a comment")
    assert [run_command(checkout), run_command(checkout)] == [2, 2]


@pytest.mark.parametrize("source", ["SEVERITY = 'high'", "SEVERITY = ("], ids=["changed", "broken"])
def test_another_declaration_is_refused_until_the_index_has_it(checkout, source):
    run_command(checkout)
    (checkout / "pytest_k8sha/check.py").write_text(source)
    for _ in range(2):
        with pytest.raises(EnvironmentFailure, match="ci/docs"):
            run_command(checkout)

    (checkout / "pytest_k8sha/check.py").write_text("SEVERITY = 'high'")
    (checkout / "pytest_k8sha/check_index.json").write_text("high")
    run_command(checkout)


def test_parallel_workers_run_the_generator_once(checkout):
    with ThreadPoolExecutor(3) as workers:
        runs = list(workers.map(run_command, [checkout] * 3))

    assert runs == [1, 1, 1]


def test_an_installed_package_verifies_nothing(checkout):
    shutil.rmtree(checkout / "ci")
    (checkout / "pytest_k8sha/check.py").write_text("SEVERITY = 'high'")
    assert run_command(checkout) == 0
    assert not list(checkout.rglob("*.stamp"))


def test_this_checkout_has_its_generator():
    """If it moved, a checkout would be taken for an installed package."""
    assert (ROOT / GENERATOR).exists()


@pytest.mark.slow
def test_a_command_refuses_an_edited_check_until_the_indexes_are_generated(tmp_path):
    for folder in ("pytest_k8sha", "suites", "fixtures", "ci/generators"):
        shutil.copytree(ROOT / folder, tmp_path / folder, symlinks=True)
    env = {**os.environ, "PYTHONPATH": str(tmp_path)}

    def python(*arguments):
        argv = [sys.executable, "-m", *arguments]
        return processes.run(argv, cwd=tmp_path, env=env, timeout=300, check=False)

    source = tmp_path / "pytest_k8sha/suites/availability/control_plane/api_servers.py"
    source.write_text(source.read_text().replace("Every API server", "Each edited server"))

    refused = python("pytest_k8sha.cli", "explain", "AVL-API-001")
    assert refused.code == EnvironmentFailure.exit_code
    assert "ci/docs" in refused.stderr

    assert python("ci.generators.check_index").code == 0
    assert "Each edited server" in python("pytest_k8sha.cli", "explain", "AVL-API-001").stdout
