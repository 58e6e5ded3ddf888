"""Decides which files of the bundled suites pytest collects, and in which order they run."""

from __future__ import annotations

import re
from itertools import groupby
from pathlib import Path

import pytest

from pytest_k8sha.core.catalogue.declaration import run_order
from pytest_k8sha.core.catalogue.system_checks import built_in_nodes
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.plugin.collection.bundled_suites import suite_of

# Matches "TEN-ACC-001" and "TEN-ACC".
_ID_OR_GROUP = re.compile(r"(?:TEN|AVL|FLT|RST)-[A-Z]{3}(?:-\d{3})?", re.IGNORECASE)


class UnselectedFiles:
    """Ignores each file whose checks are all deselected, because collecting a file imports its checks."""

    def __init__(self, config: pytest.Config) -> None:
        try:
            self._files = _unselected_files(config)
        except EnvironmentFailure as error:  # the index of a checkout is out of date
            raise pytest.UsageError(str(error)) from None

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        return True if collection_path in self._files else None


def _unselected_files(config: pytest.Config) -> set[Path]:
    ids = _required_ids(config.option.keyword)
    prefixes = tuple(f"{config.rootpath}/{prefix}" for prefix in config.option.deselect or ())

    files = set()
    selected = set()
    for check_id, node in built_in_nodes([bundled("suites")]).items():
        file = node.rpartition("::")[0]
        files.add(file)

        can_match = not ids or check_id.startswith(ids)
        if can_match and not f"{node}[".startswith(prefixes):
            selected.add(file)

    return {Path(file) for file in files - selected}


def _required_ids(expression: str) -> tuple[str, ...]:
    """Returns check ids or groups, of which a test needs one to match a ``-k`` expression. Empty if unknown.

    It understands ``ID``, ``ID and …`` and alternatives of these. Any other word can match a marker or a cluster, which
    the index does not know.
    """
    if "(" in expression:
        return ()

    ids = []
    for alternative in re.split(r"\s+or\s+", expression.strip()):
        first = re.split(r"\s+and\s+", alternative)[0]
        if not _ID_OR_GROUP.fullmatch(first):
            return ()
        ids.append(first.upper())
    return tuple(ids)


class FileOrder:
    """Sorts the files of a suite by `run_order`, before pytest groups the tests by cluster."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, session: pytest.Session, items: list[pytest.Item]
    ) -> None:
        # Files and tests that are arguments keep the order of the command line.
        files = {item.path for item in items}
        suites = {file: suite_of(file) for file in files if not session.isinitpath(file)}

        ordered: list[pytest.Item] = []
        for suite, tests in groupby(items, key=lambda item: suites.get(item.path)):
            if suite:
                ordered += sorted(tests, key=lambda item: run_order(item.path))
            else:
                ordered += tests
        items[:] = ordered
