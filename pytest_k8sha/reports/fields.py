"""Lenient types for record fields: a missing or mistyped value becomes a default, and is never guessed."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field
from pydantic_core import core_schema

from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pydantic import GetCoreSchemaHandler

LONGEST = 400
"""The maximum length of a `Text`, in characters."""


class Else:
    """In an ``Annotated`` type: the value that replaces one that cannot be read. Without it, an item is left out."""

    def __init__(self, *default: Any) -> None:
        self._default = {"default": default[0], "on_error": "default"} if default else {"on_error": "omit"}

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> core_schema.CoreSchema:
        return core_schema.with_default_schema(handler(source), **self._default)


_Strict = Field(strict=True)

Finite = Annotated[float, Field(strict=True, allow_inf_nan=False)]
"""A required finite number."""

Text = Annotated[str, _Strict, AfterValidator(lambda text: text[:LONGEST]), Else("")]
Words = Annotated[str, BeforeValidator(lambda value: "" if value is None else str(value)), Else("")]
"""A string of any length. Other values are converted to strings."""
Texts = Annotated[tuple[Words, ...], Else(())]
Count = Annotated[int, _Strict, Else(0)]
Counts = Annotated[dict[Text, Annotated[int, _Strict, Else()]], Else({})]
Number = Annotated[Finite | None, Else(None)]
Size = Annotated[Finite, Field(ge=0), Else(0.0)]
Pair = Annotated[tuple[Number, Number], Else((None, None))]
RecordedVerdict = Annotated[Verdict, Else(Verdict.INCONCLUSIVE)]
"""An unknown verdict is read as inconclusive, never as passed."""


def moment(text: str) -> datetime | None:
    """Parses a timestamp of a record, in UTC."""
    try:
        time = datetime.fromisoformat(text)
        return (time if time.tzinfo else time.replace(tzinfo=UTC)).astimezone(UTC)
    except (ValueError, OverflowError):
        return None
