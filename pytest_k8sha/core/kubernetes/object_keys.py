"""The identity of an object, which is the same in all versions of its API.

Source: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change


@dataclass(frozen=True, order=True)
class Key:
    """Identifies an object, regardless of its API version."""

    group: str
    kind: str
    namespace: str
    name: str
    version: str = field(default="", compare=False, repr=False)
    """The version in which the object was read or written, such as ``v1beta1``; empty if that is not known."""

    @classmethod
    def of(cls, obj: Mapping[str, Any]) -> Key:
        metadata = obj.get("metadata") or {}
        group, _, version = str(obj.get("apiVersion", "")).rpartition("/")
        namespace = metadata.get("namespace") or ""
        return cls(group, obj.get("kind", ""), namespace, metadata.get("name") or "", version)

    @classmethod
    def of_change(cls, change: Change) -> Key:
        group, _, version = change.api_version.rpartition("/")
        return cls(group, change.kind, change.namespace, change.name, version)

    @property
    def api_version(self) -> str:
        """The group and the version, with ``*`` for an unknown version."""
        if not self.group:
            return self.version or "v1"
        return f"{self.group}/{self.version or '*'}"

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(self.kind, self.name, self.namespace, self.api_version)

    @property
    def qualified(self) -> str:
        """The kind with its group, where it has one: ``Deployment.apps``."""
        return f"{self.kind}.{self.group}" if self.group else self.kind

    @property
    def place(self) -> str:
        """The name, with its namespace if it has one: ``shop/web``."""
        return "/".join(filter(None, (self.namespace, self.name)))

    def __str__(self) -> str:
        return f"{self.kind} {self.place}"
