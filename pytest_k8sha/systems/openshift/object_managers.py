"""Recognizes what cluster operators and the Operator Lifecycle Manager (OLM) reconcile.

The namespace alone does not tell: administrators put their own objects into those of OpenShift too.
"""

from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.extension import Object, ObjectManager, annotations_of, labels_of

_NAME = "OpenShift"
_OLM = ObjectManager(
    "OLM",
    "spec.config of the operator's Subscription",
    only_fields=("affinity", "env", "nodeSelector", "resources", "tolerations", "volumes"),
)
_ANNOTATIONS = ("include.release.openshift.io/", "operator.openshift.io/")
_ROUTER = "ingresscontroller.operator.openshift.io/owning-ingresscontroller"
_UNMARKED = {
    "openshift-etcd": ("etcd-quorum-guard",),
    "openshift-cloud-credential-operator": ("pod-identity-webhook",),
    "openshift-ingress-canary": ("ingress-canary",),
    "openshift-machine-config-operator": ("machine-config-",),
    "openshift-monitoring": ("openshift-state-metrics", "telemeter-client", "thanos-querier"),
}
"""By namespace, how the names of the workloads begin that some releases do not mark."""
_MONITORING = {
    "openshift-monitoring": ("cluster-monitoring-config", "prometheusK8s and alertmanagerMain"),
    "openshift-user-workload-monitoring": (
        "user-workload-monitoring-config",
        "prometheus and alertmanager",
    ),
}
"""By namespace, the ConfigMap of a monitoring stack, and its keys for the components that keep data."""
_MONITORING_FIELDS = (
    "externalLabels", "nodeSelector", "remoteWrite", "resources", "retention", "storage", "tolerations",
    "topologySpreadConstraints",
)  # fmt: skip
_SPREAD_SINCE = {"openshift-monitoring": 25, "openshift-user-workload-monitoring": 27}
"""The minor versions of Kubernetes in OpenShift 4.12 and 4.14, which added topologySpreadConstraints to the stacks."""


def manager_of(obj: Object, _service: str) -> ObjectManager | None:
    namespace = obj["metadata"].get("namespace", "")
    if owner_of(obj).get("kind") == "ClusterServiceVersion":
        # OLM's own package server has no Subscription.
        return ObjectManager(_NAME) if namespace == "openshift-operator-lifecycle-manager" else _OLM

    if namespace and not namespace.startswith("openshift-"):
        return None

    router = labels_of(obj).get(_ROUTER)
    if router:
        return ObjectManager(_NAME, f"the IngressController openshift-ingress-operator/{router}")

    if not _is_reconciled(obj, namespace):
        return None
    if namespace in _MONITORING:
        return _monitoring(namespace)
    if (namespace, name_of(obj)) == ("openshift-image-registry", "image-registry"):
        return ObjectManager(_NAME, "configs.imageregistry.operator.openshift.io/cluster")
    return ObjectManager(_NAME)


def _is_reconciled(obj: Object, namespace: str) -> bool:
    annotations = annotations_of(obj)
    # The cluster version operator creates such an object once, for administrators to edit.
    if annotations.get("release.openshift.io/create-only") == "true":
        return False

    owner = owner_of(obj)
    if owner and group_of(owner) == "operator.openshift.io":
        return True
    if labels_of(obj).get("app.kubernetes.io/part-of") == "openshift-monitoring":
        return True
    if any(key.startswith(_ANNOTATIONS) for key in annotations):
        return True
    return name_of(obj).startswith(_UNMARKED.get(namespace, ()))


def _monitoring(namespace: str) -> ObjectManager:
    name, components = _MONITORING[namespace]
    settings = f"config.yaml of the ConfigMap {namespace}/{name}"
    add_volumes = (
        f"set volumeClaimTemplate under {components} in {settings}, and create that if it is missing; the pods "
        "restart and lose their current data"
    )
    since = {"topologySpreadConstraints": _SPREAD_SINCE[namespace]}
    return ObjectManager(_NAME, settings, _MONITORING_FIELDS, {"no-volume": add_volumes}, since)


OBJECT_MANAGERS = [manager_of]
