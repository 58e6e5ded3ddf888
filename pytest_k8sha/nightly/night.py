"""One night in the store: a record for each cluster, written by one process or by shards."""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock, files, temporary
from pytest_k8sha.core.errors import K8shaError, UsageError, describe
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills.continuity.index.entries import RECORD_FIELD

if TYPE_CHECKING:
    from pytest_k8sha.nightly.baseline import Baseline
    from pytest_k8sha.results.store import Store

    Observer = Callable[[str, Path, Path | None], None]
    """Checks the named cluster and writes its record, given the earlier one. Raises `K8shaError` if it does not
    finish."""

SARIF = "findings.sarif"
"""The report of a night that has its failed findings, and marks the accepted ones."""
HEARTBEAT = 10.0
"""Seconds between the heartbeats of a shard."""


def default_name() -> str:
    """Returns a name that sorts by time, and that differs for runs that start in the same second."""
    return f"{clock.wall():%Y%m%d-%H%M%S}-{secrets.token_hex(3)}"


def record_key(night: str, cluster: str) -> str:
    """Returns the key of a cluster's record in the store."""
    return f"nights/{night}/record-{cluster}.jsonl"


def _status(*, done: bool, **details: str) -> bytes:
    """Returns the status of a shard. Its time changes with each call, which shows that the shard is alive."""
    status = {"time": clock.wall().isoformat(timespec="milliseconds"), "done": done, **details}
    return json.dumps(status).encode()


@dataclass(frozen=True)
class Night:
    """Writes and reads the files of one night in the store.

    All processes of a night have the same ``name``, ``clusters`` and number of ``shards``.
    """

    store: Store
    baseline: Baseline
    name: str
    clusters: Sequence[str]
    shards: int = 1
    index_entry: dict[str, Any] | None = field(default=None, kw_only=True)
    """The head of the store's index after the start of this process. None if that could not be listed."""

    def key(self, file: str) -> str:
        """Returns the key of a file of this night in the store."""
        return f"nights/{self.name}/{file}"

    def clusters_of(self, shard: int) -> list[str]:
        """Assigns the clusters to the shards round-robin, sorted by name."""
        return sorted(self.clusters)[shard :: self.shards]

    def claim(self, shard: int) -> None:
        """Reserves a shard's files for this process. Raises `UsageError` if another one has started that shard,
        because its records would be replaced. Raises `EnvironmentFailure` if the store fails."""
        key = self.key(f"shard-{shard}.json")
        status = _status(done=False, process=secrets.token_hex(8))
        if self.store.get(key) is None:
            self.store.create(key, status)

        # The content decides, because a request that is retried after a lost response is refused.
        if self.store.get(key) not in {None, status}:
            raise UsageError(
                "another run has already started this night",
                value=self.name,
                remedy="give another --night",
            )

    def observe(
        self, shard: int, observer: Observer, *, parallel: int, progress: Callable[[str], None]
    ) -> None:
        """Checks the clusters of a shard, and stores each record when it is done. Raises `EnvironmentFailure` if the
        store fails. The store is tested before any cluster is checked."""
        self._beat(shard, done=False)
        pool = ThreadPoolExecutor(parallel)
        try:
            futures = [
                pool.submit(self._observe, name, observer, progress)
                for name in self.clusters_of(shard)
            ]
            while wait(futures, HEARTBEAT).not_done:  # the observer has a deadline for each cluster
                self._beat(shard, done=False)
        finally:
            pool.shutdown(cancel_futures=True)

        for future in futures:
            error = future.exception()
            if isinstance(error, Exception):
                with suppress(K8shaError):
                    self._beat(shard, done=False, error=describe(error))
            future.result()

        self._beat(shard, done=True)

    def _beat(self, shard: int, *, done: bool, **details: str) -> None:
        self.store.put(self.key(f"shard-{shard}.json"), _status(done=done, **details))

    def _observe(self, cluster: str, observer: Observer, progress: Callable[[str], None]) -> None:
        """Checks one cluster and stores its record. If the check did not finish, it also stores the reason."""
        with temporary.folder() as folder:
            record = Path(folder, "record.jsonl")
            problem = ""
            earlier = self.earlier_record(cluster, folder)
            try:
                observer(cluster, record, earlier)
            except (K8shaError, OSError) as error:
                problem = describe(error)

            # A record without one complete line is of no use.
            if record.exists() and b"\n" in record.read_bytes():
                self._name_index(record)
                self.store.put(record_key(self.name, cluster), record.read_bytes())

        if problem:  # only now, since the folder may have filled the disk
            self._record_loss(cluster, problem)

        progress(f"{cluster}: {problem or 'recorded'}")

    def _name_index(self, path: Path) -> None:
        """Adds the night's entry to a record, which then shows that the store had an index."""
        # A record that was cut short cannot be continued. It does not count as a checked night anyway.
        with suppress(K8shaError), Record(path) as record:
            record.append("index", {RECORD_FIELD: self.index_entry})

    def await_shards(self, *, silence: float, timeout: float) -> dict[int, str]:
        """Waits for all shards, and returns those that did not finish with the reason. A shard is dead when its status
        has not changed for ``silence`` seconds of this process's clock."""
        deadline = clock.Deadline(timeout)
        pending: dict[int, tuple[bytes | None, clock.Deadline]] = {
            shard: (None, clock.Deadline(silence)) for shard in range(self.shards)
        }
        dead = {}
        while pending:
            for shard, (previous, heartbeat_deadline) in list(pending.items()):
                content = self.store.get(self.key(f"shard-{shard}.json"))
                status = json.loads(content or "{}")
                if status.get("done"):
                    del pending[shard]
                elif status.get("error"):
                    dead[shard] = f"shard {shard} of {self.shards} failed: {status['error']}"
                    del pending[shard]
                elif content != previous and not deadline.passed:
                    pending[shard] = content, clock.Deadline(silence)
                elif heartbeat_deadline.passed or deadline.passed:
                    if not heartbeat_deadline.passed:
                        reason = f"did not finish within {timeout:g} s"
                    elif status:
                        reason = f"died; its last heartbeat was at {status['time']}"
                    else:
                        reason = "never started"
                    dead[shard] = f"shard {shard} of {self.shards} {reason}"
                    del pending[shard]

            if pending:
                clock.pause(min(silence / 4, 2.0))
        return dead

    def records(self, folder: Path, dead: dict[int, str]) -> dict[str, list[Path]]:
        """Fetches the records of each cluster. A cluster without any gets one that says why."""
        records = {}
        for shard in range(self.shards):
            for cluster in self.clusters_of(shard):
                records[cluster] = self._records_of(cluster, folder)
                if not records[cluster]:
                    self._record_loss(
                        cluster, dead.get(shard, f"shard {shard} of {self.shards} stored no record")
                    )
                    records[cluster] = self._records_of(cluster, folder)
        return dict(sorted(records.items()))

    def earlier_record(self, cluster: str, folder: Path) -> Path | None:
        """Fetches the last complete record of a cluster."""
        night = self.baseline.of(cluster).night
        if not night:
            return None
        return self._fetch(record_key(night, cluster), folder)

    def _records_of(self, cluster: str, folder: Path) -> list[Path]:
        """Fetches a cluster's record and the record of its loss, whichever of them exist."""
        paths = (
            self._fetch(record_key(self.name, name), folder)
            for name in (cluster, f"{cluster}.lost")
        )
        return [path for path in paths if path]

    def _fetch(self, key: str, folder: Path) -> Path | None:
        """Copies a file from the store into a folder. Returns None if it is missing or empty."""
        content = self.store.get(key)
        if not content:
            return None

        path = folder / key.rpartition("/")[2]
        files.write(path, content, mode=0o644)
        return path

    def _record_loss(self, cluster: str, reason: str) -> None:
        """Records that a cluster was not checked, so that every report built from this run's folder shows it."""
        facts = {"name": cluster, "made": False, "unjudged": self.baseline.of(cluster).results or 1}
        with temporary.folder() as folder:
            with Record(Path(folder, "record.jsonl"), f"{self.name}-{cluster}") as record:
                record.append("run.start", {"clusters": [cluster], RECORD_FIELD: self.index_entry})
                record.append(
                    "cluster", {**facts, "problem": f"cluster {cluster} was not checked: {reason}"}
                )
                record.append("run.end", {"exitstatus": 3, "other_failures": 0})
            self.store.put(record_key(self.name, f"{cluster}.lost"), record.path.read_bytes())
