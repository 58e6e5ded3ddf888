"""Support for Prometheus and its operator."""

from pytest_k8sha.extension import (
    AddOn,
    Lazy,
    LintSupport,
    PassiveResources,
    ReadinessRule,
    ReadRule,
    SingletonProgram,
    System,
)

GROUP = "monitoring.coreos.com"

_RESOURCES = ["podmonitors", "prometheusagents", "prometheuses", "prometheusrules", "servicemonitors", "thanosrulers"]

SYSTEM = System(
    "Prometheus",
    __name__,
    reads=[ReadRule(GROUP, _RESOURCES, ["availability"]), ReadRule(GROUP, ["prometheusrules"], ["failover"])],
    provides=[
        AddOn(
            readiness_rules=[
                ReadinessRule(
                    "monitoring.coreos.com",
                    ["ServiceMonitor", "PodMonitor", "Probe", "PrometheusRule", "AlertmanagerConfig"],
                )
            ],
            singleton_programs=[SingletonProgram("kube-state-metrics")],  # each replica exports every series
        ),
        Lazy("Check", ".checks:CHECKS"),
        LintSupport(
            passive_resources=[
                PassiveResources(
                    kinds=(
                        "ServiceMonitor",
                        "PodMonitor",
                        "Probe",
                        "PrometheusRule",
                        "ScrapeConfig",
                        "AlertmanagerConfig",
                    )
                )
            ],
            config_formats=Lazy.part(".config_formats:CONFIG_FORMATS"),
        ),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("MetricSource", ".metric_sources:METRIC_SOURCES"),
    ],
)
