"""The folders of a repository that are searched for manifests and charts."""

from __future__ import annotations

SKIPPED = {
    "node_modules",
    "vendor",
    "venv",
    "build",
    "dist",
    "test",
    "tests",
    "testdata",
    "fixtures",
    "examples",
}
"""Folders whose manifests do not deploy the repository. Folders whose names begin with a dot are skipped too."""


def is_searched(folder_name: str) -> bool:
    return folder_name not in SKIPPED and not folder_name.startswith(".")
