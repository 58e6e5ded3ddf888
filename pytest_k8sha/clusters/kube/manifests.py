"""Reads manifests: strict YAML, every error with path, line and field, and placeholders filled in values only."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import integer_fields
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.yaml_io import SUFFIXES
from pytest_k8sha.core.yaml_io import documents as yaml_documents
from pytest_k8sha.core.yaml_io.documents import line_of as line_of

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.values import Lines

Manifest = Object
"""An object as a file declares it, without the defaults and the status that the API server adds."""

ORDER = (
    "CustomResourceDefinition",
    "Namespace",
    "PriorityClass",
    "StorageClass",
    "ServiceAccount",
    "ClusterRole",
    "ClusterRoleBinding",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ResourceQuota",
    "LimitRange",
    "NetworkPolicy",
    "Role",
    "RoleBinding",
    "Secret",
    "ConfigMap",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Service",
)
"""The order in which kinds are applied, dependencies first. Unlisted kinds go last, in file order."""


_SECRET_KEY = re.compile(r"[-._a-zA-Z0-9]+")
# ${name}, or its escaped form $${name}. The groups are the second dollar sign and the name.
_PLACEHOLDER = re.compile(r"\$(\$?)\{([^{}]*)\}")


# Manifests and backups can have millions of values, and garbage collection would slow down parsing them.
parse = garbage_collection.paused()(yaml_documents.parse)
parse_file = garbage_collection.paused()(yaml_documents.parse_file)


def load(paths: Iterable[Path], values: Mapping[str, str] | None = None) -> list[Manifest]:
    """All objects of the files and folders (``*.yaml``, ``*.yml``), in the order in which they can be applied.

    ``values`` fill their ``${name}`` inside string values and keys, never in the YAML text, so that a value cannot
    become structure (see `substitute`). Raises `FileProblems` with every error of every file.
    """
    problems: list[FileProblem] = []
    objects: list[Manifest] = []
    for path in files_of(paths, problems):
        objects += _objects(parse_file(path, problems), str(path), values or {}, problems)

    if problems:
        raise FileProblems(problems)
    return in_order(objects)


def load_text(
    text: str, path: str, values: Mapping[str, str] | None = None, *, duplicate_keys: bool = False
) -> list[Manifest]:
    """Like `load`, for the output of a program such as kustomize; ``path`` names it in errors. With ``duplicate_keys``,
    the last of two equal keys wins, as in Helm."""
    problems: list[FileProblem] = []
    documents = parse(text, path, problems, duplicate_keys=duplicate_keys)
    objects = list(_objects(documents, path, values or {}, problems))
    if problems:
        raise FileProblems(problems)
    return in_order(objects)


def _objects(
    documents: list[tuple[Any, Lines]],
    path: str,
    values: Mapping[str, str],
    problems: list[FileProblem],
) -> Iterator[Manifest]:
    """The objects of parsed documents, those of lists one by one. Adds to ``problems``."""
    for document, lines in documents:
        if document is None:
            continue

        is_list = (
            isinstance(document, dict)
            and str(document.get("kind", "")).endswith("List")
            and "items" in document
        )
        members = (document["items"] or []) if is_list else [document]
        if not isinstance(members, list):
            problems.append(
                FileProblem(
                    path, line_of(lines, document, ["items"]), "items", "a list is expected"
                )
            )
            continue

        for member in members:
            filled = substitute(member, values)
            integer_fields.convert_placeholders(member, filled)
            problems += _validate(filled, member, lines, path, values)
            yield filled


def in_order(objects: Iterable[Manifest]) -> list[Manifest]:
    """The objects sorted so that each comes after what it needs (stable)."""
    rank = {kind: index for index, kind in enumerate(ORDER)}
    return sorted(objects, key=lambda o: rank.get(o.get("kind", ""), len(ORDER)))


def fill(value: Any, values: Mapping[str, str]) -> Any:
    """Returns ``value`` with ``${name}`` replaced in every string; ``$${`` escapes ``${``, and any other ``$`` is
    literal. Only for this project's own files, which use ``${`` for nothing else.

    Raises KeyError with a name that has no value.
    """
    return _each(value, lambda match: match[0][1:] if match[1] else values[match[2]])


def substitute(value: Any, values: Mapping[str, str]) -> Any:
    """``value`` with ``${name}`` replaced for each name of ``values``, where ``$${name}`` stands for ``${name}``. Any
    other text stays as it is: scripts and configurations that objects hold have variables of their own."""

    def replacement(match: re.Match[str]) -> str:
        if match[2] not in values:
            return match[0]
        return match[0][1:] if match[1] else values[match[2]]

    return _each(value, replacement) if values else value


def placeholders(value: Any) -> set[str]:
    """Returns the name of each ``${name}`` in a value."""
    names = set[str]()

    def note(match: re.Match[str]) -> str:
        names.add(match[2])
        return match[0]

    _each(value, note)
    return names


def _each(value: Any, replace: Callable[[re.Match[str]], str]) -> Any:
    """Replaces the placeholders in every string and key of a value."""
    if isinstance(value, str):
        return _PLACEHOLDER.sub(replace, value)
    if isinstance(value, dict):
        return {_each(k, replace): _each(v, replace) for k, v in value.items()}
    if isinstance(value, list):
        return [_each(item, replace) for item in value]
    return value


def files_of(paths: Iterable[Path], problems: list[FileProblem]) -> list[Path]:
    """Returns the given files and the YAML files in the given folders. Adds to ``problems``."""
    files: list[Path] = []
    for path in paths:
        if path.is_dir():
            manifests = sorted(
                p for p in path.rglob("*") if p.suffix.lower() in SUFFIXES and not p.is_dir()
            )
            if not manifests:
                problems.append(FileProblem(str(path), 0, "", "contains no *.yaml file"))
            files += manifests
        elif path.is_file():
            files.append(path)
        else:
            problems.append(FileProblem(str(path), 0, "", "does not exist"))
    return files


def secret_problems(obj: Manifest) -> Iterator[tuple[tuple[str, ...], str]]:
    """The fields of a Secret that the API server would reject with a message that quotes the value, and why."""
    if (obj.get("apiVersion"), obj.get("kind")) != ("v1", "Secret"):
        return

    for name in ("data", "stringData"):
        entries = obj.get(name)
        if entries is not None and not isinstance(entries, dict):
            yield (name,), "a mapping is expected; is the space after a colon missing?"
            continue

        for key, value in (entries or {}).items():
            if not _SECRET_KEY.fullmatch(_PLACEHOLDER.sub("x", str(key))):
                problem = "a key may only have letters, digits, '-', '_' and '.'; is a space missing after a colon?"
                yield (name,), problem
            elif value is not None and not isinstance(value, str):
                type_name = {bool: "boolean", dict: "mapping", list: "list"}.get(
                    type(value), "number"
                )
                yield (
                    (name, str(key)),
                    f"a string is expected, not a {type_name}; put the value in quotes",
                )


def _validate(
    filled: Any,
    member: Any,
    lines: Mapping[int, Mapping[Any, int]],
    path: str,
    values: Mapping[str, str],
) -> list[FileProblem]:
    """Validates an object after `substitute`. ``member`` is the original object, which has the line numbers."""
    if not isinstance(member, dict):
        return [FileProblem(path, 0, "", f"an object is expected, not {type(member).__name__}")]

    line = min((lines.get(id(member)) or {"": 0}).values())
    missing = [name for name in ("apiVersion", "kind") if not isinstance(member.get(name), str)]
    problems = [FileProblem(path, line, name, "is missing or not a string") for name in missing]
    problems += [
        FileProblem(path, line_of(lines, member, field), ".".join(field), message)
        for field, message in secret_problems(member)
    ]
    meta = member.get("metadata")
    if isinstance(meta, dict) and isinstance(meta.get("name"), bool):
        where = line_of(lines, member, ["metadata", "name"])
        message = "a string is expected, not a boolean; put the value in quotes"
        return [*problems, FileProblem(path, where, "metadata.name", message)]

    if not isinstance(meta, dict) or not (meta.get("name") or meta.get("generateName")):
        problems.append(
            FileProblem(
                path, line_of(lines, member, ["metadata"]) or line, "metadata.name", "is missing"
            )
        )
        return problems

    for key in ("name", "namespace"):
        left = _PLACEHOLDER.search(str(filled["metadata"].get(key)))
        # No name may look like that, so that it can only be a placeholder; a value may be one that is filled later.
        if left and left[2] not in values:
            where = line_of(lines, member, ["metadata", key])
            problems.append(
                FileProblem(path, where, f"metadata.{key}", f"no value is known for {left[0]}")
            )
    return problems
