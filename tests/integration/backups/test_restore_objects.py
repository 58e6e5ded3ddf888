"""The object store checks against moto and against a real MinIO."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.buckets import S3
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
from pytest_k8sha.systems.s3 import checks as object_store
from tests import detection
from tests.integration.helpers.s3 import KEYS, REGION, minio, service, use_credentials


@pytest.fixture(scope="module", params=["moto", "minio"])
def s3(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    server = service() if request.param == "moto" else minio(tmp_path_factory.mktemp("minio"))
    with pytest.MonkeyPatch.context() as patch, server as url:
        use_credentials(patch)
        yield url


def plan(url: str, bucket: str, **more: object) -> ObjectStorePlan:
    return ObjectStorePlan.model_validate(
        {
            "name": bucket,
            "bucket": bucket,
            "endpoint": url,
            "region": REGION,
            "min_size": 1000,
            "locked": True,
            **more,
        }
    )


def test_what_a_bucket_tells(s3: str) -> None:
    """Objects, the service's own clock within a second or two of ours, and how the bucket keeps its objects."""
    bucket = S3(plan(s3, "good"))
    assert [(item.key, item.size) for item in bucket.items()] == [("daily/today.tar", 2000)]
    before = clock.epoch()
    server_time = bucket.clock()
    assert server_time.lo - 1 <= clock.epoch()
    assert server_time.hi >= before
    care = bucket.care()
    assert (care.encrypted, care.versioned, care.locked, care.held) == (
        True,
        True,
        True,
        30 * 86400,
    )
    assert "COMPLIANCE for 30 days" in care.said["locked"]
    bare = S3(plan(s3, "bare")).care()
    assert (bare.versioned, bare.locked) == (False, False)


def test_long_listings_are_read_to_their_end(s3: str) -> None:
    """More objects than a page holds."""
    import boto3

    client = boto3.client("s3", endpoint_url=s3, region_name=REGION, **KEYS)
    with ThreadPoolExecutor(8) as pool:
        list(
            pool.map(
                lambda number: client.put_object(Bucket="bare", Key=f"many/{number:04}", Body=b"x"),
                range(1050),
            )
        )
    client.close()
    assert len(S3(plan(s3, "bare", prefix="many/")).items()) == 1050


def test_a_bucket_that_is_not_there_or_closed_is_not_judged(s3: str) -> None:
    """An answer that is no listing leaves every check open."""
    for found in (plan(s3, "nobody"), plan("http://127.0.0.1:1", "good")):
        with pytest.raises(Inconclusive):
            S3(found).items()
        judge = Judge()
        object_store.check_backup_age(object_store.look([found]), judge)
        assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_bucket_without_rights_is_not_judged(s3: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The service answers 403: that is neither an empty bucket nor a good one."""
    from moto.core import set_initial_no_auth_action_count

    use_credentials(monkeypatch, {"AWS_ACCESS_KEY_ID": "nobody"})

    @set_initial_no_auth_action_count(0)
    def refused() -> str:
        stocks = object_store.look([plan(s3, "good")])
        judge = Judge()
        object_store.check_size(stocks, judge)
        assert judge.conclude()[0] is Verdict.INCONCLUSIVE
        return stocks[0].problem

    assert "InvalidAccessKeyId" in refused() or "AccessDenied" in refused()


NO_LOCK = ("", 0)


@pytest.mark.parametrize(
    ("default", "own", "options", "code", "says"),
    [
        (("COMPLIANCE", 30), None, {}, "", "30.0 days"),
        (("COMPLIANCE", 30), ("COMPLIANCE", 1), {}, "backup-lock-too-short", "1.0 days"),
        (("COMPLIANCE", 30), NO_LOCK, {}, "backup-not-locked", "dump"),
        (None, ("COMPLIANCE", 30), {}, "", "the newest backup has its own"),
        (None, None, {}, "backup-not-locked", "dump"),
        (("GOVERNANCE", 30), None, {}, "", "s3:BypassGovernanceRetention"),
        (
            ("GOVERNANCE", 30),
            None,
            {"compliance_mode": True},
            "governance-lock",
            "s3:BypassGovernanceRetention",
        ),
        (
            ("COMPLIANCE", 30),
            ("GOVERNANCE", 30),
            {"compliance_mode": True},
            "governance-lock",
            "GOVERNANCE",
        ),
    ],
)
def test_the_lock_of_the_newest_backup(
    s3: str,
    default: tuple[str, int] | None,
    own: tuple[str, int] | None,
    options: dict[str, bool],
    code: str,
    says: str,
    request: pytest.FixtureRequest,
) -> None:
    """An upload can override the bucket's default, and `NO_LOCK` is uploaded before the default is set."""
    import boto3

    verdict = Verdict.FAILED if code else Verdict.PASSED
    if request.node.callspec.params["s3"] == "moto" and code == "backup-not-locked":
        if default:
            pytest.skip("moto cannot set a default retention on a bucket that has objects")
        # moto lacks it, which must not read as "no lock".
        code, says = "", "get_object_retention failed"
    name, upload = (
        nonce("locks"),
        {"Key": "dump", "Body": b"x" * 2000, "ChecksumAlgorithm": "CRC32"},
    )
    with closing(boto3.client("s3", endpoint_url=s3, region_name=REGION, **KEYS)) as client:
        place = {"LocationConstraint": REGION}
        client.create_bucket(
            Bucket=name, CreateBucketConfiguration=place, ObjectLockEnabledForBucket=True
        )
        if own == NO_LOCK:
            client.put_object(Bucket=name, **upload)
        if default:
            rule = {"DefaultRetention": {"Mode": default[0], "Days": default[1]}}
            client.put_object_lock_configuration(
                Bucket=name, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
            )
        if own != NO_LOCK:
            lock = own and {
                "ObjectLockMode": own[0],
                "ObjectLockRetainUntilDate": clock.wall() + timedelta(own[1]),
            }
            client.put_object(Bucket=name, **upload, **(lock or {}))
    judge = Judge()
    object_store.check_protection(
        object_store.look([plan(s3, name, encrypted=False, **options)]), judge
    )
    seen = "\n".join(finding.seen for finding in judge.findings)
    assert (judge.conclude()[0], says in seen) == (verdict, True), seen
    assert not code or code in detection.codes(judge)
