"""Reads the nights of a store for the history, and writes the history page into the store."""

from __future__ import annotations

import re
import threading
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.text import plural
from pytest_k8sha.nightly.baseline import NIGHT, Baseline
from pytest_k8sha.nightly.history import page
from pytest_k8sha.nightly.history.build import build
from pytest_k8sha.nightly.history.nights import Sources
from pytest_k8sha.nightly.night import SARIF
from pytest_k8sha.nightly.night_index import copy_index
from pytest_k8sha.results.store import FolderStore, Store

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Rule

TIME_LIMIT = 60.0
"""Seconds after which a nightly run stops waiting for the page."""
SIZE_LIMIT = 128 * 2**20
"""A nightly run reads the newest nights up to this many bytes of records, and at least two."""

_RECORD_KEY = re.compile(r"nights/([^/]+)/record[^/]*\.jsonl")
_TRIAL_KEY = re.compile(r"trials/(?:.+/)?(?:record[^/]*\.jsonl|drill\.yaml)")


def record_keys(store: Store) -> dict[str, list[str]]:
    """Returns the keys of each night's records, oldest night first. Raises `EnvironmentFailure`."""
    try:
        reported = Baseline.load(store).nights
    except EnvironmentFailure:
        # The listing has the same nights, and raises if the store itself fails.
        reported = []

    listed: dict[str, list[str]] = {}
    for key in store.list_keys("nights"):
        match = _RECORD_KEY.fullmatch(key)
        if match and re.fullmatch(NIGHT, match[1]):
            listed.setdefault(match[1], []).append(key)

    unreported = [night for night in listed if night not in reported]
    return {night: listed.get(night, []) for night in (*unreported, *reported)}


def add_store(
    sources: Sources, store: Store, folder: Path, limit: clock.Deadline | None = None
) -> int:
    """Adds the nights of a store, and returns their number. Copies remote records into ``folder``.

    With a ``limit``, leaves out the oldest nights once it has passed or `SIZE_LIMIT` is reached.
    """
    nights = record_keys(store)
    size = 0
    for count, (night, keys) in enumerate(reversed(nights.items())):
        if limit and count >= 2 and (limit.passed or size > SIZE_LIMIT):
            older = plural(len(nights) - count, "older night")
            sources.notes.append(
                f"To keep the nightly run short, this page omits {older}: `k8sha history` reads all."
            )
            break

        paths = [path for key in keys if (path := _fetch(store, key, folder))]
        size += sum(path.stat().st_size for path in paths)
        sources.add_night(night, paths, f"{store.location}/nights/{night}")

    trials = fetch_trials(store, folder)
    if trials:
        sources.add_path(trials)
    return len(nights)


def download(store: Store, folder: Path) -> bool:
    """Copies the index, the records and the SARIF reports of a store into a folder. False if it has none of them."""
    copy = FolderStore(folder)
    has_index = copy_index(store, copy)
    nights = record_keys(store)
    for night, keys in nights.items():
        for key in [*keys, f"nights/{night}/{SARIF}"]:
            content = store.get(key)
            if content is not None:
                copy.put(key, content)
    return has_index or any(nights.values())


def fetch_trials(store: Store, folder: Path) -> Path | None:
    """Returns the folder with the runs and drills that users have copied below ``trials/``. None if there are none.

    Copies remote records into ``folder``. Raises `EnvironmentFailure`.
    """
    keys = store.list_keys("trials")
    keys = [key for key in keys if _TRIAL_KEY.fullmatch(key) and ".." not in key.split("/")]
    if not any(key.endswith(".jsonl") for key in keys):
        return None

    root = Path(store.location)
    if not isinstance(store, FolderStore):
        root = folder / temporary.name()
        for key in keys:
            (root / key).parent.mkdir(parents=True, exist_ok=True)
            (root / key).write_bytes(store.get(key) or b"")

    return root / "trials"


def _fetch(store: Store, key: str, folder: Path) -> Path | None:
    """Returns a local path for a record, and downloads it if the store is remote. None if that store lacks it."""
    if isinstance(store, FolderStore):
        return Path(store.location, key)

    content = store.get(key)
    if content is None:
        return None

    path = folder / temporary.name() / key.rpartition("/")[2]
    path.parent.mkdir()
    path.write_bytes(content)
    return path


def write_page(
    store: Store, exceptions: tuple[Path, list[Rule]] | None = None, *, limit: float = TIME_LIMIT
) -> str:
    """Writes ``history.html`` into the store, and returns a line for the terminal. Call it after the night's commit.

    It never raises, and returns within ``limit`` seconds even if the store hangs.
    """
    deadline = clock.Deadline(limit)
    late = f"it took more than {limit:g} s"
    # The last entry counts. If the thread adds none in time, it is this one.
    problems = [late]

    def check_deadline() -> None:
        if deadline.passed:
            raise EnvironmentFailure(late)

    def write() -> None:
        try:
            with temporary.folder() as folder:
                sources = Sources()
                add_store(sources, store, folder, clock.Deadline(limit / 4))
                content = page.render(
                    build(sources, exceptions=exceptions, before_night=check_deadline)
                )

            store.put(page.FILE, content.encode())
            problems.append("")
        except Exception as error:  # noqa: BLE001 - the page must not fail the night
            problems.append(
                str(error) if isinstance(error, K8shaError) else f"{type(error).__name__}: {error}"
            )

    writer = threading.Thread(target=write, name="history", daemon=True)
    writer.start()
    writer.join(limit)
    problem = problems[-1]
    if problem:
        return f"warning: {store.location}/{page.FILE} was not updated: {problem}; `k8sha history` writes the page"

    return f"history: {store.location}/{page.FILE}"
