"""The files that both linters read and fix: finding them in folders, reading them, and writing them back."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from pytest_k8sha.core import limits, text_files, yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure, FileProblem, FileProblems

SUFFIXES = (*yaml_io.SUFFIXES, ".json")


@dataclass
class Listing:
    """The files of the input. ``skipped`` has the reason for each path that may hold manifests but is not read.
    ``problems`` are the paths that do not exist, and the folders that cannot be listed or have no manifest."""

    files: list[Path] = field(default_factory=list)
    skipped: dict[Path, str] = field(default_factory=dict)
    problems: list[FileProblem] = field(default_factory=list)


def listing(*paths: Path, also: Callable[[str], bool] = lambda _: False) -> Listing:
    """Replaces each folder with the YAML and JSON files below it, and those whose name ``also`` accepts."""
    result = Listing()
    for path in paths:
        if os.path.isdir(path):  # noqa: PTH112 - never raises
            result.files += _files_below(path, also, result)
        elif os.path.lexists(path):
            result.files.append(path)
        else:
            result.problems.append(FileProblem(str(path), 0, "", "does not exist"))

    result.files = list(dict.fromkeys(result.files))
    return result


def _files_below(folder: Path, also: Callable[[str], bool], result: Listing) -> list[Path]:
    """Returns the files of a folder, sorted by path. Adds what it leaves out to ``result``."""
    files = []
    problems = []

    def unlisted(error: OSError) -> None:
        problems.append(
            FileProblem(str(error.filename), 0, "", f"cannot be read: {error.strerror}")
        )

    root = folder.resolve()
    for parent, folders, names in os.walk(folder, onerror=unlisted):
        for name in sorted(folders):
            path = Path(parent, name)
            if name == "node_modules" or os.path.isfile(path / "pyvenv.cfg"):  # noqa: PTH113 - never raises
                result.skipped[path] = "installed packages"
            elif path.is_symlink() and not path.resolve().is_relative_to(root):
                result.skipped[path] = "symbolic link to a folder"
            if name == ".git" or path in result.skipped:
                folders.remove(name)

        for name in sorted(names):
            path = Path(parent, name)
            lower = name.lower()
            if lower.endswith(SUFFIXES) or also(name):
                if os.path.isfile(path):  # noqa: PTH113
                    files.append(path)
                else:
                    result.skipped[path] = "not a regular file"
            elif ".yaml." in lower or ".yml." in lower or lower.endswith((".jsonnet", ".cue")):
                result.skipped[path] = "not named *.yaml, *.yml or *.json"

    if not files and not problems:
        problems.append(FileProblem(str(folder), 0, "", "contains no *.yaml, *.yml or *.json file"))

    result.problems += problems
    return sorted(files)


def read(path: Path) -> str:
    """The text of a file in UTF-8 or UTF-16. Raises `FileProblems` with one problem."""
    try:
        return text_files.read(path)
    except MemoryError:
        problem = FileProblem(str(path), 0, "", limits.OUT_OF_MEMORY)

    raise FileProblems([problem])


def write(path: Path, text: str) -> None:
    """Replaces the text of a file, and keeps its encoding and byte order mark. Raises `EnvironmentFailure`."""
    try:
        path.write_bytes(text_files.encoded_like(text, limits.read_bytes(path)))
    except OSError as error:
        raise EnvironmentFailure(
            f"the file cannot be written: {error.strerror}", value=str(path)
        ) from error
