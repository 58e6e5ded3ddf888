"""Reads the parts that all kinds of workflow definitions share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import FieldPath
from pytest_k8sha.systems.argo_workflows import GROUP, KINDS

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object, Scope


def spec_of(obj: Object) -> tuple[Object, FieldPath]:
    """Returns the workflow spec of a definition, and its location. A CronWorkflow has it one level deeper."""
    if obj["kind"] == "CronWorkflow":
        return obj["spec"]["workflowSpec"], FieldPath(obj, ("spec", "workflowSpec"))
    return obj["spec"], FieldPath(obj, ("spec",))


def templates(obj: Object) -> list[tuple[Object, FieldPath]]:
    """Returns the templates of a definition, each with its location."""
    spec, at = spec_of(obj)
    return [
        (template, at / "templates" / index)
        for index, template in enumerate(spec.get("templates") or [])
    ]


def calls(template: Object, at: FieldPath) -> Iterator[tuple[Object, FieldPath]]:
    """Yields the steps or tasks of a template."""
    for row, group in enumerate(template.get("steps") or []):
        yield from ((step, at / "steps" / row / index) for index, step in enumerate(group))
    for index, task in enumerate((template.get("dag") or {}).get("tasks") or []):
        yield task, at / "dag" / "tasks" / index


def parameters(parent: Object, key: str) -> dict[str, dict[str, Any]]:
    """Returns the parameters under ``inputs`` or ``arguments`` by name."""
    return {
        parameter["name"]: parameter
        for parameter in (parent.get(key) or {}).get("parameters") or []
    }


def references(obj: Object) -> list[Object]:
    """Returns the ``workflowTemplateRef`` and each ``templateRef`` of a definition."""
    found = [spec_of(obj)[0].get("workflowTemplateRef")]
    for template, at in templates(obj):
        found += [call.get("templateRef") for call, _ in calls(template, at)]
    return [reference for reference in found if reference]


def target(reference: Object, namespace: str) -> tuple[str, str, str]:
    """Returns the kind, name and namespace of a ``templateRef`` or ``workflowTemplateRef``."""
    if reference.get("clusterScope"):
        return "ClusterWorkflowTemplate", reference["name"], ""
    return "WorkflowTemplate", reference["name"], namespace


def always_has(obj: Object, scope: Scope, has: Callable[[Object], object]) -> bool:
    """Whether each workflow that runs a definition has a setting. A template gets those of the workflows that call
    it; one that nothing in ``scope`` calls is submitted as it is."""
    pending = [obj]
    visited = {id(obj)}
    # The list grows during the loop, as the search goes up to the callers.
    for current in pending:
        if has(spec_of(current)[0]):
            continue

        callers = [
            other
            for kind in KINDS
            for other in scope.objects(GROUP, kind)
            if _calls(other, current)
        ]
        if not callers:
            return False

        pending += [caller for caller in callers if id(caller) not in visited]
        visited.update(map(id, callers))
    return True


def _calls(caller: Object, obj: Object) -> bool:
    """Returns whether another definition refers to ``obj``, as a whole or to one of its templates."""
    namespace = obj["metadata"].get("namespace", "")
    home = caller["metadata"].get("namespace", namespace)
    targets = (target(reference, home) for reference in references(caller))
    return caller is not obj and (obj["kind"], obj["metadata"].get("name"), namespace) in targets
