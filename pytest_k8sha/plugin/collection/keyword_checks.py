"""Finds misspelt check ids in ``-k``. pytest accepts any word, so the run would pass without those checks."""

from __future__ import annotations

import re
from difflib import get_close_matches

import pytest

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.plugin.item_state import case_of
from pytest_k8sha.rules.system_checks import built_in_nodes

# Matches "TEN-NTE", "TNE-NET-001" and "ten-nte", but not the name of a cluster, such as "dev-east".
_LIKE_AN_ID = re.compile(r"(?:[A-Z]{3}-[A-Z]+|(?i:(?:TEN|AVL|FLT|RST)-[A-Z]+))(?:-\d+)?")


def check_keywords(words: list[str], items: list[pytest.Item]) -> None:
    """Raises ``pytest.UsageError`` for each word that has the form of a check id, and matches no check or test."""
    cases = [case_of(item) for item in items]
    collected_ids = {case.spec.id for case in cases if case and case.spec}
    id_words = [word for word in words if _LIKE_AN_ID.fullmatch(word)]
    if not collected_ids or not id_words:
        return

    # One expression can serve several commands, so it may name checks that this run has not collected.
    check_ids = {*collected_ids, *built_in_nodes([bundled("suites")])}
    names = {*check_ids, *(item.nodeid.upper() for item in items)}

    unknown = [word for word in id_words if not any(word.upper() in name for name in names)]
    if unknown:
        raise pytest.UsageError("\n".join(_message(word, check_ids) for word in unknown))


def _message(word: str, check_ids: set[str]) -> str:
    groups = {check_id.rpartition("-")[0] for check_id in check_ids}
    similar = get_close_matches(word.upper(), sorted(check_ids | groups))

    suggestion = f"; similar: {', '.join(similar)}" if similar else ""
    remedy = "correct or remove the word; `k8sha catalog` lists the ids"
    return f"-k: no check id or test name contains {word!r}{suggestion}; remedy: {remedy}"
