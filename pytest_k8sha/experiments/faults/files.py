"""Reads experiment files.

Each YAML document is a ``kind: K8shaExperiment`` or the manifest of a chaos engine, which is linted first. Every error
is reported with its line.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.yaml_io.documents import Document, line_of, parse
from pytest_k8sha.core.yaml_io.models import validate
from pytest_k8sha.experiments.faults.manifests import (
    checked,
    format_of,
    lint_errors,
    spec_from_manifest,
)
from pytest_k8sha.experiments.faults.spec import API_VERSION, CHAOS_MANIFESTS, KIND, ExperimentSpec
from pytest_k8sha.experiments.faults.terms import validation_message

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io import values


def load(paths: Iterable[Path], **terms: Any) -> list[ExperimentSpec]:
    """Returns the experiments in the files, in order. Does not contact a cluster.

    ``terms`` are fields of a K8shaExperiment spec. They apply to engine manifests, which have no such fields (see
    `pytest_k8sha.experiments.faults.manifests`). Raises `FileProblems` with all errors of all files.
    """
    return _load([(path, None) for path in paths], terms.get("accept", ()), terms)


def load_for_test(texts: Mapping[Path, str]) -> list[ExperimentSpec]:
    """Like `load`, for files whose placeholders are filled in. A test may still move the experiments to its own
    namespace, so a system namespace is left to the preflight check."""
    return _load(list(texts.items()), ["system"], {})


def _load(
    sources: Sequence[tuple[Path, str | None]], accept: Collection[str], terms: dict[str, Any]
) -> list[ExperimentSpec]:
    """Each source is a path, with its text if that has been read already."""
    problems: list[FileProblem] = []
    experiments: list[ExperimentSpec] = []
    to_lint: list[tuple[str, str]] = []
    for path, text in sources:
        experiments += _load_file(path, text, to_lint, problems, terms)

    # The files are linted together, because two of them may define the same object.
    if to_lint:
        problems = lint_errors(to_lint, accept) + problems
        paths = [str(path) for path, _ in sources]
        problems.sort(key=lambda problem: paths.index(problem.path))

    counts = Counter(experiment.name for experiment in experiments)
    for name, count in sorted(counts.items()):
        if count > 1:
            problems.append(
                FileProblem("", 0, "metadata.name", f"two experiments are named {name!r}")
            )

    if problems:
        raise FileProblems(problems)
    return experiments


def _load_file(
    path: Path,
    text: str | None,
    to_lint: list[tuple[str, str]],
    problems: list[FileProblem],
    terms: dict[str, Any],
) -> list[ExperimentSpec]:
    """Returns the valid experiments of one file, and adds its errors to ``problems``. Adds its path and text to
    ``to_lint`` if it has the manifest of an engine."""
    if text is None:
        try:
            text = text_files.read(path)
        except FileProblems as error:
            problems += error.problems
            return []

    earlier_problems = len(problems)
    parsed = _parse(text, str(path), problems)
    is_valid_yaml = len(problems) == earlier_problems
    documents = [(document, lines) for document, lines in parsed if document is not None]

    if is_valid_yaml and not documents:
        problems.append(FileProblem(str(path), 0, "", "is empty"))
    if is_valid_yaml and any(_has_manifest(document) for document, _ in documents):
        to_lint.append((str(path), text))

    experiments = []
    for document, lines in documents:
        experiment = _read_document(str(path), document, lines, problems, terms)
        if experiment:
            experiments.append(experiment)
    return experiments


def _parse(text: str, path: str, problems: list[FileProblem]) -> list[tuple[Any, values.Lines]]:
    """Reads the manifests of chaos engines as kubectl does, and the rest of a K8shaExperiment as a file of k8sha."""
    manifest_problems: list[FileProblem] = []
    as_manifests = parse(text, path, manifest_problems)
    if as_manifests and all(format_of(manifest) for manifest, _ in as_manifests):
        problems += manifest_problems
        return as_manifests

    own_problems: list[FileProblem] = []
    as_own = parse(text, path, own_problems, scalars="k8sha")
    if own_problems or not any(_has_manifest(document) for document, _ in as_own):
        problems += own_problems
        return as_own

    problems += manifest_problems
    documents = []
    # After an error, there are fewer manifests.
    for (document, lines), (manifest, manifest_lines) in zip(as_own, as_manifests, strict=False):
        if format_of(document):
            documents.append((manifest, manifest_lines))
            continue

        if _has_manifest(document):
            document["spec"]["manifest"]["object"] = value_at(manifest, "spec.manifest.object")
            lines.update(manifest_lines)
        documents.append((document, lines))
    return documents


def _has_manifest(document: Any) -> bool:
    """Whether a document is the manifest of a chaos engine, or a K8shaExperiment that contains one."""
    return bool(format_of(document) or format_of(value_at(document, "spec.manifest.object")))


def _read_document(
    path: str,
    document: Any,
    lines: dict[int, dict[Any, int]],
    problems: list[FileProblem],
    terms: dict[str, Any],
) -> ExperimentSpec | None:
    """Returns the experiment of one document, or adds its errors to ``problems``."""
    if not isinstance(document, dict):
        problems.append(FileProblem(path, 1, "", "an object is expected"))
        return None

    is_manifest = format_of(document) is not None
    is_own = document.get("apiVersion") == API_VERSION and document.get("kind") == KIND
    if not is_manifest and not is_own:
        problems.append(_unexpected_kind(path, document, lines))
        return None

    try:
        if is_manifest:
            build = partial(spec_from_manifest, document, **terms)
            spec, errors = validate(build, describe=validation_message)
        else:
            build = partial(ExperimentSpec.model_validate, document)
            spec, errors = validate(build, lines, describe=validation_message)

        # The engine validates its manifest only in a spec that is otherwise valid.
        if spec is not None:
            spec, errors = validate(partial(checked, spec), describe=validation_message)
    except UsageError as error:
        problems.append(FileProblem(path, line_of(lines, document, ["kind"]), "", str(error)))
        return None

    Document(path, document, lines, problems).report_all(errors)
    return spec


def _unexpected_kind(
    path: str, document: dict[str, Any], lines: dict[int, dict[Any, int]]
) -> FileProblem:
    line = line_of(lines, document, ["kind"])
    if not line:
        lines_of_keys = lines.get(id(document)) or {}
        line = min(lines_of_keys.values(), default=1)

    actual = (document.get("apiVersion"), document.get("kind"))
    engines = " or ".join(manifest_format.name for manifest_format in CHAOS_MANIFESTS)
    message = f"{KIND} of {API_VERSION} or an object of {engines} is expected, not {actual}"
    return FileProblem(path, line, "kind", message)
