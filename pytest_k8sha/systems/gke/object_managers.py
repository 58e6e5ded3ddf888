"""Recognizes the add-ons that GKE reconciles."""

from pytest_k8sha.extension import Object, ObjectManager
from pytest_k8sha.models.workloads.managers import add_on_mode
from pytest_k8sha.models.workloads.namespaces import is_managed
from pytest_k8sha.systems.gke import GKE


def manager_of(obj: Object, service: str) -> ObjectManager | None:
    if service != GKE.name:
        return None

    # In any other namespace, the label comes from a manifest that a user has copied.
    namespace = obj["metadata"].get("namespace", "")
    is_own = namespace in {"", "kube-system"} or is_managed(namespace)
    if is_own and add_on_mode(obj) == "Reconcile":
        return ObjectManager(GKE.name)
    return None


OBJECT_MANAGERS = [manager_of]
