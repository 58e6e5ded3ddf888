"""Reads database dumps from an S3 bucket."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

from pytest_k8sha.checks.restore.databases.dump_stores import StoredFile
from pytest_k8sha.experiments.backups.plan import ApplicationPlan, ObjectStorePlan
from pytest_k8sha.extension import Inconclusive
from pytest_k8sha.systems.s3.bucket import S3

CHUNK_BYTES = 1 << 18


class S3Dumps(S3):
    """Implements `DumpBucket`. It only lists and gets objects."""

    def __init__(self, plan: ApplicationPlan) -> None:
        keys = {key: getattr(plan, key) for key in ("bucket", "prefix", "endpoint", "region")}
        super().__init__(ObjectStorePlan(name=plan.bucket, **keys))

    def files(self) -> tuple[list[StoredFile], float]:
        return [
            StoredFile(item.key, item.size, item.modified) for item in self.items()
        ], self.clock().lo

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


DUMP_BUCKETS = [S3Dumps]
