"""The ``k8sha.dev/…`` annotations, which hold the experiment settings of an engine manifest."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pytest_k8sha.core.text import nearest

GROUP = "k8sha.dev"
PREFIX = f"{GROUP}/"
ACCEPT = f"{PREFIX}accept"

TOUCHED = f"{PREFIX}touched"
"""Written by k8sha itself during recovery, so ``kubectl get -o yaml`` can copy it into a file."""

TERMS = ("hold", "blastRadius", "seed", "accept", "proveWithin", "recoverWithin", "measure")
"""The supported annotations. Each value is YAML, and means the same as that field of a K8shaExperiment."""

ANY_NAMESPACE = "my-namespace"
"""Stands for ``${namespace}`` before a test fills it in. It has the same length, so findings keep their columns."""


def unknown_annotations(annotations: Iterable[object]) -> dict[str, str]:
    """Returns an error message for each ``k8sha.dev/`` annotation that is not supported, by annotation name."""
    problems = {}
    for name in map(str, annotations):
        term = name.removeprefix(PREFIX)
        if name.startswith(PREFIX) and term not in TERMS and name != TOUCHED:
            suggestion = nearest(term, TERMS)
            hint = f"did you mean {PREFIX}{suggestion}? " if suggestion else ""
            problems[name] = f"unknown annotation; {hint}allowed: {', '.join(TERMS)}"
    return problems


def validation_message(mistake: Any) -> str:
    """Returns the message for one of pydantic's errors."""
    if mistake["type"] == "extra_forbidden":
        return "unknown field"
    return str(mistake["msg"]).removeprefix("Value error, ")
