"""The jq filter of docs/ci.md removes the accepted findings from a SARIF log, and no others."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results.formats import exports
from tests.third_party import program
from tests.unit.cli.test_lint_gate import TERMS, folder, k8sha, workload, write  # noqa: F401 - a fixture
from tests.unit.results.test_finding_objects import report_of

PAGE = Path(__file__).parents[3] / "docs/ci.md"


def filtered(log):
    (expression,) = re.findall(r"`jq '(.+)' findings\.sarif`", PAGE.read_text("utf-8"))
    Path("findings.sarif").write_text(json.dumps(log))
    done = processes.run([str(program("jq")), expression, "findings.sarif"], timeout=60)
    return json.loads(done.stdout)["runs"][0]["results"]


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
def test_the_log_of_the_linter_keeps_its_open_findings(is_from_earlier_release):
    """Earlier releases wrote `suppressions` only where there were some."""
    write("app.yaml", *workload())
    k8sha("accept", "single-replica", "--lint", ".", *TERMS)
    log = json.loads(k8sha("lint", ".", "--format", "sarif"))
    results = log["runs"][0]["results"]
    open_results = [result for result in results if result["ruleId"] != "AVL-WRK-001"]
    assert 0 < len(open_results) < len(results)

    for result in open_results:
        assert result["suppressions"] == []
        if is_from_earlier_release:
            del result["suppressions"]
    assert filtered(log) == open_results


def test_the_log_of_a_run_keeps_its_open_findings():
    model = report_of(
        *(
            Finding.failed(ObjectRef("Deployment", name, "shop"), "wrong")
            for name in ("web", "cart")
        )
    )
    web, cart = model.results[0].findings
    model.results[0].findings = (web, replace(cart, accepted="by design"))

    log = exports.as_sarif(model)
    assert len(log["runs"][0]["results"]) == 2
    assert [result["properties"]["object"]["name"] for result in filtered(log)] == ["web"]
