"""Rollouts are compared between clusters, except for the annotations that hold each cluster's revision."""

from pytest_k8sha.disaster_recovery.multicluster.drift import DriftRule

DRIFT_RULES = [
    DriftRule(
        annotations=("rollout.argoproj.io/revision", "rollout.argoproj.io/workload-generation"),
        kinds=(("argoproj.io", "Rollout"),),
    )
]
