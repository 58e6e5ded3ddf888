"""The result types of the lint rules of earlier releases, which `Finding` has replaced."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pytest_k8sha._compat.results import _AnyFinding
from pytest_k8sha.rules.lint.engine.finding import FieldPath, severity_of


class _Mistake(metaclass=_AnyFinding):
    """Has the other attributes of the equivalent `Finding` too, which is all that the linter reads."""

    effective_severity = property(severity_of)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(
            self.rule.failed(self.code, self._at(), self.message, self.remedy, self.severity), name
        )


@dataclass(frozen=True)
class Mistake(_Mistake):
    rule: Any
    code: str
    location: Any
    message: str
    remedy: str
    severity: Any = None

    def _at(self) -> Any:
        return self.location.source


@dataclass(frozen=True)
class TextMistake(_Mistake):
    rule: Any
    code: str
    file: Any
    line: int
    message: str
    remedy: str
    severity: Any = None

    def _at(self) -> Any:
        return self.file.at_line(self.line)


@dataclass(frozen=True)
class ValueMistake(_Mistake):
    rule: Any
    code: str
    node: Any
    message: str
    remedy: str
    severity: Any = None

    def _at(self) -> Any:
        return FieldPath({}, node=self.node)
