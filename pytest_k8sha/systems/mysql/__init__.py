"""Support for MySQL."""

from pytest_k8sha.extension import DatabaseSystem, Lazy, System

SYSTEM = System(
    "MySQL",
    __name__,
    provides=[
        DatabaseSystem(
            replica_readers=Lazy.part(".replicas:REPLICA_READERS"),
            engines=Lazy.part(".database_engines:DATABASE_ENGINES"),
        ),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
    ],
)
