"""Support for MinIO Operator."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "MinIO Operator",
    __name__,
    reads=[ReadRule("minio.min.io", ["tenants"], ["availability"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LedgerStore", ".ledger_stores:LEDGER_STORES"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("UndoHandler", ".undo_handlers:UNDO_HANDLERS"),
    ],
)
