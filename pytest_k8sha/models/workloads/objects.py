"""The age and the name of an object, as workload rules report them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import (
        Object,
    )


def newest(objects: list[Object]) -> Object:
    """The object that was created last."""
    return max(objects, key=lambda obj: obj["metadata"].get("creationTimestamp", ""))


def age(moment: str) -> float:
    """The seconds since a timestamp of the API."""
    return clock.epoch() - seconds_of(moment)


def subject(obj: Mapping[str, Any]) -> str:
    """``Kind namespace/name``."""
    meta = obj["metadata"]
    return f"{obj.get('kind', '')} {meta.get('namespace', '')}/{meta['name']}"


def display_name(obj: Mapping[str, Any]) -> str:
    """Like `subject`, but ``Kind name`` for a cluster-scoped object."""
    return subject(obj).replace(" /", " ", 1)
