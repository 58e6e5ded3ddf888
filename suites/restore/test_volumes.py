"""Volumes: their backups and snapshots, and the files of a restored claim."""

from pytest_k8sha.checks.restore import volumes
from pytest_k8sha.checks.restore.coverage import checks as coverage
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.csi_snapshots import snapshots as csi_snapshots_snapshots
from pytest_k8sha.systems.csi_snapshots import trial_restore as csi_snapshots_trial_restore

test_backups_cover_every_claim = include(coverage.check_coverage)
test_snapshots_are_usable = include(csi_snapshots_snapshots.check_snapshots)
test_restored_claims_have_the_files_of_their_source = include(volumes.check_restored_claims)
test_snapshots_restore = include(csi_snapshots_trial_restore.check_snapshots_restore)
