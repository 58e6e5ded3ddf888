"""Two uses of something that only one object can have."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class Conflict:
    """``first`` and ``second`` both use ``name``. They are the same object if two of its parts do."""

    first: Object
    second: Object
    name: str
    """What they use, such as ``host port 9100/TCP``. It is part of the cause code."""
    effect: str
    remedy: str
    field: str
    is_certain: bool = True


def in_order(objects: list[Object]) -> list[Object]:
    """Sorts objects, so that a conflict is reported for the same one in every run."""
    return sorted(
        objects, key=lambda obj: (obj["metadata"].get("namespace", ""), obj["metadata"]["name"])
    )
