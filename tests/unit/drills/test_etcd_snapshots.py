"""The snapshot and restore steps of a drill save and restore etcd."""

from __future__ import annotations

from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.etcd import EtcdAccess
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.spec import Restore, Snapshot
from pytest_k8sha.drills.step_kinds import etcd_snapshots
from pytest_k8sha.drills.step_kinds.backups import Backups
from pytest_k8sha.systems.etcd.content import Difference
from pytest_k8sha.systems.etcd.restore_result import ExaminedSnapshot
from pytest_k8sha.systems.etcd.snapshot import Integrity

STEP: Any = SimpleNamespace(name="step", cluster="east", namespace="")


def backups(
    folder: Path, monkeypatch: pytest.MonkeyPatch, difference: Difference, events: list[str]
) -> Backups:
    """Returns the backups of a drill that has stopped the members of etcd. ``events`` records what happens."""
    snapshot = ExaminedSnapshot(folder / "snapshot.db", Integrity(4), revision=7)
    snapshot.path.write_bytes(b"data")

    def restore_members(*_: Any) -> list[Any]:
        events.append("restored")
        return [SimpleNamespace(name="member-0", difference=difference)]

    monkeypatch.setattr(etcd_snapshots, "new_snapshot", lambda *_: (snapshot, difference))
    monkeypatch.setattr(etcd_snapshots, "restorable", lambda *_: snapshot)
    monkeypatch.setattr(etcd_snapshots, "restore_members", restore_members)
    monkeypatch.setattr(etcd_snapshots, "read_state", lambda _: SimpleNamespace(objects={}))
    cluster = SimpleNamespace(
        storage=SimpleNamespace(access=EtcdAccess(())),
        private=folder,
        guard=SimpleNamespace(owns=lambda _: False),
        state=SimpleNamespace(provider="local"),
    )
    order = SimpleNamespace(spec=SimpleNamespace(members=True))
    context: Any = SimpleNamespace(
        environment=SimpleNamespace(cluster=lambda _: cluster),
        recorder=SimpleNamespace(wall=lambda: datetime(2026, 1, 1, tzinfo=UTC)),
        drill=SimpleNamespace(path=folder / "drill.yaml"),
        experiments=[
            SimpleNamespace(
                cluster=cluster, spec=order, mark_undone=lambda: events.append("fault ended")
            )
        ],
        armed=False,
    )
    return Backups(context)


def test_a_snapshot_is_taken_and_restored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[str] = []
    steps = backups(tmp_path, monkeypatch, Difference(), events)
    taken = steps.snapshot(STEP, Snapshot(of="etcd", name="before"))
    assert taken.summary == "0 keys at revision 7; a trial restore has them all"
    assert taken.details["sha256"] == sha256(b"data").hexdigest()
    restored = steps.restore(STEP, Restore(snapshot="before"))
    assert (restored.verdict, restored.details) == (Verdict.PASSED, taken.details)
    assert events == ["fault ended", "restored"]


def test_a_difference_fails_the_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    steps = backups(tmp_path, monkeypatch, Difference(missing=["/key"]), [])
    assert steps.snapshot(STEP, Snapshot(of="etcd", name="before")).verdict is Verdict.FAILED
    with pytest.raises(Inconclusive, match="has not taken the snapshot"):
        steps.restore(STEP, Restore(snapshot="before"))
    restored = steps.restore(STEP, Restore(etcd=Path("snapshot.db")))
    assert (restored.verdict, restored.details["backup"]) == (Verdict.FAILED, "snapshot.db")
