"""Warns about the use of an earlier name, without ever failing the program that uses it."""

from __future__ import annotations

import sys
import warnings
from functools import cache

PACKAGE = "pytest_k8sha."

_INTERMEDIARIES = ("pytest_k8sha._compat.", "importlib.", "dataclasses.", "functools.")
"""The modules whose frames can be between the user's line and the warning."""


def warn(earlier: str, replacement: str) -> None:
    """Issues a `DeprecationWarning` for the line that uses ``earlier``. ``replacement`` is empty if there is none."""
    if replacement:
        message = f"{earlier} is deprecated; use {replacement} instead"
    else:
        message = f"{earlier} is deprecated, and has no direct replacement"

    frame = sys._getframe(1)  # noqa: SLF001 - documented, despite its name
    while frame.f_back and f"{frame.f_globals.get('__name__')}.".startswith(_INTERMEDIARIES):
        frame = frame.f_back

    module = frame.f_globals.get("__name__", "<unknown>")
    _warn_once(message, frame.f_code.co_filename, frame.f_lineno, module)


def public_name(name: str) -> str:
    """Returns the full name of a replacement. Empty for one in this package, which exists only for earlier programs."""
    return "" if name.startswith("_compat.") else PACKAGE + name


@cache
def _warn_once(message: str, filename: str, line: int, module: str) -> None:
    """Warns once for each line. pytest would record every call of a method in a loop over thousands of objects."""
    try:
        warnings.warn_explicit(message, DeprecationWarning, filename, line, module)
    except DeprecationWarning as warning:
        # A filter such as `-W error` raised it. Earlier programs must keep working, so it is only shown.
        warnings.showwarning(warning, DeprecationWarning, filename, line)
