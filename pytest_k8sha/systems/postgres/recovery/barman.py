"""Reads the backups that CloudNativePG or another user of barman-cloud wrote to S3."""

from __future__ import annotations

import json
import os
import posixpath
import re
from contextlib import suppress
from datetime import datetime
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.postgres.recovery.archive import (
    WAL_OBJECT,
    BaseBackup,
    Defect,
    DefectiveBackup,
    parse_lsn,
)
from pytest_k8sha.systems.postgres.recovery.barman_bucket import BarmanBucket
from pytest_k8sha.systems.postgres.recovery.workspace import (
    Workspace,
    describe_exit,
    require_program,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.runtime.processes import Completed
    from pytest_k8sha.experiments.backups.buckets import Item
    from pytest_k8sha.systems.postgres.recovery.plan import BarmanPlan

_LIST = "barman-cloud-backup-list"
_RESTORE = "barman-cloud-restore"
_WAL_RESTORE = "barman-cloud-wal-restore"
_SAME_VERSION = (
    "install the version of Barman that wrote the backup, with the library for its compression"
)


class Barman:
    """See `BackupArchive`. It uses the default AWS credentials."""

    def __init__(self, plan: BarmanPlan, workspace: Workspace) -> None:
        if not plan.destination_path.startswith("s3://"):
            raise NotEvaluated(
                "only a Barman store whose destinationPath starts with s3:// can be recovered"
            )
        if not find_spec("boto3"):
            raise NotEvaluated("S3 needs boto3", remedy="pip install boto3")
        require_program(_RESTORE, "barman-cli-cloud")

        bucket, _, folder = plan.destination_path.removeprefix("s3://").partition("/")
        self._plan = plan
        self._workspace = workspace
        self._bucket = BarmanBucket(bucket, plan.endpoint_url)
        self._root = posixpath.join(folder.lstrip("/"), "")
        self._prefix = posixpath.join(self._root, plan.server_name, "")
        self._catalog: dict[str, dict[str, Any]] = {}
        self._wal_keys: dict[str, str] = {}

    def base_backups(self) -> list[BaseBackup]:
        self._require_server()
        stored = [item.key for item in self._bucket.items(f"{self._prefix}base/")]

        result = self._run(_LIST, format="json")
        if result.code:
            raise Inconclusive(describe_exit(_LIST, result))
        entries = json.loads(result.stdout)["backups_list"]
        self._catalog = {entry["backup_id"]: entry for entry in entries}

        # Barman omits a backup whose description it cannot read, and still exits with 0.
        newest = max((key for key in stored if key.endswith("/backup.info")), default="")
        if newest and newest.split("/")[-2] not in self._catalog:
            remedy = f"check that the credentials may read it, and {_SAME_VERSION}"
            raise Inconclusive(f"Barman cannot read {newest}", remedy=remedy)

        return [self._base_backup(entry) for entry in entries if entry["status"] == "DONE"]

    def size(self, backup: BaseBackup) -> int:
        stored = sum(map(self._bucket.unpacked_size, self._tar_files(backup)))
        return max(stored, int(self._catalog[backup.name].get("cluster_size") or 0))

    def wal_files(self, backup: BaseBackup) -> dict[str, float]:
        prefix = f"{self._prefix}wals/"
        timeline = backup.first_segment[:8]
        uploaded = {}
        for item in self._bucket.items(prefix, after=prefix + timeline):
            match = WAL_OBJECT.fullmatch(posixpath.basename(item.key))
            if match:
                uploaded[match["name"]] = item.modified
                self._wal_keys[match["name"]] = item.key
        return uploaded

    def unpack(self, backup: BaseBackup) -> None:
        entry = self._catalog[backup.name]
        if entry.get("snapshots_info"):
            raise NotEvaluated(f"base backup {backup.name} consists of disk snapshots")

        relocations = []
        expected = {"data"}
        for name, oid, _ in entry.get("tablespaces") or []:
            if ":" in name:  # Barman would ignore the rule, and write to the original location
                raise NotEvaluated(
                    "Barman cannot relocate a tablespace with a colon in its name", value=name
                )
            relocations.append(f"{name}:{self._workspace.tablespaces / str(int(oid))}")
            expected.add(str(oid))

        files = self._tar_files(backup)
        absent = expected - {posixpath.basename(item.key).partition(".")[0] for item in files}
        if absent:
            problem = f"the store has no {min(absent)}.tar of base backup {backup.name}"
            raise DefectiveBackup(Defect.BASE_BACKUP_DAMAGED, problem)

        result = self._run(_RESTORE, backup.name, self._workspace.data, tablespace=relocations)
        if result.code:
            # Barman has one exit code for a damaged file, a denied request and a missing library.
            for item in files:
                self._require_intact(item.key, Defect.BASE_BACKUP_DAMAGED)
            raise Inconclusive(describe_exit(_RESTORE, result), remedy=_SAME_VERSION)

    def verify(self, backup: BaseBackup) -> None:
        # Barman unpacks a stream, and never compares the CRC at the end of a gzip file.
        for item in self._tar_files(backup):
            if item.key.endswith(".gz"):
                self._require_intact(item.key, Defect.BASE_BACKUP_DAMAGED)

    def has_file_checksums(self, backup: BaseBackup) -> bool:
        # These formats always have a checksum. A plain tar file has none for its content.
        suffixes = (".gz", ".bz2", ".snappy")
        return all(item.key.endswith(suffixes) for item in self._tar_files(backup))

    def fetch_wal(self, name: str, destination: Path) -> None:
        result = self._run(_WAL_RESTORE, name, destination)
        if result.code:
            self._require_intact(self._wal_keys[name], Defect.WAL_DAMAGED)
            problem = f"WAL file {name}: {describe_exit(_WAL_RESTORE, result)}"
            raise Inconclusive(problem, remedy=_SAME_VERSION)

    def _require_server(self) -> None:
        if self._bucket.folders(self._prefix):
            return

        problem = f"{self._plan.destination_path} has nothing under the server name {self._plan.server_name}"
        with suppress(Inconclusive):  # the credentials may be limited to one server
            others = self._bucket.folders(self._root)
            if others:
                problem += f"; it has {listed(others)}"
        raise DefectiveBackup(Defect.WRONG_SERVER, problem)

    def _require_intact(self, key: str, defect: Defect) -> None:
        if self._bucket.is_damaged(key, self._workspace.check_limits):
            raise DefectiveBackup(defect, f"{key} is truncated or corrupt")

    def _tar_files(self, backup: BaseBackup) -> list[Item]:
        items = self._bucket.items(f"{self._prefix}base/{backup.name}/")
        return [item for item in items if ".tar" in posixpath.basename(item.key)]

    def _base_backup(self, entry: dict[str, Any]) -> BaseBackup:
        name = entry["backup_id"]
        try:
            ended = entry.get("end_time_iso") or self._stored_end_time(name)
            return BaseBackup(
                name=name,
                major_version=int(entry["version"]) // 10000,
                ended=datetime.fromisoformat(ended).timestamp(),
                first_segment=entry["begin_wal"],
                last_segment=entry["end_wal"],
                start_lsn=parse_lsn(entry["begin_xlog"] or ""),
                end_lsn=parse_lsn(entry["end_xlog"] or ""),
            )
        except TypeError, ValueError:
            problem = f"backup.info of base backup {name} is incomplete"
            raise DefectiveBackup(Defect.BASE_BACKUP_DAMAGED, problem) from None

    def _stored_end_time(self, name: str) -> str:
        """Older versions of Barman list the time without its zone, which backup.info has."""
        description = self._bucket.text(f"{self._prefix}base/{name}/backup.info")
        match = re.search(r"^end_time=(.+)$", description, re.MULTILINE)
        return match[1] if match else ""

    def _run(self, program: str, *operands: object, **options: object) -> Completed:
        plan = self._plan
        flags = commands.options(endpoint_url=plan.endpoint_url, **options)
        arguments = commands.argv(
            "{} {}", flags, [plan.destination_path, plan.server_name, *operands]
        )
        return self._workspace.run([program, *arguments], os.environ)
