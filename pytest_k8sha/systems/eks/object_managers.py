"""Recognizes managed add-ons. A self-managed add-on has the same labels, and is edited directly."""

from pytest_k8sha.extension import Object, ObjectManager
from pytest_k8sha.systems.eks import EKS

_SETTINGS = "the configuration values of its EKS add-on"


def manager_of(obj: Object, service: str) -> ObjectManager | None:
    if service != EKS.name:
        return None

    for entry in obj["metadata"].get("managedFields") or ():
        if entry.get("manager") == "eks" and entry.get("operation") == "Apply":
            return ObjectManager(EKS.name, _SETTINGS)
    return None


OBJECT_MANAGERS = [manager_of]
