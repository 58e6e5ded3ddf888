"""A system adds a chaos engine, its manifest format and its lint rules without a change to the core."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core import registry
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.engine import ManifestEngine
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.spec import ManifestFormat
from pytest_k8sha.lint import reference
from pytest_k8sha.lint.chaos.linter import ManifestLinter
from pytest_k8sha.lint.engine.finding import Report, Rule

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.yaml_io.tree import Node

NO_DURATION = Rule(
    "EXA-001", "error", "A fault without a duration", "It never ends.", "set spec.duration"
)
MANIFEST = "apiVersion: example.com/v1\nkind: Fault\nmetadata: {name: cut}\n"
ENGINE: Any = object()
CLUSTER: Any = object()


def check(report: Report, root: Node, *_: object) -> tuple[str, str, str] | None:
    if root.text("apiVersion") != "example.com/v1":
        return None
    if not root.text("spec", "duration"):
        report.add(NO_DURATION, root, "it has no duration")
    return "Fault", "", root.text("metadata", "name") or ""


@pytest.fixture(autouse=True)
def example_system(monkeypatch: pytest.MonkeyPatch) -> None:
    linter = ManifestLinter("example.com", [NO_DURATION], check)
    added: dict[str, list[Any]] = {
        "ManifestEngine": [ManifestEngine("example.com", lambda _: ENGINE)],
        "ManifestEngine.manifest_format": [ManifestFormat("Example", "example.com/v1")],
        "ManifestLinter": [linter],
        "ManifestLinter.errors": [linter.errors],
    }
    load, system = registry._load, registry.System("Example", "example")
    items = {name: [(system, item) for item in listed] for name, listed in added.items()}
    monkeypatch.setattr(registry, "_load", lambda point: [*load(point), *items.get(point.name, [])])


def test_its_manifest_is_loaded_and_gets_its_engine(tmp_path: Path) -> None:
    """The hold time defaults to the manifest's duration."""
    path = tmp_path / "cut.yaml"
    path.write_text(MANIFEST + "spec: {duration: 20s}\n")
    [experiment] = files.load([path])
    assert experiment.spec.hold == 20
    assert engine_for(CLUSTER, experiment) is ENGINE


def test_its_rules_reject_a_file_and_are_documented(tmp_path: Path) -> None:
    """A lint error stops the file before it reaches a cluster."""
    path = tmp_path / "cut.yaml"
    path.write_text(MANIFEST)
    with pytest.raises(FileProblems, match="EXA-001"):
        files.load([path])
    assert "### EXA-001" in reference.chaos_markdown()
