"""The public surface is what it is meant to be, and importing it is cheap."""

from __future__ import annotations

import ast
import inspect

import pytest

import pytest_k8sha
from pytest_k8sha import extension

PUBLIC = [
    "Cause",
    "Cluster",
    "Finding",
    "Fleet",
    "Helm",
    "Impact",
    "Inconclusive",
    "Judge",
    "K8shaError",
    "NotEvaluated",
    "ObjectRef",
    "Persona",
    "Release",
    "ReleaseFailed",
    "RequestFailed",
    "Response",
    "Severity",
    "Target",
    "Tenant",
    "Verdict",
    "apiread",
    "apiwrite",
    "availability",
    "check",
    "expect_denied",
    "inside",
    "nonce",
]


def test_public_names_are_locked() -> None:
    """A name is added to or taken from the public surface on purpose only: by changing this list as well."""
    assert pytest_k8sha.__all__ == PUBLIC
    assert sorted(pytest_k8sha._EXPORTS) == PUBLIC


def test_every_public_name_resolves() -> None:
    """Each public name can be had from the package and is documented."""
    for name in PUBLIC:
        assert getattr(pytest_k8sha, name).__doc__, name
    assert set(PUBLIC) < set(dir(pytest_k8sha))


def _exported_to_type_checkers(module):
    """Returns ``MODULE:NAME`` for each name that the module's ``if TYPE_CHECKING`` block exports."""
    statements = ast.parse(inspect.getsource(module)).body
    block = next(statement for statement in statements if isinstance(statement, ast.If))

    imported = {}
    exported = {}
    for statement in block.body:
        if isinstance(statement, ast.Assign):  # another name: begin_fault = begin
            exported[statement.targets[0].id] = imported[statement.value.id]
            continue

        source = statement.module.removeprefix("pytest_k8sha.")
        for alias in statement.names:
            imported[alias.name] = f"{source}:{alias.name}"
            if alias.asname:
                exported[alias.asname] = imported[alias.name]
    return exported


@pytest.mark.parametrize("module", [pytest_k8sha, extension])
def test_programs_get_the_names_that_type_checkers_see(module) -> None:
    """If you add or move an export, change both the block for type checkers and the table `_EXPORTS`."""
    assert _exported_to_type_checkers(module) == module._EXPORTS
