"""The user's code that has called the API: its folder, and warnings about its calls."""

from __future__ import annotations

import ast
import inspect
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions import statements

if TYPE_CHECKING:
    from types import FrameType

_PACKAGE = "pytest_k8sha."


def folder() -> Path:
    """Returns the folder of the calling file, where relative paths start."""
    return Path(_user_frame().f_code.co_filename).parent


def is_direct() -> bool:
    """Whether the user's code has called the current function itself, and not through another function of ours."""
    return not is_internal(sys._getframe(2))  # noqa: SLF001 - documented, despite its name


def is_asserting_equality() -> bool:
    """Whether the call is part of ``assert … == …`` or ``assert … is …``."""
    for statement in _statements():
        match statement:
            case ast.Assert(ast.Compare(ops=[ast.Eq() | ast.Is()])):
                return True
    return False


def is_printing() -> bool:
    """Whether the result of the call is only printed or logged."""
    for statement in _statements():
        match statement:
            case ast.Expr(ast.Call(ast.Name("print") | ast.Attribute(attr="debug" | "info"))):
                return True
    return False


def discards_result() -> bool:
    """Whether nothing uses the result of the call, as in ``call()``, ``call().text`` or ``call() == 1``."""
    position = inspect.getframeinfo(_user_frame(), context=0).positions
    if position is None:
        return False

    end = (position.end_lineno, position.end_col_offset)
    expressions = [each.value for each in _statements() if isinstance(each, ast.Expr)]
    calls = [call for expression in expressions for call in _discarded_calls(expression)]
    return any((call.end_lineno, call.end_col_offset) == end for call in calls)


def _discarded_calls(expression: ast.expr) -> Iterator[ast.Call]:
    """Yields the calls whose results go only into the value of an expression, and into no argument."""
    match expression:
        case ast.Call(func=function):
            yield expression
            yield from _discarded_calls(function)
        case ast.Attribute(value=inner) | ast.Subscript(value=inner) | ast.UnaryOp(operand=inner):
            yield from _discarded_calls(inner)
        case ast.Compare(left=left, comparators=others):
            for operand in (left, *others):
                yield from _discarded_calls(operand)
        case ast.ListComp(elt=element):
            yield from _discarded_calls(element)


def opens_empty_block() -> bool:
    """Whether the call is part of a ``with`` statement whose body does nothing."""
    for statement in _statements():
        match statement:
            case ast.With(body=[ast.Pass() | ast.Expr(ast.Constant())]):
                return True
    return False


def _statements() -> list[ast.stmt]:
    """Returns the statements that contain the calling line; none if its source is not available."""
    frame = _user_frame()
    in_file = statements.in_file(frame.f_code.co_filename)
    return [each for each in in_file if each.lineno <= frame.f_lineno <= (each.end_lineno or 0)]


def is_internal(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith(_PACKAGE)


def warn(message: str) -> None:
    """Warns about the calling line. It is for a likely mistake that a correct test can also contain."""
    frame = _user_frame()
    filename = frame.f_code.co_filename
    try:
        warnings.warn_explicit(message, UserWarning, filename, frame.f_lineno)
    except UserWarning as warning:
        # A filter such as `-W error` raised it. Correct tests must keep passing, so it is only shown.
        warnings.showwarning(warning, UserWarning, filename, frame.f_lineno)


def _user_frame() -> FrameType:
    return next(frame for frame in _frames() if not is_internal(frame))


def _frames() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(1)  # noqa: SLF001 - documented, despite its name
    while frame:
        yield frame
        frame = frame.f_back
