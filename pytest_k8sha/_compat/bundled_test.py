"""Adds a bundled check to a test file by its id, as the suites of earlier releases did."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pkgutil import resolve_name
from typing import Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.check_index import function_of


def bundled_test(check_id: str) -> Callable[..., Any]:
    """Adds a bundled check to the calling test file: ``test_name = bundled_test("TEN-ACC-001")``."""
    function = function_of(check_id)
    if not function:
        raise UsageError("unknown check", value=check_id, remedy="`k8sha catalog` lists them")

    test: Callable[..., Any] = include(resolve_name(function))
    test.__module__ = sys._getframe(1).f_globals["__name__"]  # noqa: SLF001 - documented, despite its name
    return test
