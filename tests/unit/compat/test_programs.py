"""Programs that were written for version 0.1.0, by its README and docs, run as they did."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.safety import hash_chain as chain
from tests.child import LIGHT

if TYPE_CHECKING:
    import pytest

PROGRAMS = Path(__file__).parent / "programs"
RECORD = PROGRAMS.with_name("stored") / "record.jsonl"


def test_a_project_without_a_cluster(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Checks of its own with every call of the judge, a provider of its own, hooks, ini settings, probes, ledger and
    experiments come to the verdicts that they came to. The only check that uses the provider's cluster, which has no
    API, comes to none."""
    monkeypatch.setenv("K8SHA_STATE", str(pytester.path / "state"))
    shutil.copytree(PROGRAMS / "offline", pytester.path, dirs_exist_ok=True)
    shutil.copy(RECORD, pytester.path)
    result = pytester.runpytest_subprocess(
        *LIGHT,
        "--k8sha-cluster=east=paper,sheets=2",
        "--k8sha-out=out",
        "--k8sha-record=record.jsonl",
        f"--k8sha-compare={RECORD}",
    )
    verdicts = dict(
        line.split(": ") for line in (pytester.path / "verdicts.txt").read_text().splitlines()
    )
    assert verdicts == {
        "APP-JDG-001": "passed",
        "APP-JDG-002": "failed",
        "APP-JDG-003": "inconclusive",
        "APP-JDG-004": "inconclusive",
        "APP-JDG-005": "failed",
        "APP-JDG-006": "inconclusive",
        "APP-JDG-007": "inconclusive",
        "APP-JDG-008": "not evaluated",
        "APP-JDG-009": "not evaluated",
        "APP-PRB-001": "passed",
        "test_options_of_the_ini_file": "passed",
        "test_ordinary_test_needs_three": "not evaluated",
    }
    assert result.ret == 1
    assert (pytester.path / "east.deleted").read_text() == "2"
    assert (pytester.path / "out" / "index.html").exists()
    record = chain.read(pytester.path / "record.jsonl")
    assert record.intact, "a record of that version goes on"
    assert len(record.lines) > len(chain.read(RECORD).lines) + len(verdicts)
