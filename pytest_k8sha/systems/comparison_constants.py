"""Constants of earlier releases that combine what the core and several systems now declare."""

from pytest_k8sha.clusters.kube.normalize import RUN_LABELS
from pytest_k8sha.disaster_recovery.multicluster.drift import DRIFT_RULES, optional_kinds
from pytest_k8sha.faults.chaos.preflight import TEMPLATE_HASH_LABELS
from pytest_k8sha.systems.velero.ignored_metadata import RESTORE_LABELS

HASHES = ("pod-template-hash", *TEMPLATE_HASH_LABELS)
LABELS = (*RUN_LABELS, *RESTORE_LABELS)
OPTIONAL = optional_kinds()
TRACKING = {
    part: tuple(key for rule in DRIFT_RULES for key in getattr(rule, part)) for part in ("labels", "annotations")
}
