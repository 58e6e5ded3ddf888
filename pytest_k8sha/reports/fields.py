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
from functools import cache, lru_cache, partial, reduce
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

    def __call__(self, _invalid: object) -> Any:
        if not isinstance(self.default, dict):
            return self.default
        return {**self.default}


def read(cls: type[T], data: Any) -> T:
    """Builds a dataclass from JSON data, and ignores unknown keys. Raises one of `INVALID`."""
    get = _instance(dict, data).get
    readers = _fields(cast("Any", cls))
    return cls(
        **{key: convert(get(key)) for key, convert, required in readers if required or key in data}
    )


@cache
def _fields(cls: Any) -> list[tuple[str, Reader, bool]]:
    """Does not use `get_type_hints`, which also evaluates the overridden annotations of base classes."""
    hints = {
        field: eval(str(field.type), vars(sys.modules[cls.__module__]))  # noqa: S307
        for field in fields(cls)
    }
    return [
        (f.name, reader(hint), f.default is f.default_factory is MISSING)
        for f, hint in hints.items()
    ]


def reader(annotation: Any) -> Reader:
    """Returns the reader for a type."""
    origin = get_origin(annotation)
    arguments = get_args(annotation)
    if origin is Annotated:
        inner = reader(arguments[0]) if isinstance(arguments[1], Else) else arguments[1]
        if not isinstance(arguments[-1], Else):
            return inner
        return _either(inner, arguments[-1])
    if origin is Literal or isinstance(annotation, EnumType):
        return partial(one_of, {str(value): value for value in arguments or annotation})
    if origin in {Union, UnionType}:
        return reduce(_either, map(reader, arguments))
    if annotation == dict[str, Any]:
        return partial(_instance, dict)
    if origin is dict:
        key, item = map(reader, arguments)
        return lambda data: {
            key(k): v for k, raw in _instance(dict, data).items() if (v := item(raw)) is not MISSING
        }

    if origin in {list, tuple}:
        item = reader(arguments[0])
        return lambda data: origin(
            [v for v in map(item, _instance(_SEQUENCE, data)) if v is not MISSING]
        )
    if is_dataclass(annotation):
        return partial(read, cast("Any", annotation))

    return _SCALARS.get(annotation) or partial(
        _instance, object if annotation is Any else annotation
    )


def one_of(values: dict[str, T], name: object) -> T:
    """A reader for the keys of ``values``."""
    if not isinstance(name, str) or name not in values:
        raise ValueError(f"{name!r} is not one of {', '.join(values)}")
    return values[name]


def _instance(kind: Any, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(
            f"expected {(get_args(kind) or [kind])[0].__name__}, not {type(value).__name__}"
        )
    return value


def _either(first: Reader, second: Reader) -> Reader:
    def convert(value: object) -> Any:
        try:
            return first(value)
        except INVALID:
            return second(value)

    return convert


def _number(kind: type[float], value: Any, minimum: float = -sys.float_info.max) -> float:
    if type(value) not in {int, kind} or not isfinite(value) or value < minimum:
        raise ValueError("not a finite number")
    return kind(value)


def _pair(value: Any) -> tuple[float | None, float | None]:
    first, second = map(reader(Number), [*_instance(_SEQUENCE, value), *[None] * (2 - len(value))])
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
