"""Recognizes the packaged components of k3s, and the manifests that k3s and RKE2 deploy from a directory."""

from pytest_k8sha.extension import Object, ObjectManager, annotations_of, labels_of

_ADDON = "k3s.cattle.io/v1, Kind=Addon"
_PACKAGED = frozenset(
    {
        "aggregated-metrics-reader", "auth-delegator", "auth-reader", "ccm", "coredns", "local-storage",
        "metrics-apiservice", "metrics-server-deployment", "metrics-server-service", "resource-reader",
        "rolebindings", "runtimes", "traefik",
    }
)  # fmt: skip
"""The Addons whose files k3s writes again at each start."""
_SCALE_DNS = (
    "run `kubectl -n kube-system scale deployment coredns --replicas=2`; k3s keeps the number of replicas, but "
    "reverts other changes"
)


def manager_of(obj: Object, _service: str) -> ObjectManager | None:
    annotations = annotations_of(obj)
    is_system = obj["metadata"].get("namespace", "") in {"", "kube-system"}

    if annotations.get("objectset.rio.cattle.io/owner-gvk") == _ADDON:
        addon = annotations.get("objectset.rio.cattle.io/owner-name", "")
        if not is_system or addon not in _PACKAGED:
            settings = f"the file in spec.source of the Addon kube-system/{addon}"
            return ObjectManager("the deploy controller", settings)

        remedies = {"single-replica": _SCALE_DNS} if addon == "coredns" else {}
        return ObjectManager("k3s", remedies=remedies)

    # Unlike Traefik's own chart, that of k3s has a version such as 27.0.201+up27.0.2.
    chart = labels_of(obj).get("helm.sh/chart", "")
    if is_system and annotations.get("meta.helm.sh/release-name") == "traefik" and "_up" in chart:
        return ObjectManager("k3s", "spec.valuesContent of a HelmChartConfig kube-system/traefik")
    return None


OBJECT_MANAGERS = [manager_of]
