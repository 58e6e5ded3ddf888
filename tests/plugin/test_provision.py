"""Making and dismissing fleets, with a provider whose clusters have no API behind them: Kubernetes is not pretended."""

from __future__ import annotations

import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.child import LIGHT, heeding

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

PROVIDER = '''
import json, pathlib
from pydantic import BaseModel, ConfigDict
from pytest_k8sha.core import clock, wait
from pytest_k8sha.core.errors import EnvironmentFailure, StartFailed
from pytest_k8sha.core.model import Impact
from pytest_k8sha.clusters.providers.base import ClusterState

LOG = pathlib.Path(__file__).parent / "provider.log"

def note(text):
    with LOG.open("a") as log:
        log.write(text + "\\n")

class Options(BaseModel):
    model_config = ConfigDict(extra="forbid")
    how: str = "well"
    stays: bool = False
    clings: bool = False

class Hollow:
    """Clusters without an API server: a folder each."""
    name = "hollow"
    options = Options

    def create(self, request):
        note(f"create {request.name}")
        if request.options.how == "fails":
            raise StartFailed("it did not come up")
        if request.options.how in {"hangs", "slow"}:
            request.progress("this takes for ever")
        if request.options.how == "slow":
            clock.pause(3.5)
        if request.options.how == "hangs":
            wait.eventually(LOG.with_name("go-on").exists, timeout=100)
        kubeconfig = request.place / "kubeconfig"
        kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:9"}}],
            "users": [{"name": "u", "user": {}}],
        }))
        return ClusterState(request.name, self.name, str(request.place), str(kubeconfig), made=True,
                            ceiling=Impact.DISRUPT, options=request.options.model_dump(mode="json"))

    def delete(self, state):
        if state.options.get("clings"):
            LOG.with_name("deleting").touch()
            wait.eventually(LOG.with_name("let-go").exists, timeout=100)
        note(f"delete {state.name}")
        if state.options.get("stays"):
            raise EnvironmentFailure("it would not go")

    def alive(self, state): return True
    def capabilities(self, state): return {}
    def logs(self, state):
        path = pathlib.Path(state.place) / "node.log"
        if state.options.get("how") == "mute":
            raise EnvironmentFailure("nobody answers")
        path.write_text("early " * 60000 + "late, with password: hunter2-hunter2")
        return {"worker/node": path}
    def faults(self, state): return None
    def issuer(self, state): return None

def pytest_k8sha_providers(config): return [Hollow()]
'''

TERMINAL = """
import os, pathlib, pty, select, signal, sys

program, terminal = pty.fork()
if not program:
    os.execv(sys.argv[1], sys.argv[1:])
while not pathlib.Path("made").exists():
    if select.select([terminal], [], [], 0.1)[0]:
        os.read(terminal, 65536)
os.close(terminal)  # the first process of the terminal is told by the kernel
os.killpg(program, signal.SIGHUP)  # and the others by their shell
os.waitpid(program, 0)
"""
"""Somebody who closes the terminal while the test runs."""

TESTS = """
@check("TST-PRO-001", "t", severity="low", impact="observe")
def test_check(judge, cluster): judge.passed("x")

def test_ordinary(cluster): pass

def test_other(): pass
"""


@pytest.fixture
def hollow(inner: Inner) -> Inner:
    inner.write(TESTS, conftest=PROVIDER)
    return inner


def log(inner: Inner) -> list[str]:
    path = inner.pytester.path / "provider.log"
    return sorted(path.read_text().splitlines()) if path.exists() else []


@pytest.mark.parametrize("workers", [0, 2])
def test_made_once_and_dismissed(hollow: Inner, workers: int) -> None:
    """Each cluster is made once, however many tests and workers use it, and is gone afterwards. A cluster that does not
    answer leaves its checks open and lets every other test run."""
    result = hollow.run(
        "--k8sha-cluster=east=hollow", "--k8sha-cluster=west=hollow", workers=workers
    )
    result.assert_outcomes(passed=1, errors=2, skipped=2)
    assert result.ret == 1
    assert log(hollow) == ["create east", "create west", "delete east", "delete west"]
    assert hollow.verdicts() == {}
    told = {
        line["name"]: (line["unjudged"], "could not be read" in line["problem"])
        for line in hollow.lines("cluster")
    }
    assert told == {"east": (2, True), "west": (2, True)}
    assert len(hollow.lines("cluster")) == 2
    assert hollow.left() == []


def test_each_worker_begins_with_a_cluster_of_its_own(hollow: Inner) -> None:
    """Else all would wait for each other's turn on the first one, and the last one would idle."""
    spy = (
        "def pytest_runtest_logstart(nodeid):\n"
        "    import os\n    worker = os.environ.get('PYTEST_XDIST_WORKER')\n"
        "    if worker:\n        open(f'{worker}.log', 'a').write(nodeid + chr(10))\n"
    )
    hollow.write(
        "@pytest.mark.parametrize('n', range(4))\ndef test_a(n, cluster): pass\n",
        conftest=PROVIDER + spy,
    )
    hollow.run("--k8sha-cluster=east=hollow", "--k8sha-cluster=west=hollow", workers=2)
    first = [path.read_text().splitlines()[0] for path in hollow.pytester.path.glob("gw*.log")]
    assert sorted("east" in name for name in first) == [False, True]


@pytest.mark.parametrize("workers", [0, 2])
def test_none_can_be_made(hollow: Inner, workers: int) -> None:
    """When no cluster comes up it is tried once, and the run ends at once, with one message and one entry a cluster."""
    hollow.write(TESTS.partition("def test_other")[0], conftest=PROVIDER)
    result = hollow.run("--k8sha-cluster=east=hollow,how=fails", workers=workers)
    assert result.ret == 3
    result.assert_outcomes(errors=1, skipped=result.parseoutcomes().get("skipped", 0))
    result.stdout.fnmatch_lines(
        ["cluster east is unavailable: it did not come up", "*no cluster can be used*"]
    )
    assert log(hollow) == ["create east"]
    assert hollow.lines("result") == []
    (line,) = hollow.lines("cluster")
    assert (line["problem"], line["unjudged"]) == (
        "cluster east is unavailable: it did not come up",
        2,
    )
    assert not hollow.lines("run.end")[0]["interrupted"]
    assert hollow.left() == []


def test_a_context_that_does_not_exist_ends_no_run(hollow: Inner) -> None:
    """Its tests say why they cannot be judged, and the other clusters of the fleet are made."""
    (hollow.pytester.path / "config").write_text(
        "{apiVersion: v1, kind: Config, contexts: [{name: here}]}"
    )
    hollow.run(
        "--k8sha-cluster=east=hollow",
        "--k8sha-cluster=gone=context:nope,kubeconfig=config",
        "-k",
        "ordinary",
    )
    assert log(hollow) == ["create east", "delete east"]
    problems = {line["name"]: line["problem"] for line in hollow.lines("cluster")}
    assert "could not be read" in problems["east"]
    assert "unknown kubeconfig context: 'nope'" in problems["gone"]


@pytest.mark.parametrize(
    "args", [["--co"], ["--setup-plan"], ["-k", "other"], ["-k", "nothing_of_that_name"]]
)
def test_nothing_is_made_without_need(hollow: Inner, args: list[str]) -> None:
    """No cluster is made to collect, to plan, or for tests that need none; the same under xdist."""
    hollow.run("--k8sha-cluster=east=hollow", *args)
    assert log(hollow) == []
    hollow.run("--k8sha-cluster=east=hollow", *args, workers=1)
    assert log(hollow) == []
    assert hollow.left() == []


def test_logs_are_kept_of_a_run_that_fails(hollow: Inner) -> None:
    """The ends of the clusters' logs lie beside the report, without secrets, before the clusters go; what cannot be had
    is a note and changes nothing."""
    orders = ("--k8sha-cluster=east=hollow", "--k8sha-cluster=west=hollow,how=mute")
    hollow.run(*orders, "-k", "check")
    text = (hollow.record.parent / "logs" / "east" / "worker" / "node.log").read_text()
    assert text.startswith(("early", "arly", "rly", "ly", "y", " early"))
    assert "late" in text
    assert "hunter2" not in text
    assert len(text) <= 256 * 1024
    notes = [line["text"] for line in hollow.lines("note")]
    assert any("the tails of 1 logs of cluster east are in" in note for note in notes)
    assert any("logs of cluster west could not be saved: nobody answers" in note for note in notes)
    assert log(hollow) == ["create east", "create west", "delete east", "delete west"]


def test_leftover(hollow: Inner) -> None:
    """What cannot be removed is told with the remedy, and kept for `k8sha recover`; the exit code stays."""
    hollow.write(
        TESTS.replace("def test_ordinary(cluster)", "def test_ordinary(fleet, run)"),
        conftest=PROVIDER,
    )
    before = hollow.run("--k8sha-cluster=east=hollow", "-k", "other or ordinary")
    result = hollow.run("--k8sha-cluster=east=hollow,stays=true", "-k", "other or ordinary")
    assert result.ret == before.ret
    result.stdout.fnmatch_lines(
        ["left behind: cluster on east: it would not go; remedy: k8sha recover"]
    )
    assert hollow.lines("teardown")[-1]["problem"] == "it would not go"
    assert len(hollow.left()) == 1


def start(inner: Inner, *args: str, nohup: bool = False) -> tuple[processes.Program, Path]:
    """Pytest as a process of its own, and the file of what it says."""
    output = inner.pytester.path / "output.txt"
    argv = [sys.executable, "-m", "pytest", *LIGHT, "--k8sha-out=out", *args]
    with heeding(signal.SIGHUP, ignored=nohup):
        return processes.start(argv, log=output, cwd=inner.pytester.path, detached=True), output


def assert_ended(inner: Inner) -> None:
    """By an interruption, and in good order."""
    assert log(inner) == ["create east", "delete east"]
    assert inner.lines("run.end")[0]["interrupted"] is True
    assert (inner.pytester.path / "out" / "index.html").exists()
    assert inner.left() == []


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
@pytest.mark.parametrize("workers", [[], ["-n", "1"]])
def test_interrupted(hollow: Inner, number: signal.Signals, workers: list[str]) -> None:
    """Ctrl-C, SIGTERM and the end of the terminal while the fleet is being made: what was made is deleted, the record
    ends, the report is written. The wait shows its progress before that. Further signals of every kind do not cut the
    teardown short, and who presses Ctrl-C again is told what does."""
    program, output = start(hollow, "--k8sha-cluster=east=hollow,how=hangs,clings=true", *workers)
    eventually(
        lambda: "this takes for ever" in output.read_text(), what="progress is shown", timeout=60
    )
    program.signal(number)
    (hollow.pytester.path / "go-on").touch()
    eventually(
        (hollow.pytester.path / "deleting").exists, what="the cluster is being deleted", timeout=60
    )
    program.signal(signal.SIGTERM)
    program.signal(signal.SIGHUP)

    def pressed_again() -> bool:
        # Of several quick signals another thread may get one, and the main one hears of it when it wakes up.
        program.signal(signal.SIGINT)
        return f"`kill -9 {program.pid}`" in output.read_text()

    eventually(pressed_again, what="the way out is told", timeout=60)
    (hollow.pytester.path / "let-go").touch()
    assert program.wait(60) == pytest.ExitCode.INTERRUPTED
    assert_ended(hollow)


def test_a_time_out_while_the_fleet_is_made_loses_no_cluster(hollow: Inner) -> None:
    """pytest-timeout ends the test that asked for the fleet first. The cluster that was being made then is the next
    test's, is made no second time, and is deleted at the end."""
    result = hollow.run(
        "--k8sha-cluster=east=hollow,how=slow", "--timeout=2", "-k", "ordinary or check"
    )
    assert "Timeout" in result.stdout.str()
    assert log(hollow) == ["create east", "delete east"]
    assert hollow.left() == []


HOLDS = """
import pathlib

def test_before(cluster): pass

@pytest.fixture
def fault(run):
    yield
    pathlib.Path("undone").touch()

def test_fault(fault, eventually):
    pathlib.Path("made").touch()  # not in the fixture: one that is interrupted before its end has nothing to take back
    eventually(pathlib.Path("enough").exists, timeout=100)
"""


@pytest.mark.parametrize("workers", [[], ["-n", "1"]])
def test_a_terminal_that_is_closed(hollow: Inner, workers: list[str]) -> None:
    """Every process on it is told, xdist's workers too, and what is written to it fails from then on. The test takes
    back what it made, and the run what is its own."""
    hollow.write(HOLDS, conftest=PROVIDER)
    argv = [
        sys.executable,
        "-m",
        "pytest",
        *LIGHT,
        "--k8sha-out=out",
        "--k8sha-cluster=east=hollow",
        *workers,
    ]
    with heeding(signal.SIGHUP):
        processes.run(
            [sys.executable, "-c", TERMINAL, *argv], timeout=120, cwd=hollow.pytester.path
        )
    assert (hollow.pytester.path / "undone").exists()
    assert_ended(hollow)


KEEPS = """
import os, pathlib, signal

def test_before(cluster): pass

def test_keeps_it(run):
    try:
        os.kill(os.getpid(), signal.SIGTERM)
        pathlib.Path("not-told").touch()
    except KeyboardInterrupt:
        pathlib.Path("told").touch()

def test_next(run): pathlib.Path("next").touch()
"""


def test_an_interruption_that_a_test_keeps(hollow: Inner) -> None:
    """Where the clean-up of a test fails, its error takes the place of the interruption: the run ends all the same,
    since no further signal would be heeded."""
    hollow.write(KEEPS, conftest=PROVIDER)
    program, _ = start(hollow, "--k8sha-cluster=east=hollow")
    assert program.wait(60) == pytest.ExitCode.INTERRUPTED
    assert {path.name for path in hollow.pytester.path.iterdir()} & {
        "told",
        "not-told",
        "next",
    } == {"told"}
    assert_ended(hollow)


def test_a_run_that_outlives_its_terminal(hollow: Inner) -> None:
    """Under `nohup` the end of the terminal interrupts nothing."""
    hollow.write(HOLDS, conftest=PROVIDER)
    program, _ = start(hollow, "--k8sha-cluster=east=hollow", "-k", "fault", nohup=True)
    eventually((hollow.pytester.path / "made").exists, what="the test runs", timeout=60)
    program.signal(signal.SIGHUP)
    (hollow.pytester.path / "enough").touch()
    assert program.wait(60) == 0
    assert hollow.lines("run.end")[0]["interrupted"] is False


def test_quiet(hollow: Inner) -> None:
    """With -qq no progress is shown."""
    result = hollow.run("--k8sha-cluster=east=hollow,how=slow", "-qq")
    result.stdout.no_fnmatch_line("*this takes for ever*")


def test_lazy_default_under_xdist(inner: Inner) -> None:
    """Without any option the workers' need reaches the controller; a run that needs nothing leaves no trace."""
    inner.write("def test_run(run): assert run.id\n")
    result = inner.pytester.runpytest_subprocess(*LIGHT, "-n", "2", "-p", "no:cacheprovider")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*clusters (k8sha)*"])
    assert inner.left() == []
    assert not list(Path(inner.pytester.path).glob("out"))
