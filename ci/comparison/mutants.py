"""Turns the files of mutants into manifests, so that many mutants fit into one run."""

from __future__ import annotations

import copy
import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import jsonpatch
import yaml

type Manifest = dict[str, Any]

TENANT_SUITES = {"tenancy", "escapes", "network", "probed-network", "tenant-crd"}
"""The base of their mutants is a tenant. For other suites, the same name means workloads."""

TIMES = {"now", "yesterday", "old"}
"""The variables that the steps of an input fill in, since the cache depends on the content of its files."""


class DoesNotApply(Exception):
    """A mutant changes an object or a field that the set-up lacks."""


@dataclass(frozen=True)
class Mutant:
    name: str
    owner: str
    """The system whose fixtures have it, or `core`."""
    base: Path | None
    fields: dict[str, Any]

    @property
    def changes_objects(self) -> bool:
        return bool(self.fields.get("patch") or self.fields.get("overlay"))

    @property
    def deletes_objects(self) -> bool:
        return any(change.get("delete") for change in self.fields.get("patch", []))

    def applied_to(self, objects: list[Manifest]) -> list[Manifest]:
        """Returns the objects with the patches and the overlay. Raises `DoesNotApply`."""
        changed = copy.deepcopy(objects)
        for change in self.fields.get("patch", []):
            changed = _patched(changed, change)
        return distinct([*changed, *self.fields.get("overlay", [])])


def load(sources: Path) -> Iterator[Mutant]:
    core = sources / "fixtures"
    for fixtures in [core, *sorted(sources.glob("pytest_k8sha/**/fixtures"))]:
        owner = "core" if fixtures == core else fixtures.parent.name
        for file in sorted(fixtures.glob("mutants/**/*.yaml")):
            if file.is_symlink() or file.parent.is_symlink():
                continue

            if owner == "core" and file.parent.name in TENANT_SUITES:
                folders = [core / "tenants"]
            else:
                folders = [fixtures, core / "workloads", core / "restore"]

            fields = yaml.safe_load(file.read_text())
            base = fields.get("base", "good")
            candidates = [folder / name for folder in folders for name in (f"{base}.yaml", base)]
            found = next((path for path in candidates if path.exists()), None)
            name = file.relative_to(fixtures / "mutants").with_suffix("")
            yield Mutant(f"{owner}/{name}", owner, found, fields)


@cache
def objects_in(path: Path | None) -> list[Manifest]:
    """Reads a file or a folder. Templates of charts and plans are no objects."""
    if path is None:
        return []

    files = sorted(path.glob("*.yaml")) if path.is_dir() else [path]
    documents = [each for file in files for each in yaml.safe_load_all(file.read_text())]
    return [each for each in documents if isinstance(each, dict) and "metadata" in each]


def distinct(objects: Iterable[Manifest]) -> list[Manifest]:
    """Keeps the last object of each name."""
    by_name = {}
    for each in objects:
        group = each.get("apiVersion", "").rpartition("/")[0]
        metadata = each.get("metadata", {})
        by_name[group, each.get("kind"), metadata.get("namespace"), metadata.get("name")] = each
    return list(by_name.values())


def filled(objects: list[Manifest], **values: str) -> list[Manifest]:
    """Gives each variable a value; by default its name."""

    def value_of(variable: re.Match[str]) -> str:
        name = variable[1]
        return variable[0] if name in TIMES else values.get(name, name)

    text = re.sub(r"\$\{([a-z][a-z-]*)\}", value_of, json.dumps(objects, default=str))
    result: list[Manifest] = json.loads(text)
    return result


def moved(objects: list[Manifest], suffix: str) -> list[Manifest]:
    """Adds a suffix to the namespaces, which keeps the objects of one mutant apart from those of others."""
    text = json.dumps(objects)
    for name in namespaces_of(objects) - {"kube-system", "default"}:
        for old in (f'"namespace": "{name}"', f'/metadata.name": "{name}"', f".{name}.svc"):
            before, _, after = old.rpartition(name)
            text = text.replace(old, f"{before}{name}-{suffix}{after}")

    result: list[Manifest] = json.loads(text)
    for each in result:
        if each.get("kind") == "Namespace":
            each["metadata"]["name"] += f"-{suffix}"
    return result


def namespaces_of(objects: list[Manifest]) -> set[str]:
    names = {each.get("metadata", {}).get("namespace") for each in objects}
    return {name for name in names if name}


def as_file(objects: Iterable[Manifest]) -> bytes:
    return "".join(f"---\n{json.dumps(each)}\n" for each in objects).encode()


def _patched(objects: list[Manifest], change: dict[str, Any]) -> list[Manifest]:
    if not any(_fits(change, each) for each in objects):
        raise DoesNotApply

    result = []
    for each in objects:
        if not _fits(change, each):
            result.append(each)
        elif not change.get("delete"):
            merged = _merged(each, change.get("patch") or {})
            try:
                result.append(jsonpatch.apply_patch(merged, change.get("steps", [])))
            except (jsonpatch.JsonPatchException, jsonpatch.JsonPointerException) as error:
                raise DoesNotApply from error
    return result


def _fits(change: dict[str, Any], manifest: Manifest) -> bool:
    found = {**manifest["metadata"], "kind": manifest.get("kind")}
    wanted = [key for key in ("kind", "name", "namespace") if change.get(key)]
    return all(found.get(key) == change[key] for key in wanted)


def _merged(target: Any, patch: Any) -> Any:
    """Applies a JSON merge patch (RFC 7396)."""
    if not isinstance(patch, dict):
        return patch

    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = _merged(result.get(key), value)
    return result
