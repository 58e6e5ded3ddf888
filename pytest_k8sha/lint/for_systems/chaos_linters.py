"""The extension point through which a chaos engine adds rules to ``k8sha chaos lint``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report, Rule
    from pytest_k8sha.lint.engine.shapes import Bundle

Identity = tuple[str, str, str]
"""The kind, namespace and name of an object."""


@dataclass(frozen=True)
class ManifestLinter:
    """The rules of ``k8sha chaos lint`` for the manifests of one API group.

    ``check`` reads the YAML nodes of an object, and adds its findings to the report::

        ENDLESS = Rule("EXA-001", "error", "A fault without a duration", "It never ends.", "set spec.duration")

        def check(report, root, schemas, has_anchors):
            if root.text("apiVersion") != "chaos.example.com/v1":
                return None
            if not root.text("spec", "duration"):
                report.add(ENDLESS, root, "it has no duration")
            return "Fault", root.text("metadata", "namespace") or "", root.text("metadata", "name") or ""

        ManifestLinter("chaos.example.com", [ENDLESS], check)
    """

    group: str
    rules: Sequence[Rule]
    check: Callable[[Report, Node, Bundle | None, bool], Identity | None]
    """Lints one object and returns its identity, or None if the object belongs to another engine. The last two
    arguments are the schemas from ``--schemas``, and whether the document has YAML anchors."""
    load_schemas: Callable[[Path], Bundle] | None = None
    """Reads the CRDs in the ``--schemas`` folder. Raises `FileProblems` if there are none for this group."""
    sections: Mapping[str, str] = field(default_factory=dict)
    """Headings for the rule reference, by the first five characters of a rule id."""
    risk_rules: Mapping[str, Rule] = field(default_factory=dict)
    """The rule to suppress when an experiment accepts a preflight risk, by the name of the risk."""
    unique_name_rules: Mapping[str, Rule] = field(default_factory=dict)
    """For each kind whose names must be unique across namespaces, the rule that reports a duplicate."""
    note: str = ""
    """A sentence about this engine for the introduction of the rule reference."""


CHAOS_LINTERS: ExtensionPoint[ManifestLinter] = ExtensionPoint("ManifestLinter", ManifestLinter)


def load_schemas(folder: Path) -> Bundle:
    """Returns the schemas of the first engine that has CRDs in ``folder``. Raises `FileProblems` if none has."""
    problems: list[FileProblem] = []
    for linter in CHAOS_LINTERS:
        if linter.load_schemas is not None:
            try:
                return linter.load_schemas(folder)
            except FileProblems as error:
                problems += error.problems

    raise FileProblems(problems)
