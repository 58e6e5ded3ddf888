"""Recognizes managed add-ons. A self-managed add-on has the same labels, and is edited directly."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import ObjectManager
from pytest_k8sha.systems.eks import EKS

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object

_SETTINGS = "the configuration values of its EKS add-on"


def manager_of(obj: Object, service: str) -> ObjectManager | None:
    if service != EKS.name:
        return None

    for entry in obj["metadata"].get("managedFields") or ():
        if entry.get("manager") == "eks" and entry.get("operation") == "Apply":
            return ObjectManager(EKS.name, _SETTINGS)
    return None


OBJECT_MANAGERS = [manager_of]
