"""Parses keepalived.conf into a tree of blocks."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import cached_property

_PART = re.compile(r'"[^"]*"|[#!].*|[{}]|[^\s{}#!]+')
_VARIABLE = re.compile(r"\$\{[^{}]*\}")


@dataclass
class Block:
    """A line, with the lines in its braces. ``line`` counts from 0."""

    arguments: list[str]
    line: int
    children: list[Block] = field(default_factory=list)

    @property
    def name(self) -> str:
        return "".join(self.arguments[1:2])

    @cached_property
    def _index(self) -> dict[tuple[str, str | None], list[Block]]:
        index: dict[tuple[str, str | None], list[Block]] = {}
        for child in self.children:
            for name in (None, child.name):
                index.setdefault(("".join(child.arguments[:1]), name), []).append(child)
        return index

    def all(self, keyword: str, name: str | None = None) -> list[Block]:
        """Returns the lines with this keyword, and this name if one is given. The caller must not change the list."""
        return self._index.get((keyword, name), [])

    def entries(self, keyword: str) -> list[Block]:
        """Returns the lines in the blocks with this keyword."""
        return [entry for block in self.all(keyword) for entry in block.children if entry.arguments]

    def value(self, keyword: str, default: str = "") -> str:
        return next((block.name for block in reversed(self.all(keyword))), default)

    def line_of(self, keyword: str) -> int:
        return next((block.line for block in self.all(keyword)), self.line)


def parse(text: str) -> tuple[Block, int | None]:
    """Returns the root, and the line of a brace that has no partner."""
    stack = [Block([], 0)]
    unmatched: int | None = None
    for number, line in enumerate(text.split("\n")):
        starts_line = True
        for part in _PART.findall(_VARIABLE.sub("$VARIABLE", line)):
            siblings = stack[-1].children
            if part == "{":
                stack.append(siblings[-1] if siblings else Block([], number))
            elif part == "}" and len(stack) > 1:
                stack.pop()
            elif part == "}":
                unmatched = number if unmatched is None else unmatched
            elif part[0] not in "#!":
                if starts_line:
                    siblings.append(Block([], number))
                siblings[-1].arguments.append(part.strip('"'))
            starts_line = part in "{}"

    return stack[0], stack[1].line if stack[1:] else unmatched


def with_braces(text: str) -> str:
    """Converts a configuration that is written like YAML, with colons and indentation. The line numbers stay."""
    lines = []
    depths = list[int]()
    for line in text.split("\n"):
        content = line.partition("#")[0].strip().removeprefix("- ")
        closing = ""
        depth = len(line) - len(line.lstrip())
        while content and depths and depth <= depths[-1]:
            depths.pop()
            closing += "} "

        if content.endswith(":"):
            depths.append(depth)
            content = f"{content[:-1]} {{"
        lines.append(closing + content)

    return "\n".join(lines) + " }" * len(depths)
