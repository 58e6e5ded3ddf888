"""Adds the last real restores of earlier runs and drills to a result with recovery points.

The record then has all that its table shows, so every later report of it is the same.
"""

from __future__ import annotations

from dataclasses import asdict
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.results.fields import read
from pytest_k8sha.results.recovery.restore_log import restores_in
from pytest_k8sha.results.recovery.rows import (
    EARLIER_RESTORES,
    POINTS,
    PointRow,
    RestoreRow,
    deciding_restore,
)

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.plugin.session import Session

_DEFAULT_FOLDER = "k8sha-out"
_RECORDS = "record*.jsonl"
_PLACES_IN_OUTPUT = (_RECORDS, f"*/{_RECORDS}", f"*/*/{_RECORDS}")
"""These include earlier/ and drills/ID/. The depth is limited, because the output folder can be any folder."""


class EarlierRestores:
    """Reads the output folder, ``k8sha-out``, the compared records and the trials of a nightly store, once."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def add_to(self, result: dict[str, Any], cluster_uid: str) -> None:
        """Adds the restores of the data in the result's rows. A filtered run thus gets none of other teams."""
        if not cluster_uid or not self._by_data:
            return

        names: set[str] = set()
        for row in result["tables"][POINTS]:
            names |= read(PointRow, row).names

        cited: list[RestoreRow] = []
        for name in sorted(names):
            restores = self._by_data.get((cluster_uid, name), [])
            cited += filter(None, [deciding_restore(restores), *restores[-1:]])

        if cited:
            rows = [asdict(restore) for restore in dict.fromkeys(cited)]
            result["tables"] = {**result["tables"], EARLIER_RESTORES: rows}

    @cached_property
    def _by_data(self) -> dict[tuple[str, str], list[RestoreRow]]:
        """The restores by the UID of their cluster and by their data, oldest first."""
        compared = self._compared_records()
        restores = []
        for path in sorted(compared | self._other_records()):
            try:
                # Each night passes on what it cites, so a restore outlasts the store's retention.
                restores += restores_in(path, with_earlier=path in compared)
            except UsageError as error:
                self._session.notes.append(f"Earlier real restores may be missing: {error}")

        restores.sort(key=lambda restore: restore.order)
        return grouped(((restore.cluster_uid, restore.data), restore) for restore in restores)

    def _compared_records(self) -> set[Path]:
        records: set[Path] = set()
        for path in self._session.options.compare:
            records.update(path.glob(_RECORDS) if path.is_dir() else [path])
        return records

    def _other_records(self) -> set[Path]:
        config = self._session.config
        options = self._session.options
        records: set[Path] = set()
        for folder in filter(None, {options.out, config.invocation_params.dir / _DEFAULT_FOLDER}):
            for pattern in _PLACES_IN_OUTPUT:
                records.update(folder.glob(pattern))

        trials = config.getoption("k8sha_trials", None)
        if trials:
            records.update(trials.rglob(_RECORDS))

        # Reports read the restores of the run's own record.
        return {path for path in records if path != options.record and path.is_file()}
