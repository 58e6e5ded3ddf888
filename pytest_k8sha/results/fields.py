"""Lenient types for record fields: a missing or mistyped value becomes a default, and is never guessed.

`read` builds dataclasses from their annotations. It does not use pydantic, which takes longer to import and to prepare
than a record takes to read. The annotation of a field says how it is read::

    @dataclass
    class Row:
        name: Words                                       # any value, as a string
        count: Annotated[int, Else(0)]                    # an integer, or else 0
        sizes: list[Annotated[float, Else()]]             # without the items that are not numbers
        kind: Annotated[str, str.lower, Else("unknown")]  # a function that replaces the reader of `str`

So the types in such annotations must be imported at run time, also in the modules of base classes.
"""

from __future__ import annotations

import pickle
import sys
from collections.abc import Callable
from dataclasses import MISSING, fields, is_dataclass
from datetime import UTC, datetime
from enum import EnumType
from functools import cache, lru_cache, partial, reduce
from math import isfinite
from types import UnionType
from typing import (
    Annotated,
    Any,
    Literal,
    Union,
    cast,
    get_args,
    get_origin,
    get_type_hints,
)

from pytest_k8sha.core.model import Verdict

Reader = Callable[[Any], Any]
"""Returns the value of a field, or raises one of `INVALID`. In an ``Annotated`` type, it replaces that of the type."""

INVALID = (ValueError, TypeError, OverflowError)
LONGEST = 400
"""The maximum length of a `Text`, in characters."""

_SEQUENCE: Any = list | tuple
_CACHE_SIZE = 16_384
_shared = lru_cache(maxsize=_CACHE_SIZE)(str)
"""Stores each text once, because findings repeat their rule, their remedy, and often their subject."""


class Else:
    """In an ``Annotated`` type: the value that replaces one that cannot be read. Without it, an item is left out."""

    def __init__(self, *default: Any) -> None:
        self.default = default[0] if default else MISSING

    def __call__(self, _invalid: object) -> Any:
        if not isinstance(self.default, dict):
            return self.default
        return {**self.default}  # a copy, so that no two values share one dictionary


def read[T](cls: type[T], data: Any) -> T:
    """Builds a dataclass from JSON data, and ignores unknown keys. Raises one of `INVALID`."""
    return _build(cls, _fields(cast("Any", cls)), data)


def lenient(cls: Any, **annotations: Any) -> Reader:
    """Returns a reader for a dataclass whose annotations do not say how it is read.

    A string is read as `Words`, and an invalid value becomes the field's default. ``annotations`` replace the class's.
    """
    hints = get_type_hints(cls) | annotations
    readers = []
    for field in fields(cls):
        convert = reader(Words if hints[field.name] is str else hints[field.name])
        is_required = field.default is MISSING
        if not is_required:
            convert = _either(convert, Else(field.default))
        readers.append((field.name, convert, is_required))
    return partial(_build, cls, readers)


def _build[T](cls: type[T], readers: list[tuple[str, Reader, bool]], data: Any) -> T:
    _instance(dict, data)
    values = {}
    for name, convert, is_required in readers:
        # The reader of a required field gets None for a missing key, and may supply a default.
        if is_required or name in data:
            values[name] = convert(data.get(name))
    return cls(**values)


def deduplicated(annotation: Any) -> Reader:
    """Returns a reader that builds equal values once. Use it only for values that are never modified.

    Many findings name the same object, and the clusters of a fleet have many equal findings.
    """
    convert = reader(annotation)
    recent: dict[bytes, Any] = {}

    def read_once(data: object) -> Any:
        key = pickle.dumps(data)  # unlike ==, it tells 1 from True
        value = recent.get(key)
        if value is None:
            if len(recent) >= _CACHE_SIZE:
                recent.clear()
            value = recent[key] = convert(data)
        return value

    return read_once


@cache
def _fields(cls: Any) -> list[tuple[str, Reader, bool]]:
    """Returns the name and the reader of each field of a dataclass, and whether the field is required."""
    hints = get_type_hints(cls, include_extras=True)
    readers = []
    for field in fields(cls):
        is_required = field.default is MISSING and field.default_factory is MISSING
        readers.append((field.name, reader(hints[field.name]), is_required))
    return readers


def reader(annotation: Any) -> Reader:
    """Returns the reader for a type."""
    origin = get_origin(annotation)
    arguments = get_args(annotation)

    if origin is Annotated:
        return _annotated_reader(arguments[0], arguments[1:])
    if origin is Literal or isinstance(annotation, EnumType):
        choices = arguments or annotation
        return partial(one_of, {str(value): value for value in choices})
    if origin in {Union, UnionType}:
        return reduce(_either, map(reader, arguments))

    if annotation == dict[str, Any]:
        return partial(_instance, dict)
    if origin is dict:
        return partial(_read_mapping, reader(arguments[0]), reader(arguments[1]))
    if origin in {list, tuple}:
        return partial(_read_sequence, origin, reader(arguments[0]))
    if is_dataclass(annotation):
        return partial(read, cast("Any", annotation))

    if annotation is Any:
        return partial(_instance, object)
    return _SCALARS.get(annotation) or partial(_instance, annotation)


def _annotated_reader(base: Any, metadata: tuple[Any, ...]) -> Reader:
    """Returns the reader for an ``Annotated`` type. Its metadata is a reader, an `Else`, or both in this order."""
    convert: Reader = reader(base) if isinstance(metadata[0], Else) else metadata[0]
    # Python flattens nested ``Annotated`` types, so the outermost `Else` is the last one.
    if isinstance(metadata[-1], Else):
        return _either(convert, metadata[-1])
    return convert


def _read_mapping(read_key: Reader, read_item: Reader, data: Any) -> dict[Any, Any]:
    mapping = {}
    for key, raw in _instance(dict, data).items():
        item = read_item(raw)
        if item is not MISSING:
            mapping[read_key(key)] = item
    return mapping


def _read_sequence(sequence_type: Any, read_item: Reader, data: Any) -> Any:
    items = map(read_item, _instance(_SEQUENCE, data))
    return sequence_type([item for item in items if item is not MISSING])


def one_of[T](values: dict[str, T], name: object) -> T:
    """A reader for the keys of ``values``."""
    if not isinstance(name, str) or name not in values:
        raise ValueError(f"{name!r} is not one of {', '.join(values)}")
    return values[name]


def _instance(kind: Any, value: Any) -> Any:
    """Returns the value if it has a type, or one of a union of types."""
    if not isinstance(value, kind):
        alternatives = get_args(kind) or [kind]
        raise TypeError(f"expected {alternatives[0].__name__}, not {type(value).__name__}")
    return value


def _either(first: Reader, second: Reader) -> Reader:
    """Returns a reader that tries ``first``, and ``second`` if the value is invalid for that."""

    def convert(value: object) -> Any:
        try:
            return first(value)
        except INVALID:
            return second(value)

    return convert


def _number(kind: type[float], value: Any, minimum: float = -sys.float_info.max) -> float:
    """Reads a finite number of at least ``minimum``. It compares the exact type, so that a bool is no number."""
    if type(value) not in {int, kind} or not isfinite(value) or value < minimum:
        raise ValueError("not a finite number")
    return kind(value)


def _pair(value: Any) -> tuple[float | None, float | None]:
    """Reads at most two numbers. A missing one is None."""
    items = list(_instance(_SEQUENCE, value))
    while len(items) < 2:
        items.append(None)

    first, second = map(reader(Number), items)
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
    except ValueError, OverflowError:
        return None
