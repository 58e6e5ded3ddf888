"""Keeps the records of `k8sha nightly` in an S3 bucket."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from pytest_k8sha.core import limits
from pytest_k8sha.extension import EnvironmentFailure
from pytest_k8sha.results.store import size_limit, split_bucket
from pytest_k8sha.systems.s3.bucket import s3_client

_ALREADY_EXISTS = frozenset({"PreconditionFailed", "ConditionalRequestConflict"})
"""The error codes of a conditional write that another write has preceded."""
_TEXT = "text/plain; charset=utf-8"


class BucketStore:
    """An S3 bucket. Uses boto3's default credentials, region and endpoint, such as ``AWS_ENDPOINT_URL``."""

    def __init__(self, location: str) -> None:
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


RECORD_STORES = [("s3", BucketStore)]
