"""The first page of a period cannot look better than its index and its records."""

from __future__ import annotations

import json
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.audits import archive, period_answers
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import drill_index
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.index import entries, reader
from tests.unit import year_sample
from tests.unit.audits.command import k8sha
from tests.unit.audits.packs import first_page, rewrite, write_key
from tests.unit.year_sample import IN_USE, day_of, write_drill, write_night, write_tabletop

HERE = Path()
DAY = "2025-03-11..2025-03-11"
NIGHT_INDEX = Path("k8sha-records/index")
SIMULATED = {**IN_USE, "capabilities": {"nodes:simulated": "3 nodes"}}


@pytest.fixture(autouse=True)
def night(tmp_path, monkeypatch):
    """Writes a calendar with one drill, and the night of its day."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(clock, "wall", lambda: datetime(2026, 1, 15, tzinfo=UTC))
    year_sample.write_files(HERE, [("03-11", "Loss of a zone", "shop-zone")])
    write_key(HERE)
    return write_night(HERE, day_of("03-11"))


def page(period=DAY):
    return first_page(HERE, period, HERE)


def shop(first):
    return next(entry for entry in first.summary.services if entry.service.name == "shop")


def pack(name, source=". --period 2025"):
    k8sha(f"evidence pack {source} --key key --no-pdf -o {name}.tar.gz")


def test_a_regular_day_has_no_irregularity_and_shows_the_heads():
    write_drill(HERE, "03-11", "shop-zone", 5)

    first = page()

    assert first.irregularities == []
    assert first.summary.unindexed == (0, 0)
    assert [index.head.head in first.text for index in reader.find([HERE])] == [True, True]


def test_a_deleted_failed_drill_is_named_with_its_verdict():
    failed = write_drill(HERE, "03-10", "shop-zone", 950)
    write_drill(HERE, "03-11", "shop-zone", 5)
    shutil.rmtree(failed.parent)

    first = page("2025-03-10..2025-03-11")

    (text,) = (entry for entry in first.irregularities if entry.startswith("Missing record"))
    assert all(part in text for part in ("shop-zone", "failed", "2025-03-10"))
    assert page().irregularities == []
    assert str(failed) in k8sha("calendar --year 2025")


def test_an_improvement_shows_a_deleted_drill_from_before_the_index():
    failed = write_drill(HERE, "03-11", "shop-zone", 950, indexed=False)
    k8sha("bcp update improvements.yaml")
    assert "Missing record" not in page().kinds

    shutil.rmtree(failed.parent)

    assert "Missing record" in page().kinds


def test_a_record_with_new_hashes_does_not_pass():
    """A second end in the index does not replace the first."""
    record = write_drill(HERE, "03-11", "shop-zone", 950)

    def make_it_pass(lines):
        for line in lines:
            line["data"] |= {"verdict": "passed", "findings": []}

    rewrite(record, make_it_pass)
    drill_index.end(record.parent, drill_record.load(record)[0])

    first = page()
    assert "Damaged record" in first.kinds
    assert shop(first).verdict is Verdict.INCONCLUSIVE
    assert "changed" in k8sha(f"evidence pack {record.parent} --key key --no-pdf", 2)


def test_a_drill_that_was_added_to_the_store_proves_nothing():
    write_drill(HERE, "01-05", "search-restore", 5)
    write_drill(HERE, "03-11", "shop-zone", 5, indexed=False)

    first = page()

    assert "Unlisted run" in first.kinds
    assert shop(first).verdict is Verdict.INCONCLUSIVE


def test_drills_from_before_the_index_count_and_the_page_says_so():
    earlier = write_drill(HERE, "03-11", "shop-zone", 5, indexed=False)
    write_drill(HERE, "04-01", "search-restore", 5)

    first = page()

    assert (first.irregularities, first.summary.unindexed) == ([], (1, 0))
    assert shop(first).verdict is Verdict.PASSED
    assert "2025-04-01" in period_answers.indexes(first.summary)
    assert period_answers.indexes(first.summary) in first.text

    shutil.rmtree(earlier.parent)
    assert "Missing record" in page().kinds


def test_a_copy_of_a_run_is_irregular_only_among_the_runs_of_its_store(night):
    record = write_drill(HERE, "03-11", "shop-zone", 5)
    shutil.copytree(record.parent, "k8sha-records/trials/zone")
    assert page().irregularities == []

    shutil.copytree(record.parent, "k8sha-out/drills/again")
    shutil.copytree(night.parent, "k8sha-records/nights/again")

    first = page()
    assert (first.kinds, len(first.irregularities)) == ({"Duplicated run"}, 2)
    assert (len(first.summary.runs), len(first.summary.nights.runs)) == (1, 1)


@pytest.mark.parametrize("store", ["k8sha-out", "k8sha-records"])
def test_a_deleted_index_stays_irregular_after_a_new_one_begins(store):
    write_drill(HERE, "03-11", "shop-zone", 5)
    shutil.rmtree(Path(store, "index"))
    assert page().kinds == {"Missing index"}

    write_drill(HERE, "04-01", "shop-zone", 5)
    write_night(HERE, day_of("04-01"))

    assert page().kinds == {"Missing index"}


def test_a_run_that_was_deleted_with_its_entries_leaves_a_gap():
    """Later runs do not fill it."""
    write_drill(HERE, "03-11", "shop-zone", 5)
    shutil.rmtree(write_night(HERE, day_of("03-11"), hour=5).parent)
    for path in sorted(NIGHT_INDEX.glob("*.jsonl"))[-2:]:
        path.unlink()
    assert page().kinds == {"Damaged index"}

    write_night(HERE, day_of("03-12"))

    assert page().kinds == {"Damaged index"}


def accept_everything(report):
    log = json.loads(report.read_text())
    for result in log["runs"][0]["results"]:
        result["suppressions"] = [{"kind": "external", "justification": "the board agreed"}]
    report.write_text(json.dumps(log))


def test_an_edited_report_accepts_no_problem():
    report = write_night(HERE, day_of("04-02")).with_name("findings.sarif")
    accept_everything(report)

    first = page("2025-04-02..2025-04-02")

    assert first.summary.nights.problem_counts == {"accepted": 1, "open": 1}
    assert "Damaged report" in first.kinds
    assert "the board" not in first.text


def test_the_exceptions_of_an_earlier_store_are_only_in_the_appendix(night):
    shutil.rmtree(NIGHT_INDEX)
    rewrite(night, list.pop)
    write_drill(HERE, "03-11", "shop-zone", 5)
    before = page()

    accept_everything(night.with_name("findings.sarif"))
    pack("year")

    assert (before.irregularities, before.summary.unindexed) == ([], (0, 1))
    assert page().text == before.text
    assert b"the board agreed" in archive.read(Path("year.tar.gz"))["report.html"]


def test_simulated_nodes_behind_a_context_are_not_in_use():
    write_drill(HERE, "03-11", "shop-zone", 5, cluster=SIMULATED)
    write_night(HERE, day_of("03-11"), cluster={**SIMULATED, "name": "lab"}, hour=4)

    first = page()

    assert first.kinds == {"Simulated drill", "Simulated nights"}
    assert not shop(first).is_measured_in_use
    assert "(in use)" not in first.text


def test_a_kind_cluster_behind_a_context_is_not_in_use():
    on_kind = {**IN_USE, "node_capabilities": {"nodes:real": "1 node", "kind_nodes": "1"}}
    write_drill(HERE, "03-11", "shop-zone", 5, cluster=on_kind)

    first = page()

    assert (first.irregularities, shop(first).is_measured_in_use) == ([], False)


def test_another_cluster_under_the_same_name_is_named():
    write_night(HERE, day_of("03-11"), cluster={**IN_USE, "uid": "an-empty-one"}, hour=4)

    assert "Replaced cluster" in page().kinds


def test_an_rpo_from_configmaps_is_not_that_of_the_service():
    write_drill(HERE, "03-11", "shop-zone", 5, ledger="ledger.api")

    first = page()

    assert shop(first).worst("rpo") == (Verdict.NOT_EVALUATED, None)
    assert shop(first).verdict is Verdict.INCONCLUSIVE
    assert "ConfigMaps" in first.text


@pytest.mark.parametrize(
    ("planned_type", "status", "kinds"),
    [
        ("Tabletop", "on time", set()),
        ("", "missed", {"Missed drill", "Tabletop"}),
        ("functional", "missed", {"Missed drill", "Tabletop"}),
    ],
)
def test_a_tabletop_counts_only_for_a_planned_tabletop(planned_type, status, kinds):
    entry = {"name": "region-tabletop", "date": "2025-03-11", "type": planned_type}
    Path("schedule.yaml").write_text(yaml.safe_dump({"annual_drills": [{"drills": [entry]}]}))
    write_tabletop(HERE, "03-11", "03-14", {})

    first = page()

    assert ([drill.timeliness for drill in first.summary.scheduled], first.kinds) == (
        [status],
        kinds,
    )


def test_a_missed_drill_cannot_be_removed_from_the_calendar():
    held = ("03-11", "Loss of a zone", "shop-zone")
    year_sample.write_files(HERE, [held, ("03-11", "Restore of the index", "search-restore")])
    write_drill(HERE, "03-11", "shop-zone", 5)

    year_sample.write_files(HERE, [held])

    (text,) = page().irregularities
    assert "Restore of the index" in text


def test_a_missed_drill_cannot_be_turned_into_a_tabletop():
    def plan(planned_type):
        entry = {"name": "region-tabletop", "date": "2025-03-11", "type": planned_type}
        Path("schedule.yaml").write_text(yaml.safe_dump({"annual_drills": [{"drills": [entry]}]}))

    plan("functional")
    write_drill(HERE, "03-11", "shop-zone", 5)

    plan("tabletop")
    write_tabletop(HERE, "03-11", "03-14", {})

    assert page().kinds == {"Changed plan"}


@pytest.mark.parametrize("noted_on", ["02-01", "04-01"], ids=["earlier", "later"])
def test_a_drill_of_another_period_shows_that_the_calendar_was_changed(noted_on):
    write_drill(HERE, noted_on, "payments-failover", 5)

    year_sample.write_files(HERE, [("09-16", "Loss of a zone", "shop-zone")])

    assert "Changed plan" in page().kinds


@pytest.mark.parametrize(("closed_by", "is_irregular"), [("shop-zone", False), ("shop-node", True)])
def test_a_finding_that_another_drill_closed_is_named(closed_by, is_irregular):
    write_drill(HERE, "03-10", "shop-zone", 950)
    k8sha("bcp update improvements.yaml")
    write_drill(HERE, "03-11", closed_by, 5)

    def edit_improvements(change):
        document = yaml.safe_load(Path("improvements.yaml").read_text())
        change(document["improvements"])
        Path("improvements.yaml").write_text(yaml.safe_dump(document))

    edit_improvements(lambda entries: entries[0].update(verify_by={"drill": closed_by}))
    k8sha("bcp update improvements.yaml")
    edit_improvements(list.pop)  # the update opened the finding again

    first = page("2025-03-10..2025-03-11")

    assert [weakness.state for weakness in first.summary.weaknesses] == ["closed"]
    assert ("Changed plan" in first.kinds) is is_irregular


@pytest.mark.parametrize(("recorded", "is_late"), [("02-14", False), ("12-01", True)])
def test_a_backdated_tabletop_does_not_remove_a_weakness_from_the_period(recorded, is_late):
    write_tabletop(HERE, "02-03", "02-03", {"Print the list of contacts": "02-28"})
    k8sha("bcp update improvements.yaml")
    write_tabletop(HERE, "02-10", recorded, {}, verifies=("IMP-2025-001",))
    k8sha("bcp update improvements.yaml")

    first = page()

    assert bool(first.summary.weaknesses) is is_late
    assert ("Late record" in first.kinds) is is_late


def test_a_drill_that_only_asks_questions_is_named():
    year_sample.write_manual_drill(HERE, "03-11", "shop-zone")

    assert page().kinds == {"Manual drill"}


def test_an_exception_that_expired_before_the_period_is_named():
    write_night(HERE, day_of("04-02"))

    first = page("2025-04-02..2025-04-02")

    (text,) = (entry for entry in first.irregularities if entry.startswith("Expired exception"))
    assert "search/cache" in text


def write_incident(service="shop", recovered="01:01"):
    timeline = [{"time": "2025-03-11 01:00", "event": "started"}]
    if recovered:
        timeline.append({"time": f"2025-03-11 {recovered}", "event": "recovered"})

    incident = {"id": "INC-1", "title": "Down", "severity": "P1", "services": [service]}
    log = {"incidents": [incident | {"timeline": timeline}]}
    Path("incidents.yaml").write_text(yaml.safe_dump(log))


@pytest.mark.parametrize(
    ("incident", "kinds"),
    [
        ({}, set()),
        ({"recovered": "11:00"}, {"Incident"}),
        ({"recovered": None}, {"Incident"}),
        ({"service": "Shop"}, {"Incident"}),
    ],
)
def test_only_an_incident_that_is_known_to_meet_the_rto_is_regular(incident, kinds):
    write_incident(**incident)
    write_drill(HERE, "03-11", "shop-zone", 5)

    assert page().kinds == kinds


@pytest.mark.parametrize(("noted_end", "kinds"), [("11:00", {"Changed plan"}), (None, set())])
def test_an_outage_can_end_after_a_drill_noted_it_but_not_become_shorter(noted_end, kinds):
    write_incident(recovered=noted_end)
    write_drill(HERE, "03-11", "shop-zone", 5)

    write_incident(recovered="01:01")

    assert page().kinds == kinds


def test_an_index_without_its_head_file_may_have_lost_its_last_runs():
    write_drill(HERE, "03-11", "shop-zone", 5)

    Path("k8sha-out", entries.HEAD_KEY).unlink()

    assert page().kinds == {"Damaged index"}


def test_each_service_has_its_recovery_points_and_its_last_restore():
    restores = (year_sample.payments_restore("03-11", Verdict.FAILED),)
    write_drill(HERE, "03-11", "payments-restore", 5, restores=restores)

    first = page()

    data = {entry.service.name: first.summary.data_of(entry) for entry in first.summary.services}
    assert [len(data[name].table.entries) for name in ("payments", "shop", "search")] == [1, 2, 0]
    assert data["payments"].last_restore.verdict is Verdict.FAILED
    assert data["shop"].last_restore is None
    assert data["shop"].backups in first.text


def test_a_later_pack_continues_an_earlier_one_until_the_store_is_rewritten():
    """The earlier one can be that of one drill, and a head can come from a notification."""
    failed = write_drill(HERE, "03-11", "shop-zone", 950)
    head = entries.Head.parse(Path("k8sha-out", entries.HEAD_KEY).read_bytes())
    pack("drill", failed.parent)
    pack("spring")
    write_drill(HERE, "09-01", "shop-zone", 5)
    pack("autumn")

    shutil.rmtree("k8sha-out")
    write_drill(HERE, "03-11", "shop-zone", 5)
    pack("rewritten")

    options = ["--earlier spring.tar.gz", "--earlier drill.tar.gz", f"--head {head.head}"]
    for option in options:
        k8sha(f"verify autumn.tar.gz --key pub {option}")
        k8sha(f"verify rewritten.tar.gz --key pub {option}", 1)
    k8sha("verify spring.tar.gz --key pub --earlier autumn.tar.gz", 1)
    k8sha(f"verify autumn.tar.gz --key pub --head {head.head} --length {head.length + 1}", 1)


def test_packs_that_cannot_be_compared_are_refused():
    record = write_drill(HERE, "03-11", "shop-zone", 5, indexed=False)
    pack("drill", record.parent)
    pack("year")

    assert "drill.tar.gz" in k8sha("verify year.tar.gz --key pub --earlier drill.tar.gz", 2)
    assert "--earlier" in k8sha("verify drill.tar.gz --key pub --earlier year.tar.gz", 2)


def test_an_earlier_pack_that_was_changed_confirms_nothing():
    pack("year")
    content = archive.read(Path("year.tar.gz"))
    archive.write({**content, "indexes/k8sha-records.jsonl": b"{"}, Path("changed.tar.gz"))

    k8sha("verify year.tar.gz --key pub --earlier changed.tar.gz", 1)
