"""Support for the nginx image, and for the annotations of ingress-nginx."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System("nginx", __name__, provides=[Lazy("LintRules", ".lint_rules:LINT_RULES")])
