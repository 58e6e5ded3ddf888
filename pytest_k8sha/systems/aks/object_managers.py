"""Recognizes the add-ons that AKS reconciles."""

from pytest_k8sha.extension import Object, ObjectManager, labels_of
from pytest_k8sha.models.workloads.managers import add_on_mode
from pytest_k8sha.models.workloads.namespaces import is_managed
from pytest_k8sha.systems.aks import AKS

_NAMESPACES = ("", "kube-system", "gatekeeper-system", "tigera-operator")
"""Where AKS installs add-ons, besides the namespaces that only it uses."""


def manager_of(obj: Object, service: str) -> ObjectManager | None:
    namespace = obj["metadata"].get("namespace", "")
    if service != AKS.name or not (namespace in _NAMESPACES or is_managed(namespace)):
        return None

    # AKS creates such an object once, for users to edit.
    mode = add_on_mode(obj)
    if mode == "EnsureExists":
        return None

    if mode == "Reconcile" or labels_of(obj).get("kubernetes.azure.com/managedby") == "aks":
        return ObjectManager(AKS.name)
    return None


OBJECT_MANAGERS = [manager_of]
