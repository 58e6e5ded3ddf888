"""Reads experiment files.

Each YAML document is a ``kind: K8shaExperiment`` or the manifest of a chaos engine, which is linted first. Every error
is reported with its line.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.yaml_io.documents import Document, line_of, parse_file
from pytest_k8sha.core.yaml_io.encoding import text_of
from pytest_k8sha.core.yaml_io.models import validate
from pytest_k8sha.faults.chaos.lint import k8sha_experiment
from pytest_k8sha.faults.chaos.lint.linter import Linter
from pytest_k8sha.faults.chaos.manifests import checked, format_of, spec_from_manifest
from pytest_k8sha.faults.chaos.spec import API_VERSION, CHAOS_MANIFESTS, KIND, ExperimentSpec


def load(paths: Iterable[Path], **terms: Any) -> list[ExperimentSpec]:
    """Returns the experiments in the files, in order. Does not contact a cluster.

    ``terms`` are fields of a K8shaExperiment spec. They apply to engine manifests, which have no such fields (see
    `pytest_k8sha.faults.chaos.manifests`). Raises `FileProblems` with all errors of all files.
    """
    problems: list[FileProblem] = []
    experiments: list[ExperimentSpec] = []
    linter = Linter(accept=terms.get("accept", ()))
    for path in paths:
        before = len(problems)
        parsed = parse_file(path, problems)
        documents = [(document, lines) for document, lines in parsed if document is not None]
        if not documents and len(problems) == before:
            problems.append(FileProblem(str(path), 0, "", "is empty"))

        has_manifest = any(
            format_of(d) or format_of(value_at(d, "spec.manifest.object")) for d, _ in documents
        )
        if has_manifest and len(problems) == before:
            findings = linter.text(text_of(path), str(path))
            problems += [
                FileProblem(f.path, f.line, f.field, f"{f.message} ({f.rule.id}; {f.remedy})")
                for f in findings
                if f.severity == "error"
                # Those are reported below.
                and f.rule not in {k8sha_experiment.WRONG, k8sha_experiment.TERM}
            ]

        for document, lines in documents:
            experiment = _read(str(path), document, lines, problems, terms)
            if experiment:
                experiments.append(experiment)

    names = [experiment.name for experiment in experiments]
    problems += [
        FileProblem("", 0, "metadata.name", f"two experiments are named {name!r}")
        for name in sorted({name for name in names if names.count(name) > 1})
    ]
    if problems:
        raise FileProblems(problems)
    return experiments


def _read(
    path: str,
    document: Any,
    lines: dict[int, dict[Any, int]],
    problems: list[FileProblem],
    terms: dict[str, Any],
) -> ExperimentSpec | None:
    if not isinstance(document, dict):
        problems.append(FileProblem(path, 1, "", "an object is expected"))
        return None

    api_object = (document.get("apiVersion"), document.get("kind"))
    is_manifest = format_of(document) is not None
    if not is_manifest and api_object != (API_VERSION, KIND):
        line = line_of(lines, document, ["kind"]) or min(
            (lines.get(id(document)) or {"": 1}).values()
        )
        engines = " or ".join(manifest_format.name for manifest_format in CHAOS_MANIFESTS)
        message = f"{KIND} of {API_VERSION} or an object of {engines} is expected, not {api_object}"
        problems.append(FileProblem(path, line, "kind", message))
        return None

    describe = k8sha_experiment.validation_message
    try:
        if is_manifest:
            spec, errors = validate(
                lambda: spec_from_manifest(document, **terms), describe=describe
            )
        else:
            spec, errors = validate(
                lambda: ExperimentSpec.model_validate(document), lines, describe=describe
            )

        if spec is not None:
            spec, errors = validate(partial(checked, spec), describe=describe)
    except UsageError as error:
        problems.append(FileProblem(path, line_of(lines, document, ["kind"]), "", str(error)))
        return None

    Document(path, document, lines, problems).report_all(errors)
    return spec
