"""The report of a large fleet shares and summarizes what repeats, without changing what it says."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.core.safety import record_line
from pytest_k8sha.results import shared_values
from pytest_k8sha.results.html.run_page import MATRIX_CLUSTERS, render
from pytest_k8sha.results.problems import problems
from tests.unit.results.test_html import Page, model_of, result


def test_equal_findings_are_stored_once_and_different_ones_are_kept():
    model = model_of(result(1), result(1, cluster="west"), result(2))

    east, west, other = (recorded.findings[0] for recorded in model.results)

    assert east is west
    assert (east.subject, other.subject) == ("Pod a/1", "Pod a/2")
    assert len(problems(model)) == 3


def test_problems_are_shared_only_while_the_model_is_unchanged():
    model = model_of(result())
    with shared_values.unchanged(model):
        before = problems(model)
        assert problems(model) is before
        assert not problems(model_of(result(verdict="passed")))

    (recorded,) = model.results
    recorded.findings = (replace(recorded.findings[0], accepted="until May"),)

    assert not before[0].accepted
    assert problems(model)[0].accepted


def test_the_matrix_of_a_large_fleet_has_a_cell_for_each_verdict():
    passed = [result(verdict="passed", cluster=f"site-{n}") for n in range(MATRIX_CLUSTERS)]

    html = render(model_of(*passed, result(cluster="broken-site")))

    start = html.index('<section id="matrix"')
    matrix = Page(html[start : html.index("</section>", start)] + "</section>")
    cells = [cell["class"] for cell in matrix.all("td") if "class" in cell]
    assert cells == ["cell cell-failed", "cell cell-none", "cell cell-passed", "cell cell-none"]
    assert "broken-site" in matrix.text


@pytest.mark.parametrize("number", [7, 2**53 - 1, 2.0**53, -1e20, 0.1])
def test_a_number_in_a_record_keeps_its_value_and_type(number):
    line = {"seq": 0, "time": "", "kind": "note", "data": {"n": number}, "prev": "", "hash": ""}
    raw, _ = record_line.encode(line)

    parsed = record_line.parse(raw)["data"]["n"]

    assert (parsed, type(parsed)) == (number, type(number))
