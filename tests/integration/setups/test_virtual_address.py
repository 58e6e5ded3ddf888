"""The trial of the API's virtual address, against the real HAProxy and Keepalived."""

from __future__ import annotations

import os
import shutil
import signal
from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.control_plane.virtual_address import BalancerHosts
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.api_balancers import BalancerPlan
from pytest_k8sha.results import load
from pytest_k8sha.systems import keepalived
from tests import detection
from tests.integration.helpers import balancer_rig
from tests.integration.helpers.commands import COMMAND, Home
from tests.third_party import program

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from pytest_k8sha.results.model import Result
    from tests.conftest import KeptCluster
    from tests.integration.helpers.balancer_rig import Hosts

FIXTURES = keepalived.SYSTEM.fixtures
MUTANTS = mutants.load([FIXTURES / "mutants" / "virtual-address"])


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    program("keepalived")  # before a cluster is started
    local: KeptCluster = request.getfixturevalue("local_cluster")
    return Cluster(
        local.state,
        LocalProvider(),
        run=Run("r-vip", "test", 2**31),
        private=tmp_path_factory.mktemp("vip"),
    )


@pytest.fixture(scope="module")
def hosts(cluster: Cluster) -> Iterator[Hosts]:
    with balancer_rig.network(int(cluster.client.server.rpartition(":")[2])) as rig:
        yield rig


@pytest.fixture
def folder(cluster: Cluster, hosts: Hosts, tmp_path: Path) -> Path:
    """Has the configuration of the hosts, a fleet file and a federation plan."""
    shutil.copytree(FIXTURES / "hosts", tmp_path, dirs_exist_ok=True, copy_function=shutil.copyfile)
    east = {
        "provider": "context",
        "kubeconfig": str(cluster.state.kubeconfig),
        "ceiling": "disrupt",
    }
    (tmp_path / "fleet.yaml").write_text(
        yaml.safe_dump({"clusters": {"east": east | {"uid": cluster.capabilities.uid}}})
    )
    (tmp_path / "plan.yaml").write_text(
        yaml.safe_dump({"balancers": {"east": hosts.plan(tmp_path)}})
    )
    return tmp_path


def arguments(folder: Path, *checks: str) -> list[str]:
    options = ["--impact", "disrupt", "--fleet", f"{folder}/fleet.yaml", "--out", f"{folder}/out"]
    return ["run", *checks, *options, "--", f"--k8sha-federation={folder}/plan.yaml"]


def run(folder: Path, *checks: str) -> dict[str, Result]:
    done, record = (
        Home(folder / "user").run(*arguments(folder, *checks)),
        folder / "out" / "record.jsonl",
    )
    assert record.exists(), done.stdout + done.stderr
    results = {result.name: result for result in load([record]).results}
    for check, result in results.items():
        print(  # noqa: T201
            check,
            result.verdict,
            *(f"| {finding.subject}: {finding.seen}" for finding in result.findings),
        )
        print(check, *(f"| {measure}" for measure in result.measures))  # noqa: T201
    return results


def stopped_proxies(hosts: Hosts, folder: Path) -> tuple[str, ...]:
    return BalancerHosts(BalancerPlan(**hosts.plan(folder))).read().stopped


def await_holders(hosts: Hosts, *expected: str) -> None:
    eventually(
        hosts.holders,
        accept=lambda names: names == [*expected],
        what=f"{expected} hold the address",
        timeout=60,
    )


def test_the_address_moves_and_returns(hosts: Hosts, folder: Path) -> None:
    with hosts.running(folder):
        await_holders(hosts, "lb1")
        results = run(folder, "AVL-VIP-001", "AVL-VIP-002")
        assert [
            (str(result.verdict), result.reason)
            for result in results.values()
            if result.verdict != "passed"
        ] == []
        assert (len(results), stopped_proxies(hosts, folder)) == (2, ())
        (outage,) = [
            m for m in results["AVL-VIP-002"].measures if m.name.endswith("proxy was stopped")
        ]
        assert outage.hi > 1, "two failed scripts, one second apart, come before the move"


@pytest.mark.parametrize("name", MUTANTS)
def test_the_mutant_fails(hosts: Hosts, folder: Path, name: str) -> None:
    mutant = MUTANTS[name]
    for edit in mutant.spoil:
        edit.apply(folder)
    with hosts.running(folder):
        await_holders(hosts, *(["lb1", "lb2"] if "AVL-VIP-001" in mutant.checks else ["lb1"]))
        results = run(folder, *mutant.checks)
        assert stopped_proxies(hosts, folder) == ()
    detection.assert_detected(mutant, results)


def test_recover_starts_the_proxy_that_a_killed_run_stopped(hosts: Hosts, folder: Path) -> None:
    home = Home(folder / "user")
    with hosts.running(folder):
        await_holders(hosts, "lb1")
        command = [*COMMAND, *arguments(folder, "AVL-VIP-002")]
        process = processes.start(command, log=folder / "run.log", env=home.env, detached=True)
        try:
            eventually(
                lambda: stopped_proxies(hosts, folder),
                what="the trial stops a proxy",
                timeout=180,
                growth=1.0,
            )
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait(30)
        assert stopped_proxies(hosts, folder) == ("lb1",)
        done = home.run("recover")
        assert (done.code, stopped_proxies(hosts, folder)) == (0, ()), done.stdout + done.stderr
