"""CRDs, examples and programs of other projects. They are not part of this repository."""

from __future__ import annotations

import os
import shutil
import tomllib
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.runtime import garbage_collection

SOURCES = tomllib.loads((Path(__file__).parents[1] / "ci/test-data.toml").read_text("utf-8"))[
    "source"
]
NOT_PUBLISHED = ("../handbook", "dumps/", "clusters/")
"""What has no public source that ci/test-data could download."""


def is_downloaded(name: str) -> bool:
    """Whether ci/test-data provides a file or folder."""
    return any(Path(source["target"]).is_relative_to(name) for source in SOURCES)


def data(name: str) -> Path:
    """A file or folder such as ``crds/keda.yaml`` in ``K8SHA_TEST_DATA``. Skips the test if it is missing."""
    assert is_downloaded(name) or name.startswith(NOT_PUBLISHED), f"add {name} to ci/test-data.toml"
    folder = os.environ.get("K8SHA_TEST_DATA")
    if not folder or not (Path(folder) / name).exists():
        pytest.skip(
            f"not run: K8SHA_TEST_DATA does not name a folder that has {name}"
            + ("; run ci/test-data" * is_downloaded(name))
        )
    return Path(folder) / name


@cache
@garbage_collection.paused()
def documents(file: Path) -> list[Any]:
    """The documents of a large YAML file, such as one with CRDs. The tests share them, and must not change them."""
    return [document for document in yaml.load_all(file.read_text(), yaml.CSafeLoader) if document]


def program(name: str) -> Path:
    """A program on PATH. Skips the test if it is missing."""
    found = shutil.which(name)
    if not found:
        pytest.skip(f"not run: {name} is not on PATH")
    return Path(found)
