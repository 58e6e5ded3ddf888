"""Recognizes the objects of the charts that RKE2 installs."""

from pytest_k8sha.extension import Object, ObjectManager, annotations_of


def manager_of(obj: Object, _service: str) -> ObjectManager | None:
    annotations = annotations_of(obj)
    release = annotations.get("meta.helm.sh/release-name", "")
    is_system = annotations.get("meta.helm.sh/release-namespace") == "kube-system"
    if is_system and release.startswith("rke2-"):
        settings = f"spec.valuesContent of a HelmChartConfig kube-system/{release}"
        return ObjectManager("RKE2", settings)
    return None


OBJECT_MANAGERS = [manager_of]
