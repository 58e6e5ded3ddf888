"""Support for PostgreSQL."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "PostgreSQL",
    __name__,
    provides=[
        DatabaseSystem(
            operators=Lazy.part(".database:DATABASE_OPERATORS"),
            engines=Lazy.part(".database:ENGINE"),
            remedies=Lazy.part(".failover_remedies:FAILOVER_REMEDIES"),
        ),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
