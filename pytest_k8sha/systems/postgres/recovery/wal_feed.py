"""Answers the server's requests for WAL files, and records them.

PostgreSQL takes almost any failure of its restore_command for the end of the archive. So the backup tool runs in this
process, where an error stops the recovery. The server gets the files that were in the store when the recovery began.
"""

from __future__ import annotations

import re
import shutil
import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.systems.postgres.recovery.archive import SEGMENT_NAME, DefectiveBackup, parse_lsn
from pytest_k8sha.systems.postgres.recovery.diagnosis import WalReplay

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.systems.postgres.recovery.archive import BackupArchive, BaseBackup
    from pytest_k8sha.systems.postgres.recovery.server import ControlData, TemporaryServer
    from pytest_k8sha.systems.postgres.recovery.workspace import Workspace

_CREATE_TABLESPACE = re.compile(r'lsn: ([0-9A-F]+/[0-9A-F]+),.* desc: CREATE \d+ "[^"]')
"""A record in the output of pg_waldump. A tablespace inside the data directory has an empty location."""

_SYSTEM_ID = slice(24, 32)
"""The bytes of a segment's header that identify the database that wrote it."""


@dataclass
class WalFeed:
    """``stored`` has the files of the archive, with the time of their upload."""

    archive: BackupArchive
    backup: BaseBackup
    stored: dict[str, float]
    workspace: Workspace
    server: TemporaryServer
    control: ControlData

    def __post_init__(self) -> None:
        self.replay = WalReplay(self.backup, self.stored, self.control.segment_size)
        self._by_number = {self.replay.number(name): name for name in self.replay.segments}
        self._downloaded: dict[int, Path] = {}
        self._inspected: set[tuple[Path | None, Path]] = set()
        self._errors: dict[str, Inconclusive | DefectiveBackup] = {}

    def inspect_included_wal(self) -> None:
        """Inspects the segments inside the base backup, which the server reads if the archive lacks them."""
        previous = None
        for path in sorted((self.workspace.data / "pg_wal").iterdir()):
            if SEGMENT_NAME.fullmatch(path.name):
                self._inspect(previous, path)
                previous = path

    def answer(self) -> None:
        """Answers the request of restore_command.sh, if there is one."""
        request = self.workspace.data / "wal_request"
        if not request.exists():
            return

        name = request.read_text().strip()
        is_segment = bool(SEGMENT_NAME.fullmatch(name))
        is_stored = name in self.stored
        if is_segment:
            self.replay.requested.add(name)
            if is_stored:
                self._discard_all_but_neighbors(name)
                self._prepare(name)
        elif is_stored:
            self.replay.histories[name] = self._download(name).read_text(errors="replace")
        request.unlink()

        if is_segment and is_stored:
            self._prefetch_after(name)

    def _prefetch_after(self, name: str) -> None:
        """Prepares the next segment while the server replays this one."""
        following = self._by_number.get(self.replay.number(name) + 1)
        if following is None:
            return

        try:
            self._prepare(following)
        except (Inconclusive, DefectiveBackup) as error:
            self._errors[following] = error  # a recovery to a target time may never need it

    def _prepare(self, name: str) -> None:
        if name in self._errors:
            raise self._errors[name]

        number = self.replay.number(name)
        self._downloaded[number] = self._download(name)
        self._inspect(self._downloaded.get(number - 1), self._downloaded[number])

    def _download(self, name: str) -> Path:
        path = self.workspace.wal / name
        if not path.exists():
            self.archive.fetch_wal(name, path)
            self.server.grant(path)
        return path

    def _discard_all_but_neighbors(self, name: str) -> None:
        current = self.replay.number(name)
        for number in list(self._downloaded):
            if abs(number - current) > 1:
                self._downloaded.pop(number).unlink()

    def _inspect(self, previous: Path | None, segment: Path) -> None:
        """Records whether a segment is invalid. Raises `Inconclusive` if its replay would write outside the folder."""
        if (previous, segment) in self._inspected:
            return
        self._inspected.add((previous, segment))

        # A record may begin in the previous segment. pg_waldump needs both under the names of one timeline.
        links = []
        folder = self.workspace.folder / "inspected"
        folder.mkdir()
        try:
            for path in filter(None, [previous, segment]):
                link = folder / (segment.name[:8] + path.name[8:])
                link.symlink_to(path)
                links.append(link)
            result = self.server.run("pg_waldump", "--rmgr=Tablespace", links[0], links[-1])
        finally:
            shutil.rmtree(folder)

        if result.code or not self._has_size_and_origin(segment):
            self.replay.invalid.add(segment.name)

        positions = map(parse_lsn, _CREATE_TABLESPACE.findall(result.stdout))
        if any(position >= self.backup.start_lsn for position in positions):
            raise Inconclusive(
                f"WAL segment {segment.name} creates a tablespace, which PostgreSQL would write outside `workdir`",
                remedy="take a new base backup, whose tablespaces can be relocated",
            )

    def _has_size_and_origin(self, segment: Path) -> bool:
        with segment.open("rb") as file:
            header = file.read(_SYSTEM_ID.stop)

        system_id = int.from_bytes(header[_SYSTEM_ID], sys.byteorder)
        return (
            system_id == self.control.system_id
            and segment.stat().st_size == self.control.segment_size
        )
