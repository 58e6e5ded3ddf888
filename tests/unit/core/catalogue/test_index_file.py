"""A checkout builds the index of its checks after an edit, and a wheel contains it."""

import os
import shutil
import sys
import tomllib
import zipfile
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from pytest_k8sha.core.catalogue import check_index, index_file
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.runtime import processes
from tests import example_system

ROOT = Path(__file__).parents[4]

FAKE_BUILDER = """
import json, pathlib, runpy
root = pathlib.Path(__file__).parent
with open(root / "runs", "a") as runs:
    runs.write("x")
print(json.dumps({"severity": runpy.run_path(root / "package/check.py")["SEVERITY"]}))
"""


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """A checkout with one declaration, whose builder counts its runs in the file ``runs``."""
    package = tmp_path / "package"
    package.mkdir()
    (package / "check.py").write_text("SEVERITY = 'low'")
    (tmp_path / "fake_builder.py").write_text(FAKE_BUILDER)
    (tmp_path / "runs").touch()

    monkeypatch.setattr(index_file, "BUILDER", "fake_builder")
    monkeypatch.setattr(index_file, "IN_WHEEL", package / "index.json")
    monkeypatch.setattr(index_file, "_PACKAGE", package)
    monkeypatch.setattr(index_file, "_CACHE", package / "__pycache__")
    return tmp_path


def run_command(checkout):
    """Reads the index as a new process would. Returns its severity, and how often the builder has run so far."""
    severity = index_file.read.__wrapped__()["severity"]
    return severity, len((checkout / "runs").read_text())


def test_the_index_is_built_once_after_each_edit(checkout):
    assert [run_command(checkout), run_command(checkout)] == [("low", 1), ("low", 1)]

    (checkout / "package/check.py").write_text("SEVERITY = 'high'")

    assert [run_command(checkout), run_command(checkout)] == [("high", 2), ("high", 2)]
    assert len(list(checkout.rglob("*.json"))) == 1


def test_a_broken_source_is_an_error_and_the_earlier_index_is_not_used(checkout):
    run_command(checkout)

    (checkout / "package/check.py").write_text("SEVERITY = (")
    for _ in range(2):
        with pytest.raises(EnvironmentFailure, match="SyntaxError"):
            run_command(checkout)

    (checkout / "package/check.py").write_text("SEVERITY = 'high'")
    assert run_command(checkout)[0] == "high"


def test_parallel_workers_build_the_index_once(checkout):
    with ThreadPoolExecutor(3) as workers:
        results = list(workers.map(run_command, [checkout] * 3))

    assert results == [("low", 1)] * 3


def test_a_checkout_that_cannot_keep_the_index_builds_it_each_time(checkout):
    (checkout / "package/__pycache__").touch()  # unlike permissions, this also stops root

    assert [run_command(checkout), run_command(checkout)] == [("low", 1), ("low", 2)]


def test_an_installed_wheel_builds_and_writes_nothing(checkout):
    (checkout / "package/index.json").write_text('{"severity": "high"}')

    assert run_command(checkout) == ("high", 0)
    assert not (checkout / "package/__pycache__").exists()


@pytest.mark.slow
def test_the_index_has_nothing_of_a_third_party_system(tmp_path, monkeypatch):
    without = index_file.build()

    with example_system.installed(tmp_path):
        monkeypatch.setenv("PYTHONPATH", os.pathsep.join(sys.path))
        is_same = index_file.build() == without

    assert is_same  # pytest would take minutes to show the difference of these texts


def with_dependencies(requirements):
    """Returns the names of some distributions, and of all that they always require."""
    names = set()
    for requirement in map(Requirement, requirements):
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""}):
            names.add(canonicalize_name(requirement.name))
            names |= with_dependencies(metadata.requires(requirement.name) or ())
    return names


@pytest.mark.slow
def test_the_build_of_a_wheel_installs_each_library_that_the_checks_import():
    """Otherwise `pip install` fails, while every checkout still works."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    hook = project["tool"]["hatch"]["build"]["targets"]["wheel"]["hooks"]["custom"]
    program = (
        "import runpy, sys; before = set(sys.modules); "
        f"runpy.run_module({index_file.BUILDER!r}, run_name='__main__'); "
        "print(*set(sys.modules) - before, file=sys.stderr)"
    )

    modules = processes.run([sys.executable, "-c", program], cwd=ROOT, timeout=300).stderr.split()

    owners = metadata.packages_distributions()
    imported = {canonicalize_name(name) for module in modules for name in owners.get(module, ())}
    assert "pydantic" in imported
    assert imported - {"pytest-k8sha"} <= with_dependencies(hook["dependencies"])


@pytest.mark.slow
def test_a_checkout_and_its_wheel_both_explain_an_edited_check(tmp_path):
    source = tmp_path / "source"
    for folder in ("pytest_k8sha", "suites", "fixtures", "templates", "ci"):
        shutil.copytree(ROOT / folder, source / folder, symlinks=True)
    for name in ("pyproject.toml", "README.md", "LICENSE", "action.yml"):
        shutil.copy(ROOT / name, source)

    module = check_index.function_of("AVL-API-001").partition(":")[0]
    file = source / f"{module.replace('.', '/')}.py"
    file.write_text(file.read_text().replace("Every API server", "Each edited server"))

    def python(folder, *arguments):
        env = {**os.environ, "PYTHONPATH": str(folder)}
        return processes.run([sys.executable, "-m", *arguments], cwd=folder, env=env, timeout=300)

    explain = ["pytest_k8sha.cli", "explain", "AVL-API-001"]
    assert "Each edited server" in python(source, *explain).stdout

    python(source, "hatchling", "build", "--target=wheel")
    [wheel] = source.glob("dist/*.whl")
    installed = tmp_path / "installed"
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(installed)
    (installed / f"{index_file.BUILDER.replace('.', '/')}.py").unlink()

    assert "Each edited server" in python(installed, *explain).stdout
