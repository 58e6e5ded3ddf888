"""Compares the inputs of two runs of a drill: their files, objectives, steps and clusters."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import PurePath
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult, InputFile

_WITHOUT_DIGEST = {
    "secret": "it may hold a secret, so it has no digest",
    "unreadable": "it was too large or could not be read",
}
_NO_DIGEST = {"", "withheld"}


@dataclass
class DrillChanges:
    """What differs between two runs, what their records cannot show, and the paths of the files that are the same."""

    changed: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)
    unchanged: list[str] = field(default_factory=list)

    def lines(self) -> list[str]:
        """Returns the comparison as lines of text."""
        lines = [*self.changed, *(f"Unknown: {text}" for text in self.unknown)]
        if self.unchanged:
            lines.append(f"Unchanged files: {len(self.unchanged)}")
        lines.append("Changes that were made directly on a cluster are not recorded.")
        return [one_line(line) for line in lines]


def compare(earlier: DrillResult, later: DrillResult) -> DrillChanges:
    """Returns what was changed from one run to another."""
    changes = DrillChanges()
    if not (earlier.intact and later.intact):
        changes.unknown.append("what was changed, because a record was edited or is damaged")
        return changes

    _compare_drill_file(earlier, later, changes)
    _compare_inputs(earlier, later, changes)

    before = _settings(earlier)
    after = _settings(later)
    for name in before | after:
        old = before.get(name) or "none"
        new = after.get(name) or "none"
        if old != new:
            changes.changed.append(f"{name}: was {old}, is now {new}")

    old_steps = _step_names(earlier)
    new_steps = _step_names(later)
    changes.changed += [f"Removed step: {name}" for name in old_steps if name not in new_steps]
    changes.changed += [f"Added step: {name}" for name in new_steps if name not in old_steps]
    return changes


def _compare_drill_file(earlier: DrillResult, later: DrillResult, changes: DrillChanges) -> None:
    digests = {earlier.plan.digest, later.plan.digest}
    # A copy with pseudonyms has the digest of a drill file with pseudonyms.
    if digests & _NO_DIGEST or earlier.is_withheld or later.is_withheld:
        changes.unknown.append("whether the drill file was changed: a record lacks its digest")
    elif len(digests) == 1:
        changes.unchanged.append(later.plan.file)
    else:
        changes.changed.append(f"Changed file: {later.plan.file} (the drill file)")


def _compare_inputs(earlier: DrillResult, later: DrillResult, changes: DrillChanges) -> None:
    if earlier.plan.inputs is None or later.plan.inputs is None:
        changes.unknown.append(
            "whether manifests, scripts or other files were changed: "
            "a record comes from a release that did not list them"
        )
        return

    # The digests of a resumed run are those of its first attempt.
    if earlier.resumed or later.resumed:
        changes.unknown.append(
            "whether manifests, scripts or other files differ: a run was resumed, "
            "and its deviations name the files that were changed after its start"
        )
        return

    before = {file.path: file for file in earlier.plan.inputs}
    after = {file.path: file for file in later.plan.inputs}
    files = [*before.values(), *after.values()]
    unread = {PurePath(file.path) for file in files if file.kind == "unreadable"}

    for path, file in sorted((before | after).items()):
        if path in before and path in after:
            _compare_file(before[path], after[path], changes)
        elif file.kind == "unreadable":
            changes.unknown.append(f"whether {path} was changed: {_WITHOUT_DIGEST[file.kind]}")
        elif unread.intersection(PurePath(path).parents):
            continue  # the other run lists only its folder, which is named as unknown
        elif path in after:
            changes.changed.append(f"Added file: {path} ({file.purpose})")
        else:
            changes.changed.append(f"Removed file: {path} ({file.purpose})")


def _compare_file(old: InputFile, new: InputFile, changes: DrillChanges) -> None:
    for file in (old, new):
        if file.sha256 in _NO_DIGEST:
            reason = _WITHOUT_DIGEST.get(file.kind, "its digest is withheld")
            changes.unknown.append(f"whether {file.path} was changed: {reason}")
            return

    if old.sha256 != new.sha256:
        changes.changed.append(f"Changed file: {new.path} ({new.purpose})")
    elif "masked" in {old.kind, new.kind}:
        changes.unknown.append(
            f"whether values in {new.path} that may be secrets were changed; the rest is the same"
        )
    else:
        changes.unchanged.append(new.path)


def _step_names(drill: DrillResult) -> list[str]:
    return list(dict.fromkeys(step.name for step in drill.plan.steps))


def _settings(drill: DrillResult) -> dict[str, str]:
    """Returns what can make a run easier or harder to pass, by its label."""
    plan = drill.plan
    settings = {
        "Drill": plan.name,
        "Type": plan.type,
        "Service": plan.service,
        "Scope": "; ".join(plan.scope),
        "Exclusions": "; ".join(plan.exclusions),
        "pytest-k8sha": plan.tool_version,
    }
    for name, objective in drill.objectives.items():
        limit = f"{objective.relation} {objective.limit:.10g} {objective.unit}"
        settings[f"Objective {name}"] = limit

    for name, facts in drill.clusters.items():
        parts = [facts.get("provider"), facts.get("version")]
        if not facts.get("made"):  # a test cluster has a new UID in each run
            parts.append(facts.get("uid"))
        settings[f"Cluster {name}"] = " ".join(str(part) for part in parts if part)
    return settings
