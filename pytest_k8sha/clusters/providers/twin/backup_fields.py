"""The fields of backup tools that a snapshot keeps: which claim was saved, when, and on which host.

Their names, such as ``result`` and ``paths``, are too common to be kept in every kind.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from pytest_k8sha.clusters.providers.twin import placeholders
from pytest_k8sha.core.kubernetes.objects import Object, group_of

_FIELDS = {
    "velero.io/Backup": "status.expiration",
    "velero.io/BackupRepository": "spec.backupStorageLocation spec.volumeNamespace",
    "velero.io/BackupStorageLocation": "spec.config.s3Url spec.config.storeEndpoint spec.config.region",
    "velero.io/DataDownload": "spec.sourceNamespace spec.targetVolume.pvc",
    "velero.io/DataUpload": "spec.sourceNamespace spec.sourcePVC",
    "velero.io/PodVolumeBackup": "spec.volume",
    "postgresql.cnpg.io/Backup": "status.serverName",
    "postgresql.cnpg.io/Cluster": (
        "spec.backup.barmanObjectStore.endpointURL spec.backup.barmanObjectStore.serverName "
        "spec.plugins.parameters.barmanObjectName spec.plugins.parameters.serverName "
        "status.lastSuccessfulBackupByMethod.barmanObjectStore status.lastSuccessfulBackupByMethod.volumeSnapshot"
    ),
    "barmancloud.cnpg.io/ObjectStore": "spec.configuration.endpointURL",
    "volsync.backube/ReplicationSource": (
        "spec.sourcePVC spec.restic.repository spec.rclone.rcloneConfig spec.rsync.address spec.rsyncTLS.address "
        "spec.restic.copyMethod status.lastSyncDuration status.latestMoverStatus.result"
    ),
    "k8up.io/Schedule": (
        "spec.backup.schedule spec.backend.s3.endpoint spec.backend.rest.url spec.backup.backend.s3.endpoint "
        "spec.backup.backend.rest.url"
    ),
    "longhorn.io/BackupTarget": "spec.backupTargetURL spec.credentialSecret",
    "k8up.io/Snapshot": "spec.date spec.paths",
}
_MOVER = "spec.*.moverPodLabels.* spec.*.moverServiceAccount"
_REBUILD_FIELDS = {
    "argoproj.io/Application": (
        "spec.source.repoURL spec.sources.repoURL spec.destination.server spec.project status.controllerNamespace "
        "status.sourceType status.operationState.syncResult.resources.hookType"
    ),
    "external-secrets.io/ClusterSecretStore": "spec.provider.vault.server",
    "external-secrets.io/ExternalSecret": "spec.secretStoreRef.kind spec.secretStoreRef.name",
    "external-secrets.io/SecretStore": "spec.provider.vault.server",
    "helm.toolkit.fluxcd.io/HelmRelease": (
        "spec.targetNamespace spec.valuesFrom.kind spec.valuesFrom.name status.inventory.entries.id"
    ),
    "kustomize.toolkit.fluxcd.io/Kustomization": "status.inventory.entries.id",
    "source.toolkit.fluxcd.io/GitRepository": "spec.url",
    "source.toolkit.fluxcd.io/HelmRepository": "spec.url",
    "source.toolkit.fluxcd.io/OCIRepository": "spec.url",
    "postgresql.cnpg.io/Cluster": (
        "spec.replica.primary spec.replica.self spec.replica.source spec.externalClusters.name status.systemID "
        "spec.bootstrap.recovery.source spec.backup.barmanObjectStore.s3Credentials.*.name "
        "spec.externalClusters.barmanObjectStore.endpointURL spec.externalClusters.barmanObjectStore.serverName "
        "spec.externalClusters.plugin.parameters.barmanObjectName spec.externalClusters.plugin.parameters.serverName"
    ),
    "barmancloud.cnpg.io/ObjectStore": "spec.configuration.s3Credentials.*.name",
    "velero.io/BackupStorageLocation": "spec.credential.name",
    "volsync.backube/ReplicationSource": _MOVER,
    "volsync.backube/ReplicationDestination": f"{_MOVER} spec.restic.repository spec.rclone.rcloneConfig",
}
"""What a rebuild would read: the hosts of its sources, and the names of objects. ``*`` stands for each key."""
# A name, host, path or time, or a schedule such as "@daily-random".
_PLAIN = re.compile(r"@?[\w./-]{1,300}(:\d{1,5})?|\d{4}-[\dT:.+-]{14,30}Z?")


def restore(original: Object, redacted: Object) -> Object:
    """Returns the redacted object with the original values of these fields. A URL keeps its scheme, host and port."""
    kind = f"{group_of(original)}/{original.get('kind')}"
    for path in (*_FIELDS.get(kind, "").split(), *_REBUILD_FIELDS.get(kind, "").split()):
        redacted = _restored(original, redacted, path.split("."))
    return redacted


def _restored(original: Any, redacted: Any, path: Sequence[str]) -> Any:
    if isinstance(original, list):
        return [_restored(a, b, path) for a, b in zip(original, redacted, strict=True)]
    if path and isinstance(original, dict) and path[0] == "*":
        return {key: _restored(value, redacted[key], path[1:]) for key, value in original.items()}
    if path and isinstance(original, dict) and path[0] in original:
        key = path[0]
        return {**redacted, key: _restored(original[key], redacted[key], path[1:])}
    if path or not isinstance(original, str):
        return redacted

    if "://" in original:
        # An NFS URL has a colon without a port: nfs://host:/path.
        return placeholders.url(re.sub(r"^(nfs://[\w.-]+):/", r"\1/", original))
    return original if _PLAIN.fullmatch(original) else redacted
