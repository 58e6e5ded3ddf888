"""Applies ``-k``, ``--deselect``, ``--ignore`` and ``--ignore-glob`` to the earlier node ids of the bundled checks too.

pytest is silent about an exclusion that matches nothing, so it would run a check that the user has excluded.
"""

from __future__ import annotations

from fnmatch import fnmatch
from pathlib import Path

import pytest

from pytest_k8sha.core import renamed_tests
from pytest_k8sha.plugin.item_state import case_of


class EarlierNodeIds:
    """Adds keywords to the renamed checks and removes the excluded ones, before pytest deselects any."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        option = config.option
        if not (option.keyword or option.deselect or option.ignore or option.ignore_glob):
            return

        excluded = []
        for item in items:
            case = case_of(item)
            if not (case and case.spec and case.is_bundled):
                continue

            node_id = renamed_tests.earlier_node_id(case.spec.id, item.nodeid)
            path = renamed_tests.earlier_path(item.path)
            if node_id == item.nodeid and path == item.path:
                continue

            item.extra_keyword_matches.update([path.name, node_id.partition("::")[2]])
            if _is_deselected(config, node_id, path) or _is_ignored(item, path):
                excluded.append(item)

        if excluded:
            config.hook.pytest_deselected(items=excluded)
            items[:] = [item for item in items if item not in excluded]


def _is_deselected(config: pytest.Config, node_id: str, path: Path) -> bool:
    """Returns whether a prefix of ``--deselect`` matches an earlier node id, whose file was at ``path``."""
    test = node_id.partition("::")[2]
    for prefix in config.option.deselect or ():
        # A prefix that ends with a bracket also applies to a test without parameters.
        if f"{node_id}[".startswith(prefix):
            return True

        # pytest derives its rootdir from the arguments that exist, so a moved file can change how node ids start.
        file, _, name = prefix.partition("::")
        is_specific = bool(name) or "suites/" in file
        if is_specific and path.as_posix().endswith(f"/{file}") and f"{test}[".startswith(name):
            return True
    return False


def _is_ignored(item: pytest.Item, path: Path) -> bool:
    """Returns whether pytest would have ignored the file of a check at its earlier ``path``."""
    if item.session.isinitpath(item.path):  # pytest ignores no file that is an argument
        return False

    option = item.config.option
    start = item.config.invocation_params.dir
    for ignored in option.ignore or ():
        if Path(ignored).name == path.name and (start / ignored).resolve() == path.resolve():
            return True

    patterns = [str((start / pattern).resolve()) for pattern in option.ignore_glob or ()]
    return any(fnmatch(str(path.resolve()), pattern) for pattern in patterns)
