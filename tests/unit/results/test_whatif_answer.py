"""The list and the heat map of `k8sha whatif`, from the findings and tables that the real checks write."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
from rich.cells import chop_cells

from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.formats.json_export import as_json
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.rehearsals.answer import answers
from pytest_k8sha.results.rehearsals.heat_map import Grid, State
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.whatif.change import effects
from pytest_k8sha.whatif.outcomes import Blocker, Cause, Scenario, ScenarioOutcome, WorkloadEffect
from tests import rewording
from tests.unit.results.test_findings import model_of
from tests.unit.results.test_model import result
from tests.unit.results.whatif_samples import (
    BUDGET,
    CHECKOUT,
    GAP,
    LEDGER,
    checked,
    company,
    large,
    loss,
    stuck,
)

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel


def failures(model: ReportModel) -> list[str]:
    return [
        sentence.text
        for sentence in answers(model)[0].sentences
        if sentence.verdict is Verdict.FAILED
    ]


def test_each_finding_is_listed_once_and_equal_node_losses_are_merged() -> None:
    texts = failures(company())
    assert [
        sum(name in text for text in texts) for name in (CHECKOUT, BUDGET, LEDGER, "5 nodes")
    ] == [1, 1, 2, 1]


def test_the_heat_map_tells_the_states_apart() -> None:
    heat_map = Grid(company().results).heat_map(10, 10)
    assert [(cells[0].state, cells[0].replicas) for cells in heat_map.rows.values()] == [
        (State.FAILED, "0/3"),
        (State.FAILED, "1/3"),
        (State.CONDITIONAL, "0→1/1"),
        (State.INTERRUPTED, "0→1/1"),
        (State.FEWER_REPLICAS, "2/3"),
        (State.RECOVERS, "3/3"),
    ]
    assert [(c.names[0], len(c.names), c.state is State.FAILED) for c in heat_map.columns] == [
        ("zone eu-1a", 1, True),
        ("upgrade", 1, True),
        ("node n0", 5, True),
        ("zone eu-1b", 1, False),
        ("node idle", 1, False),
    ]
    assert len({state.symbol for state in State}) == len(State)


def test_a_team_sees_its_rows_and_the_failure_that_a_worse_one_hid() -> None:
    model = select(company(), ["web"])
    assert len(Grid(model.results).workloads) == 5
    assert [CHECKOUT in text for text in failures(model)] == [True]
    for output in (render(model), str(as_json(model)), str(Overview(model).details())):
        assert "bank/" not in output


def test_an_accepted_finding_leaves_the_list_and_hides_no_other() -> None:
    model = company()
    rule = {
        "check": "AVL-WIF-001",
        "cluster": "east",
        "subject": LEDGER,
        "code": "volume-topology",
        "cause": "*",
    }
    apply(
        model,
        [Rule.model_validate(rule | {"owner": "ann", "reason": "it moves", "until": "2999-01-01"})],
    )
    assert [CHECKOUT in text for text in failures(model) if "eu-1a" in text] == [True]
    rows = Grid(model.results).heat_map(10, 10).rows
    assert (rows[LEDGER][0].state, rows[CHECKOUT][0].state) == (State.ACCEPTED, State.FAILED)


@pytest.mark.parametrize("accepted", [False, True])
def test_the_order_of_summaries_and_which_are_hidden_do_not_depend_on_their_wording(
    accepted,
) -> None:
    ledger = Subject(ObjectRef("StatefulSet", "ledger", "bank"))
    checkout = Subject(ObjectRef("StatefulSet", "checkout", "shop"))
    data = checked(
        1, loss("a", stuck(ledger)), loss("b", stuck(ledger)), loss("c", stuck(checkout))
    )
    for row, word in zip(data["tables"]["whatif scenarios"], rewording.WORDS, strict=False):
        row["summary"] = word

    model = model_of(data, east="uid")
    if accepted:
        rule = {"check": "AVL-WIF-001", "subject": ledger, "code": "volume-topology", "cause": "*"}
        rule |= {"cluster": "east", "owner": "ann", "reason": "it moves", "until": "2999-01-01"}
        apply(model, [Rule.model_validate(rule)])

    statements = [sentence.statement for sentence in answers(model)[0].sentences]
    summaries = [statement for statement in statements if statement in rewording.WORDS]
    assert summaries == (["cedar"] if accepted else ["amber", "cedar", "brook"])

    (exported,) = as_json(model)["results"]
    assert not any("subject" in row for row in exported["tables"]["whatif scenarios"])


def test_a_large_cluster_fits_one_screen_with_the_worst_first() -> None:
    model = large()
    lines = Overview(model, closing=["report: index.html"]).lines(38)
    assert sum(len(chop_cells(line, 100)) or 1 for line in lines) <= 38
    assert all(text in "\n".join(lines) for text in ("X 0/3", GAP, "not shown", "index.html"))
    assert "name-999 has 0 of 3" in failures(model)[0]
    heat_map = Grid(model.results).heat_map(25, 10)
    assert heat_map.omitted == "1,975 affected workloads (975 failed)"
    assert (len(heat_map.columns), sum(len(column.names) for column in heat_map.columns)) == (
        10,
        1000,
    )
    assert all(State.FAILED in {cell.state for cell in cells} for cells in heat_map.rows.values())
    section = render(model).partition('<section id="whatif"')[2].partition("</section>")[0]
    assert section.count('<th scope="row">') == 2000
    assert len(section) < 2000 * 1500


def test_what_the_screen_omits_has_a_count_and_a_command() -> None:
    lines = Overview(large()).lines()
    shown = sum(line.startswith("X ") for line in lines)
    assert f"  and {1000 - shown} more failed: k8sha findings" in lines


def test_a_pod_that_needs_attention_comes_before_the_gaps_of_the_copy() -> None:
    data = checked(1, loss("zone a", WorkloadEffect("Deployment shop/web", 3, 2, 3)))
    data["findings"] += [
        Finding.skipped("Job shop/export", "it has no retry", code="job-not-retried").as_dict()
    ]
    model = model_of(data, east="uid")
    assert answers(model)[0].unknown == ["Job shop/export: it has no retry", GAP]
    assert "* Job shop/export: it has no retry" in Overview(model).lines()


@pytest.mark.parametrize(
    ("condition", "state"), [("", State.FAILED), ("a node is added", State.CONDITIONAL)]
)
def test_the_workload_that_stops_an_upgrade_is_marked_until_its_budget_is_accepted(
    condition: str, state: State
) -> None:
    api = "Deployment bank/api"
    blocker = Blocker(
        BUDGET,
        "a",
        Cause("eviction-blocked", "it allows no disruption"),
        condition,
        refused=(api, 2),
    )
    for effects_ in ({}, {api: WorkloadEffect(api, 2, 1, 2, voluntary=True)}):
        model = model_of(
            checked(
                3, ScenarioOutcome(Scenario("upgrade", "upgrade", ("a",)), effects_, [blocker])
            ),
            east="uid",
        )
        (cell,) = Grid(model.results).heat_map(10, 10).rows[api]
        assert (cell.state, cell.replicas) == (state, "blocks")
    rule = {
        "check": "AVL-WIF-003",
        "cluster": "east",
        "subject": BUDGET,
        "code": "eviction-blocked",
        "cause": "*",
    }
    apply(
        model,
        [Rule.model_validate(rule | {"owner": "ann", "reason": "it moves", "until": "2999-01-01"})],
    )
    assert Grid(model.results).heat_map(10, 10).rows[api][0].state is (
        state if condition else State.ACCEPTED
    )


@pytest.mark.parametrize("value", [None, [1], -1, '"><img src=x>\x1b[31m\n::error::'])
def test_any_value_in_a_table_stays_text_and_is_no_pass(value: object) -> None:
    data = checked(1, loss("zone a", stuck(CHECKOUT)))
    data["tables"] = {
        name: [dict.fromkeys(rows[0], value)] for name, rows in data["tables"].items()
    }
    model = model_of(data, east="uid")
    assert Grid(model.results).heat_map(1, 1).states == [State.CONDITIONAL]
    assert "<img" not in render(model)
    assert not set("".join(Overview(model).lines())) & set("\x1b\n")


def test_the_changed_fields_are_shown_as_text_and_only_to_their_team() -> None:
    web = Key("apps", "Deployment", "shop", "web")
    other = replace(web, namespace="logs")
    judge = Judge()
    effects.report(judge, [Finding.passed(key, "it is changed") for key in (web, other)], "")
    effects.report_fields(judge, {web: ["image: a:1 -> <b>a:2"]})
    findings = [finding.as_dict() for finding in judge.findings]
    data = result("passed", "AVL-CHG-001", findings=findings, tables=judge.tables)
    model = model_of(data, east="uid")

    text = "\n".join(Overview(model).lines())
    assert text.count(str(web)) == 1
    assert "a:1 -> <b>a:2" in text
    assert "a:1 -&gt; &lt;b&gt;a:2" in render(model)
    assert "a:2" in render(select(model, namespaces=["shop"]))
    assert "a:2" not in render(select(model, namespaces=["logs"]))


def test_each_effect_of_a_change_is_shown_once() -> None:
    judge = Judge()
    changed = [
        Finding(f"Service shop/s{n}", verdict, f"effect {n}") for n, verdict in enumerate(Verdict)
    ]
    effects.report(judge, [*changed, Finding.passed("pruning", "only in shop")], "")
    data = result(
        "failed", "AVL-CHG-001", findings=[f.as_dict() for f in judge.findings], tables=judge.tables
    )
    text = "\n".join(Overview(model_of(data, east="uid")).lines())
    assert [
        text.count(part) for part in ("only in shop", *(effect.seen for effect in changed))
    ] == [1] * 5
