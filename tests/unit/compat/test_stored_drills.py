"""The drill lines of earlier releases are read with the fields that only their texts and their order had."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills import report
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.drill_record import AFTER_REMOVAL, Event, Objective
from tests.unit.drill_sample import PLAN

START = datetime(2026, 3, 10, 9, tzinfo=UTC)


def stored(folder, *entries):
    """Writes a drill with these entries, and reads it."""
    with Record(folder / "record.jsonl", "drill") as record:
        for entry in (PLAN, *entries):
            drill_record.append(record, "drill", entry)

    (drill,) = drill_record.load(record.path)
    return drill


@pytest.mark.parametrize("by_itself", [True, False])
def test_a_recovery_time_counts_only_while_the_fault_was_active(tmp_path, by_itself):
    recovery = "[70.2, 70.9] s after Stop etcd, and after Cordon"
    drill = stored(
        tmp_path,
        Event(kind="fault", time=START),
        Event(kind="fault removed", time=START + timedelta(seconds=80 if by_itself else 70)),
        Event(kind="service back", time=START + timedelta(seconds=71), text=recovery),
        Objective(name="rto", limit=60, lo=70),
    )

    back = drill.events[-1]
    assert back.fault == "Stop etcd"
    assert back.text == (recovery if by_itself else AFTER_REMOVAL)
    assert drill.back_after_removal == ([] if by_itself else [back])
    assert ("[70.2, 70.9]" in report.render(drill)) == by_itself
    assert drill.intact


def test_the_method_says_that_an_rpo_is_not_that_of_a_service(tmp_path):
    objective = Objective(name="rpo", limit=1, method="writes to the API of lab, none")

    rpo = stored(tmp_path, objective).objectives["rpo"]

    assert rpo.subject == drill_record.MEASURED_BY["ledger.api"]
    assert not rpo.is_of_service
