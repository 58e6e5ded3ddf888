"""The schemas of Chaos Mesh kinds: bundled with the package, or read from CRDs."""

from __future__ import annotations

import functools
from pathlib import Path
from typing import Any

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import GROUP
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.engine.shapes import Bundle, Shape, from_openapi, read_bundle


@functools.cache
def bundled() -> Bundle:
    """Returns the schemas that ship with the package."""
    text = Path(__file__).with_name("kinds.yaml").read_text(encoding="utf-8")
    return read_bundle(yaml_io.load(text, scalars="k8sha"), GROUP)


def from_folder(folder: Path) -> Bundle:
    """Reads the CRDs in a folder. Kinds without a CRD there keep their bundled schema.

    Raises `FileProblems` if the folder has no Chaos Mesh CRD, or a file is not valid YAML.
    """
    problems: list[FileProblem] = []
    kinds: dict[str, Shape] = {}
    for path in sorted(p for p in folder.rglob("*") if p.suffix.lower() in source.SUFFIXES):
        try:
            documents = yaml_io.load_all(source.read(path))
        except FileProblems as error:
            problems += error.problems
            continue
        except yaml_io.InvalidYaml as error:
            problems.append(FileProblem(str(path), error.line, "", error.message))
            continue

        try:
            for document in documents:
                kinds |= _shapes_of_crds(document)
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            problems.append(
                FileProblem(
                    str(path), 0, "", f"contains a malformed CustomResourceDefinition ({error})"
                )
            )

    if not problems and not kinds:
        problems.append(
            FileProblem(str(folder), 0, "", f"contains no CustomResourceDefinition of {GROUP}")
        )
    if problems:
        raise FileProblems(problems)

    base = bundled()
    checked_kinds = {kind: shape for kind, shape in kinds.items() if kind not in base.unchecked}
    return Bundle(base.kinds | checked_kinds, base.unchecked, GROUP)


def _shapes_of_crds(document: Any) -> dict[str, Shape]:
    """Maps each kind to the shape of its spec, for a Chaos Mesh CRD or a list of them."""
    if not isinstance(document, dict):
        return {}
    if isinstance(document.get("items"), list):
        return {
            kind: shape
            for item in document["items"]
            for kind, shape in _shapes_of_crds(item).items()
        }

    spec = document.get("spec")
    if (
        document.get("kind") != "CustomResourceDefinition"
        or not isinstance(spec, dict)
        or spec.get("group") != GROUP
    ):
        return {}

    shapes = {}
    for version in spec.get("versions") or []:
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        if version.get("name") == "v1alpha1" and "spec" in (schema.get("properties") or {}):
            shapes[str(spec["names"]["kind"])] = from_openapi(schema["properties"]["spec"])
    return shapes
