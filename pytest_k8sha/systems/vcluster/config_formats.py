"""Lets ``k8sha lint`` recognize vcluster's values, in a plain file or in a ConfigMap."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.config_files import ConfigFormat
from pytest_k8sha.rules.lint.mistakes import Mistake
from pytest_k8sha.systems.vcluster import values

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.lint.mistakes import Location


def _mistakes(at: Location, _: Scope) -> Iterator[Mistake]:
    for m in values.mistakes(at.node) if at.node and values.recognizes(at.node) else ():
        yield Mistake(m.rule, m.code, replace(at, node=m.node), m.message, m.remedy, m.severity)


CONFIG_FORMATS = [ConfigFormat(values.are_in, _mistakes, values.INVALID)]
