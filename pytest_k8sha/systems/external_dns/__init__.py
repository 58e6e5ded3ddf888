"""Support for external-dns."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "externaldns.k8s.io"

SYSTEM = System(
    "external-dns",
    __name__,
    reads=[ReadRule(GROUP, ["dnsendpoints"], ["failover"])],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("SingletonProgram", ".singleton_programs:SINGLETON_PROGRAMS"),
    ],
)
