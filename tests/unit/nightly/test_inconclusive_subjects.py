"""An exception for one inconclusive subject accepts that subject, and nothing else."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results.formats import junit
from tests.unit.nightly.test_nightly import CHECK, OUT
from tests.unit.results.test_model import result

QUEUE, CART = "Deployment shop/queue", "Deployment shop/cart"
ANY = "--fail-on=any"


def checked(inconclusive=(), failed=(), **more):
    verdicts = {**dict.fromkeys(inconclusive, "inconclusive"), **dict.fromkeys(failed, "failed")}
    findings = [
        {"subject": name, "verdict": verdict, "seen": "a script"}
        for name, verdict in verdicts.items()
    ]
    subjects = {"passed": 3, "inconclusive": len(inconclusive), "failed": len(failed)}
    data = {"findings": findings, "subjects": subjects, "unfinished": "", **more}
    return result("failed" if failed else "inconclusive", CHECK, **data)


def acceptable():
    listed = CliRunner().invoke(app, ["accept", f"--record={OUT}", "--json"]).stdout
    return {finding["subject"]: finding["id"] for finding in json.loads(listed)}


def accept(subject):
    done = CliRunner().invoke(
        app,
        [
            "accept",
            acceptable()[subject],
            f"--record={OUT}",
            "--until=2999-01-01",
            "--reason=reviewed",
        ],
    )
    assert done.exit_code == 0, done.output


@pytest.fixture
def accepted(site):
    assert site.night(checked([QUEUE]), ANY).exit_code == 1
    accept(QUEUE)
    return site


def test_an_accepted_subject_does_not_fail_the_night(accepted):
    assert not accepted.alarm(checked([QUEUE]), ANY)
    assert junit.headline(junit.read(OUT / "junit.xml")) == "1 test passed"
    assert acceptable() == {}


@pytest.mark.parametrize(
    "later",
    [
        checked([QUEUE, CART]),
        checked([QUEUE], [CART]),
        checked(failed=[QUEUE]),
        checked([QUEUE], unfinished=None),
        checked([QUEUE], subjects={"inconclusive": 3000}),
        checked([QUEUE, CONTROL]),
    ],
    ids=[
        "another subject",
        "a failure",
        "it fails",
        "an error",
        "subjects beyond the record",
        "positive control",
    ],
)
def test_nothing_else_is_accepted(accepted, later):
    assert not accepted.alarm(checked([QUEUE]))
    assert accepted.alarm(later)
    assert accepted.night(later, ANY).exit_code == 1


def test_a_failure_and_an_inconclusive_subject_need_an_exception_each(site):
    site.night(checked([QUEUE], [CART]))
    accept(CART)
    assert site.night(checked([QUEUE], [CART]), ANY).exit_code == 1
    accept(QUEUE)
    assert site.night(checked([QUEUE], [CART]), ANY).exit_code == 0
    assert site.night(checked([QUEUE, CART]), ANY).exit_code == 1


def test_other_subjects_are_still_resolved(accepted):
    """So a finding that comes back is reported again."""
    assert accepted.alarm(checked([QUEUE], [CART]))
    assert not accepted.alarm(checked([QUEUE]))
    assert CART in accepted.alarm(checked([QUEUE], [CART]))


def test_the_exception_expires(accepted):
    assert not accepted.alarm(checked([QUEUE]))
    path = Path("exceptions.yaml")
    path.write_text(path.read_text().replace("2999", "2020"))
    assert accepted.alarm(checked([QUEUE]))
    assert accepted.night(checked([QUEUE])).exit_code == 1
