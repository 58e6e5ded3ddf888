"""The built-in systems use the public API where it has what they need."""

from __future__ import annotations

import re

from tests.unit.test_architecture import PACKAGE

LIMIT = 795
"""The statements with which systems import internal modules. Lower it when the number falls, and never raise it."""


def test_systems_import_no_more_internal_modules() -> None:
    """Import the name from `pytest_k8sha.extension`. If many systems need it, export it there."""
    internal = re.compile(r"^ *from pytest_k8sha\.(?!systems\b|extension\b)\S+ import ", re.MULTILINE)
    assert sum(len(internal.findall(path.read_text())) for path in (PACKAGE / "systems").rglob("*.py")) <= LIMIT
