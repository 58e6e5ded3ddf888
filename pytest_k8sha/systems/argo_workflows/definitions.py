"""Reads the parts that all kinds of workflow definitions share."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import FieldPath

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def spec_of(obj: Object) -> tuple[Object, FieldPath]:
    if obj["kind"] == "CronWorkflow":
        return obj["spec"]["workflowSpec"], FieldPath(obj, ("spec", "workflowSpec"))
    return obj["spec"], FieldPath(obj, ("spec",))


def templates(obj: Object) -> list[tuple[Object, FieldPath]]:
    spec, at = spec_of(obj)
    return [(template, at / "templates" / index) for index, template in enumerate(spec.get("templates") or [])]


def calls(template: Object, at: FieldPath) -> Iterator[tuple[Object, FieldPath]]:
    """Yields the steps or tasks of a template."""
    for row, group in enumerate(template.get("steps") or []):
        yield from ((step, at / "steps" / row / index) for index, step in enumerate(group))
    for index, task in enumerate((template.get("dag") or {}).get("tasks") or []):
        yield task, at / "dag" / "tasks" / index


def parameters(parent: Object, key: str) -> dict[str, dict[str, Any]]:
    """Returns the parameters under ``inputs`` or ``arguments`` by name."""
    return {parameter["name"]: parameter for parameter in (parent.get(key) or {}).get("parameters") or []}


def target(reference: Object, namespace: str) -> tuple[str, str, str]:
    """Returns the kind, name and namespace of a ``templateRef`` or ``workflowTemplateRef``."""
    if reference.get("clusterScope"):
        return "ClusterWorkflowTemplate", reference["name"], ""
    return "WorkflowTemplate", reference["name"], namespace
