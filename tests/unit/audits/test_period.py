"""The pack of a period says what its records show, and nothing better."""

from __future__ import annotations

import json
import re
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest
import yaml
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from pytest_k8sha.audits import archive, irregularities, period_summary
from pytest_k8sha.audits.night_coverage import Category
from pytest_k8sha.audits.signing import SigningKey
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills import controls
from pytest_k8sha.drills.continuity import files
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.nightly import stores
from pytest_k8sha.results import store
from pytest_k8sha.results.formats import pdf
from tests.unit import history_sample, year_sample
from tests.unit.audits.command import k8sha
from tests.unit.results.recovery import samples
from tests.unit.year_sample import (
    IN_USE,
    TEST_CLUSTER,
    day_of,
    write_drill,
    write_night,
    write_tabletop,
)

HERE = Path()
PACK = Path("pack.tar.gz")
SAME_NAME = {**TEST_CLUSTER, "name": "prod"}


@pytest.fixture(autouse=True)
def _in_january(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(clock, "wall", lambda: datetime(2026, 1, 15, tzinfo=UTC))
    year_sample.write_files(HERE, [("03-11", "Loss of a zone", "shop-zone")])

    form = (
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    Path("key").write_bytes(ed25519.Ed25519PrivateKey.generate().private_bytes(*form))
    Path("pub").write_bytes(SigningKey(Path("key")).public.pem)


def pack(options: str = "--no-pdf") -> dict[str, Any]:
    """Packs the year, and returns the predicate that verification confirms."""
    k8sha(f"evidence pack . --period 2025 --key key -o {PACK} {options}")
    return json.loads(k8sha(f"verify {PACK} --key pub --json"))["predicate"]


def summary(period: str = "2025", today: str = "2026-01-15") -> period_summary.Summary:
    return period_summary.load(Period.parse(period), files.load([HERE]), [HERE], day_of(today))


def states(period: str = "2025") -> list[str]:
    return [weakness.state for weakness in summary(period).weaknesses]


def edit(path: Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new, 1))


@pytest.mark.slow
def test_a_year_with_its_irregularities() -> None:
    """The figures are right, each link has a target, and the commands of VERIFY.txt succeed."""
    if not (
        any(map(shutil.which, pdf.BROWSERS))
        and shutil.which("openssl")
        and shutil.which("sha256sum")
    ):
        pytest.skip("needs Chromium, openssl and sha256sum")

    year_sample.write_year(HERE)
    predicate = pack("")
    assert predicate["drills"] == {"on time": 9, "late": 1, "missed": 1, "damaged record": 1}
    assert predicate["weaknesses"] == {"closed": 1, "open": 2}
    assert predicate["nights"] == {"checked": 357, "total": 365}
    assert predicate["services"]["reporting"] == "inconclusive"
    assert len(predicate["irregularities"]) == 8

    content = archive.read(PACK)
    assert pdf.page_count(content["report.pdf"]) <= 6
    for page in ("report.html", "nights.html"):
        for link in re.findall(r'href="([^"]+)"', content[page].decode()):
            name, _, anchor = unquote(link).partition("#")
            target = content[name or page]
            assert not anchor or f'id="{anchor}"'.encode() in target

    processes.run(["tar", "xzf", str(PACK)], timeout=300)
    commands = re.findall(r"(?m)^    (\S.*)", content["VERIFY.txt"].decode())
    assert len(commands) == 3
    processes.run(["sh", "-ec", "\n".join(commands)], cwd=Path("pack"), timeout=300)

    edit(Path("pack/plan/plan.html"), "overdue", "done")
    assert "plan/plan.html" in k8sha("verify pack --key pub", 1)


def first_page() -> str:
    """Packs the year, and returns the HTML of the summary's first page."""
    pack()
    body = archive.read(PACK)["report.html"].decode().partition("<body>")[2]
    return body.partition("</section>")[0]


def test_a_late_update_closes_an_improvement_at_the_first_pass() -> None:
    """The file, the plan and the summary agree. After a reopening, neither pass closes it again."""
    write_drill(HERE, "03-11", "shop-zone", 950)
    head = hash_chain.read(write_drill(HERE, "03-27", "shop-zone", 50)).head
    write_drill(HERE, "09-16", "shop-zone", 50)
    k8sha("bcp update improvements.yaml")

    (weakness,) = summary().weaknesses
    assert weakness.ended == weakness.improvement.completed_at == day_of("03-27")
    assert weakness.improvement.record_heads[0] == head
    assert re.search(f"2025-03-27.*{head[:12]}", summary().binder.documents()["improvements.md"])
    assert states("2025-01-01..2025-06-30") == ["closed"]

    edit(Path("improvements.yaml"), '"completed"', "open")
    k8sha("bcp update improvements.yaml")
    assert states() == ["open"]


def test_a_file_that_cites_a_later_pass_has_one_closure() -> None:
    """Earlier releases wrote such files."""
    write_drill(HERE, "03-11", "shop-zone", 950)
    later = write_drill(HERE, "09-16", "shop-zone", 50)
    k8sha("bcp update improvements.yaml")
    write_drill(HERE, "03-27", "shop-zone", 50)

    year = summary()
    (weakness,) = year.weaknesses
    assert weakness.ended == weakness.improvement.completed_at
    assert year.closing_run(weakness).records[0].path == later


def test_the_plan_and_the_summary_use_the_same_statuses() -> None:
    """The JSON of the calendar keeps its values."""
    names = ("shop-zone", "shop-restore", "region-tabletop", "reporting-restore")
    year_sample.write_files(HERE, [("03-11", name, name) for name in names])
    write_tabletop(HERE, "03-11", "03-11", {})
    DAMAGE["edited figure"](write_drill(HERE, "03-11", "reporting-restore", 50))
    write_drill(HERE, "03-20", "shop-zone", 50)

    pack()
    content = archive.read(PACK)
    for page in ("report.html", "plan/plan.html"):
        for status in (
            ">9 days late<",
            ">missed<",
            ">held",
            ">damaged record<",
            ">not proved",
            ">unknown<",
        ):
            assert status.encode() in content[page], page
    assert b"overdue" not in content["plan/plan.html"]
    assert b"prod" not in content["plan/runbook-reporting.html"]

    drills = [entry.as_dict() for entry in summary().binder.occurrences]
    assert [drill["status"] for drill in drills] == ["done", "overdue", "done", "overdue"]


def test_checks_without_a_verdict_and_suggestions_are_counted() -> None:
    """A suggestion of two nights counts once, and a check that could not run is not one that does not apply."""
    results = history_sample.checks({year_sample.IMAGE: [history_sample.WEB]})
    results.append(history_sample.result("X-1", history_sample.finding("a", "inconclusive")))
    for number, code in enumerate(("needs-write-access", "requirement-unknown", "other", None)):
        results.append(history_sample.result(f"Y-{number}", reason_code=code))

    days = (datetime(2025, 2, 1, tzinfo=UTC) - history_sample.START).days
    history_sample.write(Path("store/nights/a/record-prod.jsonl"), days, results)
    history_sample.write(Path("store/nights/b/record-prod.jsonl"), days + 1, results[:-1])

    year = summary()
    assert year.nights.runs[0].coverage == {
        Category.EVALUATED: 3,
        Category.INCONCLUSIVE: 1,
        Category.BLOCKED: 2,
        Category.NOT_APPLICABLE: 1,
        Category.UNKNOWN: 1,
    }
    suggestions = year.nights.suggestions[year_sample.IMAGE]
    assert (len(suggestions.ids), len(suggestions.days), year.nights.problems) == (1, 2, [])

    page = first_page()
    assert "3 to 4 not evaluated" in page
    assert re.search(f"{year_sample.IMAGE}.*1 suggestion", page)


def test_a_finding_that_outlives_its_exception_is_an_irregularity() -> None:
    """Its problem is accepted, then open, then gone. The nights before the exception do not count."""
    for day in ("02-04", "03-31", "04-01", "04-21", "04-22"):
        write_night(HERE, day_of(day))

    (expired,) = (
        entry for entry in irregularities.of(summary(), {}) if entry.kind == "Expired exception"
    )
    assert re.search("search/cache.* 2 nights.*04-01.*04-21", expired.text)

    assert summary("2025-01-01..2025-03-31").nights.problem_counts == {"accepted": 2}
    assert summary("2025-01-01..2025-04-21").nights.problem_counts == {"accepted": 1, "open": 1}
    assert summary().nights.problem_counts == {"accepted": 1, "gone": 1}


def test_the_first_page_has_the_figures_of_a_failure() -> None:
    """An objective has one form, and no date can break across lines."""
    write_drill(HERE, "03-11", "shop-zone", 412, rto_limit=300)
    write_drill(HERE, "03-12", "shop-zone", 50)

    page = first_page()
    assert re.search(r"\[412, 413\] s.*300 s", page)
    assert page.count("15m") == page.count("900 s (15m)") == 2
    assert "<time>2025-03-11</time>" in page
    assert " 2025-03-11" not in page


def test_the_first_page_counts_the_irregularities_that_it_omits() -> None:
    """Those that it shows and those that it announces add up."""
    days = [day_of("01-01") + timedelta(weeks=week) for week in range(30)]
    year_sample.write_files(HERE, [(str(day), "Loss of a zone", "shop-zone") for day in days])

    page = first_page()
    (omitted,) = re.findall(r"missed drill \((\d+)\)", page)
    assert page.count("Missed drill") + int(omitted) == 30


DAMAGE = {
    "malformed step": lambda path: edit(path, '"verdict":"passed"', '"verdict":"pessed"'),
    "edited figure": lambda path: edit(path, '"lo":50', '"lo":10'),
    "unreadable start": lambda path: edit(path, '"drill.start"', "drill.start"),
    "time in the future": lambda path: edit(path, '"time":"2025', '"time":"2095'),
    "garbage": lambda path: path.write_bytes(b"\0\xff\n"),
    "empty": lambda path: path.write_bytes(b""),
    "deleted": Path.unlink,
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_record_is_named_and_stops_nothing(damage: str) -> None:
    """It counts neither as done nor as passed, in the pack, the calendar and the plan."""
    record = write_drill(HERE, "03-11", "shop-zone", 50)
    write_drill(HERE, "04-01", "payments-failover", 50)
    DAMAGE[damage](record)

    predicate = pack()
    (name,) = predicate["damaged"]
    assert record.parent.name in name
    assert predicate["services"]["payments"] == "passed" != predicate["services"]["shop"]
    assert "on time" not in predicate["drills"]
    assert str(record).encode() in archive.read(PACK)["plan/plan.html"]

    calendar = k8sha("calendar --year 2025", 1)
    assert str(record) in calendar
    assert "payments-failover" in calendar


def test_a_changed_attachment_is_named_and_left_out() -> None:
    """The record of its drill is still packed."""
    write_drill(HERE, "03-11", "shop-zone", 50).with_name("samples.jsonl").write_text("{}")
    predicate = pack()
    (name,) = predicate["damaged"]
    assert name.endswith("samples.jsonl")
    assert name not in archive.read(PACK)
    assert len(predicate["records"]) == 1


def test_only_a_pass_on_the_same_cluster_closes_a_weakness() -> None:
    """A test cluster of the same name, another cluster and a relaxed limit do not."""
    write_drill(HERE, "03-11", "shop-zone", 950)
    write_drill(HERE, "03-12", "shop-zone", 50, cluster=SAME_NAME)
    write_drill(HERE, "03-13", "shop-zone", 50, cluster={**IN_USE, "uid": "other"})
    write_drill(HERE, "03-14", "shop-zone", 950, rto_limit=2000)
    assert states() == ["open"]

    write_drill(HERE, "03-20", "shop-zone", 50)
    assert states() == ["closed"]

    k8sha("bcp update improvements.yaml")
    assert states() == ["closed"]
    assert states("2025-03-12..2025-03-19") == ["open"]

    write_drill(HERE, "04-01", "shop-zone", 950)
    assert states() == ["closed", "open"]
    assert states("2025-04-01..2025-04-30") == ["open"]


def test_editing_an_improvement_does_not_let_a_test_cluster_prove_it() -> None:
    """Without its `uids`, `k8sha bcp update` marks it as completed."""
    write_drill(HERE, "03-11", "shop-zone", 950)
    k8sha("bcp update improvements.yaml")
    tracking = yaml.safe_load(Path("improvements.yaml").read_text())
    del tracking["improvements"][0]["verify_by"]["uids"]
    Path("improvements.yaml").write_text(yaml.safe_dump(tracking))

    rehearsal = write_drill(HERE, "03-12", "shop-zone", 50, cluster=SAME_NAME)
    k8sha(f"bcp update improvements.yaml --records {rehearsal}")
    assert states() == ["not proved"]


def test_a_check_that_closed_an_improvement_is_packed() -> None:
    """Its record is neither a drill nor a night."""
    criteria = {"check": year_sample.IMAGE, "clusters": ["prod"]}
    entry = {
        "id": "IMP-1",
        "title": "Pin",
        "status": "open",
        "created_at": "2025-01-02",
        "verify_by": criteria,
    }
    Path("improvements.yaml").write_text(yaml.safe_dump({"improvements": [entry]}))
    days = (datetime(2025, 2, 1, tzinfo=UTC) - history_sample.START).days
    record = history_sample.write(Path("k8sha-out/record.jsonl"), days, history_sample.checks())
    k8sha("bcp update improvements.yaml")

    predicate = pack()
    assert predicate["weaknesses"] == {"closed": 1}
    assert [packed["head"] for packed in predicate["records"]] == [hash_chain.read(record).head]


def test_the_finding_of_a_tabletop_stays_open_until_a_drill_names_it() -> None:
    """The plan has it without a file of improvements, and a tabletop proves no service."""
    write_tabletop(HERE, "06-17", "06-20", {"Print the on-call list": "07-31"}, service="shop")
    write_tabletop(HERE, "09-01", "09-01", {})
    assert states() == ["open"]
    assert "Print the on-call list" in summary().binder.documents()["plan.md"]
    assert {entry.verdict for entry in summary().services} == {"not evaluated"}

    # It was held in the period, and recorded after it.
    k8sha("bcp update improvements.yaml")
    write_tabletop(HERE, "12-30", "2026-01-05", {}, verifies=("IMP-2025-001",))
    k8sha("bcp update improvements.yaml")
    assert states() == ["closed"]
    assert re.search("2025-12-30.*2026-01-05", k8sha("calendar --year 2025", 1))


def test_a_relaxed_objective_is_named_and_turns_no_failure_into_a_pass() -> None:
    """The measurement is within today's RTO."""
    write_drill(HERE, "03-11", "shop-zone", 400, rto_limit=300)
    assert "Changed objective" in {entry.kind for entry in irregularities.of(summary(), {})}
    assert pack()["services"]["shop"] == "failed"


def test_an_incident_beyond_the_rto_is_named() -> None:
    """It lasted ten minutes, which only the RTO of the shop allows."""
    timeline = [
        {"time": "2025-05-01 10:00", "event": "started"},
        {"time": "2025-05-01 10:10", "event": "recovered"},
    ]
    incident = {
        "id": "INC-1",
        "title": "Down",
        "severity": "P1",
        "services": ["shop", "payments"],
        "timeline": timeline,
    }
    Path("incidents.yaml").write_text(yaml.safe_dump({"incidents": [incident]}))

    (text,) = (text for text in pack()["irregularities"] if "INC-1" in text)
    assert "payments" in text


def test_a_night_with_the_clock_set_back_fills_no_gap() -> None:
    for day in (20, 22, 21):
        write_night(HERE, day_of(f"11-{day}"))

    predicate = pack()

    assert predicate["nights"]["checked"] == 2
    assert any(text.startswith("Backdated run") for text in predicate["irregularities"])


def test_only_complete_and_intact_nights_on_the_cluster_count() -> None:
    """Nights before the oldest stored one are not assumed to have run."""
    records = {day: write_night(HERE, day_of(f"11-{day}")) for day in (22, 23, 24, 25)}
    edit(records[24], '"time":"2025', '"time":"2024')
    records[25].write_text("garbage\n")
    write_night(HERE, day_of("11-26"), cluster=SAME_NAME)
    write_night(HERE, day_of("11-28"))

    nights = summary("2025-11-20..2025-11-28").nights
    assert (nights.checked(), len(nights.days)) == (2, 9)
    assert [(gap.period.first.day, gap.state) for gap in nights.gaps] == [
        (20, "no record"),
        (23, "incomplete run"),
        (24, "damaged record"),
        (25, "damaged record"),
        (26, "only on a test cluster"),
        (27, "no record"),
    ]
    assert len(pack()["damaged"]) == 2


def test_a_night_counts_only_if_every_cluster_was_checked() -> None:
    """Each cluster also has a count of its own."""
    write_night(HERE, day_of("01-01"))
    write_night(HERE, day_of("01-02"))
    write_night(HERE, day_of("01-02"), cluster={**IN_USE, "name": "west"})
    nights = summary().nights
    assert [nights.checked(name) for name in ("", "prod", "west")] == [1, 2, 1]


def test_exceptions_and_problems_are_those_of_each_night() -> None:
    """An exception applies neither before it was added nor after it expired. The index has it, not the report."""
    for day in ("02-02", "02-04", "02-05", "03-31", "04-01", "04-22"):
        record = write_night(HERE, day_of(day))
    record.with_name("findings.sarif").unlink()

    nights = summary().nights
    _, temporary = nights.exceptions.values()
    assert list(temporary.reports) == [day_of("02-05"), day_of("03-31")]
    assert nights.damaged_reports == {record.with_name("findings.sarif")}

    (fixed,) = (case for case in nights.problems if case.closed)
    assert (fixed.since.date(), fixed.closed.date()) == (day_of("02-04"), day_of("04-22"))


def test_a_period_that_has_not_ended_misses_nothing_in_advance() -> None:
    """That includes tonight. A drill on the last day of a past period is missed, or late if it ran afterwards."""
    write_night(HERE, day_of("01-01"))
    interim = summary(today="01-02")
    assert not interim.has_ended
    assert (interim.scheduled[0].timeliness, interim.nights.gaps) == ("not yet due", [])

    assert summary("2025-01-01..2025-03-11").scheduled[0].timeliness == "missed"
    write_drill(HERE, "03-15", "shop-zone", 50)
    past = summary("2025-01-01..2025-03-11")
    assert (past.scheduled[0].days_late, past.runs) == (4, [])


def test_a_remote_store_is_read(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its exceptions come with it."""
    bucket = tmp_path_factory.mktemp("bucket")
    write_night(bucket, day_of("01-01"))
    monkeypatch.setattr(stores, "open_store", lambda _: store.FolderStore(bucket / "k8sha-records"))
    assert pack("--no-pdf --records s3://bucket")["nights"]["checked"] == 1
    assert "nightly/2025-01-01/findings.sarif" in archive.read(PACK)


def test_nights_that_do_not_fit_are_counted_and_named(monkeypatch: pytest.MonkeyPatch) -> None:
    """The list of nights still has their heads."""
    record = write_night(HERE, day_of("01-01"), full_size=True)
    monkeypatch.setattr(archive, "MAX_BYTES", record.stat().st_size)
    predicate = pack()
    assert (predicate["nights"]["checked"], len(predicate["omitted"])) == (1, 1)
    assert hash_chain.read(record).head.encode() in archive.read(PACK)["nights.html"]


def test_the_teams_files_bring_no_secret_and_no_markup_into_the_pack() -> None:
    """Neither does another document of the same file."""
    edit(Path("bia.yaml"), "services:", "database:\n  password: hunter22\nservices:")
    edit(Path("schedule.yaml"), "Loss of a zone", "<script>x</script>")
    edit(
        Path("schedule.yaml"),
        "annual_drills:",
        "kind: Secret\nstringData: {a: hunter22}\n---\nannual_drills:",
    )
    pack()
    content = archive.read(PACK)
    assert not [name for name, text in content.items() if b"hunter22" in text]
    assert b"<script>" not in content["report.html"]


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("", "shop-zone-20250311"),
        ("--records k8sha-out", "--period"),
        ("--period 2025-02-30..2025-03-01", "2025-02-30"),
        ("--period 2025-03-01..2025-02-01", "2025-03-01"),
        ("--period 2027", "2027"),
        ("--period 2020", "2020"),
        ("--period 2025 --withhold", "--withhold"),
        ("--period 2025 --records nowhere", "nowhere"),
        ("--period 2025 --plan nowhere", "nowhere"),
    ],
)
def test_invalid_arguments_write_no_pack(options: str, named: str) -> None:
    """The error names the value. For a folder of drills, it names the drills."""
    write_drill(HERE, "03-11", "shop-zone", 50)
    assert named in k8sha(f"evidence pack k8sha-out --key key -o {PACK} {options}", 2)
    assert not PACK.exists()


def test_packing_and_verifying_count_the_lines_of_sha256sums() -> None:
    """So an auditor sees one number."""
    record = write_drill(HERE, "03-11", "shop-zone", 50)
    output = k8sha(f"evidence pack {record} --key key --no-pdf -o {PACK}") + k8sha(
        f"verify {PACK} --key pub"
    )
    lines = archive.read(PACK)[archive.SUMS].count(b"\n")
    assert re.findall(r"(\d+) signed files", output) == [str(lines)] * 2


def test_a_confirmation_replaces_only_the_bundled_warning() -> None:
    """The owner's own account of the mapping stays."""
    path = Path(shutil.copy(controls.BUNDLED, "controls.yaml"))
    assert controls.load(path).origin == controls.load().origin

    edit(path, "confirmed_by:\nconfirmed_on:", "confirmed_by: Ada\nconfirmed_on: 2025-01-01")
    assert controls.load(path).origin != controls.load().origin

    edit(path, "origin: >-\n", "origin: >-\n  Ours.\n")
    assert controls.load(path).origin.startswith("Ours.")


def test_the_headline_of_the_plan_has_what_its_tables_have() -> None:
    """A missed drill of a past year, and that only a test cluster was used."""
    write_drill(HERE, "04-01", "payments-failover", 50, cluster=TEST_CLUSTER)
    headline = k8sha("bcp render --year 2025").splitlines()[0]
    assert "1 missed" in headline
    assert "No result is from a cluster in use" in headline


def test_the_real_restores_of_the_period_are_attested_with_their_records() -> None:
    """A copy of a record counts once, and a restore of another year not at all."""
    passed = samples.restored(samples.restore(days_ago=100))
    samples.write_run(Path("suite"), passed)
    shutil.copytree("suite", "trials/suite")
    samples.write_run(Path("later"), samples.restored(samples.restore()))

    (restore,) = pack()["restores"]

    content = archive.read(PACK)
    assert (restore["name"], restore["rpo"], restore["duration"]) == ("pg", 42, 17)
    assert "restores/suite/record.jsonl" in content
    assert restore["recovered_to"].encode() in content["report.html"]


def test_a_failed_restore_is_a_shortfall_of_the_period() -> None:
    samples.write_run(Path("first"), samples.restored(samples.restore(days_ago=100)))
    samples.write_run(Path("second"), samples.restored(samples.restore("failed", days_ago=90)))

    assert summary().restores.still_failing == 1


@pytest.mark.parametrize("source", ["run", "drill"])
def test_the_pack_of_one_record_has_its_real_restores(source: str) -> None:
    samples.write_run(Path("run"), samples.restored(samples.restore()))
    samples.write_drill(Path("drill"), samples.restore())

    k8sha(f"evidence pack {source} --key key -o {PACK} --no-pdf")

    (restore,) = json.loads(k8sha(f"verify {PACK} --key pub --json"))["predicate"]["restores"]
    assert restore["recovered_to"].encode() in archive.read(PACK)["report.html"]
