"""What remains of a process that is killed: no program, and no temporary file after `k8sha recover`."""

from __future__ import annotations

import json
import signal
import sys
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core import files, temporary
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.wait import eventually

FAMILY = """
import json, os, subprocess, sys
sleep = ["sleep", "120"]
shell = subprocess.Popen(["sh", "-c", "sleep 120 & echo $!; wait"], stdout=subprocess.PIPE)
family = [os.getpid(), shell.pid, int(shell.stdout.readline()), subprocess.Popen(sleep, process_group=0).pid]
daemon = subprocess.Popen(sleep, start_new_session=True)
with open("pids", "w") as file:
    json.dump([daemon.pid, *family], file)
os.rename("pids", "ready")
shell.wait()
"""


@pytest.fixture(autouse=True)
def folders(tmp_path, monkeypatch):
    for name in ("K8SHA_STATE", "TMPDIR"):
        (tmp_path / name).mkdir()
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.chdir(tmp_path)


@contextmanager
def running(code):
    """Runs the code until it has created the file ``ready``."""
    head = "import signal, sys\nfrom pathlib import Path\nfrom pytest_k8sha.core import files, temporary\n"
    head += "from pytest_k8sha.core.runtime import processes\n"
    program = processes.start([sys.executable, "-c", head + code], log=Path("log"), detached=True)
    try:
        eventually(Path("ready").exists, what="the program is ready", timeout=60, interval=0.02)
        yield program
    finally:
        program.signal(signal.SIGKILL)
        program.wait(10)


@pytest.mark.parametrize(
    "linux", sorted({processes._LINUX, False}), ids=lambda linux: f"parent death signal: {linux}"
)
@pytest.mark.parametrize(
    "call",
    [
        "run(argv, timeout=120)",
        "run(argv, timeout=120, die_with_parent=True)",
        "run(argv, timeout=120, whole=True)",
        "interactive(argv)",
        "start(argv, die_with_parent=True); signal.pause()",
        "start(argv, die_with_parent=True, detached=True); signal.pause()",
    ],
)
def test_descendants_die_and_a_daemon_stays(call, linux):
    """Also a child in a process group of its own, as `timeout` creates it."""
    patch = "" if linux else "processes.preexec.function = lambda **_: None\n"
    with running(f"{patch}argv = [sys.executable, '-c', {FAMILY!r}]\nprocesses.{call}") as parent:
        children = [ProcessId.of(child.pid) for child in psutil.Process(parent.pid).children()]
        daemon, *family = map(ProcessId.of, json.loads(Path("ready").read_text()))
    try:
        for process in (*family, *children):
            assert process.wait(30)
        assert daemon.alive
    finally:
        for process in (daemon, *family):
            process.signal(signal.SIGKILL)


def test_a_watchdog_ends_with_its_program():
    before = psutil.Process().children()
    processes.run(["true"], timeout=60)
    assert processes.start(["true"], die_with_parent=True).wait(60) == 0
    assert psutil.Process().children() == before


def recover(*options):
    done = CliRunner().invoke(app, ["recover", "--json", *options])
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout).get("temporary_files", {}).get("removed", [])


def test_recover_removes_the_files_of_a_dead_process_only():
    Path("report").write_text("old")
    code = """
with temporary.folder() as folder, files.replacing(Path("report")) as part:
    (folder / "key").touch()
    Path("ready").touch()
    signal.pause()
"""
    with running(code):
        leftovers = [*Path("TMPDIR").iterdir(), *Path().glob("report.*")]
        assert (len(leftovers), recover()) == (2, [])
    assert sorted(recover("--dry-run")) == sorted(str(path.absolute()) for path in leftovers)
    assert all(path.exists() for path in leftovers)
    assert len(recover()) == 2
    assert not any(path.exists() for path in leftovers)
    assert Path("report").read_text() == "old"
    assert not list(Path("K8SHA_STATE").glob("temporary*"))


@pytest.mark.parametrize("content", ['"{}/k8sha-1', '"{}"', '"k8sha-1"', "[]", ""])
def test_a_damaged_lock_file_removes_nothing(tmp_path, content):
    Path("k8sha-1").mkdir()
    Path("K8SHA_STATE", "temporary-1.lock").write_text(content.format(tmp_path))
    assert recover() == []
    assert Path("k8sha-1").exists()


def test_files_can_be_written_without_a_state_folder(monkeypatch):
    monkeypatch.setenv("K8SHA_STATE", "/dev/null/state")
    with temporary.folder() as folder:
        files.write(folder / ("n" * 255), "text")
    assert not folder.exists()
