"""SIGKILL of the driver amid experiments on a real Chaos Mesh, and of the controller too: `k8sha recover` leaves
nothing."""

from __future__ import annotations

import json
import os
import random
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.cleanup import recover
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import lock
from pytest_k8sha.experiments.faults.chaos_mesh.recovery_steps import CONTROLLER_TIMEOUT as AWAY
from pytest_k8sha.experiments.undo_handlers import WAYS
from tests.kind.chaos_mesh import mesh_rig
from tests.kind.chaos_mesh.mesh_rig import Stage, chaos
from tests.kind.kind_clusters import ROOT

MOMENTS = int(os.environ.get("K8SHA_MESH_MOMENTS", "1"))
"""Moments chosen at random, on top of those that matter most. Fifty take a quarter of an hour on a quiet machine."""

WITHIN = float(os.environ.get("K8SHA_MESH_SECONDS", "inf"))
"""No further moment is begun after so many seconds."""

PROMISED = 30.0
"""Seconds that `k8sha recover` takes at most after SIGKILL of the driver. Where the controller was killed as well, the
next one is waited for on top of that."""

LONGEST = 14.0
"""Seconds that the longest of the three experiments lasts."""

DRIVER = """
import json, sys
from pathlib import Path
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.settings import Settings
from tests.kind.chaos_mesh import mesh_rig

print("ready", flush=True)
eventually(Path(sys.argv[3]).exists, what="the word to begin", timeout=600, interval=0.05, growth=1)
settings, registry = Settings.from_environment(), Registry()
folder = RunFolder.create(settings)
ClusterProvisioner(settings, registry, print).provide(folder, from_options([sys.argv[1]], registry), reuse=False)
cluster = Fleet.open(folder, registry)["mesh"]
for manifest in json.loads(sys.argv[2]):
    def tell(phase):
        print(manifest["metadata"]["name"], phase.name, "began" if phase.ended is None else "ended", flush=True)
    try:
        mesh_rig.experiment(cluster, manifest, settings.state / "experiments", on_phase=tell).run()
    except K8shaError as error:
        print(error, flush=True)
print("over", flush=True)
"""


@pytest.fixture
def settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    return Settings.from_environment()


def three(space: str, app: str = "web") -> list[dict[str, Any]]:
    """One that is felt, one that fails pods, and one that no machine here can inject, or that is late at least."""
    terms = {"accept": "[foreign]", "hold": "1s", "proveWithin": "4s"}
    cut = chaos(
        "NetworkChaos", space, app, {"action": "partition"}, **{**terms, "proveWithin": "20s"}
    )
    fail = chaos(
        "PodChaos", space, app, {"action": "pod-failure"}, **{**terms, "proveWithin": "20s"}
    )
    late = chaos(
        "NetworkChaos", space, app, {"action": "delay", "delay": {"latency": "300ms"}}, **terms
    )
    for name, manifest in (("cut", cut), ("fail", fail), ("late", late)):
        manifest["metadata"]["name"] = name
    return [cut, fail, late]


@dataclass
class Driver:
    """A run of these experiments in a program of its own. It begins when it is told to."""

    program: processes.Program
    log: Path
    word: Path

    @classmethod
    def start(
        cls, settings: Settings, stage: Stage, log: Path, meant: list[dict[str, Any]]
    ) -> Driver:
        word = log.with_suffix(".begin")
        words = [sys.executable, "-c", DRIVER, stage.ground.order, json.dumps(meant), word]
        env = {**os.environ, "K8SHA_STATE": str(settings.state)}
        return cls(
            processes.start(words, log=log, env=env, cwd=ROOT, detached=True, die_with_parent=True),
            log,
            word,
        )

    def begin(self) -> None:
        """Returns when it begins: what it needs to start by itself is not part of the run."""
        eventually(
            lambda: "ready" in self.log.read_text(),
            what="the driver has started",
            timeout=120,
            interval=0.05,
        )
        self.word.touch()

    def kill(self) -> str:
        """SIGKILL; returns what it has said."""
        self.program.signal(9)
        self.program.wait(10)
        return self.log.read_text()


def recovered(
    settings: Settings, stage: Stage, said: str, *, within: float = PROMISED
) -> tuple[float, str]:
    """One `recover` takes back everything, in time, and a second one finds nothing; the seconds that it took, and with
    what."""
    timer, words = clock.Deadline(0), list[str]()
    results = recover.recover(settings, Registry(), words.append, ways=WAYS)
    took, message = timer.spent, "; ".join(words)
    assert [result.remains for result in results if result.remains] == [], f"{said}\n{message}"
    assert recover.recover(settings, Registry(), lambda _: None, ways=WAYS) == []
    assert (
        stage.cluster.resource("coordination.k8s.io/v1", "Lease").find(lock.NAME, lock.NAMESPACE)
        is None
    )
    stage.nothing_is_left()
    stage.pods_are_their_own()
    assert took <= within, f"{said}\n{message}"
    return took, message


@pytest.mark.parametrize(
    ("moment", "controller"),
    [("cut prove ended", False), ("fail prove ended", True), ("late inject ended", False)],
)
def test_a_killed_driver_leaves_nothing(
    stage: Stage,
    settings: Settings,
    tmp_path: Path,
    moment: str,
    controller: bool,
    record_property: Any,
) -> None:
    """While a partition holds, while pods fail and the controller is killed as well, and while an experiment hangs:
    neither an object, nor a finalizer, nor a rule, a queue or a stopped process in the nodes, nor an image on a pod,
    nor the lock stays."""
    stage.fresh()
    meant = [
        one for one in three(stage.space) if one["metadata"]["name"] == moment.partition(" ")[0]
    ]
    driver = Driver.start(settings, stage, tmp_path / "driver.log", meant)
    driver.begin()
    try:
        eventually(
            lambda: driver.program.code is not None or moment in driver.log.read_text(),
            what=moment,
            timeout=180,
            interval=0.05,
        )
        assert driver.program.code is None, driver.log.read_text()
    finally:
        said = driver.kill()
    assert mesh_rig.objects(stage.cluster, stage.space)
    if controller:
        stage.kill_controller()
    took, message = recovered(settings, stage, said, within=PROMISED + AWAY * controller)
    record_property("seconds to recover", took)
    sys.stderr.write(f"recovered in {took:.1f} s: {message}\n")


def test_recover_ends_the_partition_of_a_killed_run(
    stage: Stage, settings: Settings, tmp_path: Path
) -> None:
    """The action ``partition`` of a K8shaExperiment is journalled like a manifest."""
    name, address = (
        stage.pods("one")[0]["metadata"]["name"],
        f"{stage.pods('web')[0]['status']['podIP']}:8080",
    )

    def connects() -> bool:
        command = ["agnhost", "connect", address, "--timeout=2s"]
        return execute(stage.cluster.client, name, stage.space, command, container="web").code == 0

    driver = Driver.start(
        settings, stage, tmp_path / "driver.log", [mesh_rig.partition(stage.space, hold="5m")]
    )
    driver.begin()
    try:
        eventually(
            lambda: "hold began" in driver.log.read_text(),
            what="the partition is verified",
            timeout=180,
        )
    finally:
        output = driver.kill()
    assert not connects(), output
    seconds, steps = recovered(settings, stage, output)
    assert connects()
    print(f"partition recovered in {seconds:.1f} s: {steps}")  # noqa: T201


def test_a_driver_killed_at_any_moment(stage: Stage, settings: Settings, tmp_path: Path) -> None:
    """As above, at moments that nobody chose, of runs of all three. The first of them is chosen by chance as well, so
    that no moment is far from the beginning; and while one workload is made anew, another one is hit."""
    chance = random.Random(int(os.environ.get("K8SHA_MESH_SEED", "20")))  # noqa: S311 - moments, not secrets
    apps = ["web"] if MOMENTS == 1 else ["web", "more"]
    if len(apps) > 1:
        stage.cluster.apply(mesh_rig.web(stage.ground.images, "more"), stage.space)

    def prepared(number: int) -> Driver:
        found = three(stage.space, apps[number % len(apps)])
        first = chance.randrange(len(found))
        return Driver.start(
            settings, stage, tmp_path / f"driver-{number}.log", found[first:] + found[:first]
        )

    took, following, whole = list[float](), prepared(0), clock.Deadline(WITHIN)
    for number in range(MOMENTS):
        if whole.passed:
            following.kill()
            break
        driver, timer = following, clock.Deadline(0)
        stage.fresh(apps[number % len(apps)])
        waited = timer.spent
        driver.begin()
        driver.program.wait(chance.uniform(0.0, LONGEST))
        said = driver.kill()
        if number + 1 < MOMENTS:
            following = prepared(number + 1)
        seconds, message = recovered(settings, stage, said)
        stage.renew()
        took.append(seconds)
        last = [line for line in said.splitlines() if line.endswith(("began", "ended"))][-1:]
        sys.stderr.write(
            f"moment {number}: killed after {last}, recovered in {seconds:.1f} s: {message} "
            f"({waited:.1f} s for fresh pods, {timer.spent:.1f} s in all)\n"
        )
    sys.stderr.write(f"{len(took)} moments: recovered in {min(took):.1f} to {max(took):.1f} s\n")
