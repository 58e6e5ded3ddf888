"""A cluster that serves given objects, and the marks with which platforms label theirs."""

from types import SimpleNamespace

from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from tests.unit.models.diagnosis.test_health import make

GKE = "v1.33.4-gke.100"
EKS = "v1.33.4-eks-1"
RECONCILED = {"labels": {"addonmanager.kubernetes.io/mode": "Reconcile"}}
EKS_ADD_ON = {"managedFields": [{"manager": "eks", "operation": "Apply"}]}
MONITORING = {
    "namespace": "openshift-monitoring",
    "labels": {"app.kubernetes.io/part-of": "openshift-monitoring"},
}


def k3s_addon(name):
    annotations = {
        "objectset.rio.cattle.io/owner-gvk": "k3s.cattle.io/v1, Kind=Addon",
        "objectset.rio.cattle.io/owner-name": name,
    }
    return {"annotations": annotations}


def release(name, chart=""):
    annotations = {
        "meta.helm.sh/release-name": name,
        "meta.helm.sh/release-namespace": "kube-system",
    }
    return {"annotations": annotations, "labels": {"helm.sh/chart": chart}}


def deployment(name="dns", namespace="kube-system", **fields):
    return make("apps/v1/Deployment", name, namespace=namespace, **fields)


def ready_pod(name):
    """Returns a pod of the default `deployment`."""
    return make(
        "v1/Pod",
        name,
        namespace="kube-system",
        owner=make("apps/v1/ReplicaSet", "dns-5d"),
        labels={"pod-template-hash": "5d"},
        spec={"nodeName": "a"},
        status={"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    )


def cluster_of(*objects, version="v1.33.4"):
    """Returns a cluster whose API server does not report its time."""

    def listed(_api_version, kind, namespace=""):
        return [
            obj
            for obj in objects
            if obj["kind"] == kind and namespace in {"", obj["metadata"]["namespace"]}
        ]

    def resource(*kind):
        def find(name, namespace):
            return next((obj for obj in listed(*kind, namespace) if name_of(obj) == name), None)

        return SimpleNamespace(list=lambda namespace="", **_: listed(*kind, namespace), find=find)

    def kind_of(obj):
        return SimpleNamespace(group=group_of(obj), kind=obj["kind"], api_version=obj["apiVersion"])

    return SimpleNamespace(
        kinds=[kind_of(obj) for obj in objects],
        capabilities=SimpleNamespace(version=version, missing=lambda _: []),
        client=SimpleNamespace(request=lambda *_, **__: {}),
        snapshot=SimpleNamespace(list=listed, cached=listed, current=listed),
        resource=resource,
    )
