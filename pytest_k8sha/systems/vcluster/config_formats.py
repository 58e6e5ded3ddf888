"""Lets ``k8sha lint`` recognize vcluster's values, in a plain file or in a ConfigMap."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.extension import ConfigFormat, FieldPath, Finding, Scope, formats_in, lint_rule
from pytest_k8sha.rules.lint.guest_rules import NOT_CONFINED
from pytest_k8sha.systems.vcluster import values

_VALUES = ConfigFormat(values.are_in, invalid=values.INVALID, name="the values of vcluster")


@lint_rule(values.INVALID, NOT_CONFINED, files=_VALUES)
def _mistakes(at: FieldPath, _: Scope) -> Iterator[Finding]:
    if at.node and values.recognizes(at.node):
        yield from values.mistakes(at.node)


CONFIG_FORMATS = formats_in(__name__)
