"""Support for external-dns."""

from pytest_k8sha.extension import AddOn, ReadRule, SingletonProgram, System

GROUP = "externaldns.k8s.io"

SYSTEM = System(
    "external-dns",
    __name__,
    reads=[ReadRule(GROUP, ["dnsendpoints"], ["failover"])],
    provides=[AddOn(singleton_programs=[SingletonProgram("external-dns")])],
)
