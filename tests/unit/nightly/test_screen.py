"""`k8sha nightly` and `k8sha history` fit one screen, and count what they leave off."""

from __future__ import annotations

import re
import shlex

import pytest

from pytest_k8sha.results.terminal.overview import ROWS
from pytest_k8sha.results.terminal.screen import rows
from tests.unit.nightly.test_inconclusive_subjects import ANY, QUEUE, acceptable, checked
from tests.unit.nightly.test_nightly import CHECK
from tests.unit.results.test_accepted_problems import WEB, failure, k8sha, single
from tests.unit.results.test_model import result

NAMES = [f"Deployment shop/service-with-a-long-name-{number:02}" for number in range(60)]


def many(names):
    """A cause for each name, and as many inconclusive checks."""
    unjudged = [
        result("inconclusive", f"APP-INC-0{name[-2:]}", reason=f"{name} " * 9) for name in names
    ]
    return [*(failure(f"APP-OWN-0{name[-2:]}", "down", name) for name in names), *unjudged]


def run_shown(text, prefix):
    """Runs the first command with this prefix in a text."""
    return k8sha(*shlex.split(re.search(rf"k8sha ({prefix}.*)", text)[1]))


@pytest.mark.parametrize("level", ["--fail-on=new", ANY])
def test_the_first_and_later_nights_fit_and_lead_to_the_rest(site, level):
    assert rows(site.night(many(NAMES[:30]), level).output.splitlines()) <= ROWS
    done = site.night(many(NAMES), level)
    assert rows(done.output.splitlines()) <= ROWS
    new = [line for line in done.stdout.splitlines() if line.startswith("NEW")]
    assert f"and {30 - len(new)} more: k8sha findings" in done.stdout
    assert all(name.partition(" ")[2] in run_shown(done.stdout, "findings") for name in NAMES[::20])


def test_details_list_every_new_problem(site):
    text = site.night(many(NAMES), "--details").stdout
    assert all(f"- {name}" in text for name in NAMES)


def test_the_history_fits_and_leads_to_the_rest(site):
    site.night([failure(CHECK, "missing-budget", *NAMES[:30])])
    site.night([failure(CHECK, "missing-budget", *NAMES[30:])])
    text = k8sha("history", "k8sha-records", "--namespace=shop")
    assert rows(text.splitlines()) <= ROWS
    assert "k8sha run" not in text
    details = run_shown(text, "history")
    assert all(name.partition(" ")[2] in details for name in NAMES)


def test_earlier_problems_are_counted_and_not_their_findings(site):
    site.night(single(*NAMES[:3]))
    assert "1 resolved, 2 still open" in site.night(single(*NAMES[:2])).stdout


@pytest.mark.parametrize("level", ["--fail-on=new", ANY])
def test_a_night_that_is_red_for_one_inconclusive_subject_names_it_with_its_id(site, level):
    done = site.night(checked([QUEUE]), level)
    assert done.exit_code == 1
    assert any(
        all(p in line for p in (CHECK, QUEUE, acceptable()[QUEUE]))
        for line in done.stdout.splitlines()
    )


@pytest.mark.parametrize("verdict", ["not evaluated", "inconclusive"])
def test_a_night_without_a_copy_resolves_nothing_that_the_rehearsal_found(site, verdict):
    found = [failure("AVL-WIF-001", "volume-topology", WEB)]
    site.alarm(found)
    text = site.night(
        [result(verdict, "AVL-WIF-001", reason="etcd is not installed"), *single(NAMES[0])]
    ).stdout
    assert "0 resolved, 1 still open (1 not checked again)" in text
    assert "single-replica" in text
    assert verdict == "not evaluated" or "etcd is not installed" in text
    assert not site.alarm(found)
    assert "1 resolved" in site.night([result("passed", "AVL-WIF-001")]).stdout
