"""The labels and annotations by which Karmada ties a member's object to that member's Work."""

from pytest_k8sha.disaster_recovery.multicluster.drift import DriftRule

DRIFT_RULES = [
    DriftRule(
        labels=("work.karmada.io/permanent-id",),
        annotations=(
            "work.karmada.io/name",
            "work.karmada.io/namespace",
            "resourcetemplate.karmada.io/managed-labels",
            "resourcetemplate.karmada.io/managed-annotations",
        ),
    )
]
