"""The API requests that a cluster needs to start a pod and to keep its nodes, and whether a webhook matches them.

Matching follows https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object, labels_of
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME, SERVICE_NAME
from pytest_k8sha.models.admission import match_conditions
from pytest_k8sha.models.admission.match_conditions import Partial
from pytest_k8sha.models.rbac.rbac_rules import account_groups

POD_CONTROLLERS = {
    "ReplicaSet": "replicaset-controller",
    "StatefulSet": "statefulset-controller",
    "DaemonSet": "daemon-set-controller",
    "Job": "job-controller",
}
"""The service accounts in kube-system that create pods. That of an operator is unknown."""


@dataclass(frozen=True)
class Request:
    """A request that creates or updates an object, as admission sees it.

    ``resource`` may include a subresource; ``namespace`` is None for a cluster-scoped object.
    """

    operation: str
    group: str
    resource: str
    namespace: Mapping[str, Any] | None
    labels: Mapping[str, str] = field(default_factory=dict)
    user: Object = field(default_factory=Partial)
    obj: Object | None = None

    def __str__(self) -> str:
        where = f" in {self.namespace['metadata']['name']}" if self.namespace else ""
        return f"{self.operation} {self.resource}{where}"

    def matched_by(self, webhook: Object) -> bool | None:
        """Whether the API server sends this request to a webhook; None if its matchConditions cannot be evaluated."""
        if not any(map(self._matches_rule, webhook.get("rules") or [])):
            return False
        if self.namespace and not selects(
            webhook.get("namespaceSelector") or {}, namespace_labels(self.namespace)
        ):
            return False
        if not selects(webhook.get("objectSelector") or {}, self.labels):
            return False

        conditions = webhook.get("matchConditions") or []
        return match_conditions.all_of(
            match_conditions.evaluate(c["expression"], self.variables()) for c in conditions
        )

    def _matches_rule(self, rule: Object) -> bool:
        # All of these requests use version v1 of their API group.
        if {self.group, "*"}.isdisjoint(rule.get("apiGroups") or []):
            return False
        if {"v1", "*"}.isdisjoint(rule.get("apiVersions") or ["*"]):
            return False
        if {self.operation, "*"}.isdisjoint(rule.get("operations") or []):
            return False

        scope = "Namespaced" if self.namespace else "Cluster"
        if rule.get("scope", "*") not in {scope, "*"}:
            return False
        return any(map(self._matches_resource, rule.get("resources") or []))

    def _matches_resource(self, pattern: str) -> bool:
        """Whether an entry of a rule's ``resources`` matches the request.

        ``*`` alone matches no subresource, and ``pods/*`` also matches ``pods``.
        """
        resource, _, subresource = self.resource.partition("/")
        pattern_resource, _, pattern_subresource = pattern.partition("/")
        return pattern_resource in {resource, "*"} and pattern_subresource in {subresource, "*"}

    def variables(self) -> Object:
        """The CEL variables of the request, as far as they are known."""
        resource, _, subresource = self.resource.partition("/")
        scope = {"namespace": self.namespace["metadata"]["name"]} if self.namespace else {}
        target = {"group": self.group, "version": "v1", "resource": resource}
        request = Partial(
            scope,
            operation=self.operation,
            resource=target,
            requestResource=target,
            userInfo=self.user,
        )
        if subresource:
            request["subResource"] = subresource
        if resource in _KINDS and subresource in {"", "status"}:
            request["kind"] = {"group": self.group, "version": "v1", "kind": _KINDS[resource]}

        created = {"oldObject": None} if self.operation == "CREATE" else {}
        return {
            "request": request,
            "object": self.obj or Partial(metadata=Partial(scope)),
            **created,
        }


_KINDS = {"pods": "Pod", "nodes": "Node", "leases": "Lease", "replicasets": "ReplicaSet"}


def namespace_labels(namespace: Mapping[str, Any]) -> dict[str, str]:
    """Returns the labels of a namespace, with the name label that the API server adds to each."""
    return {NAMESPACE_NAME: namespace["metadata"]["name"], **labels_of(namespace)}


def _controller(name: str) -> Object:
    groups = list(account_groups("kube-system"))
    return Partial(username=f"system:serviceaccount:kube-system:{name}", groups=groups)


def _component(name: str) -> Object:
    return Partial(username=f"system:{name}", groups=["system:authenticated"])


def _kubelet(node: str) -> Object:
    return Partial(username=f"system:node:{node}", groups=["system:nodes", "system:authenticated"])


def to_create(pod: Object, namespace: Mapping[str, Any]) -> Request:
    """The request by which its owner creates another pod like this one."""
    meta = pod["metadata"]
    account = POD_CONTROLLERS.get(controller(pod).get("kind", ""))
    metadata = {
        k: v
        for k, v in meta.items()
        if k in {"namespace", "labels", "annotations", "ownerReferences"}
    }
    spec = {key: value for key, value in (pod.get("spec") or {}).items() if key != "nodeName"}
    # The name of a running pod stands for the generated name of the next one.
    obj = Partial(
        kind="Pod",
        metadata={**metadata, "name": meta["name"]} if "name" in meta else Partial(metadata),
    )
    obj["spec"] = spec or Partial()
    if "generateName" in meta:
        obj["metadata"]["generateName"] = meta["generateName"]

    user = _controller(account) if account else Partial()
    return Request("CREATE", "", "pods", namespace, meta.get("labels") or {}, user, obj)


def to_bind(namespace: Mapping[str, Any]) -> Request:
    """The request with which the scheduler assigns a pod to a node."""
    return Request("CREATE", "", "pods/binding", namespace, user=_component("kube-scheduler"))


def to_start(pod: Object, namespace: Mapping[str, Any]) -> Iterator[Request]:
    """The requests without which a replacement for a pod does not become ready, whatever its owner is."""
    spec = pod.get("spec") or {}
    kubelet = _kubelet(spec.get("nodeName") or "node")
    create = to_create(pod, namespace)

    yield create
    yield to_bind(namespace)
    yield Request("UPDATE", "", "pods/status", namespace, labels_of(pod), kubelet, create.obj)
    if projects_token(spec):
        yield Request("CREATE", "", "serviceaccounts/token", namespace, user=kubelet)


def projects_token(spec: Object) -> bool:
    """Whether a volume of a pod has a token of its service account."""
    for volume in spec.get("volumes") or []:
        sources = (volume.get("projected") or {}).get("sources") or []
        if any("serviceAccountToken" in source for source in sources):
            return True
    return False


def to_serve(pod: Object, namespace: Mapping[str, Any], service: Object) -> Iterator[Request]:
    """As `to_start`, with the requests that roll out a new version of the pod and add it to a Service."""
    yield from to_start(pod, namespace)
    if controller(pod).get("kind") == "ReplicaSet":
        yield Request(
            "CREATE",
            "apps",
            "replicasets",
            namespace,
            labels_of(pod),
            _controller("deployment-controller"),
        )

    labels = {**labels_of(service), SERVICE_NAME: service["metadata"]["name"]}
    user = _controller("endpointslice-controller")
    yield Request("UPDATE", "discovery.k8s.io", "endpointslices", namespace, labels, user)


def to_renew_leases(namespaces: Mapping[str, Object]) -> Iterator[Request]:
    """The leader election of the controller manager, and the heartbeat of a node."""
    for name, user in (
        ("kube-system", _component("kube-controller-manager")),
        ("kube-node-lease", _kubelet("node")),
    ):
        namespace = namespaces.get(name, {"metadata": {"name": name}})
        yield Request("UPDATE", "coordination.k8s.io", "leases", namespace, user=user)


def to_join(node: Object) -> Iterator[Request]:
    """A kubelet registers its node and reports it ready, and the node controller removes the not-ready taint."""
    labels = labels_of(node)
    kubelet = _kubelet(node["metadata"]["name"])
    yield Request("CREATE", "", "nodes", None, labels, kubelet)
    yield Request("UPDATE", "", "nodes/status", None, labels, kubelet)
    yield Request("UPDATE", "", "nodes", None, labels, _controller("node-controller"))
