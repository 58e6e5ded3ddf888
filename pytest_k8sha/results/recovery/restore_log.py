"""Collects the real restores of checks and drill steps from the lines of records."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

from pytest_k8sha.core.safety import hash_chain, record_line
from pytest_k8sha.experiments.backups.real_restores import STEP_FIELD, TABLE
from pytest_k8sha.results import copies
from pytest_k8sha.results.fields import Else, reader
from pytest_k8sha.results.recovery.rows import EARLIER_RESTORES, RestoreRow

if TYPE_CHECKING:
    from pathlib import Path

MARKERS = (f'"{TABLE}":'.encode(), f'"{STEP_FIELD}":'.encode())
"""A line with a restore of its own run has one of these."""
_EARLIER_MARKER = f'"{EARLIER_RESTORES}":'.encode()
_CONTEXT_MARKERS = (b'"kind":"run.start"', b'"kind":"cluster"', b'"kind":"drill.start"')

_read_rows = reader(Annotated[tuple[Annotated[RestoreRow, Else()], ...], Else(())])
_read_tables = reader(Annotated[dict[str, Any], Else({})])


class RestoreLog:
    """Keeps every restore, also those of a result that a later run replaced: it may have restored other data."""

    def __init__(self) -> None:
        self._restores: list[RestoreRow] = []
        self._uids: dict[tuple[str, str], str] = {}
        """By run and name of the cluster."""
        self._drill_names: dict[str, str] = {}

    def add(self, line: hash_chain.Line, run: str) -> None:
        """Reads a line of any kind."""
        data = line["data"]
        drill = str(data.get("drill"))
        match line["kind"]:
            case "cluster" if cluster_uid(data):
                self._uids[run, str(data.get("name"))] = cluster_uid(data)
            case "drill.start":
                self._drill_names[drill] = str(data.get("name"))
            case "drill.step":
                source = f"drill {self._drill_names.get(drill, drill)}, step {data.get('id')}"
                self._add_rows(data.get(STEP_FIELD), run, source, line["time"])
            case "result" if "tables" in data:
                source = str(data.get("check") or data.get("nodeid"))
                self._add_rows(_read_tables(data["tables"]).get(TABLE), run, source, line["time"])
            case _:
                pass

    def restores(self) -> list[RestoreRow]:
        """Returns the restores, oldest first."""
        # A run can describe a cluster after a result that concerns it.
        restores = [
            replace(restore, cluster_uid=self._uids.get((restore.run, restore.cluster), ""))
            for restore in self._restores
        ]
        return sorted(restores, key=lambda restore: restore.order)

    def _add_rows(self, rows: object, run: str, source: str, time: str) -> None:
        for restore in _read_rows(rows):
            self._restores.append(replace(restore, run=run, source=source, recorded=time))


def cluster_uid(facts: Mapping[str, Any]) -> str:
    """Returns the UID of a cluster. Each copy has a new one, so it is identified by that of its source."""
    return str(facts.get("source_uid" if copies.is_twin(facts) else "uid") or "")


def earlier_restores(tables: object) -> list[RestoreRow]:
    """Returns the restores that the tables of a result cite from other records."""
    return list(_read_rows(_read_tables(tables).get(EARLIER_RESTORES)))


def restores_in(record: Path, *, with_earlier: bool = False) -> list[RestoreRow]:
    """Returns the restores of a record, and optionally those that it cites. Raises `UsageError`.

    It parses and verifies only the lines that matter, because a folder can have the records of years.
    """
    markers = (*MARKERS, _EARLIER_MARKER) if with_earlier else MARKERS
    if not any(marker in text for text in hash_chain.raw_lines(record) for marker in markers):
        return []

    log = RestoreLog()
    cited = []
    run = ""
    is_changed = False
    for text in hash_chain.raw_lines(record):
        if not any(marker in text for marker in (*markers, *_CONTEXT_MARKERS)):
            continue

        raw = text.rstrip(b"\n")
        line = record_line.parse(raw)
        if line is None or record_line.damage(raw, line):
            is_changed = True
        if line is None:
            continue

        if line["kind"] == "run.start":
            run = str(line["data"].get("run"))
        log.add(line, run)
        if with_earlier:
            cited += earlier_restores(line["data"].get("tables"))

    restores = [*cited, *log.restores()]
    if is_changed:
        return [restore.from_changed_record() for restore in restores]
    return restores
