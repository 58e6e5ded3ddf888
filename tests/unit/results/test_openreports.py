"""What OpenReports files say about each verdict, and how large they get."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.results.openreports import of_lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.results.formats import openreports
from pytest_k8sha.results.merge import merge
from tests.unit.cli.test_problem_commands import failure, finding
from tests.unit.lint.web_manifests import WEB
from tests.unit.results.test_model import record_of, result


def outcomes(listed: dict[str, Any], policy: str) -> list[tuple[str, str]]:
    """The namespace of the report and the outcome, for each result of a policy."""
    return [
        (report["metadata"].get("namespace", ""), entry["result"])
        for report in listed["items"]
        for entry in report["results"]
        if entry["policy"] == policy
    ]


@pytest.mark.parametrize(
    ("verdict", "outcome"),
    [("passed", "pass"), ("inconclusive", "error"), ("not evaluated", "skip")],
)
def test_only_a_passed_check_is_a_pass(verdict: str, outcome: str) -> None:
    model = merge([record_of(result(verdict, "AVL-WRK-001"), east="uid")])
    assert outcomes(openreports.of_run(model), "AVL-WRK-001") == [("", outcome)]


def test_a_finding_is_in_the_report_of_its_namespace_and_an_accepted_one_is_skipped() -> None:
    findings = (finding(f"Deployment {name}/web", "single-replica") for name in ("blog", "shop"))
    model = merge([record_of(failure("AVL-WRK-001", *findings), east="uid")])
    (failed,) = model.results
    blog, shop = failed.findings
    model.clusters[0].results[0] = replace(
        failed, findings=(blog, replace(shop, accepted="until May"))
    )
    assert outcomes(openreports.of_run(model), "AVL-WRK-001") == [
        ("blog", "fail"),
        ("shop", "skip"),
    ]


def test_a_full_report_keeps_the_failures_and_counts_everything(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(openreports, "MAX_SIZE", 3000)
    text = "---\n".join(WEB.replace("web", f"web-{number}") for number in range(20))
    linted = lint(files.Texts([files.Text("web.yaml", text)]))
    report = of_lint(linted)["items"][1]
    assert len(json.dumps(report["results"])) < 3100
    assert {entry["result"] for entry in report["results"]} == {"fail"}
    assert report["configuration"]["limits"]["maxResults"] == len(report["results"])
    assert sum(report["summary"].values()) == len(linted.findings)
