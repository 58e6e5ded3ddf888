"""A restore of etcd: its programs, and its time by samples of an API server that listens before it answers."""

from __future__ import annotations

import json
import runpy
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.clusters.kube.etcd import KeyValue, WatchEnd
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    ApiError,
    EnvironmentFailure,
    Inconclusive,
    K8shaError,
    TransportError,
    UsageError,
    WaitTimeout,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import EtcdPlan, Objectives, RestorePlan
from pytest_k8sha.experiments.faults import lock
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.writes.data_loss.loss import Loss
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome
from pytest_k8sha.systems.etcd import restore as drill
from pytest_k8sha.systems.etcd import restore_checks as etcd
from pytest_k8sha.systems.etcd import snapshot_time, trial, workloads
from pytest_k8sha.systems.etcd.content import Difference
from pytest_k8sha.systems.etcd.restore import _recovery
from pytest_k8sha.systems.etcd.snapshot import Integrity
from pytest_k8sha.systems.etcd.workloads import Pods

TIMEOUT, PERIOD = 1.0, 0.1


def course(killed: float, listens: float, serves: float, answer: float) -> list[Sample]:
    """What an open-loop probe sees: refused while the port is closed, held while the server starts, then answered."""
    found = []
    for k in range(300):
        sent = k * PERIOD
        if sent < killed:
            found.append(Sample(k, sent, sent, min(sent + answer, killed), RequestOutcome.OK))
        elif sent < listens:
            found.append(Sample(k, sent, sent, sent + 0.001, RequestOutcome.REFUSED))
        elif serves + answer - sent > TIMEOUT:
            found.append(Sample(k, sent, sent, sent + TIMEOUT, RequestOutcome.TIMEOUT))
        else:
            found.append(Sample(k, sent, sent, max(sent, serves) + answer, RequestOutcome.OK))
    return found


@given(
    st.floats(1, 5), st.floats(0.2, 5), st.floats(0, 8), st.floats(0.001, 0.1), st.floats(0, 0.05)
)
def test_the_bar_holds_the_true_time_and_is_narrow(
    killed: float, down: float, starts: float, answer: float, width: float
) -> None:
    """However long the server takes to start, its recovery lies in the interval, which is no wider than a period, an
    answer and the fault together: by what it held alone it would be as wide as the time-out."""
    serves = killed + down + starts
    outage = Outage(course(killed, killed + down, serves, answer), began=0.0)
    fault = Fault("killed", killed - width / 2, killed + width / 2)
    found = _recovery(outage, fault)
    assert found.lo - 1e-6 <= serves - killed + answer
    assert found.hi + 1e-6 >= serves - killed
    assert found.width <= PERIOD + 2 * answer + width + 1e-6


BEFORE = {
    "Deployment shop/web": Pods(3, 3),
    "StatefulSet shop/orders": Pods(2, 2),
    "DaemonSet shop/agent": Pods(0, 1),
}


def test_every_workload_must_be_back() -> None:
    """Each with as many ready pods as before; what was made since, and what was not ready then, is no matter. One that
    may have been scaled up since the snapshot needs no more than it has in that."""
    assert workloads.unready_workloads(BEFORE, {**BEFORE, "Deployment shop/new": Pods(0, 1)}) == []
    for pods, strict, scaled in ((Pods(1, 1), 1, 0), (Pods(1, 2), 1, 1), (Pods(3, 5), 0, 0)):
        now = {**BEFORE, "Deployment shop/web": pods}
        assert [
            len(workloads.unready_workloads(BEFORE, now, scaled=maybe)) for maybe in (False, True)
        ] == [
            strict,
            scaled,
        ]
    assert workloads.unready_workloads(
        BEFORE, {"Deployment shop/web": Pods(2, 3), "StatefulSet shop/orders": Pods(2, 2)}
    ) == [
        "DaemonSet shop/agent does not exist",
        "Deployment shop/web has 2 ready pods, and had 3",
    ]


def test_no_restore_brings_back_what_its_snapshot_lacks() -> None:
    """Neither another kind nor another namespace stands for a workload that was made since."""
    keys = [
        b"/registry/deployments/shop/web",
        b"/registry/pods/shop/orders",
        b"/registry/daemonsets/old/agent",
        b"x",
    ]
    assert workloads.workloads_in_snapshot(BEFORE, keys) == {"Deployment shop/web": Pods(3, 3)}
    keys = [b"/own/statefulsets/shop/orders", b"/own/daemonsets/shop/agent"]
    assert workloads.workloads_in_snapshot(BEFORE, keys).keys() == BEFORE.keys() - {
        "Deployment shop/web"
    }


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (ApiError(401, method="GET", path="/api", reason="Unauthorized"), Verdict.INCONCLUSIVE),
        (TransportError("timeout", method="GET", path="/api", cause="1 s"), Verdict.INCONCLUSIVE),
        (None, Verdict.PASSED),
    ],
)
def test_unreadable_workloads_are_not_back(
    error: K8shaError | None, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """However well new ones start: an error says neither that they run nor that they do not."""

    def ready(_: Any) -> dict[str, int]:
        if error:
            raise error
        return {"Deployment shop/web": Pods(3, 3)}

    monkeypatch.setattr(workloads, "ready", ready)
    monkeypatch.setattr(drill, "_STEP_TIMEOUT", 0.1)
    nothing: Any = None
    found = drill.Drill(nothing, None, 1, "", [], nothing, nothing, None, canary="node-1")
    with drill._recording_error(found, "the workloads could not be read"):
        drill._await_workloads(nothing, found, {"Deployment shop/web": Pods(3, 3)})
    judge = Judge()
    etcd.check_workloads_recover(found, judge)
    assert judge.conclude()[0] is verdict, judge.findings


class Restored:
    """A cluster after the restore of a snapshot that has one workload, ``shop/web``, and not the drill's namespace."""

    def __init__(self, patch: pytest.MonkeyPatch, error: K8shaError | None) -> None:
        self.error, self.spaces = error, ["shop"]
        self.snapshot = SimpleNamespace(forget=lambda: None)
        patch.setattr(workloads, "ready", lambda _: {"Deployment shop/web": Pods(3, 3)})
        patch.setattr(drill.list_consistency, "compared", lambda _: (1, [], []))
        patch.setattr(drill.canary, "placed", self.placed)

    def resource(self, *_: str) -> Any:
        return SimpleNamespace(find=lambda name: name if name in self.spaces else None)

    def create_namespace(self, prefix: str) -> str:
        self.spaces.append(f"{prefix}-2")
        return self.spaces[-1]

    def delete_namespace(self, name: str, *, wait: bool) -> None:
        self.spaces.remove(name)
        assert not wait

    def placed(self, _: Any, namespace: str, *__: Any, **___: Any) -> str:
        if namespace not in self.spaces:
            raise ApiError(404, method="POST", path="/apis/apps/v1", reason="NotFound")
        if self.error:
            raise self.error
        return "node-1"


def late(cause: K8shaError | None) -> WaitTimeout:
    error = WaitTimeout("the canary is placed and ready", waited=180, attempts=99, last="")
    error.__cause__ = cause
    return error


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (None, Verdict.PASSED),
        (late(None), Verdict.FAILED),
        (late(ApiError(404, method="GET", path="/api", reason="NotFound")), Verdict.FAILED),
        (
            late(TransportError("refused", method="GET", path="/api", cause="nobody listens")),
            Verdict.INCONCLUSIVE,
        ),
        (
            ApiError(500, method="POST", path="/apis/apps/v1", reason="InternalError"),
            Verdict.INCONCLUSIVE,
        ),
    ],
)
def test_a_snapshot_from_before_the_drill_is_no_fault(
    error: K8shaError | None, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has neither the drill's namespace nor what was made since: the other workloads count, and the new pod has a
    namespace of its own, which goes. That no pod came fails; an error tells neither."""
    key = b"/registry/deployments/shop/web"
    taken = drill.ExaminedSnapshot(
        Path("snapshot.db"), Integrity(1), content={key: KeyValue(key, b"", 1, 1, 1, 0)}
    )
    found = drill.Drill(taken, None, 1, "", [], Interval(0, 0), Loss(1), None)
    cluster: Any = Restored(monkeypatch, error)
    before = {
        name: Pods(3, 3)
        for name in ("Deployment shop/web", "Deployment shop/new", "Deployment n/kept")
    }
    drill._record_state(cluster, found, "n", before, [])
    judge = Judge()
    etcd.check_workloads_recover(found, judge)
    assert judge.conclude()[0] is verdict, judge.findings
    assert (found.workloads, found.missing, found.younger) == (1, [], ["Deployment shop/new"])
    assert cluster.spaces == ["shop"]


class Dead:
    """A cluster whose API never serves again after its restore, with all that a drill asks of it; nothing is done to
    its etcd. The probe had answers for 2 s before the fault, and none in the 100 s after it."""

    name, broken = (
        "east",
        TransportError("refused", method="GET", path="/api", cause="nobody listens"),
    )
    client = SimpleNamespace(at=lambda *_, **__: None)
    guard, storage = SimpleNamespace(journal=None), SimpleNamespace(access=None)

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.fault, self.lost = Fault("lost", clock.now(), clock.now()), False
        answers: dict[tuple[Any, str], Any] = {
            (drill.Gateway, "all_of"): [SimpleNamespace(revision=7)] * 3,
            (drill.canary, "placed"): "node-1",
            (drill.workloads, "ready"): {},
            (drill.control_plane, "endpoints"): [SimpleNamespace(url="")],
            (drill, "apiread"): None,
            (drill, "ConfigMapStore"): self,
            (drill, "availability"): nullcontext(self),
            (drill, "new_snapshot"): (
                drill.ExaminedSnapshot(Path("snapshot.db"), Integrity(1)),
                None,
            ),
            (drill, "restore_members"): [],
            (drill, "_record_outcome"): None,
            (drill, "_record_state"): None,
        }
        for (where, name), answer in answers.items():
            patch.setattr(where, name, lambda *_, answer=answer, **__: answer)
        patch.setattr(drill, "_kill_members", self.lose)

    def lose(self, *_: Any) -> Fault:
        self.lost = True
        return self.fault

    def write(self, *_: Any) -> WriteOutcome:
        return WriteOutcome.OK

    def read(self) -> Any:
        raise self.broken

    def await_recovery(self, timeout: float) -> None:
        raise WaitTimeout("the API serves", waited=timeout, attempts=9, last="refused")

    def outage(self) -> Outage:
        times = [self.fault.start - 2 + k * PERIOD for k in range(1020)]
        ends = [
            RequestOutcome.OK if at < self.fault.start else RequestOutcome.REFUSED for at in times
        ]
        return Outage([Sample(k, at, at, at, ends[k]) for k, at in enumerate(times)], [self.fault])


def test_an_api_that_never_serves_again_is_too_late(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The restore took 100 s and did not end: that breaks an RTO of a minute, and leaves one of an hour open. What was
    lost could not be read; what the members hold is judged all the same."""
    monkeypatch.setattr(drill, "_WRITE_RATE", 200.0)
    cluster: Any = Dead(monkeypatch)
    found = drill.run(cluster, EtcdPlan(), "n", tmp_path)
    assert found.rto is not None
    assert not found.rto.bounded
    for rto, verdict in ((60.0, Verdict.FAILED), (3600.0, Verdict.INCONCLUSIVE)):
        judge = Judge()
        etcd.check_recovery_time(found, RestorePlan(objectives=Objectives(rto=rto)), judge)
        assert judge.conclude()[0] is verdict, judge.findings
    with pytest.raises(TransportError):
        etcd.check_data_loss(found, RestorePlan(), Judge())


def test_what_a_drill_led_to_outlives_its_lock(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where the API never serves again, the lock cannot be released: that is what is to be judged, and no error."""

    @contextmanager
    def held(*_: Any) -> Iterator[None]:
        yield
        raise WaitTimeout("the lock is removed", waited=60, attempts=9, last="refused")

    monkeypatch.setattr(lock, "ClusterLock", held)
    monkeypatch.setattr(drill, "run", lambda *_: "found")
    suite = runpy.run_path(str(Path(__file__).parents[4] / "suites" / "restore" / "conftest.py"))
    assert suite["run_drill"](None, EtcdPlan(), "n", tmp_path) == "found"


def test_a_member_that_there_is_not_is_reported_before_the_disaster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Members count from 0: the plan is refused while every etcd still runs."""
    cluster: Any = Dead(monkeypatch)
    with pytest.raises(UsageError, match=r"members of etcd.*'3'.*allowed: 0, 1, 2"):
        drill.run(cluster, EtcdPlan(members=[0, 3]), "n", tmp_path)
    assert not cluster.lost


@pytest.mark.parametrize(
    ("now", "read"), [(1_000_000_008, 1_000_000_007), (1_000_000_007, 1_000_000_007), (9, 9)]
)
def test_a_member_is_read_as_it_was_restored(now: int, read: int) -> None:
    """The lease of an API server's address ran out before the last member had started, and took its key along: that is
    no difference. A member that was not restored is read as it is."""
    asked = []

    def content(revision: int) -> dict[bytes, KeyValue]:
        asked.append(revision)
        return {}

    end = WatchEnd(0, 1_000_000_007)
    gateway = SimpleNamespace(
        name="a",
        revision=now,
        content=content,
        status=lambda: {"leader": "1"},
        watch=lambda *_, **__: end,
    )
    found = drill._read_member(
        cast(Any, gateway),
        drill.ExaminedSnapshot(Path("s.db"), Integrity(1), revision=7),
        8,
        1_000_000_007,
    )
    assert (asked, found.revision, found.watch) == ([read], now, end)


def test_the_cluster_of_an_encrypted_snapshot_is_unknown() -> None:
    """With every kind encrypted at rest it is not taken for that of another cluster."""
    key = b"/registry/namespaces/kube-system"
    for value, whose in (
        (b"k8s\0 uid-1", True),
        (b"k8s\0 uid-2", False),
        (b"k8s:enc:kms:v2:x:1234", None),
    ):
        held = {key: KeyValue(key, value, 1, 1, 1, 0)}
        if whose is None:
            with pytest.raises(Inconclusive, match="encrypted"):
                snapshot_time.uid_of(held, "uid-1")
        else:
            assert snapshot_time.uid_of(held, "uid-1") is whose


def lease(place: str, renewed: float) -> dict[bytes, KeyValue]:
    key = f"/registry/leases/{place}".encode()
    message = {"spec": {"renewTime": datetime.fromtimestamp(renewed, UTC).isoformat()}}
    return {key: KeyValue(key, json.dumps(message).encode(), 1, 1, 1, 0)}


def test_only_the_control_plane_says_how_old_a_snapshot_is() -> None:
    """A node and an autoscaler whose clocks are ahead make no old snapshot young, and tell nothing by themselves."""
    others = lease("kube-system/cluster-autoscaler", 9e8) | lease("kube-node-lease/n1", 9e8)
    others |= lease("kube-system/kube-scheduler-of-mine", 9e8) | lease("shop/apiserver-x", 9e8)
    for own in ("apiserver-5f2k", "kube-controller-manager", "kube-scheduler"):
        assert snapshot_time.moment(others | lease(f"kube-system/{own}", 1e8)).lo == 1e8
    with pytest.raises(Inconclusive, match="its age is unknown"):
        snapshot_time.moment(others)


@pytest.mark.parametrize(
    ("age", "verdict", "measure"),
    [(None, Verdict.PASSED, etcd.OWN), (600, Verdict.PASSED, "RPO"), (7200, Verdict.FAILED, "RPO")],
)
def test_the_rpo_is_the_age_of_a_snapshot_that_was_given(
    age: float | None, verdict: Verdict, measure: str
) -> None:
    """No write of the drill is in it. What was lost since a snapshot that the drill took itself has another name, and
    the RPO is not evaluated."""
    now = clock.now()
    held = {} if age is None else lease("kube-system/kube-scheduler", clock.epoch() - age)
    taken = drill.ExaminedSnapshot(Path("snapshot.db"), Integrity(1), content=held)
    writes = {n: Attempt(n, "", "", now - 3 + n, WriteOutcome.OK, now - 3 + n) for n in (1, 2)}
    lost = (
        Loss(2, ok=[1], lost=[2], attempts=writes)
        if age is None
        else Loss(2, lost=[1, 2], attempts=writes)
    )
    source = None if age else Difference()
    found = drill.Drill(taken, source, 1, "", [], Interval(now, now), lost, None)
    judge = Judge()
    etcd.check_data_loss(found, RestorePlan(), judge)
    assert judge.conclude()[0] is verdict, judge.findings
    assert [one.name for one in judge.measures if "RPO" in one.name] == [measure]
    assert [f.subject for f in judge.findings if f.verdict is Verdict.NOT_EVALUATED] == (
        [] if age else ["RPO"]
    )


class Old:
    """The programs of an etcd whose restore has no ``--bump-revision``."""

    def program(self, name: str) -> Path:
        return Path("/nowhere", name)

    def version(self, name: str) -> tuple[int, ...]:
        assert name == "etcdutl"
        return (3, 5, 9)


def test_a_program_that_cannot_skip_revisions_is_refused(tmp_path: Path) -> None:
    """It is not started, and nothing is made: a restore without the flag leaves every watch behind without a word."""
    with pytest.raises(EnvironmentFailure, match=r"cannot skip revisions.*3\.5\.9"):
        trial.restore(Old(), tmp_path / "snapshot.db", tmp_path / "new" / "data")
    assert not (tmp_path / "new").exists()


class Script:
    """An ``etcdutl`` that does what a line of shell says."""

    def __init__(self, folder: Path, line: str) -> None:
        self._folder = folder
        (folder / "etcdutl").write_text(f"#!/bin/sh\n{line}\n")
        (folder / "etcdutl").chmod(0o700)

    def program(self, name: str) -> Path:
        return self._folder / name

    def version(self, name: str) -> tuple[int, ...]:
        assert name == "etcdutl"
        return (3, 6, 0)


@pytest.mark.parametrize(
    ("line", "verdict"),
    [
        ("echo 'Error: expected sha256 [1 2], got [3 4]' >&2; exit 1", Verdict.FAILED),
        (
            "echo 'Error: write /tmp/data/snap/db: no space left on device' >&2; exit 1",
            Verdict.INCONCLUSIVE,
        ),
        (
            "echo 'Error: open /tmp/snapshot.db: permission denied' >&2; exit 1",
            Verdict.INCONCLUSIVE,
        ),
        ("kill -9 $$", Verdict.INCONCLUSIVE),
        ("exec sleep 5", Verdict.INCONCLUSIVE),
    ],
)
def test_a_full_disk_makes_no_snapshot_bad(
    line: str, verdict: Verdict, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What this machine lacks, and a restore that takes too long, leave open what the snapshot is worth; what etcd's
    program says of the snapshot itself does not. A damaged trailer is told in each case."""
    monkeypatch.setattr(trial, "_TIMEOUT", 0.2 if "sleep" in line else 60.0)
    snapshot, place = tmp_path / "snapshot.db", tmp_path / "trial"
    snapshot.write_bytes(b"no database")
    place.mkdir()
    taken = drill.examine(Script(tmp_path, line), snapshot, place)
    assert not taken.good
    judge = Judge()
    etcd.check_snapshot_integrity(taken, judge)
    assert [finding.verdict for finding in judge.findings] == [Verdict.FAILED, verdict], (
        judge.findings
    )
