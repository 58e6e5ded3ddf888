"""Parses haproxy.cfg into sections.

A section starts with a keyword such as ``backend``, and has one setting on each line. A proxy
(``frontend``, ``backend`` or ``listen``) inherits the settings of the last ``defaults`` section
before it, or of the one that it names with ``from``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import Any

PROXIES = frozenset({"defaults", "frontend", "backend", "listen"})
SECTIONS = PROXIES | {
    "global",
    "userlist",
    "peers",
    "resolvers",
    "mailers",
    "program",
    "http-errors",
    "ring",
    "cache",
}
SECTIONS |= {"fcgi-app", "log-forward", "log-profile", "crt-store", "traces", "acme", "healthcheck"}
_MILLISECONDS = {
    "us": 0.001,
    "ms": 1,
    "": 1,
    "s": 1000,
    "m": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
}


@dataclass(frozen=True)
class Line:
    """A line without its comment, split into words. ``number`` counts from 0."""

    number: int
    arguments: tuple[str, ...]

    def argument(self, index: int) -> str:
        """Returns the word at an index, where 0 is the keyword; empty if the line is shorter."""
        if index < len(self.arguments):
            return self.arguments[index]
        return ""


@dataclass
class Section:
    """A section of the file: its header, such as ``backend api``, and its lines.

    ``kind`` is empty for the lines before the first section. A proxy inherits the settings of its
    ``defaults``.
    """

    kind: str
    header: Line
    defaults: Section | None = None
    lines: list[Line] = field(default_factory=list)
    cache: dict[Hashable, Any] = field(default_factory=dict, init=False, repr=False, compare=False)

    @property
    def name(self) -> str:
        return self.header.argument(1)

    def declared(self, *keywords: str) -> list[Line]:
        """Returns the lines of this section that start with these keywords."""
        return [line for line in self.lines if line.arguments[: len(keywords)] == keywords]

    def all(self, *keywords: str) -> list[Line]:
        """Returns the lines that start with these keywords, the inherited ones first."""
        return (self.defaults.all(*keywords) if self.defaults else []) + self.declared(*keywords)

    def setting[T](self, key: Hashable, read: Callable[[Line], T | None]) -> T | None:
        """Returns the last value that ``read`` finds in a line, own or inherited. Each section caches it under ``key``,
        because many proxies can share one ``defaults``."""
        uncached = list[Section]()
        section = self
        while key not in section.cache and section.defaults:
            uncached.append(section)
            section = section.defaults

        # From the outermost defaults to this section, each overrides the value that it inherits.
        value: T | None = None
        for each in (section, *reversed(uncached)):
            if key not in each.cache:
                each.cache[key] = next(
                    (v for v in map(read, reversed(each.lines)) if v is not None), value
                )
            value = each.cache[key]
        return value

    def last(self, *keywords: str) -> Line | None:
        """Returns the line with these keywords that applies: the last one, own or inherited."""
        return self.setting(
            keywords, lambda line: line if line.arguments[: len(keywords)] == keywords else None
        )

    @property
    def mode(self) -> str:
        line = self.last("mode")
        return line.argument(1) if line else "tcp"

    def has_option(self, server: Line, name: str) -> bool:
        """Whether the server or a ``default-server`` line has an option. ``no-check`` cancels an earlier ``check``."""

        def state(arguments: tuple[str, ...]) -> bool | None:
            return next(
                (text == name for text in reversed(arguments) if text.removeprefix("no-") == name),
                None,
            )

        # The options follow "server NAME ADDRESS".
        explicit = state(server.arguments[3:])
        if explicit is not None:
            return explicit

        return bool(
            self.setting(
                name,
                lambda line: (
                    state(line.arguments) if line.argument(0) == "default-server" else None
                ),
            )
        )

    def __str__(self) -> str:
        return f"{self.kind} {self.name.removesuffix(':')}".strip()


def parse(text: str) -> list[Section]:
    """Returns the sections of a file. The first one holds the lines before any header.

    Also accepts a colon after the keyword of a section, which HAProxy does not.
    """
    sections = [Section("", Line(0, ()))]
    defaults: Section | None = None
    named_defaults: dict[str, Section] = {}
    for number, content in enumerate(text.split("\n")):
        uncommented = re.split(r"(?<!\\)#", content, maxsplit=1)[0]  # an escaped # is no comment
        line = Line(number, tuple(uncommented.split()))
        kind = line.argument(0).removesuffix(":")
        if kind in SECTIONS:
            inherited = defaults if kind in PROXIES - {"defaults"} else None
            if "from" in line.arguments[:-1]:
                inherited = named_defaults.get(line.arguments[line.arguments.index("from") + 1])
            sections.append(Section(kind, line, inherited))
            if kind == "defaults":
                defaults = sections[-1]
                named_defaults.setdefault(defaults.name, defaults)
        elif line.arguments and not kind.startswith("."):  # not a directive such as .if
            sections[-1].lines.append(line)
    return sections


def seconds(text: str) -> float | None:
    """Converts a time; a number without a unit is in milliseconds. None for any other text, such as a variable."""
    match = re.fullmatch(r"(\d{1,12})(us|ms|s|m|h|d|)", text)
    if not match:
        return None
    return int(match[1]) * _MILLISECONDS[match[2]] / 1000
