"""No output lets a result on a copy read as proved on the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pytest

from pytest_k8sha.audits import oscal
from pytest_k8sha.drills import controls
from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.nightly.history.fault_table.table import Collector
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.fixes.fix_plan import Target
from pytest_k8sha.results.formats import exports
from pytest_k8sha.results.formats.json_export import as_json
from pytest_k8sha.results.html import run_page
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.cli.test_problem_commands import failure, finding
from tests.unit.results.test_model import record_of, result

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import RecordFile

WEB = "Deployment shop/web-0123456789"
FAILURE = failure("AVL-ZON-001", finding(WEB, "single-zone"))


def record(provider: str, *results: dict[str, Any], **facts: str) -> RecordFile:
    recorded = record_of(*results, run=provider, east="uid")
    if provider == "twin":
        facts = {"uid": str(uuid4()), "source_uid": "uid", **facts}
    recorded.lines[-2]["data"].update(provider=provider, made=provider == "twin", **facts)
    return recorded


@pytest.mark.parametrize("verdict", ["passed", "failed"])
@pytest.mark.parametrize(
    ("provider", "check", "on_copy"),
    [
        ("twin", "AVL-ZON-001", True),
        ("context", "AVL-WIF-001", True),
        ("context", "AVL-CHG-001", True),
        ("context", "AVL-ZON-001", False),
    ],
)
def test_every_output_has_the_mark(
    provider: str, check: str, verdict: str, *, on_copy: bool
) -> None:
    model = merge([record(provider, result(verdict, check), result("passed", "AVL-WRK-001"))])
    outputs = {
        "terminal": Overview(model).lines(),
        "details": Overview(model).details(),
        "nightly": Overview(model).details(with_entries=False),
        "html": run_page.render(model),
        "pdf": run_page.render_summary(model),
        "json": as_json(model),
        "junit": exports.as_junit(model),
        "sarif": exports.as_sarif(model),
        "oscal": oscal.documents(model, None, controls.load(), {"a.jsonl": "0" * 64})[oscal.PLAN],
    }
    assert {name: "on a copy" in str(output) for name, output in outputs.items()} == dict.fromkeys(
        outputs, on_copy
    )


@pytest.mark.parametrize(("provider", "proved"), [("twin", 0), ("context", 1)])
def test_a_pass_on_a_twin_does_not_cancel_a_failed_trial(provider: str, proved: int) -> None:
    passed = result("passed", "AVL-ZON-001", at=9, findings=[{"subject": WEB, "verdict": "passed"}])
    collector = Collector()
    earlier, later = (
        merge([record("context", FAILURE)]),
        merge([record(provider, passed | {"impact": "disrupt"})]),
    )
    collector.add_run(earlier)
    collector.add_run(later)
    assert (collector.table().count("proved"), collector.table().count("failed")) == (
        proved,
        1 - proved,
    )
    assert len(compare(later, earlier).findings_gone) == proved


def test_merged_records_keep_the_results_of_a_twin_and_its_source_apart() -> None:
    model = merge(
        [record("context", FAILURE), record("twin", result("passed", "AVL-ZON-001", at=9))]
    )
    assert {(str(r.verdict), r.on_copy) for r in model.results} == {
        ("failed", False),
        ("passed", True),
    }


def test_findings_and_fixes_of_a_twin_refer_to_its_source() -> None:
    twin = merge([record("twin", FAILURE, context="temporary", source_context="prod-eu")])
    assert [o.id for o in offenders(twin)] == [
        o.id for o in offenders(merge([record("context", FAILURE)]))
    ]
    assert Target.of(twin, "east") == Target("east", "prod-eu", uid="uid")


@pytest.mark.parametrize(("uid", "new"), [("uid", 0), ("replaced", 1)])
def test_the_baseline_follows_the_source_of_a_twin(uid: str, new: int) -> None:
    first = changes(merge([record("twin", FAILURE)]), ClusterBaseline(), "1")
    assert (
        len(changes(merge([record("twin", FAILURE, source_uid=uid)]), first.baseline, "2").new)
        == new
    )
