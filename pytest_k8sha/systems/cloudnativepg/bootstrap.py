"""What the operator would do with a Cluster that is created again from its current manifest, without its volumes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import reconciled_by
from pytest_k8sha.extension import (
    Finding,
    Object,
    annotations_of,
    owner_of,
    value_at,
)
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.systems.cloudnativepg.archives import Archive, archive_of, recovered_archive
from pytest_k8sha.systems.cloudnativepg.replicas import is_replica

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.rebuild.support import RecoveryInput

GROUP = "postgresql.cnpg.io"
SKIP_CHECK = "cnpg.io/skipEmptyWalArchiveCheck"
_REMEDY = (
    "prepare a change to merge before a rebuild, and not earlier: bootstrap.recovery from the current archive, with "
    "the same database and owner, and a new serverName to archive to. Test it under another name and serverName, "
    "and accept this with that reason. Do not delete the running Cluster or empty its archive"
)


def findings(source: RecoveryInput) -> Iterator[Finding]:
    """Judges each Cluster that has backups, or was recovered from one."""
    for database in source.list(GROUP, "Cluster"):
        if is_replica(database):
            continue

        if value_at(database, "spec.bootstrap.recovery") is not None:
            yield from _with_recovery(source, database)
        elif source.cluster:  # in manifests, it may be the first installation
            yield from _without_recovery(source, database)


def _creator(database: Object) -> str:
    """Names what would create a Cluster again before anybody can edit it; empty if nothing would."""
    owner = owner_of(database)
    return f"{owner['kind']} {owner['name']}" if owner else reconciled_by(database)


def _failed(database: Object, code: str, seen: str) -> Finding:
    return Finding.failed(database, seen, remedy=_REMEDY, code=code, field="spec.bootstrap")


def _without_recovery(source: RecoveryInput, database: Object) -> Iterator[Finding]:
    creator = _creator(database)
    has_backups = archive_of(source, database) or value_at(database, "spec.backup.volumeSnapshot")
    if not creator or not has_backups:
        return

    settings = value_at(database, "spec.bootstrap") or {}
    if settings.get("pg_basebackup") or value_at(settings, "initdb.import"):
        seen = f"{creator} would recreate it from the server that it was once copied from, and not from its backups"
        yield _failed(database, "outdated-source", seen)
    else:
        seen = (
            f"{creator} would recreate it with initdb, so its clients would get an empty database"
        )
        yield _failed(database, "starts-empty", seen)


def _with_recovery(source: RecoveryInput, database: Object) -> Iterator[Finding]:
    written = archive_of(source, database)
    read = recovered_archive(source, database)
    is_refused = written is not None and annotations_of(database).get(SKIP_CHECK) != "enabled"
    is_same = _is_same_folder(written, read) if written and read else None

    if is_refused and is_redacted(annotations_of(database).get(SKIP_CHECK)):
        yield Finding.skipped(database, f"its annotations {REDACTED}")
    elif is_same and is_refused:
        seen = "it recovers from the folder into which it archives, and a new Cluster needs that folder empty"
        refused = _failed(database, "archive-not-empty", seen)
        if not source.cluster:
            refused = replace(
                refused,
                remedy=f"for a new Cluster, archive to another serverName. If it runs, {_REMEDY}",
            )
        yield refused
    elif (
        source.cluster
    ):  # in manifests, any other source may be meant for a recovery that is yet to happen
        yield from _other_source(database, written, is_same=is_same, is_refused=is_refused)


def _other_source(
    database: Object, written: Archive | None, *, is_same: bool | None, is_refused: bool
) -> Iterator[Finding]:
    recovery = database["spec"]["bootstrap"]["recovery"]
    creator = _creator(database)
    target = recovery.get("recoveryTarget") or {}
    if recovery.get("backup") or recovery.get("volumeSnapshots"):
        kind = "Backup" if recovery.get("backup") else "VolumeSnapshot"
        seen = f"it recovers from a {kind} object, which would be lost with the cluster"
    elif written is None:
        return  # a copy of another database, without backups of its own
    elif is_same is None:
        yield Finding.skipped(
            database, "the source of its recovery cannot be compared with its archive"
        )
        return
    elif not is_same:
        seen = "it recovers from another folder than the one into which it archives, so its own writes would be missing"
    elif any(
        value for key, value in target.items() if key.startswith("target") and key != "targetTLI"
    ):
        seen = "it recovers to a fixed recoveryTarget, so all later writes would be missing"
    else:
        yield Finding.passed(database, "bootstrap.recovery names the archive to which it writes")
        return

    if is_refused:
        seen += ". The operator would also refuse to archive into its current folder, which is not empty"
    if creator:
        seen = f"{creator} would recreate it, and {seen}"
    yield replace(_failed(database, "outdated-source", seen), suggestion=not (creator and written))


def _is_same_folder(written: Archive, read: Archive) -> bool | None:
    """Compares two archives. None if a value is unknown. In a copy, equal values have equal placeholders."""
    if is_redacted(written.server_name) != is_redacted(read.server_name):
        return None
    if written.server_name != read.server_name:
        return False
    if written.object_store_name and written.object_store_name == read.object_store_name:
        return True
    if not (written.configuration and read.configuration):
        return None
    if written.address == read.address:
        return True

    # Two endpoints may be names of one store, and placeholders may differ by a trailing slash.
    _, written_path, _ = written.address
    _, read_path, _ = read.address
    return None if written_path == read_path or is_redacted(read_path) else False
