"""Finds the fields in which a custom resource reports its state outside its conditions.

There is no convention for them, so they are recognized by their names, in the status and one level below it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from enum import Enum, auto
from functools import lru_cache
from typing import Any, NamedTuple


class FieldType(Enum):
    STATE = auto()
    """A word, as in ``updateStatus: failed``."""
    READINESS = auto()
    """A boolean or a ratio, as in ``healthy: false`` and ``tasksReady: 0/3``."""
    ERROR = auto()
    """A message that is set only after an error."""


class StatusField(NamedTuple):
    """A field of the status itself, or else of its map or list ``parent``."""

    parent: str
    name: str
    value: str

    @property
    def path(self) -> str:
        return f"{self.parent}.{self.name}" if self.parent else self.name

    @property
    def type(self) -> FieldType | None:
        return _type_of(self.name)


_NAMES = {
    FieldType.STATE: re.compile(
        r"status|state|phase|health|compliant|[A-Za-z]+(Status|State|Phase|Health)"
    ),
    FieldType.READINESS: re.compile(r"ready|healthy|[a-z]+(Ready|Replicas)"),
    FieldType.ERROR: re.compile(r"error|(err|error|failure)(Msg|Message|Description|Reason)"),
}
# What is wanted, or what was, says nothing about the present.
_NOT_CURRENT = re.compile(
    r"(desired|expected|target|requested|prev|past|recent|old).*|last(State|Phase)"
    r"|(?i:.*(history|histories|events|attempts|runs|jobs|backups|revisions|conditions|spec))|logs?"
)
# An item with such a field records something that has happened.
_EVENT_TIME = re.compile(
    r"time(stamp)?|(start|end|finish|complet|phaseTransition).*(Time|Timestamp|At)"
)
_RATIO = re.compile(r"\d+/\d+")
_COUNTS = {"readyReplicas": "replicas", "numberReady": "desiredNumberScheduled"}
"""The counts of ready pods that custom workloads take over from the built-in ones, each with its total."""
_MAX_LENGTH = 1000


def status_fields(status: Mapping[str, Any]) -> list[StatusField]:
    """Returns the fields that may tell whether an object works. Equal items of a list count once."""
    fields = list(_fields_of(status, ""))
    for ready, total in _COUNTS.items():
        if isinstance(status.get(ready), int) and isinstance(status.get(total), int):
            fields.append(StatusField("", ready, f"{status[ready]}/{status[total]}"))

    for name, value in status.items():
        if not isinstance(value, dict | list) or _NOT_CURRENT.fullmatch(name):
            continue

        if isinstance(value, dict):
            fields += _fields_of(value, name)
            continue

        for item in value:
            if isinstance(item, dict) and not any(map(_EVENT_TIME.fullmatch, item)):
                fields += _fields_of(item, f"{name}[]")
    return list(dict.fromkeys(fields))


def _fields_of(mapping: Mapping[str, Any], parent: str) -> Iterator[StatusField]:
    for name, value in mapping.items():
        field_type = _type_of(name)
        if field_type is None or not isinstance(value, str | bool) or value == "":
            continue

        # A part that is not in use is not ready either, and may keep an old error.
        if isinstance(value, bool):
            if not parent and name in {"ready", "healthy"}:
                yield StatusField(parent, name, str(value).lower())
        elif field_type is FieldType.READINESS:
            if _RATIO.fullmatch(value):
                yield StatusField(parent, name, value)
        elif field_type is FieldType.STATE or not parent:
            yield StatusField(parent, name, value[:_MAX_LENGTH])


@lru_cache(maxsize=4096)
def _type_of(name: str) -> FieldType | None:
    if _NOT_CURRENT.fullmatch(name):
        return None
    return next((key for key, pattern in _NAMES.items() if pattern.fullmatch(name)), None)
