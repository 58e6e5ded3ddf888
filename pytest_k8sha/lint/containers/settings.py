"""Reads the settings of a server alike from its command line, its configuration files and its variables."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.flags import parse_flags

if TYPE_CHECKING:
    from pytest_k8sha.lint.containers.pods import Container, File
    from pytest_k8sha.lint.engine.finding import FieldPath

# Matches "name = value", "name: value" and "name value", up to a comment.
_LINE = re.compile(r"[ \t]*([A-Za-z][\w.-]*)[ \t]*[=:]?[ \t]*[\"']?([^\"'#]*)")


@dataclass(frozen=True)
class Setting:
    """One setting of a server. ``name`` is as it is written, and ``value`` is empty for a flag without one."""

    name: str
    value: str
    at: FieldPath

    @property
    def is_on(self) -> bool:
        return self.value.lower() in {"", "on", "1", "true", "yes"}


def flags(container: Container) -> Iterator[Setting]:
    """Yields the flags in the forms ``--a=b``, ``--a b``, ``-a b`` and ``-c a=b``."""
    arguments = container.command_line
    for flag in parse_flags([argument for argument, _ in arguments]):
        _, at = arguments[flag.position]
        if flag.name == "-c" and not flag.has_equals_sign and "=" in flag.value:
            name, _, value = flag.value.partition("=")
            yield Setting(name, value, at)
        else:
            yield Setting(flag.name.lstrip("-"), flag.value, at)


def setting(container: Container, *names: str, files: Iterable[File] = ()) -> Setting | None:
    """Returns the setting that takes effect: a flag overrides a file. The files are ``files`` and those
    that the command line names. In ``names``, case and ``_`` against ``-`` do not matter."""
    settings: list[Setting] = []
    for file in (*files, *_files_on_command_line(container)):
        settings += _settings_in(file)
    settings += flags(container)

    keys = {_key(name) for name in names}
    for item in reversed(settings):
        if _key(item.name) in keys:
            return item
    return None


def _files_on_command_line(container: Container) -> Iterator[File]:
    for file in container.files:
        if any(file.path in argument for argument, _ in container.command_line):
            yield file


def _settings_in(file: File) -> Iterator[Setting]:
    for number, line in enumerate(file.code.split("\n")):
        match = _LINE.match(line)
        if match:
            yield Setting(match[1], match[2].strip(), file.location.at_line(number))


def _key(name: str) -> str:
    """Normalizes the name of a setting. A single letter keeps its case, because ``-p`` and ``-P`` differ."""
    if len(name) == 1:
        return name
    return name.lower().replace("_", "-")
