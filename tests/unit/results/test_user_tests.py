"""How the report shows a user's own tests, and their timelines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.plugin.output.masking import mask_result
from pytest_k8sha.results import labels
from pytest_k8sha.results.html import user_tests
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.html.timeline import Timeline
from pytest_k8sha.results.html.timeline_groups import concurrent
from pytest_k8sha.results.html.timeline_svg import LEFT, RIGHT, WIDTH, Picture, draw_together
from pytest_k8sha.results.problems import problems, todo_list
from pytest_k8sha.results.problems.problem_lookup import matching
from tests.unit.failover_sample import traffic, writes
from tests.unit.results.test_html import Page

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.results.model import ReportModel

FLEET = ["east", "west"]


def result(name: str, verdict: str = "failed", **fields: Any) -> dict[str, Any]:
    nodeid = f"test_shop.py::{name}"
    return {"nodeid": nodeid, "title": nodeid, "verdict": verdict, **fields}


def load(folder: Path, *results: dict[str, Any]) -> ReportModel:
    path = folder / "record.jsonl"
    with Record(path) as record:
        record.append("run.start", {"run": "r-1", "clusters": FLEET})
        for name in FLEET:
            record.append("cluster", {"name": name, "provider": "kind", "uid": name})
        for data in results:
            record.append("result", data)
        record.append("run.end", {"exitstatus": 1})
    return reports.load([path])


def drawing(*timelines: dict[str, Any]) -> Picture:
    (tracks,) = concurrent(map(Timeline.read, timelines))
    return draw_together(tracks)


def spans(picture: Picture, kind: str) -> list[tuple[float, float]]:
    """The seconds that the boxes of one kind cover on an axis of ten seconds."""

    def second(x: float) -> float:
        return round((x - LEFT) / (WIDTH - LEFT - RIGHT) * 10, 1)

    return [(second(b.x), second(b.x + b.width)) for b in picture.boxes if b.kind == kind]


def test_a_failover_is_one_drawing() -> None:
    """The fault is drawn once, and the lost writes end where it begins."""
    picture = drawing(writes(), traffic())

    assert spans(picture, "tl-hold") == [(3, 8)]
    assert spans(picture, "tl-answered") == [(0, 3), (5.1, 10)]
    assert spans(picture, "tl-acknowledged") == [(1, 3)]
    assert spans(picture, "tl-lost") == [(2.5, 3)]


def test_a_shared_fault_corrects_the_wall_clock() -> None:
    picture = drawing(traffic(), writes(started="2026-03-02T08:00:01.700+00:00"))

    assert spans(picture, "tl-lost") == [(2.5, 3)]


@pytest.mark.parametrize("started", ["2026-03-02T08:00:11+00:00", ""])
def test_timelines_that_are_not_known_to_overlap_are_drawn_apart(started: str) -> None:
    lines = [Timeline.read(traffic()), Timeline.read(traffic(started=started))]

    assert [len(group) for group in concurrent(lines)] == [1, 1]


def test_each_objective_shows_its_own_verdict() -> None:
    by_kind = {label.kind: label.text for label in drawing(traffic(), writes()).labels}

    assert "recovery <= 4s" in by_kind["tl-passed"]
    assert "10 of 40" in by_kind["tl-failed"]


def test_the_limit_of_an_rpo_ends_at_the_fault() -> None:
    clause = {"text": "rpo <= 1s", "figure": "rpo", "unit": "s", "limit": 1}
    picture = drawing(traffic(objective=[]), writes(objective=[clause]))

    assert spans(picture, "tl-limit")[0] == (2, 3)


@pytest.mark.parametrize("counts", [None, {"acknowledged": 40}, {"acknowledged": 40, "lost": "x"}])
def test_a_missing_count_is_not_shown_as_no_loss(counts: Any) -> None:
    line = Timeline.read(writes(writes=counts))

    assert "0" not in line.outcome_of(line.objective[0])


def test_writes_that_were_not_read_back_are_not_drawn_as_a_healthy_service() -> None:
    assert spans(drawing(writes(writes=None, objective=[])), "tl-up") == []


def test_the_clause_of_a_member_shows_its_own_count() -> None:
    clause = {"text": "db-2 has every write", "figure": "lost_writes", "unit": "writes"}
    line = Timeline.read(writes(objective=[{**clause, "lo": 3, "hi": 3}]))

    assert "3 of 40" in line.outcome_of(line.objective[0])


def test_a_row_without_an_objective_has_no_verdict(tmp_path: Path) -> None:
    check = result("test_a", check="APP-SVC-001", timelines=[traffic(objective=[])])
    text = render(load(tmp_path, check))

    row = text.partition('<details class="av">')[2].partition("</summary>")[0]
    assert "service/guestbook" in row
    assert "failed" not in row


def test_each_failed_test_has_its_own_entry(tmp_path: Path) -> None:
    """The same test on two clusters has one. Commands find an entry by its id."""
    on_each = [result(f"test_a[{name}]", cluster=name) for name in FLEET]
    every = problems(load(tmp_path, *on_each, result("test_b", reason="ten lost writes")))

    shared, single = todo_list(every)

    assert [problem.cluster for problem in shared.problems] == FLEET
    assert "ten lost writes" in single.title
    assert matching(single.id, every) == list(single.problems)
    assert matching("failed-test", every) == every


@pytest.mark.parametrize("fields", [{"clusters": FLEET}, {}], ids=["current", "earlier release"])
def test_the_clusters_of_a_fleet_test_were_tested(tmp_path: Path, fields: dict[str, Any]) -> None:
    model = load(tmp_path, result("test_a", "passed", **fields))

    assert [cluster.name for cluster in model.clusters if cluster.only_in_fleet] == FLEET
    assert "nothing was evaluated" not in Page(render(model)).text.lower()


def test_a_skipped_fleet_test_tests_no_cluster(tmp_path: Path) -> None:
    skipped = result("test_a", "not evaluated", clusters=FLEET)
    model = load(tmp_path, skipped, result("test_without_a_cluster", "passed"))

    assert not any(cluster.only_in_fleet for cluster in model.clusters)


def test_a_cluster_whose_fleet_test_failed_has_not_passed(tmp_path: Path) -> None:
    passed = result("test_a[east]", "passed", cluster="east")
    model = load(tmp_path, passed, result("test_b", clusters=FLEET))

    assert labels.passing_clusters(model) == ""


def test_a_failure_is_shown_first_among_too_many_tests(tmp_path: Path) -> None:
    passed = [result(f"test_{n}", "passed") for n in range(user_tests.LISTED)]
    model = load(tmp_path, *passed, result("test_z"))

    shown, others = user_tests.split(model.results)

    assert shown[0].name == "test_z"
    assert len(others) == 1


def test_secrets_in_a_timeline_are_masked() -> None:
    timeline = writes(broken="bad password hunter22", windows=[{"said": "hunter22 was refused"}])
    data = {"findings": [], "timelines": [timeline]}

    mask_result(data, lambda text: text.replace("hunter22", "***"))

    assert "hunter22" not in str(data)
