"""Which previous version and which values each upgrade gets."""

from __future__ import annotations

from contextlib import chdir
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.charts.planning import cases
from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.systems.helm.releases import chart_file
from tests.chart_sources import commit, dependency, git, pack, write, write_chart


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """The private folder. The working directory is an empty folder next to it."""
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path / "private"


def values_of(configuration):
    path = Path(configuration.options[0].removeprefix("--values="))
    return yaml.safe_load(path.read_text())


@pytest.mark.parametrize("main", ["main", "master"])
def test_a_branch_upgrades_from_where_it_left_main(folder, main):
    """Later commits of the main branch do not count."""
    write_chart("shop")
    commit()
    git("branch", "--move", main)
    git("branch", "feature")
    write_chart("shop", "3.0.0")
    commit("v3")
    git("switch", "feature")
    write_chart("shop", "2.0.0")

    (case,) = cases("shop", folder)
    assert (case.old.chart.version, case.old.chart.origin) == ("1.0.0", main)


def test_the_remote_names_the_main_branch(folder):
    """It can have any name."""
    write_chart("shop")
    commit()
    git("branch", "--move", "trunk")
    git("clone", ".", "../clone")

    (case,) = cases(write_chart("../clone/shop", "2.0.0"), folder)
    assert case.old.chart.origin == "origin/trunk"


@pytest.mark.parametrize("path", ["shop", "."])
def test_main_upgrades_from_the_last_tag_that_differs(folder, path):
    """Tags with the same chart are passed over, and the report of an earlier run is no change."""
    for version in ("1.0.0", "2.0.0", "3.0.0"):
        write_chart(path, version)
        commit(f"v{version}")
    commit("other-1.0.0")
    write("k8sha-out/index.html", "")

    (case,) = cases(path, folder)
    assert (case.old.chart.version, case.old.chart.origin) == ("2.0.0", "v2.0.0")


@pytest.mark.parametrize("history", ["no repository", "no commit", "new chart", "no tag"])
def test_without_a_previous_version_there_is_a_reason(folder, history):
    """The chart is still tested."""
    if history == "no commit":
        git("init")
    if history == "new chart":
        commit()
    write_chart("shop")
    if history == "no tag":
        commit()

    (case,) = cases("shop", folder)
    assert case.old is None
    assert case.why_no_old


@pytest.mark.parametrize("branch", ["main", "feature"])
def test_a_shallow_clone_is_an_error(folder, branch):
    """It lacks the tag, or the main branch."""
    write_chart("shop")
    commit("v1")
    git("switch", "--force-create", branch)
    write_chart("shop", "2.0.0")
    commit()
    git("switch", "main")
    git("clone", "--depth=1", f"--branch={branch}", Path.cwd().as_uri(), "../clone")

    with pytest.raises(UsageError) as raised:
        cases("../clone/shop", folder)
    assert "fetch-depth" in raised.value.remedy


@pytest.mark.parametrize("previous", ["old", "old.tgz", "1.0.0", "HEAD", "docs"])
def test_the_user_names_the_previous_version(folder, previous):
    """A folder that is no chart does not hide the branch of its name."""
    write_chart("shop")
    write("docs/index.md", "")
    commit("1.0.0")
    git("branch", "docs")
    pack(write_chart("old"), "old.tgz")
    write_chart("shop", "2.0.0")

    (case,) = cases("shop", folder, previous=previous)
    assert (case.old.chart.version, case.old.chart.origin) == ("1.0.0", previous)


def test_each_version_has_its_own_ci_files(folder):
    """A new file has no upgrade."""
    write_chart("shop")
    write("shop/ci/a-values.yaml", "a: old")
    commit()
    for name in ("a-values.yaml", "b-values.yaml", "other.yaml", "._a-values.yaml"):
        write(f"shop/ci/{name}", "a: new")

    existing, added, _ = cases("shop", folder)

    assert (values_of(existing.old), values_of(existing.new)) == ({"a": "old"}, {"a": "new"})
    assert (added.values_name, added.old) == ("ci/b-values.yaml", None)
    assert added.why_no_old


def test_a_changed_or_removed_ci_file_is_also_tested_with_its_old_content(folder):
    """A new comment is no change."""
    for name in ("changed", "commented", "removed"):
        write(f"old/ci/{name}-values.yaml", f"a: {name}")
    write("shop/ci/changed-values.yaml", "b: new")
    write("shop/ci/commented-values.yaml", "a: commented # why")

    planned = cases(write_chart("shop"), folder, previous=write_chart("old"))

    kept = [case for case in planned if case.keeps_old_values]
    assert [values_of(case.new) for case in kept] == [{"a": "changed"}, {"a": "removed"}]
    assert all(case.old.options == case.new.options for case in kept)


@pytest.mark.parametrize(("submodule", "chart"), [("shop/charts/db", "."), ("vendor", "db")])
def test_a_submodule_has_the_commit_of_the_previous_version(folder, submodule, chart):
    """The subchart is the submodule, or a link into it. Its change alone is an upgrade."""
    write_chart("shop", dependencies=[dependency("db", "*", "")])
    Path("shop/charts").mkdir()
    if submodule == "vendor":
        Path("shop/charts/db").symlink_to("../../vendor/db")

    for version in ("1.0.0", "2.0.0"):
        write_chart(Path(submodule, chart), version, name="db")
        with chdir(submodule):
            commit()
        commit(f"v{version}")

    (case,) = cases("shop", folder)
    assert chart_file.read(case.old.chart.path / "charts/db").version == "1.0.0"


def test_a_version_without_ci_files_gets_the_new_ones(folder):
    """Published packages usually leave them out."""
    write_chart("shop")
    write("shop/ci/values.yaml", "a: new")

    (case,) = cases("shop", folder, previous=write_chart("old"))
    assert case.old.options == case.new.options


def test_a_tracked_values_file_has_a_previous_version(folder):
    """Its change alone is an upgrade. An untracked file and a mapping serve both versions."""
    write_chart("shop")
    write("env/prod.yaml", "a: old")
    commit()
    files = [write(name, "a: new") for name in ("env/prod.yaml", "env/dev.yaml", "../outside.yaml")]

    planned = cases("shop", folder, values=[*files, {"a": "new"}])
    assert [values_of(case.old)["a"] for case in planned] == ["old", "new", "new", "new"]


def test_previous_values_and_options_replace_the_others(folder):
    """Without them, the options apply to both versions."""
    given = {"previous": write_chart("old"), "values": [{"a": "new"}], "options": ["--set=b=1"]}
    write_chart("shop")

    (same,) = cases("shop", folder, **given)
    (other,) = cases("shop", folder, **given, previous_values=[{"a": "old"}], previous_options=[])

    assert same.old.options[1:] == same.new.options[1:] == other.new.options[1:] == ("--set=b=1",)
    assert (values_of(other.old), other.old.options[1:]) == ({"a": "old"}, ())


def test_an_error_in_a_revision_names_it(folder):
    """The temporary copy no longer exists when the user reads the message."""
    write("shop/Chart.yaml", "name: shop")
    commit()

    with pytest.raises(FileProblems) as raised:
        cases(write_chart("shop"), folder)
    assert [problem.path for problem in raised.value.problems] == ["main:shop/Chart.yaml"]
