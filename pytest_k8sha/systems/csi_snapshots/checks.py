"""The checks of CSI volume snapshots. Each is defined in the module that implements it."""

from pytest_k8sha.systems.csi_snapshots import snapshots, trial_restore

CHECKS = [snapshots.check_snapshots, trial_restore.check_snapshots_restore]
