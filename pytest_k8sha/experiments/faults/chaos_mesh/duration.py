"""Computes how long the faults of a manifest last."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import (
    EmbeddedExperiment,
    parts,
    started_object,
    templates,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def fault_duration(manifest: Object) -> int | None:
    """Returns the nanoseconds from the start of the last fault until all have ended. Returns None if the manifest has
    no duration or its faults are instantaneous.

    For an experiment, including one in a Schedule, this is its ``duration``. In a Workflow, the deadlines of the serial
    and parallel templates end the faults.
    """
    spec = manifest.get("spec")
    if not isinstance(spec, dict):
        return None
    if manifest.get("kind") == "Workflow":
        return _workflow_duration(spec)
    if manifest.get("kind") == "Schedule":
        inner = started_object(manifest)
        return fault_duration(inner) if inner is not None else None

    longest = 0
    for part in parts(manifest) or [EmbeddedExperiment(str(manifest.get("kind")), spec)]:
        if not part.one_shot:
            longest = max(longest, _nanoseconds(part.spec.get("duration")) or 0)
    return longest or None


def _workflow_duration(spec: Object) -> int | None:
    spans = list[tuple[int, int]]()
    by_name = {str(template.get("name")): template for template in templates(spec)}
    _walk(by_name, str(spec.get("entry")), 0, None, spans, ())
    if not spans:
        return None

    last_start = max(begin for begin, _ in spans)
    last_end = max(end for _, end in spans)
    return (last_end - last_start) or None


def _nanoseconds(text: object) -> int | None:
    return go_durations.parse(text) if isinstance(text, str) else None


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

    deadline = _nanoseconds(template.get("deadline"))
    if deadline is not None:
        until = begin + deadline if until is None else min(until, begin + deadline)

    kind = template.get("templateType")
    end = begin
    children = template.get("children")
    if isinstance(children, list):
        for child in children:
            child_begin = end if kind == "Serial" else begin
            child_end = _walk(by_name, str(child), child_begin, until, spans, (*ancestors, name))
            end = max(end, child_end)

    embedded = parts({"kind": "Workflow", "spec": {"templates": [template]}})
    for part in embedded:
        if until is None or part.one_shot:
            spans.append((begin, begin))
        else:
            spans.append((begin, until))

    # An experiment or Suspend template runs until its deadline.
    if until is not None and (embedded or kind == "Suspend"):
        return until
    return end
