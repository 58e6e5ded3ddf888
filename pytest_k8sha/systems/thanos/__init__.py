"""Support for Thanos."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, SingletonProgram, System

GROUP = "monitoring.coreos.com"

SYSTEM = System(
    "Thanos",
    __name__,
    reads=[ReadRule(GROUP, ["prometheuses", "thanosrulers"], ["failover"])],
    provides=[
        AddOn(singleton_programs=[SingletonProgram("thanos", "compact")]),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("MetricSource", ".metric_sources:METRIC_SOURCES"),
    ],
)
