"""The client of a bucket with dumps. No request is sent."""

from __future__ import annotations

import boto3
import pytest
from botocore.stub import Stubber

from pytest_k8sha.checks.restore.databases.dump_stores import DumpBucket
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.backups.buckets import _DEFAULT_SESSION_LOCK
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from tests.integration.helpers.s3 import use_credentials


@pytest.fixture(autouse=True)
def _credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    use_credentials(monkeypatch)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


def bucket(endpoint: str = "http://127.0.0.1:9") -> DumpBucket:
    return DumpBucket(
        ApplicationPlan(
            namespace="shop", cronjob="backup", bucket="dumps", prefix="a/", endpoint=endpoint
        )
    )


def test_an_endpoint_without_a_scheme_is_inconclusive() -> None:
    with pytest.raises(Inconclusive, match="Invalid endpoint"):
        bucket("127.0.0.1:9")


def test_clients_are_created_one_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Dumps are restored concurrently."""
    monkeypatch.setattr(boto3, "client", lambda *_, **__: _DEFAULT_SESSION_LOCK.locked())
    assert bucket()._client is True


def test_it_lists_only_its_prefix() -> None:
    """A policy can limit s3:ListBucket to it."""
    dumps, query = bucket(), {"Bucket": "dumps", "Prefix": "a/"}
    response = {"ResponseMetadata": {"HTTPHeaders": {"date": "Thu, 01 Jan 1970 00:01:00 GMT"}}}
    with Stubber(dumps._client) as stubber:
        stubber.add_response("list_objects_v2", response, query)
        stubber.add_response("list_objects_v2", response, {**query, "MaxKeys": 1})
        assert dumps.files() == ([], 60)
