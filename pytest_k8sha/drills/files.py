"""Reads a drill file without contacting a cluster. Reports all validation errors at once, with line and field."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from dataclasses import replace
from difflib import get_close_matches
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from pytest_k8sha.clusters import spec as fleet_spec
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.yaml_io.documents import parse_file, single_mapping
from pytest_k8sha.core.yaml_io.models import validate
from pytest_k8sha.drills import spec as drill_spec
from pytest_k8sha.drills.drill import Drill
from pytest_k8sha.drills.spec import STEP_LISTS, DrillSpec
from pytest_k8sha.drills.validation import Validation
from pytest_k8sha.experiments.faults import spec as experiment_spec
from pytest_k8sha.models.tenants.tenancy_models.registry import Models

_STEP = {"name": "-", "wait": "0s"}
_REQUIRED = {"scenario": "-", "people": {"operator": "a", "approver": "b"}, "steps": [_STEP]}
"""Placeholders for invalid parts, so that the rest of the file can be validated."""


def load(
    path: Path,
    overrides: Mapping[str, fleet_spec.ClusterSpec] | None = None,
    *,
    copy_of_file: Path | None = None,
    strict: bool = True,
) -> Drill:
    """Loads a drill. ``overrides`` replace the file's clusters of the same names. ``copy_of_file`` is read instead of
    ``path``.

    Raises `FileProblems` with all validation errors. A rollback is not ``strict``: it must run even if, for example, a
    receiver's environment variable is not set.
    """
    problems: list[FileProblem] = []
    expected = "one mapping is expected; `k8sha drill new` writes an example"
    document = single_mapping(
        parse_file(copy_of_file or path, problems, scalars="k8sha"), path, problems, expected
    )
    document = replace(document, default_line=1)
    data = document.data
    lines = document.lines
    spec, errors = validate(lambda: DrillSpec.model_validate(data), lines, describe=_message)
    document.report_all(errors)
    invalid: set[object] = {field[0] for field, _ in errors}
    spec = spec or _valid_part(data)
    drill = Drill(path.parent.resolve() / path.name, (copy_of_file or path).read_bytes(), spec)
    try:
        if spec.fleet:
            fleet = fleet_spec.from_file(drill.path.parent / spec.fleet, Registry(), Models())
            drill.clusters, drill.failover = fleet.clusters, fleet.failover
        elif spec.clusters:
            inline = {"clusters": data["clusters"]}
            drill.clusters = fleet_spec.from_document(
                drill.path, inline, lines, Registry(), Models()
            ).clusters
    except FileProblems as error:
        problems += error.problems
        invalid.add("clusters")

    if "clusters" not in invalid:
        _override(drill, overrides or {})

    Validation(drill, document.report, problems, invalid).run()
    if problems and strict:
        raise FileProblems(
            sorted(dict.fromkeys(problems), key=lambda problem: (problem.path, problem.line))
        )
    return drill


def _override(drill: Drill, overrides: Mapping[str, fleet_spec.ClusterSpec]) -> None:
    """Replaces clusters of the drill. Each keeps the file's ``apply``, ``tenants`` and ``restore``,
    unless the override has its own.
    """
    for name, order in overrides.items():
        if name not in drill.clusters:
            raise UsageError(
                f"the drill {drill.name} has no such cluster", value=name, allowed=drill.clusters
            )
        keys = {"apply", "tenants", "restore"} - order.model_fields_set
        drill.clusters[name] = order.model_copy(
            update={key: getattr(drill.clusters[name], key) for key in keys}
        )


def _valid_part(data: dict[str, Any]) -> DrillSpec:
    """Returns the drill without its invalid steps and fields."""
    data = copy.deepcopy(data)
    while True:
        try:
            return DrillSpec.model_validate(copy.deepcopy(_REQUIRED) | data)
        except ValidationError as error:
            location = error.errors()[0]["loc"]

        # Replace the innermost step that contains the error. Outside steps, drop the top-level key.
        step_path_lengths = [
            i + 1
            for i, part in enumerate(location)
            if i and isinstance(part, int) and location[i - 1] in STEP_LISTS
        ]
        if step_path_lengths:
            *parents, index = location[: step_path_lengths[-1]]
            steps: Any = reduce(getitem, parents, data)  # type: ignore[arg-type]
            steps[index] = dict(_STEP)
        else:
            data = {
                key: value
                for key, value in data.items()
                if key in DrillSpec.model_fields and key != location[0]
            }


def _message(mistake: Mapping[str, Any]) -> str:
    """Returns the message for one of pydantic's validation errors."""
    value = mistake["input"]
    match mistake["type"]:
        case "extra_forbidden":
            return _unknown_key_message(str(mistake["loc"][-1]))
        case "missing":
            return "is required"
        case "value_error":
            return str(mistake["msg"]).removeprefix("Value error, ")
        case "model_type":
            return f"a mapping is expected, not {value!r}; `k8sha schema drill` lists its keys"

    if isinstance(value, (str, int, float)):
        return f"{mistake['msg']} (given: {value!r})"
    return str(mistake["msg"])


def _unknown_key_message(key: str) -> str:
    keys = _all_keys()
    # A key that is valid elsewhere in the file is misplaced, not misspelled.
    suggestions = [] if key in keys else get_close_matches(key, keys, n=1)
    hint = f"did you mean {suggestions[0]!r}? " if suggestions else ""
    return f"unknown key; {hint}`k8sha schema drill` lists the keys"


def _all_keys() -> set[str]:
    """Returns the keys of all sections of a drill file, including those of its experiments."""
    keys = set[str]()
    for module in (drill_spec, experiment_spec):
        for model in vars(module).values():
            if isinstance(model, type(BaseModel)) and model is not BaseModel:
                keys.update(field.alias or name for name, field in model.model_fields.items())
    return keys
