"""The rules of ``k8sha lint`` for Istio. They apply to every version of its APIs."""

from pytest_k8sha.extension import LintRules
from pytest_k8sha.systems.istio import (
    access_rules,
    conflicts,
    destinations,
    installation_rules,
    routes,
)

ISTIO_RULES = LintRules.of(routes, conflicts, destinations, access_rules, installation_rules)
LINT_RULES = [ISTIO_RULES]
