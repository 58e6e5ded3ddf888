"""Lenient types for record fields: a missing or mistyped value becomes a default, and is never guessed.

`read` builds dataclasses from their annotations. It does not use pydantic, which takes longer to import and to prepare
than a record takes to read.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import MISSING, fields, is_dataclass
from datetime import UTC, datetime
from enum import EnumType
from functools import cache, lru_cache, partial
from math import isfinite
from types import UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, cast, get_args, get_origin

from pytest_k8sha.core.model import Verdict

T = TypeVar("T")
Reader = Callable[[Any], Any]
"""Returns the value of a field, or raises one of `INVALID`. In an ``Annotated`` type, it replaces that of the type."""

INVALID = (ValueError, TypeError, OverflowError)
LONGEST = 400
"""The maximum length of a `Text`, in characters."""

_SEQUENCE: Any = list | tuple
_shared = lru_cache(maxsize=16_384)(str)
"""Stores each text once, because findings repeat their rule, their remedy, and often their subject."""


class Else:
    """In an ``Annotated`` type: the value that replaces one that cannot be read. Without it, an item is left out."""

    def __init__(self, *default: Any) -> None:
        self.default = default[0] if default else MISSING

    def apply(self, inner: Reader, value: object) -> Any:
        try:
            return inner(value)
        except INVALID:
            return {**self.default} if isinstance(self.default, dict) else self.default


def read(cls: type[T], data: object) -> T:
    """Builds a dataclass from JSON data, and ignores unknown keys. Raises one of `INVALID`."""
    readers, required = _readers(cast("Any", cls))
    values = {key: readers[key](value) for key, value in _instance(dict, data).items() if key in readers}
    for key in required.keys() - values.keys():
        values[key] = required[key](None)
    return cls(**values)


@cache
def _readers(cls: Any) -> tuple[dict[str, Reader], dict[str, Reader]]:
    """Returns the readers of all fields of a dataclass, and of those without a default."""
    # Not `get_type_hints`, which also evaluates the overridden annotations of base classes.
    scope = vars(sys.modules[cls.__module__])
    readers = {field.name: reader(eval(str(field.type), scope)) for field in fields(cls)}  # noqa: S307 - our own source
    required = (field.name for field in fields(cls) if field.default is field.default_factory is MISSING)
    return readers, {name: readers[name] for name in required}


def reader(annotation: Any) -> Reader:
    """Returns the reader for a type."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        inner = next(filter(callable, arguments[1:]), None) or reader(arguments[0])
        return partial(arguments[-1].apply, inner) if isinstance(arguments[-1], Else) else inner
    if origin is Literal:
        return partial(one_of, {name: name for name in arguments})
    if origin in {Union, UnionType}:
        return partial(_first, [reader(option) for option in arguments])
    if origin is dict and arguments == (str, Any):
        return partial(_instance, dict)
    if origin is dict:
        key, item = map(reader, arguments)
        return lambda data: {key(k): v for k, raw in _instance(dict, data).items() if (v := item(raw)) is not MISSING}
    if origin in {list, tuple}:
        item = reader(arguments[0])
        return lambda data: origin([v for v in map(item, _instance(_SEQUENCE, data)) if v is not MISSING])
    if isinstance(annotation, EnumType):
        return annotation
    if is_dataclass(annotation):
        return partial(read, cast("Any", annotation))
    return _SCALARS.get(annotation) or partial(_instance, object if annotation is Any else annotation)


def one_of(values: dict[str, T], name: object) -> T:
    """A reader for the keys of ``values``."""
    if not isinstance(name, str) or name not in values:
        raise ValueError(f"{name!r} is not one of {', '.join(values)}")
    return values[name]


def _instance(kind: Any, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"expected {(get_args(kind) or [kind])[0].__name__}, not {type(value).__name__}")
    return value


def _first(options: list[Reader], value: object) -> Any:
    for option in options[:-1]:
        try:
            return option(value)
        except INVALID:
            continue
    return options[-1](value)


def _number(kind: type[float], value: Any, minimum: float = -sys.float_info.max) -> float:
    if type(value) not in {int, kind} or not isfinite(value) or value < minimum:
        raise ValueError("not a finite number")
    return kind(value)


def _pair(value: object) -> tuple[float | None, float | None]:
    items = _instance(_SEQUENCE, value)
    first, second = map(reader(Number), [*items, *[None] * (2 - len(items))])
    return first, second


_SCALARS: dict[type, Reader] = {
    str: lambda value: _shared(_instance(str, value)),
    int: lambda value: int(_instance(int, value)),
    float: lambda value: float(_instance(float | int, value)),
}

Finite = Annotated[float, partial(_number, float)]
"""A required finite number."""

Text = Annotated[str, lambda text: _instance(str, text)[:LONGEST], Else("")]
Words = Annotated[str, lambda value: "" if value is None else _shared(str(value))]
"""A string of any length. Other values are converted to strings."""
Texts = Annotated[tuple[Words, ...], Else(())]
Count = Annotated[int, partial(_number, int), Else(0)]
Counts = Annotated[dict[Text, Annotated[Count, Else()]], Else({})]
Number = Annotated[Finite | None, Else(None)]
Size = Annotated[float, partial(_number, float, minimum=0), Else(0.0)]
Pair = Annotated[tuple[Number, Number], _pair, Else((None, None))]
RecordedVerdict = Annotated[Verdict, Else(Verdict.INCONCLUSIVE)]
"""An unknown verdict is read as inconclusive, never as passed."""


def moment(text: str) -> datetime | None:
    """Parses a timestamp of a record, in UTC."""
    try:
        time = datetime.fromisoformat(text)
        return (time if time.tzinfo else time.replace(tzinfo=UTC)).astimezone(UTC)
    except (ValueError, OverflowError):
        return None
