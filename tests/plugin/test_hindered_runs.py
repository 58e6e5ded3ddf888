"""Runs that do not go straight to their end: stopped, tried again, on a full disk, under a debugger."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.safety import hash_chain

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner


EARLY = """
@check("TST-EAR-001", "holds", severity="low", impact="observe")
def test_first(judge): judge.passed("a")

def test_ordinary(): assert False

@check("TST-EAR-002", "does not hold", severity="low", impact="observe")
def test_last(judge): judge.failed("b", seen="open")
"""


@pytest.mark.parametrize(
    ("option", "conftest", "interrupted"),
    [
        ("-x", "", True),
        ("-v", "", False),
        ("-v", "def pytest_runtest_logfinish(): raise RuntimeError('a bug')", True),
    ],
    ids=["-x", "whole", "internal error"],
)
def test_a_run_that_stops_early_says_so(
    inner: Inner, option: str, conftest: str, interrupted: bool
) -> None:
    """What passed before an ordinary test, or an error of pytest's, stopped the run is not all that there was."""
    inner.write(EARLY, conftest=conftest)
    inner.run(option)
    assert inner.verdicts()["TST-EAR-001"] == "passed"
    assert inner.lines("run.end")[0]["interrupted"] is interrupted


AGAIN = """
from _pytest.runner import runtestprotocol

def pytest_runtest_protocol(item, nextitem):
    for last in (False, True):  # as pytest-rerunfailures does it
        for report in runtestprotocol(item, log=False, nextitem=nextitem):
            again = report.failed and not last
            if again:
                report.outcome = "rerun"
            item.ihook.pytest_runtest_logreport(report=report)
            if again:
                break
        else:
            return True
"""

RETRIED = """
tries = []

@check("TST-RUN-001", "always fails", severity="low", impact="observe")
def test_always(judge): judge.failed("a", seen="open")

@check("TST-RUN-002", "fails at first", severity="low", impact="observe")
def test_at_first(judge):
    tries.append(1)
    judge.that(len(tries) > 1, "b", seen="open")

@check("TST-RUN-003", "cannot be judged at first", severity="low", impact="observe")
def test_late(judge):
    tries.append(1)
    judge.inconclusive("c", "no answer") if len(tries) < 4 else judge.passed("c")
"""


def test_no_retry_hides_a_failure(inner: Inner) -> None:
    """Each attempt is judged anew and recorded; a pass after a failure leaves the check open, and says why."""
    inner.write(RETRIED, conftest=AGAIN)
    assert inner.run().ret == 1
    assert [(r["check"], r["verdict"]) for r in inner.lines("result")] == [
        ("TST-RUN-001", "failed"),
        ("TST-RUN-001", "failed"),
        ("TST-RUN-002", "failed"),
        ("TST-RUN-002", "inconclusive"),
        ("TST-RUN-003", "inconclusive"),
        ("TST-RUN-003", "passed"),
    ]
    reason = inner.results()["TST-RUN-002"]["reason"]
    assert (
        reason
        == "an earlier attempt of this run failed: b: open; this one: passed; passed for 1 subject"
    )


LONG = """
@check("TST-DSK-001", "holds", severity="low", impact="observe")
def test_short(judge): judge.passed("a")

@check("TST-DSK-002", "does not hold", severity="low", impact="observe")
def test_long(judge): judge.failed("b", seen="open")
"""


def test_a_result_that_the_disk_refuses(inner: Inner, monkeypatch: pytest.MonkeyPatch) -> None:
    """A record that lacks a result has no end, so that no reader takes what is left for all there was."""
    append = hash_chain.Record.append

    def full(self: hash_chain.Record, kind: str, data: dict[str, Any]) -> hash_chain.Line:
        if data.get("check") == "TST-DSK-002":
            raise EnvironmentFailure("the record cannot be written: No space left on device")
        return append(self, kind, data)

    monkeypatch.setattr(hash_chain.Record, "append", full)
    inner.write(LONG)
    inner.run().stdout.fnmatch_lines(["the record is incomplete: *No space left on device*"])
    assert len(inner.lines("result")) == 1
    assert inner.lines("run.end") == []
    assert "The record is incomplete." in (inner.pytester.path / "out" / "index.html").read_text()


SEEN = """
seen = []
def pytest_exception_interact(node, call): seen.append(f"{node.name}: {type(call.excinfo.value).__name__}")
def pytest_unconfigure(): print("looked at", seen)
"""

UNFIT = """
@pytest.fixture
def absent(): raise NotEvaluated("there is no such feature here", remedy="get one")

@check("TST-PDB-001", "does not apply", severity="low", impact="observe")
def test_does_not_apply(judge): raise NotEvaluated("there is no such feature here", remedy="get one")

@check("TST-PDB-002", "its ground is not there", severity="low", impact="observe")
def test_has_no_ground(judge, absent): judge.passed("a")

@check("TST-PDB-003", "breaks", severity="low", impact="observe")
def test_breaks(judge): raise ValueError("a bug")
"""


def test_pdb_does_not_stop_at_a_check_that_does_not_apply(inner: Inner) -> None:
    """To pytest *not evaluated* is a skip: --pdb and its like stop at what broke alone, and the reason stays whole."""
    inner.write(UNFIT, conftest=SEEN)
    assert "looked at ['test_breaks: ValueError']" in inner.run("-s").outlines
    results = [inner.results()[check] for check in ("TST-PDB-001", "TST-PDB-002")]
    assert {r["verdict"] for r in results} == {"not evaluated"}
    assert {r["reason"] for r in results} == {"there is no such feature here; remedy: get one"}
