"""`--fail-on`: which results make a run fail, and that a run that proves nothing always does."""

from __future__ import annotations

from datetime import date
from typing import Any

import pytest

from pytest_k8sha.cli.options import FAIL_ON
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.threshold import reasons
from tests.unit.results.test_exceptions import RULE
from tests.unit.results.test_findings import NEW, WEB, failed, model_of
from tests.unit.results.test_model import result


def ended(*results: dict[str, Any], **uids: str) -> ReportModel:
    """The model of a run in which pytest failed for nothing but its results."""
    model = model_of(*results, **uids)
    model.runs[0].other_failures = 0
    return model


def failing(model: ReportModel, earlier: ReportModel | None = None) -> list[str]:
    """The levels at which the run fails."""
    return [level for level in FAIL_ON if reasons(model, level, earlier)]


@pytest.mark.parametrize(
    ("data", "levels"),
    [
        (failed(WEB, severity="critical"), ["new", "critical", "high", "any"]),
        (failed(WEB, severity="high"), ["new", "high", "any"]),
        (failed(WEB, severity="low"), ["new", "any"]),
        (failed(WEB, severity=""), ["new", "critical", "high", "any"]),
        (result("inconclusive", "B", severity="critical"), ["new", "critical", "high", "any"]),
        (result("inconclusive", "B", severity="medium"), ["new", "any"]),
        (result("not evaluated", "B", severity="critical"), []),
    ],
)
def test_a_level_is_a_severity(data: dict[str, Any], levels: list[str]) -> None:
    """What could not be judged counts as what failed; a test without a severity counts as critical."""
    failed_levels = failing(ended(data, result("passed", "A")))
    assert [level for level in failed_levels if level != "problems"] == levels


def test_new_is_what_the_earlier_record_does_not_have() -> None:
    """Known findings and known open questions let a run pass; each new one fails it."""
    known = [failed(WEB), result("inconclusive", "B"), result("passed", "A"), result("passed", "C")]
    earlier = ended(*known)
    assert reasons(ended(*known), "new", earlier) == []
    assert reasons(ended(failed(WEB, NEW), *known[1:]), "new", earlier) == ["1 new finding"]
    assert reasons(ended(*known[:3], result("inconclusive", "C")), "new", earlier) == [
        "1 result that was not inconclusive before"
    ]
    cut_short = failed(WEB, unfinished="the API server was gone")
    assert reasons(ended(cut_short, *known[1:]), "new", earlier) == [
        "1 result that was not inconclusive before"
    ]
    more = failed(WEB, subjects={"failed": 3000})
    assert reasons(ended(more, *known[1:]), "new", earlier) == [
        "1 check with more findings than before"
    ]


def test_another_cluster_or_a_changed_record_makes_everything_new() -> None:
    """Neither says what was known of this cluster."""
    now = ended(failed(WEB), result("passed", "A"), east="uid-1")
    assert reasons(now, "new", now) == []
    assert reasons(now, "new", ended(failed(WEB), result("passed", "A"), east="uid-2")) == [
        "1 new finding"
    ]
    changed = ended(failed(WEB), result("passed", "A"), east="uid-1")
    changed.digests[0] = type(changed.digests[0])(changed.digests[0].path, "", 1, verified=False)
    assert reasons(now, "new", changed) == ["1 new finding"]


def test_an_accepted_finding_lets_pass_and_one_whose_exception_has_ended_fails() -> None:
    """At every level that its severity reaches, and at `new` though the finding is old."""
    for until, expected in (("2026-12-31", []), ("2026-12-01", ["new", "high", "any"])):
        model, earlier = (
            ended(failed(WEB), result("passed", "A")),
            ended(failed(WEB), result("passed", "A")),
        )
        exceptions = apply(
            model, [Rule.model_validate({**RULE, "until": until})], today=date(2026, 12, 24)
        )
        assert [
            level for level in FAIL_ON if reasons(model, level, earlier, exceptions)
        ] == expected


def test_a_run_that_proves_nothing_fails_at_every_level() -> None:
    """Everything open as in the run before, an end that is missing, a lost cluster, a failure that is no result."""
    nothing = ended(result("inconclusive", "B", severity="low"))
    assert failing(nothing, nothing) == list(FAIL_ON)
    for change in ("crashed", "interrupted"):
        model = ended(result("passed"))
        setattr(model.runs[0], change, True)
        assert failing(model, ended(result("passed"))) == list(FAIL_ON)
    for other in (1, None):
        model = ended(result("passed"))
        model.runs[0].other_failures = other
        assert reasons(model, "critical") == ["tests failed that are not in the record"]
