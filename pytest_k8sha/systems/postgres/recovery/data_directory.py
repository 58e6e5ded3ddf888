"""Makes a restored data directory independent of the machine that it came from."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.systems.postgres.recovery.archive import Defect, DefectiveBackup

if TYPE_CHECKING:
    from pytest_k8sha.systems.postgres.recovery.workspace import Workspace

_REQUIRED = ("PG_VERSION", "backup_label", "global/pg_control", "global/pg_filenode.map")
_REMOVED = (
    "pg_hba.conf",
    "pg_ident.conf",
    "postgresql.auto.conf",
    "postgresql.conf",
    "postmaster.pid",
    "recovery.conf",
    "standby.signal",
    "tablespace_map",  # PostgreSQL would link to the original locations again
)
_DATABASE_CATALOG = "global/1262"
_LOCALE = re.compile(rb"[a-z]{2}_[A-Z]{2}\.(?i:utf-?8)")


def isolate(workspace: Workspace) -> None:
    """Removes the configuration, and each link that leaves the workspace. Raises `DefectiveBackup`."""
    for path in restored_paths(workspace):
        if path.is_symlink() and not Path(os.path.realpath(path)).is_relative_to(workspace.folder):
            path.unlink()

    for name in _REQUIRED:
        if not (workspace.data / name).is_file():
            raise DefectiveBackup(Defect.BASE_BACKUP_DAMAGED, f"the base backup has no file {name}")

    for name in _REMOVED:
        (workspace.data / name).unlink(missing_ok=True)

    (workspace.data / "pg_wal").mkdir(exist_ok=True)
    workspace.data.chmod(0o700)


def restored_paths(workspace: Workspace) -> Iterator[Path]:
    """Yields everything in the data directory and the tablespaces, without following links."""
    for parent, folders, files in chain(os.walk(workspace.data), os.walk(workspace.tablespaces)):
        for name in (*folders, *files):
            yield Path(parent, name)


def is_from_standby(workspace: Workspace) -> bool:
    """Whether the base backup was taken on a standby. Call it before the server starts."""
    return b"BACKUP FROM: standby" in (workspace.data / "backup_label").read_bytes().splitlines()


def provide_locales(workspace: Workspace) -> dict[str, str]:
    """Compiles the locales of the databases if this machine lacks one, and returns the variables that select them.

    The names are taken from the file of pg_database, because no session starts without its database's locale.
    """
    catalog = workspace.data / _DATABASE_CATALOG
    if not catalog.is_file() or not shutil.which("localedef"):
        return {}

    names = {name.decode() for name in _LOCALE.findall(catalog.read_bytes())}
    installed = workspace.run(["locale", "-a"], os.environ).stdout.lower().split()
    if all(name.lower().replace("-", "") in installed for name in names):
        return {}

    folder = workspace.data / "k8sha_locales"
    folder.mkdir()
    for name in sorted(names):
        # If this fails, so does the first connection, whose error names the remedy.
        language = name.partition(".")[0]
        workspace.run(
            commands.argv("localedef -f UTF-8 -i {} {}", language, folder / name), os.environ
        )
    return {"LOCPATH": str(folder)}
