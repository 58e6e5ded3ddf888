"""The calendar, the plan, the runbooks and the incidents say what the files and the records show."""

from __future__ import annotations

import json
import shutil
from datetime import date, datetime
from hashlib import sha256
from html import escape
from pathlib import Path
from typing import Any

import icalendar
import pytest
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills.continuity import files, history, readiness
from tests.unit.drill_sample import write_drill
from tests.webhook import webhook

EXAMPLES = Path(__file__).parents[4] / "fixtures" / "continuity"
SHOP, FAILOVER = "网上商店", "区域故障切换"


@pytest.fixture(autouse=True)
def _in_a_repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shutil.copytree(EXAMPLES, tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("no_proxy", "*")


def drill(day: str, **options: Any) -> Path:
    options = {"scheduled": FAILOVER, "service": SHOP, **options}
    return write_drill(
        Path("k8sha-out/drills", day), started=datetime.fromisoformat(f"{day}T09:00Z"), **options
    )


def k8sha(*arguments: str, on: str = "2026-03-01") -> Result:
    return CliRunner().invoke(app, [*arguments, "--on", on, "--debug"])


def edit(path: str | Path, old: str, new: str) -> None:
    text = Path(path).read_text()
    assert old in text
    Path(path).write_text(text.replace(old, new))


def statuses(on: str = "2026-03-01") -> list[tuple[str, str | None]]:
    return [
        (row["status"], row["verdict"])
        for row in json.loads(k8sha("calendar", "--json", on=on).stdout)["drills"]
    ]


def test_a_drill_is_planned_due_overdue_and_done() -> None:
    """The newest run gives the result."""
    drill("2026-02-12", rto=(70, 71))
    drill("2026-02-20")
    assert [statuses(f"2026-{day}")[0] for day in ("01-26", "01-27", "02-10", "02-11", "02-12", "02-20")] == [
        ("planned", None), ("due", None), ("due", None), ("overdue", None), ("done", "failed"), ("done", "passed"),
    ]  # fmt: skip
    output = k8sha("calendar").output
    assert "failed on 2026-02-12, then passed on 2026-02-20 (test cluster)" in output


@pytest.mark.parametrize(
    "options",
    [
        {"status": "crashed"},
        {"status": "aborted"},
        {"type": "tabletop"},
        {"service": "x"},
        {"day": "2026-01-05"},
    ],
)
def test_another_or_an_unfinished_run_leaves_a_drill_overdue(options: dict[str, str]) -> None:
    """The exit code says so."""
    drill(**{"day": "2026-02-10", **options})
    assert ("overdue", None) in statuses()
    assert k8sha("calendar").exit_code == 1


def test_a_run_counts_for_one_date_and_an_overdue_drill_outlives_new_year() -> None:
    """A year without a drill is no success."""
    entries = [
        {"name": "Quorum", "drill_name": "lost-quorum", "date": day}
        for day in ("2025-12-10", "2025-12-17")
    ]
    Path("schedule.yaml").write_text(json.dumps({"annual_drills": [{"drills": entries}]}))
    drill("2025-12-16", scheduled="")
    assert statuses("2025-12-31") == [("overdue", None), ("done", "passed")]
    assert statuses("2026-01-02") == [("overdue", None)]
    empty = k8sha("calendar", on="2026-04-01")
    assert (empty.exit_code, empty.output) == (5, "2026 has no drill; try --year 2025\n")


def test_the_next_date_of_a_drill_gets_into_the_calendar() -> None:
    """Where the schedule has no later entry for it."""
    drill("2026-02-10", next_date=date(2026, 3, 10))
    assert statuses() == [("done", "passed"), ("due", None), ("planned", None)]


def test_an_event_keeps_its_uid_when_the_drill_moves() -> None:
    """A second import updates it."""
    k8sha("calendar", "--ics", "before.ics")
    edit("schedule.yaml", "2026-02-10", "2026-03-10")
    k8sha("calendar", "--ics", "after.ics")
    before, after = (
        icalendar.Calendar.from_ical(Path(f"{n}.ics").read_bytes()).events
        for n in ("before", "after")
    )
    assert before[0]["uid"] == after[0]["uid"] != after[1]["uid"]
    assert (after[0].start, after[0]["summary"]) == (date(2026, 3, 10), f"{FAILOVER} (due)")


def test_only_what_is_overdue_is_notified(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only on request, and a refusal leaves the exit code alone."""
    with webhook(500) as hook:
        monkeypatch.setenv("HOOK", hook.url)
        monkeypatch.setenv("K8SHA_NOTIFY", "env:HOOK")
        k8sha("calendar")
        assert k8sha("calendar", "--notify", "env:K8SHA_NOTIFY", on="2026-01-01").exit_code == 0
        assert k8sha("calendar", "--notify", "env:K8SHA_NOTIFY", on="2026-06-01").exit_code == 1
    (body,) = hook.bodies
    assert body["text"].splitlines() == [
        f"drill {FAILOVER} was due on 2026-02-10: platform team",
        "IMP-2 (Switch regions by one command) was due on 2026-05-15: platform team",
    ]


def test_a_recorded_drill_covers_a_critical_service() -> None:
    """Also where the schedule does not name the service."""
    edit("schedule.yaml", ", 订单数据库", "")
    assert "订单数据库 is critical, and no drill" in k8sha("bcp", "check").output
    drill("2026-02-10", service="订单数据库")
    assert k8sha("bcp", "check").exit_code == 0


def verdict_of_shop(today: date = date(2026, 3, 1)) -> str:
    return readiness.of(files.load([Path()]), history.load([], today).drills, today)[1].verdict


@pytest.mark.parametrize(
    ("rto", "verdict"), [("30m", "passed"), ("31.4s", "inconclusive"), ("20s", "failed")]
)
def test_measurements_are_judged_by_the_bia_of_today(rto: str, verdict: str) -> None:
    """The drill passed its own limit of 60 s with [31.2, 31.6]. After a year it says nothing."""
    drill("2026-02-10")
    edit("bia.yaml", "rto: 30m", f"rto: {rto}")
    assert (verdict_of_shop(), verdict_of_shop(date(2027, 3, 1))) == (verdict, "not evaluated")


def test_a_pass_elsewhere_or_an_edit_hides_no_failure() -> None:
    """Neither does an earlier pass."""
    drill("2026-02-09")
    failed = drill("2026-02-10", rto=(70, 71))
    drill("2026-02-11", clusters=("laptop",))
    drill("2026-02-12", name="lost-pod")
    assert verdict_of_shop() == "failed"
    # killed before its verdict.
    failed.write_text("".join(failed.read_text().splitlines(keepends=True)[:-2]))
    assert verdict_of_shop() == "inconclusive"
    edit(failed, '"failed"', '"passed"')
    assert verdict_of_shop() == "inconclusive"


def test_the_pages_have_measurements_steps_and_incidents() -> None:
    """The fault is no step of a runbook, and a verification without a record is marked."""
    drill("2026-02-10")
    assert (
        "1 of 3 services met RTO and RPO in drills, 2 not measured"
        in k8sha("bcp", "render", "--out", "bcp").output
    )
    runbook, page = (
        Path(f"bcp/runbook-{SHOP}.md").read_text(),
        Path("bcp/improvements.md").read_text(),
    )
    assert "<td>[31.2, 31.6] s</td>" in Path("bcp/plan.html").read_text()
    assert "| 1 | Decide: Restore from the snapshot? |" in runbook
    assert "Stop two members" not in runbook
    assert "No drill has rehearsed" in Path("bcp/runbook-月度报表.html").read_text()
    assert "**not proved**" in page
    assert "| P3 | 1 | 3 min" in page


def test_a_runbook_has_the_commands_that_the_drill_ran() -> None:
    """Without their secrets, and not from a copy that was changed."""
    folder = drill("2026-02-10").parent
    (run,) = history.load([folder], date(2026, 3, 1)).drills
    source = (
        b"steps: [{name: Fault, during: [{name: Restore, command: restore --password hunter22}]}]"
    )
    (folder / "drill.yaml").write_bytes(source)
    assert readiness.commands(run) == {}
    attachment = run.end.attachments[0].model_copy(update={"sha256": sha256(source).hexdigest()})
    run.end = run.end.model_copy(update={"attachments": (attachment,)})
    assert readiness.commands(run) == {"Restore": "restore --password '[redacted]'"}


def test_the_examples_in_a_virtual_environment_are_not_read() -> None:
    """A name matches whatever its case and separators."""
    shutil.copytree(EXAMPLES, ".venv/lib/site-packages/examples")
    edit("schedule.yaml", FAILOVER, "Lost Quorum")
    drill("2026-02-10", scheduled="")
    assert statuses() == [("done", "passed"), ("planned", None)]


def test_a_withheld_copy_yields_to_its_original() -> None:
    """An evidence pack was unpacked among the records."""
    original = drill("2026-02-10")
    with Record(Path(shutil.copy(original, "k8sha-out/record.jsonl"))) as copy:
        copy.append("note", {"withheld": {}})
    assert [record.path for record in history.load([], date(2026, 3, 1)).records] == [original]


def test_users_text_stays_text() -> None:
    """A name is no markup and no path, two names share no file, and a password is masked."""
    name = "../<b>a</b> | ![x](y) *z*"
    service = {
        "criticality": "low",
        "rto": "1h",
        "rpo": "1h",
        "contacts": ["Ada"],
        "db": {"password": "hunter22"},
    }
    Path("bia.yaml").write_text(
        json.dumps({"services": [{"name": text, **service} for text in (name, name.upper())]})
    )
    k8sha("bcp", "render", "--out", "bcp")
    assert f">{escape(name)}</a></td>" in Path("bcp/plan.html").read_text()
    runbooks = [path.read_text() for path in Path("bcp").glob("runbook-*.html")]
    assert [("<li>Ada</li>" in text, "hunter22" in text) for text in runbooks] == [
        (True, False)
    ] * 2


def test_the_times_of_an_incident_hold_across_zones() -> None:
    """One event is written in UTC."""
    edit("incidents.yaml", "2026-01-20 14:21+08:00", "2026/1/20 6:21 UTC")
    (incident,) = files.load([Path()]).incidents
    assert [incident.time_to(span) for span in ("detect", "respond", "recover")] == [180, 240, 1140]


@pytest.mark.parametrize(
    ("old", "new", "code", "message"),
    [
        ("P3", "p1", 1, "is P1, and no improvement names it"),
        ("14:21", "15:21", 1, f"lasted 79m, more than the RTO of {SHOP} (30m)"),
        (SHOP, "shop", 1, "no BIA file has a service 'shop'"),
        ("P3", "P5", 2, "incidents.yaml:5: incidents.0.severity"),
        ("14:21", "13:21", 2, "is before started"),
        ("14:21+08:00", "14:21", 2, "others have none"),
        (" 14:21+08:00", "", 2, "is not a date with a time of day"),
    ],
)
def test_findings_and_mistakes_of_incidents(old: str, new: str, code: int, message: str) -> None:
    """Each with its exit code."""
    edit("incidents.yaml", old, new)
    result = k8sha("bcp", "check")
    assert (result.exit_code, message in result.output) == (code, True), result.output
