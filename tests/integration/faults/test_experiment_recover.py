"""SIGKILL of the driver in the middle of an experiment on a kept cluster: `k8sha recover` takes everything back."""

from __future__ import annotations

import os
import random
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.disruptions.rollouts import STAMP
from pytest_k8sha.clusters.cleanup import recover
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import lock, out_of_service
from pytest_k8sha.experiments.faults.engines.control_plane import steady
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.experiments.undo_handlers import WAYS

if TYPE_CHECKING:
    from tests.integration.helpers.local_clusters import Made

MOMENTS = int(os.environ.get("K8SHA_EXPERIMENT_MOMENTS", "0"))
"""Further moments, chosen at random from a whole experiment; the five in each run are those that matter most."""

HEAD = """
import sys
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.settings import Settings

settings = Settings.from_environment()
state = ClusterState.load(settings.fleets / "three")
folder = RunFolder.create(settings)
cluster = Cluster(state, Registry().get("local"), run=folder.run, private=folder.private, journal=folder.journal)
"""

MEMBERS = f"""{HEAD}
wanted = experiment_spec(
    "killed", sys.argv[1], members=eval(sys.argv[2]), blastRadius="100%", accept=["quorum", "outage"],
    hold="300s", **eval(sys.argv[3])
)
def tell(phase):
    print(phase.name, "began" if phase.ended is None else "ended", flush=True)
Experiment(cluster, wanted, engine_for(cluster, wanted), on_phase=tell).run()
"""

CASES = [
    ("kill", {"component": "kube-apiserver"}, {}, "inject began"),
    ("kill", {"component": "kube-apiserver"}, {}, "prove ended"),
    ("freeze", {"component": "etcd", "count": 2}, {}, "prove ended"),
    ("cut", {"component": "etcd", "which": "leader"}, {}, "prove ended"),
    ("delay", {"component": "etcd"}, {"latency": "20ms"}, "hold began"),
]
"""What is done to what, and the moment of the kill: all API servers, the quorum, the links."""

WORKLOADS = f"""{HEAD}
import signal
from dataclasses import asdict
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.writes import marker_files
from pytest_k8sha.experiments.faults import out_of_service
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import StateRecorder
from pytest_k8sha.checks.availability.disruptions.rolling_update import RolloutManager
from pytest_k8sha.clusters.cleanup.undo_names import MARK
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.models.workloads.model import Workload

node, space = sys.argv[1:]
web = Workload(cluster.resource("apps/v1", "Deployment").get("web", space))
place = marker_files.DataFolder(space, "app=nobody", "web", "/data", "a claim")
mark = {{"of": MARK, "place": asdict(place), "word": "k8sha-mark"}}
drain = experiment_spec(
    "killed", "drain", nodes={{"names": [node]}}, blastRadius="100%", accept=["outage"]
)
with StateRecorder(cluster) as film, RolloutManager(cluster, [web], seconds=300) as updates:
    updates.restart(film)
    with Experiment(cluster, drain, NodesEngine(cluster, partly=True), within=updates._lock).running():
        with out_of_service.tainted(cluster, node):
            undo.begin(cluster, "the data of web", undo_spec=mark)
            print("all made", flush=True)
            signal.pause()
"""
"""What trials of nodes and workloads do, all at once: a new template, a drain, a node that is declared lost, a mark."""


@pytest.fixture
def settings(three_members: Made, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
    """A state folder of its own, in which the shared cluster is a kept one."""
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    found = Settings.from_environment()
    found.fleets.mkdir(parents=True)
    (found.fleets / "three").symlink_to(three_members.place)
    return found


def start(settings: Settings, log: Path, code: str, *args: str) -> processes.Program:
    words = [sys.executable, "-c", code, *args]
    return processes.start(
        words, log=log, env={**os.environ, "K8SHA_STATE": str(settings.state)}, detached=True
    )


def killed(driver: processes.Program, log: Path, moment: str) -> None:
    """Kills the driver when it has said that it is so far."""
    try:
        assert eventually(
            lambda: driver.code is not None or moment in log.read_text(),
            what=moment,
            timeout=180,
            interval=0.05,
        )
        assert driver.code is None, log.read_text()
    finally:
        driver.signal(9)
        driver.wait(10)


def recovered(settings: Settings, made: Made, tmp_path: Path) -> list[str]:
    """One `recover` takes back everything that the killed driver left, and a second one finds nothing. Returns what was
    taken back."""
    [result] = recover.recover(settings, Registry(), lambda _: None, ways=WAYS)
    assert result.remains == [], result
    control = Control(made.place)
    # A program that missed its API server for long ends by itself, and is started again.
    eventually(
        lambda: {one["state"] for one in control.order("status")["programs"]},
        what="every program runs",
        timeout=60,
        accept={"running"}.__eq__,
    )
    assert control.order("status")["links"] == []
    assert recover.recover(settings, Registry(), lambda _: None) == []
    cluster = Cluster(
        made.state, made.provider, run=Run("r-look", "test", 9_999_999_999), private=tmp_path
    )
    assert (
        cluster.resource("coordination.k8s.io/v1", "Lease").find(lock.NAME, lock.NAMESPACE) is None
    )
    eventually(
        lambda: steady(cluster),
        what="all is well",
        timeout=60,
        accept=lambda seen: seen.holds is True,
    )
    return result.removed


@pytest.mark.parametrize(
    "case", CASES, ids=lambda case: f"{case[0]}-{case[1]['component']}-{case[3].replace(' ', '-')}"
)
def test_a_killed_driver_leaves_nothing(
    settings: Settings,
    three_members: Made,
    tmp_path: Path,
    case: tuple[str, dict[str, object], dict[str, str], str],
) -> None:
    """Also when the API servers or the quorum were what the fault took: all run again, every link is open, the lock is
    gone."""
    log = tmp_path / "driver.log"
    killed(start(settings, log, MEMBERS, case[0], repr(case[1]), repr(case[2])), log, case[3])
    recovered(settings, three_members, tmp_path)


def test_a_driver_killed_in_a_trial_of_workloads_leaves_nothing(
    settings: Settings, three_members: Made, tmp_path: Path
) -> None:
    """The node takes pods and is not said to be lost, the workload has its own template, and its data bear no mark. (No
    pod runs here that could: it is the way to them that is tried.)"""
    made, log = three_members, tmp_path / "driver.log"
    cluster = Cluster(
        made.state, made.provider, run=Run("r-look", "test", 9_999_999_999), private=tmp_path
    )
    space = cluster.create_namespace("kept")
    canary.placed(cluster, space, "web")
    [node] = [one["metadata"]["name"] for one in cluster.resource("v1", "Node").list()]
    killed(start(settings, log, WORKLOADS, node, space), log, "all made")

    def hurt() -> list[bool]:
        spec = cluster.resource("v1", "Node").get(node)["spec"]
        notes = cluster.resource("apps/v1", "Deployment").get("web", space)["spec"]["template"][
            "metadata"
        ]
        lost = any(taint["key"] == out_of_service.KEY for taint in spec.get("taints") or [])
        return [bool(spec.get("unschedulable")), lost, STAMP in (notes.get("annotations") or {})]

    assert hurt() == [True, True, True]
    removed = recovered(settings, made, tmp_path)
    assert hurt() == [False, False, False]
    undone = [
        f"fault on {on} of cluster three"
        for on in (
            f"Node {node}",
            f"taint {out_of_service.KEY} of node {node}",
            f"Deployment {space}/web",
            "the data of web",
        )
    ]
    assert set(undone) <= set(removed)
    cluster.delete_namespace(space, wait=False)


@pytest.mark.skipif(not MOMENTS, reason="K8SHA_EXPERIMENT_MOMENTS is not set")
def test_a_driver_killed_at_any_moment(
    settings: Settings, three_members: Made, tmp_path: Path
) -> None:
    """As above, at moments that nobody chose."""
    chance = random.Random(20)  # noqa: S311 - moments, not secrets
    for number in range(MOMENTS):
        log = tmp_path / f"driver-{number}.log"
        action, members, more, _ = CASES[number % len(CASES)]
        driver = start(settings, log, MEMBERS, action, repr(members), repr(more))
        driver.wait(chance.uniform(0.0, 15.0))
        driver.signal(9)
        driver.wait(10)
        if list(settings.runs.glob("*")):
            recovered(settings, three_members, tmp_path)
