"""Lets ``k8sha lint`` recognize the values of the Tigera operator's chart, in a plain file or in a ConfigMap."""

from __future__ import annotations

import re
from collections.abc import Iterable

from pytest_k8sha.extension import ConfigFormat, FieldPath, Finding, Scope, formats_in, lint_rule
from pytest_k8sha.lint.for_systems.network_addons import (
    BAD_POOL,
    NO_ROUTES,
    NOT_REDUNDANT,
    REJECTED,
)


def _is_values(text: str) -> bool:
    return "calicoNetwork:" in text and bool(re.search("^installation:", text, re.MULTILINE))


_VALUES = ConfigFormat(_is_values, invalid=REJECTED, name="the values of the chart tigera-operator")


@lint_rule(REJECTED, NOT_REDUNDANT, BAD_POOL, NO_ROUTES, files=_VALUES)
def _mistakes(at: FieldPath, scope: Scope) -> Iterable[Finding]:
    # Imported here, because it is too slow to import whenever any ConfigMap is linted.
    from pytest_k8sha.systems.calico.pool_rules import value_mistakes

    return value_mistakes(at, scope)


CONFIG_FORMATS = formats_in(__name__)
