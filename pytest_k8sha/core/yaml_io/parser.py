"""Parses YAML into events within the limits of `pytest_k8sha.core.limits`, with errors that never quote the text.

All YAML readers build on `events`. PyYAML's composers are not used: that of libyaml overflows the C stack on deep
nesting, and both reject an anchor that is defined twice, which is valid YAML.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator
from typing import Any

import yaml
from yaml import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)

from pytest_k8sha.core import limits

QUOTE_IT = "if this is a string, put it in quotes"
INVALID_MERGE = "expected a mapping or list of mappings for merging"

_FAST_PARSER = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
_RETRY_UP_TO = 256 * 1024
"""Characters. PyYAML's own parser needs several seconds per megabyte."""
_ONLY_LIBYAML_REJECTS = ("found unexpected ':'", "found invalid Unicode character escape code")
"""After these errors, a text of any size is parsed again."""

_REWORDED = {
    r"found character '\\t' that cannot start any token": "found a tab; indent with spaces",
    r"found character .*that cannot start any token": f"found a character that cannot start a value; {QUOTE_IT}",
    r"found unknown escape character.*": "found an unknown escape sequence in double quotes; use single quotes",
    r"(found undefined|duplicate) tag handle.*|.*codec can't decode.*": f"found an invalid tag; {QUOTE_IT}",
    r"(.*), but found (?!'<[a-z ]+>').*": r"\1",
}
"""The messages in which PyYAML quotes the text, which may be a password."""
_ODD_CHARACTER = re.compile("[\u00a0\u2000-\u200b\u202f\u2060\u3000\ufeff\uff1a]")
"""Spaces and a colon that look like the ASCII ones, but are ordinary letters to YAML."""
_ODD_SYNTAX = re.compile(rf"^[ -]*(?:[\w./-]+:?)?(?P<odd>{_ODD_CHARACTER.pattern})")
_UNPRINTABLE = re.compile("[^\t\n\r\x20-\x7e\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


class InvalidYaml(yaml.MarkedYAMLError):
    """A text cannot be parsed. ``line`` and ``column`` count from 1; ``message`` follows the file's name."""

    def __init__(self, problem: str, mark: Any) -> None:
        self.line = mark.line + 1
        self.column = mark.column + 1
        super().__init__(problem=problem, problem_mark=_mark(mark.line, mark.column))

    @property
    def message(self) -> str:
        return f"is not YAML: {self.problem}"

    def __str__(self) -> str:
        return f"line {self.line}: {self.problem}"


class YamlLimitExceeded(InvalidYaml):
    """The text is nested too deeply, or its aliases expand too far."""

    @property
    def message(self) -> str:
        return str(self.problem)


class _SyntaxError(InvalidYaml):
    """The parser rejects the text."""


def parse_with[Result](build: Callable[[Iterator[Any]], Result], text: str) -> Result:
    """Calls ``build`` with the events of the text. Raises `InvalidYaml`.

    libyaml rejects a few texts that PyYAML's own parser accepts, such as some colons between braces. For these,
    ``build`` is called a second time.
    """
    try:
        return build(events(text))
    except _SyntaxError as error:
        if len(text) > _RETRY_UP_TO and error.problem not in _ONLY_LIBYAML_REJECTS:
            raise
    return build(map(_join_surrogates, events(text, yaml.BaseLoader)))


def _join_surrogates(event: Any) -> Any:
    """JSON writes an emoji as two escapes, which PyYAML leaves as two invalid characters."""
    if type(event) is ScalarEvent and not event.value.isascii():
        try:
            event.value = event.value.encode("utf-16", "surrogatepass").decode("utf-16")
        except UnicodeDecodeError:
            raise InvalidYaml(
                "found an escape sequence for half a character", event.start_mark
            ) from None
    return event


def events(text: str, parser_type: Any = _FAST_PARSER) -> Iterator[Any]:
    """PyYAML's events for a text. Each alias refers to a complete, earlier node. Raises `InvalidYaml`."""
    try:
        yield from _limited(iter(parser_type(text).get_event, None))
    except InvalidYaml:
        raise
    except (yaml.YAMLError, ValueError, OverflowError) as error:
        raise _syntax_error(error, text) from None


def unchecked_events(text: str) -> Iterator[Any]:
    """Like `events`, but faster, for a caller that limits the depth itself and expands no alias. Its errors may quote
    the text, so do not show them."""
    return iter(_FAST_PARSER(text).get_event, None)


def _limited(source: Iterator[Any]) -> Iterator[Any]:
    """Passes the events on, and raises `YamlLimitExceeded` if they nest too deeply or aliases
    expand too far.

    It expands no alias. It counts what each anchored node contains, and adds that for each alias.
    """
    # The values, characters and levels of each anchored node; empty until the node ends.
    anchors: dict[str, list[int]] = {}
    # For each open mapping or list: its entry in `anchors`, and the three counts at its start.
    parents: list[tuple[list[int] | None, int, int, int]] = []
    values = size = deepest = aliased_values = aliased_size = 0
    for event in source:
        kind = type(event)
        if kind is ScalarEvent:
            values += 1
            size += len(event.value)
            if event.anchor is not None:
                anchors[event.anchor] = [1, len(event.value), 0]
        elif kind is MappingStartEvent or kind is SequenceStartEvent:
            totals: list[int] | None = None
            if event.anchor is not None:
                totals = anchors[event.anchor] = []

            parents.append((totals, values, size, deepest))
            values = values + 1
            deepest = len(parents)
            if deepest > limits.DEPTH:
                raise YamlLimitExceeded(limits.NESTED_TOO_DEEPLY, event.start_mark)
        elif kind is MappingEndEvent or kind is SequenceEndEvent:
            totals, values_before, size_before, deepest_before = parents.pop()
            if totals is not None:
                totals += values - values_before, size - size_before, deepest - len(parents)
            deepest = max(deepest, deepest_before)
        elif kind is AliasEvent:
            more_values, more_size, levels = _target(anchors, event)
            values = values + more_values
            aliased_values = aliased_values + more_values
            size = size + more_size
            aliased_size = aliased_size + more_size
            deepest = max(deepest, len(parents) + levels)
            _check_expansion(event, aliased_values, aliased_size, deepest)
        elif kind is DocumentStartEvent:
            anchors.clear()
        yield event


def _target(anchors: dict[str, list[int]], alias: AliasEvent) -> list[int]:
    """Returns the values, characters and levels of the node that an alias refers to."""
    totals = anchors.get(str(alias.anchor))
    if totals is None:
        raise InvalidYaml(
            f"found an undefined alias (a value that begins with *); {QUOTE_IT}", alias.start_mark
        )

    if not totals:
        raise YamlLimitExceeded(
            f"{limits.NESTED_TOO_DEEPLY}: an alias refers to its own parent", alias.start_mark
        )
    return totals


def _check_expansion(alias: AliasEvent, values: int, size: int, depth: int) -> None:
    if depth > limits.DEPTH:
        raise YamlLimitExceeded(limits.NESTED_TOO_DEEPLY, alias.start_mark)
    if values > limits.ALIASED_VALUES:
        limit = f"{limits.ALIASED_VALUES:,} values"
    elif size > limits.ALIASED_SIZE:
        limit = limits.size_text(limits.ALIASED_SIZE)
    else:
        return

    raise YamlLimitExceeded(
        f"its aliases expand to more than the limit of {limit}", alias.start_mark
    )


def _syntax_error(error: Exception, text: str) -> InvalidYaml:
    """Converts an error of PyYAML to one that does not quote the text, with a hint for common
    mistakes.
    """
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        match = _UNPRINTABLE.search(text)
        if not match:
            return InvalidYaml("found an invalid escape sequence in double quotes", _mark(0, 0))

        start = match.start()
        mark = _mark(text.count("\n", 0, start), start - text.rfind("\n", 0, start) - 1)
        return InvalidYaml(f"special characters are not allowed: found U+{ord(match[0]):04X}", mark)
    if text.startswith("```"):
        return InvalidYaml("found a Markdown code fence; remove the lines with ```", mark)

    problem = str(getattr(error, "problem", ""))
    # Newer versions of libyaml have a limit, which their lookahead reaches first.
    if "maximum nesting depth" in problem:
        return YamlLimitExceeded(limits.NESTED_TOO_DEEPLY, mark)

    for pattern, replacement in _REWORDED.items():
        match = re.fullmatch(pattern, problem)
        if match:
            problem = match.expand(replacement)
            break

    context = getattr(error, "context_mark", None) or mark
    # The parser notices such a character up to one key later.
    first = max(0, mark.line - 20, min(context.line, mark.line - 1))
    if _ODD_CHARACTER.search(text):
        for number, line in enumerate(
            text.split("\n", mark.line + 1)[first : mark.line + 1], first
        ):
            match = _ODD_SYNTAX.match(line)
            if match:
                problem = f"{odd_character(match['odd'])} ({problem})"
                return _SyntaxError(problem, _mark(number, match.start("odd")))
    return _SyntaxError(problem, mark)


def odd_character(text: str) -> str:
    """Names the first character that only looks like a space or a colon, with the remedy; empty if there is none."""
    match = _ODD_CHARACTER.search(text)
    if not match:
        return ""

    name = unicodedata.name(match[0]).lower()
    if "zero" in name or "joiner" in name:
        remedy = "remove it"
    elif "colon" in name:
        remedy = "replace it with a colon and a space"
    else:
        remedy = "replace it with a space"

    article = "an" if name[0] in "ei" else "a"
    return f"found {article} {name} (U+{ord(match[0]):04X}); {remedy}"


def _mark(line: int, column: int) -> yaml.Mark:
    """A position without the snippet that PyYAML prints."""
    return yaml.Mark("", 0, line, column, None, 0)
