"""The places that dumps are stored in, and which of their files are the newest dump."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from fnmatch import fnmatchcase

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.backups.buckets import S3
from pytest_k8sha.experiments.backups.plan import ApplicationPlan, ObjectStorePlan

SAME_RUN_SECONDS = 600
"""Files written within this many seconds before the newest file may belong to the same run of the job."""

CHUNK_BYTES = 1 << 18

DUMPS = "/k8sha/dumps"
"""Where a helper pod mounts the claim with the dumps."""

LIST = f"""
date +%s
cd {DUMPS} && find . -name lost+found -prune -o -type f -exec stat -c '%Y %s %n' {{}} +
"""
"""Prints the pod's current time, then the time, size and path of each file of the claim."""

_NOT_A_DUMP = re.compile(
    r"(^|/)\.|\.(md5|sha\d*)(sum)?$|\.(log|err|txt|json|sig|lock|tmp|part|partial)$"
)
"""Matches hidden files, and the checksums, logs and unfinished files that jobs leave next to their dumps."""


@dataclass(frozen=True)
class StoredFile:
    """A file of a claim or an object of a bucket. ``written`` is in seconds since the epoch, on the store's clock."""

    path: str
    size: int
    written: float


@dataclass(frozen=True)
class Dump:
    """A file, or a directory with its files. The path of the store's top directory is empty."""

    path: str
    files: tuple[StoredFile, ...]

    @property
    def size(self) -> int:
        return sum(file.size for file in self.files)

    @property
    def written(self) -> float:
        return max(file.written for file in self.files)

    def __str__(self) -> str:
        return self.path or "/"


class DumpBucket(S3):
    """A bucket that this machine reads with its own credentials. Every method raises `K8shaError` if it cannot."""

    def __init__(self, plan: ApplicationPlan) -> None:
        keys = {key: getattr(plan, key) for key in ("bucket", "prefix", "endpoint", "region")}
        super().__init__(ObjectStorePlan(name=plan.bucket, **keys))

    def files(self) -> tuple[list[StoredFile], float]:
        """Returns the objects below the plan's prefix, and the current time on the bucket's clock."""
        files = [StoredFile(item.key, item.size, item.modified) for item in self.items()]
        return files, self.clock().lo

    def read(self, file: StoredFile) -> Iterator[bytes]:
        from botocore.exceptions import BotoCoreError

        response = self._request("get_object", Bucket=self._name, Key=file.path)
        with closing(response["Body"]) as body:
            if response["ContentLength"] != file.size:
                raise Inconclusive(
                    f"bucket {self._name}: {file.path} was replaced during the check"
                )

            try:
                yield from body.iter_chunks(CHUNK_BYTES)
            except BotoCoreError as error:
                raise Inconclusive(
                    f"bucket {self._name}: the download of {file.path} failed: {error}"
                ) from error


def parse_listing(output: str) -> tuple[list[StoredFile], float]:
    """Returns the files and the pod's time from the output of `LIST`."""
    now, _, lines = output.partition("\n")
    entries = re.findall(r"^(\d+) (\d+) \./(.+)$", lines, re.MULTILINE)
    files = [StoredFile(path, int(size), int(written)) for written, size, path in entries]
    return files, float(now)


def dumps(files: Iterable[StoredFile], plan: ApplicationPlan, directory: str = "") -> list[Dump]:
    """Groups the files that the plan selects into dumps. ``directory`` is `DumpScripts.directory`."""
    below_prefix = [file for file in files if file.path.startswith(plan.prefix)]
    files = [file for file in below_prefix if not file.path.endswith("/")]

    # Some programs write a dump as a directory, which one of its files identifies.
    directories = set()
    if directory:
        for file in files:
            match = re.fullmatch(directory, f"/{file.path}")
            if match:
                directories.add(match[1])

    groups: dict[str, list[StoredFile]] = {}
    for file in files:
        path = _enclosing_dump(file.path, directories)
        # The top directory has no name that could match.
        if path is None or (plan.file != "*" and not path):
            path = file.path
        if _is_selected(path, plan.file):
            groups.setdefault(path, []).append(file)

    return [Dump(path, tuple(group)) for path, group in groups.items()]


def _enclosing_dump(path: str, directories: set[str]) -> str | None:
    """Returns the nearest parent of a file that is one of the ``directories``, which start with a slash."""
    parts = path.split("/")
    for length in reversed(range(len(parts))):
        parent = "/".join(parts[:length])
        if f"/{parent}".rstrip("/") in directories:
            return parent
    return None


def _is_selected(path: str, pattern: str) -> bool:
    if pattern == "*":
        return not _NOT_A_DUMP.search(path)
    return any(fnmatchcase(name, pattern) for name in (path, *path.split("/")))


def newest(candidates: Sequence[Dump]) -> Dump | None:
    """Returns the largest dump of the last run, since a job may also write a small one, such as that of the roles.

    Names that differ only in their digits come from different runs, so an earlier dump never hides an empty one.
    """
    by_name = {
        re.sub(r"\d+", "0", dump.path): dump
        for dump in sorted(candidates, key=lambda d: (d.written, d.path))
    }
    last = max((dump.written for dump in candidates), default=0.0)
    last_run = [dump for dump in by_name.values() if dump.written >= last - SAME_RUN_SECONDS]
    return max(last_run, key=lambda dump: dump.size, default=None)
