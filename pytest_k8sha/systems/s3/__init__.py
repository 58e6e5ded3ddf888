"""Support for S3 and compatible object stores."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "S3",
    __name__,
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("DumpBucket", ".dump_buckets:DUMP_BUCKETS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("RecordStore", ".record_stores:RECORD_STORES"),
    ],
)
