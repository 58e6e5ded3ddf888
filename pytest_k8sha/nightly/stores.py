"""Opens the store of `k8sha nightly`: a folder, or a prefix in a bucket of an S3 service."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.results.store import FolderStore, Store, size_limit

_ALREADY_EXISTS = frozenset({"PreconditionFailed", "ConditionalRequestConflict"})
"""The error codes of a conditional write that another write has preceded."""
_TEXT = "text/plain; charset=utf-8"


def open_store(location: str) -> Store:
    """Opens a folder or bucket without sending a request. Raises `UsageError`."""
    if "://" in location:
        return BucketStore(location)
    return FolderStore(Path(location))


def split_bucket(location: str) -> tuple[str, str]:
    """Returns the bucket and the prefix of ``s3://BUCKET/PREFIX``. Raises `UsageError`."""
    bucket, _, prefix = location.removeprefix("s3://").partition("/")
    # A secret key can contain a slash, which puts the @ into the prefix.
    authority = location.split("://", 1)[-1].partition("/")[0]
    if "@" in authority or (":" in authority and "@" in location):
        raise UsageError(
            "a bucket URL cannot have credentials",
            remedy="write s3://BUCKET/PREFIX, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        )

    if not location.startswith("s3://") or not bucket:
        raise UsageError(
            "this is not a valid bucket URL", value=location, remedy="write s3://BUCKET/PREFIX"
        )
    return bucket, f"{prefix.strip('/')}/".lstrip("/")


class BucketStore:
    """An S3 bucket. Uses boto3's default credentials, region and endpoint, such as ``AWS_ENDPOINT_URL``."""

    def __init__(self, location: str) -> None:
        from pytest_k8sha.experiments.backups.buckets import s3_client  # a folder does not need it

        self.location = location.rstrip("/")
        self._bucket, self._prefix = split_bucket(location)
        self._client = s3_client(attempts=5)

    def get(self, key: str) -> bytes | None:
        with self._errors(key), suppress(self._client.exceptions.NoSuchKey):
            body = self._client.get_object(Bucket=self._bucket, Key=self._prefix + key)["Body"]
            return limits.read_stream(body, f"{self.location}/{key}", size_limit(key))
        return None

    def put(self, key: str, content: bytes) -> None:
        media_type = "text/html; charset=utf-8" if key.endswith(".html") else _TEXT
        with self._errors(key):
            self._upload(key, content, ContentType=media_type)

    def create(self, key: str, content: bytes) -> bool:
        """Writes an object unless it exists. Without conditional writes in the service, it replaces it."""
        from botocore.exceptions import ClientError

        with self._errors(key):
            try:
                self._upload(key, content, ContentType=_TEXT, IfNoneMatch="*")
            except ClientError as error:
                code = error.response.get("Error", {}).get("Code")
                if code in _ALREADY_EXISTS:
                    return False
                if code != "NotImplemented":
                    raise
            else:
                return True

        self.put(key, content)
        return True

    def _upload(self, key: str, content: bytes, **options: str) -> None:
        # A bucket with Object Lock requires a checksum, and MD5 is the one that every service accepts.
        digest = hashlib.md5(content, usedforsecurity=False).digest()
        self._client.put_object(
            Bucket=self._bucket,
            Key=self._prefix + key,
            Body=content,
            ContentMD5=base64.b64encode(digest).decode(),
            **options,
        )

    def delete(self, folder: str) -> None:
        for key in self.list_keys(folder):
            with self._errors(folder):
                self._client.delete_object(Bucket=self._bucket, Key=self._prefix + key)

    def list_keys(self, folder: str) -> list[str]:
        with self._errors(folder):
            paginator = self._client.get_paginator("list_objects_v2")
            pages = paginator.paginate(Bucket=self._bucket, Prefix=f"{self._prefix}{folder}/")
            return [
                item["Key"].removeprefix(self._prefix)
                for page in pages
                for item in page.get("Contents", [])
            ]

    @contextmanager
    def _errors(self, key: str) -> Iterator[None]:
        from botocore.exceptions import BotoCoreError, ClientError

        try:
            yield
        except (BotoCoreError, ClientError) as error:
            remedy = "the bucket must exist, and the credentials need permission to list, get, put and delete objects"
            raise EnvironmentFailure(
                f"{self.location}/{key} cannot be used: {error}", remedy=remedy
            ) from error
