"""Lets ``k8sha lint`` recognize vcluster's values, in a plain file or in a ConfigMap."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.config_files import ConfigFormat
from pytest_k8sha.systems.vcluster import values

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.engine.finding import FieldPath


def _mistakes(at: FieldPath, _: Scope) -> Iterator[Finding]:
    if at.node and values.recognizes(at.node):
        yield from values.mistakes(at.node)


CONFIG_FORMATS = [ConfigFormat(values.are_in, _mistakes, values.INVALID)]
