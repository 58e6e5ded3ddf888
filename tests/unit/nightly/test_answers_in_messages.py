"""A notification opens with the four answers."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.results.answers.model import RunQuestion
from tests.unit.results.recovery import samples
from tests.unit.results.test_answers import OWNERS, failure, finding, well_run
from tests.webhook import webhook

QUOTE = "open window was refused"
"""Its words are too common for any filter of words."""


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


@pytest.mark.parametrize(
    "result",
    [
        failure("TEN-ACC-001", finding("access", seen=QUOTE)),
        failure("AVL-WIF-001", finding("volume-topology", seen=QUOTE)),
        failure("AVL-WIF-001", finding("not-ready", seen=QUOTE, verdict="not evaluated"))
        | {"verdict": "passed"},
        failure("AVL-DBS-002", finding("no-failover", seen=QUOTE)),
        samples.coverage(samples.point("pay", "shop", **samples.NO_BACKUP | {"reason": QUOTE})),
    ],
    ids=["problem", "finding", "skipped-subject", "database", "row"],
)
def test_an_answer_does_not_quote_what_a_check_observed(site, result):
    others = [data for data in well_run() if data["check"] != result["check"]]

    done = site.night([*others, result, failure("APP-PDB-001", finding("no-budget", "cart"))])

    (message,) = site.hook.bodies
    assert "open window" in " ".join(done.stdout.split())
    assert "open window" not in json.dumps(message)


def test_the_terminal_prints_the_answers_before_the_changes(site):
    results = [data for data in well_run() if data["cluster"] == "east"]
    site.night(results)

    screen = site.night([*results, failure("AVL-WIF-003", finding("volume-topology"))]).stdout

    assert screen.index(RunQuestion.DATA) < screen.index("NEW [") < screen.index("most urgent")
