"""Support for PostgreSQL."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "PostgreSQL",
    __name__,
    provides=[
        Lazy("DatabaseOperator", ".database_operators:DATABASE_OPERATORS"),
        Lazy("Engine", ".database_engines:DATABASE_ENGINES"),
        Lazy("FailoverRemedies", ".failover_remedies:FAILOVER_REMEDIES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
