"""The claim into which a snapshot is restored."""

import pytest

from pytest_k8sha.experiments.backups.helper_pod import claim_like


@pytest.mark.parametrize(
    ("snapshot_size", "expected"),
    [("1Gi", "1Gi"), ("100Mi", "500Mi"), ("", "500Mi")],
    ids=["larger", "smaller", "unknown"],
)
def test_a_restored_claim_is_at_least_as_large_as_its_snapshot(snapshot_size, expected):
    """A driver that rounds sizes up refuses a claim of the original size."""
    claim = {"spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "500Mi"}}}}

    restored = claim_like(claim, "restored", size=snapshot_size)

    assert restored["spec"]["resources"] == {"requests": {"storage": expected}}
