"""The scripts that developers and CI run."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from ci.runner import history, lanes, rotation
from ci.runner.__main__ import select_optional
from ci.runner.lane_run import LaneRun
from ci.runner.lanes import Lane
from ci.runner.scheduler import Scheduler
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually

ROOT = Path(__file__).parents[2]
SCRIPTS = sorted(
    path for path in (ROOT / "ci").rglob("*") if path.is_file() and os.access(path, os.X_OK)
)


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.name)
def test_help_says_what_a_script_does(script: Path, tmp_path: Path) -> None:
    """It prints the words at the script's head and does nothing: there is neither a home nor a program for more."""
    programs = tmp_path / "bin"
    programs.mkdir()
    # Through a link, Python would not find its virtual environment.
    (programs / "python3").write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} "$@"\n')
    (programs / "python3").chmod(0o755)
    for name in ("basename", "bash", "dirname", "sed"):
        (programs / name).symlink_to(str(shutil.which(name)))
    env = {"PATH": str(programs), "HOME": str(tmp_path / "none")}
    done = processes.run([script, "--help"], timeout=60, env=env, cwd=tmp_path, check=False)
    assert (done.code, done.stderr) == (0, "")
    first = script.read_text().splitlines()[1].strip('#" ')
    assert done.stdout.startswith(first)
    assert f"usage: {script.relative_to(ROOT)}" in done.stdout
    assert sorted(tmp_path.iterdir()) == [programs]


# --- lanes.toml ------------------------------------------------------------------------------------------------------


def test_each_test_has_one_lane() -> None:
    """A test that no lane selects is never run, and one that two select wastes time. Only other versions of the
    dependencies repeat tests."""
    known = [lane for lane in lanes.load().values() if lane.group != "versions"]
    files = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("test_*.py")]

    for file in files:
        markers = sorted(lane.marker for lane in known if lane.selects(str(file)))
        is_covered = markers in ([""], ["not proof", "proof"], ["not slow", "slow"])
        assert is_covered or "data" in file.parts, file


def test_a_new_test_file_needs_no_entry() -> None:
    known = [lane for lane in lanes.load().values() if lane.group != "versions"]

    assert [test for lane in known for test in lane.tests if not test.endswith("/")] == []


def test_lanes_name_only_what_exists() -> None:
    """After a move, `ci/test --changed` would leave out the lanes that name the old place."""
    for lane in lanes.load().values():
        for path in [*lane.tests, *map(lanes.mutant_folder, lane.mutants)]:
            assert (ROOT / path).exists(), lane.name
        for prefix in lane.code:
            assert [*ROOT.glob(f"{prefix}*"), *ROOT.glob(f"pytest_k8sha/{prefix}*")], lane.name


def test_a_lane_follows_from_the_folder(tmp_path: Path) -> None:
    """It inherits the defaults of its folder, and leaves a folder below to the lane that has it."""
    file = tmp_path / "lanes.toml"
    file.write_text("""
        defaults."tests/" = { about = "", seconds = 1, group = "quick", marker = "not slow" }
        rest = { tests = ["tests/"] }
        part = { tests = ["tests/part/"] }
        slow = { tests = ["tests/"], marker = "slow", group = "required" }
    """)

    known = lanes.load(file).values()

    def owners(test: str) -> dict[str, str]:
        return {lane.name: lane.group for lane in known if lane.selects(test)}

    assert owners("tests/part/test_new.py") == {"part": "quick", "slow": "required"}
    assert owners("tests/parts/test_new.py") == {"rest": "quick", "slow": "required"}


def test_each_check_is_proved_by_a_lane() -> None:
    """Its mutants are tested by a lane, and the proofs cover those that local clusters can run."""
    known = lanes.load().values()
    every = set(Catalogue.of([ROOT / "suites"]).checks)
    assert every - {check for lane in known for check in lane.checks} == set()
    proved = {check for lane in known if lane.group == "proofs" for check in lane.checks}
    assert {
        check for lane in known if lane.group in {"mutants", "integration"} for check in lane.checks
    } - proved == {
        *(f"RST-VEL-00{number}" for number in range(1, 8)),
        "TEN-GST-001",  # its mutant on a local cluster needs kcp
    }


def test_each_commit_advances_the_rotation() -> None:
    """Without any memory of earlier runs, consecutive commits give every lane its turn, also beside changed lanes."""
    known = lanes.load().values()
    rotating = {
        lane for lane in known if lane.group not in {"machine", "quick", "required", "proofs"}
    }
    changed = ["pytest_k8sha/clusters/kube/client.py"]
    choices = [
        rotation.optional_lanes(known, 1000 + number, changed) for number in range(len(rotating))
    ]
    assert {preferred[0] for preferred, _ in choices} == rotating
    proofs = {lane for lane in known if lane.group == "proofs"}
    for preferred, others in choices:
        assert proofs <= set(preferred)
        assert sorted(lane.name for lane in preferred + others) == sorted(
            lane.name for lane in rotating | proofs
        )


def test_a_lane_whose_code_has_changed_is_preferred() -> None:
    known = lanes.load()
    for commits in range(len(known)):
        preferred, _ = rotation.optional_lanes(
            known.values(), commits, ["tests/kind/mysql/test_mysql.py"]
        )
        assert known["mysql"] in preferred


def test_the_widest_optional_lane_is_the_first(tmp_path):
    scheduler = Scheduler(lanes.load(), history.History(tmp_path / "runs"), tmp_path / "lanes")

    optional = select_optional(scheduler, minutes=1, limit=2)

    widths = [max(lane.places, 1) for lane, seconds in optional.items() if seconds == 120]
    assert widths[0] > widths[-1]
    assert widths == sorted(widths, reverse=True)


def test_lanes_go_by_name_and_group() -> None:
    """The words that users know name lanes, or several at once; another one is answered with those that there are."""
    known = lanes.load()
    for word in (
        "lint",
        "types",
        "unit",
        "plugin",
        "integration",
        "required",
        "proofs",
        "mutants",
        "kind",
    ):
        assert lanes.chosen(known, [word]) != []
    assert {lane.name for lane in lanes.chosen(known, ["mutants", "unit"])} > {
        "unit/catalogue",
        "unit/slow",
        "matrix",
    }
    with pytest.raises(LookupError, match=r"no lane unti; there are: .*unit"):
        lanes.chosen(known, ["unti"])


def test_a_lane_depends_on_all_but_pages_and_other_tests() -> None:
    """`ci/test --all` runs a lane again after any change that its tests could notice."""
    known = lanes.load()
    noticed = [
        "pytest_k8sha/core/model.py",
        "tests/conftest.py",
        "tests/integration/helpers/commands.py",
        "pytest_k8sha/systems/eks/assumptions.yaml",
    ]
    noticed += [
        "tests/integration/production/test_production.py",
        "tests/integration/helpers/audit_log.py",
    ]
    unnoticed = [
        "README.md",
        "docs/drills.md",
        "tests/kind/serving/test_serving.py",
        "tests/kind/serving_stage.py",
    ]
    assert [*filter(known["production"].depends_on, noticed + unnoticed)] == noticed
    assert all(map(known["unit/catalogue"].depends_on, unnoticed))


def test_a_comment_makes_no_dependency() -> None:
    """tests/kind/network/test_names.py names test_serving.py in a comment; test_killed_trials.py imports its
    stage."""
    known = lanes.load()
    assert not known["network"].depends_on("tests/kind/serving/test_serving.py")
    assert known["serving"].depends_on("tests/kind/serving_stage.py")


def test_a_lane_names_the_pages_that_its_tests_read() -> None:
    """Else a change of such a page would not run the lane again."""
    pages = {
        path.name: str(path.relative_to(ROOT))
        for path in [*ROOT.glob("*.md"), *ROOT.glob("docs/*.md")]
    }
    for lane in lanes.load().values():
        # Unit tests write pages of their own, with the same names.
        folders = [ROOT / test for test in lane.tests if not test.startswith("tests/unit/")]
        texts = [file.read_text() for folder in folders for file in folder.glob("test_*.py")]
        read = {page for name, page in pages.items() if any(f'{name}"' in text for text in texts)}
        assert all(map(lane.depends_on, read)), lane.name


def test_the_environment_narrows_lanes() -> None:
    """MUTANTS counts beside a lane's own marker, and what is to be left out only in the lane that has it."""
    matrix = Lane("m", "", "mutants", 1, tests=("tests/mutants/",), marker="not proof")
    narrowed = lanes.narrowed(matrix, "quota", ["tests/kind"])
    assert narrowed.selection == ["tests/mutants/", "-m", "not proof", "-k", "quota"]
    unit = Lane("u", "", "quick", 1, tests=("tests/unit",))
    assert lanes.narrowed(unit, "quota", ["tests/unit/test_ci.py"]).words == (
        "--deselect=tests/unit/test_ci.py",
    )


# --- what was tested -------------------------------------------------------------------------------------------------


def _commit(repository: Path, text: str, moment: int) -> str:
    (repository / "file").write_text(text)
    env = {**os.environ, **dict.fromkeys(("GIT_AUTHOR_NAME", "GIT_COMMITTER_NAME"), "n")}
    env |= dict.fromkeys(("GIT_AUTHOR_EMAIL", "GIT_COMMITTER_EMAIL"), "e")
    env |= dict.fromkeys(("GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"), f"{moment} +0000")
    for words in (["add", "."], ["commit", "-q", "-m", text], ["rev-parse", "HEAD"]):
        done = processes.run(["git", *words], timeout=30, cwd=repository, env=env)
    return done.stdout.strip()


def test_a_version_is_all_of_its_files(tmp_path: Path) -> None:
    """What is not committed counts; the index of the checkout stays as it was. Without an origin the newest commit from
    before this day's work is taken for the one that was tested last."""
    processes.run(["git", "init", "-q", "-b", "main", tmp_path], timeout=30)
    first = _commit(tmp_path, "first", 1_700_000_000)
    _commit(tmp_path, "second", 1_700_050_000)
    _commit(tmp_path, "third", 1_700_050_010)
    assert (history.landed(tmp_path), history.commits(tmp_path)) == (first, 3)
    clean = history.tree(tmp_path)
    assert history.changed(tmp_path, first, clean) == ["file"]
    assert history.changed(tmp_path, "HEAD", clean) == []
    (tmp_path / "new").touch()
    assert history.changed(tmp_path, clean, history.tree(tmp_path)) == ["new"]
    assert history.changed(tmp_path, "0" * 40, clean) is None
    assert (
        processes.run(["git", "status", "--short"], timeout=30, cwd=tmp_path).stdout == "?? new\n"
    )


# --- running ---------------------------------------------------------------------------------------------------------


TESTS = """
import sys
from dataclasses import replace
from pathlib import Path
from pytest_k8sha.core.wait import eventually

def test_good():
    eventually(lambda: True)

def test_that_fails_once():
    once = Path(__file__).with_name("once")
    if not once.exists():
        once.touch()
        assert False

def test_that_hangs():
    if Path(__file__).with_name("hangs").exists():
        eventually(lambda: False, what="the end of days", timeout=600)
"""


@pytest.fixture
def lane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lane:
    """As if ``tmp_path`` were the checkout."""
    monkeypatch.setattr("ci.runner.lane_run.ROOT", tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    (tmp_path / "test_some.py").write_text(TESTS)
    return Lane("some", "", "integration", 1, tests=("test_some.py",), after="first")


def _scheduler(lane: Lane, folder: Path) -> Scheduler:
    first = Lane("first", "", "machine", 1, command=(sys.executable, "-c", "print('made')"))
    return Scheduler(
        {"first": first, "some": lane}, history.History(folder / "runs"), folder / "lanes", 120
    )


def test_a_failed_test_is_not_tried_again(
    lane: Lane, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A test that fails only on its first run fails the call. Only a lane that passed is remembered."""
    scheduler = _scheduler(lane, tmp_path)
    scheduler.run([lane])
    assert scheduler.done["some"].failed == ["test_some.py::test_that_fails_once"]
    assert not scheduler.close()
    assert capsys.readouterr().out.splitlines()[-1] == "2 passed, 1 failed, 0 skipped"
    assert not scheduler.has_passed(lane)
    shutil.rmtree(tmp_path / "lanes")
    _scheduler(lane, tmp_path).run([lane])
    assert _scheduler(lane, tmp_path).has_passed(lane)


def test_what_no_lane_has_time_for_is_not_made(lane: Lane, tmp_path: Path) -> None:
    """Neither the lane runs, nor what only it needs."""
    scheduler = _scheduler(lane, tmp_path)
    scheduler.run([], {lane: 1.5})
    assert scheduler.done == {}


@pytest.mark.parametrize("failed_before", [False, True])
def test_an_optional_lane_is_stopped_at_the_limit(
    failed_before: bool, lane: Lane, tmp_path: Path
) -> None:
    """That fails the run only if one of its tests had failed. The lane does not count as passed."""
    (tmp_path / "hangs").touch()
    if not failed_before:
        (tmp_path / "once").touch()
    scheduler = _scheduler(lane, tmp_path)
    log = tmp_path / "lanes" / "some" / "tests.jsonl"
    hangs = property(lambda _: log.exists() and "test_that_hangs" in log.read_text())
    scheduler.clock = type("Limit", (clock.Deadline,), {"passed": hangs})(120)
    scheduler.run([], {lane: 120})
    assert scheduler.done["some"].stopped
    assert scheduler.close() is not failed_before
    assert not scheduler.has_passed(lane)


def test_a_required_lane_runs_beyond_the_limit_and_before_optional_ones(tmp_path: Path) -> None:
    required = Lane("required", "", "required", 1, command=("sleep", "0.5"), after="first")
    first, wide = (
        Lane("first", "", "machine", 1, command=("true",)),
        Lane("wide", "", "any", 0, places=3),
    )
    scheduler = Scheduler(
        {"first": first}, history.History(tmp_path / "runs"), tmp_path / "lanes", 0
    )
    scheduler.run([required], {replace(wide, command=("true",)): 120})
    assert list(scheduler.done)[:2] == ["first", "required"]
    assert scheduler.done["required"].proved


def test_what_a_required_lane_installs_does_not_count_against_an_optional_one(
    tmp_path: Path,
) -> None:
    """Its declared time is that of a new machine."""
    first = Lane("first", "", "machine", 600, command=("true",))
    required, optional = (
        Lane(name, "", name, 1, command=("true",), after="first") for name in ("required", "any")
    )
    scheduler = Scheduler(
        {"first": first}, history.History(tmp_path / "runs"), tmp_path / "lanes", 120
    )
    scheduler.run([required], {optional: 120})
    assert set(scheduler.done) == {"first", "required", "any"}


def test_a_lane_runs_after_one_whose_name_starts_with_its_own(tmp_path):
    names = ["properties/sample", "properties"]
    scheduler = Scheduler({}, history.History(tmp_path / "runs"), tmp_path / "lanes", 120)

    scheduler.run(Lane(name, "", "any", 1, command=("true",)) for name in names)

    assert all(scheduler.done[name].good for name in names)


def test_a_lane_that_must_not_skip_fails_if_it_does(lane: Lane, tmp_path: Path) -> None:
    (tmp_path / "test_some.py").write_text(
        "import pytest\ndef test_a(): pass\ndef test_b(): pytest.skip('no kind')"
    )
    run = LaneRun(replace(lane, skips=False), tmp_path / "run", limit=300)
    eventually(run.over, what="it has ended", timeout=120)
    assert (run.failed, run.good) == ([], False)


@pytest.mark.parametrize(
    ("fields", "at_once"),
    [({}, 3), ({"port": 8080}, 1), ({"after": "engine"}, 2), ({"places": 2}, 1)],
    ids=str,
)
def test_lanes_wait_for_places_ports_and_cores(
    fields: dict[str, Any],
    at_once: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: Any,
) -> None:
    """On two cores, so many of four equal lanes begin before the first one ends."""
    monkeypatch.setattr("ci.runner.scheduler.CORES", 2)
    monkeypatch.setattr("ci.runner.scheduler.PLACES", 3)
    fields = {"group": "integration", "seconds": 1, "command": ("true",), **fields}
    equal = {name: Lane(name, "", **fields) for name in "abcd"}
    engine = {"engine": Lane("engine", "", "machine", 1, command=("true",))}
    Scheduler(engine, history.History(tmp_path / "runs"), tmp_path / "lanes", 120).run(
        equal.values()
    )
    before_the_first_ends = re.split(r"== [a-d]\n", capsys.readouterr().out)[0]
    assert len(re.findall(r" [a-d] begins", before_the_first_ends)) == at_once


def test_narrow_lanes_leave_room_for_a_wide_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    """The wide lane is the last in the order, and begins beside the first."""
    monkeypatch.setattr("ci.runner.scheduler.PLACES", 3)
    mixed = {
        name: Lane(name, "", "any", 1, command=("true",), places=1 + (name == "d"))
        for name in "abcd"
    }
    Scheduler(mixed, history.History(tmp_path / "runs"), tmp_path / "lanes", 120).run(
        mixed.values()
    )
    assert re.findall(r"(\w) begins", capsys.readouterr().out) == ["a", "d", "b", "c"]


def test_no_narrow_lane_delays_one_that_needs_the_whole_machine(tmp_path, monkeypatch, capsys):
    """The narrow lane would fit beside the first one, and would then keep two places idle."""
    monkeypatch.setattr("ci.runner.scheduler.PLACES", 3)
    places = {"first": 2, "narrow": 1, "whole": 3}
    mixed = {
        name: Lane(name, "", "any", 1, command=("true",), places=count)
        for name, count in places.items()
    }
    scheduler = Scheduler(mixed, history.History(tmp_path / "runs"), tmp_path / "lanes", 120)

    scheduler.run(mixed.values())

    assert re.findall(r"(\w+) begins", capsys.readouterr().out) == ["first", "whole", "narrow"]


def test_a_wide_lane_keeps_its_places_while_its_programs_are_installed(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr("ci.runner.scheduler.PLACES", 3)
    installer = Lane("installer", "", "machine", 1, command=("true",))
    wide = Lane("wide", "", "any", 1, command=("true",), places=3, after="installer")
    narrow = Lane("narrow", "", "any", 1, command=("true",))
    runs = history.History(tmp_path / "runs")
    scheduler = Scheduler({"installer": installer}, runs, tmp_path / "lanes", 120)

    scheduler.run([wide, narrow])

    assert re.findall(r"(\w+) begins", capsys.readouterr().out) == ["installer", "wide", "narrow"]


def test_a_lane_that_hangs_is_ended(lane: Lane, tmp_path: Path) -> None:
    """By its deadline, and it is told which test did not come to its end."""
    (tmp_path / "hangs").touch()
    run = LaneRun(lane, tmp_path / "run", limit=300)
    eventually(lambda: run.tests[2:], what="the last test has begun", timeout=120)
    assert not run.over()
    run._clock = clock.Deadline(0.5)
    eventually(run.over, what="it has ended", timeout=120)
    assert run.problem == "it was ended after 0 s, in test_some.py::test_that_hangs"
    assert not run.good
    assert "test_some.py::test_that_fails_once\ndef test_that_fails_once" in run.output


def test_an_interrupted_run_shows_the_failures_so_far(lane, tmp_path, monkeypatch, capsys):
    (tmp_path / "hangs").touch()
    scheduler, has_ended = _scheduler(lane, tmp_path), LaneRun.over

    def over(run):
        if run.tests[2:]:
            raise KeyboardInterrupt
        return has_ended(run)

    monkeypatch.setattr(LaneRun, "over", over)
    with pytest.raises(KeyboardInterrupt):
        scheduler.run([lane])
    assert "def test_that_fails_once" in capsys.readouterr().out
