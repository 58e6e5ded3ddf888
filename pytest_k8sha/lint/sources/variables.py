"""Variables such as ``${replicas:=3}`` in fields that cannot hold them. Flux or envsubst substitutes them later."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.core.safety.free_text import redact_text

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io import tree
    from pytest_k8sha.lint.engine.shapes import Shape

# Matches ${NAME:=default}, ${NAME:-default} and ${NAME=default}, and captures the default.
_WITH_DEFAULT = re.compile(r"(?<!\$)\$\{\w+(?::=|:-|=)([^{}$]*)\}")
_PARTS = re.compile(r"\$(\{)?(\w{1,80})(?:(:=|:-|=)([^{}$]*))?")
_VARIABLE = re.compile(r"\$[{\w]")

PLACEHOLDER = re.compile(r"\$|\{\{|<path:|^ref\+|RELEASE-NAME|__[A-Z]\w*__|#\{")
"""Matches a string that a tool replaces before the object is applied, anywhere in a value. A rule does not judge such a
value at all, so this pattern has only the syntax of known tools."""

_LIKELY_PLACEHOLDER = re.compile(
    r"(\S+: +)?[^\s,]*?(<[\w -]+>|\$[{(]?[A-Za-z_]{2}|\{\{|__\w+__|%\w+%|\.\.\."
    # Not a key, EXCHANGE, or a CronJob's policy.
    r"|(?<![A-Z])(?<!Policy: )(REPLACE|CHANGE|YOUR)(?![\w.-]*: ))"
)
"""Also matches what a person is meant to replace, such as ``<your name>``. It is applied only to a value that is
already reported: the finding stays, but does not fail a gate."""


def has_likely_placeholder(line: str, column: int) -> bool:
    """Whether the field or value at a column of a line, counted from 1, looks like a placeholder."""
    return bool(_LIKELY_PLACEHOLDER.match(line, column - 1, column + 200))


@dataclass
class Variables:
    """The values of one object that got their defaults, and those that have a variable without a default."""

    defaulted: list[tree.Node] = field(default_factory=list)
    unresolved: list[tree.Node] = field(default_factory=list)

    @staticmethod
    def describe(node: tree.Node) -> str:
        """Returns the variables of a value for a message, without the text around them."""
        variables = [
            f"${{{name}{operator}{redact_text(default, 'value')}}}" if brace else f"${name}"
            for brace, name, operator, default in _PARTS.findall(node.raw)
        ]
        return " ".join(variables[:3])

    def substitute(self, node: tree.Node, shape: Shape | None) -> None:
        """Replaces variables with their defaults. A string field keeps its variables, which may be those of a script.
        ``shape`` is None for a custom resource, where only numbers and booleans are substituted."""
        if isinstance(node.value, dict | list):
            children = node.entries.items() or (("", member) for member in node.members)
            for name, child in children:
                if shape is None:
                    self.substitute(child, None)
                elif shape.items is not None or name in shape.fields:
                    self.substitute(child, shape.items or shape.fields[name])
        elif (
            isinstance(node.value, str)
            and "$" in node.value
            and (not shape or shape.type not in {"text", "any"})
        ):
            value = yaml_scalars.scalar(_WITH_DEFAULT.sub(r"\1", node.value))
            if shape is None and not isinstance(value, int):
                return
            if isinstance(value, str) and _VARIABLE.search(value):
                self.unresolved.append(node)
            elif value != node.value:
                node.value = value
                self.defaulted.append(node)
