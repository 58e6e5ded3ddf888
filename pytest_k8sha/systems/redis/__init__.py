"""Support for Redis and Valkey."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "Redis",
    __name__,
    provides=[
        DatabaseSystem(
            replica_readers=Lazy.part(".replicas:REPLICA_READERS"),
            engines=Lazy.part(".database:DATABASE_ENGINES"),
        ),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
