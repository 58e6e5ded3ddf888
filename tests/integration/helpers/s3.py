"""S3 services for tests: moto in this process, or a real MinIO."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from tests.minio_server import minio_server

KEYS = {"aws_access_key_id": "test", "aws_secret_access_key": "test-secret"}
REGION = "eu-central-1"


def use_credentials(patch: pytest.MonkeyPatch, variables: Mapping[str, str] = KEYS) -> None:
    """Sets the environment variables that boto3 and other clients log in with."""
    for name, value in variables.items():
        patch.setenv(name.upper(), value)

    # boto3 keeps the first credentials that it has read, which may be those of another test.
    patch.setattr("boto3.DEFAULT_SESSION", None)


@contextmanager
def service() -> Iterator[str]:
    """The URL of a service with two buckets of one backup each: ``good`` encrypts, keeps versions and locks; ``bare``
    does nothing."""
    # takes a second, which most selections can do without.
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer(port=0, verbose=False)
    server.start()
    try:
        host, port = server.get_host_and_port()
        # What an earlier service of this process kept is still there: moto's memory is the process's.
        with urlopen(Request(f"http://{host}:{port}/moto-api/reset", method="POST"), timeout=10):
            _make_buckets(f"http://{host}:{port}")
        yield f"http://{host}:{port}"
    finally:
        server.stop()


@contextmanager
def minio(folder: Path, host: str = "127.0.0.1") -> Iterator[str]:
    """Like `service`, with a real MinIO that keeps its data in ``folder``. Skips the test if there is none."""
    access_key, secret_key = KEYS.values()
    with minio_server(
        folder, host=host, region=REGION, access_key=access_key, secret_key=secret_key
    ) as server:
        _make_buckets(server.url)
        yield server.url


def _make_buckets(url: str) -> None:
    import boto3

    client = boto3.client("s3", endpoint_url=url, region_name=REGION, **KEYS)
    place = {"LocationConstraint": REGION}
    client.create_bucket(Bucket="bare", CreateBucketConfiguration=place)
    client.create_bucket(
        Bucket="good", CreateBucketConfiguration=place, ObjectLockEnabledForBucket=True
    )
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    client.put_bucket_encryption(Bucket="good", ServerSideEncryptionConfiguration={"Rules": [rule]})
    lock = {
        "ObjectLockEnabled": "Enabled",
        "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 30}},
    }
    client.put_object_lock_configuration(Bucket="good", ObjectLockConfiguration=lock)
    for bucket in ("good", "bare"):
        client.put_object(Bucket=bucket, Key="daily/today.tar", Body=b"x" * 2000)
    client.close()
