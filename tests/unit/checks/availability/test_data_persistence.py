"""Where the persistence check writes its marker file, and how it cleans up after a failed write."""

from __future__ import annotations

from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.disruptions import pod_loss
from pytest_k8sha.checks.availability.stateful import data_persistence
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import ApiError, TransportError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.journal import Journal, read
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.writes import marker_files
from tests.unit.checks.availability.test_serving_rules import ledger
from tests.unit.workload_sample import workload


def test_the_data_folder_is_where_the_claim_is_mounted():
    [data] = data_persistence.places(ledger(data="/data/", scratch="/scratch"))

    assert data.container == "ledger"
    assert data.folder == "/data"
    assert data.lies == "persistentVolumeClaim data"
    assert data.labels == "app=ledger"


def test_an_empty_dir_is_not_a_data_folder():
    assert list(data_persistence.places(ledger(scratch="/scratch"))) == []


@pytest.mark.parametrize(
    ("mounts", "container", "volume"),
    [
        ({"data": "/var/lib"}, "ledger", "persistentVolumeClaim data"),
        ({"data": "/var/lib", "scratch": "/var/lib/ledger"}, "ledger", "emptyDir scratch"),
        ({"data": "/var/lib/led"}, "agent", "the container's own files"),
    ],
    ids=["parent", "nested-mount", "only-a-prefix"],
)
def test_an_annotated_data_folder_is_on_the_nearest_mount_above_it(mounts, container, volume):
    annotations = {data_persistence.DATA_ANNOTATION: "/var/lib/ledger/"}

    [data] = data_persistence.places(ledger(annotations, **mounts))

    assert data.folder == "/var/lib/ledger"
    assert data.container == container
    assert data.lies == volume


class FailingContainer:
    """Answers commands with ``failure``. A write still creates its file, unless the command could not start."""

    def __init__(self, failure, *, can_remove):
        self.failure = failure
        self.can_remove = can_remove
        self.files = set()

    def execute(self, _client, _namespace, _pod, command, **_):
        script = command[2]
        path = command[-1]
        if script == marker_files.REMOVE and self.can_remove:
            self.files.discard(path)
            return ExecResult(0, "", "")

        if script == marker_files.WRITE and not isinstance(self.failure, ApiError):
            self.files.add(path)
        if isinstance(self.failure, Exception):
            raise self.failure
        return self.failure


def write_marker(container, monkeypatch, tmp_path):
    """Tries to write a marker file in the container, and cleans up."""
    monkeypatch.setattr(marker_files, "execute", container.execute)
    journal = Journal(tmp_path / "journal.jsonl", run="r1", label="me")
    pod = {"metadata": {"name": "db-0"}, "status": {"phase": "Running"}}
    cluster = SimpleNamespace(
        name="east",
        client=None,
        journal=journal,
        resource=lambda *_: SimpleNamespace(list=lambda *_, **__: [pod]),
        guard=SimpleNamespace(journal=journal, uid=""),
    )
    target = pod_loss.PodTarget(workload("db"), "db-0")
    folder = marker_files.DataFolder("shop", "app=db", "db", "/data", "a claim")
    judge = Judge()

    with ExitStack() as cleanup:
        written = data_persistence._write_marker(cluster, judge, cleanup, target, folder, "marker")

    return SimpleNamespace(
        written=written, verdict=judge.conclude()[0], pending_cleanup=read(journal.path).open
    )


@pytest.mark.parametrize(
    ("failure", "can_remove"),
    [
        (TransportError("timeout", method="EXEC", path="/", cause="late"), True),
        (ExecResult(1, "", "No space left on device"), True),
        (ApiError(500, method="EXEC", path="/", message="no such program: sh"), False),
    ],
    ids=["response-lost", "disk-full", "no-shell"],
)
def test_a_failed_write_leaves_no_marker(failure, can_remove, monkeypatch, tmp_path):
    container = FailingContainer(failure, can_remove=can_remove)

    attempt = write_marker(container, monkeypatch, tmp_path)

    assert not attempt.written
    assert attempt.verdict is Verdict.INCONCLUSIVE
    assert container.files == set()
    assert not attempt.pending_cleanup


def test_a_marker_that_cannot_be_removed_stays_in_the_journal(monkeypatch, tmp_path):
    reset = TransportError("reset", method="EXEC", path="/", cause="gone")
    container = FailingContainer(reset, can_remove=False)

    attempt = write_marker(container, monkeypatch, tmp_path)

    assert not attempt.written
    assert attempt.verdict is Verdict.INCONCLUSIVE
    assert container.files == {"/data/.marker"}
    assert attempt.pending_cleanup
