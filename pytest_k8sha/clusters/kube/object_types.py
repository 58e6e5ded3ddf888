"""The fields of Kubernetes' own kinds, as its Python client has them.

Importing the client and its models takes about a second, so its answers are kept in the user's cache.
"""

from __future__ import annotations

import json
import zlib
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from pytest_k8sha.core import files
from pytest_k8sha.core.settings import Settings


@dataclass(frozen=True)
class Field:
    """``type`` is one of the client's names: ``str``, ``int``, ``bool``, ``float``, ``object`` for any value, or a
    class such as ``V1Container``. ``many`` is ``list`` or ``dict`` where the field holds several of that type."""

    type: str
    required: bool
    many: str = ""


def class_of(api_version: str, kind: str) -> str:
    """The name of the client's class for a kind; empty where it has none, such as for a custom resource."""
    group, _, version = api_version.rpartition("/")
    name = f"{version.capitalize()}{kind}"
    builtin = "." not in group or group.endswith(".k8s.io")
    return name if builtin and name.isalnum() and fields(name) else ""


@cache
def fields(class_name: str) -> dict[str, Field]:
    """The fields of one of the client's classes, by the names that manifests give them; none without the class."""
    path = _cache_folder() / f"{class_name}-{zlib.crc32(class_name.encode()):x}.json"  # macOS ignores the case
    with suppress(OSError, ValueError, TypeError, AttributeError):
        return {name: Field(**field) for name, field in json.loads(path.read_bytes()).items()}
    by_name = _from_client(class_name)
    with suppress(OSError):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        files.write(path, json.dumps(by_name, default=vars))
    return by_name


@cache
def _cache_folder() -> Path:
    """One for each release of the client, whose version is in its ``__init__.py``, and of this module."""
    spec = find_spec("kubernetes")
    sources = b"".join(Path(path).read_bytes() for path in (__file__, spec.origin if spec else None) if path)
    return Settings.from_environment().cache / "object-types" / f"{zlib.crc32(sources):x}"


def _from_client(class_name: str) -> dict[str, Field]:
    from kubernetes.client import models

    model = getattr(models, class_name, None)
    if model is None:
        return {}
    required = _required(model)
    return {
        name: _field(model.openapi_types[attribute], required=attribute in required)
        for attribute, name in model.attribute_map.items()
    }


def _field(type_name: str, *, required: bool) -> Field:
    """Reads ``List[V1Container]`` and ``Dict[str, str]``; release 36 writes ``list[…]`` and ``dict(str, str)``."""
    container, bracket, inner = type_name.replace("(", "[").replace(")", "]").partition("[")
    if not bracket:
        return Field(type_name, required)
    member = inner[:-1].removeprefix("str, ")
    return Field("object" if "[" in member else member, required, container.lower())


def _required(model: Any) -> set[str]:
    """The attributes that the client refuses to leave out."""
    if hasattr(model, "model_fields"):  # release 37 has pydantic models
        return {name for name, field in model.model_fields.items() if field.is_required()}
    from kubernetes.client import Configuration

    blank = model.__new__(model)
    blank.local_vars_configuration = Configuration.get_default_copy()
    required = set()
    for attribute in model.attribute_map:
        try:
            setattr(blank, attribute, None)
        except ValueError:
            required.add(attribute)
    return required
