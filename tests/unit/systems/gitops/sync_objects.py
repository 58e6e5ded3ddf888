"""Small objects of Flux, Argo CD and Kubernetes for the tests of a first sync."""

from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object

SOURCE = {"kind": "GitRepository", "name": "flux-system"}
SKIP_DRY_RUN = "SkipDryRunOnMissingResource=true"


def make(version: str, kind: str, name: str, namespace: str = "default", /, **spec: Any) -> Object:
    obj = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}}
    return obj | ({"spec": spec} if spec else {})


def annotated(obj: Object, name: str, value: object) -> Object:
    annotations = obj["metadata"].get("annotations", {}) | {
        f"argocd.argoproj.io/{name}": str(value)
    }
    return obj | {"metadata": obj["metadata"] | {"annotations": annotations}}


def in_wave(wave: int, obj: Object) -> Object:
    return annotated(obj, "sync-wave", wave)


def kustomization(name: str, after: str = "", **spec: Any) -> Object:
    spec |= {"path": name, "sourceRef": SOURCE, "dependsOn": [{"name": after}] if after else []}
    return make("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, "flux-system", **spec)


def helm_release(chart: str, **spec: Any) -> Object:
    source = SOURCE if "/" in chart else {"kind": "HelmRepository", "name": "charts"}
    spec["chart"] = {"spec": {"chart": chart, "sourceRef": source}}
    return make("helm.toolkit.fluxcd.io/v2", "HelmRelease", chart.rpartition("/")[2], **spec)


def application(name: str, source: Object | None = None, **policy: Any) -> Object:
    spec = {
        "source": {"repoURL": "https://git.invalid/shop", **(source or {"path": name})},
        "destination": {"server": "https://kubernetes.default.svc", "namespace": "default"},
        "syncPolicy": {"automated": {}, **policy},
    }
    return make("argoproj.io/v1alpha1", "Application", name, "argocd", **spec)


def workload(kind: str = "Deployment", **pod: Any) -> Object:
    container = {"name": "web", "image": "web:1", "envFrom": [{"secretRef": {"name": "login"}}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container], **pod}}
    return make("batch/v1" if kind == "Job" else "apps/v1", kind, "web", template=template)


QUEUE = make("queues.example.com/v1", "Queue", "orders")
QUEUE_CRD = make(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "queues.queues.example.com",
    "",
    group="queues.example.com",
    names={"kind": "Queue", "plural": "queues"},
)
SECRET = make("v1", "Secret", "login")
EXTERNAL_SECRET = make("external-secrets.io/v1", "ExternalSecret", "web", target={"name": "login"})
HEALTH_CHECK = make("v1", "ConfigMap", "argocd-cm", "argocd") | {
    "data": {"resource.customizations.health.argoproj.io_Application": "return obj.status.health"}
}
