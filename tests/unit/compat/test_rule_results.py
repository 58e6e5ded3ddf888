"""`RuleResult` of earlier releases creates a `Finding`."""

from __future__ import annotations

import warnings
from dataclasses import replace

import pytest

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict

# The mark below applies to the tests, and not to these imports.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from pytest_k8sha.workloads.model import RuleResult

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.mark.parametrize(
    ("ok", "is_open", "verdict"),
    [
        (True, False, Verdict.PASSED),
        (False, False, Verdict.FAILED),
        (False, True, Verdict.FAILED),
        (None, True, Verdict.INCONCLUSIVE),
        (None, False, Verdict.NOT_EVALUATED),
    ],
)
def test_the_verdict_follows_from_ok(*, ok: bool | None, is_open: bool, verdict: Verdict) -> None:
    result = RuleResult("Pod a/b", ok, "seen", "rule", "remedy", open=is_open, code="code")
    assert isinstance(result, Finding)
    assert (
        result.as_dict()
        == Finding("Pod a/b", verdict, "seen", "rule", "remedy", code="code").as_dict()
    )


def test_replace_updates_the_verdict() -> None:
    result = replace(
        RuleResult("Pod a/b", ok=True, seen="seen", field="spec", code="code"), ok=False
    )
    assert (result.verdict, result.field, result.code) == (Verdict.FAILED, "spec", "code")
