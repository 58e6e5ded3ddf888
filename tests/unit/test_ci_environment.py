"""How the scripts in ci/ choose a Python, and which lanes a change touches."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from ci.runner import changes, history, lanes
from ci.runner.__main__ import select_changed
from ci.runner.lanes import Lane
from ci.runner.scheduler import Scheduler
from pytest_k8sha.core.runtime import processes

ROOT = Path(__file__).parents[2]
GIT_ENVIRONMENT = {
    f"GIT_{role}_{key}": "test" for role in ("AUTHOR", "COMMITTER") for key in ("NAME", "EMAIL")
}


def git(folder, *arguments):
    env = {**os.environ, **GIT_ENVIRONMENT, "GIT_CONFIG_GLOBAL": os.devnull}
    return processes.run(["git", *arguments], cwd=folder, env=env, timeout=30).stdout.strip()


def commit(folder):
    git(folder, "commit", "--quiet", "--allow-empty", "--message", "A change")
    return git(folder, "rev-parse", "HEAD")


@pytest.fixture
def programs(tmp_path):
    """A folder for PATH, without a Python or a conda client."""
    folder = tmp_path / "my programs"
    folder.mkdir()
    for name in ("bash", "dirname", "git", "sed"):
        (folder / name).symlink_to(shutil.which(name))
    return folder


def add_python(path, *, fails_for="never"):
    """Writes a stand-in that fails if its arguments contain the word."""
    path.write_text(f'#!/bin/sh\ncase "$*" in *{fails_for}*) exit 1 ;; esac\n')
    path.chmod(0o755)
    return str(path)


def find_python(programs, **variables):
    command = [programs / "bash", "-c", ". ci/lib.sh; find_python"]
    env = {"PATH": str(programs), "HOME": str(programs), **variables}
    return processes.run(command, cwd=ROOT, env=env, timeout=30, check=False)


@pytest.mark.parametrize("problem", ["version_info", "ensurepip"])
def test_an_unusable_python_is_passed_over(programs, problem):
    """macOS comes with Python 3.9, and Debian's Python lacks ensurepip."""
    add_python(programs / "python3", fails_for=problem)
    assert find_python(programs).code == 3

    usable = add_python(programs / "python3.15")
    assert find_python(programs).stdout.strip() == usable


def test_the_remedy_for_debian_names_its_package(programs):
    add_python(programs / "python3", fails_for="ensurepip")

    assert "python3-venv" in find_python(programs).stderr


def test_no_other_python_replaces_the_one_that_is_named(programs):
    add_python(programs / "python3")

    assert find_python(programs, PYTHON="python3.14").code == 3
    assert find_python(programs, PYTHON=sys.executable).stdout.strip() == sys.executable


def test_the_rotation_has_each_python(tmp_path, programs):
    checkout = tmp_path / "checkout"
    (checkout / "ci" / "install").mkdir(parents=True)
    for name in ("ci/install/python", "ci/lib.sh", "pyproject.toml"):
        shutil.copy(ROOT / name, checkout / name)
    git(checkout, "init", "--quiet")

    names = ["python3.14", "python3.15"]
    for name in names:
        add_python(programs / name)

    chosen = []
    for _ in range(2):
        commit(checkout)
        env = {"PATH": str(programs), "HOME": str(tmp_path)}
        printed = processes.run(
            [checkout / "ci/install/python", "rotation"], env=env, timeout=30
        ).stdout
        chosen.append(Path(printed.strip()).name)

    assert set(chosen) == set(names)


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("CHANGELOG.md", set()),
        ("docs/glossary.md", {"unit/slow"}),
        ("tests/kind/mysql/test_mysql.py", {"mysql"}),
        ("pytest_k8sha/experiments/calls/proxy.py", {"unit/slow", "calls"}),
    ],
)
def test_a_change_touches_the_quick_lanes_and_those_about_it(file, expected):
    known = lanes.load().values()
    quick = {lane.name for lane in known if lane.group == "quick"}

    assert {lane.name for lane in changes.touched_lanes(known, [file])} == quick | expected


@pytest.mark.parametrize("file", ["tests/kind/serving_stage.py", "tests/kind/conftest.py"])
def test_a_helper_touches_the_lanes_that_use_it(file):
    touched = {lane.name for lane in changes.touched_lanes(lanes.load().values(), [file])}

    assert "serving" in touched
    assert "production" not in touched


def test_a_touched_lane_does_not_select_the_group_of_the_same_name(tmp_path, monkeypatch):
    touched = Lane("proofs", "", "proofs", seconds=60, code=("changed/",))
    known = {"proofs": touched, "safety": Lane("safety", "", "proofs", seconds=60)}
    scheduler = Scheduler(known, history.History(tmp_path / "runs.jsonl"), tmp_path)
    monkeypatch.setattr(scheduler, "changed_since", lambda _: ["changed/file.py"])

    selected = select_changed(scheduler, "HEAD", again=True)

    assert selected == [touched]


def test_no_change_touches_no_lane():
    assert changes.touched_lanes(lanes.load().values(), []) == {}


def test_the_estimate_allows_for_lanes_in_parallel():
    narrow = [Lane(name, "", "any", seconds=60) for name in "abc"]
    wide = Lane("wide", "", "any", seconds=100, places=3)

    assert changes.estimated_seconds(narrow, places=3) == 60
    assert changes.estimated_seconds([*narrow, wide], places=3) == 160
    assert changes.estimated_seconds(narrow[:1], places=8) == 60


def test_changes_count_from_where_the_branch_began(tmp_path):
    """Later commits on the main branch are not changes of this branch."""
    git(tmp_path, "init", "--quiet", "--initial-branch", "main")
    start = commit(tmp_path)
    git(tmp_path, "branch", "feature")
    commit(tmp_path)
    git(tmp_path, "switch", "--quiet", "feature")
    (tmp_path / "file").touch()
    git(tmp_path, "add", "file")
    head = commit(tmp_path)

    assert history.branch_point(tmp_path) == start
    assert history.branch_point(tmp_path, "HEAD") == head
    assert history.branch_point(tmp_path, "no-such-branch") == ""


@pytest.mark.parametrize("code", [0, 1])
def test_kind_is_only_used_with_the_firewall_rules_of_the_rig(tmp_path, programs, code):
    """The engine answers already, and the rig's script ends with ``code``."""
    scripts = tmp_path / "clone" / "ci"
    scripts.mkdir(parents=True)
    for name in ("kind", "lib.sh"):
        shutil.copy(ROOT / "ci" / name, scripts)
    for name in ("docker", "kind"):
        (programs / name).symlink_to(shutil.which("true"))

    rig = tmp_path / "rig" / "docker"
    rig.parent.mkdir(parents=True)
    rig.write_text(f"#!/bin/sh\necho adding rules\nexit {code}\n")
    rig.chmod(0o755)

    env = {"PATH": str(programs), "HOME": str(tmp_path), "K8SHA_RIG": str(rig.parent)}
    done = processes.run([scripts / "kind", "--prepare"], env=env, timeout=30, check=False)

    assert (done.stdout, done.code) == ("adding rules\n", code)


def test_a_user_without_a_name_is_named_after_the_uid():
    """pytest refuses a temporary folder that another user of the same name has created."""
    program = "import getpass, tests.conftest; print(getpass.getuser())"

    done = processes.run([sys.executable, "-c", program], cwd=ROOT, env={"USER": ""}, timeout=60)

    assert done.stdout.strip() == f"tester-{os.getuid()}"
