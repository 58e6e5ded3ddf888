"""The kinds of the Prometheus Operator that are ready as soon as they exist."""

from pytest_k8sha.clusters.verbs.custom_readiness import ReadinessRule

READINESS_RULES = [
    ReadinessRule(
        "monitoring.coreos.com", ["ServiceMonitor", "PodMonitor", "Probe", "PrometheusRule", "AlertmanagerConfig"]
    )
]
