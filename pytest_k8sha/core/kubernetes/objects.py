"""The type of a Kubernetes object, and accessors for its metadata and fields."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

Object = dict[str, Any]
"""An object of the Kubernetes API, as parsed from its JSON."""


def group_of(obj: Mapping[str, Any]) -> str:
    """Returns the API group of an object or of an owner reference."""
    return group_in(str(obj.get("apiVersion", "")))


def group_in(api_version: str) -> str:
    """Returns the API group of an ``apiVersion``; empty for the core group."""
    return api_version.rpartition("/")[0]


def is_kubernetes_group(group: str) -> bool:
    """Whether an API group belongs to the Kubernetes project. Other groups have their own domain."""
    return "." not in group or group.endswith(".k8s.io")


def name_of(obj: Mapping[str, Any]) -> str:
    """Returns ``metadata.name``."""
    return str(obj["metadata"]["name"])


def namespace_of(obj: Mapping[str, Any]) -> str:
    """Returns ``metadata.namespace``; empty if there is none."""
    return str(obj["metadata"].get("namespace") or "")


def labels_of(obj: Mapping[str, Any]) -> dict[str, str]:
    """Returns the labels; empty if there are none."""
    return (obj.get("metadata") or {}).get("labels") or {}


def annotations_of(obj: Mapping[str, Any]) -> dict[str, str]:
    """Returns the annotations; empty if there are none."""
    return (obj.get("metadata") or {}).get("annotations") or {}


def data_keys_of(obj: Mapping[str, Any]) -> list[str]:
    """Returns the keys of a ConfigMap or a Secret, as the API server returns it."""
    return [*(obj.get("data") or ()), *(obj.get("binaryData") or ())]


def value_at(obj: Any, path: str) -> Any:
    """Returns the value at a path such as ``spec.replicas``; None if the object does not have it."""
    for key in path.split("."):
        obj = obj.get(key) if isinstance(obj, dict) else None
    return obj


def strings_in(value: Any, keys: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yields each string of an object, after the keys that lead to it. Omits labels and label selectors."""
    if isinstance(value, str):
        yield keys, value
    elif isinstance(value, list):
        for item in value:
            yield from strings_in(item, keys)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key not in {"labels", "matchLabels"}:
                yield from strings_in(item, (*keys, key))


def is_being_deleted(obj: Mapping[str, Any]) -> bool:
    """Returns whether the object has a deletion timestamp."""
    return bool((obj.get("metadata") or {}).get("deletionTimestamp"))


def with_default_spec(objects: Iterable[Object]) -> list[Object]:
    """Returns the custom resources, with an empty ``spec`` where one is missing. The input is not changed.

    Many CRDs do not require a spec, and their operators read a missing one as empty.
    """
    return [obj if "spec" in obj else {**obj, "spec": {}} for obj in objects]
