"""Finds the references that make the workflow controller reject a workflow before its first step."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, Rule
from pytest_k8sha.systems.argo_workflows import GROUP, definitions

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

CANNOT_START = Rule(
    "LNT-100",
    "error",
    "A workflow that cannot start",
    "The API server accepts it, and the controller rejects it only when it is needed.",
    "define the template or parameter that it refers to",
)
# Such as "{{inputs.parameters.namespace}}". The groups are "inputs" and "namespace".
_PARAMETER = re.compile(r"\{\{\s*(inputs|workflow)\.parameters\.([\w-]+)\s*\}\}")


def broken_references(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds the templates, parameters and tasks that a workflow refers to and does not define.

    A template that is not in ``scope`` may exist elsewhere, and a name with ``{{`` is known only at run time.
    """
    spec, at = definitions.spec_of(obj)
    if "workflowTemplateRef" in spec:
        return

    is_template = obj["kind"].endswith("Template")
    templates = definitions.templates(obj)
    by_name = {template["name"]: template for template, _ in templates}
    if not is_template and not spec.get("entrypoint"):
        remedy = "name a template in entrypoint"
        yield CANNOT_START.failed("no-entrypoint", at, "it has no entrypoint", remedy)

    for key in ("entrypoint", "onExit"):
        if spec.get(key):  # a template gets its arguments when it is submitted
            arguments = None if is_template else definitions.parameters(spec, "arguments")
            yield from _call_mistakes(spec[key], by_name, arguments, at / key)

    for template, location in templates:
        defined = {"inputs": definitions.parameters(template, "inputs")}
        if not is_template:
            defined["workflow"] = definitions.parameters(spec, "arguments")

        calls = list(definitions.calls(template, location))
        # An inline template has inputs of its own.
        if not any("inline" in call for call, _ in calls):
            yield from _undefined_parameters(template, defined, location)

        for call, call_at in calls:
            yield from _step_mistakes(call, call_at, by_name, scope)
            tasks = {task["name"] for task, _ in calls}
            for name in set(call.get("dependencies") or []) - tasks:
                message = (
                    f"task {call['name']} depends on {name}, which is not a task of its template"
                )
                code = f"undefined-task:{name}"
                yield CANNOT_START.failed(code, call_at / "dependencies", message, "correct it")


def _undefined_parameters(
    template: Object, defined: dict[str, dict[str, Object]], at: FieldPath
) -> Iterator[Finding]:
    """Finds the parameters that a template uses, and that ``defined`` lacks for a source that it has."""
    used = _PARAMETER.findall(json.dumps(template, default=str))
    for source, name in dict.fromkeys(used):
        # Argo provides workflow.parameters.json itself: it holds all parameters.
        if source in defined and name not in defined[source] and name != "json":
            message = (
                f"template {template['name']} uses {source}.parameters.{name}, which is not defined"
            )
            place = "the inputs of the template" if source == "inputs" else "the arguments"
            yield CANNOT_START.failed(
                f"undefined-parameter:{name}", at, message, f"add it to {place}"
            )


def _step_mistakes(
    step: Object, at: FieldPath, local: dict[str, Object], scope: Scope
) -> Iterator[Finding]:
    """Checks the template that a step or task calls, in its own definition (``local``) or in another."""
    arguments = definitions.parameters(step, "arguments")
    name = step.get("template")
    if name:
        yield from _call_mistakes(name, local, arguments, at / "template")
    elif reference := step.get("templateRef"):
        kind, name, namespace = definitions.target(
            reference, at.obj["metadata"].get("namespace", "")
        )
        other = scope.by_name(GROUP, kind, namespace).get(name)
        if other:
            templates = {template["name"]: template for template, _ in definitions.templates(other)}
            yield from _call_mistakes(
                reference["template"], templates, arguments, at / "templateRef"
            )


def _call_mistakes(
    name: str, templates: dict[str, Object], arguments: Object | None, at: FieldPath
) -> Iterator[Finding]:
    """Checks that the template ``name`` exists and gets each input that it needs. ``arguments`` is
    None if unknown.
    """
    if "{{" in name:
        return
    if name not in templates:
        remedy = f"define it, or use one of: {', '.join(templates)}"
        yield CANNOT_START.failed(
            f"undefined-template:{name}", at, f"there is no template {name}", remedy
        )
    elif arguments is not None:
        for key, parameter in definitions.parameters(templates[name], "inputs").items():
            if key not in arguments and not parameter.keys() & {"value", "default", "valueFrom"}:
                message = f"template {name} needs the parameter {key}, which is not passed to it"
                yield CANNOT_START.failed(
                    f"missing-argument:{key}", at, message, f"add {key} to the arguments"
                )
