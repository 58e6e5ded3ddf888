"""Parses the selectors of Calico, such as ``role in {'db', 'cache'} && !has(canary)``."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from pytest_k8sha.models.network.conditions import (
    Comparison,
    Condition,
    Operator,
    Variable,
    all_of,
    any_of,
    negate,
)

KEY = r"[A-Za-z0-9_./-]+"
WORD_END = r"(?![A-Za-z0-9_./-])"
OPERATORS: Mapping[str, tuple[Operator, bool]] = {
    "==": ("in", False),
    "!=": ("in", True),
    f"contains{WORD_END}": ("contains", False),
    f"starts[ \t]*with{WORD_END}": ("starts with", False),
    f"ends[ \t]*with{WORD_END}": ("ends with", False),
}
MAX_DEPTH = 100


def parse(
    text: str, *, everything: Condition = True, outside_namespaces: Condition = True
) -> Condition:
    """Returns a condition on the labels of the source. The keyword arguments are the meanings of ``all()`` and
    ``global()``. Raises ValueError with the position of a syntax error."""
    parser = _Parser(text, everything, outside_namespaces)
    if parser.take(r"\Z"):
        return everything

    condition = parser.alternatives(0)
    parser.expect(r"\Z", "&&, || or the end")
    return condition


def has(key: str) -> Comparison:
    """Returns the condition ``has(key)``: the source has this label."""
    return Comparison(Variable("source", "label", key), "exists")


class _Parser:
    """A recursive descent parser. ``!`` binds more tightly than ``&&``, and ``&&`` more than ``||``."""

    def __init__(self, text: str, everything: Condition, outside_namespaces: Condition) -> None:
        self._text = text
        self._position = 0
        self._functions = {"all": everything, "global": outside_namespaces}

    def take(self, pattern: str) -> re.Match[str] | None:
        """Consumes blanks and the pattern if they come next; otherwise returns None and consumes nothing."""
        match = re.compile(f"[ \t]*(?:{pattern})").match(self._text, self._position)
        self._position = match.end() if match else self._position
        return match

    def expect(self, pattern: str, expected: str) -> re.Match[str]:
        match = self.take(pattern)
        if match:
            return match
        raise ValueError(
            f"expected {expected} at position {self._position + 1} of the selector {self._text!r}"
        )

    def alternatives(self, depth: int) -> Condition:
        """Parses an expression such as ``a && b || c``, inside ``depth`` parentheses."""
        if depth > MAX_DEPTH:
            raise ValueError(f"the selector has more than {MAX_DEPTH} levels of parentheses")

        def conjunction() -> Condition:
            return all_of(self._separated("&&", lambda: self._operand(depth)))

        return any_of(self._separated(r"\|\|", conjunction))

    def _separated(self, separator: str, item: Callable[[], Condition]) -> list[Condition]:
        items = [item()]
        while self.take(separator):
            items.append(item())
        return items

    def _operand(self, depth: int) -> Condition:
        negated = False
        while self.take("!"):
            negated = not negated

        condition: Condition
        if self.take(r"\("):
            condition = self.alternatives(depth + 1)
            self.expect(r"\)", "a closing parenthesis")
        elif match := self.take(r"(all|global)\([ \t]*\)"):
            condition = self._functions[match[1]]
        elif match := self.take(rf"has\([ \t]*({KEY})[ \t]*\)"):
            condition = has(match[1])
        else:
            key = self.expect(f"({KEY})", "a label")[1]
            condition = self._comparison(has(key).variable)

        return negate(condition) if negated else condition

    def _comparison(self, variable: Variable) -> Condition:
        """Parses what follows a label, such as ``== 'a'`` or ``not in {'a', 'b'}``."""
        string = r"""('[^']*'|"[^"]*")"""
        for pattern, (operator, negated) in OPERATORS.items():
            if self.take(pattern):
                quoted = self.expect(string, "a quoted value")[1]
                return Comparison(variable, operator, (quoted[1:-1],), negated)

        negated = bool(self.expect(f"(not[ \t]*)?in{WORD_END}", "an operator such as == or in")[1])
        self.expect(r"\{", "a set such as {'a', 'b'}")
        values = []
        while match := self.take(string):
            values.append(match[1][1:-1])
            if not self.take(","):
                break

        self.expect(r"\}", "a quoted value or a closing brace")
        return Comparison(variable, "in", tuple(values), negated)
