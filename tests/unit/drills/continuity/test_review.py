"""What does not add up in the files of business continuity is said with file, line and field."""

from __future__ import annotations

import json
from datetime import date
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.drills.continuity import files, review

EXAMPLES = Path(__file__).parents[4] / "fixtures" / "continuity"

TODAY = date(2026, 3, 1)

BIA = """
services:
- {{name: shop, criticality: high, rto: {rto}, rpo: 5m, priority: {priority}, dependencies: [database]}}
- {{name: database, criticality: high, rto: 30m, rpo: 5m, priority: 2}}
critical_resources: [{{name: database, ha_config: {{backup_frequency: {backups}}}}}]
recovery_strategies: [{{scenario: lost zone, estimated_rto: {estimate}}}]
"""

DONE = "title: a, status: completed, completed_at: 2026-02-02, verification: {result: passed}"


def findings(folder: Path, **texts: str) -> list[tuple[str, str]]:
    """Field and message of all that does not add up in files of these texts."""
    for name, text in texts.items():
        (folder / f"{name}.yaml").write_text(text)
    return [
        (problem.field, problem.message)
        for problem in review.contradictions(files.load([folder]), TODAY)
    ]


def test_the_examples_add_up() -> None:
    """The files that travel with the package have no finding and no note."""
    opened = files.load([EXAMPLES])
    assert review.contradictions(opened, TODAY) == []
    assert not review.unknown_recoveries(opened)


def test_a_supplier_without_an_rto_gets_a_note(tmp_path: Path) -> None:
    text = (EXAMPLES / "bia.yaml").read_text()
    (tmp_path / "bia.yaml").write_text(text.replace("type: supplier, rto: 15m", "type: supplier"))

    (note,) = review.unknown_recoveries(files.load([tmp_path]))

    assert (note.line, note.field) == (15, "business_services.0.dependencies")
    assert "短信平台" in note.message


@pytest.mark.parametrize(
    ("change", "field", "message"),
    [
        ({}, "", ""),
        (
            {"rto": "15m", "estimate": "15m"},
            "services.0.rto",
            "an RTO of 15m and depends on database, which promises 30m",
        ),
        ({"priority": "1"}, "services.0.priority", "shop is recovered before database, on which"),
        (
            {"backups": "1h"},
            "critical_resources.0.ha_config.backup_frequency",
            "1h apart, more than the RPO of shop (5m)",
        ),
        (
            {"estimate": "45m"},
            "recovery_strategies.0.estimated_rto",
            "45m (estimated) is more than the RTO of database (30m)",
        ),
    ],
)
def test_objectives_fit_what_they_rest_on(
    change: dict[str, str], field: str, message: str, tmp_path: Path
) -> None:
    """Dependencies, the order of recovery, backups and strategies; equal times fit."""
    values = {"rto": "1h", "priority": "2", "backups": "5m", "estimate": "30m"} | change
    result = findings(tmp_path, bia=BIA.format(**values))
    assert [entry[0] for entry in result] == ([field] if field else [])
    assert all(message in text for _, text in result)


def test_a_critical_service_has_a_drill_each_year(tmp_path: Path) -> None:
    """A drill of another year does not count, and neither does one that names another service."""
    bia = "".join(
        f"- {{name: {name}, criticality: {level}, rto: 1h, rpo: 5m}}\n"
        for name, level in (("shop", "critical"), ("web shop", "low"))
    )
    bia = f"services:\n{bia}"
    schedule = (
        "annual_drills: [{{quarter: Q1, drills: [{{name: {}, date: {}, services: [{}]}}]}}]\n"
    )
    assert findings(tmp_path, bia=bia) == []  # without a calendar nothing is known
    for name, day, services, message in (
        ("failover", "2026-02-01", "shop", ""),
        ("failover of the shop", "2026-02-01", "", ""),
        ("failover of the web shop", "2026-02-01", "", "no drill of 2026 names it"),
        ("a workshop", "2026-02-01", "", "no drill of 2026 names it"),
        ("failover", "2025-02-01", "shop", "no drill is planned for 2026"),
        ("failover", "2026-02-01", "", "no drill of 2026 names it"),
    ):
        result = findings(tmp_path, bia=bia, schedule=schedule.format(name, day, services))
        assert [field for field, _ in result] == (["services.0.name"] if message else []), (
            name,
            day,
        )
        assert all(message in text for _, text in result)
    result = findings(tmp_path, bia=bia, schedule=schedule.format("shop", "2026-02-01", "shoe"))
    assert result == [("annual_drills.0.drills.0.services.0", "no BIA file has a service 'shoe'")]


def test_a_drill_lies_in_its_quarter(tmp_path: Path) -> None:
    """Unless the year of the team begins in another month, so that most drills do not."""
    text = "annual_drills:\n- quarter: Q1\n  drills:\n" + 3 * "  - {{name: a, date: {}}}\n"
    stray = ("annual_drills.0.drills.2.date", "2026-04-03 is in Q2, and the drill is listed in Q1")
    assert findings(tmp_path, schedule=text.format("2026-01-03", "2026-03-31", "2026-04-03")) == [
        stray
    ]
    assert findings(tmp_path, schedule=text.format("2026-04-03", "2026-05-31", "2026-06-30")) == []


@pytest.mark.parametrize(
    ("entry", "field", "message"),
    [
        (DONE, "", ""),
        ("title: a, status: In Progress, due: 2026-03-01", "", ""),
        (
            "title: a, status: planned, due: 2026-02-28",
            "due",
            "was due on 2026-02-28 and is planned",
        ),
        (
            "title: a, status: planned, estimated_start: 2026-02-01",
            "estimated_start",
            "was to begin on 2026-02-01",
        ),
        (
            DONE.replace("passed", "failed"),
            "verification.result",
            "the result of its verification is 'failed'",
        ),
        ("title: a, status: completed, completed_at: 2026-02-02", "status", "has no verification"),
        (f"{DONE}, created_at: 2026-02-03", "completed_at", "before it was created"),
        (
            f"{DONE}, dependencies: [IMP-2]",
            "dependencies.0",
            "is completed, and waits for IMP-2, which is planned",
        ),
        (
            f"{DONE}, dependencies: [IMP-3]",
            "dependencies.0",
            "waits for IMP-3, which is in no file",
        ),
        (
            "title: a, status: planned, estimated_start: 2026-04-01, depends_on: [IMP-2]",
            "depends_on.0",
            "IMP-1 begins on 2026-04-01 and waits for IMP-2, which is planned for 2026-05-01",
        ),
        ("title: a, status: planned, estimated_start: 2026-05-01, depends_on: [IMP-2]", "", ""),
        (
            "title: a, status: open, depends_on: [IMP-4]",
            "depends_on.0",
            "waits for IMP-4, which is cancelled",
        ),
        (
            "title: a, status: open, due: 2026-04-01, depends_on: [IMP-2]",
            "depends_on.0",
            "is due on 2026-04-01",
        ),
    ],
)
def test_improvements_keep_their_order(
    entry: str, field: str, message: str, tmp_path: Path
) -> None:
    """One that waits for a later one, is overdue, or is closed without a proof is named; the others are not. The files
    of a folder know each other."""
    later = (
        "improvements:\n- {id: IMP-2, title: b, status: planned, estimated_completion: 2026-05-01}\n"
        "- {id: IMP-4, title: c, status: cancelled}\n"
    )
    result = findings(tmp_path, first=f"improvements: [{{id: IMP-1, {entry}}}]\n", second=later)
    assert [name for name, _ in result] == ([f"improvements.0.{field}"] if field else [])
    assert all(message in text for _, text in result)


def test_the_command_prints_what_does_not_add_up(tmp_path: Path) -> None:
    """Exit code 0 where all adds up, 1 with findings, 2 with a mistake in a file; `--json` has the same."""

    def check(*words: object) -> tuple[int, str]:
        result = CliRunner().invoke(app, ["bcp", "check", *map(str, words)])
        return result.exit_code, result.output

    assert check(EXAMPLES, "--on", TODAY)[0] == 0
    code, output = check(EXAMPLES, "--on", "2027-01-01")
    assert code == 1
    assert (
        f"{EXAMPLES / 'bia.yaml'}:11: business_services.0.name: 网上商店 is critical, and no drill"
        in output
    )
    assert "3 findings as of 2027-01-01 in 3 services, 2 drills and 2 improvements" in output
    code, output = check(EXAMPLES, "--on", "2027-01-01", "--json")
    assert (code, len(json.loads(output)["findings"])) == (1, 3)
    (tmp_path / "bia.yaml").write_text("services: []\n")
    assert check(EXAMPLES, tmp_path)[0] == 2
