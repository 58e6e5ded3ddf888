"""What ``k8sha chart`` does before a cluster starts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.charts import case, chart_selection
from pytest_k8sha.cli.charts.chart import chart
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.core.errors import ProgramUnavailable, UsageError
from pytest_k8sha.systems.helm.releases import downloads
from tests.chart_sources import commit, dependency, git, write, write_chart


class Run:
    """Calls the command, and keeps what it would pass to pytest."""

    def __init__(self):
        self.request = None
        self.cases = []
        self.files = set()

    def __call__(self, *arguments):
        return CliRunner().invoke(chart, arguments, catch_exceptions=False)

    def execute(self, request):
        self.request = request
        self.cases = case.load(Path(request.plugin_options[0].partition("=")[2]))
        self.files = {path.name for path in self.cases[0].new.chart.path.iterdir()}
        return 1, None


@pytest.fixture(autouse=True)
def work(tmp_path, monkeypatch):
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")


@pytest.fixture
def run(monkeypatch):
    run = Run()
    monkeypatch.setattr(run_output, "execute", lambda request, _: run.execute(request))
    monkeypatch.setattr(downloads, "require_helm", lambda: None)
    return run


def test_a_folder_is_searched_for_installable_charts(run):
    """Subcharts, libraries and test data are left out. The exit code is that of the run."""
    for path in ("charts/shop", "charts/shop/charts/db", "blog", "testdata/broken"):
        write_chart(path)
    write_chart("charts/common", type="library")

    done = run()

    assert done.exit_code == 1
    assert [item.release for item in run.cases] == ["blog", "shop"]
    assert "charts/common" in done.output


def test_values_are_not_among_the_arguments_of_pytest(run):
    """The record has those arguments."""
    write_chart("shop")
    write_chart("old")

    run("shop", "--from=old", "--set=a=hunter2", "--set-string=b=hunter2", "--from-set=c=hunter2")

    assert "hunter2" not in repr(run.request)
    assert run.cases[0].new.options == ("--set=a=hunter2", "--set-string=b=hunter2")
    assert run.cases[0].old.options == ("--set=c=hunter2",)


def test_the_report_does_not_become_a_part_of_the_chart(run):
    """By default both are in the working directory."""
    write_chart(".")
    write("k8sha-out/index.html", "")

    run()
    assert run.files == {"Chart.yaml", "templates"}


def test_all_errors_are_reported_at_once(monkeypatch):
    """Each is reported once, also for two charts, and nothing is written."""
    write_chart("shop")
    write_chart("blog")
    monkeypatch.setenv("PATH", "")
    wrong = [
        "missing",
        "--from=gone",
        "-fnone.yaml",
        "--from-values=old.yaml",
        "--apply=secret.yaml",
        "--release=A",
        "--set=hunter2",
        "--cluster=a=b",
    ]

    with pytest.raises(UsageError) as raised:
        Run()(".", *wrong)

    kinds = [type(error) for error in raised.value.errors]
    assert kinds.count(ProgramUnavailable) == 1
    assert len(kinds) == len(wrong) + 1
    assert "hunter2" not in str(raised.value)
    assert not Path("k8sha-out").exists()


def test_only_changed_charts_are_tested(run):
    """Without any, no cluster starts. An untracked template is a change, and a built package is none."""
    write_chart("shop")
    write_chart("blog")
    commit()
    write("blog/charts/db-1.0.0.tgz", "")

    done = run("--changed", "--json")
    assert (done.exit_code, run.request) == (0, None)
    assert json.loads(done.stdout)["record"] is None

    write("shop/templates/new.yaml", "")
    run("--changed")
    assert [item.release for item in run.cases] == ["shop"]


@pytest.mark.parametrize(
    ("file", "expected"), [("base/values.yaml", True), ("linked", True), ("README.md", False)]
)
def test_a_chart_changes_with_what_it_refers_to(file, expected):
    """That includes the dependency of a dependency, and the target of a link."""
    write_chart("shop", dependencies=[dependency("common", "*", "file://../common")])
    write_chart("common", dependencies=[dependency("base", "*", "file://../base")])
    write_chart("base")
    Path("shop/link").symlink_to("../linked")
    commit("v1")
    write(file, "")
    commit()

    assert chart_selection.Changes("v1").affect("shop") is expected


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["--from=v9"],
        ["--from="],
        ["--from=HEAD", "-fnone.yaml"],
        ["--from=HEAD", "--apply=none.yaml"],
    ],
)
def test_changed_never_passes_with_invalid_input(run, arguments):
    """A missing revision or file does not mean that nothing has changed."""
    write_chart("shop")
    commit()
    git("branch", "--move", "feature")

    with pytest.raises(UsageError):
        run("--changed", *arguments)
