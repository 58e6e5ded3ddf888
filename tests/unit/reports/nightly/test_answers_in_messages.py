"""A notification opens with the four answers."""

from __future__ import annotations

from pytest_k8sha.reports.answers.model import RunQuestion
from tests.unit.reports.recovery import samples
from tests.unit.reports.test_answers import OWNERS, failure, finding, well_run
from tests.webhook import webhook


def test_a_night_without_its_cluster_knows_no_answer(site):
    _, *lines = site.alarm(None).splitlines()

    starts = [line.partition(":")[0] for line in lines[:4]]
    assert starts == [f"{question} NOT KNOWN" for question in RunQuestion]


def test_a_team_gets_the_answers_about_its_own_objects(site):
    site.facts = {"teams": OWNERS}
    results = [data for data in well_run() if data["check"].startswith(("TEN", "AVL-ANY"))]
    results.append(failure("AVL-WIF-001", finding("volume-topology")))
    results.append(samples.coverage(samples.point("pay", "payroll", **samples.NO_BACKUP)))

    with webhook() as sales:
        _, *lines = site.alarm(results, f"--notify-team=sales={sales.url}").splitlines()

    (message,) = sales.bodies
    assert lines[3].startswith(f"{RunQuestion.DATA} NO:")
    assert "payroll/pay" in lines[3]
    assert message["text"].splitlines()[1].startswith(f"{RunQuestion.SURVIVAL} NO:")
    assert "payroll" not in message["text"]


def test_the_terminal_prints_the_answers_before_the_changes(site):
    results = [data for data in well_run() if data["cluster"] == "east"]
    site.night(results)

    screen = site.night([*results, failure("AVL-WIF-003", finding("volume-topology"))]).stdout

    assert screen.index(RunQuestion.DATA) < screen.index("NEW [") < screen.index("most urgent")
