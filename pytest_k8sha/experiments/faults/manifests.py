"""Turns the manifest of a chaos engine into an experiment spec, and validates it.

A manifest defines the fault, its targets and its duration. The blast radius, seed, accepted risks and timeouts come
from its ``k8sha.dev/NAME`` annotations, or from the caller.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from typing import Any

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import FileProblem, UsageError
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.faults.spec import CHAOS_MANIFESTS, ExperimentSpec, ManifestFormat
from pytest_k8sha.experiments.faults.terms import PREFIX, TERMS, unknown_annotations

_LINTERS: ExtensionPoint[Callable[..., list[FileProblem]]] = ExtensionPoint("ManifestLinter.errors")


def format_of(document: Any) -> ManifestFormat | None:
    """Returns the installed format that has the ``apiVersion`` of a document, if there is one."""
    version = document.get("apiVersion") if isinstance(document, dict) else None
    for manifest_format in CHAOS_MANIFESTS:
        if manifest_format.api_version == version:
            return manifest_format
    return None


def lint_errors(texts: Sequence[tuple[str, str]], accept: Collection[str]) -> list[FileProblem]:
    """Returns the errors that the linters of the engines find. ``texts`` has the path and the text of each file, and
    ``accept`` the preflight risks that the caller accepts."""
    problems = [problem for errors in _LINTERS for problem in errors(texts, accept)]
    return list(dict.fromkeys(problems))  # each linter reports a document that is not an object


def checked(order: ExperimentSpec) -> ExperimentSpec:
    """Validates the manifest in a spec, if it has one, and returns the spec. Raises `UsageError`. Needs no cluster."""
    if order.spec.manifest and (manifest_format := format_of(order.spec.manifest.object)):
        manifest_format.validate(order)
    return order


def spec_from_manifest(document: dict[str, Any], **terms: Any) -> ExperimentSpec:
    """Builds an experiment spec from a manifest and its annotations. ``terms`` are fields of a K8shaExperiment spec,
    and override the annotations.

    Raises pydantic's ``ValidationError``, or `UsageError` for a ``k8sha.dev/`` annotation that is unknown or invalid
    YAML.
    """
    meta = _mapping(document, "metadata")
    annotations = _mapping(meta, "annotations")
    unknown = unknown_annotations(annotations)
    if unknown:
        raise UsageError("; ".join(f"{name}: {why}" for name, why in unknown.items()))

    spec: dict[str, Any] = {"action": "apply", "manifest": {"object": document}}
    for term in TERMS:
        text = annotations.get(PREFIX + term)
        if text is None:
            continue

        try:
            spec[term] = yaml_io.load(str(text), scalars="k8sha")
        except yaml_io.InvalidYaml as error:
            raise UsageError(
                f"the annotation {PREFIX}{term} is not valid YAML ({error})", value=str(text)
            ) from error

    spec |= terms
    if "measure" in spec:
        spec["manifest"]["measure"] = spec.pop("measure")

    # The name of an experiment is a DNS label; that of a manifest may be longer, and contain dots.
    name = re.sub(r"[^a-z0-9-]+", "-", str(meta.get("name", "")).lower())[:63].strip("-")
    return ExperimentSpec.model_validate({"metadata": {"name": name or "unnamed"}, "spec": spec})


def _mapping(holder: dict[str, Any], name: str) -> dict[str, Any]:
    mapping = holder.get(name) or {}
    if not isinstance(mapping, dict):
        raise UsageError(
            f"{name} must be a mapping", value=mapping, remedy=f"write {name}: {{NAME: VALUE}}"
        )
    return mapping
