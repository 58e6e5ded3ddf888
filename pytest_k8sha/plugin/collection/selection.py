"""Lets ``-m`` select by suite, impact and severity, and ``-k`` by check id.

A test gets only the markers and keywords that these options name, because ``-k`` matches any part of them. Otherwise
``-k low``, meant for a test of workflows, would select every check of low severity.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.plugin.collection.bundled_suites import suite_of
from pytest_k8sha.plugin.collection.keyword_checks import check_keywords
from pytest_k8sha.plugin.item_state import case_of
from pytest_k8sha.plugin.options import SELECTION_MARKERS

if TYPE_CHECKING:
    from pytest_k8sha.plugin.item_state import Case

_WORD = re.compile(r"[^\s()]+")


class Selection:
    """Adds markers and keywords to the tests of this plugin, before pytest deselects any."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        markers = SELECTION_MARKERS.keys() & _WORD.findall(config.option.markexpr)
        keywords = _WORD.findall(config.option.keyword)
        id_parts = [word.upper() for word in keywords if "-" in word]
        if keywords:
            check_keywords(config.option.keyword, items)
        if not markers and not id_parts:
            return

        for item in items:
            case = case_of(item)
            if case is None:
                continue

            for marker in markers & _markers_of(case):
                item.add_marker(marker)
            if case.spec and any(part in case.spec.id for part in id_parts):
                item.extra_keyword_matches.add(case.spec.id)


def _markers_of(case: Case) -> set[str]:
    """Returns the suite, impact and severity of a test, as far as it has them."""
    if case.spec:
        return {case.spec.suite, str(case.spec.impact), str(case.spec.severity)}

    markers = set()
    if case.needs.impact:
        markers.add(str(case.needs.impact))

    # A scenario belongs to the suite of its folder.
    suite = suite_of(case.item.path)
    if suite:
        markers.add(suite)
    return markers
