"""``k8sha init``: a first test of a repository, its pytest.ini, and the workflow for CI."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.project import init_package
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import K8shaError, UsageError, write_errors
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.settings import bundled

if TYPE_CHECKING:
    from pytest_k8sha.cli.project.repository import Paths, Repository

TESTS = Path("tests", "cluster")
TEST = TESTS / "test_on_kubernetes.py"

CONFTEST = '''"""`pytest {tests}` runs these tests. Any other run ignores them, and needs no cluster."""

from pathlib import Path


def pytest_ignore_collect(config):
    return None if config.inipath == Path(__file__).with_name("pytest.ini") else True
'''

INI = """[pytest]
k8sha_clusters = dev=kind{build}
"""

_GITHUB_CHECKOUT = """    steps:
    - uses: actions/checkout@v5"""

_GITHUB_ACTION = """    - uses: actions/setup-python@v6
      with:
        python-version: "3.14"
    - uses: ./.github/actions/pytest-k8sha
      with:
        package: {package}"""

GITHUB = """name: cluster
on: [push, pull_request]
permissions:
  contents: read
jobs:
"""

GITHUB_TESTS = f"""  cluster:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
{_GITHUB_CHECKOUT}
{_GITHUB_ACTION}
        tests: {{tests}}
"""

GITHUB_LINT = f"""  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
{_GITHUB_CHECKOUT}
{_GITHUB_ACTION}
        lint: {{lint}}
"""

GITHUB_CHARTS = f"""  charts:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
{_GITHUB_CHECKOUT}
      with:
        fetch-depth: 0  # the previous version is in the history
{_GITHUB_ACTION}
        charts: {{charts}}
        artifact: k8sha-charts
"""

GITLAB = """include:
- local: .gitlab/pytest-k8sha.yml
  inputs:
    package: {package}
"""

GITLAB_TESTS = "    tests: {tests}\n"
GITLAB_LINT = "    lint: {lint}\n"
GITLAB_CHARTS = "    charts: {charts}\n"

GITLAB_WITHOUT_TESTS = """pytest-k8sha:  # remove this when the repository has tests for pytest
  rules:
  - when: never
"""

SYSTEMS = {
    "github": (
        GITHUB,
        Path(".github", "workflows", "cluster.yml"),
        "action.yml",
        ".github/actions/pytest-k8sha/",
    ),
    "gitlab": (GITLAB, Path(".gitlab-ci.yml"), "templates/pytest-k8sha.yml", ".gitlab/"),
}
"""Maps a CI system to its workflow, the workflow's path, the bundled file that it uses, and that file's folder."""


@click.command("init", cls=options.Command)
@click.argument("folder", default=".", type=options.EXISTING_FOLDER)
@click.option(
    "--apply",
    "source",
    type=options.PATH,
    help="What the test applies: a file or folder of manifests, a kustomization or a Helm chart.",
)
@click.option(
    "--ci", type=click.Choice([*SYSTEMS, "none"]), help="The CI system (default: detected)."
)
@click.option(
    "--package", metavar="REQUIREMENT", help="The pip requirement that installs pytest-k8sha in CI."
)
def init(folder: Path, *, source: Path | None, ci: str | None, package: str | None) -> None:
    """Write a first test for the repository in FOLDER, and its CI workflow.

    The test applies the repository's manifests, kustomization or Helm chart (else the image of its Dockerfile), waits
    until the workloads are ready, and sends the requests of their probes. Another job lints the manifests, and fails
    only on what is broken. If there are Helm charts, a third job upgrades those that changed. Existing files
    are not changed.

    Next to the test, pytest.ini selects the cluster, and conftest.py keeps the test out of your other runs of pytest.
    If the first chart cannot be rendered as it is, or has no workload, only the job for charts is written.
    """
    from pytest_k8sha.cli.project.repository import Repository, chosen_source

    repository = Repository.at(folder)
    applied = chosen_source(repository, source)
    charts = _chart_arguments(repository, applied)
    try:
        files, notes = _test_files(repository, applied)
    except K8shaError as error:
        # `k8sha chart` also takes a chart that needs values or dependencies, or that has no workload.
        if source or not applied or not repository.is_chart(applied):
            raise
        files = {}
        notes = [f"wrote no test for {_joined(applied)}: {error}"]

    has_test = TEST in files
    system = ci or _detect_ci(folder)
    if system in SYSTEMS:
        requirement, package_notes = init_package.choose(package, _installed(), system)
        notes += package_notes
        if requirement:
            # The linter fails if it can render nothing.
            lint = _lint_arguments([*repository.sources, applied or ()]) if has_test else ""
            files |= _workflow(system, requirement, lint, charts, has_test=has_test)

    _, gitlab_pipeline, _, _ = SYSTEMS["gitlab"]
    for path, text in files.items():
        is_written = _write(folder / path, text)
        console.say(f"wrote {path}" if is_written else f"exists, and was not changed: {path}")

        # A GitLab project has one pipeline file. If it exists, the user must add the job to it.
        if (
            path == gitlab_pipeline
            and ".gitlab/pytest-k8sha.yml" not in (folder / path).read_text()
        ):
            notes.append(f"add to {path}:\n{text}")

    if has_test and applied and len(repository.sources) > 1 and not source:
        alternatives = ", ".join(_joined(paths) for paths in repository.sources if paths != applied)
        notes.append(
            f"the test applies {_joined(applied)}; --apply chooses another: {alternatives}"
        )

    console.say_all(notes)

    change_directory = (
        "" if folder.resolve() == Path.cwd() else f"{commands.command('cd {}', folder)} && "
    )
    if charts:
        console.say(
            f"to test upgrades: {change_directory}{commands.command('k8sha chart {}', charts)}"
        )
    if has_test:
        console.say(f"next: {change_directory}pytest {TESTS}")


def _test_files(repository: Repository, applied: Paths | None) -> tuple[dict[Path, str], list[str]]:
    """Returns the first test with its configuration, and notes for the user."""
    test, builds, notes = _first_test(repository, applied)
    build = "+".join(f"{tag}={path.as_posix()}" for tag, path in builds.items())
    files = {
        TEST: test,
        TESTS / "conftest.py": CONFTEST.format(tests=TESTS.as_posix()),
        TESTS / "pytest.ini": INI.format(build=f",build={build}" if build else ""),
    }
    return files, notes


def _first_test(
    repository: Repository, applied: Paths | None
) -> tuple[str, dict[str, Path], list[str]]:
    """Returns the test module, the images that it needs with their Dockerfile folders, and notes for the user."""
    from pytest_k8sha.cli.project import first_test
    from pytest_k8sha.cli.project.repository import workloads

    # Without manifests, the test runs the image of the first Dockerfile.
    if applied is None:
        name = _name(repository.root.resolve().name)
        return (
            first_test.of_image(name, f"{name}:dev"),
            {f"{name}:dev": repository.dockerfiles[0]},
            [],
        )

    objects = repository.objects(applied)
    if not workloads(objects):
        raise UsageError("there is no workload that a test could wait for", value=_joined(applied))

    folders = repository.builds(objects)
    tags = {image: f"{_name(split_image(image).base_name)}:dev" for image in folders}
    notes = [
        f"the test builds {image} from {path / 'Dockerfile'}" for image, path in folders.items()
    ]
    notes += [
        f"{image} has imagePullPolicy: Always, so nodes ignore the local build; set IfNotPresent"
        for image in repository.always_pulled(objects, tags)
    ]
    sources = [Path(os.path.relpath(path, TESTS)).as_posix() for path in applied]
    return (
        first_test.compose(sources, objects, tags),
        {tags[image]: path for image, path in folders.items()},
        notes,
    )


def _joined(paths: Paths) -> str:
    return " + ".join(map(str, paths))


def _lint_arguments(sources: list[Paths]) -> str:
    """Returns the arguments of `k8sha lint`: the top-level files and folders with manifests. Empty without any."""
    names = set()
    for paths in sources:
        for path in paths:
            names.add(path.parts[0] if path.parts else ".")

    names.discard("..")  # outside the repository
    if not names:
        return ""

    # CI splits the arguments at spaces, so an unusual name cannot be passed.
    if all(re.fullmatch(r"\w[\w.-]*", name) for name in names):
        return f"{' '.join(sorted(names))} --fail-on broken"
    return ". --fail-on broken"


def _chart_arguments(repository: Repository, applied: Paths | None) -> list[str]:
    """Returns the arguments of `k8sha chart`. Empty without a chart."""
    # A search also finds the charts that are added later.
    arguments = ["."] if any(map(repository.is_chart, repository.sources)) else []

    # --apply can name a chart in a folder that is not searched. CI splits the arguments at spaces.
    if applied and applied not in repository.sources and repository.is_chart(applied):
        path = applied[0].as_posix()
        if re.fullmatch(r"\.?\w[\w./-]*", path):
            arguments.append(path)
    return arguments


def _workflow(
    system: str, requirement: str, lint: str, charts: list[str], *, has_test: bool
) -> Mapping[Path, str]:
    """Returns the workflow, and this version of the action or template that it uses."""
    text, path, template, folder = SYSTEMS[system]
    used = bundled(*template.split("/"))
    if has_test:
        text += {"github": GITHUB_TESTS, "gitlab": GITLAB_TESTS}[system]
    if lint:
        text += {"github": GITHUB_LINT, "gitlab": GITLAB_LINT}[system]
    if charts:
        text += {"github": GITHUB_CHARTS, "gitlab": GITLAB_CHARTS}[system]
    if system == "gitlab" and not has_test:
        text += GITLAB_WITHOUT_TESTS

    workflow = text.format(
        package=json.dumps(requirement),
        tests=TESTS.as_posix(),
        lint=json.dumps(lint),
        charts=json.dumps(" ".join(charts)),
    )
    return {path: workflow, Path(folder) / used.name: used.read_text()}


def _write(path: Path, text: str) -> bool:
    """Writes a file unless it exists, and returns whether it did. Raises `EnvironmentFailure`."""
    if path.exists():
        return False

    with write_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("x") as file:
            file.write(text)
    return True


def _name(text: str) -> str:
    """Returns a name that is valid for both a pod and an image."""
    return re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")[:50].strip("-") or "app"


def _detect_ci(folder: Path) -> str:
    """Detects the CI system from the repository's files, else from its remote."""
    if (folder / ".github").is_dir():
        return "github"

    config = folder / ".git" / "config"
    remote = config.read_text(errors="replace") if config.is_file() else ""
    if (folder / ".gitlab-ci.yml").exists() or "gitlab" in remote:
        return "gitlab"
    return "github"


def _installed() -> str:
    """Returns the pip requirement that installs this exact version elsewhere.

    Empty if it was installed from a local path, or by name from an index that CI does not know. The project is not on
    PyPI, where anyone could register its name (https://packaging.python.org/en/latest/specifications/direct-url/).
    """
    from urllib.parse import urlsplit

    distribution = metadata.distribution("pytest-k8sha")
    origin = json.loads(distribution.read_text("direct_url.json") or "{}")
    url = origin.get("url", "")
    address = urlsplit(url)
    # The empty alternative matches a URL without a host, and an installation that recorded no URL.
    if address.scheme == "file" or re.fullmatch(r"|localhost|127\..*|::1", address.hostname or ""):
        return ""

    vcs = origin.get("vcs_info")
    if vcs:
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    if not origin.get("subdirectory"):
        return str(url)

    return f"{url}#subdirectory={origin['subdirectory']}"
