"""Computes how long the faults of a manifest last."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import units
from pytest_k8sha.systems.chaos_mesh.embedded_experiments import (
    Part,
    parts,
    started_object,
    templates,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def fault_duration(manifest: Object) -> int | None:
    """Returns the nanoseconds from the start of the last fault until all have ended. Returns None if the manifest has
    no duration or its faults are instantaneous.

    For an experiment, including one in a Schedule, this is its ``duration``. In a Workflow, the deadlines of the serial
    and parallel templates end the faults.
    """
    spec = manifest.get("spec")
    if not isinstance(spec, dict):
        return None
    if manifest.get("kind") == "Schedule":
        inner = started_object(manifest)
        return fault_duration(inner) if inner is not None else None

    if manifest.get("kind") != "Workflow":
        lasting = [
            part
            for part in parts(manifest) or [Part(str(manifest.get("kind")), spec)]
            if not part.one_shot
        ]
        return max([0, *(_length(part.spec.get("duration")) or 0 for part in lasting)]) or None

    spans = list[tuple[int, int]]()
    by_name = {str(template.get("name")): template for template in templates(spec)}
    _walk(by_name, str(spec.get("entry")), 0, None, spans, ())
    if not spans:
        return None

    return max(end for _, end in spans) - max(begin for begin, _ in spans) or None


def _length(text: object) -> int | None:
    return units.duration(text) if isinstance(text, str) else None


def _walk(
    by_name: dict[str, Object],
    name: str,
    begin: int,
    until: int | None,
    spans: list[tuple[int, int]],
    ancestors: tuple[str, ...],
) -> int:
    """Appends the start and end of each fault below a template to ``spans``, and returns the end of the template.
    ``until`` is the deadline of the enclosing templates. A fault without any deadline counts as instantaneous."""
    template = by_name.get(name, {})
    if name in ancestors:  # a cycle, which the linter reports
        return begin

    deadline = _length(template.get("deadline"))
    if deadline is not None:
        until = begin + deadline if until is None else min(until, begin + deadline)

    kind = template.get("templateType")
    end = begin
    children = template.get("children")
    for child in children if isinstance(children, list) else []:
        ended = _walk(
            by_name,
            str(child),
            end if kind == "Serial" else begin,
            until,
            spans,
            (*ancestors, name),
        )
        end = max(end, ended)

    embedded = parts({"kind": "Workflow", "spec": {"templates": [template]}})
    spans += [(begin, begin if until is None or part.one_shot else until) for part in embedded]
    # An experiment or Suspend template runs until its deadline.
    if until is not None and (embedded or kind == "Suspend"):
        return until
    return end
