"""A missing or mistyped value of a record becomes a default, and is never guessed."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.results.fields import read
from pytest_k8sha.results.html.timeline import COLUMNS, Timeline
from pytest_k8sha.results.model import Result
from pytest_k8sha.results.run_view import RunView


@pytest.mark.parametrize(
    ("key", "value", "expected"),
    [
        ("verdict", "great", Verdict.INCONCLUSIVE),
        ("verdict", ["passed"], Verdict.INCONCLUSIVE),
        ("severity", "HIGH", "high"),
        ("severity", "grave", ""),
        ("title", 7, "7"),
        ("duration", -1, 0.0),
        ("duration", True, 0.0),
        ("duration", 10**400, 0.0),
        ("controls", "SOC2", ()),
        ("subjects", {"failed": 2, "passed": "3", "inconclusive": True}, {"failed": 2}),
        ("tables", {"good": [{"a": 1}, "row"], "bad": 1}, {"good": [{"a": 1}]}),
        ("measures", [1], ()),
    ],
)
def test_a_mistyped_value_of_a_result(key: str, value: Any, expected: Any) -> None:
    assert getattr(read(Result, {"run": "r", "unknown": 1, key: value}), key) == expected


def test_a_finding_keeps_what_can_be_read_and_is_never_accepted_by_the_record() -> None:
    stored = {
        "object": {"kind": "Node", "name": "a"},
        "fix": {"summary": "no changes"},
        "accepted": "for ever",
    }
    (finding,) = read(Result, {"run": "r", "findings": ["text", stored]}).findings
    assert (finding.object, finding.fix, finding.accepted) == (ObjectRef("Node", "a"), None, "")
    assert finding.verdict is Verdict.INCONCLUSIVE


def test_values_do_not_share_a_default() -> None:
    first, second = (read(RunView, {"uids": "none"}) for _ in range(2))
    first.uids["east"] = "1"
    assert second.uids == {}


def test_a_timeline_has_bounded_series_and_pairs() -> None:
    figures = {"short": [1], "long": [1, 2, 3], "text": [1, "2"]}
    line = Timeline.read(
        {"figures": figures, "strip": {"step": 1, "half": [1] * (COLUMNS + 1), "most": "x"}}
    )
    assert line.figures == {"short": (1.0, None), "long": (None, None), "text": (1.0, None)}
    assert (line.step, len(line.half), line.most) == (1.0, COLUMNS, ())
