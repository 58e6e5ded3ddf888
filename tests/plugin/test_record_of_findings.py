"""What the record says for comparisons and accepted findings, on checks that need no cluster."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

BODY = """
@check("OWN-AAA-001", "a", severity="low", impact="observe")
def test_whole(judge):
    judge.failed("Deployment shop/web", seen="has no budget")

@check("OWN-AAA-002", "b", severity="low", impact="observe")
def test_cut_short(judge):
    judge.failed("Deployment shop/web", seen="has no budget")
    raise Inconclusive("the API server was gone")

def test_plain():
    assert False
"""


def test_the_record_says_what_comparisons_need(inner: Inner) -> None:
    """Whether a failed check had judged all, since when a finding is there, and how many failures are no results."""
    inner.write(BODY)
    inner.run()
    first = {line["check"]: line for line in inner.lines("result")}
    assert first["OWN-AAA-001"]["unfinished"] == ""
    assert first["OWN-AAA-002"]["unfinished"] == "the API server was gone"
    assert inner.lines("run.end")[0]["other_failures"] == 1
    earlier = inner.record.rename(Path(inner.pytester.path) / "earlier.jsonl")
    inner.run(f"--k8sha-compare={earlier}", "--deselect=test_inner.py::test_plain")
    second = {line["check"]: line for line in inner.lines("result")}
    for name, line in second.items():
        assert line["findings"][0]["since"] == first[name]["started"]
    assert inner.lines("run.end")[0]["other_failures"] == 0
