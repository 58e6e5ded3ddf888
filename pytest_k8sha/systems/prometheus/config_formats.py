"""The rules of ``k8sha lint`` for rule files and prometheus.yml. The PromQL parser is loaded only if there is one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.config_files import ConfigFormat
from pytest_k8sha.systems.prometheus.file_types import is_configuration, is_rule_file
from pytest_k8sha.systems.prometheus.mistakes import INVALID_CONFIGURATION, INVALID_RULE

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.engine.finding import FieldPath


def _rule_file(at: FieldPath, scope: Scope) -> Iterator[Finding]:
    from pytest_k8sha.systems.prometheus import rule_groups

    return rule_groups.mistakes_of(at.obj, at, scope)


def _configuration(at: FieldPath, _: Scope) -> Iterator[Finding]:
    from pytest_k8sha.systems.prometheus import scrape_rules

    return scrape_rules.mistakes_of(at.obj, at)


CONFIG_FORMATS = [
    ConfigFormat(is_rule_file, _rule_file, INVALID_RULE),
    ConfigFormat(is_configuration, _configuration, INVALID_CONFIGURATION),
]
