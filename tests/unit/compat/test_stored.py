"""What version 0.1.0 stored opens whole. The files of `stored/` were written by it: a run with all four verdicts, two
runs that were killed, a kept cluster, a backup; and `answers.json` is what it said itself of these and of the plans.

``${state}`` in a file stands for the folder of that time; keys and certificates were taken out.
"""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.runtime import processes
from tests.unit.compat.plans import plain, readers

if TYPE_CHECKING:
    from collections.abc import Iterator

STORED = Path(__file__).parent / "stored"
ANSWERS: dict[str, Any] = json.loads((STORED / "answers.json").read_text())
RECORD = STORED / "record.jsonl"


def lost(old: Any, new: Any, place: str = "") -> Iterator[str]:
    """What an old answer held and the new one does not; more than that may be in it."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in new:
                yield from lost(value, new[key], f"{place}.{key}")
            else:
                yield f"{place}.{key} is missing"
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, (one, other) in enumerate(zip(old, new, strict=True)):
            yield from lost(one, other, f"{place}[{index}]")
    elif old != new:
        yield f"{place} was {old!r}, and is {new!r}"


def asked(*words: str, code: int = 0) -> Any:
    """What the command answers as JSON."""
    result = CliRunner().invoke(app, [*words, "--json"])
    assert result.exit_code == code, result.output
    return json.loads(result.stdout)


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The state folder as that version left it, with nothing alive in it."""
    folder = tmp_path / "state"
    shutil.copytree(STORED / "state", folder)
    for path in folder.rglob("*.*"):
        if path.is_file():
            path.write_text(path.read_text().replace("${state}", str(folder)))
    monkeypatch.setenv("K8SHA_STATE", str(folder))
    return folder


def test_a_record_is_whole() -> None:
    """Its chain, head and length are as that version named them."""
    old = ANSWERS["verify"]
    new = asked("verify", str(RECORD), "--head", old["head"], "--length", str(old["length"]))
    assert not [*lost(old, new)]


def test_a_record_is_reported_in_full(tmp_path: Path) -> None:
    """Verdicts, findings, measures, timelines and everything else that the old report said, under the same keys; and it
    can be compared with."""
    new = asked("report", str(RECORD), "--out", str(tmp_path), "--compare", str(RECORD))
    new["comparison"] = None  # the old answer had none
    headline = new["headline"]
    assert headline["text"] == "3 checks failed on east"
    headline["text"] = ANSWERS["report"]["headline"]["text"]  # it was reworded
    for cluster, old in zip(new["clusters"], ANSWERS["report"]["clusters"], strict=True):
        assert cluster["advice"]
        cluster["advice"] = old["advice"]  # this too
    assert not [*lost(ANSWERS["report"], new)]
    assert "APP-JDG-002" in (tmp_path / "index.html").read_text()


def test_killed_runs_are_recovered(state: Path) -> None:
    """The journals of a run on a kept cluster, and of one on a cluster of its own, are read to the end: the folder with
    a probe's keys goes, and so do those of the runs."""
    (state / "probe").mkdir()
    answer = asked("recover")
    removed = [(run["removed"], run["remains"]) for run in answer["runs"]]
    assert removed == [
        (["cluster west"], []),
        (["objects on cluster east: the cluster itself is gone", "process 30173 (probe)"], []),
    ]
    assert not (state / "probe").exists()
    assert not [*(state / "runs").iterdir()]


def test_a_kept_cluster_is_listed_and_ended(state: Path) -> None:
    """`k8sha status` knows that it is dead, with its options; `k8sha down` removes its folder."""
    (row,) = asked("status")["clusters"]
    assert (row["name"], row["provider"], row["alive"], row["options"]["nodes"]) == (
        "east",
        "local",
        False,
        0,
    )
    assert asked("down", "east") == {"ended": ["east"]}
    assert not (state / "fleets" / "east").exists()


def test_a_supervisor_of_that_version_is_found_and_ended(state: Path) -> None:
    """`k8sha up` was killed before it wrote down which process looks after the cluster: its command line tells."""
    place = state / "fleets" / "east"
    (place / "cluster.json").unlink()
    sleep = "import signal; signal.sigwait([signal.SIGTERM])"
    words = ["-m", "pytest_k8sha.clusters.providers.local.supervisor", place / "plan.json"]
    program = processes.start([sys.executable, "-c", sleep, *words], die_with_parent=True)
    try:
        removed = [name for run in asked("recover")["runs"] for name in run["removed"]]
        assert "cluster east, which `k8sha up` did not finish" in removed
        assert program.wait(10) is not None
    finally:
        program.end(1.0)


@pytest.mark.parametrize("name", ANSWERS["plans"])
def test_plans_say_what_they_said(name: str) -> None:
    """Fleet, tenants, prices, BIA, restore plan, federation, failover, experiments, mutant: each file is valid, and
    each of its fields has the same meaning."""
    new = plain(readers()[name](STORED / "plans" / name), STORED)
    assert not [*lost(ANSWERS["plans"][name], new)]


def test_a_backup_of_manifests_is_read() -> None:
    """Every object of it, by the sums that its own description names."""
    from pytest_k8sha.experiments.backups.manifests.backup import read

    backup = read(STORED / "backup")
    assert sorted(str(key) for key in backup.objects) == ANSWERS["backup"]


def test_a_gate_remembers_the_active_member() -> None:
    """The reference mechanism goes on with the member, the term and the order to drain that it had."""
    from pytest_k8sha.systems.haproxy.arbiter import Memory

    memory = Memory.load(STORED / "gate.json", ["east", "west", "north"])
    assert (memory.active, memory.term, memory.drained) == ("west", 3, ["north"])
