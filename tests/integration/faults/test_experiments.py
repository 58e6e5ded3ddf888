"""Experiments on a real control plane of three members: proved, held, taken back, one at a time."""

from __future__ import annotations

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import availability
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.control_plane import (
    control_plane_loss,
    leader_election,
)
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.kube.etcd import Etcd
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    ImpactRefused,
    Inconclusive,
    NotEvaluated,
    RequestError,
    UsageError,
)
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import lock
from pytest_k8sha.experiments.faults.engine import (
    Candidates,
    ChaosEngine,
    Observation,
    Plan,
    Target,
)
from pytest_k8sha.experiments.faults.engines.control_plane import DONE, MembersEngine, etcd_leader
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Aborted, Experiment, NotRecovered
from pytest_k8sha.experiments.faults.preflight import Refused
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec
from pytest_k8sha.experiments.probes import control_plane_thresholds
from pytest_k8sha.experiments.probes.cluster_health.control_plane import LEADERS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from tests.integration.helpers.local_clusters import Made


# CPython leaves a socket that was reset just before its TLS handshake to the collector, and does not say whose it was.
pytestmark = pytest.mark.filterwarnings("default::pytest.PytestUnraisableExceptionWarning")


@pytest.fixture
def cluster(three_members: Made, tmp_path: Path) -> Iterator[Cluster]:
    """The cluster as a run of its own uses it, journalled as on one that outlives the run; healed afterwards."""
    made = three_members
    log = journal.Journal(tmp_path / "journal.jsonl", run="r-experiment", label="test")
    run = Run("r-experiment", "test", 9_999_999_999)
    cluster = Cluster(made.state, made.provider, run=run, private=tmp_path, journal=log)
    yield cluster
    log.close(clean=False)
    made.provider.faults(made.state).heal()
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")
    assert leases.find(lock.NAME, lock.NAMESPACE) is None


def experiment(cluster: Cluster, tmp_path: Path, wanted: ExperimentSpec, **more: Any) -> Experiment:
    engine = more.pop("engine", None) or engine_for(cluster, wanted)
    return Experiment(cluster, wanted, engine, folder=tmp_path / "locks", **more)


def open_faults(tmp_path: Path) -> list[str]:
    return [str(e.data.get("on")) for e in journal.read(tmp_path / "journal.jsonl").open]


class Nothing(ChaosEngine):
    """An engine whose faults do nothing at all; what it was told is kept."""

    name = "nothing"

    def __init__(
        self, *, effective: bool | None = False, lasting: bool = True, stuck: bool = False
    ) -> None:
        self.effective, self.lasting, self.stuck = effective, lasting, stuck
        self.calls: list[str] = []

    def resolve(self, order: ExperimentSpec) -> Candidates:  # noqa: ARG002 - part of the Protocol
        return Candidates((Target("etcd", "member-0", member=0),), 3, "etcd members")

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:  # noqa: ARG002
        return {}

    def steady(self, order: ExperimentSpec) -> Observation:  # noqa: ARG002
        return Observation(holds=True, seen="all is well")

    def inject(self, plan: Plan) -> None:  # noqa: ARG002
        self.calls.append("inject")

    def observe(self, plan: Plan) -> Observation:  # noqa: ARG002
        self.calls.append("observe")
        return Observation(self.effective, "nothing happened")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002
        return self.lasting

    def recover(self, plan: Plan) -> None:  # noqa: ARG002
        self.calls.append("recover")
        if self.stuck:
            raise EnvironmentFailure("it does not let go")


def test_the_leader_of_etcd_is_stopped_and_comes_back(cluster: Cluster, tmp_path: Path) -> None:
    """The whole way: the leader is found, stopped, seen not to answer, written past, started, and all agree again."""
    before = etcd_leader(cluster)
    wanted = experiment_spec(
        "leader", "stop", members={"component": "etcd", "which": "leader"}, blastRadius="34%"
    )
    made = experiment(cluster, tmp_path, wanted)
    with made.running():
        after = eventually(
            lambda: etcd_leader(cluster),
            what="another leads",
            accept=lambda member: member is not None,
        )
        assert after != before
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "written-"}}
        write = partial(
            cluster.client.request, "POST", "/api/v1/namespaces/default/configmaps", body=body
        )
        eventually(write, what="a write past the fault", timeout=60)
        assert open_faults(tmp_path) != []
        [target] = made.report.targets
        assert (target.kind, target.member) == ("etcd", before)
    report = made.report
    names = [phase.name for phase in report.phases]
    assert names == [
        "preflight",
        "steady before",
        "inject",
        "prove",
        "hold",
        "recover",
        "steady after",
    ]
    assert all(phase.ok and phase.ended is not None for phase in report.phases)
    assert "does not answer at" in report.effect
    assert report.injected[0] <= report.injected[1] <= clock.now()
    assert [o for o in open_faults(tmp_path) if o == "etcd"] == []
    assert report.as_dict()["notes"]["blast radius"] == "1 of 3 etcd members (33 %)"


def test_a_frozen_api_server_is_measured(cluster: Cluster, tmp_path: Path) -> None:
    """A stopped process accepts connections and says nothing: that is seen at its own address, and not a refusal."""
    wanted = experiment_spec(
        "frozen",
        "freeze",
        members={"component": "kube-apiserver", "numbers": [1]},
        blastRadius="34%",
    )
    made = experiment(cluster, tmp_path, wanted)
    made.run()
    assert "no answer within" in made.report.effect


def test_a_restart_is_another_process(cluster: Cluster, tmp_path: Path) -> None:
    """A restart does not last: it is proved by another process, and no longer looked for afterwards."""
    wanted = experiment_spec(
        "again",
        "restart",
        members={"component": "kube-scheduler", "numbers": [0]},
        blastRadius="34%",
    )
    made = experiment(cluster, tmp_path, wanted)
    made.run()
    assert "a new process" in made.report.effect


def test_a_member_that_is_cut_off_knows_of_no_leader(cluster: Cluster, tmp_path: Path) -> None:
    """Cut off from its peers the leader gives up, which it says itself; the others write on, and it follows again."""
    wanted = experiment_spec(
        "alone", "cut", members={"component": "etcd", "which": "leader"}, blastRadius="34%"
    )
    made = experiment(cluster, tmp_path, wanted)
    with made.running():
        [target] = made.report.targets
        others = [member for member in range(3) if member != target.member]
        eventually(lambda: cluster.etcd.healthy(others[0]), what="the others go on", timeout=60)
        with pytest.raises(RequestError):
            cluster.etcd.healthy(target.member, timeout=1.0)
    assert "reports no leader" in made.report.effect
    assert "agree" in made.report.phase("steady after").said


def test_an_api_server_that_is_cut_off_from_etcd_is_left_out(
    cluster: Cluster, tmp_path: Path
) -> None:
    """Its own check of etcd fails, and the stable address goes on without it."""
    wanted = experiment_spec(
        "blind", "cut", members={"component": "kube-apiserver", "numbers": [2]}, blastRadius="34%"
    )
    made = experiment(cluster, tmp_path, wanted)
    with made.running():
        eventually(
            lambda: cluster.client.get("/api/v1/namespaces/default"),
            what="the others serve",
            timeout=60,
        )
    assert "etcd" in made.report.effect or "not ready" in made.report.effect


def test_a_slow_link_is_measured_by_a_read_that_needs_a_quorum(
    cluster: Cluster, tmp_path: Path
) -> None:
    """50 ms in each direction are a round trip of 100 ms: no read by quorum at that member is quicker."""
    spec = {"members": {"component": "etcd", "which": "followers", "count": 1}, "latency": "50ms"}
    made = experiment(cluster, tmp_path, experiment_spec("slow", "delay", **spec))
    made.run()
    assert "a read at etcd member-" in made.report.effect
    least = int(made.report.effect.partition("takes ")[2].partition(" ms")[0])
    assert least >= 100


def test_a_full_etcd_takes_writes_again(cluster: Cluster, tmp_path: Path) -> None:
    """Filled up to its quota it raises NOSPACE and refuses writes; once compacted, defragmented and disarmed it takes
    them, and its store is small again."""
    spec = {"component": "etcd", "numbers": [0]}
    wanted = experiment_spec("full", "fill", members=spec, blastRadius="50%", accept=["outage"])
    maps = cluster.resource("v1", "ConfigMap")
    with experiment(cluster, tmp_path, wanted).running() as live:
        assert "NOSPACE is raised by" in live.report.effect
        with pytest.raises(RequestError, match="space"):
            maps.create({"metadata": {"name": "full"}, "data": {"a": "b"}}, "default")
    for member in range(len(cluster.etcd)):
        status = cluster.etcd.status(member)
        assert status.size < status.quota / 2
        assert cluster.etcd.alarms(member) == []
    maps.create({"metadata": {"name": "full"}, "data": {"a": "b"}}, "default")
    maps.delete("full", "default")


@pytest.mark.parametrize(
    ("spec", "said"),
    [
        (
            {"members": {"component": "etcd", "numbers": [0, 1]}, "blastRadius": "67%"},
            "a quorum needs 2",
        ),
        (
            {"members": {"component": "etcd", "count": 2}, "accept": ["quorum"]},
            "above the blast radius of 50%",
        ),
        (
            {"members": {"component": "kube-apiserver"}, "blastRadius": "100%"},
            "no kube-apiserver would remain",
        ),
        ({"members": {"component": "etcd", "count": 4}, "blastRadius": "100%"}, "zero targets"),
        ({"members": {"component": "etcd", "numbers": [7]}}, "has no such member"),
    ],
)
def test_the_preflight_refuses(
    cluster: Cluster, tmp_path: Path, spec: dict[str, Any], said: str
) -> None:
    """A quorum, a component or a blast radius that would be lost, zero targets and unknown members: nothing is made."""
    made = experiment(cluster, tmp_path, experiment_spec("too-much", "stop", **spec))
    with pytest.raises(UsageError, match=said), made.running():
        pytest.fail("it went on")
    # The lock alone.
    assert {entry.what for entry in journal.read(tmp_path / "journal.jsonl").entries} <= {"object"}


def test_what_was_not_measured_was_not_injected(cluster: Cluster, tmp_path: Path) -> None:
    """A fault without effect, and one of which nothing can be seen, are inconclusive; both are taken back."""
    for effective in (False, None):
        engine = Nothing(effective=effective)
        wanted = experiment_spec("nil", "stop", members={"component": "etcd"}, proveWithin="300ms")
        with pytest.raises(
            Inconclusive,
            match=r"the effect of the fault was not measured within 0\.3 s: nothing happened",
        ):
            experiment(cluster, tmp_path, wanted, engine=engine).run()
        assert engine.calls[0] == "inject"
        assert engine.calls[-1] == "recover"


def test_a_fault_that_ends_by_itself_is_inconclusive(cluster: Cluster, tmp_path: Path) -> None:
    """When the effect is gone before the fault is taken back, what was measured meanwhile means nothing."""
    engine = Nothing(effective=True)
    made = experiment(
        cluster,
        tmp_path,
        experiment_spec("short", "stop", members={"component": "etcd"}),
        engine=engine,
    )
    with pytest.raises(Inconclusive, match="ended before it was undone"), made.running():
        engine.effective = False
    assert engine.calls[-1] == "recover"


@pytest.mark.parametrize("phase", ["prove", "hold"])
@pytest.mark.parametrize(
    "said", [Observation(holds=True, seen="5 of 9 failed"), Observation(holds=None, seen="silence")]
)
def test_an_abort_takes_back(
    cluster: Cluster, tmp_path: Path, said: Observation, phase: str
) -> None:
    """From the injection on the abort predicate ends the fault at once when it holds, and when it has no data."""
    engine = Nothing(effective=True)
    wanted = experiment_spec("held", "stop", members={"component": "etcd"}, hold="5m")

    def abort() -> Observation:
        return (
            said
            if made.report.phases[-1].name == phase
            else Observation(holds=False, seen="all is well")
        )

    made = experiment(cluster, tmp_path, wanted, engine=engine, abort=abort)
    with pytest.raises(Aborted, match=said.seen):
        made.run()
    assert engine.calls[-1] == "recover"
    assert made.report.phase(phase).ok is False


def test_errors_on_the_way_back_are_all_reported(cluster: Cluster, tmp_path: Path) -> None:
    """A fault that cannot be taken back is an error of its own, and a note beside an error that came before it."""
    engine = Nothing(effective=True, stuck=True)
    wanted = experiment_spec("stuck", "stop", members={"component": "etcd"})
    with pytest.raises(NotRecovered, match="it does not let go"):
        experiment(cluster, tmp_path, wanted, engine=engine).run()
    with (
        pytest.raises(AssertionError) as caught,
        experiment(cluster, tmp_path, wanted, engine=engine).running(),
    ):
        raise AssertionError("seen")
    assert any("it does not let go" in note for note in caught.value.__notes__)


def test_not_steady_before_is_inconclusive_and_nothing_is_made(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where all is not well beforehand nothing is injected: it would be blamed for what was there before."""
    monkeypatch.setattr("pytest_k8sha.experiments.faults.experiment.SETTLE", 0.3)
    engine = Nothing(effective=True)
    wanted = experiment_spec("ill", "stop", members={"component": "etcd"})
    ill = lambda: Observation(holds=False, seen="the shop is closed")  # noqa: E731
    with pytest.raises(
        Inconclusive,
        match=r"the steady state before the fault was not measured.*the shop is closed",
    ):
        experiment(cluster, tmp_path, wanted, engine=engine, steady=ill).run()
    assert engine.calls == []


def test_one_experiment_at_a_time(cluster: Cluster, tmp_path: Path) -> None:
    """An experiment nests in one of its own thread. Any other is told who holds the cluster."""
    wanted = experiment_spec("first", "stop", members={"component": "etcd"})
    with experiment(cluster, tmp_path, wanted, engine=Nothing(effective=True)).running():
        nested = experiment(cluster, tmp_path, wanted, engine=Nothing(effective=True))
        nested.run()
        with ThreadPoolExecutor() as threads, pytest.raises(lock.Locked, match="first"):
            threads.submit(nested.run).result()

        elsewhere = Experiment(cluster, wanted, Nothing(), folder=tmp_path / "another-machine")
        with pytest.raises(
            lock.Locked,
            match=r"first is running on cluster three, started by r-experiment/test/\d+.*expires in",
        ):
            elsewhere.run()


def test_a_lock_is_kept_while_its_holder_lives(cluster: Cluster, tmp_path: Path) -> None:
    """A block may hold its fault for longer than its order says: nobody else begins one meanwhile."""
    with lock.ClusterLock(cluster, "long", 6, folder=tmp_path / "here"):
        clock.pause(9)
        with (
            pytest.raises(lock.Locked, match="long is running"),
            lock.ClusterLock(cluster, "x", 3, folder=tmp_path),
        ):
            pytest.fail("it was taken over")


def test_an_expired_lock_is_taken_over(cluster: Cluster, tmp_path: Path) -> None:
    """A lock whose time is over is replaced by the new holder's own, stamped with its run."""
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")
    stale = {
        "metadata": {"name": lock.NAME},
        "spec": {
            "holderIdentity": "dead",
            "leaseDurationSeconds": 5,
            "renewTime": "2025-01-01T00:00:00.000000Z",
        },
    }
    leases.create(stale, lock.NAMESPACE)
    wanted = experiment_spec("next", "stop", members={"component": "etcd"})
    with experiment(cluster, tmp_path, wanted, engine=Nothing(effective=True)).running():
        held = leases.get(lock.NAME, lock.NAMESPACE)
        assert held["spec"]["holderIdentity"].startswith("r-experiment/")
        assert held["metadata"]["labels"]["k8sha.dev/run"] == "r-experiment"


def test_below_disrupt_nothing_is_done(
    cluster: Cluster, tmp_path: Path, three_members: Made
) -> None:
    """Under a lower ceiling an experiment is not evaluated, and what would change etcd is not sent."""
    low = Cluster(
        cluster.state, cluster.provider, run=cluster.run, private=tmp_path, ceiling=Impact.EXERCISE
    )
    wanted = experiment_spec("low", "stop", members={"component": "etcd"})
    with pytest.raises(NotEvaluated, match="faults need disrupt"):
        experiment(low, tmp_path, wanted, engine=Nothing()).run()
    etcd = Etcd(three_members.provider.etcd(three_members.state), Impact.EXERCISE)
    assert etcd.healthy(0)
    for change in (
        lambda: etcd.compact(0, 1),
        lambda: etcd.disarm(0, "1", "NOSPACE"),
        lambda: etcd.put(0, "a", b"b"),
    ):
        with pytest.raises(ImpactRefused):
            change()


def test_what_is_not_ours_is_refused(cluster: Cluster, tmp_path: Path) -> None:
    """On a cluster that this project did not make, targets need to be accepted as somebody else's, by name."""
    theirs = Cluster(
        dataclasses.replace(cluster.state, made=False, options={**cluster.state.options}),
        cluster.provider,
        run=cluster.run,
        private=tmp_path,
        ceiling=Impact.DISRUPT,
    )
    wanted = experiment_spec("theirs", "stop", members={"component": "etcd"})
    with pytest.raises(Refused, match="was not created by k8sha"):
        Experiment(theirs, wanted, Nothing()).preflight()


def test_an_undo_by_request_is_journalled(cluster: Cluster, tmp_path: Path) -> None:
    """A fault that requests make is in the journal with its way back before it is made, and gone when it was taken."""
    steps = [
        undo.Undo(
            "PATCH",
            "/api/v1/nodes/node-0",
            {"spec": {"unschedulable": None}},
            "application/merge-patch+json",
        )
    ]
    number = undo.begin(cluster, "node node-0", steps)
    [entry] = [e for e in journal.read(tmp_path / "journal.jsonl").open if e.what == "fault"]
    assert undo.Undo.read(entry.data) == steps
    steps[0].send(cluster.client)
    undo.Undo("DELETE", "/api/v1/namespaces/default/configmaps/none").send(cluster.client)
    undo.end(cluster, number)
    assert open_faults(tmp_path) == []


def test_a_leader_is_reported_for_each_program(cluster: Cluster) -> None:
    """The leaders of etcd, scheduler and controller manager are found by what they say themselves."""
    engine = MembersEngine(cluster)
    for program in ("etcd", *LEADERS):  # nobody leads while one is elected
        eventually(
            partial(engine.leader, program),
            what=f"a leader of {program}",
            accept={0, 1, 2}.__contains__,
        )


def two_members(bench: control_plane_loss.LossMeasurement, way: str) -> None:
    """The quorum is lost. Nothing is acknowledged meanwhile, which a restart is too short to show."""
    control_plane_loss.quorum(bench, [way])
    silent = [
        f.seen
        for f in bench.judge.findings
        if f.subject == f"writes while 2 of 3 members of etcd were {DONE[way]}"
    ]
    assert silent == ([] if way == "restart" else ["none was acknowledged"])
    assert f"first write after 2 of 3 members of etcd were {DONE[way]}" in {
        m.name for m in bench.judge.measures
    }


def leaders(bench: control_plane_loss.LossMeasurement, way: str) -> None:
    """Both at once; but an API server is cut off with its leader, and so one after the other."""
    for names in [[name] for name in LEADERS] if way == "cut" else [LEADERS]:
        found = leader_election.candidates(
            bench.cluster, bench.judge, bench.goals["takeover"], names
        )
        assert [one.name for one in found] == list(names)
        for one in found:
            one.action = way
        leader_election.kill_leaders(bench.cluster, bench.judge, bench.namespace, found)
    took = {m.name.partition(" ")[0]: m for m in bench.judge.measures if "replaced after" in m.name}
    assert set(took) == set(LEADERS)
    # A Lease of 15 s has to run out that was renewed within the last 10 s.
    assert all(measure.value > 5 for measure in took.values()), took


@pytest.mark.parametrize("way", ["kill", "freeze", "restart", "cut"])
@pytest.mark.parametrize("lose", [two_members, leaders])
def test_every_way_to_lose_them(
    cluster: Cluster,
    tmp_path: Path,
    lose: Callable[[control_plane_loss.LossMeasurement, str], None],
    way: str,
) -> None:
    """Two members of etcd, and the leaders of scheduler and controller manager, are killed, stopped, restarted and cut
    off: writes go on and none is lost, others lead and work goes on, and how long that took is measured."""
    judge, space = Judge(), cluster.create_namespace("ways")
    # Held to generous goals: that it works is proved here, how quickly depends on who else is on the machine.
    held = {**control_plane_thresholds.read([]), "quorum": 60.0, "takeover": 60.0}
    lose(
        control_plane_loss.LossMeasurement(cluster, judge, space, held, availability, tmp_path), way
    )
    verdict, reason = judge.conclude()
    assert verdict is Verdict.PASSED, reason
    cluster.delete_namespace(space, wait=False)
