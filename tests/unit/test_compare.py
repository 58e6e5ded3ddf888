"""`ci/compare` reports what two versions disagree about, and nothing else."""

from __future__ import annotations

import json

import pytest

from ci.comparison import facts
from ci.comparison.differences import NoResult, differences
from ci.comparison.model import Input, Output, RequestLog, Step

LOG = RequestLog("requests.log", facts.served_requests)
CHECK = Input("a cluster", [Step("k8sha check --json", facts.run_report, (0, 1), LOG)])
WEB = {"name": "Deployment shop/web", "verdict": "failed", "code": "missing-budget", "seen": "none"}
API = WEB | {"name": "Deployment shop/api"}


def output(verdict="failed", findings=(WEB, API), request="/api/v1/pods?limit=500", code=1):
    result = {"check": "AVL-PDB-001", "cluster": "prod", "verdict": verdict, "findings": findings}
    return [Output(code, json.dumps({"results": [result]}), requests=f"200 GET {request}\n")]


def test_other_words_another_order_and_another_page_are_equal():
    new = output(findings=[API, WEB | {"seen": "no"}], request="/api/v1/pods?limit=500&continue=a")

    assert differences(CHECK, output(), new) == []


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"verdict": "passed"}, [("AVL-PDB-001", "failed", "passed")]),
        ({"findings": [WEB]}, [("Deployment shop/api", "missing-budget")]),
        ({"findings": [WEB, API, API]}, [("Deployment shop/api",)]),
        ({"findings": [WEB, API | {"code": "other"}]}, [("shop/api", "missing-budget", "other")]),
        ({"request": "/api/v1/secrets"}, [("GET /api/v1/pods",), ("GET /api/v1/secrets",)]),
        ({"code": 0}, [("exit code", "1", "0")]),
    ],
)
def test_a_difference_names_what_changed(change, expected):
    found = differences(CHECK, output(), output(**change))

    for difference, parts in zip(found, expected, strict=True):
        assert [part for part in parts if part not in difference] == []


@pytest.mark.parametrize(
    "same",
    [
        [Output(1, "", "Traceback")],
        [Output(0, '{"results": []}')],
        [Output(1, output()[0].stdout, requests="")],
        output(verdict="inconclusive"),
        output(code=3),
    ],
    ids=["crash", "no checks", "no requests", "no verdict", "internal error"],
)
def test_the_same_failure_of_both_versions_is_not_equal(same):
    with pytest.raises(NoResult):
        differences(CHECK, same, same)
