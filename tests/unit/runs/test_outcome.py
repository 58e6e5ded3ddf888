"""What a run leads to: the exit code by `--fail-on` and exceptions, the page, the earlier record that counts."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.results import load
from pytest_k8sha.results.exceptions import Rule
from pytest_k8sha.runs.outcome import RunOutcome, last_whole
from tests.unit.results.test_exceptions import RULE
from tests.unit.results.test_findings import NEW, WEB, failed
from tests.unit.results.test_model import result

PASSED = result("passed", "A")


def write(path: Path, *results: dict[str, Any], **end: Any) -> Path:
    """A record of a run that came to its end, unless ``end`` says otherwise."""
    path.parent.mkdir(exist_ok=True)
    with Record(path) as record:
        record.append("run.start", {"run": path.stem, "clusters": ["east"]})
        for data in results:
            record.append("result", data)
        record.append(
            "run.end", {"exitstatus": 1, "other_failures": 0, "interrupted": False, **end}
        )
    return path


def outcome(path: Path, level: str = "any", *earlier: Path, **changes: Any) -> RunOutcome:
    """Of a record, with an exception where there are ``changes`` of `RULE`."""
    rules = (
        (Path("exceptions.yaml"), [Rule.model_validate({**RULE, **changes})]) if changes else None
    )
    return RunOutcome(path, load([path]), level, list(earlier), rules)


def test_an_accepted_finding_ends_a_run_well(tmp_path: Path) -> None:
    """Until its last day; the summary and the page say that it is accepted, also where pytest had made the page."""
    record = write(tmp_path / "record.jsonl", failed(WEB), PASSED)
    (tmp_path / "index.html").write_text("as the run made it")
    accepted = outcome(record, until="2999-01-01")
    assert accepted.exit_code(1) == 0
    assert "exceptions.yaml: 1 suggestion accepted" in "\n".join(accepted.lines())
    assert "until 2999-01-01, by shop-team" in (tmp_path / "index.html").read_text()
    assert outcome(record, until="2020-01-01").exit_code(1) == 1
    assert outcome(record).exit_code(1) == 1


def test_a_known_finding_ends_a_run_well_only_where_new_ones_are_asked_for(tmp_path: Path) -> None:
    """And no level turns another exit code: usage, environment, nothing evaluated, interrupted."""
    old = write(tmp_path / "old.jsonl", failed(WEB), PASSED)
    same, more = (
        write(tmp_path / f"{name}.jsonl", failed(*subjects), PASSED)
        for name, subjects in {"same": [WEB], "more": [WEB, NEW]}.items()
    )
    assert (outcome(same, "new", old).exit_code(1), outcome(more, "new", old).exit_code(1)) == (
        0,
        1,
    )
    assert (outcome(same, "new").exit_code(1), outcome(same, "high", old).exit_code(1)) == (1, 1)
    assert [outcome(same, "new", old).exit_code(code) for code in (0, 2, 3, 5, 130, 137)] == [
        0,
        2,
        3,
        5,
        130,
        137,
    ]


def test_a_run_is_compared_with_the_last_one_that_was_whole(tmp_path: Path) -> None:
    """After a night that was cut short, not everything is new."""
    whole = write(tmp_path / "earlier" / "record-20261201.jsonl", failed(WEB), PASSED)
    write(tmp_path / "earlier" / "record-20261202.jsonl", failed(WEB), PASSED, interrupted=True)
    write(tmp_path / "earlier" / "record-20261203.jsonl", result("inconclusive"))
    cut = tmp_path / "earlier" / "record-20261204.jsonl"
    cut.write_bytes(whole.read_bytes()[:-20])
    assert last_whole(cut) == [whole]
    assert last_whole(None) == []
