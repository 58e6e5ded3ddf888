"""pre-commit, uvx and pipx install the project from a Git URL, with the package index that the machine has."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from tests.third_party import program

ROOT = Path(__file__).parents[3]
WEB = (ROOT / "tests/unit/data/lint/good/web.yaml").read_text()


def run(folder: Path, *argv: str | Path, check: bool = True) -> processes.Completed:
    """Runs a program that cannot import the working tree, and that keeps its files next to ``folder``."""
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("PYTHON", "GIT_", "COV"))
    }
    homes = (
        "PRE_COMMIT_HOME",
        "PIPX_HOME",
        "PIPX_BIN_DIR",
        "PIPX_MAN_DIR",
        "UV_TOOL_DIR",
        "UV_CACHE_DIR",
    )
    env |= {name: str(folder.parent / name.lower()) for name in homes}
    env |= {"UV_PYTHON_DOWNLOADS": "never", "UV_PYTHON": sys.executable, "UV_NATIVE_TLS": "1"}
    env |= {"VIRTUALENV_NO_PERIODIC_UPDATE": "1", "GIT_CONFIG_GLOBAL": os.devnull}
    env |= {
        f"GIT_{role}_{key}": "test@example.com"
        for role in ("AUTHOR", "COMMITTER")
        for key in ("NAME", "EMAIL")
    }
    return processes.run(argv, cwd=folder, env=env, timeout=600, check=check)


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A repository whose branch ``main`` has the files of the working tree."""
    folder = tmp_path_factory.mktemp("project") / "pytest-k8sha"
    names = processes.run(["git", "ls-files", "-z"], cwd=ROOT, timeout=60).stdout.split("\0")
    for name in (
        name
        for name in names
        if name and not name.startswith("tests/") and os.path.lexists(ROOT / name)
    ):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, folder / name, follow_symlinks=False)
    for arguments in ("init -q -b main", "add --force .", "commit -qm Project"):
        run(folder, "git", *arguments.split())
    return folder


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    """A user's repository with one replica, which is not broken, and with files of other programs."""
    folder = tmp_path / "shop"
    folder.mkdir()
    (folder / "web.yaml").write_text(WEB.replace("replicas: 3\n", "replicas: 1\n"))
    (folder / "kustomization.yaml").write_text("resources: [web.yaml]\n")
    (folder / "compose.yaml").write_text("services: {web: {image: web}}\n")
    (folder / "playbook.yaml").write_text("- hosts: {{ targets }}\n  tasks: [\n")
    return folder


def test_the_hook_stops_only_a_commit_that_breaks_something(project: Path, shop: Path) -> None:
    """It also sees that a deleted file breaks one that has not changed."""
    commit = run(project, "git", "rev-parse", "HEAD").stdout.strip()
    config = (
        f"repos:\n- repo: {project.as_uri()}\n  rev: '{commit}'\n  hooks: [{{id: k8sha-lint}}]\n"
    )
    (shop / ".pre-commit-config.yaml").write_text(config)
    run(shop, "git", "init", "-q")
    run(shop, program("pre-commit"), "install")
    run(shop, "git", "add", ".")
    assert "Passed" in run(shop, "git", "commit", "-m", "Add the shop").stderr

    (shop / "web.yaml").write_text(WEB.replace("replicas: 3\n", "replicas: three\n"))
    refused = run(shop, "git", "commit", "-am", "Spell it out", check=False)
    assert (refused.code, "web.yaml:" in refused.stderr) == (1, True), refused.stderr

    (shop / "web.yaml").unlink()
    refused = run(shop, "git", "commit", "-am", "Remove it", check=False)
    assert (refused.code, "kustomization.yaml:1" in refused.stderr) == (1, True), refused.stderr


def test_uvx_runs_the_command(project: Path, shop: Path) -> None:
    command = [
        program("uvx"),
        "--from",
        f"git+{project.as_uri()}@main",
        "k8sha",
        "lint",
        ".",
        "--fail-on",
        "broken",
    ]
    run(shop, *command)
    (shop / "web.yaml").write_text(WEB.replace("replicas: 3\n", "replicas: three\n"))
    refused = run(shop, *command, check=False)
    assert (refused.code, "web.yaml:" in refused.stdout) == (1, True), refused.stderr


def test_pipx_installs_the_command(project: Path, shop: Path) -> None:
    run(
        shop, program("pipx"), "install", "--python", sys.executable, f"git+{project.as_uri()}@main"
    )
    command = [shop.parent / "pipx_bin_dir" / "k8sha", "lint", ".", "--fail-on", "broken"]
    run(shop, *command)
    (shop / "web.yaml").write_text(WEB.replace("replicas: 3\n", "replicas: three\n"))
    assert run(shop, *command, check=False).code == 1
