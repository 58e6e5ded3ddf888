"""Shared parts of the business continuity files: key aliases, dates and levels."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta, timezone
from difflib import get_close_matches
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self

from pydantic import (
    AliasChoices,
    AliasGenerator,
    BeforeValidator,
    ConfigDict,
    ModelWrapValidatorHandler,
    ValidationError,
    WithJsonSchema,
    model_validator,
)
from pydantic_core import CoreSchema, InitErrorDetails, PydanticCustomError

from pytest_k8sha.core import durations
from pytest_k8sha.core.plan_file import PlanModel, Seconds, parse_date, plain_text
from pytest_k8sha.core.yaml_io.models import errors_of

if TYPE_CHECKING:
    from pydantic import GetJsonSchemaHandler
    from pydantic.json_schema import JsonSchemaValue

SPELLINGS = {
    "assignee": ("owner",),
    "dependencies": ("depends_on",),
    "estimated_completion": ("due",),
    "kind": ("type",),
    "priority": ("recovery_priority",),
    "services": ("business_services",),
}
"""The aliases that a file may use for each field."""

NO_UNIT = "{0} has no unit; write it as {0}s, {0}m or {0}h"

ASSUMED_UTC = timezone(timedelta(0), "UTC")
"""The zone of a time that was written without an offset."""


class Entry(PlanModel):
    """A part of a file that other tools also read. Unknown keys are allowed and empty values are ignored, but a
    key that closely resembles a field name is a validation error."""

    model_config = ConfigDict(
        extra="allow",
        coerce_numbers_to_str=True,
        alias_generator=AliasGenerator(
            validation_alias=lambda name: AliasChoices(name, *SPELLINGS.get(name, ()))
        ),
    )

    @model_validator(mode="wrap")
    @classmethod
    def _complete(cls, data: Any, handler: ModelWrapValidatorHandler[Self]) -> Self:
        """Validates without the empty values, and reports misspelt keys together with the other errors."""
        if not isinstance(data, dict):
            return handler(data)

        errors = list(cls._misspelt(data))
        try:
            entry = handler({key: value for key, value in data.items() if value is not None})
        except ValidationError as error:
            errors += errors_of(error)

        if errors:
            causes = [
                (field, PydanticCustomError("entry", "{message}", {"message": text}))
                for field, text in errors
            ]
            details = [
                InitErrorDetails(type=cause, loc=field, input=data) for field, cause in causes
            ]
            raise ValidationError.from_exception_data(cls.__name__, details)
        return entry

    @classmethod
    def _misspelt(cls, data: dict[Any, Any]) -> Iterator[tuple[tuple[Any, ...], str]]:
        keys = [key for name in cls.model_fields for key in (name, *SPELLINGS.get(name, ()))]
        for name in cls.model_fields:
            spellings = [key for key in (name, *SPELLINGS.get(name, ())) if key in data]
            if len(spellings) > 1:
                yield (
                    (spellings[1],),
                    f"means the same as {spellings[0]!r}, which is given as well; keep one of them",
                )

        for key in data:
            if key not in keys and (near := similar_key(key, keys)) and near not in data:
                yield (key,), f"is not known; did you mean {near!r}?"

    @classmethod
    def __get_pydantic_json_schema__(
        cls, core_schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Adds the aliases of each key to the schema."""
        schema = handler.resolve_ref_schema(reference := handler(core_schema))
        for name, spellings in SPELLINGS.items():
            if name not in schema["properties"]:
                continue
            schema["properties"] |= dict.fromkeys(spellings, schema["properties"][name])
            if name in schema.get("required", ()):
                schema["required"].remove(name)
                choice = {"anyOf": [{"required": [key]} for key in (name, *spellings)]}
                schema.setdefault("allOf", []).append(choice)
        return reference


def cycle(needs: Mapping[str, Sequence[str]]) -> list[str]:
    """Returns the names in a dependency cycle, in order. Empty if there is no cycle."""
    # A cycle is reported from each node to its successor, so each name precedes what it needs.
    graph = TopologicalSorter[str](dict.fromkeys(needs, ()))
    for name, others in needs.items():
        for other in others:
            graph.add(other, name)
    try:
        graph.prepare()
    except CycleError as error:
        return list(error.args[1][:-1])
    return []


def similar_key(key: object, keys: Iterable[str]) -> str | None:
    """Returns the entry of ``keys`` that ``key`` probably misspells."""
    by_plain = {_plain(name): name for name in keys}
    near = get_close_matches(_plain(str(key)), by_plain, n=1, cutoff=0.9)
    return by_plain[near[0]] if near else None


def _plain(key: str) -> str:
    """Normalizes a key, so that ``recoveryPriority``, ``Recovery-Priority`` and ``recovery_priority`` are equal."""
    return re.sub(r"[\W_]", "", key).casefold()


def _time(value: Any) -> datetime:
    """Parses a time such as ``2024-01-31 14:05+08:00``.

    Raises ValueError for a date without a time of day, and for the name of a zone other than UTC.
    """
    match = re.fullmatch(r"(\S+?)[t ]+(\d\d?)(:\d\d.*)", plain_text(str(value)))
    if match:
        with suppress(ValueError):
            clock = f"{match[2]:0>2}{match[3]}".replace(" ", "").upper().replace("UTC", "Z")
            time = datetime.fromisoformat(f"{parse_date(match[1])}T{clock}")
            if time.tzinfo:
                return time
            return time.replace(tzinfo=ASSUMED_UTC)

    raise ValueError(
        f"{value!r} is not a date with a time of day; write it as 2024-01-31 14:05+08:00"
    )


def duration_text(seconds: float) -> str:
    """Formats a duration as in a file, such as ``15m``."""
    if not seconds:
        return "0"
    return durations.text_of(seconds)


def without_unit(value: Any) -> bool:
    """Whether a duration is a number that may be seconds, minutes or hours."""
    return isinstance(value, int | float) and value != 0


def _with_unit(value: Any) -> Any:
    if without_unit(value):
        raise ValueError(NO_UNIT.format(value))
    return value


Date = Annotated[
    date,
    BeforeValidator(parse_date),
    WithJsonSchema({"type": "string", "examples": ["2024-01-31"]}),
]
"""A day."""

Time = Annotated[
    datetime,
    BeforeValidator(_time),
    WithJsonSchema({"type": "string", "examples": ["2024-01-31 14:05Z"]}),
]
"""A timestamp with a time zone."""

Length = Annotated[Seconds, BeforeValidator(_with_unit)]
"""A duration with its unit, in seconds."""

Level = Annotated[Literal["critical", "high", "medium", "low"], BeforeValidator(plain_text)]
"""A level of criticality or priority."""
