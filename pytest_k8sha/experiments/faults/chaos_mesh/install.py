"""Inspects the Chaos Mesh installation of a cluster: its namespace, health and settings."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, value_at
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import (
    API_VERSION,
    GROUP,
    plural,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

LABELS = "app.kubernetes.io/name=chaos-mesh"
COMPONENT = "app.kubernetes.io/component"
CONTROLLER = "controller-manager"
DAEMON = "chaos-daemon"
VERBS = ("create", "get", "patch", "delete")
"""The verbs that are needed on a kind to inject and undo it."""

CHILD_VERBS = ("list", "get", "patch", "delete")
"""The verbs that are needed on child objects, which are found by their owner references."""

ALLOWED = "chaos-mesh.org/inject"
"""The annotation that a namespace must have, with the value ``enabled``, if the controller filters namespaces."""


@dataclass(frozen=True)
class Installation:
    """A Chaos Mesh installation. ``ready`` of ``wanted`` controllers are ready. ``daemons`` are the nodes with a ready
    daemon."""

    namespace: str
    wanted: int
    ready: int
    daemons: frozenset[str] = frozenset()
    settings: dict[str, str] = field(default_factory=dict)

    @property
    def filters(self) -> bool:
        """Whether only annotated namespaces may be targeted (``enableFilterNamespace``)."""
        return self.settings.get("ENABLE_FILTER_NAMESPACE", "").lower() == "true"

    @property
    def only(self) -> str:
        """The only namespace that may be targeted if the controller is not cluster-scoped, otherwise empty."""
        scoped = self.settings.get("CLUSTER_SCOPED", "true").lower() == "true"
        if scoped:
            return ""
        return self.settings.get("TARGET_NAMESPACE", "")

    @property
    def elects(self) -> bool:
        """Whether leader election is enabled."""
        return self.settings.get("ENABLE_LEADER_ELECTION", "true").lower() == "true"

    @property
    def health(self) -> str:
        """Explains why nothing can be injected now. Empty if the controller is ready."""
        if self.ready:
            return ""
        count = f"{self.ready} of {self.wanted} replicas ready"
        return f"the Chaos Mesh controller in namespace {self.namespace} has {count}"


def is_installed(cluster: ConnectedCluster) -> bool:
    """Whether the cluster serves the kinds of Chaos Mesh. Its controller may be missing or unhealthy."""
    return any(
        kind.kind == "PodChaos" and kind.api_version == API_VERSION for kind in cluster.kinds
    )


def find(cluster: ConnectedCluster) -> Installation:
    """Reads the installation. Raises `NotEvaluated` if Chaos Mesh is not installed, `ApiError` or `TransportError`."""
    if not is_installed(cluster):
        raise NotEvaluated(
            f"cluster {cluster.name} has no Chaos Mesh", remedy=_how_to_install(cluster)
        )

    controller = find_controller(cluster)
    if controller is None:
        problem = f"cluster {cluster.name} has the Chaos Mesh CRDs but no controller"
        raise NotEvaluated(problem, remedy=_how_to_install(cluster))

    namespace = controller["metadata"]["namespace"]
    daemons = cluster.resource("v1", "Pod").list(namespace, labels=f"{LABELS},{COMPONENT}={DAEMON}")
    nodes = [pod["spec"].get("nodeName", "") for pod in daemons if is_ready(pod)]
    return Installation(
        namespace=namespace,
        wanted=int(controller.get("spec", {}).get("replicas", 1)),
        ready=int(controller.get("status", {}).get("readyReplicas") or 0),
        daemons=frozenset(nodes),
        settings=environment_of(controller),
    )


def _how_to_install(cluster: ConnectedCluster) -> str:
    return (
        f"add the key chaos_mesh to a kind cluster, as in {cluster.name}=kind,chaos_mesh=true; "
        "on other clusters, install its Helm chart"
    )


def find_controller(cluster: ConnectedCluster) -> Object | None:
    """Returns the Deployment of the controller manager, in any namespace."""
    deployments = cluster.resource("apps/v1", "Deployment").list(
        labels=f"{LABELS},{COMPONENT}={CONTROLLER}"
    )
    return deployments[0] if deployments else None


def is_controller(obj: Object) -> bool:
    """Whether `find_controller` would find this object."""
    labels = {f"{key}={value}" for key, value in labels_of(obj).items()}
    return obj["kind"] == "Deployment" and {LABELS, f"{COMPONENT}={CONTROLLER}"} <= labels


def environment_of(deployment: Mapping[str, Any]) -> dict[str, str]:
    """Returns the variables of all containers of a Deployment."""
    variables = {}
    for container in value_at(deployment, "spec.template.spec.containers") or []:
        for variable in container.get("env") or []:
            variables[str(variable["name"])] = str(variable.get("value", ""))
    return variables


def controllers(cluster: ConnectedCluster, namespace: str) -> list[dict[str, Any]]:
    """Returns the pods of the controller manager."""
    return cluster.resource("v1", "Pod").list(
        namespace, labels=f"{LABELS},{COMPONENT}={CONTROLLER}"
    )


def rights(
    kind: str,
    namespace: str,
    spaces: Collection[str],
    swept: Collection[str] = (),
    started: Collection[str] = (),
) -> list[tuple[str, str, str]]:
    """Returns the verb, resource and namespace (empty for all) of each required permission. See `usable` for the
    arguments."""
    needed = [(verb, plural(kind), namespace) for verb in VERBS]

    # The webhook `/validate-auth` checks these for the requesting user, with the lowercase kind as the resource.
    for target_namespace in sorted(spaces):
        needed += [(verb, kind.lower(), target_namespace) for verb in ("create", "update")]

    for child_kind in sorted(started):
        needed += [(verb, plural(child_kind), namespace) for verb in CHILD_VERBS]

    for child_kind in sorted(swept):
        needed += [(verb, plural(child_kind), "") for verb in ("list", "patch")]
    return needed


def usable(
    cluster: ConnectedCluster,
    name: str,
    kind: str,
    namespace: str,
    spaces: Collection[str],
    swept: Collection[str] = (),
    started: Collection[str] = (),
) -> Installation:
    """Returns the installation if it can inject an object of ``kind`` in ``namespace`` into pods in the namespaces
    ``spaces``, and undo it. ``swept`` are the kinds to clean up afterwards in all namespaces. ``started`` are the kinds
    of the object's children.

    Raises `NotEvaluated` without Chaos Mesh, or `Inconclusive` if it is unhealthy or not permitted here.
    """
    installation = find(cluster)
    if installation.health:
        raise Inconclusive(f"{name} would not be injected: {installation.health}")
    if installation.only and set(spaces) - {installation.only}:
        problem = f"{name} would not be injected: this Chaos Mesh is restricted to the namespace {installation.only}"
        raise Inconclusive(problem, value=", ".join(sorted(spaces)))

    closed = [
        space for space in sorted(spaces) if installation.filters and not _is_open(cluster, space)
    ]
    if closed:
        problem = f"{name} would not be injected: the controller filters namespaces, and some are not enabled for it"
        raise Inconclusive(
            problem,
            value=", ".join(closed),
            remedy=f"annotate the namespace with {ALLOWED}=enabled",
        )
    if _may(cluster, "*", "*", ""):
        return installation  # usually an administrator: one request instead of a dozen

    refused = [
        f"{verb} {resource} in {space or 'all namespaces'}"
        for verb, resource, space in rights(kind, namespace, spaces, swept, started)
        if not _may(cluster, verb, resource, space)
    ]
    if refused:
        problem = f"{name} was not started, because it could not be undone or its recovery could not be verified"
        raise Inconclusive(f"{problem}: no permission to {', '.join(refused)}")
    return installation


def _is_open(cluster: ConnectedCluster, namespace: str) -> bool:
    """Whether a namespace has the annotation that allows faults in it."""
    return (
        annotations_of(cluster.resource("v1", "Namespace").get(namespace)).get(ALLOWED) == "enabled"
    )


def _may(cluster: ConnectedCluster, verb: str, resource: str, namespace: str) -> bool:
    """Whether the current user may use a verb on a resource of Chaos Mesh. An empty ``namespace`` means all."""
    spec = {
        "resourceAttributes": {
            "verb": verb,
            "group": GROUP,
            "resource": resource,
            "namespace": namespace,
        }
    }
    body = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": spec,
    }
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    return bool(cluster.client.request("POST", path, body=body)["status"].get("allowed"))
