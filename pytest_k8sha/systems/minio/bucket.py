"""A temporary bucket that stores a write ledger, with one object for each write."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.stateful.store_server_loss import REQUEST_TIMEOUT
from pytest_k8sha.extension import (
    Inconclusive,
    Record,
    RequestError,
    WaitTimeout,
    WriteOutcome,
    begin_fault,
    end_fault,
    eventually,
    nonce,
)
from pytest_k8sha.systems.minio.client import ALIAS, Client
from pytest_k8sha.systems.minio.discovery import Minio, discover

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, ObjectRef

UNDO_NAME = "minio-bucket"
_BATCH = 200
_MAX_ERRORS = 3
_MISSING = re.compile(r"(Object|Bucket `[^`]*`|The specified (key|bucket)) does not exist")
"""The error for an unknown access key also says "does not exist"."""


class Bucket:
    """A `QuorumStore`. Sends requests to ``address`` from the first of the pods ``hosts``, and changes to the next if
    that pod cannot run a command."""

    def __init__(self, minio: Minio, hosts: Sequence[str], address: str, timeout: float) -> None:
        self.name = nonce("k8sha")
        self.margin = minio.layout.margin
        self.path = f"{ALIAS}/{self.name}"
        self._minio = minio
        self._hosts = hosts
        self._address = address
        self._timeout = timeout
        self._host = hosts[0]
        self._attempted = list[int]()

    @property
    def ref(self) -> ObjectRef:
        return self._minio.ref

    def __str__(self) -> str:
        return str(self._minio)

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Uploads one object.

        A failed upload may have been stored, so it never counts as refused.
        """
        client = self._minio.client(self._host, self._address)
        self._attempted.append(seq)
        try:
            done = client.run(
                "cp",
                "content",
                f"{self.path}/{seq}",
                content=payload.decode(),
                timeout=self._timeout,
            )
        except RequestError:
            self._host = self._hosts[(self._hosts.index(client.pod) + 1) % len(self._hosts)]
            return WriteOutcome.INFO

        return WriteOutcome.INFO if done.code else WriteOutcome.OK

    def read(self) -> list[Record]:
        records, error = self.download(self._attempted.copy())
        if error:
            raise Inconclusive(f"{self}: {error}")
        return records

    def get(self, seq: int) -> list[Record]:
        """Reads one object through the same address as the writes. Empty if that fails."""
        return self._cat(self._minio.client(self._host, self._address), [seq], self._timeout)[0]

    def download(self, numbers: Sequence[int]) -> tuple[list[Record], str]:
        """Reads objects from the current pod's own server. Returns those that exist, and the last error or ""."""
        return self._cat(self._minio.client(self._host), list(numbers), 60.0)

    def require_client(self) -> None:
        self._minio.client(self._host).require("--version")

    def is_missing_on(self, server: str) -> bool:
        """Whether a server says that the bucket does not exist, and so is not part of this deployment."""
        return bool(_MISSING.search(self._minio.client(server).run("ls", self.path).stderr))

    def _cat(self, client: Client, pending: list[int], timeout: float) -> tuple[list[Record], str]:
        """Reads the ``pending`` objects in batches, and removes them from that list. A missing object is not an
        error.

        Gives up after a few errors, because each takes the client several retries.
        """
        records = list[Record]()
        errors = list[str]()
        while pending and len(errors) < _MAX_ERRORS:
            batch = pending[:_BATCH]
            done = client.run("cat", *(f"{self.path}/{seq}" for seq in batch), timeout=timeout)
            # `mc cat` prints the objects in order, and ends at the first error.
            lines = done.stdout.split("\n")[:-1]
            records += [Record(seq, line.encode()) for seq, line in zip(batch, lines, strict=False)]
            del pending[: len(lines) + 1 if done.code else len(batch)]
            if done.code and not _MISSING.search(done.stderr):
                errors.append(done.stderr or f"`mc cat` exited with code {done.code}")

        return records, errors[-1] if errors else ""


@contextmanager
def temporary_bucket(
    minio: Minio, hosts: Sequence[str], address: str, timeout: float = REQUEST_TIMEOUT
) -> Iterator[Bucket]:
    """Creates a bucket with a random name, and removes it after the block."""
    bucket = Bucket(minio, hosts, address, timeout)
    details = {"of": UNDO_NAME, "namespace": minio.namespace, "bucket": bucket.name}
    entry = begin_fault(minio.cluster, f"bucket {bucket.name} of {minio}", undo_spec=details)
    try:
        minio.client(hosts[0]).require("mb", bucket.path)
        yield bucket
    finally:
        remove(minio.cluster, details)
        end_fault(minio.cluster, entry)


def remove(cluster: ConnectedCluster, details: Mapping[str, Any]) -> None:
    """Removes a temporary bucket from every deployment of its namespace. Idempotent. Raises `WaitTimeout`."""

    def attempt(*, needs_all_servers: bool) -> str:
        deployments, errors = discover(cluster, [details["namespace"]])
        problems = [
            f"{pod}: {error}"
            for pod, error in errors.items()
            if needs_all_servers or not deployments
        ]
        for minio in deployments:
            if needs_all_servers and minio.layout.unhealthy:
                return f"{minio}: {minio.layout.unhealthy[0]}"
            done = minio.client(minio.contact).run("rb", "--force", f"{ALIAS}/{details['bucket']}")
            if done.code and not _MISSING.search(done.stderr):
                problems.append(done.stderr)
        return "; ".join(problems)

    wait = partial(
        eventually,
        what=f"bucket {details['bucket']} is removed",
        timeout=60,
        interval=2,
        accept="".__eq__,
    )
    try:
        # An offline drive would keep its part of the bucket.
        wait(partial(attempt, needs_all_servers=True))
    except WaitTimeout:
        wait(partial(attempt, needs_all_servers=False))


@contextmanager
def ledger_bucket(cluster: ConnectedCluster, namespace: str, timeout: float) -> Iterator[Bucket]:
    """Provides a bucket in the only deployment of a namespace, reached through its Service."""
    deployments, errors = discover(cluster, [namespace])
    if len(deployments) != 1:
        details = "".join(f"; {pod}: {error}" for pod, error in errors.items())
        raise Inconclusive(
            f"the ledger needs one MinIO in {namespace}, and there are {len(deployments)}{details}"
        )

    (minio,) = deployments
    hosts = [server for server in minio.layout.servers if server in minio.pods]
    route = minio.route()
    with temporary_bucket(minio, hosts, route.address if route else "", timeout) as bucket:
        yield bucket
