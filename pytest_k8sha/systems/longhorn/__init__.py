"""Support for Longhorn."""

from pytest_k8sha.extension import Lazy, ReadRule, System

_RESOURCES = [
    "backups",
    "backuptargets",
    "nodes",
    "recurringjobs",
    "replicas",
    "settings",
    "volumes",
]

SYSTEM = System(
    "Longhorn",
    __name__,
    reads=[ReadRule("longhorn.io", _RESOURCES, ["availability"])],
    namespaces=["longhorn-system"],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS"),
    ],
)
