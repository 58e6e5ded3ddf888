"""Lets ``k8sha lint`` recognize the values of the Tigera operator's chart, in a plain file or in a ConfigMap."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.config_files import ConfigFormat
from pytest_k8sha.rules.lint.network_addons import REJECTED

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.engine.finding import FieldPath


def _mistakes(at: FieldPath, scope: Scope) -> Iterable[Finding]:
    from pytest_k8sha.systems.calico.pool_rules import value_mistakes  # too slow to import for every ConfigMap

    return value_mistakes(at, scope)


def _is_values(text: str) -> bool:
    return "calicoNetwork:" in text and bool(re.search("^installation:", text, re.MULTILINE))


CONFIG_FORMATS = [ConfigFormat(_is_values, _mistakes, REJECTED)]
