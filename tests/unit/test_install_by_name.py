"""The project is not on PyPI, where anyone could take its name. So nothing installs it by name."""

from __future__ import annotations

import json
import re
from importlib import metadata
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.cli.project import init

ROOT = Path(__file__).parents[2]
PUBLISHED = (
    "pytest_k8sha",
    "suites",
    "docs",
    "templates",
    "examples",
    "fixtures",
    "ci",
    "action.yml",
    "README.md",
)
BY_NAME = re.compile(
    r"""\b(?:(?:pipx?|conda|tool) (?:install|inject|run)|(?:uv|poetry|pdm) add|uvx|--with|package:)"""
    r"""(?: +-[\w-]+)* +['"]?pytest[-_]k8sha\b|\bpytest-k8sha(?:\[[\w{]|[=>~]=)"""
)


@pytest.mark.parametrize(
    "text", ["pip install -U 'pytest-k8sha'", "pytest-k8sha[s3]", "pytest-k8sha==0.1.0"]
)
def test_the_pattern_matches(text: str) -> None:
    """The search below can fail."""
    assert BY_NAME.search(text)


def test_nothing_installs_the_project_by_name() -> None:
    """This covers messages, the manual, templates, the action, the chart and the Containerfile."""
    paths = [path for name in PUBLISHED for path in (ROOT / name, *(ROOT / name).rglob("*"))]
    files = [path for path in paths if path.is_file() and path.suffix not in {".pyc", ".svg"}]
    texts = {path: path.read_text(errors="replace") for path in files}
    assert not {
        str(path): BY_NAME.findall(text) for path, text in texts.items() if BY_NAME.search(text)
    }


GIT = {"vcs_info": {"vcs": "git", "commit_id": "abc"}}


@pytest.mark.parametrize(
    ("origin", "package"),
    [
        (None, ""),
        ({"url": "file:///home/me/k8sha", **GIT}, ""),
        ({"url": "file:///home/me/k8sha", "dir_info": {}}, ""),
        ({"url": "http://localhost:8000/k8sha.whl"}, ""),
        ({"url": "https://example.com/k8sha.whl"}, "https://example.com/k8sha.whl"),
        ({"url": "https://example.com/k8sha", **GIT}, "git+https://example.com/k8sha@abc"),
        (
            {"url": "ssh://example.com/all", "subdirectory": "k", **GIT},
            "git+ssh://example.com/all@abc#subdirectory=k",
        ),
    ],
)
def test_the_package_of_a_new_workflow(
    origin: Any, package: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`k8sha init` names only a source that a runner can reach, and never the bare name."""
    installed = SimpleNamespace(version="0.1.0", read_text=lambda _: origin and json.dumps(origin))
    monkeypatch.setattr(metadata, "distribution", lambda _: installed)
    assert init._installed() == package
