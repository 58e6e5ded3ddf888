"""The command line of a container, and the values of its flags.

The components of Kubernetes and most controllers parse flags with pflag. The caller knows the type of its flag, and
chooses `flag_value`, `flag_values` or `boolean_flag`. For a program with other conventions, start from `parse_flags`.

Source: ``parseLongArg`` in https://github.com/spf13/pflag.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple


class Flag(NamedTuple):
    """One occurrence of a flag."""

    name: str
    """With its dashes."""

    value: str
    """What follows ``=``, or else the next argument if that is no flag."""

    position: int
    """The index of the argument that has the name."""

    has_equals_sign: bool


def command_line(container: Mapping[str, Any]) -> list[str]:
    """Returns ``command`` and ``args``. Without ``command``, the image's entrypoint precedes them."""
    return [*(container.get("command") or ()), *(container.get("args") or ())]


def parse_flags(arguments: Sequence[str]) -> Iterator[Flag]:
    """Yields the flags in the forms ``--name=value``, ``--name value`` and ``--name``, also with one dash.

    It continues after ``--``, since in a container that usually ends the flags of a wrapper such as dumb-init.
    """
    for position, argument in enumerate(arguments):
        if not argument.startswith("-"):
            continue

        name, equals_sign, value = argument.partition("=")
        following = arguments[position + 1] if position + 1 < len(arguments) else ""
        if not equals_sign and not following.startswith("-"):
            value = following
        yield Flag(name, value, position, bool(equals_sign))


def flag_values(arguments: Sequence[str], *names: str) -> list[str]:
    """Returns each value of a flag that can be repeated. ``names`` are its spellings, with their dashes."""
    return [flag.value for flag in parse_flags(arguments) if flag.name in names]


def flag_value(arguments: Sequence[str], *names: str) -> str | None:
    """Returns the last value of a flag, which is the one that counts; None if the flag is not given."""
    values = flag_values(arguments, *names)
    return values[-1] if values else None


def boolean_flag(arguments: Sequence[str], *names: str) -> bool | None:
    """Returns the last value of a boolean flag; None if it is not given.

    Such a flag never takes the next argument, so ``--name false`` turns it on.
    """
    flags = [flag for flag in parse_flags(arguments) if flag.name in names]
    if not flags:
        return None

    last = flags[-1]
    return not (last.has_equals_sign and last.value.lower() in {"false", "f", "0"})
