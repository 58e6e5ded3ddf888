"""The GitHub action and the GitLab template: their lines of shell are run here, and actionlint checks the workflows.

`docker`, `curl` and `pip` are commands that write down how they were called.
"""

from __future__ import annotations

import importlib.util
import os
import re
import shutil
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.runtime import processes
from tests.chart_sources import commit, git, write_chart
from tests.child import LIGHT
from tests.platforms import linux_scripts

pytestmark = linux_scripts

ROOT = Path(__file__).parents[2]
ACTION = yaml.safe_load((ROOT / "action.yml").read_text())
HEADER, TEMPLATE = yaml.safe_load_all((ROOT / "templates" / "pytest-k8sha.yml").read_text())
JOB = TEMPLATE["pytest-k8sha"]

PROVIDE, INSTALL, _, LINT, _, CHARTS, TEST, NIGHTLY, SHOW = (
    step["run"] for step in ACTION["runs"]["steps"] if "run" in step
)

RECORDER = """#!/bin/sh
echo "$(basename "$0") $*" >> "$HOME/calls"
while [ $# -gt 0 ]; do
  case "$1 $3" in
    --output*.sha256sum) echo "${PUBLISHED:-content}" | sha256sum > "$2" ;;
    --output*) echo content > "$2" ;;
  esac
  shift
done
"""

TESTS = """
def test_good(run): pass


def test_bad(run):
    price = 2
    assert price == 3
"""


class Job:
    """A machine of a CI: a home, a checkout, and the inputs of the action as its steps have them."""

    def __init__(self, folder: Path) -> None:
        self.home, self.checkout, programs = folder / "home", folder / "checkout", folder / "bin"
        for made in (self.home, self.checkout / "tests" / "cluster", programs):
            made.mkdir(parents=True)
        for name in ("docker", "curl", "pip"):
            (programs / name).write_text(RECORDER)
            (programs / name).chmod(0o755)
        (self.checkout / "tests" / "cluster" / "test_shop.py").write_text(TESTS)
        (self.checkout / "tests" / "cluster" / "pytest.ini").write_text("[pytest]\n")
        self.env = {
            "HOME": str(self.home),
            "K8SHA_STATE": str(folder / "state"),
            "PATH": f"{programs}:{Path(sys.executable).parent}:/usr/bin:/bin",
            "KIND": ACTION["inputs"]["kind"]["default"],
            "NODE_IMAGE": ACTION["inputs"]["node-image"]["default"],
            "TESTS": " ".join(["tests/cluster", "-p", "no:cacheprovider", *LIGHT]),
            "GITHUB_ACTION_PATH": "/action",
            "GITHUB_STEP_SUMMARY": str(folder / "summary.md"),
        }

    def run(self, lines: str, **env: str) -> processes.Completed:
        """As GitHub and GitLab run them: the first line that fails ends them."""
        argv = ["sh", "-e", "-c", lines]
        return processes.run(
            argv, env={**self.env, **env}, cwd=self.checkout, timeout=300, check=False
        )

    @property
    def calls(self) -> list[str]:
        file = self.home / "calls"
        lines = file.read_text().splitlines() if file.exists() else []
        file.unlink(missing_ok=True)
        return lines


@pytest.fixture
def job(tmp_path: Path) -> Job:
    return Job(tmp_path)


def test_kind_and_its_image_are_fetched_once(job: Job) -> None:
    """The first job fetches both, the next has them from the cache; another node image is fetched anew."""
    done = job.run(PROVIDE)
    assert done.code == 0, done.stderr
    first = job.calls
    assert [call.split()[1] for call in first if call.startswith("docker")] == [
        "pull",
        "tag",
        "save",
    ]
    assert f"/{job.env['KIND']}/kind-linux-" in first[0]
    assert os.access(job.home / ".cache" / "k8sha-kind" / "kind", os.X_OK)
    assert job.run(PROVIDE).code == 0
    (loaded,) = job.calls
    assert loaded.startswith("docker load")
    assert job.run(PROVIDE, NODE_IMAGE="kindest/node:v1.35.8@sha256:0").code == 0
    assert "docker tag kindest/node:v1.35.8@sha256:0 kindest/node:v1.35.8" in job.calls


def test_the_cache_of_another_architecture_is_not_used(job: Job) -> None:
    """GitLab shares one cache between x86-64 and arm64 runners."""
    uname = job.home.parent / "bin" / "uname"
    uname.write_text('#!/bin/sh\necho "$MACHINE"\n')
    uname.chmod(0o755)

    for machine, download in (("x86_64", "kind-linux-amd64"), ("aarch64", "kind-linux-arm64")):
        assert job.run(PROVIDE, MACHINE=machine).code == 0
        assert job.calls[0].endswith(download)


def test_a_download_that_fails_is_not_kept(job: Job) -> None:
    """The job ends there, and the next one does not take half a cache for a whole one."""
    (job.home.parent / "bin" / "curl").write_text("#!/bin/sh\necho no route >&2; exit 6\n")
    assert job.run(PROVIDE).code == 6
    assert job.calls == []
    assert not (job.home / ".cache" / "k8sha-kind" / "image").exists()


def test_kind_is_verified(job: Job) -> None:
    """A download that differs from its published checksum ends the job before it can be run."""
    assert job.run(PROVIDE, PUBLISHED="something else").code == 1
    assert not os.access(job.home / ".cache" / "k8sha-kind" / "kind", os.X_OK)


def test_the_merge_request_links_to_the_report() -> None:
    """GitLab exposes a folder only if its path ends with a slash."""
    assert JOB["artifacts"]["expose_as"]
    assert JOB["artifacts"]["paths"] == ["k8sha-out/"]


def test_the_package_is_that_of_the_action_or_the_given_one(job: Job) -> None:
    """Without the input `package` the version of the action itself is installed."""
    assert job.run(INSTALL).code == job.run(INSTALL, PACKAGE="shop.whl").code == 0
    assert [call.split()[3] for call in job.calls] == ["/action", "shop.whl"]


MANAGED_PYTHON = """import sys, sysconfig
sys.base_prefix = sys.prefix
sysconfig.get_path = lambda name: {folder!r}
"""
"""A sitecustomize module that makes Python look like that of the operating system."""


def test_a_python_of_the_operating_system_gets_a_virtual_environment(
    job: Job, tmp_path: Path
) -> None:
    """pip refuses to install into it, so this step and the later ones use the environment's commands."""
    (tmp_path / "EXTERNALLY-MANAGED").touch()
    (tmp_path / "sitecustomize.py").write_text(MANAGED_PYTHON.format(folder=str(tmp_path)))
    python = tmp_path / "bin" / "python3"
    python.write_text(
        "#!/bin/sh\n"
        '[ "$2" = venv ] && mkdir -p "$4/bin" && exec ln -s "$(command -v echo-path)" "$4/bin/pip"\n'
        f'PYTHONPATH="{tmp_path}" exec "{sys.executable}" "$@"\n'
    )
    echo_path = tmp_path / "bin" / "echo-path"
    echo_path.write_text('#!/bin/sh\ndirname "$0"\n')
    for program in (python, echo_path):
        program.chmod(0o755)

    done = job.run(INSTALL, RUNNER_TEMP=str(tmp_path / "temp"), GITHUB_PATH=str(tmp_path / "path"))

    assert done.code == 0, done.stderr
    assert job.calls == []
    assert done.stdout == (tmp_path / "path").read_text()


@pytest.fixture(scope="module")
def tested(tmp_path_factory: pytest.TempPathFactory) -> tuple[Job, processes.Completed]:
    """A job on GitHub that has run the tests, of which one fails."""
    job = Job(tmp_path_factory.mktemp("tested"))
    return job, job.run(TEST, GITHUB_ACTIONS="true", GITHUB_WORKSPACE=str(job.checkout))


def test_a_failed_test_ends_the_step_and_is_on_the_page(
    tested: tuple[Job, processes.Completed],
) -> None:
    """The exit code is that of pytest; report, record and JUnit file are in the artifact's folder, and the page of the
    run has the failure with its text. GitLab finds the file of each test by its path in the repository."""
    job, done = tested
    assert done.code == 1, done.stdout + done.stderr
    out = job.checkout / "k8sha-out"
    assert {path.name for path in out.iterdir()} == {"index.html", "junit.xml", "record.jsonl"}
    assert 'file="tests/cluster/test_shop.py"' in (out / "junit.xml").read_text()
    assert job.run(SHOW).code == 0
    summary = Path(job.env["GITHUB_STEP_SUMMARY"]).read_text()
    assert summary.startswith("### 1 of 2 tests failed\n")
    assert "E       assert 2 == 3" in summary


@pytest.mark.skipif(
    not importlib.util.find_spec("pytest_github_actions_annotate_failures"),
    reason="pytest-github-actions-annotate-failures is not installed; the extra dev has it",
)
def test_the_line_that_failed_is_marked(tested: tuple[Job, processes.Completed]) -> None:
    """GitHub gets the file, counted from the repository, and the line of the assert."""
    marks = re.findall(r"^::error file=(\S+),line=(\d+)::", tested[1].stderr, re.MULTILINE)
    assert marks == [("tests/cluster/test_shop.py", "7")]


def test_the_nightly_step_has_the_kubeconfig_only_while_it_runs(job: Job) -> None:
    """The secret is in a private file that is removed, and the command's exit code is that of the step."""
    command = job.home.parent / "bin" / "k8sha"
    command.write_text('#!/bin/sh\necho "$*"; cat "$KUBECONFIG"; ls -l "$KUBECONFIG"; exit 1\n')
    command.chmod(0o755)
    done = job.run(NIGHTLY, CONTENT="token: $ecret", NIGHTLY="--cluster prod=context")
    arguments, content, listing = done.stdout.splitlines()
    assert (done.code, content) == (1, "token: $ecret")
    assert re.fullmatch(r"nightly --out k8sha-out --link \S+ --cluster prod=context", arguments)
    assert listing.startswith("-rw-------")
    assert not Path(listing.split()[-1]).exists()


def test_the_lint_job_of_init_fails_only_on_what_is_broken(
    job: Job, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With the arguments that `k8sha init` writes, on GitHub and GitLab. It needs no kind."""
    monkeypatch.chdir(job.checkout)
    Path("k8s").mkdir()
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web"}]},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}
    Path("k8s/web.yaml").write_text(yaml.safe_dump(web))
    for system in ("github", "gitlab"):
        assert (
            CliRunner().invoke(app, ["init", "--package", "shop.whl", "--ci", system]).exit_code
            == 0
        )
    arguments = yaml.safe_load(Path(".github/workflows/cluster.yml").read_text())["jobs"]["lint"][
        "steps"
    ][-1]["with"]
    assert (
        yaml.safe_load(Path(".gitlab-ci.yml").read_text())["include"][0]["inputs"]["lint"]
        == arguments["lint"]
    )
    assert LINT in TEMPLATE["k8sha-lint"]["script"]
    env = {"LINT": arguments["lint"], "PYTHONPATH": str(ROOT)}
    assert job.run(LINT, **env).code == 0
    Path("k8s/web.yaml").write_text(yaml.safe_dump({**web, "apiVersion": "apps/v1beta1"}))
    assert job.run(LINT, **env).code == 1
    assert all(
        "inputs.lint == ''" in step["if"]
        for step in ACTION["runs"]["steps"]
        if "kind" in step["name"]
    )
    checked = lint(job.checkout)
    assert checked.code == 0, checked.stdout


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_the_chart_job_selects_the_previous_version(
    job: Job, monkeypatch: pytest.MonkeyPatch, system: str
) -> None:
    """A branch is compared with its target, and the target with its state before the push."""
    monkeypatch.chdir(job.checkout)
    shutil.copy(job.home.parent / "bin" / "pip", job.home.parent / "bin" / "k8sha")
    script = CHARTS if system == "github" else "\n".join(TEMPLATE["k8sha-charts"]["script"][-2:])

    def selection(before: str = "", charts: str = ".") -> list[str] | None:
        env = {"BEFORE": before, "TARGET": "trunk"}
        if system == "gitlab":
            env = {"CI_COMMIT_BEFORE_SHA": before, "CI_DEFAULT_BRANCH": "trunk"}
        if job.run(script, CHARTS=charts, **env).code:
            return None
        return job.calls[0].partition("--junit")[0].split()[2:]

    first = commit()
    assert selection() is None  # the target was not fetched

    second = commit()
    git("update-ref", "refs/remotes/origin/trunk", second)
    assert selection(first) == ["--changed", "--from", first]
    assert selection("0" * 40) == selection() == []

    commit()
    assert selection(first, ". --from-set a=1") == ["--changed", "--from", second]
    assert selection(first, ". --from v1") == selection(first, ". --repo=URL") == []


@pytest.mark.parametrize("has_workload", [True, False])
def test_init_adds_a_job_for_charts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, has_workload: bool
) -> None:
    """It has the whole history. Without a workload for a first test, no job runs pytest."""
    if not shutil.which("helm"):
        pytest.skip("there is no helm on PATH; `ci/tools` installs it")

    monkeypatch.chdir(tmp_path)
    chart = write_chart("charts/shop")
    if not has_workload:
        shutil.rmtree(chart / "templates")

    for system in ("github", "gitlab"):
        done = CliRunner().invoke(app, ["init", "--package", "shop.whl", "--ci", system])
        assert done.exit_code == 0, done.output

    jobs = yaml.safe_load(Path(".github/workflows/cluster.yml").read_text())["jobs"]
    pipeline = yaml.safe_load(Path(".gitlab-ci.yml").read_text())
    checkout, _, action = jobs["charts"]["steps"]
    assert checkout["with"]["fetch-depth"] == 0
    assert action["with"]["charts"] == pipeline["include"][0]["inputs"]["charts"] == "."
    assert ("cluster" in jobs) == ("pytest-k8sha" not in pipeline) == has_workload

    checked = lint(tmp_path)
    assert checked.code == 0, checked.stdout


def test_gitlab_runs_the_same_lines() -> None:
    """The template provides the cluster and runs the tests as the action does, with the same defaults."""
    assert PROVIDE in JOB["before_script"]
    assert TEST in JOB["script"]
    assert CHARTS.endswith(TEMPLATE["k8sha-charts"]["script"][-1])
    for name in ("kind", "node-image", "tests"):
        assert HEADER["spec"]["inputs"][name]["default"] == ACTION["inputs"][name]["default"]


def is_in_pipeline(
    job: dict[str, Any], variables: dict[str, str], *, has_workflow_rules: bool
) -> bool:
    """Returns whether GitLab adds a job to a pipeline that the project's `workflow:rules`, if any, allow.

    A job has the default `only: [branches, tags]` unless it or the workflow has rules. See `compose!` in GitLab's
    lib/gitlab/ci/config/entry/processable.rb.
    """

    def holds(expression: str) -> bool:
        for comparison in expression.split(" && "):
            name, operator, value = comparison.split()
            is_equal = variables[name.removeprefix("$")] == value.strip('"')
            if is_equal != (operator == "=="):
                return False
        return True

    if "rules" in job:
        return any(holds(rule["if"]) for rule in job["rules"])
    if not has_workflow_rules and variables["CI_PIPELINE_SOURCE"] == "merge_request_event":
        return False
    return not any(map(holds, job.get("except", {}).get("variables", [])))


@pytest.mark.parametrize("has_workflow_rules", [False, True])
@pytest.mark.parametrize("source", ["push", "merge_request_event"])
def test_gitlab_lints_in_the_pipelines_that_run_the_tests(
    source: str, *, has_workflow_rules: bool
) -> None:
    """Otherwise a broken manifest is merged, or a second pipeline with only the lint job decides about the merge."""

    def runs(name: str, lint: str) -> bool:
        variables = {"CI_PIPELINE_SOURCE": source, "LINT": lint}
        return is_in_pipeline(TEMPLATE[name], variables, has_workflow_rules=has_workflow_rules)

    assert runs("k8sha-lint", "deploy") == runs("pytest-k8sha", "deploy")
    assert not runs("k8sha-lint", "")


def test_gitlab_keeps_the_cache_outside_of_the_checkout(job: Job) -> None:
    """GitLab caches only what lies in the checkout. An image that is built there must not have it in its context, so
    the first line moves it away, and the last one back."""
    (job.checkout / ".k8sha-kind").mkdir()
    (job.checkout / ".k8sha-kind" / "image").write_text("x")
    assert job.run(JOB["before_script"][0]).code == 0
    assert not (job.checkout / ".k8sha-kind").exists()
    assert (job.home / ".cache" / "k8sha-kind" / "image").exists()
    assert job.run(JOB["after_script"][0]).code == 0
    assert (job.checkout / ".k8sha-kind" / "image").exists()


# --- actionlint ------------------------------------------------------------------------------------------------------

MANUAL = (ROOT / "docs" / "ci.md").read_text()
DOCUMENTED = re.findall(
    r"(?ms)^```yaml\n(# \.github/workflows/.*?)^```$",
    MANUAL + (ROOT / "docs" / "nightly.md").read_text(),
)


def lint(repository: Path) -> processes.Completed:
    program = shutil.which("actionlint")
    if not program:
        pytest.skip("there is no actionlint on PATH; `ci/tools` gets it from conda-forge")
    # By which actionlint knows the root, and the action that lies there.
    (repository / ".git").mkdir(exist_ok=True)
    return processes.run([program, "-no-color"], cwd=repository, timeout=60, check=False)


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """One with the action, where the workflows look for it."""
    action = tmp_path / ".github" / "actions" / "pytest-k8sha" / "action.yml"
    action.parent.mkdir(parents=True)
    shutil.copy(ROOT / "action.yml", action)
    (tmp_path / ".github" / "workflows").mkdir()
    return tmp_path


@pytest.mark.parametrize(
    "text", DOCUMENTED, ids=lambda text: text.splitlines()[0].rpartition("/")[2]
)
def test_documented_workflows_are_correct(text: str, repository: Path) -> None:
    """Each whole workflow of docs/ci.md."""
    (repository / ".github" / "workflows" / "documented.yml").write_text(text)
    done = lint(repository)
    assert done.code == 0, done.stdout


def test_an_input_that_the_action_does_not_have_is_refused(repository: Path) -> None:
    """The check compares a workflow with the action itself."""
    text = DOCUMENTED[0].replace("tests:", "tets:")
    (repository / ".github" / "workflows" / "wrong.yml").write_text(text)
    assert 'input "tets" is not defined in action "pytest-k8sha"' in lint(repository).stdout


def test_the_workflow_of_init_is_correct(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the copy of the action that lies beside it."""
    (tmp_path / "Dockerfile").touch()
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(
        app, ["init", "--package", 'k8sha @ "git+https://example.com"', "--ci", "github"]
    )
    assert done.exit_code == 0, done.output
    checked = lint(tmp_path)
    assert checked.code == 0, checked.stdout


def inputs(table: dict[str, Any]) -> list[str]:
    return [name for name in table if f"| `{name}` |" in MANUAL]


def test_the_manual_has_every_input() -> None:
    """Those of the action and of the template."""
    assert inputs(ACTION["inputs"]) == [*ACTION["inputs"]]
    assert inputs(HEADER["spec"]["inputs"]) == [*HEADER["spec"]["inputs"]]
