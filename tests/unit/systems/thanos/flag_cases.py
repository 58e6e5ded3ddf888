"""Flags with which Thanos does not start."""

from __future__ import annotations

BUCKET = "--objstore.config-file=bucket.yml"
DOES_NOT_START = [
    ("query --store=127.0.0.1:1", "error removed-flag"),
    ("query --endpoint-strict=dns+localhost:1", "error strict-with-discovery"),
    ("store", "error missing-flag"),
    ("receive", "error missing-flag"),
    ("receive --label=replica=a", "error label-not-quoted"),
    ("rule --alertmanagers.url=http://127.0.0.1:1", "error missing-flag"),
    (f"compact --wait {BUCKET} --retention.resolution-raw=1d", "error retention-too-short"),
]
"""An integration test shows that the real program exits with each of these command lines."""
