"""Collects the changes to the objects of each source, such as a Helm release or a Flux Kustomization, in one folder.

The file of a single change has its own key ``patches``. If such files are joined, Kustomize keeps only the last one.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import DEPLOYMENT_TOOLS
from pytest_k8sha.results.fixes import fix_plan, fix_text

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change
    from pytest_k8sha.results.fixes.fix_plan import FixStep, Plan, Target

PATCHES = "patches.yaml"


@dataclass
class SourceFolder:
    """The folder for one source. ``path`` is relative to the output folder, and ``files`` are its contents by name."""

    source: str
    target: Target
    path: str
    files: dict[str, str]
    left_out: list[int] = field(default_factory=list)
    """The numbers of the steps that it omits, because they have a redacted value or conflict with an earlier step."""


def folders(plan: Plan) -> list[SourceFolder]:
    """Returns a folder for each source that takes patches."""
    result = []
    for target, cluster_folder in fix_plan.cluster_folders(plan).items():
        steps = [step for step in plan.steps if step.target == target]
        names: set[str] = set()
        for source in _sources(steps):
            changes, left_out = _changes_of(source, steps)
            files = _files(source, changes, target)
            if files:
                path = f"{cluster_folder}/{fix_plan.unique_name(source, names)}"
                result.append(SourceFolder(source, target, path, files, left_out))
    return result


def _sources(steps: Sequence[FixStep]) -> list[str]:
    sources = []
    for step in steps:
        sources += [change.managed_by for change in step.changes if change.managed_by]
    return list(dict.fromkeys(sources))


def _changes_of(source: str, steps: Sequence[FixStep]) -> tuple[list[Change], list[int]]:
    """Returns the changes to a source that can be applied together, and the numbers of the steps that cannot."""
    changes: list[Change] = []
    left_out = []
    for step in steps:
        own = [c for c in step.changes if c.managed_by == source and c not in changes]
        if not own:
            continue

        has_conflict = any(fix_plan.conflicts(first, second) for first in changes for second in own)
        if step.is_blocked or has_conflict:
            left_out.append(step.number)
        else:
            changes += own
    return changes, left_out


def _files(source: str, changes: Sequence[Change], target: Target) -> dict[str, str]:
    """Returns the files that the tool of a source provides, or else one file with all of its Kustomize patches."""
    if not changes:
        return {}

    for tool in DEPLOYMENT_TOOLS:
        files = tool.fix_files(source, changes, target.kubeconfig, target.context)
        if files:
            return dict(files)

    patches = [change for change in changes if change.patch_field]
    if not patches:
        return {}

    introduction = (
        f"All patches for {source} on {target}. Add them to {patches[0].patch_field}. If that field already has "
        "entries, append these: of two keys with the same name, only the last one counts. If the same Kustomization "
        "changes the name or namespace of an object, write the original ones in the target."
    )
    notes = [introduction]
    for change in changes:
        if not change.patch_field:
            notes.append(f"In the same source, also {fix_plan.description(change)}.")

    comments = [line for note in notes for line in fix_plan.comment(note)]
    return {PATCHES: "\n".join([*comments, fix_text.kustomize_patches(patches)])}
