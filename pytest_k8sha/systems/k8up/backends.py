"""The restic repository to which a Schedule writes its backups."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.stores import port_of, stores_of
from pytest_k8sha.extension import value_at
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store, Survives

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_TYPES = ("azure", "b2", "gcs", "local", "rest", "s3", "swift")
"""Of several types in one backend, K8up uses the first in this order."""


class Backend:
    """The backend of ``spec.backup``, with the defaults of its Schedule."""

    def __init__(self, schedule: Object) -> None:
        self._schedule = schedule.get("spec") or {}
        self._namespace = schedule["metadata"]["namespace"]

        # A PodConfig can add volumes and labels to the backup pod.
        self.has_pod_config = any(
            value_at(self._schedule, path) for path in ("podConfigRef", "backup.podConfigRef")
        )

        defaults = self._schedule.get("backend") or {}
        own = value_at(self._schedule, "backup.backend") or {}
        self._fields = defaults | own
        self._type = next((name for name in _TYPES if name in self._fields), "s3")
        self._settings = (defaults.get(self._type) or {}) | (own.get(self._type) or {})

    def secrets(self) -> list[str]:
        """Returns the names of the Secrets without which a backup pod does not start."""
        references = [
            value for key, value in (self._fields | self._settings).items() if "SecretRe" in key
        ]
        references += [source.get("secretRef") for source in self._fields.get("envFrom") or []]
        return [
            ref["name"] for ref in references if ref and ref.get("name") and not ref.get("optional")
        ]

    def variable_sources(self) -> list[tuple[str, str]]:
        """Returns the kind and name of each object that gives variables to a backup pod, such as its repository."""
        sources = []
        for source in self._fields.get("envFrom") or []:
            for field, kind in (("configMapRef", "ConfigMap"), ("secretRef", "Secret")):
                if field in source:
                    sources.append((kind, source[field].get("name", "")))
        return sources

    def may_be(self, repository: str) -> bool:
        """Whether the repository of a Snapshot may be this one. The operator's defaults fill the missing parts."""
        if is_redacted([repository, self._settings]):
            return True

        bucket = self._settings.get("bucket") or ""
        if self._type == "s3" and bucket and not repository.endswith(f"/{bucket}"):
            return False

        keys = ("endpoint", "url", "bucket", "container", "path", "mountPath")
        parts = [self._settings.get(key) or "" for key in keys]
        return all(part.rpartition("://")[2].rstrip("/") in repository for part in parts)

    def store(self, objects: ClusterObjects, default_address: str) -> Store:
        stores = stores_of(objects)
        if self._type == "local":
            return self._local_store(objects)
        if self._type in {"s3", "rest"}:
            return stores.at_address(self._address(default_address), self._namespace)
        return stores.in_cloud(f"a repository of type {self._type}")

    def port(self, default_address: str) -> int:
        """Returns the port to which a backup pod connects; 0 if that is unknown, or if there is none."""
        if self._type in {"local", "swift"}:
            return 0
        return port_of(self._address(default_address) if self._type in {"s3", "rest"} else "")

    def _address(self, default: str) -> str:
        return self._settings.get("endpoint") or self._settings.get("url") or default

    def _local_store(self, objects: ClusterObjects) -> Store:
        path = PurePosixPath(self._settings.get("mountPath") or "")
        volumes = {
            volume["name"]: volume for volume in value_at(self._schedule, "backup.volumes") or []
        }
        for mount in self._fields.get("volumeMounts") or []:
            if path.is_relative_to(mount["mountPath"]) and mount["name"] in volumes:
                return stores_of(objects).in_volume(volumes[mount["name"]], self._namespace)

        if self.has_pod_config or (volumes and is_redacted(path)):
            return Store("a directory of the backup pod")
        return Store("a directory that is deleted with the backup pod", Survives.NOTHING)
