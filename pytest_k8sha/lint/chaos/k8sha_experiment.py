"""Rules for ``kind: K8shaExperiment``, and for the annotations that give an engine manifest the same settings."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.terms import (
    ACCEPT,
    GROUP,
    PREFIX,
    unknown_annotations,
    validation_message,
)
from pytest_k8sha.lint.engine.finding import FieldPath, Report, Rule

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

NOTHING = Rule(
    "CHL-005",
    "note",
    "A file without an experiment",
    "Nothing in the file was checked, so the absence of findings proves nothing.",
    "leave the file out",
)
SAME = Rule(
    "CHL-020",
    "error",
    "Two objects with the same kind, namespace and name",
    "The second object updates the first. The spec of an experiment is immutable, so the update is rejected.",
    "give each object its own name",
)
WRONG = Rule(
    "CHL-030",
    "error",
    "An invalid K8shaExperiment",
    "`k8sha chaos run` and the fixture `chaos` reject the file before they contact a cluster.",
    "see docs/fault-injection.md and `k8sha schema experiment`",
)

TERM = Rule(
    "CHL-703",
    "error",
    "An invalid k8sha.dev annotation",
    "The k8sha.dev/… annotations control how an experiment runs, such as its blast radius and hold time. A misspelled "
    "limit would not be enforced.",
    "see docs/chaos-mesh.md for the supported annotations",
)


def is_own(root: Node) -> bool:
    """Whether an object has the API group or the kind of K8shaExperiment. A mistake in the other is then reported."""
    group = (root.text("apiVersion") or "").partition("/")[0]
    return group == GROUP or root.text("kind") == "K8shaExperiment"


def check(report: Report, root: Node) -> Node | None:
    """Validates a K8shaExperiment. Returns the engine manifest in it, if it has one."""
    # Imported late: pydantic is slow to load, and most files do not need it.
    from pytest_k8sha.core.yaml_io.models import validate
    from pytest_k8sha.experiments.faults.manifests import checked
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

    try:
        _, errors = validate(
            lambda: checked(ExperimentSpec.model_validate(root.plain())),
            describe=validation_message,
        )
    except UsageError as error:
        report.add(WRONG, root.get("spec", "manifest") or root, str(error), key=True)
    else:
        for field, message in errors:
            report.add(WRONG, FieldPath({}, field).find(root), message, key=True)

    return root.get("spec", "manifest", "object")


def terms(report: Report, root: Node) -> None:
    """Validates the ``k8sha.dev/`` annotations of an engine manifest."""
    annotations = root.get("metadata", "annotations")
    if annotations is None or not any(name.startswith(PREFIX) for name in annotations.entries):
        return

    names = annotations.entries
    unknown = unknown_annotations(names)
    if unknown:
        for name, reason in unknown.items():
            report.add(TERM, names[name], reason, key=True)
        return

    from pytest_k8sha.core.yaml_io.models import validate  # imported late, as above
    from pytest_k8sha.experiments.faults.manifests import spec_from_manifest

    try:
        _, errors = validate(lambda: spec_from_manifest(root.plain()), describe=validation_message)
    except UsageError as error:
        report.add(TERM, annotations, str(error), key=True)
    else:
        for field, message in errors:
            # Report the error at the annotation that its field path names, or else at all annotations.
            node = next(
                (names[PREFIX + str(n)] for n in field if PREFIX + str(n) in names), annotations
            )
            report.add(TERM, node, message, key=True)


def accepts(root: Node) -> Collection[str]:
    """Returns the preflight risks that an experiment accepts, in its spec or in a manifest's annotation."""
    if is_own(root):
        node = root.get("spec", "accept")
        return node.texts if node is not None else ()
    return re.findall(r"[a-z]+", root.text("metadata", "annotations", ACCEPT) or "")
