"""The status of Chaos Mesh, read for what it proves."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh.status import Status


def record(
    phase: str = "Injected", injected: int = 1, recovered: int = 0, **more: Any
) -> dict[str, Any]:
    return {
        "id": "shop/web-0/main",
        "selectorKey": ".",
        "phase": phase,
        "injectedCount": injected,
        "recoveredCount": recovered,
        **more,
    }


def status(*records: dict[str, Any], desired: str = "Run", **conditions: str) -> Status:
    return Status.of(
        {
            "status": {
                "conditions": [
                    {"type": kind, "status": value} for kind, value in conditions.items()
                ],
                "experiment": {"desiredPhase": desired, "containerRecords": list(records)},
            }
        }
    )


def test_an_object_without_status_proves_nothing() -> None:
    """What the controller has not looked at is not injected, and says so."""
    empty = Status.of({})
    assert not empty.injected
    assert "no target was selected" in empty.describe()
    assert "no pod is selected" in empty.describe(("no pod is selected",))


def test_all_recovered_without_an_injection_is_no_recovery() -> None:
    """AllRecovered=True is what an experiment that never began looks like; the counts tell them apart."""
    never = status(
        record("Not Injected", 0, 0), desired="Stop", AllRecovered="True", Selected="True"
    )
    assert not never.ever_injected
    done = status(record("Not Injected", 1, 1), desired="Stop", AllRecovered="True")
    assert done.ever_injected


@pytest.mark.parametrize(
    ("records", "injected"),
    [
        ([record()], True),
        ([record(), record("Not Injected", 0)], False),
        ([record("Not Injected/Wait", 0)], False),
        ([record("Injected/Wait", 1)], False),
        ([record("Injected", 0)], False),
        ([], False),
    ],
)
def test_injected_means_every_record_now(records: list[dict[str, Any]], injected: bool) -> None:
    """One target that is missed, or one on its way, is no injection; neither is a phase without a count."""
    assert status(*records, AllInjected="True").injected is injected


def test_the_controllers_own_words() -> None:
    """A failure is told in the words of the newest event of the record, and how many more there are."""
    events = [
        {"type": "Failed", "operation": "Apply", "message": "old"},
        {
            "type": "Failed",
            "operation": "Apply",
            "message": "rpc error: unknown: tc: no such qdisc",
        },
        {"type": "Succeeded", "operation": "Apply", "message": ""},
    ]
    seen = status(
        record("Not Injected/Wait", 0, events=events),
        record("Not Injected/Wait", 0, id="shop/web-1", events=events),
    )
    message = seen.describe()
    assert "injected into 0 of 2 targets (Not Injected/Wait)" in message
    assert "shop/web-0/main: rpc error: unknown: tc: no such qdisc (and 1 more)" in message
    assert seen.pods == ("shop/web-0", "shop/web-1")


def test_what_a_controller_that_died_did_not_write_down() -> None:
    """Its successor leads since ten o'clock: what was called injected before is known to it, and may be taken back.
    What was called so since, or never, may have been begun twice."""
    at = {"type": "Succeeded", "operation": "Apply", "timestamp": "2026-05-01T09:59:{}Z"}
    first, last = ([{**at, "timestamp": at["timestamp"].format(second)}] for second in ("58", "59"))
    seen = status(
        record(id="shop/a/main", events=first),
        record(id="shop/b/main", events=last),
        record(id="shop/c/main", events=[]),
    )
    since = datetime(2026, 5, 1, 9, 59, 59, 500_000, tzinfo=UTC)
    assert seen.unwritten(["shop/a", "shop/d"], since) == ("shop/b", "shop/c", "shop/d")
