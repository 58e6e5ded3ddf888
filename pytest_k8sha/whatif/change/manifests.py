"""Reads the rendered manifests of a change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.kubernetes import names
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.yaml_io import documents
from pytest_k8sha.whatif.change.chart_output import Comments

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object


def index(snapshot: ClusterSnapshot) -> dict[Key, Object]:
    """Returns all objects of a snapshot by their key."""
    return {Key.of(obj): obj for objects in snapshot.objects.values() for obj in objects}


def schema_groups(keys: Iterable[Key]) -> set[str]:
    """The API groups whose schemas a write of these objects needs."""
    groups = {
        key.name.partition(".")[2] if key.kind == "CustomResourceDefinition" else key.group
        for key in keys
    }
    return groups - BUILT_IN_GROUPS


def load(path: Path, *, allow_empty: bool = False) -> list[Object]:
    """The objects of a file, or of the YAML and JSON files below a folder. Raises `FileProblems` with every error."""
    problems: list[FileProblem] = []
    objects: list[Object] = []
    first: dict[Key, tuple[Object, str]] = {}
    for file in _files(path):
        if file.name.lower() in {"kustomization.yaml", "kustomization.yml", "chart.yaml"}:
            message = "the manifests are not rendered; pass the output of `kustomize build` or `helm template`"
            raise FileProblems([FileProblem(str(file), 0, "", message)])

        try:
            manifests.load([file])
        except FileProblems as error:
            problems += error.problems
            continue

        for obj, line in _with_lines(file):
            errors = [FileProblem(str(file), line, *error) for error in _shape_errors(obj)]
            if errors:
                problems += errors
                continue

            key = Key.of(obj)
            earlier, location = first.setdefault(key, (obj, f"{file}:{line}"))
            # Objects with generateName have no name, so equal keys do not make them duplicates.
            if earlier is obj or not key.name:
                objects.append(obj)
            elif earlier != obj:
                problems.append(
                    FileProblem(str(file), line, "", f"{key} is defined differently at {location}")
                )

    if not (objects or problems or allow_empty):
        message = "contains no object; to rehearse the deletion of all objects, pass the earlier manifests with --base"
        problems.append(FileProblem(str(path), 0, "", message))
    if problems:
        raise FileProblems(problems)
    return manifests.in_order(objects)


def _files(path: Path) -> Iterator[Path]:
    """Yields the file itself, or the YAML and JSON files below a folder, except hidden ones.

    A folder that cannot be read is an error, since its objects would be pruned.
    """
    try:
        if not path.is_dir():
            yield path
            return

        for child in sorted(path.iterdir()):
            is_hidden = child.name.startswith(".")
            if not is_hidden and (
                child.is_dir() or child.suffix.lower() in {".yaml", ".yml", ".json"}
            ):
                yield from _files(child)
    except OSError as error:
        raise FileProblems(
            [FileProblem(str(path), 0, "", f"cannot be read: {error.strerror}")]
        ) from None


def _with_lines(file: Path) -> Iterator[tuple[Object, int]]:
    """Yields each object of a file with its line number. The items of a List count as objects."""
    text = text_files.read(file)
    comments = Comments(text)

    for document, lines in documents.parse(text, str(file), []):
        if document:
            is_list = document["kind"].endswith("List") and "items" in document
            for obj in (document["items"] or []) if is_list else [document]:
                line = manifests.line_of(lines, obj, ["metadata"])
                yield comments.attach(obj, line), line


def _shape_errors(obj: Object) -> Iterator[tuple[str, str]]:
    """Yields the field and the problem for each value of a type or form that the rehearsal cannot process."""
    if group_of(obj) in BUILT_IN_GROUPS:
        for field in ("spec", "data", "binaryData"):
            if not isinstance(obj.get(field), dict | None):
                yield field, "a mapping is expected"
            elif obj["kind"] == "ConfigMap" and not all(
                isinstance(v, str | None) for v in (obj.get(field) or {}).values()
            ):
                yield field, "a mapping of strings is expected; put numbers and booleans in quotes"

    for field, value in obj["metadata"].items():
        if field in {"name", "namespace"} and value not in (None, ""):
            if not names.is_path_segment(value):
                yield f"metadata.{field}", names.PATH_SEGMENT
        elif field in {"labels", "annotations"} and value is not None:
            is_valid = isinstance(value, dict) and all(
                isinstance(text, str | None) for text in value.values()
            )
            if not is_valid:
                yield (
                    f"metadata.{field}",
                    "a mapping of strings is expected; put numbers and booleans in quotes",
                )
