"""The public surface is what it is meant to be, and importing it is cheap."""

from __future__ import annotations

import ast
import inspect
import re

import pytest

import pytest_k8sha
from pytest_k8sha import extension
from pytest_k8sha.plugin import fixtures

PUBLIC = [
    "AccessResult",
    "ApiError",
    "Applier",
    "Cause",
    "Chaos",
    "Cluster",
    "ConfigMapStore",
    "Diagnostics",
    "DrillEnvironment",
    "ExecResult",
    "Experiment",
    "FederationEngine",
    "FederationPlan",
    "Finding",
    "Fleet",
    "Guest",
    "Helm",
    "Impact",
    "Inconclusive",
    "Interval",
    "Judge",
    "K8shaError",
    "Ledger",
    "LedgerWriter",
    "NamespaceBackup",
    "NotEvaluated",
    "ObjectRef",
    "Options",
    "Overview",
    "Persona",
    "Probe",
    "ReachResult",
    "Release",
    "ReleaseFailed",
    "RequestFailed",
    "Response",
    "RestorePlan",
    "RootCause",
    "Run",
    "Severity",
    "Target",
    "Tenant",
    "TrafficStats",
    "Verdict",
    "Writes",
    "apiread",
    "apiwrite",
    "availability",
    "chaos_mesh",
    "check",
    "engine_for",
    "expect_denied",
    "experiment_spec",
    "inside",
    "nonce",
]


def test_public_names_are_locked() -> None:
    """A name is added to or taken from the public surface on purpose only: by changing this list as well."""
    assert pytest_k8sha.__all__ == PUBLIC


def test_every_public_name_resolves() -> None:
    """Each public name can be had from the package and is documented."""
    for name in PUBLIC:
        assert getattr(pytest_k8sha, name).__doc__, name
    assert set(PUBLIC) < set(dir(pytest_k8sha))


def _types_that_are_not_exported(annotation: str) -> set[str]:
    standard = {"AbstractContextManager", "Any", "Callable", "Iterator", "None", "Path"}
    return set(re.findall(r"\b[A-Z]\w+", annotation)) - standard - set(pytest_k8sha.__all__)


@pytest.mark.parametrize(
    "fixture",
    [
        node
        for node in ast.parse(inspect.getsource(fixtures)).body
        if isinstance(node, ast.FunctionDef) and not node.name.startswith("_")
    ],
    ids=lambda node: node.name,
)
def test_the_type_of_each_fixture_can_be_imported(fixture: ast.FunctionDef) -> None:
    assert not _types_that_are_not_exported(ast.unparse(fixture.returns))


@pytest.mark.parametrize("method", ["backup", "execute", "request", "traffic", "writes"])
def test_the_type_of_a_result_can_be_imported(method: str) -> None:
    annotation = inspect.signature(getattr(pytest_k8sha.Cluster, method)).return_annotation
    assert not _types_that_are_not_exported(annotation)


def test_a_name_that_only_annotations_use_is_not_exported() -> None:
    assert "LedgerStore" in inspect.getsource(extension)
    assert not hasattr(extension, "LedgerStore")


def test_a_name_can_be_exported_under_another_one() -> None:
    assert extension.begin_fault.__name__ == "begin"
