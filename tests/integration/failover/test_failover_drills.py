"""A failover between two real clusters: every check passes on the example and fails on each mutant; what a killed run
broke is mended, and what cannot be meant is refused."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.identity import DuplicateCluster
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.errors import ImpactRefused, ProgramUnavailable
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.disaster_recovery.backup import reliability
from pytest_k8sha.disaster_recovery.failover.mechanisms.base import MechanismFailed, SwitchRefused
from pytest_k8sha.disaster_recovery.failover.mechanisms.factory import ObjectPatch
from pytest_k8sha.disaster_recovery.failover.plan import Patched
from pytest_k8sha.disaster_recovery.failover.scenarios.environment import DrillEnvironment
from pytest_k8sha.rules import mutants
from pytest_k8sha.rules.catalogue import Catalogue
from pytest_k8sha.suites.undo_handlers import WAYS
from pytest_k8sha.systems.haproxy import proxy as haproxy
from pytest_k8sha.systems.haproxy.example.environment import ExampleEnvironment
from pytest_k8sha.systems.haproxy.example.service import BOOK
from tests import detection
from tests.integration.helpers import alerting
from tests.mutants.proofs import marked
from tests.plain_shop import plain_shop

ROOT = Path(__file__).parents[3]
SUITE = ROOT / "suites" / "failover" / "test_failover.py"
CHECKS = Catalogue.of([SUITE])
MUTANTS = {
    m.name: m for m in mutants.load([ROOT / "fixtures" / "mutants" / "failover-drills"]).values()
}
BROKEN = "tests.integration.helpers.failover_services"
SMALL = "nodes=0,leader-elect=false"
ORDERS = [f"{name}=local,{SMALL}" for name in ("east", "west")]
LIGHT = {"service": {"rate": 5}}
"""Half of the usual requests: each write of the example is a ConfigMap in both clusters."""
TIMEOUT = 900.0
ALERT_CHECKS = ("FLT-ALR-001", "FLT-ALR-002")
LOSSES = {"FLT-LOS-001", "FLT-LOS-002", "FLT-LOS-003", "FLT-PTH-001", "FLT-PTH-002"}
"""The checks that measure a recovery time."""

try:
    haproxy.program()
    MISSING = ""
except ProgramUnavailable as error:
    MISSING = str(error)

pytestmark = pytest.mark.skipif(bool(MISSING), reason=MISSING)


@dataclass
class Pair:
    """Two kept clusters, and runs on them as a user starts them."""

    settings: Settings
    clusters: dict[str, Cluster]
    folder: Path
    monitoring: Path
    """The folder of Prometheus, unless ``untold`` says why there is none."""
    untold: str = ""
    done: dict[str, dict[str, Any]] = field(default_factory=dict)

    @property
    def env(self) -> dict[str, str]:
        return {**os.environ, "K8SHA_STATE": str(self.settings.state), "PYTHONPATH": str(ROOT)}

    def argv(self, plan: Path, record: Path, checks: list[str]) -> list[str]:
        argv = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q", "--tb=short"]
        argv += [f"--k8sha-cluster={order}" for order in ORDERS]
        return [
            *argv,
            f"--k8sha-failover={plan}",
            f"--k8sha-record={record}",
            *[CHECKS.nodes[c] for c in checks],
        ]

    @contextmanager
    def alerting_plan(self, name: str, *, heard: bool = True) -> Iterator[list[dict[str, Any]]]:
        """Patches of a plan: who tells of a loss, if anybody can. Alerts that never end are not another world's."""
        if self.untold:
            yield []
            return
        folder = self.folder / f"{name}-alerts"
        east, state = self.clusters["east"], self.settings.state
        with alerting.watching(self.monitoring, east, folder, state, heard=heard) as alerts:
            yield [{"alerts": alerts}]

    def judged(self, plan: Path, name: str, checks: list[str]) -> dict[str, Any]:
        """The results by check."""
        record = self.folder / f"{name}.jsonl"
        done = processes.run(
            self.argv(plan, record, checks), env=self.env, cwd=ROOT, timeout=TIMEOUT, check=False
        )
        lines = hash_chain.read(record).lines if record.exists() else []
        results = {
            line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"
        }
        for check in checks:
            assert check in results, done.stdout + done.stderr
        return results

    def together(self, word: str) -> dict[str, Any]:
        """What the checks of a group of mutants came to: one world has them all, each for its own checks."""
        if word not in self.done:
            group = [mutant for mutant in MUTANTS.values() if mutant.together == word]
            gate, run_plan = (
                [mutant.plan.get(part, {}) for mutant in group] for part in ("gate", "told")
            )
            words = tuple(mutant.base for mutant in group if mutant.base != "good")
            folder = self.folder / word
            with ExitStack() as stack:
                if any("alerts" in patch for patch in run_plan):
                    run_plan = (
                        stack.enter_context(self.alerting_plan(word, heard=word != "unheard"))
                        + run_plan
                    )
                    run_plan = [
                        patch for patch in run_plan if not (self.untold and "alerts" in patch)
                    ]
                world = stack.enter_context(
                    ExampleEnvironment(
                        self.clusters,
                        folder,
                        gate=gate,
                        plan_patches=[LIGHT, *run_plan],
                        service=BROKEN,
                        service_args=words,
                    )
                )
                checks = sorted({check for mutant in group for check in mutant.checks})
                self.done[word] = self.judged(world.plan, word, checks)
        return self.done[word]


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    folder = tmp_path_factory.mktemp("pair")
    settings, registry = replace(Settings.from_environment(), state=folder / "state"), Registry()
    keeper = ClusterProvisioner(settings, registry, lambda _: None)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_STATE", str(settings.state))
        run, spec = RunFolder.create(settings), from_options(ORDERS, registry)

        def keep(name: str) -> ClusterState:
            """As `k8sha up`, but the cluster ends with this process, however that ends."""
            place, order = settings.fleets / name, spec.clusters[name]
            place.mkdir(mode=0o700, parents=True)
            journal = Journal(place / "journal.jsonl", run=f"up-{name}", label="k8sha-up")
            return keeper._make(
                name, order, order.provider_options(registry), place, journal, run.owner
            )

        with ThreadPoolExecutor(2) as pool:
            states = dict(zip(spec.clusters, pool.map(keep, spec.clusters), strict=True))
        clusters = {
            name: Cluster(
                state, registry.get("local"), run=run.run, private=run.private, journal=run.journal
            )
            for name, state in states.items()
        }
        yield Pair(settings, clusters, folder, *alerting.programs())
        run.close(clean=True)
        for name in states:
            keeper.drop(name)


@pytest.fixture
def world(pair: Pair, tmp_path: Path) -> Iterator[ExampleEnvironment]:
    """The example as it should be. It ends with its test, so that it does not load the machine beside the mutants."""
    with ExampleEnvironment(pair.clusters, tmp_path, plan_patches=[LIGHT]) as example:
        yield example


@pytest.mark.proof
def test_every_check_passes_on_the_example(pair: Pair) -> None:
    """All of them in one run, one disaster after the other. Each recovery is recorded by its parts as well, and they
    come to the time that users felt."""
    with (
        pair.alerting_plan("good") as alerts,
        ExampleEnvironment(
            pair.clusters, pair.folder / "good", plan_patches=[LIGHT, *alerts]
        ) as world,
    ):
        results = pair.judged(world.plan, "good", list(CHECKS.checks))
    wrong = {
        check: (r["verdict"], r["reason"])
        for check, r in results.items()
        if r["verdict"] != "passed"
    }
    untold = {check for check in wrong if pair.untold and check in ALERT_CHECKS}
    assert set(wrong) == untold, wrong
    recovered = {one.check: one for one in reliability.recoveries([pair.folder / "good.jsonl"])}
    assert set(recovered) == LOSSES
    for check, one in recovered.items():
        assert one.rta, (
            check,
            [f for f in results[check]["findings"] if f["verdict"] == "not evaluated"],
        )
        parts = one.rta.detect + one.rta.decide + one.rta.recover
        assert max(parts.lo, one.took.lo) <= min(parts.hi, one.took.hi), (check, one)
    if pair.untold:
        pytest.skip(f"all passed, but {', '.join(ALERT_CHECKS)} were not run, since {pair.untold}")


def test_what_a_killed_run_broke_is_mended(pair: Pair, world: ExampleEnvironment) -> None:
    """SIGKILL while a whole cluster is lost, and users are on the other one: `k8sha recover` starts its control plane,
    gives the service and its users back as the plan says, and removes what the run wrote."""
    cluster, log = pair.clusters["east"], pair.folder / "killed.log"
    stage = DrillEnvironment.open(pair.clusters, world.plan, pair.folder)
    before = _records(pair)
    argv = pair.argv(world.plan, pair.folder / "killed.jsonl", ["FLT-LOS-001"])
    run = processes.start(argv, log=log, env=pair.env, cwd=ROOT, detached=True)
    try:
        eventually(
            lambda: run.code is not None or stage.mechanism.status().active == "west",
            what="the other cluster has taken over",
            timeout=120,
            interval=0.05,
        )
        assert run.code is None, log.read_text()
        assert cluster.faults.running("kube-apiserver") == ()
    finally:
        os.killpg(run.pid, signal.SIGKILL)
        run.wait(10)
    done = recover(pair.settings, Registry(), lambda _: None, ways=WAYS)
    assert [text for one in done for text in one.remains] == []
    assert cluster.faults.running("kube-apiserver") == (0,)
    shows = stage.plan.members["east"].workload
    assert shows
    assert http_request.ask("GET", shows.shows, timeout=10).status == 200
    assert stage.mechanism.status().active == "east"
    eventually(
        lambda: _records(pair),
        what="no record remains",
        timeout=30,
        accept=lambda found: found == before,
    )


def _records(pair: Pair) -> dict[str, set[str]]:
    """The books of the example, by the cluster that has something of them."""
    return {
        name: {
            item["metadata"]["labels"][BOOK]
            for item in cluster.resource("v1", "ConfigMap").list(labels=BOOK)
        }
        for name, cluster in pair.clusters.items()
    }


def test_one_cluster_under_two_names_is_refused(pair: Pair, tmp_path: Path) -> None:
    """Nothing fails over from a cluster to itself, and nothing is tried."""
    east = pair.clusters["east"]
    with (
        plain_shop(tmp_path) as shop,
        pytest.raises(DuplicateCluster, match="west is the same cluster as east"),
    ):
        DrillEnvironment.open({"east": east, "west": east}, shop.plan(), pair.folder)


def test_a_plain_web_service_fails_over(pair: Pair, tmp_path: Path) -> None:
    """Reads prove the recovery and the switch, checks of data are not evaluated, and nothing is left behind."""
    expected = dict.fromkeys(("FLT-LOS-003", "FLT-SWI-002"), "passed")
    expected |= dict.fromkeys(("FLT-DAT-001", "FLT-DAT-002", "FLT-FNC-001"), "not evaluated")
    with plain_shop(tmp_path) as shop:
        results = pair.judged(
            shop.plan({"rto": "1m", "pause": "5s"}, rate=20), "plain", list(expected)
        )
    assert {check: result["verdict"] for check, result in results.items()} == expected, results
    assert all("a PUT returned 501" in result["reason"] for result in results.values())
    assert {"RTO", "RTA detect"} <= results["FLT-LOS-003"]["measures"].keys()
    assert (shop.methods["PUT"], shop.methods["DELETE"], shop.active) == (1, 0, "east")


def test_an_object_names_the_active_member(pair: Pair) -> None:
    """A controller's field is patched and read back. What the API refuses is refused, what is above the ceiling is not
    sent."""
    cluster = pair.clusters["east"]
    space = cluster.create_namespace("k8sha-controller")
    cluster.resource("v1", "ConfigMap").create(
        {"metadata": {"name": "site"}, "data": {"active": "eu"}}, space
    )
    keys = Patched(
        cluster="east",
        api_version="v1",
        kind="ConfigMap",
        name="site",
        namespace=space,
        field="data.active",
        values={"east": "eu"},
    )
    how = ObjectPatch(keys, ["east", "west"], cluster)
    assert how.status().active == "east"
    how.drain("east")
    assert how.status().active == "west"
    how.failback()
    assert how.status().active == "east"
    _by_hand(pair, keys)
    gone = keys.model_copy(update={"name": "gone"})
    with pytest.raises(SwitchRefused, match="404"):
        ObjectPatch(gone, ["east", "west"], cluster).switch("west")
    with pytest.raises(MechanismFailed, match="404"):
        ObjectPatch(gone, ["east", "west"], cluster).status()
    low = Cluster(
        cluster.state,
        cluster.provider,
        run=cluster.run,
        private=pair.folder,
        ceiling=Impact.OBSERVE,
    )
    with pytest.raises(ImpactRefused, match="it was not sent"):
        ObjectPatch(keys, ["east", "west"], low).switch("west")
    assert how.status().active == "east"
    cluster.delete_namespace(space, wait=False)


def _by_hand(pair: Pair, keys: Patched) -> None:
    """`k8sha failover` finds the object in the kept cluster, or where it is told; a context has to be proved."""
    plan = {
        "service": {"url": "http://127.0.0.1:9"},
        "members": {"east": {"priority": 1}, "west": {"priority": 2}},
        "mechanism": {"object": keys.model_dump(by_alias=True)},
    }
    file, state = pair.folder / "object.yaml", pair.clusters["east"].state
    file.write_text(yaml.safe_dump(plan))

    def say(*words: str) -> tuple[int, str]:
        argv = [
            sys.executable,
            "-m",
            "pytest_k8sha.cli",
            "failover",
            words[0],
            str(file),
            *words[1:],
        ]
        done = processes.run(argv, env=pair.env, timeout=60, cwd=ROOT, check=False)
        return done.code, done.stdout + done.stderr

    where = f"--cluster=east=context:{state.context},kubeconfig={state.kubeconfig}"
    assert say("drain", "east") == (0, "west is active\n")
    code, said = say("failback", where)
    assert (code, "add uid=" in said) == (2, True), said
    assert say("failback", f"{where},uid={pair.clusters['east'].capabilities.uid}") == (
        0,
        "east is active\n",
    )


@pytest.mark.parametrize("name", marked(MUTANTS))
def test_the_mutant_fails_its_checks(name: str, pair: Pair) -> None:
    """Each named check fails on the mutant, and the findings say why."""
    mutant = MUTANTS[name]
    if pair.untold and {*mutant.checks} <= {*ALERT_CHECKS}:
        pytest.skip(f"not run, since {pair.untold}")
    results = pair.together(mutant.together)
    verdicts = {
        check: (results[check]["verdict"], results[check]["reason"]) for check in mutant.checks
    }
    assert {verdict for verdict, _ in verdicts.values()} == {"failed"}, verdicts
    detection.assert_detected(mutant, results)
