"""Reads from S3 what barman-cloud does not report: the list of WAL files, sizes, and why a download failed."""

from __future__ import annotations

import bz2
import gzip
import tarfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import PurePosixPath
from typing import Any

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.backups.buckets import Item, s3_client

_DECOMPRESSORS: dict[str, Callable[[Any], Any]] = {".gz": gzip.open, ".bz2": bz2.open}
_CHUNK = 2**20
_REMEDY = "check the AWS credentials, and set `barman.endpointURL` to an address that this machine reaches"


class BarmanBucket:
    """Each method raises `Inconclusive` if the store does not respond or denies access."""

    def __init__(self, name: str, endpoint: str) -> None:
        self._name = name
        try:
            with self._store_errors():
                self._client = s3_client(endpoint)
        except ValueError:
            remedy = "set `barman.endpointURL` to a URL such as https://HOST:PORT"
            raise Inconclusive("the S3 endpoint is not a valid URL", remedy=remedy) from None

    def items(self, prefix: str, after: str = "") -> Iterator[Item]:
        """Lists the objects below a prefix whose keys sort after ``after``."""
        for page in self._pages(Prefix=prefix, StartAfter=after or prefix):
            for entry in page.get("Contents", []):
                yield Item(entry["Key"], entry["Size"], entry["LastModified"].timestamp())

    def folders(self, prefix: str) -> list[str]:
        """Returns the names of the first folders directly below a prefix."""
        page = next(self._pages(Prefix=prefix, Delimiter="/"))
        return [PurePosixPath(entry["Prefix"]).name for entry in page.get("CommonPrefixes", [])]

    def text(self, key: str) -> str:
        """Returns the content of a small object."""
        with self._open(key) as body:
            return str(body.read(_CHUNK), errors="replace")

    def unpacked_size(self, item: Item) -> int:
        """Returns a lower bound. A gzip file ends with its unpacked size modulo 4 GiB."""
        if not item.key.endswith(".gz") or not item.size:
            return item.size

        with self._open(item.key, Range="bytes=-4") as body:
            return max(item.size, int.from_bytes(body.read(4), "little"))

    def is_damaged(self, key: str, check_limits: Callable[[], None]) -> bool:
        """Whether the store delivers an object whose tar, gzip or bzip2 format is invalid. False for other formats."""
        from botocore.exceptions import BotoCoreError

        suffixes = PurePosixPath(key).suffixes
        if not suffixes or suffixes[-1] not in {".tar", *_DECOMPRESSORS}:
            return False

        decompress = _DECOMPRESSORS.get(suffixes[-1])
        with self._open(key) as body:
            stream = decompress(body) if decompress else body
            try:
                if ".tar" in suffixes:
                    _read_tar(stream, check_limits)
                while stream.read(_CHUNK):  # the checksum is at the end
                    check_limits()
            except BotoCoreError:
                raise  # a timeout is also an OSError
            except tarfile.TarError, zlib.error, EOFError, OSError:
                return True
        return False

    def _pages(self, **query: str) -> Iterator[dict[str, Any]]:
        paginator = self._client.get_paginator("list_objects_v2")
        with self._store_errors():
            yield from paginator.paginate(Bucket=self._name, **query)

    @contextmanager
    def _open(self, key: str, **query: str) -> Iterator[Any]:
        with self._store_errors(key):
            response = self._client.get_object(Bucket=self._name, Key=key, **query)
            with closing(response["Body"]) as body:
                yield body

    @contextmanager
    def _store_errors(self, key: str = "") -> Iterator[None]:
        from botocore.exceptions import BotoCoreError, ClientError
        from botocore.parsers import ResponseParserError

        address = f"s3://{self._name}/{key}"
        try:
            yield
        except ClientError as error:
            code = error.response.get("Error", {}).get("Code", "")
            problem = f"{address}: {error.operation_name} failed with {code}"
            raise Inconclusive(problem, remedy=_REMEDY) from None
        except (BotoCoreError, ResponseParserError) as error:
            problem = f"{address} cannot be read ({type(error).__name__})"
            raise Inconclusive(problem, remedy=_REMEDY) from None


def _read_tar(stream: Any, check_limits: Callable[[], None]) -> None:
    with tarfile.open(fileobj=stream, mode="r|", bufsize=2**16) as archive:
        for _ in archive:
            check_limits()
