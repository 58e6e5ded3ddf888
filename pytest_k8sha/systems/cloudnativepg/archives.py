"""The Barman archive of a Cluster, configured in the Cluster or in an ObjectStore of the Barman Cloud plugin."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.rebuild.support import RecoveryInput
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

PLUGIN = "barman-cloud.cloudnative-pg.io"
PLUGIN_GROUP = "barmancloud.cnpg.io"
_CREDENTIALS = ("s3Credentials", "azureCredentials", "googleCredentials")


@dataclass(frozen=True)
class Archive:
    """The base backups and the WAL of one server name."""

    configuration: Object
    """``destinationPath``, ``endpointURL`` and the credentials. Empty if the ObjectStore was not found."""
    server_name: str
    namespace: str
    object_store_name: str = ""
    object_store: Object | None = None

    @property
    def is_missing(self) -> bool:
        """Whether it names an ObjectStore that does not exist."""
        name = self.object_store_name
        return bool(name) and self.object_store is None and not is_redacted(name)

    @property
    def address(self) -> tuple[str, str, str]:
        """The endpoint, path and server name."""
        endpoint = self.configuration.get("endpointURL") or ""
        path = self.configuration.get("destinationPath") or ""
        return endpoint.rstrip("/"), path.rstrip("/"), self.server_name

    @property
    def last_base_backup(self) -> str | None:
        """The time of the newest base backup that the plugin found. Empty if it found none; None without a report."""
        windows = value_at(self.object_store, "status.serverRecoveryWindow")
        if not windows or is_redacted(self.server_name):
            return None

        # Early releases of the plugin misspell the field.
        window = windows.get(self.server_name) or {}
        fields = (
            "lastSuccessfulBackupTime",
            "lastSuccussfulBackupTime",
            "firstRecoverabilityPoint",
        )
        return next((str(window[field]) for field in fields if window.get(field)), "")

    def secrets(self) -> list[str]:
        """Returns the names of the Secrets with its credentials and its certificate authority."""
        return sorted({name for name, _ in self.secret_keys()})

    def secret_keys(self) -> list[tuple[str, str]]:
        """Returns the name of each of those Secrets, with the key that it reads."""
        references = [self.configuration.get("endpointCA")]
        for field in _CREDENTIALS:
            references += (self.configuration.get(field) or {}).values()

        named = [ref for ref in references if isinstance(ref, dict) and ref.get("name")]
        return sorted((ref["name"], ref.get("key") or "") for ref in named)

    def store(self, objects: ClusterObjects) -> Store:
        endpoint, path, _ = self.address
        if not endpoint and is_redacted(path):
            # Only Azure has a host in the path.
            is_bucket = "azureCredentials" not in self.configuration
            return stores_of(objects).in_cloud("a bucket") if is_bucket else Store("")
        return stores_of(objects).at_address(endpoint or path, self.namespace)


def archive_of(objects: ClusterObjects | RecoveryInput, database: Object) -> Archive | None:
    """Returns the archive to which a Cluster writes. Raises `K8shaError` if its ObjectStore cannot be read."""
    in_tree = value_at(database, "spec.backup.barmanObjectStore")
    plugins = database["spec"].get("plugins") or []
    return _plugin_archive(objects, database, plugins) or in_tree_archive(
        database, in_tree, name_of(database)
    )


def recovered_archive(objects: ClusterObjects | RecoveryInput, database: Object) -> Archive | None:
    """Returns the archive from which a Cluster was bootstrapped."""
    source = value_at(database, "spec.bootstrap.recovery.source")
    for external in database["spec"].get("externalClusters") or []:
        if external.get("name") == source:
            in_tree = in_tree_archive(database, external.get("barmanObjectStore"), source)
            return in_tree or _plugin_archive(objects, database, [external.get("plugin") or {}])
    return None


def in_tree_archive(
    database: Object, configuration: Object | None, default_name: str
) -> Archive | None:
    """Returns the archive of a ``barmanObjectStore`` of a Cluster, if there is one."""
    if configuration is None:
        return None
    return Archive(
        configuration,
        configuration.get("serverName") or default_name,
        database["metadata"]["namespace"],
    )


def _plugin_archive(
    objects: ClusterObjects | RecoveryInput, database: Object, plugins: Sequence[Object]
) -> Archive | None:
    enabled = (
        plugin for plugin in plugins if plugin.get("name") == PLUGIN and plugin.get("enabled", True)
    )
    parameters = next(enabled, {}).get("parameters") or {}
    name = parameters.get("barmanObjectName")
    if not name:
        return None

    namespace = database["metadata"]["namespace"]
    server_name = parameters.get("serverName") or name_of(database)
    for obj in objects.list(PLUGIN_GROUP, "ObjectStore"):
        if (obj["metadata"]["namespace"], name_of(obj)) == (namespace, name):
            return Archive(
                value_at(obj, "spec.configuration") or {}, server_name, namespace, name, obj
            )
    return Archive({}, server_name, namespace, name)
