"""Volumes: their snapshots, and the files of a restored claim."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.restore import volumes
from pytest_k8sha.systems.csi_snapshots import snapshots, trial_restore

test_snapshots_are_usable = include(snapshots.check_snapshots)  # RST-VOL-001
test_restored_claims_are_equal = include(volumes.check_restored_claims)  # RST-VOL-002
test_snapshots_restore = include(trial_restore.check_snapshots_restore)  # RST-VOL-003
