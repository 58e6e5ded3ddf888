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
    return Options(
        f"--{name.replace('_', '-')}={item}"
        for name, value in values.items()
        for item in (value if isinstance(value, (list, tuple)) else [value])
        if item
    )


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

    NUL and a final newline have no such form, and stay in the word: `reports.fix_plan.can_be_printed` detects them.
    """
    text = str(value)
    if text.isprintable() or "\0" in text or text.endswith("\n"):
        return _literal(text)
    # The shell drops the newlines at the end of a substitution, so the character after them is escaped with them.
    runs = groupby(
        enumerate(text), lambda item: item[1].isprintable() and text[item[0] - 1] != "\n"
    )
    return "".join(
        (_literal if plain else _escaped)("".join(char for _, char in run)) for plain, run in runs
    )


def replace_spaces(text: str, replacement: str) -> str:
    """Replaces the spaces of each command that a message has in backticks, so that wrapping keeps it on one line."""
    return _INLINE.sub(
        lambda m: m[0].replace(" ", replacement) if len(m[0]) <= _LONGEST_INLINE else m[0], text
    )


def truncate(text: str, length: int) -> str:
    """Returns at most ``length`` characters of a message. A command in backticks is kept or dropped as a whole, because
    a part of it, such as one without its selector or ``--dry-run``, does something else."""
    for match in _INLINE.finditer(text, 0, length + _LONGEST_INLINE):
        if match.start() < length < match.end():
            return text[: match.start()]
    return text[:length]


def _literal(text: str) -> str:
    # zsh replaces =NAME by the path of a program.
    if text.startswith("=") and shlex.quote(text) == text:
        return f"'{text}'"
    return _REWRITTEN.sub("''", shlex.quote(text))


def _escaped(text: str) -> str:
    octal = "".join(f"\\{byte:03o}" for byte in text.encode("utf-8", "surrogatepass"))
    return f"\"$(printf '{octal}')\""


def _fill(template: str, values: tuple[object, ...], show: Callable[[object], str]) -> list[str]:
    if template.count("{}") != len(values):
        raise ValueError(f"{template!r} has {template.count('{}')} places for {len(values)} values")

    remaining = iter(values)
    arguments: list[str] = []
    after_dashes: list[str] = []
    previous = ""
    for part in template.split():
        is_option_value = (
            previous.startswith("-") and previous not in {"-", "--"} and "=" not in previous
        )
        previous = part
        first, *literals = part.split("{}")
        fillings = [next(remaining) for _ in literals]
        if part == "{}" and isinstance(fillings[0], Options):
            arguments += map(show, fillings[0])
            continue

        is_list = part == "{}" and isinstance(fillings[0], (list, tuple))
        for items in [[item] for item in fillings[0]] if is_list else [fillings]:  # type: ignore[attr-defined]
            text = first + "".join(
                show(item) + literal for item, literal in zip(items, literals, strict=True)
            )
            dashed = (
                not first and "".join(map(str, items)).startswith("-") and "--" not in arguments
            )
            if is_option_value and dashed:
                arguments[-1] += f"={text}"
            elif is_option_value or part.startswith("-"):
                arguments.append(text)
            elif dashed and isinstance(items[0], PurePath):
                (after_dashes or arguments).append(f"./{text}")
            elif dashed:
                after_dashes.append(text)
            else:
                (after_dashes or arguments).append(text)

    if not after_dashes:
        return arguments

    return [*arguments, "--", *after_dashes]
