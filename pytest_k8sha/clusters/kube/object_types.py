"""The fields of Kubernetes' own kinds.

``python -m ci.generators.object_types`` generates their file from the Python client, whose models
take about a second to import.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from pytest_k8sha.core.kubernetes.objects import is_kubernetes_group

FILE = Path(__file__).with_suffix(".json")


@dataclass(frozen=True)
class Field:
    """``type`` is ``str``, ``int``, ``bool``, ``float``, ``quantity``, ``int-or-text``, ``object`` for any value, or a
    class such as ``V1Container``. ``many`` is ``list`` or ``dict`` where the field holds several of that type."""

    type: str
    required: bool
    many: str = ""


def class_of(api_version: str, kind: str) -> str:
    """The name of the client's class for a kind; empty where it has none, such as for a custom resource."""
    group, _, version = api_version.rpartition("/")
    name = f"{version.capitalize()}{kind}"
    if is_kubernetes_group(group) and name.isalnum() and fields(name):
        return name
    return ""


@cache
def fields(class_name: str) -> dict[str, Field]:
    """The fields of one of the client's classes, by the names that manifests give them; none without the class."""
    return {name: Field(*field) for name, field in _classes().get(class_name, {}).items()}


@cache
def _classes() -> dict[str, dict[str, tuple[str, bool, str]]]:
    return dict(json.loads(FILE.read_bytes()))
