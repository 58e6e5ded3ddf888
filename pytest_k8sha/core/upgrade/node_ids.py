"""Translates the node ids that the bundled checks had in earlier releases into their current ones.

Stored drills and records contain node ids. If you rename a test of ``suites/`` or move its file, add a row to
``node_ids.json``. The tests of one file must move together.
"""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path
from typing import NamedTuple

from pytest_k8sha.core.settings import bundled


class NodeName(NamedTuple):
    """A node id without its parameters. ``file`` is relative to ``suites/``."""

    file: str
    test: str


class Rename(NamedTuple):
    """The two node ids of one check."""

    earlier: NodeName
    current: NodeName


@cache
def renames() -> dict[str, Rename]:
    """Returns the checks whose node id has changed, by check id."""
    table = json.loads(Path(__file__).with_suffix(".json").read_bytes())
    return {
        check_id: Rename(NodeName(*earlier.split("::")), NodeName(*current.split("::")))
        for check_id, (earlier, current) in table.items()
    }


@cache
def _moved_files() -> dict[str, str]:
    """Returns the current path of each moved test file, by its earlier one. Both are relative to ``suites/``."""
    return {
        earlier.file: current.file
        for earlier, current in renames().values()
        if earlier.file != current.file
    }


def _renamed_in(file: str) -> dict[str, str]:
    """Returns the current name of each renamed test of a current file, by its earlier name."""
    return {
        earlier.test: current.test
        for earlier, current in renames().values()
        if current.file == file and earlier.test != current.test
    }


def earlier_path(path: Path) -> Path:
    """Returns where a test file of the suites was before it moved. Any other path is returned as it is."""
    text = path.as_posix()
    for earlier, current in _moved_files().items():
        if text.endswith(f"/{current}"):
            return Path(text.removesuffix(current) + earlier)
    return path


def current_argument(argument: str, start: Path) -> str:
    """Returns the current form of ``FILE`` or ``FILE::TEST[PARAMETERS]``, whose path is relative to ``start``.

    An argument outside the bundled suites is returned as it is.
    """
    file, separator, test = argument.partition("::")
    path = (start / file).resolve()
    suites = bundled("suites")
    if not path.is_relative_to(suites):
        return argument

    relative = path.relative_to(suites).as_posix()
    if relative in _moved_files():
        relative = _moved_files()[relative]
        file = str(Path(file).parent / _within_suite(relative))

    name, bracket, parameters = test.partition("[")
    name = _renamed_in(relative).get(name, name)
    return f"{file}{separator}{name}{bracket}{parameters}"


def current_node_id(check_id: str, node_id: str) -> str:
    """Returns the node id that a recorded result would have today."""
    rename = renames().get(check_id)
    return _replace(node_id, rename.earlier, rename.current) if rename else node_id


def test_names(argument: str) -> list[str]:
    """Returns the test that ``FILE::TEST[PARAMETERS]`` names, and today's names of the checks that had that name."""
    name = argument.partition("::")[2].partition("[")[0]
    renamed = [current.test for earlier, current in renames().values() if earlier.test == name]
    return [name, *renamed]


def _replace(node_id: str, source: NodeName, target: NodeName) -> str:
    """Replaces the file and the test of a node id, if both are those of ``source``."""
    file, _, test = node_id.partition("::")
    name, bracket, parameters = test.partition("[")
    if name != source.test:
        return node_id

    # Outside pytest's rootdir, the path is relative to the argument. It can then lack its folders, or be empty.
    source_file = _within_suite(source.file)
    if file == source_file or f"/{file}".endswith(f"/{source.file}"):
        file = file.removesuffix(source_file) + _within_suite(target.file)
    elif file == Path(source.file).name:
        file = Path(target.file).name
    elif file:
        return node_id

    return f"{file}::{target.test}{bracket}{parameters}"


def _within_suite(file: str) -> str:
    return file.partition("/")[2]
