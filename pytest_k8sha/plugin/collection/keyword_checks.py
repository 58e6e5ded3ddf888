"""Finds misspelt words in ``-k``. pytest accepts any word, so the run would pass without the checks that it means."""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches

import pytest

from pytest_k8sha.core.catalogue.system_checks import built_in_nodes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.plugin.collection.marker_checks import warn
from pytest_k8sha.plugin.item_state import case_of

# Matches "TEN-NTE", "TNE-NET-001" and "ten-nte", but not the name of a cluster, such as "dev-east".
_LIKE_AN_ID = re.compile(r"(?:[A-Z]{3}-[A-Z]+|(?i:(?:TEN|AVL|FLT|RST)-[A-Z]+))(?:-\d+)?")
_PART = re.compile(r"[()]|[^\s()]+")
_SYNTAX = {"and", "or", "not", "(", ")"}


def check_keywords(expression: str, items: list[pytest.Item]) -> None:
    """Reports each word that matches no check or test, if the run has checks.

    A misspelt check id or word of a check's name raises ``pytest.UsageError``. Any other word gives a warning, because
    it may name a test or cluster of another run.
    """
    checks = {case.spec.id: case.item for case in map(case_of, items) if case and case.spec}
    if not checks:
        return

    # One expression can serve several commands, so it may name checks that this run has not collected.
    suites = bundled("suites")
    nodes = built_in_nodes([suites])
    check_ids = {*checks, *nodes}
    check_names = {node.removeprefix(str(suites)) for node in nodes.values()}
    names = {name for item in items for name in (*item.keywords, *item.listextrakeywords())}
    known = "\n".join({*check_ids, *check_names, *names}).lower()

    errors = []
    for word, is_negated in _words(expression):
        if word.lower() in known:
            continue

        problem = f"-k: no check id or test name contains {word!r}"
        if _LIKE_AN_ID.fullmatch(word):
            errors.append(_error(problem, _similar_ids(word, check_ids)))
        elif is_negated:
            continue  # it deselects nothing, so no check is missing
        elif similar := _similar_words(word, check_names):
            errors.append(_error(problem, similar))
        else:
            warn(next(iter(checks.values())), f"{problem}, so that word selects nothing")

    if errors:
        raise pytest.UsageError("\n".join(errors))


def _words(expression: str) -> Iterator[tuple[str, bool]]:
    """Yields each word of an expression, and whether it is negated."""
    groups = [False]  # whether each open parenthesis is negated
    is_negated = False
    for part in _PART.findall(expression):
        if part not in _SYNTAX:
            yield part, is_negated

        if part == "not":
            is_negated = not is_negated
            continue

        if part == "(":
            groups.append(is_negated)
        elif part == ")" and len(groups) > 1:
            groups.pop()
        is_negated = groups[-1]


def _similar_ids(word: str, check_ids: set[str]) -> list[str]:
    groups = {check_id.rpartition("-")[0] for check_id in check_ids}
    return get_close_matches(word.upper(), sorted(check_ids | groups))


def _similar_words(word: str, check_names: set[str]) -> list[str]:
    words = {part for name in check_names for part in re.findall("[a-z]{5,}", name)}
    return get_close_matches(word.lower(), sorted(words), cutoff=0.85)


def _error(problem: str, similar: list[str]) -> str:
    suggestion = f"; similar: {', '.join(similar)}" if similar else ""
    remedy = "correct or remove the word; `k8sha catalog` lists the ids"
    return f"{problem}{suggestion}; remedy: {remedy}"
