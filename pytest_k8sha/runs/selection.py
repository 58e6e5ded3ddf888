"""Resolves suite names, check ids and paths to what pytest runs."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.registry import has_third_party_systems
from pytest_k8sha.core.settings import bundled


@dataclass
class Selection:
    """The folders, files or node ids that pytest runs. ``bundled`` means that all of them ship with the package."""

    paths: list[str] = field(default_factory=list)
    bundled: bool = True
    skipped: list[str] = field(default_factory=list)
    """Node ids with absolute paths."""

    @property
    def built_in(self) -> bool:
        """Whether the run has no check of a user or of a third-party system."""
        return self.bundled and not has_third_party_systems()

    @property
    def root(self) -> Path:
        """The folder that node ids are relative to."""
        return bundled("suites").parent if self.bundled else Path.cwd()


_GROUP = re.compile("[A-Z]{3}-[A-Z]{3}")
"""All checks whose id starts like this, such as ``AVL-DBS``."""


def select(
    arguments: Iterable[str],
    *,
    suites: Iterable[str] = (),
    checks: Iterable[str] = (),
    skip: Iterable[str] = (),
) -> Selection:
    """Resolves suite names, check ids and paths. Without any, selects every bundled suite.

    Check ids are looked up in the given suites and paths, or in every bundled suite. Raises `UsageError` with the
    closest valid name.
    """
    from pytest_k8sha.core.catalogue.declaration import ID_PATTERN

    suite_paths = {
        path.name: path
        for path in sorted(bundled("suites").iterdir())
        if any(path.glob("test_*.py"))
    }
    selection = Selection()
    ids = list(checks)
    for name in suites:
        if name not in suite_paths:
            raise UsageError("unknown suite", value=name, allowed=suite_paths)
        selection.paths.append(str(suite_paths[name]))

    for argument in arguments:
        if argument in suite_paths:
            selection.paths.append(str(suite_paths[argument]))
        elif ID_PATTERN.fullmatch(argument) or _GROUP.fullmatch(argument):
            ids.append(argument)
        elif Path(argument.partition("::")[0]).exists():
            selection.paths.append(argument)
            selection.bundled = False
        else:
            raise UsageError(
                "not a suite, a check id or a path", value=argument, allowed=suite_paths
            )

    selection.paths = list(dict.fromkeys(selection.paths)) or [
        str(path) for path in suite_paths.values()
    ]
    if not selection.paths:
        remedy = "reinstall it from its source folder or wheel"
        raise EnvironmentFailure("this installation has no bundled suites", remedy=remedy)

    skip = list(skip)
    if skip:  # only then, because this imports the user's test files
        selection.skipped = _nodes(skip, selection)
    if ids:
        selection.paths = _nodes(ids, selection)
    return selection


def _nodes(ids: Iterable[str], selection: Selection) -> list[str]:
    """Returns the node ids of the checks and groups. Raises `UsageError` for an id that is in none of the paths."""
    from pytest_k8sha.core.catalogue.declaration import Catalogue
    from pytest_k8sha.core.catalogue.system_checks import bundled_nodes

    paths = [Path(path.partition("::")[0]) for path in selection.paths]
    nodes = bundled_nodes(paths) if selection.bundled else Catalogue.of(paths).nodes

    checks = []
    for reference in ids:
        group = [check for check in nodes if check.rpartition("-")[0] == reference]
        if group:
            checks += group
        elif reference in nodes:
            checks.append(reference)
        else:
            raise UsageError(
                "unknown check", value=reference, allowed=nodes, remedy="`k8sha catalog` lists them"
            )

    return [nodes[check] for check in dict.fromkeys(checks)]
