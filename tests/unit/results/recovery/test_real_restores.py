"""Only a passed real restore of this data of this cluster lets a report say "restores"."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.plugin.recording.earlier_restores import EarlierRestores
from pytest_k8sha.results.recovery.entry import DataState
from pytest_k8sha.results.recovery.table import recovery_table
from tests.unit.results.recovery.samples import (
    CLAIM,
    NO_BACKUP,
    coverage,
    database,
    restore,
    restored,
    write_drill,
    write_run,
)

FIRST_CLAIM = ObjectRef(CLAIM, "pg-1", "shop")
SECOND_CLAIM = ObjectRef(CLAIM, "pg-2", "shop")


def entry_of(*records):
    (entry,) = recovery_table(reports.load(records)).entries
    return entry


def check(folder, *, compare=(), trials=None, **fields):
    """Records a read-only run that was started in the folder, with what it finds of earlier ones."""
    session = SimpleNamespace(
        options=SimpleNamespace(out=folder / "out", record=None, compare=compare),
        config=SimpleNamespace(
            invocation_params=SimpleNamespace(dir=folder), getoption=lambda *_: trials
        ),
        notes=[],
    )
    result = coverage(database(**fields))
    EarlierRestores(session).add_to(result, "uid-1")
    return write_run(folder / "out", result)


@pytest.mark.parametrize(
    ("restores", "is_proved"),
    [
        pytest.param([], False, id="none"),
        pytest.param([restore()], True, id="passed"),
        pytest.param([restore("inconclusive")], False, id="inconclusive"),
        pytest.param([restore("failed", days_ago=2), restore()], False, id="one of two backups"),
        pytest.param([restore(data=ObjectRef("Cluster", "pg", "lab"))], False, id="other data"),
        pytest.param([restore(data=FIRST_CLAIM)], False, id="one of two claims"),
        pytest.param(
            [restore(data=FIRST_CLAIM), restore(data=SECOND_CLAIM)], True, id="all claims"
        ),
        pytest.param([restore(days_ago=400)], False, id="too old"),
    ],
)
def test_the_restores_of_the_same_run(tmp_path, restores, is_proved):
    entry = entry_of(write_run(tmp_path, coverage(database()), restored(*restores)))

    assert entry.is_proved is is_proved
    assert ("restores" in entry.restored) is is_proved


@pytest.mark.parametrize(
    "place", ["out/earlier", "out/drills/d1", "k8sha-out/drills/d1", "trials/a/b/c"]
)
def test_a_check_cites_an_earlier_restore_with_its_figures(tmp_path, place):
    write_drill(tmp_path / place, restore())

    entry = entry_of(check(tmp_path, trials=tmp_path / "trials"))

    assert entry.is_proved
    assert (entry.restore.rpo, entry.restore.duration) == (42, 17)


@pytest.mark.parametrize(
    ("first", "second", "state"),
    [
        ("passed", "failed", DataState.RESTORE_FAILED),
        ("failed", "passed", DataState.BACKED_UP),
        ("failed", "inconclusive", DataState.RESTORE_FAILED),
    ],
)
def test_the_last_restore_with_a_verdict_decides(tmp_path, first, second, state):
    write_drill(tmp_path / "out/z", restore(first, days_ago=5))
    write_run(tmp_path / "out/a", restored(restore(second)))

    assert entry_of(check(tmp_path)).state is state


def test_another_cluster_of_the_same_name_proves_nothing(tmp_path):
    other = write_run(tmp_path / "out/earlier", restored(restore()), uid="uid-2")

    assert not entry_of(other, check(tmp_path)).restores


def test_a_database_is_matched_by_the_object_of_its_operator(tmp_path):
    write_drill(tmp_path / "out/d1", restore())

    record = check(
        tmp_path, data="StatefulSet shop/pg-a", operator_kind="Cluster", operator_name="pg"
    )

    assert entry_of(record).is_proved


@pytest.mark.parametrize(
    "change", [{"created": "2026-03-02T00:00:00Z"}, NO_BACKUP, {"status": "overdue"}]
)
def test_a_pass_ends_when_the_data_is_recreated_or_its_backups_stop(tmp_path, change):
    write_drill(tmp_path / "out/d1", restore())

    assert not entry_of(check(tmp_path, **change)).is_proved


def test_a_restore_that_only_the_tool_reports_proves_nothing(tmp_path):
    entry = entry_of(
        check(tmp_path, last_restore="2026-03-01T00:00:00Z", restored_by="Restore velero/x")
    )

    assert not entry.was_restored
    assert "Restore velero/x" in entry.restore_details[0]


def test_an_edited_record_proves_nothing(tmp_path):
    edited = write_run(tmp_path / "out/earlier", restored(restore("failed")))
    edited.write_text(edited.read_text().replace('"failed"', '"passed"'))

    record = check(tmp_path)

    assert not entry_of(record).was_restored
    assert not entry_of(edited, record).was_restored


def test_a_restore_outlasts_the_night_that_made_it(tmp_path):
    first = write_run(tmp_path / "first", restored(restore()))
    second = check(tmp_path / "second", compare=[first])
    first.unlink()

    assert entry_of(check(tmp_path / "third", compare=[second])).is_proved
