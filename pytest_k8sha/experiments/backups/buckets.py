"""Read-only access to backup storage: an S3 bucket or a folder."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive
from pytest_k8sha.core.network import api_only
from pytest_k8sha.experiments.backups.files import below
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ObjectStorePlan


# The error codes with which S3 says that a bucket or an object does not have a setting.
_ABSENT_SETTINGS = frozenset(
    {
        "ServerSideEncryptionConfigurationNotFoundError",
        "ObjectLockConfigurationNotFoundError",
        "NoSuchObjectLockConfiguration",
    }
)
_DEFAULT_SESSION_LOCK = threading.Lock()
"""The default session of boto3 is not thread-safe, although its clients are."""

NO_OBJECT_LOCK = "no object lock"
"""Describes a bucket in which no object can be locked."""


@dataclass(frozen=True)
class Item:
    """One object. ``modified`` is in seconds since the epoch, on the store's own clock."""

    key: str
    size: int
    modified: float


@dataclass(frozen=True)
class Care:
    """The protection settings of a store: True, False, or None if unknown. ``said`` explains each setting. ``held`` is
    the object lock period for new objects, in seconds, and ``lock_mode`` its mode."""

    encrypted: bool | None = None
    versioned: bool | None = None
    locked: bool | None = None
    held: float = 0.0
    said: Mapping[str, str] = field(default_factory=dict)
    lock_mode: str = ""


@dataclass(frozen=True)
class Retention:
    """The lock of one object. ``mode`` is GOVERNANCE, COMPLIANCE, or empty without a lock; ``until`` is in seconds
    since the epoch."""

    mode: str = ""
    until: float = 0.0


class Bucket(Protocol):
    """A store of backups. Every method raises `Inconclusive` if the store does not respond or denies access."""

    def items(self) -> list[Item]:
        """Lists the objects under the plan's prefix."""

    def get(self, key: str) -> bytes:
        """Returns the content of one object."""

    def clock(self) -> Interval:
        """Returns the store's clock now, in seconds since the epoch."""

    def care(self) -> Care:
        """Returns whether the store encrypts, versions and locks its objects."""


def opened(plan: ObjectStorePlan) -> Bucket:
    """Opens the store that a plan names."""
    if not plan.folder:
        return S3(plan)
    return Folder(plan.folder, plan.prefix)


class Folder:
    """A local or mounted folder. It is assumed to use this machine's clock."""

    def __init__(self, path: Path, prefix: str = "") -> None:
        self._path = path
        self._prefix = prefix

    def items(self) -> list[Item]:
        items = []
        try:
            for file in below(self._path):
                name = file.relative_to(self._path).as_posix()
                if name.startswith(self._prefix) and file.is_file() and not file.is_symlink():
                    stat = file.stat()
                    items.append(Item(name, stat.st_size, stat.st_mtime))
        except OSError as error:
            raise Inconclusive(
                f"the folder {self._path} cannot be read ({error.strerror})"
            ) from error
        return items

    def get(self, key: str) -> bytes:
        try:
            return (self._path / key).read_bytes()
        except OSError as error:
            raise Inconclusive(
                f"the file {self._path / key} cannot be read ({error.strerror})"
            ) from error

    def clock(self) -> Interval:
        return Interval.exactly(clock.epoch())

    def care(self) -> Care:
        try:
            mode = self._path.stat().st_mode & 0o777
        except OSError as error:
            raise Inconclusive(
                f"the folder {self._path} cannot be read ({error.strerror})"
            ) from error
        reason = f"unknown for a folder (mode {mode:03o}); set it to false in the plan"
        return Care(said=dict.fromkeys(("encrypted", "versioned", "locked"), reason))


def s3_client(endpoint: str = "", region: str = "", *, attempts: int = 2) -> Any:
    """Returns a boto3 client with timeouts. Raises `EnvironmentFailure` if the ``s3`` extra is not installed."""
    # boto3 would take a refusal for a network error, and retry.
    api_only.refuse("connections to S3")

    try:
        import boto3
        from botocore.config import Config
    except ImportError as error:
        raise EnvironmentFailure("S3 needs boto3", remedy="pip install boto3") from error

    # With an endpoint of its own, name the bucket in the path: BUCKET.HOST may not resolve.
    style: Any = {"addressing_style": "path"} if endpoint else {}
    config = Config(
        connect_timeout=5,
        read_timeout=30,
        retries={"total_max_attempts": attempts},
        s3=style,
        # Google Cloud Storage rejects the CRC32 that boto3 otherwise adds to each upload.
        request_checksum_calculation="when_required",
    )
    with _DEFAULT_SESSION_LOCK:
        return boto3.client(
            "s3", endpoint_url=endpoint or None, region_name=region or None, config=config
        )


class S3:
    """An S3 bucket, accessed with boto3 (the ``s3`` extra) and its default credential chain."""

    def __init__(self, plan: ObjectStorePlan) -> None:
        self._name = plan.bucket
        self._prefix = plan.prefix
        try:
            self._client = s3_client(plan.endpoint, plan.region)
        except ValueError as error:
            remedy = "set `endpoint` to a URL such as https://HOST:PORT, and `region` to a name such as us-east-1"
            raise Inconclusive(f"bucket {self._name}: {error}", remedy=remedy) from error

    def items(self) -> list[Item]:
        items: list[Item] = []
        query: dict[str, Any] = {"Bucket": self._name, "Prefix": self._prefix}
        while True:
            answer = self._request("list_objects_v2", **query)
            contents = answer.get("Contents", [])
            items += [
                Item(entry["Key"], int(entry["Size"]), entry["LastModified"].timestamp())
                for entry in contents
            ]
            if not answer.get("IsTruncated"):
                return items
            query["ContinuationToken"] = answer["NextContinuationToken"]

    def get(self, key: str) -> bytes:
        content: bytes = self._request("get_object", Bucket=self._name, Key=key)["Body"].read()
        return content

    def clock(self) -> Interval:
        """Estimates the store's clock from the Date header, which has whole seconds, and the response time."""
        from email.utils import parsedate_to_datetime

        before = clock.now()
        answer = self._request("list_objects_v2", Bucket=self._name, Prefix=self._prefix, MaxKeys=1)
        took = clock.now() - before
        text = answer["ResponseMetadata"]["HTTPHeaders"].get("date", "")
        try:
            date = parsedate_to_datetime(text).timestamp()
        except ValueError as error:
            raise Inconclusive(
                f"bucket {self._name}: the service does not report its time ({text!r})"
            ) from error

        return Interval(date, date + 1 + took)

    def care(self) -> Care:
        """Reads the bucket's encryption, versioning and object lock. A setting that cannot be read is None."""
        reasons: dict[str, str] = {}
        values: dict[str, bool | None] = {}
        retention = 0.0
        mode = ""

        def read_setting(name: str, method: str, absent: str, read: Any) -> None:
            try:
                values[name], reasons[name] = read(self._request(method, Bucket=self._name))
            except _Absent:
                values[name], reasons[name] = False, absent
            except Inconclusive as error:
                values[name], reasons[name] = None, str(error)

        def encryption(answer: Any) -> tuple[bool, str]:
            rules = answer["ServerSideEncryptionConfiguration"]["Rules"]
            names = [
                r.get("ApplyServerSideEncryptionByDefault", {}).get("SSEAlgorithm", "")
                for r in rules
            ]
            return any(names), f"by default with {', '.join(filter(None, names)) or 'nothing'}"

        def versions(answer: Any) -> tuple[bool, str]:
            status = answer.get("Status", "never enabled")
            return status == "Enabled", status

        def lock(answer: Any) -> tuple[bool, str]:
            nonlocal retention, mode
            config = answer["ObjectLockConfiguration"]
            rule = (config.get("Rule") or {}).get("DefaultRetention") or {}
            on = config.get("ObjectLockEnabled") == "Enabled" and bool(rule)
            days = int(rule.get("Days") or 365 * int(rule.get("Years") or 0))
            retention = days * DAY
            mode = rule.get("Mode", "")
            kept = f"{rule.get('Mode')} for {days} days"
            return on, kept if rule else "on, without a retention for new objects"

        read_setting("encrypted", "get_bucket_encryption", "no encryption by default", encryption)
        read_setting("versioned", "get_bucket_versioning", "never enabled", versions)
        read_setting("locked", "get_object_lock_configuration", NO_OBJECT_LOCK, lock)
        return Care(**values, held=retention, said=reasons, lock_mode=mode)

    def retention(self, key: str) -> Retention:
        """Returns the lock of an object's current version. Needs the permission ``s3:GetObjectRetention``."""
        with suppress(Inconclusive):
            head = self._request("head_object", Bucket=self._name, Key=key)
            until = head.get("ObjectLockRetainUntilDate")
            if until:
                return Retention(head.get("ObjectLockMode", ""), until.timestamp())

        try:  # without that permission the headers are omitted, so their absence proves nothing
            lock = (
                self._request("get_object_retention", Bucket=self._name, Key=key).get("Retention")
                or {}
            )
        except _Absent:
            return Retention()

        until = lock.get("RetainUntilDate")
        if not until:
            return Retention()

        return Retention(lock.get("Mode", ""), until.timestamp())

    def _request(self, method: str, **query: Any) -> Any:
        """Calls a method of the boto3 client. Raises `_Absent` for a missing setting, and `Inconclusive` on a
        failure."""
        from botocore.exceptions import BotoCoreError, ClientError
        from botocore.parsers import ResponseParserError

        try:
            return getattr(self._client, method)(**query)
        except ClientError as error:
            code = str(error.response.get("Error", {}).get("Code", ""))
            if code in _ABSENT_SETTINGS:
                raise _Absent(code) from error
            raise Inconclusive(
                f"bucket {self._name}: {method} failed with {code}: {error}"
            ) from error
        except BotoCoreError as error:
            raise Inconclusive(f"bucket {self._name}: {method} got no response: {error}") from error
        except ResponseParserError:
            # Its text quotes the response, which may be the content of a backup.
            raise Inconclusive(
                f"bucket {self._name}: the service does not support {method}"
            ) from None


class _Absent(Exception):
    """The service reports that the setting does not exist, which is a valid response."""
