"""The rules of ``k8sha lint`` for rule files and prometheus.yml. The PromQL parser is loaded only if there is one."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.extension import ConfigFormat, FieldPath, Finding, Scope, formats_in, lint_rule
from pytest_k8sha.systems.prometheus import mistakes
from pytest_k8sha.systems.prometheus.file_types import is_configuration, is_rule_file

_RULE_FILE = ConfigFormat(
    is_rule_file, invalid=mistakes.INVALID_RULE, name="a rule file of Prometheus"
)
_CONFIGURATION = ConfigFormat(
    is_configuration, invalid=mistakes.INVALID_CONFIGURATION, name="prometheus.yml"
)


@lint_rule(*mistakes.OF_RULES, mistakes.NOT_ANALYZED, files=_RULE_FILE)
def _rule_file(at: FieldPath, scope: Scope) -> Iterator[Finding]:
    from pytest_k8sha.systems.prometheus import rule_groups

    return rule_groups.mistakes_of(at.obj, at, scope)


@lint_rule(*mistakes.OF_CONFIGURATION, files=_CONFIGURATION)
def _configuration(at: FieldPath, _: Scope) -> Iterator[Finding]:
    from pytest_k8sha.systems.prometheus import scrape_rules

    return scrape_rules.mistakes_of(at.obj, at)


CONFIG_FORMATS = formats_in(__name__)
