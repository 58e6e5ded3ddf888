"""Support for Prometheus and its operator."""

from pytest_k8sha.extension import (
    AddOn,
    LintSupport,
    PassiveResources,
    ReadinessRule,
    ReadRule,
    SingletonProgram,
    System,
)

GROUP = "monitoring.coreos.com"

_RESOURCES = [
    "podmonitors",
    "prometheusagents",
    "prometheuses",
    "prometheusrules",
    "servicemonitors",
    "thanosrulers",
]
_CONFIGURATION_KINDS = ("ServiceMonitor", "PodMonitor", "Probe", "PrometheusRule")

SYSTEM = System(
    "Prometheus",
    __name__,
    reads=[
        ReadRule(GROUP, _RESOURCES, ["availability"]),
        ReadRule(GROUP, ["prometheusrules"], ["failover"]),
    ],
    provides=[
        AddOn(
            readiness_rules=[ReadinessRule(GROUP, [*_CONFIGURATION_KINDS, "AlertmanagerConfig"])],
            # Each replica exports every series.
            singleton_programs=[SingletonProgram("kube-state-metrics")],
        ),
        LintSupport(
            passive_resources=[
                PassiveResources(
                    kinds=(*_CONFIGURATION_KINDS, "ScrapeConfig", "AlertmanagerConfig")
                )
            ]
        ),
    ],
)
