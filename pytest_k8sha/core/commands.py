"""Builds the commands that k8sha prints or runs, so that a value never becomes an option or shell syntax.

A template is literal text with ``{}`` for each value, such as ``kubectl -n {} logs {} --previous``. A ``{}`` directly
after an option is the value of that option, so an option without a value must not precede one.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterable
from itertools import groupby
from pathlib import PurePath

_REWRITTEN = re.compile(r"(?<= )(?= )|(?<=#)(?=#(?:vso|teamcity)?\[)")
"""The places at which `core.text.one_line` would change a word."""
# A command in backticks inside a message, such as `kubectl get pods`.
_INLINE = re.compile(
    r"`(?:kubectl|k8sha|helm|kustomize|velero|etcdctl|etcdutl|kind|docker|podman) "
    r"(?:\"'\"|'[^']{0,300}'|[^`']){1,300}+`"
)
_LONGEST_INLINE = 500


class Options(tuple[str, ...]):
    """Complete options, which replace a ``{}`` of a template as they are. See `options`."""

    __slots__ = ()


def options(**values: object) -> Options:
    """Returns ``--name=value`` for each value that is not empty, and for each item of a list or tuple."""
    arguments = []
    for name, value in values.items():
        option = "--" + name.replace("_", "-")
        items = value if isinstance(value, list | tuple) else [value]
        arguments += [f"{option}={item}" for item in items if item]
    return Options(arguments)


def command(template: str, *values: object) -> str:
    """Returns a command as one line for a POSIX shell. See `argv`."""
    return " ".join(_fill(template, values, quote))


def argv(template: str, *values: object) -> list[str]:
    """Returns the arguments of a program. A value stays within one argument; a list or tuple gives one for each item.

    A value that begins with ``-`` is attached to its option with ``=``. As an operand, it gets ``./`` if it is a
    `Path`, and otherwise follows ``--``.
    """
    return _fill(template, values, str)


def join(arguments: Iterable[object]) -> str:
    """Returns arguments that are already complete, such as those of a program that ran, as one line for a shell."""
    return " ".join(map(quote, arguments))


def quote(value: object) -> str:
    """Returns a value as one word for a POSIX shell, in a form that terminals, CI logs and reports show unchanged.

    NUL and a final newline have no such form, and stay in the word: `results.fixes.fix_plan.can_be_printed` detects
    them.
    """
    text = str(value)
    if text.isprintable() or "\0" in text or text.endswith("\n"):
        return _literal(text)

    def is_plain(index: int) -> bool:
        # The shell drops the newlines at the end of a substitution, so the character after them is escaped with them.
        return text[index].isprintable() and text[index - 1] != "\n"

    pieces = []
    for plain, indexes in groupby(range(len(text)), is_plain):
        run = "".join(text[index] for index in indexes)
        pieces.append(_literal(run) if plain else _escaped(run))
    return "".join(pieces)


def replace_spaces(text: str, replacement: str) -> str:
    """Replaces the spaces of each command that a message has in backticks, so that wrapping keeps it on one line."""

    def unbreakable(match: re.Match[str]) -> str:
        if len(match[0]) > _LONGEST_INLINE:
            return match[0]
        return match[0].replace(" ", replacement)

    return _INLINE.sub(unbreakable, text)


def truncate(text: str, length: int) -> str:
    """Returns at most ``length`` characters of a message. A command in backticks is kept or dropped as a whole, because
    a part of it, such as one without its selector or ``--dry-run``, does something else."""
    for match in _INLINE.finditer(text, 0, length + _LONGEST_INLINE):
        if match.start() < length < match.end():
            return text[: match.start()]
    return text[:length]


def _literal(text: str) -> str:
    """Quotes a text for the shell. Empty quotes split what `core.text.one_line` would change."""
    # zsh replaces =NAME by the path of a program.
    if text.startswith("=") and shlex.quote(text) == text:
        return f"'{text}'"
    return _REWRITTEN.sub("''", shlex.quote(text))


def _escaped(text: str) -> str:
    """Returns a shell substitution that prints characters which cannot be shown."""
    octal = "".join(f"\\{byte:03o}" for byte in text.encode("utf-8", "surrogatepass"))
    return f"\"$(printf '{octal}')\""


def _fill(template: str, values: tuple[object, ...], show: Callable[[object], str]) -> list[str]:
    """Returns the words of a template with its values. ``show`` turns a value into text."""
    if template.count("{}") != len(values):
        raise ValueError(f"{template!r} has {template.count('{}')} places for {len(values)} values")

    remaining = iter(values)
    line = _CommandLine(show)
    previous = ""
    for word in template.split():
        word_values = [next(remaining) for _ in range(word.count("{}"))]
        whole_value = word_values[0] if word == "{}" else None

        if isinstance(whole_value, Options):
            line.arguments += map(show, whole_value)
        elif isinstance(whole_value, list | tuple):
            for item in whole_value:
                line.add(word, [item], previous)
        else:
            line.add(word, word_values, previous)
        previous = word

    return line.words()


class _CommandLine:
    """Collects the arguments of a command, and keeps a value that begins with a dash from being read as an option."""

    def __init__(self, show: Callable[[object], str]) -> None:
        self._show = show
        self.arguments: list[str] = []
        self._after_dashes: list[str] = []

    def add(self, word: str, values: list[object], previous: str) -> None:
        """Adds a word of the template, with a value for each ``{}``. ``previous`` is the word before it."""
        text, *literals = word.split("{}")
        for value, literal in zip(values, literals, strict=True):
            text += self._show(value) + literal

        follows_option = (
            previous.startswith("-") and previous not in {"-", "--"} and "=" not in previous
        )
        looks_like_option = (
            word.startswith("{}")
            and "".join(map(str, values)).startswith("-")
            and "--" not in self.arguments
        )

        if follows_option and looks_like_option:
            self.arguments[-1] += f"={text}"
        elif follows_option or word.startswith("-"):
            self.arguments.append(text)
        elif looks_like_option and isinstance(values[0], PurePath):
            self._add_operand(f"./{text}")
        elif looks_like_option:
            self._after_dashes.append(text)
        else:
            self._add_operand(text)

    def _add_operand(self, text: str) -> None:
        # Operands keep their order: once one has moved behind `--`, the later ones follow it.
        if self._after_dashes:
            self._after_dashes.append(text)
        else:
            self.arguments.append(text)

    def words(self) -> list[str]:
        if not self._after_dashes:
            return self.arguments
        return [*self.arguments, "--", *self._after_dashes]
