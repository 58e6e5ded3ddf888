"""Support for Thanos."""

from pytest_k8sha.extension import AddOn, ReadRule, SingletonProgram, System

GROUP = "monitoring.coreos.com"

SYSTEM = System(
    "Thanos",
    __name__,
    reads=[ReadRule(GROUP, ["prometheuses", "thanosrulers"], ["failover"])],
    provides=[AddOn(singleton_programs=[SingletonProgram("thanos", "compact")])],
)
