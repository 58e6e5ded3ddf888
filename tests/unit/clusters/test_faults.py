"""Faults are in the journal before they are made, and no longer open once they are taken back."""

from __future__ import annotations

import inspect
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.faults import JournalledFaults
from pytest_k8sha.clusters.providers.base import Faults
from pytest_k8sha.core.safety.journal import Journal, read

QUESTIONS = {"is_frozen", "halted", "member_of", "running", "instance", "heal"}


class Recorder:
    """Takes the call of every method, and what the journal says at that moment."""

    def __init__(self, path: Path) -> None:
        self.path, self.calls = path, []

    def __getattr__(self, name: str) -> Any:
        def call(*args: Any, **kwargs: Any) -> str:
            self.calls.append((name, args, kwargs, targets(self.path)))
            return f"answer of {name}"

        return call


def targets(path: Path) -> list[tuple[str, int]]:
    return [(entry.data["on"], entry.data["member"]) for entry in read(path).open]


@pytest.mark.parametrize(
    ("make", "take_back", "target"),
    [
        (("stop_heartbeat", "n"), ("resume_heartbeat", "n"), ("heartbeat of n", 0)),
        (("stop_kubelet", "n"), ("start_kubelet", "n"), ("kubelet of n", 0)),
        (("freeze_container", "n", "c"), ("thaw_container", "n", "c"), ("container c on n", 0)),
        (("partition", "n", "uid", []), ("rejoin", "n", "uid"), ("network of n uid", 0)),
        (("stop", "etcd", 1), ("start", "etcd", 1), ("etcd", 1)),
        (("kill", "etcd"), ("start", "etcd"), ("etcd", 0)),
        (("freeze", "etcd", 2), ("thaw", "etcd", 2), ("etcd", 2)),
        (("cut", "etcd", 1), ("mend", "etcd", 1), ("links of etcd", 1)),
        (("delay", "etcd", 1, 0.5), ("mend", "etcd", 1), ("links of etcd", 1)),
        (("certify", "etcd", 1, 60.0), ("heal",), ("certificate of etcd", 1)),
        (("fill", "etcd"), ("relieve", "etcd"), ("space of etcd", 0)),
    ],
)
def test_a_fault_is_open_from_before_it_is_made_until_it_is_taken_back(
    tmp_path: Path, make: tuple[Any, ...], take_back: tuple[Any, ...], target: tuple[str, int]
) -> None:
    """The journal names the target before the provider acts, and until the provider has taken the fault back."""
    path = tmp_path / "journal.jsonl"
    recorder = Recorder(path)
    faults = JournalledFaults("east", recorder, Journal(path, run="r", label="me"), [])  # type: ignore[arg-type]
    getattr(faults, make[0])(*make[1:])
    assert targets(path) == [target]
    getattr(faults, take_back[0])(*take_back[1:])
    assert targets(path) == []
    journalled_at_call = [(name, open_targets) for name, _, _, open_targets in recorder.calls]
    assert journalled_at_call == [(make[0], [target]), (take_back[0], [target])]


def test_a_frozen_container_that_is_killed_leaves_nothing_to_take_back(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    faults = JournalledFaults("east", Recorder(path), Journal(path, run="r", label="me"), [])
    faults.freeze_container("n", "c")
    faults.kill_container("n", container="c")
    assert targets(path) == []


def test_every_fault_of_the_protocol_is_journalled(tmp_path: Path) -> None:
    """A method that is added to `Faults` is either a question or writes to the journal."""
    path = tmp_path / "journal.jsonl"
    for name, method in inspect.getmembers(Faults, inspect.isfunction):
        if name.startswith("_") or name in QUESTIONS:
            continue
        path.unlink(missing_ok=True)
        faults = JournalledFaults("east", Recorder(path), Journal(path, run="r", label="me"), [])  # type: ignore[arg-type]
        size = path.stat().st_size
        getattr(faults, name)(*[1] * (len(inspect.signature(method).parameters) - 1))
        closes = name in {
            "resume_heartbeat",
            "start_kubelet",
            "thaw_container",
            "kill_container",
            "start",
            "thaw",
            "mend",
            "relieve",
        }
        assert closes or path.stat().st_size > size, name
