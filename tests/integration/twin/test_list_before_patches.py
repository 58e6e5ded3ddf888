"""`k8sha check` prints its list before it rehearses the patches, and does all of that on one control plane."""

from __future__ import annotations

import os
import signal

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.providers.local.commands import APISERVER, KWOK
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.problems import problems
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home, kill
from tests.integration.whatif.helpers import source_objects as objects

FIRST_ENTRY = "\n 1. "
SKIP = "--skip=AVL-API,AVL-CRT,TEN-ACC,TEN-ESC"


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    """Returns the option for a cluster whose only budget blocks every drain."""
    owner = Home(tmp_path_factory.mktemp("source"))
    try:
        done = owner.run("up", "--cluster", "source=local,nodes=2,zones=2")
        assert done.code == 0, done.stderr

        cluster = owner.kept("source", Impact.DISRUPT)
        pod = {"containers": [objects.container("api", "100m")]}
        cluster.apply(
            [
                objects.manifest("v1", "Namespace", "shop"),
                objects.workload("Deployment", "shop/api", pod, replicas=3),
                objects.budget("shop/api", minAvailable=3),
            ]
        )
        yield f"--cluster=prod=context,kubeconfig={cluster.state.kubeconfig}"
    finally:
        owner.run("down", "--all")


@pytest.fixture
def home(tmp_path):
    return Home(tmp_path)


@pytest.fixture
def check(home, source):
    """A command that has printed its list."""
    program = home.start("check", source, SKIP)
    try:
        await_(lambda: FIRST_ENTRY in home.log.read_text() or program.code is not None)
        assert program.code is None, home.log.read_text()
        yield program
    finally:
        program.end(COMMAND_TIMEOUT)


def await_(condition):
    return eventually(condition, timeout=COMMAND_TIMEOUT, interval=0.1, growth=1)


def running(home, program):
    return {line for line in home.processes() if program in line.split()[1]}


def recorded(home):
    return reports.load([home.work / "k8sha-out" / "record.jsonl"])


def test_the_patches_follow_the_list_on_the_same_control_plane(home, check):
    early_output = home.log.read_text()
    assert not recorded(home).patches
    assert "kubectl" not in early_output
    for_scenarios = running(home, APISERVER)

    # Only the copy for the patches simulates kubelets.
    await_(lambda: running(home, KWOK))
    assert len(for_scenarios) == 1
    assert running(home, APISERVER) == for_scenarios

    assert check.wait(COMMAND_TIMEOUT) == 1
    output = home.log.read_text()
    assert (output.count(FIRST_ENTRY), output.count("index.html")) == (1, 1)
    assert Verdict.PASSED in {patch.verdict for patch in recorded(home).patches.values()}


def test_ctrl_c_after_the_list_leaves_a_complete_record_and_no_process(home, check):
    await_(lambda: running(home, KWOK))

    os.killpg(check.pid, signal.SIGINT)

    assert check.wait(COMMAND_TIMEOUT) == 130
    model = recorded(home)
    assert model.verified
    assert (model.crashed, model.interrupted) == (False, False)
    assert {patch.verdict for patch in model.patches.values()} == {Verdict.NOT_EVALUATED}
    assert home.log.read_text().count(FIRST_ENTRY) == 1
    assert home.processes() == []
    assert list((home.state / "runs").iterdir()) == []


def test_recover_removes_the_copy_of_a_command_that_was_killed_after_the_list(home, check):
    kill(check, group=True)

    assert home.run("recover").code == 0
    await_(lambda: not home.processes())
    assert list((home.state / "runs").iterdir()) == []


def test_each_of_several_clusters_gets_its_patches_rehearsed_after_one_list(home, source):
    """With xdist and two cores, workers run the checks, and the controller rehearses the patches."""
    done = home.run("check", source, source.replace("=prod=", "=stage="), SKIP)

    assert done.code == 1, done.stderr
    assert done.stdout.count(FIRST_ENTRY) == 1
    rehearsed = [p for p in problems(recorded(home)) if p.rehearsal.verdict is Verdict.PASSED]
    assert {problem.cluster for problem in rehearsed} == {"prod", "stage"}
    assert home.processes() == []
