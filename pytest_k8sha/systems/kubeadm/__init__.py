"""Support for kubeadm's configuration."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "kubeadm",
    __name__,
    provides=[
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("RangeSource", ".address_ranges:ADDRESS_RANGES"),
    ],
)
