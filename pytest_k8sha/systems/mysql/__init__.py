"""Support for MySQL."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "MySQL",
    __name__,
    provides=[Lazy("Engine", ".database_engines:DATABASE_ENGINES"), Lazy("LintRules", ".lint_rules:LINT_RULES")],
)
