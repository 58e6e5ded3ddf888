"""No installation needs a compiler: the releases that an installer picks have a wheel for each supported platform.

One universal resolution against the package index gives the releases, their markers and their wheels.
"""

import os
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

import pytest
from packaging import tags
from packaging.markers import Marker
from packaging.utils import parse_wheel_filename

from pytest_k8sha.core.runtime import processes
from tests.third_party import program

ROOT = Path(__file__).parents[3]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
PYTHONS = [
    entry.rpartition(" ")[2] for entry in PROJECT["classifiers"] if ":: Python :: 3." in entry
]


@dataclass(frozen=True)
class Platform:
    system: str
    machine: str
    libc: str = ""

    def __str__(self):
        return "-".join(filter(None, [self.system, self.machine, self.libc]))

    def wheel_tags(self, python):
        if self.system == "Darwin":
            platforms = list(tags.mac_platforms((14, 0), self.machine))
        elif self.libc == "musl":
            platforms = [f"musllinux_1_{minor}_{self.machine}" for minor in (1, 2)]
        else:
            versions = [
                "manylinux1",
                "manylinux2010",
                "manylinux2014",
                *(f"manylinux_2_{n}" for n in range(5, 29)),
            ]
            platforms = [f"{version}_{self.machine}" for version in versions]

        version = tuple(int(part) for part in python.split("."))
        interpreter = "cp" + python.replace(".", "")
        native = tags.cpython_tags(version, [interpreter], platforms)
        portable = tags.compatible_tags(version, interpreter, platforms)
        return {*native, *portable}

    def marker_values(self, python):
        return {
            "sys_platform": self.system.lower(),
            "platform_system": self.system,
            "platform_machine": self.machine,
            "python_version": python,
            "python_full_version": f"{python}.0",
        }


PLATFORMS = [
    Platform("Linux", "x86_64", "glibc"),
    Platform("Linux", "aarch64", "glibc"),
    Platform("Linux", "x86_64", "musl"),
    Platform("Linux", "aarch64", "musl"),
    Platform("Darwin", "x86_64"),
    Platform("Darwin", "arm64"),
]


def resolve(folder, requirements):
    """Returns the packages of a lock file with the newest releases, whether or not they have wheels."""
    (folder / "requirements.in").write_text("\n".join(requirements))
    command = [
        program("uv"),
        "pip",
        "compile",
        "--quiet",
        "--universal",
        "requirements.in",
        "-o",
        "pylock.toml",
    ]
    command += ["--python", sys.executable, "--python-version", PYTHONS[0]]
    processes.run(
        command, cwd=folder, env={**os.environ, "UV_PYTHON_DOWNLOADS": "never"}, timeout=600
    )

    return tomllib.loads((folder / "pylock.toml").read_text())["packages"]


def without_wheel(packages, platform, python):
    """Returns the names of the packages that pip would build from source."""
    supported = platform.wheel_tags(python)
    names = set()

    for package in packages:
        if "marker" in package and not Marker(package["marker"]).evaluate(
            platform.marker_values(python)
        ):
            continue

        files = [
            wheel.get("name") or wheel["url"].rpartition("/")[2]
            for wheel in package.get("wheels", [])
        ]
        if not any(parse_wheel_filename(file)[3] & supported for file in files):
            names.add(package["name"])

    return names


def requirements_with(*extras):
    optional = PROJECT["optional-dependencies"]
    return PROJECT["dependencies"] + [
        requirement for extra in extras for requirement in optional[extra]
    ]


@pytest.fixture(scope="module")
def for_users(tmp_path_factory):
    """All extras but two: `scripts` is the package without a wheel, and pymongo builds without a compiler."""
    extras = PROJECT["optional-dependencies"].keys() - {"test", "dev", "scripts", "mongodb"}
    return resolve(tmp_path_factory.mktemp("users"), requirements_with(*extras))


@pytest.fixture(scope="module")
def for_tests(tmp_path_factory):
    return resolve(tmp_path_factory.mktemp("tests"), requirements_with("test"))


@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", PLATFORMS, ids=str)
def test_each_dependency_has_a_wheel(for_users, platform, python):
    assert without_wheel(for_users, platform, python) == set()


@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", PLATFORMS, ids=str)
def test_the_quick_lanes_need_only_wheels(for_tests, platform, python):
    """On musl, ci/test leaves out three tools if they have no wheel. grimp is a part of import-linter."""
    optional = {"pymongo", "tree-sitter", "grimp"} if platform.libc == "musl" else set()

    assert without_wheel(for_tests, platform, python) <= optional


def test_a_missing_wheel_is_found(tmp_path):
    """Without its marker, this release would need a C compiler on Alpine Linux on arm64."""
    packages = resolve(tmp_path, ["tree-sitter==0.25.2"])

    assert without_wheel(packages, Platform("Linux", "aarch64", "musl"), "3.14") == {"tree-sitter"}
    assert without_wheel(packages, Platform("Linux", "aarch64", "glibc"), "3.14") == set()
