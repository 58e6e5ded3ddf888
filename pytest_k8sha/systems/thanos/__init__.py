"""Support for Thanos."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "monitoring.coreos.com"

SYSTEM = System(
    "Thanos",
    __name__,
    reads=[ReadRule(GROUP, ["prometheuses", "thanosrulers"], ["failover"])],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("MetricSource", ".metric_sources:METRIC_SOURCES"),
        Lazy("SingletonProgram", ".singleton_programs:SINGLETON_PROGRAMS"),
    ],
)
