"""What an attempt to render a chart or a kustomization shows."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from pathlib import Path


class Status(Enum):
    RENDERED = auto()
    NEEDS_VALUE = auto()
    """It renders once the values that the user supplies have placeholders."""
    NOT_CHECKED = auto()
    """It needs the network, a program or a file that is not available."""
    UNDECIDED = auto()
    """The program failed, and a missing value may explain that. It is broken if an earlier revision rendered."""
    REFUSED = auto()
    """The program failed, and nothing outside the files explains that."""


@dataclass(frozen=True)
class RenderResult:
    """The outcome of one attempt to render a package.

    ``text`` has the rendered manifests, and ``reason`` says why there are none. ``position`` is the file and line at
    which the program stopped, if that is known. ``command`` renders the package by hand. ``hint`` adds to the
    remedy.
    """

    status: Status
    reason: str = ""
    text: str = field(default="", repr=False)
    position: tuple[Path, int] | None = None
    command: str = ""
    hint: str = ""


class NoResultError(Exception):
    """The program neither rendered nor refused its input. The argument says why."""
