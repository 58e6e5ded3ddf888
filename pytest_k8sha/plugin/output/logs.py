"""Saves the tails of the cluster logs next to the report after a failed run, before the clusters are deleted."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.plugin.session import Session

MAX_LOG_BYTES = 256 * 1024
"""The bytes that are kept from the end of one log."""
MAX_CLUSTER_BYTES = 16 * 1024 * 1024
"""The maximum total size of one cluster's logs, in bytes."""


def keep(session: Session) -> None:
    """Writes ``logs/CLUSTER/`` below ``--k8sha-out`` for each cluster that the run created, with secrets redacted. A
    failure becomes a note: this never raises, and changes no verdict."""
    from pytest_k8sha.clusters.providers.base import ClusterState

    if session.options.out is None or not session.folder.fleet_file.exists():
        return

    for name, entry in json.loads(session.folder.fleet_file.read_text())["clusters"].items():
        if entry.get("reused") or not entry.get("place"):
            continue

        folder = session.options.out / "logs" / name
        try:
            count = _write(session, ClusterState.load(Path(entry["place"])), folder)
        except (K8shaError, OSError) as error:
            session.notes.append(f"the logs of cluster {name} could not be saved: {error}")
        else:
            if count:
                session.notes.append(f"the tails of {count} logs of cluster {name} are in {folder}")


def _write(session: Session, state: ClusterState, folder: Path) -> int:
    """Writes the logs, most recently modified first, and returns how many were written."""
    logs = session.registry.get(state.provider).logs(state)
    left = MAX_CLUSTER_BYTES
    count = 0
    for name, path in sorted(logs.items(), key=lambda item: -_modified(item[1])):
        if left <= 0 or not path.is_file():
            continue

        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - MAX_LOG_BYTES))
            text = file.read(MAX_LOG_BYTES).decode("utf-8", "replace")

        if not text.strip():
            continue

        target = folder / f"{re.sub(r'[^A-Za-z0-9._/-]', '_', name)}.log"
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target.write_text(str(session.redact(text)))
        left -= len(text)
        count += 1
    return count


def _modified(path: Path) -> float:
    return path.stat().st_mtime if path.exists() else 0.0
