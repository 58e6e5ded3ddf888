"""Stands in for what a cluster with simulated nodes lacks: volumes, load balancers, and pods that end."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.storage import (
    claim_reference,
    provisioned_volume,
    provisioned_volume_name,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

_NEVER = [
    {"key": "k8sha.dev/no-server", "operator": "Exists"},
    {"key": "k8sha.dev/no-server", "operator": "DoesNotExist"},
]
"""Expressions that no object meets. Unlike matchConditions, a selector works in every version of Kubernetes."""
_LOAD_BALANCER = {"loadBalancer": {"ingress": [{"hostname": "load-balancer.invalid"}]}}


def is_needed(cluster: Cluster) -> bool:
    """Whether the cluster's nodes are simulated."""
    known = cluster.capabilities.known
    if "nodes:real" in known:
        return False
    return (
        "nodes:simulated" in known or cluster.state.provider == "local"
    )  # which may have no nodes


def disconnect(kind: str, body: Any, query: dict[str, Any]) -> None:
    """Changes a write so that the API server never calls a server of the chart.

    No pod would answer, and the address of a Service may belong to another machine in this one's network.
    """
    if not isinstance(body, dict):
        return

    if kind in {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"}:
        for webhook in body.get("webhooks") or ():
            # With the key $patch, a strategic merge patch deletes the webhook.
            if isinstance(webhook, dict) and "$patch" not in webhook:
                _select_nothing(webhook)
    elif kind == "CustomResourceDefinition" and value_at(body, "spec.conversion"):
        body["spec"]["conversion"] = {"strategy": "None"}
    elif kind == "APIService":
        query["dryRun"] = "All"  # it is validated, but not stored


def _select_nothing(webhook: Object) -> None:
    """Adds to the chart's own selector, so that the API server still validates that. It refuses a wrong type."""
    selector = webhook.get("objectSelector") or {}
    if not isinstance(selector, dict):
        return

    expressions = selector.get("matchExpressions") or []
    if isinstance(expressions, list):
        webhook["objectSelector"] = {**selector, "matchExpressions": [*expressions, *_NEVER]}


def volume_for(claim: Object) -> Object:
    """Returns a volume that is reserved for a claim. The controller manager binds the two."""
    host_path = {"path": f"/simulated/{provisioned_volume_name(claim)}"}
    return provisioned_volume(claim, claimRef=claim_reference(claim), hostPath=host_path)


def assign_address(cluster: Cluster, service: Object) -> None:
    """Gives a Service of the type LoadBalancer a host name that never resolves."""
    if service["spec"].get("type") == "LoadBalancer":
        _set_status(cluster, service, _LOAD_BALANCER)


def complete(cluster: Cluster, pod: Object) -> None:
    """Lets a running pod succeed. KWOK does that only for the pods of Jobs."""
    if value_at(pod, "status.phase") == "Running":
        _set_status(cluster, pod, {"phase": "Succeeded"})


def _set_status(cluster: Cluster, obj: Object, status: Object) -> None:
    resource = cluster.resource("v1", obj["kind"])
    namespace = obj["metadata"]["namespace"]
    with ApiError.suppress(404):
        resource.patch(name_of(obj), {"status": status}, namespace, subresource="status")
