"""The versions and fields of custom resources, which a system describes for ``k8sha lint`` in its ``fields.yaml``."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache, cached_property
from pathlib import Path
from typing import Any

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.registry import ExtensionPoint, System
from pytest_k8sha.lint.api_versions import NotServed
from pytest_k8sha.lint.engine.shapes import Shape, read_bundle


class ResourceFields:
    """A ``fields.yaml``.

    It has the ``spec`` of each kind in the notation of `read_bundle`. Under ``versions`` it has the apiVersion that
    each kind is described for. ``unserved`` has the remedy for each API group that looks like the system's, and that
    nothing serves.
    """

    def __init__(self, file: Path) -> None:
        self._data: dict[str, Any] = yaml_io.load(file.read_text(), scalars="k8sha")
        self.unserved: Mapping[str, str] = self._data.get("unserved", {})

    @property
    def versions(self) -> dict[str, str]:
        return {
            kind: version for version, kinds in self._data["versions"].items() for kind in kinds
        }

    def describes(self, version: str, kind: str) -> bool:
        """Whether the file describes a kind in this version. If it lists several, `versions` has only the last."""
        return kind in self._data["versions"].get(version, ())

    @cached_property
    def specs(self) -> dict[str, Shape]:
        return read_bundle(self._data).kinds


DESCRIBED_GROUPS: ExtensionPoint[str] = ExtensionPoint("LintSupport.described_groups", str)
FILE_KINDS: ExtensionPoint[tuple[str, str]] = ExtensionPoint("LintSupport.file_kinds", tuple)


@cache
def fields_of(system: System) -> ResourceFields:
    return ResourceFields(system.fixtures.with_name("fields.yaml"))


def describe(version: str, kind: str) -> tuple[NotServed | None, Shape | None]:
    """Returns why a custom resource is not served, and the shape of its ``spec``. Either is None if no system knows.
    Another version of the right group is not judged, because a release may add one."""
    group = version.rpartition("/")[0]
    for system, described in DESCRIBED_GROUPS.items():
        if described != group:
            continue

        entry = fields_of(system)
        if group in entry.unserved:
            message = f"neither Kubernetes nor a current add-on serves {group}, so no controller acts on the object"
            return NotServed("apiVersion", message, entry.unserved[group]), None

        if served := entry.versions.get(kind):
            if not served.startswith(f"{group}/"):
                problem = NotServed(
                    "apiVersion", f"{group} has no kind {kind}", f"write apiVersion: {served}"
                )
                return problem, entry.specs[kind]
            return None, entry.specs[kind] if entry.describes(version, kind) else None
    return None, None
