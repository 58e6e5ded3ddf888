"""The lists of lint rules that earlier releases had, derived from the declarations."""

from pytest_k8sha.rules.lint import reference
from pytest_k8sha.rules.lint.containers import (
    container_spec,
    health_checks,
    kubectl,
    scripts,
    servers,
)
from pytest_k8sha.rules.lint.declarations import declared_in
from pytest_k8sha.rules.lint.for_systems.system_rules import LintRules
from pytest_k8sha.rules.lint.rule_runner import BUILT_IN

OBJECT_RULES, STATEFUL_RULES, FEDERATION_RULES, TENANCY_RULES = (
    tuple(rule for rule in reference.rules() if f"LNT-{first:03}" <= rule.id <= f"LNT-{last:03}")
    for first, last in ((1, 4), (5, 19), (20, 26), (80, 88))
)
CONTAINER_SPEC_RULES, HEALTH_CHECKS_RULES, KUBECTL_RULES, SCRIPTS_RULES, SERVERS_RULES = (
    tuple(declaration.function for declaration in declared_in(module))
    for module in (container_spec, health_checks, kubectl, scripts, servers)
)
TENANT_RULES = LintRules(objects=BUILT_IN.objects)
