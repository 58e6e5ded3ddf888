"""A drill opens improvements, and only a drill or a check that passed closes them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import app
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills.continuity import drill_record, files, follow_up
from pytest_k8sha.drills.continuity.history import History
from tests.unit.drill_sample import write_drill

FILE = Path("improvements.yaml")
SLOW = (70, 71)
CONFIG_MAP = """\
kind: ConfigMap
data:
  improvements.yaml: |
    improvements:
      # 来自评审
      - id: "IMP-2025-007"
        title: 分散副本  # by zone
        status: in-progress
        created_at: 2025-03-05

    # figures
    metrics:
      total_improvements: 1
"""


@pytest.fixture(autouse=True)
def _in_a_repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def drill(day: int, **options: Any) -> drill_record.DrillResult:
    path = write_drill(
        Path(f"k8sha-out/drills/{day}"), started=datetime(2025, 3, day, 9, tzinfo=UTC), **options
    )
    return drill_record.load(path)[-1]


def bcp(*arguments: str) -> Result:
    return CliRunner().invoke(app, ["bcp", *arguments, "--debug"])


def statuses() -> list[str]:
    return [entry.status for entry in files.load([FILE]).improvements]


def test_a_finding_is_opened_once_closed_by_a_pass_and_opened_again() -> None:
    """The team's lines stay, the metrics follow, and the same records change nothing a second time."""
    FILE.write_text(CONFIG_MAP)
    assert "opened IMP-2025-008" in follow_up.after_drill(FILE, drill(10, rto=SLOW))[0]
    assert "IMP-2025-008 stays open" in follow_up.after_drill(FILE, drill(11, rto=SLOW))[0]
    passed = drill(12)
    assert follow_up.after_drill(FILE, passed) == [
        "closed IMP-2025-008: the drill lost-quorum passed on 2025-03-12"
    ]
    assert files.load([FILE]).improvements[1].record_heads == [passed.records[0].head]
    follow_up.after_drill(FILE, drill(13, rto=SLOW))
    assert statuses() == ["in-progress", "completed", "open"]
    text = FILE.read_text()
    assert text.startswith(CONFIG_MAP.partition("\n\n")[0])
    assert text.endswith("\n\n    # figures\n    metrics:\n      total_improvements: 3\n")
    assert (bcp("update").exit_code, FILE.read_text()) == (0, text)
    assert bcp("check", "--records", "k8sha-out", "--on", "2025-03-14").exit_code == 0


@pytest.mark.parametrize(
    ("day", "options", "edit", "reason"),
    [
        (9, {}, ("", ""), "has not run since 2025-03-10"),
        (11, {"status": "aborted"}, ("", ""), "inconclusive (aborted)"),
        (11, {"rto": (59, 61)}, ("", ""), "has not passed: inconclusive"),
        (11, {"clusters": ("laptop",)}, ("", ""), "no record has the drill lost-quorum on east"),
        (11, {}, ("rto: 60.0", "rto: 20"), "did not show rto within 20"),
        (11, {}, ("Stop two", "Stop three"), "without the step 'Stop three members'"),
    ],
)
def test_a_weaker_drill_closes_nothing(
    day: int, options: dict[str, Any], edit: tuple[str, str], reason: str
) -> None:
    """An older run, one that did not pass, another cluster, a looser limit, another fault."""
    follow_up.after_drill(FILE, drill(10, rto=SLOW))
    FILE.write_text(FILE.read_text().replace(*edit))
    assert reason in follow_up.after_drill(FILE, drill(day, **options))[0]
    assert statuses() == ["open"]


def test_a_rehearsal_or_a_rollback_that_did_not_run_closes_nothing() -> None:
    """The drill failed on an existing cluster, and so did its rollback. It passes on a test cluster of that name."""
    history = History([*drill(10, rto=SLOW).records, *drill(11).records])
    failed, passed = history.drills
    failed.clusters["east"]["made"], passed.clusters["east"]["made"] = False, True
    failed.steps["r"] = drill_record.StepEntry(
        id="r", name="Undo", kind="command", phase="rollback"
    )
    findings = (*failed.end.findings, drill_record.DrillFinding(subject="Undo", text="exit code 1"))
    failed.end = failed.end.model_copy(update={"findings": findings})
    follow_up.update([FILE], history)
    assert statuses() == ["open", "open"]
    passed.clusters["east"]["made"] = False
    follow_up.update([FILE], history)
    assert statuses() == ["completed", "open"]


def test_a_changed_record_closes_nothing() -> None:
    """Its verdict was edited."""
    drill(10, rto=SLOW)
    path = drill(11, rto=SLOW).records[0].path
    path.write_text(path.read_text().replace('"failed"', '"passed"'))
    bcp("update", str(FILE))
    assert "its record was changed" in bcp("update").output
    assert statuses() == ["open"]


def test_a_word_closes_nothing() -> None:
    """Nor does the head of a record that is missing or failed."""
    failed = drill(10, rto=SLOW)
    follow_up.after_drill(FILE, failed)
    text = FILE.read_text().replace('"open"', "completed") + "  completed_at: 2025-03-11\n"
    for head, reason in {
        "": "without a record",
        "ab": "not among",
        failed.records[0].head: "has not passed",
    }.items():
        FILE.write_text(f"{text}  verification: {{result: passed, record_heads: [{head}]}}\n")
        result = bcp("check", "--records", "k8sha-out")
        assert (result.exit_code, reason in result.output) == (1, True), result.output


def test_a_drill_closes_what_it_verifies_and_a_person_can_reopen_it() -> None:
    """An id that the file lacks is refused before the drill."""
    FILE.write_text(CONFIG_MAP)
    with pytest.raises(UsageError, match="did you mean 'IMP-2025-007'"):
        follow_up.check(FILE, ["IMP-2025-07"])
    assert follow_up.after_drill(FILE, drill(10)) == []
    follow_up.after_drill(FILE, drill(11, verifies=("IMP-2025-007",)))
    assert statuses() == ["completed"]
    FILE.write_text(FILE.read_text().replace('"completed"', "open"))
    assert "it was reopened" in bcp("update").output


def test_a_check_closes_when_it_has_passed_on_each_cluster() -> None:
    """A pass from the day of the opening, before a failure, or on a test cluster (day 8) does not count."""
    criteria = "\n        verify_by: {check: AVL-SPR-001, clusters: [eu, us]}\n\n"
    FILE.write_text(CONFIG_MAP.replace("\n\n", criteria))
    nights = [
        ({"eu": "passed", "us": "passed"}, "has no result for eu since 2025-03-06"),
        ({"eu": "passed", "us": "not evaluated"}, "has no result for us"),
        ({"eu": "failed", "us": "passed"}, "has not passed on eu"),
        ({"eu": "passed"}, "has not passed on eu"),
        (
            {"eu": "passed"},
            "closed IMP-2025-007: the check AVL-SPR-001 on eu, us passed on 2025-03-09",
        ),
    ]
    for day, (verdicts, expected) in enumerate(nights, 5):
        with patch.object(clock, "wall", return_value=datetime(2025, 3, day, 2, tzinfo=UTC)):
            with Record(Path(f"k8sha-out/record-{day}.jsonl"), "run") as record:
                record.append("run.start")
                for cluster, verdict in verdicts.items():
                    record.append("cluster", {"name": cluster, "uid": cluster, "made": day == 8})
                    record.append(
                        "result", {"check": "AVL-SPR-001", "cluster": cluster, "verdict": verdict}
                    )
                record.append("run.end")
        assert expected in bcp("update").output
    assert bcp("check", "--records", "k8sha-out").exit_code == 0


def test_a_pass_replaces_a_failure_under_the_earlier_name_of_the_test() -> None:
    criteria = "\n        verify_by: {check: AVL-SPR-001, clusters: [eu]}\n\n"
    FILE.write_text(CONFIG_MAP.replace("\n\n", criteria))
    nights = [
        (7, "failed", "test_placement.py::test_spread_is_asked_for"),
        (
            8,
            "passed",
            "workloads/test_placement.py::test_replicas_have_a_required_spread_constraint",
        ),
    ]
    for day, verdict, test in nights:
        result = {"check": "AVL-SPR-001", "cluster": "eu", "verdict": verdict}
        with patch.object(clock, "wall", return_value=datetime(2025, 3, day, 2, tzinfo=UTC)):
            with Record(Path(f"k8sha-out/record-{day}.jsonl"), "run") as record:
                record.append("run.start")
                record.append("cluster", {"name": "eu", "uid": "eu", "made": False})
                record.append("result", result | {"nodeid": f"suites/availability/{test}[eu]"})
                record.append("run.end")

    bcp("update")

    assert statuses() == ["completed"]


def test_drills_that_end_together_lose_no_improvement() -> None:
    """Each gets an id of its own, also a drill whose name YAML would read as false."""
    names = ["no", "b", "c"]
    results = [drill(day, name=name, rto=SLOW) for day, name in enumerate(names, 1)]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda result: follow_up.after_drill(FILE, result), results))
    assert {entry.verify_by.drill for entry in files.load([FILE]).improvements} == set(names)
