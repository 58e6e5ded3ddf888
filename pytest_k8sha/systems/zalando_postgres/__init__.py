"""Support for Zalando's Postgres Operator."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Zalando's Postgres Operator",
    __name__,
    reads=[ReadRule("acid.zalan.do", ["postgresqls"], ["failover"])],
)
