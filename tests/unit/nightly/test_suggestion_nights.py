"""Nightly runs and the history only count suggestions, and `--fail-on problems` ignores them."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.nightly.baseline import KEY
from tests.unit.cli.test_problem_commands import ACCEPT, failure, finding, k8sha
from tests.unit.nightly.test_inconclusive_subjects import QUEUE, checked
from tests.unit.nightly.test_nightly import NIGHTS, OUT
from tests.unit.results.test_model import result
from tests.webhook import webhook

PROBLEMS = "--fail-on=problems"


def found(problems="", suggestions=""):
    findings = [finding(f"Deployment shop/{name}", "wrong") for name in problems.split()]
    for name in suggestions.split():
        findings.append(finding(f"Deployment shop/{name}", "wrong", suggestion=True))
    return failure("APP-ONE-001", *findings)


def night(site, data, *options):
    """The exit code, and the notification."""
    done = site.night(data, *options)
    return done.exit_code, "".join(f"{body['title']}\n{body['text']}" for body in site.hook.bodies)


def gauge(name):
    lines = (OUT / "k8sha.prom").read_text().splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith(f"{name}{{"))


@pytest.mark.parametrize("level", ["new", "any"])
def test_at_other_levels_a_new_suggestion_notifies_and_fails_but_is_only_counted(site, level):
    code, text = night(site, found(suggestions="web"), f"--fail-on={level}")
    assert (code, text.splitlines()[0]) == (1, "k8sha on east: 1 new suggestion")

    [problem] = site.hook.bodies[0]["data"]["problems"]
    assert problem["suggestion"] is True
    assert problem["title"] not in text


def test_with_problems_a_new_suggestion_neither_notifies_nor_fails(site):
    assert night(site, found(suggestions="web"), PROBLEMS) == (0, "")
    assert (gauge("k8sha_open_problems"), gauge("k8sha_open_suggestions")) == (0, 1)

    code, text = night(site, found("api", "web cart"), PROBLEMS)
    assert text.startswith("k8sha on east: 1 new problem (1 high); 1 new suggestion\n")
    assert (code, "shop/api" in text, "shop/cart" in text) == (1, True, False)
    assert (gauge("k8sha_new_problems"), gauge("k8sha_open_suggestions")) == (1, 2)


def test_with_problems_a_known_problem_fails_without_a_notification_until_it_is_accepted(site):
    site.night(found("api", "web"), PROBLEMS)
    done = site.night(found("api", "web"), PROBLEMS)
    assert (done.exit_code, site.hook.bodies) == (1, [])
    assert "1 still open" in done.output

    k8sha("accept", "--all", f"--record={OUT}", *ACCEPT)
    assert night(site, found("api", "web"), PROBLEMS) == (0, "")


def test_a_suggestion_that_becomes_a_problem_notifies_once_even_after_an_outage(site):
    site.night(found(suggestions="web"), PROBLEMS)
    site.night(None, PROBLEMS)
    assert gauge("k8sha_open_problems") == 0

    code, text = night(site, found("web"), PROBLEMS)
    assert (code, "1 new problem" in text, "shop/web" in text) == (1, True, True)
    assert night(site, found("web"), PROBLEMS) == (1, "")


def test_a_problem_stays_one_while_its_evidence_is_not_checked_again(site):
    """Otherwise it would be notified again after each night without a copy."""
    lonely = failure(
        "AVL-WRK-001", finding("Deployment shop/web", "single-replica", suggestion=True)
    )
    lost = failure("AVL-WIF-001", finding("Deployment shop/web", "volume-topology"))
    assert "1 new problem" in night(site, [lonely, lost], PROBLEMS)[1]

    site.night(lonely, PROBLEMS)
    assert gauge("k8sha_open_problems") == 1
    assert night(site, [lonely, lost], PROBLEMS) == (1, "")


def test_a_team_hears_of_a_problem_that_was_a_suggestion_when_its_receiver_works(site):
    site.facts = {"teams": {"shop": "storefront"}}
    with webhook() as team, webhook(400) as broken:
        site.night(found(suggestions="web"), PROBLEMS, f"--notify-team=storefront={team.url}")
        assert team.bodies == []

        site.night(found("web"), PROBLEMS, f"--notify-team=storefront={broken.url}")
        site.night(found("web"), PROBLEMS, f"--notify-team=storefront={team.url}")
    assert ["shop/web" in body["text"] for body in team.bodies] == [True]


def test_with_problems_an_error_fails_and_an_inconclusive_subject_only_notifies(site):
    code, text = night(site, checked([QUEUE]) | {"reason_code": "findings"}, PROBLEMS)
    assert (code, QUEUE in text) == (0, True)

    code, text = night(site, result("inconclusive", "APP-ERR-001", reason="timed out"), PROBLEMS)
    assert (code, "timed out" in text) == (1, True)


def test_a_night_offers_only_an_accept_command_that_works(site):
    assert "k8sha accept" not in site.night(result("inconclusive", "APP-ERR-001")).output

    output = site.night(found(suggestions="web")).output
    assert ("k8sha accept ID" in output, "k8sha accept --all" in output) == (False, True)


def test_the_history_counts_a_case_as_a_problem_only_while_it_is_one(site):
    site.night(found("api", "web cart"))
    site.night(found("web", "api cart"))

    text = k8sha("history", "--details")
    assert text.startswith("1 open problem; 2 suggestions.")
    assert ("new: shop/web" in text, "fixed: shop/api" in text) == (True, True)
    assert "shop/cart: it is wrong" not in text + Path("k8sha-history/history.html").read_text()

    cases = json.loads(k8sha("history", "--json"))["open"]
    assert sorted(case["suggestion"] for case in cases) == [False, True, True]


def test_a_night_whose_reader_has_gone_finishes_its_work(site):
    """The exit code is that of the night, here for a cluster that is down."""
    code = (
        "import os\n"
        "from pytest_k8sha.cli import app\n"
        "from pytest_k8sha.cli.production import nightly\n"
        "from pytest_k8sha.core.errors import ProgramFailed\n"
        "def observe(*_): raise ProgramFailed('no answer')\n"
        "nightly.observer_of = lambda *_: (['east'], observe)\n"
        "reader, writer = os.pipe()\n"
        "os.close(reader), os.dup2(writer, 1), os.dup2(writer, 2)\n"
        "app.app.run()"
    )
    command = [sys.executable, "-c", code, "nightly", f"--notify={site.hook.url}"]
    done = processes.run(command, timeout=120, check=False)

    [body] = site.hook.bodies
    assert (done.code, "pipe" in body["text"]) == (1, False)
    assert (NIGHTS.parent / KEY).exists()
    assert (NIGHTS.parent / "history.html").exists()
