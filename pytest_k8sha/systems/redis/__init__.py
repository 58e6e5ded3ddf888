"""Support for Redis and Valkey."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Redis",
    __name__,
    provides=[Lazy("Engine", ".database_engines:DATABASE_ENGINES"), Lazy("LintRules", ".lint_rules:LINT_RULES")],
)
