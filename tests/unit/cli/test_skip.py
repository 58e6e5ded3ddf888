"""``--skip`` leaves out only the checks that it names."""

from __future__ import annotations

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.runs import pytest_process
from pytest_k8sha.runs.selection import Selection

TESTS = """
import pytest
def test_plain(): ...
def test_plain_too(): ...
@pytest.mark.parametrize("cluster", ["a", "b"])
def test_each(cluster): ...
@pytest.mark.parametrize("cluster", ["a"])
def test_each_too(cluster): ...
"""


def test_a_test_whose_name_only_begins_like_a_skipped_one_runs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (path := tmp_path / "test_mine.py").write_text(TESTS)
    chosen = Selection(
        [str(path)], bundled=False, skipped=[f"{path}::test_plain", f"{path}::test_each"]
    )
    command = [*pytest_process.command_line(tmp_path, chosen), "--collect-only", "-q"]
    done = processes.run(command, env=pytest_process.environment(), timeout=120)
    collected = [line.partition("::")[2] for line in done.stdout.splitlines() if "::" in line]
    assert collected == ["test_plain_too", "test_each_too[a]"]
