"""The report of a run in a real Chromium. The fixture ``visit`` fails a test whose page sends a request."""

from __future__ import annotations

import json
import shlex
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha import RootCause
from pytest_k8sha import results as reports
from pytest_k8sha.results.formats import pdf
from pytest_k8sha.results.html import rendering, run_page
from pytest_k8sha.results.ownership import teams
from pytest_k8sha.results.problems import Problem, problems, todo_list
from tests.integration.helpers.browser import (
    LAPTOP,
    PHONE,
    Visitor,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
    unfold,
)
from tests.unit import problem_sample, report_sample

if TYPE_CHECKING:
    from playwright.sync_api import Page

HOSTILE = "</script><!--<script>alert(1)</script><img src=x onerror=alert(2)>\"'&amp;$(id)"


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """24 problems of three teams on two clusters."""
    return problem_sample.page(tmp_path_factory.mktemp("report"))


@pytest.fixture(scope="module")
def handbook(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """82 results with measurements, diagnostics and an object that was left behind."""
    folder = tmp_path_factory.mktemp("handbook")
    report_sample.write(folder / "record.jsonl")
    return reports.make([folder / "record.jsonl"], folder)


def problems_of(report: Path) -> list[Problem]:
    return problems(reports.load([report.with_name("record.jsonl")]))


def problem_of(report: Path, name: str) -> Problem:
    return next(problem for problem in problems_of(report) if name in problem.object)


def listed(page: Page) -> set[str]:
    """The ids of the problems that a reader sees after opening all entries."""
    for summary in page.locator(".entry:not([open]) > summary:visible").element_handles():
        summary.click()
    page.evaluate("new Promise((done) => requestAnimationFrame(() => setTimeout(done)))")
    return set(
        page.locator(".problem:visible").evaluate_all(
            "(nodes) => nodes.map((node) => node.id.slice(8))"
        )
    )


@pytest.mark.parametrize(("size", "entries"), [(LAPTOP, 3), (PHONE, 2)])
def test_the_first_screen(
    visit: Visitor, report: Path, size: tuple[int, int], entries: int
) -> None:
    """It has the outcome, the inconclusive check and the top of the list. Other checks are folded."""
    page = visit(report, size=size)
    for selector in (
        "h1",
        ".banner:has-text('APP-UNK-001')",
        f".todo > li:nth-child({entries})",
    ):
        assert on_first_screen(page, selector), selector
    assert on_first_screen(page, ".chart") == (size == LAPTOP)
    assert page.locator(".e-title").all_text_contents() == [
        item.title for item in todo_list(problems_of(report))
    ]
    assert [
        name for name in ("APP-OKY-000", "APP-SKP-001") if name in page.inner_text("body")
    ] == []
    assert page.evaluate("document.documentElement.scrollHeight") < 3 * size[1]


def test_lost_clusters_damage_and_filters_are_on_the_first_screen(
    visit: Visitor, tmp_path: Path
) -> None:
    record = problem_sample.write(
        tmp_path / "record.jsonl", problem="connection refused", unjudged=7
    )
    record.write_bytes(record.read_bytes().replace(b"400 days", b"401 days", 1))
    model = teams.select(reports.load([record]), teams=["data"])
    page = visit(rendering.write(run_page.render(model), tmp_path), size=PHONE)
    for text in ("Filtered to team data", "The record was changed", "west could not be checked"):
        assert on_first_screen(page, f".banner:has-text('{text}')"), text


def test_a_patch_can_be_copied_with_the_keyboard(visit: Visitor, report: Path) -> None:
    """From the search field, which "/" selects, Tab and Enter lead to the command."""
    page = visit(report)
    page.keyboard.press("/")
    page.keyboard.type("app-00000")
    for target in (".entry > summary", ".copy"):
        for _ in range(25):
            page.keyboard.press("Tab")
            if page.locator(f"{target}:focus").count():
                break
        page.keyboard.press("Enter")
        page.wait_for_selector(".problem[open]")
    page.wait_for_selector(".copy:has-text('Copied')")
    command = shlex.split(page.evaluate("navigator.clipboard.readText()"))
    assert command[:6] == [
        "kubectl",
        "-n",
        "payments-0",
        "patch",
        "deployment.v1.apps",
        "app-00000",
    ]
    patch = yaml.safe_load(page.locator("pre:visible").nth(1).inner_text())
    assert json.loads(command[-1]) == patch == {"spec": {"replicas": 2}}
    for text in (
        "Why AVL-WRK-001 matters.",
        "Remedy",
        "Helm release shop/app manages Deployment app-00000",
    ):
        assert text in page.inner_text(".entry[open]")


def test_filters_act_on_problems_and_survive_a_reload(visit: Visitor, report: Path) -> None:
    every, page = problems_of(report), visit(report)
    for name, value in (
        ("team", "data"), ("namespace", "payments-1"), ("cluster", "west"), ("severity", "low"),
        ("consequence", every[-1].consequence.name.lower()),
    ):  # fmt: skip
        page.select_option(f"select[name={name}]", value)
        expected = {p.id for p in every if value in {getattr(p, name), p.consequence.name.lower()}}
        assert 0 < len(expected) < len(every)
        assert listed(page) == expected, name
        page.click("#reset")
    page.check("#patch")
    page.select_option("select[name=team]", "data")
    page.fill("#q", "REPLICA")
    page.reload()
    assert listed(page) == {p.id for p in every if p.team == "data" and p.checks == ["AVL-WRK-001"]}
    assert (page.inner_text("#shown"), page.input_value("#q")) == ("2 of 18 problems", "REPLICA")
    assert "payments" not in page.inner_text(".entry:visible > summary")
    assert listed(visit(report, "#todo?patch=yes")) == {p.id for p in every if p.fix}


def test_an_unknown_team_in_the_url_matches_nothing(visit: Visitor, report: Path) -> None:
    page = visit(report, "#%zz?team=former&sort=nonsense")
    assert (page.is_visible("#no-match"), page.input_value("select[name=team]")) == (True, "former")


def test_a_cell_of_the_picture_selects_its_problems(visit: Visitor, report: Path) -> None:
    page = visit(report)
    cell = page.locator("[data-value=data][data-consequence=exposed]")
    cell.click()
    expected = {
        p.id for p in problems_of(report) if (p.team, p.consequence.name) == ("data", "EXPOSED")
    }
    assert (listed(page), cell.locator("text").text_content()) == (expected, str(len(expected)))


def test_links_open_their_target(visit: Visitor, report: Path) -> None:
    """Also one that a filter hides. The anchors of checks are those of earlier releases."""
    problem = problem_of(report, "app-00012")
    for anchor in (f"problem-{problem.id}?team=data", f"todo-{problem.cause}", "check-AVL-PDB-001"):
        page = visit(report, f"#{anchor}")
        assert on_first_screen(page, f"#{anchor.partition('?')[0]}[open] > summary"), anchor
    page = visit(report, f"#problem-{problem.id}?team=payments")
    page.click(f"#problem-{problem.id} .part-finding a")
    assert page.url.endswith("#check-AVL-WRK-001?team=payments")
    assert on_first_screen(page, "#check-AVL-WRK-001[open] > summary")
    page.go_back()
    page.wait_for_selector(f"#problem-{problem.id} > summary:focus")


def test_tables_sort(visit: Visitor, report: Path) -> None:
    """Durations sort by their value, whatever their unit."""
    page = visit(report, "#passed")
    for expected in (["300 ms", "2.0 s", "11.0 s"], ["11.0 s", "2.0 s", "300 ms"]):
        page.click("#passed th:has-text('Time') button")
        assert page.locator("#passed td:last-child").all_inner_texts() == expected
    page.click(".entry > summary")
    for descending in (False, True):
        page.click(".entry[open] [data-sort=team] button")
        names = page.locator(".entry[open] summary .p-team").all_inner_texts()
        assert names == sorted(problem_sample.TEAMS * 2, reverse=descending)


def test_search_and_links_reach_each_of_10000_problems(visit: Visitor, tmp_path: Path) -> None:
    report = problem_sample.page(tmp_path, 10_000)
    assert report.stat().st_size < 10_000_000
    page = visit(report)
    page.fill("#q", "app-0")
    # The 2,500 single replicas are one problem for each of 150 namespaces on two clusters.
    assert page.inner_text("#shown") == "5,300 of 5,300 problems, 2,500 suggestions"
    page.click(".entry > summary")
    page.click(".show-more")
    assert page.locator(".problem:visible").count() == 225
    page.fill("#q", "app-09999")
    (last,) = listed(page)
    assert "patch deployment.v1.apps app-09999" in visit(report, f"#problem-{last}").inner_text(
        f"#problem-{last}"
    )


def model_with_root_cause(folder):
    model = reports.load([problem_sample.write(folder / "record.jsonl")])
    cause = RootCause("too-few-nodes", "1 more node would be enough", "Add a node.")
    result = next(result for result in model.results if result.check == "AVL-WRK-001")
    result.findings = tuple(replace(finding, caused_by=cause) for finding in result.findings)
    return model


def test_the_affected_workloads_are_below_the_title_of_their_root_cause(visit, tmp_path):
    page = visit(rendering.write(run_page.render(model_with_root_cause(tmp_path)), tmp_path))

    entry = page.locator(".entry:has(.e-affected)")
    assert entry.count() == 1

    title = entry.locator(".e-title").bounding_box()
    affected = entry.locator(".e-affected").bounding_box()
    assert affected["y"] >= title["y"] + title["height"]


def test_the_filter_of_a_team_shows_the_root_cause_that_affects_it(
    visit: Visitor, tmp_path: Path
) -> None:
    model = model_with_root_cause(tmp_path)
    (combined,) = (problem for problem in problems(model) if problem.parts)
    page = visit(rendering.write(run_page.render(model), tmp_path))

    page.select_option("select[name=team]", "data")

    assert combined.team != "data"
    assert combined.id in listed(page)


def test_hostile_text_stays_text(
    visit: Visitor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A problem reads the same whether it is HTML or the script builds it from JSON."""
    texts = []
    for budget in (1_000_000, 0):
        monkeypatch.setattr("pytest_k8sha.results.html.todo_view.HTML_BUDGET", budget)
        report = problem_sample.page(tmp_path / str(budget), suffix=HOSTILE)
        problem = problem_of(report, "app-00000")
        assert (f'id="problem-{problem.id}"' in report.read_text()) == bool(budget)
        page = visit(report, f"#problem-{problem.id}")
        page.select_option("select[name=team]", f"payments{HOSTILE}")
        page.reload()
        assert problem.id in listed(page)
        unfold(page)
        texts.append(page.inner_text(f"#problem-{problem.id}").split())
        assert (
            shlex.split(page.inner_text(f"#problem-{problem.id} pre"))[5] == f"app-00000{HOSTILE}"
        )
        assert (page.locator("img").count(), page.locator("script").count()) == (0, 2)
    assert texts[0] == texts[1]


def test_the_page_can_be_read_without_scripts(visit: Visitor, report: Path) -> None:
    problem, page = problem_of(report, "app-00000"), visit(report, scripts=False)
    page.click(f"#todo-{problem.cause} > summary")
    page.click(f"#problem-{problem.id} > summary")
    assert "kubectl -n payments-0 patch" in page.inner_text("#todo")
    assert page.locator("button:visible, input:visible, select:visible").count() == 0


@pytest.mark.parametrize("scripts", [True, False])
def test_print_has_the_folded_parts_that_matter(
    visit: Visitor, report: Path, scripts: bool
) -> None:
    page = visit(report, scripts=scripts)
    page.emulate_media(media="print")
    text = page.inner_text("body")
    for part in (
        "kubectl -n payments-0",
        "would revert",
        "the reason of APP-UNK-001",
        "APP-SKP-001",
        "SHA-256",
    ):
        assert part in text, part
    assert ("APP-OKY-000" in text, page.is_visible("#q")) == (False, False)
    assert pdf.page_count(page.pdf()) > 3
    assert page.locator(".entry[open]").count() == 0


@pytest.mark.parametrize(("size", "dark"), [(LAPTOP, False), (PHONE, True)])
def test_accessible_and_no_wider_than_the_screen(
    visit: Visitor, report: Path, handbook: Path, size: tuple[int, int], dark: bool
) -> None:
    """With everything unfolded."""
    for path in (report, handbook):
        page = visit(path, size=size, dark=dark)
        unfold(page)
        assert (sideways_overflow(page), accessibility_violations(page)) == (0, [])
