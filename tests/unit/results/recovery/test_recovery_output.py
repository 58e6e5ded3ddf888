"""Each form of a report shows the recovery points and the standby's answer."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.audits import sources
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.results.formats import json_export
from pytest_k8sha.results.html import run_page
from pytest_k8sha.results.ownership import teams
from pytest_k8sha.results.recovery import text
from pytest_k8sha.results.recovery.standby import standby_answers
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.terminal.overview import Overview
from tests.unit.results.recovery.samples import (
    CLAIM,
    NO_BACKUP,
    coverage,
    database,
    point,
    restore,
    restored,
    standby,
    write_run,
)
from tests.unit.results.test_footer import numbered, ordinary_check
from tests.unit.results.test_model import result

OWNERS = {"shop": "sales", "payroll": "finance", "velero": "operations"}


@pytest.fixture
def model_of(tmp_path):
    return lambda *results: reports.load([write_run(tmp_path, *results, teams=OWNERS)])


def every_form(model):
    overview = Overview(model)
    return [
        "\n".join(overview.all_lines()),
        "\n".join(overview.details()),
        "\n".join(text.markdown(recovery_table(model))),
        run_page.render(model),
        run_page.render_summary(model),
        json.dumps(json_export.as_json(model)),
    ]


def test_each_row_is_counted_once_and_an_unknown_place_is_unknown(model_of):
    rows = [
        point("a"),
        point("b", survives="unknown"),
        point("c", status="of a later release"),
        point("d", **NO_BACKUP),
    ]

    totals = recovery_table(model_of(coverage(*rows))).totals()

    counts = {state: count for state, count in totals["counts"].items() if count}
    assert counts == {"no-backup": 1, "unknown": 2, "backed-up": 1}
    assert totals["total"] == 4


def test_the_worst_comes_first_and_a_cache_last(model_of):
    rows = [
        point("cache", content="replaceable", **NO_BACKUP),
        point("good"),
        point(**NO_BACKUP),
        database(**NO_BACKUP),
    ]

    entries = recovery_table(model_of(coverage(*rows))).entries

    assert [entry.name for entry in entries] == ["shop/pg", "shop/files", "shop/good", "shop/cache"]


def test_a_cluster_whose_claims_cannot_be_read_is_named(model_of):
    model = model_of(coverage(point()), result("inconclusive", "RST-COV-001", "west"))

    assert recovery_table(model).unread_clusters == ["west"]


def test_a_record_of_an_earlier_release_has_no_table(model_of):
    assert not recovery_table(model_of(result("passed", "RST-COV-001")))


def test_a_read_only_run_never_says_restores(model_of):
    for form in every_form(model_of(coverage(point()))):
        assert "shop/files" in form
        assert "restores" not in form


def test_a_thousand_claims_take_a_few_narrow_rows(model_of, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    rows = [point(f"{'long-' * 20}{number}", status="overdue") for number in range(100)]
    large = model_of(*(coverage(*rows, cluster=f"cluster-{number}") for number in range(10)))
    model = ordinary_check()
    before = Overview(model).list_lines()

    model.results += large.results
    after = Overview(model).list_lines()

    assert numbered(after) == numbered(before)
    assert len(after) - len(before) <= 8
    assert max(len(line) for line in after if line not in before) <= 80
    assert sum("Saved by" in line for line in Overview(large).details()) == 1000


def test_a_team_sees_only_its_rows_although_others_run_the_backups(model_of):
    salaries = restore(data=ObjectRef(CLAIM, "salaries", "payroll"))
    model = model_of(
        coverage(database(), point("salaries", "payroll")),
        restored(restore(), salaries),
        standby(shop="passed", payroll="failed"),
    )

    own = teams.select(model, ["sales"])

    assert [entry.is_proved for entry in recovery_table(own).entries] == [True]
    assert standby_answers(own)[0].counts == {Verdict.PASSED: 1}
    for form in every_form(own):
        assert "payroll" not in form
        assert "velero/nightly" not in form


def test_the_standby_answer_names_failures_and_what_it_left_out(model_of):
    # With only the checks of `k8sha whatif`, the terminal lists their findings instead.
    other_check = result("passed", "AVL-WRK-001", "east")
    model = model_of(standby(shop="passed", payroll="failed"), coverage(point()), other_check)

    for form in ("\n".join(Overview(model).all_lines()), run_page.render(model)):
        assert "Deployment payroll/web" in form
        assert "DNS records" in form


def test_text_from_a_cluster_cannot_become_markup(model_of):
    model = model_of(coverage(point(store="\x1b[2J<img src=x>|\n")))

    terminal, details, markdown, page, *_ = every_form(model)

    assert "\x1b" not in terminal + details + markdown
    assert r"\<img src=x\>\|" in markdown
    assert "<img src=x" not in page


def test_a_pack_without_names_withholds_the_host_of_a_store(tmp_path):
    record = write_run(tmp_path, coverage(point(store="NFS on nas.example.com")))

    copy = sources.collect(record, withhold=[])

    assert b"nas.example.com" not in copy.records["record.jsonl"]


def test_a_row_with_wrong_types_is_unknown(model_of):
    model = model_of(coverage({"age": "old", "status": [], "claims": 3, "rpo": {}}))

    for form in every_form(model):
        assert "unknown" in form
