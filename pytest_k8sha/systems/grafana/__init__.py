"""Support for Grafana."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System("Grafana", __name__, provides=[Lazy("LintRules", ".lint_rules:LINT_RULES")])
