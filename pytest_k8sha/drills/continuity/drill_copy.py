"""Reads the copy of its file that a drill leaves next to its record, in which secrets are masked."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import limits, text_files, yaml_io
from pytest_k8sha.core.errors import FileProblems

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

FILE = "drill.yaml"
MEASUREMENTS = ("probe", "ledger")
"""The keys of a drill file that say how its objectives are measured."""

_STEP_LISTS = ("steady_state", "steps", "during", "parallel")
_WITHOUT_EFFECT = {"name", "target", "rollback", *_STEP_LISTS}
"""The keys of a step that change neither what it does nor when it passes."""
_OF_ONE_RUN = {"by", "answer", "answered_by", "findings"}
"""The keys of a manual step that may differ each time that a tabletop is held."""


def content(run: DrillResult) -> Mapping[str, Any]:
    """Returns the content of a run's copy. Empty if that is missing or was changed."""
    recorded = {run.plan.digest, *(attachment.sha256 for attachment in run.end.attachments)}
    folder = run.records[-1].path.parent

    # An unpacked evidence pack keeps the copy apart from its record.
    for path in (folder / FILE, folder / "attachments" / FILE):
        with suppress(OSError, ValueError, yaml_io.InvalidYaml, FileProblems):
            source = limits.read_bytes(path)
            if sha256(source).hexdigest() in recorded:
                data = yaml_io.load(text_files.decode(source, path), scalars="k8sha")
                return data if isinstance(data, dict) else {}
    return {}


def steps(parent: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yields the steps of a drill file at any depth, except for rollbacks."""
    for key in _STEP_LISTS:
        for step in parent.get(key) or ():
            if isinstance(step, dict):
                yield step
                yield from steps(step)


def step_label(name: object) -> str:
    """Returns the key of a step in `digests`."""
    return f"step {name}"


def digests(run: DrillResult) -> dict[str, str]:
    """Returns a digest of what each step did, and of the probe and the ledger. Empty without the copy."""
    drill = content(run)
    parts = {key: [drill[key]] for key in MEASUREMENTS if drill.get(key)}
    for step in steps(drill):
        parts.setdefault(step_label(step.get("name")), []).append(_action(step))
    return {label: _digest(values) for label, values in parts.items()}


def _action(step: Mapping[str, Any]) -> dict[str, Any]:
    action = {key: value for key, value in step.items() if key not in _WITHOUT_EFFECT}
    manual = action.get("manual")
    if isinstance(manual, dict):
        action["manual"] = {key: value for key, value in manual.items() if key not in _OF_ONE_RUN}
    return action


def _digest(values: list[Any]) -> str:
    """Comments, quotes and the order of keys do not change it."""
    # After a round trip all keys are strings, which can be sorted.
    plain = json.loads(json.dumps(values))
    return sha256(json.dumps(plain, sort_keys=True).encode()).hexdigest()[:16]
