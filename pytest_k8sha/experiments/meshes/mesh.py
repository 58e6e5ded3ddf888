"""The extension point through which a system tells the experiments how to configure its service mesh."""

# ruff: noqa: ARG002 - subclasses use the arguments

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

APP, VERSION = "app", "version"
"""The labels of the experiment's pods. The ``app`` of a pod is also the name of its service account."""
SERVER = "server"
CALLERS = ("caller", "other-caller")
"""The service accounts of the pods in the mesh that send requests."""
PORT = 8080


@dataclass(frozen=True)
class MeshService:
    """The HTTP Service of a mesh experiment, in a namespace of its own. Its pods differ in their `VERSION` label. Their
    service account has the name of the Service, and their container port is ``port`` too.

    The methods of a `ServiceMesh` get it, and return the objects that configure it::

        def require_mtls(self, service):
            spec = {"selector": service.selector, "mtls": "strict"}
            return [service.object("mesh.example.com/v1", "Policy", spec)]
    """

    cluster: ConnectedCluster
    namespace: str
    name: str = SERVER
    port: int = PORT

    @property
    def host(self) -> str:
        return f"{self.name}.{self.namespace}.svc"

    @property
    def selector(self) -> dict[str, str]:
        return {APP: self.name}

    def manifest(self, version: str = "") -> Object:
        """Returns the Service; with a ``version``, the Service ``NAME-VERSION`` for the pods of that version."""
        selector = self.selector | ({VERSION: version} if version else {})
        ports = [
            {"name": "http", "port": self.port, "targetPort": self.port, "appProtocol": "http"}
        ]
        name = f"{self.name}-{version}" if version else self.name
        return self.object("v1", "Service", {"selector": selector, "ports": ports}, name)

    def object(
        self, api_version: str, kind: str, spec: Mapping[str, object], name: str = ""
    ) -> Object:
        """Returns an object in the experiment's namespace, by default with the name of the Service."""
        metadata = {"name": name or self.name, "namespace": self.namespace}
        return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": dict(spec)}


@dataclass(frozen=True, kw_only=True)
class Enrollment:
    """How pods join a service mesh. Each field is a part of ``metadata`` (``labels``, ``annotations``). Those of the
    ``namespace`` and the ``member`` put a pod into the mesh. That of the ``outsider`` keeps a pod in the same namespace
    out of it.

    `ServiceMesh.enrollment` returns it::

        def enrollment(self, cluster):
            return Enrollment(
                namespace={"labels": {"mesh.example.com/inject": "true"}},
                outsider={"labels": {"mesh.example.com/inject": "false"}},
            )
    """

    namespace: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    member: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    outsider: Mapping[str, Mapping[str, str]] = field(default_factory=dict)


@dataclass(frozen=True)
class ClusterFailover:
    """The configuration with which a mesh fails over between two clusters: the objects for each, and the ``host`` that
    callers use if it is not that of the Service.

    `ServiceMesh.fail_over` returns it::

        def fail_over(self, local, remote):
            policy = local.object("mesh.example.com/v1", "Failover", {"host": local.host})
            export = remote.object("mesh.example.com/v1", "Export", {"port": remote.port})
            return ClusterFailover(local=[policy], remote=[export])
    """

    local: Sequence[Object]
    remote: Sequence[Object]
    host: str = ""


class ServiceMesh:
    """Configures a service mesh for the mesh experiments. A subclass overrides what its mesh can do; the experiments
    for the rest are not evaluated.

    Each method that returns objects returns the complete configuration for one phase, and changes nothing. The
    experiment applies them, and deletes those of the previous phase. They may include `MeshService.manifest` with more
    metadata.
    Any method may raise `NotEvaluated`.

    Declare an instance with ``Lazy("ServiceMesh", ".service_meshes:SERVICE_MESHES")``::

        class ExampleMesh(ServiceMesh):
            name = "Example Mesh"
            api_group = "mesh.example.com"

            def enrollment(self, cluster):
                return Enrollment(member={"labels": {"mesh.example.com/inject": "true"}})

            def require_mtls(self, service):
                return [service.object("mesh.example.com/v1", "Policy", {"mtls": "strict"})]

        SERVICE_MESHES = [ExampleMesh()]
    """

    name: str
    api_group: str
    """The experiments run on the clusters that serve this API group."""
    discovers_on_first_use: bool = False
    """Whether proxies, by design, ask the control plane when they first use a Service, and fail without it."""

    def enrollment(self, cluster: ConnectedCluster) -> Enrollment:
        """Returns the labels and annotations with which pods join the mesh, or stay out of it."""
        return Enrollment()

    def is_member(self, pod: Object) -> bool:
        """Returns whether a running pod is in the mesh."""
        return True

    def allow_all(self, service: MeshService) -> list[Object]:
        """Every caller reaches the Service, with or without mTLS, whatever the defaults of the mesh are."""
        return []

    def require_mtls(self, service: MeshService) -> list[Object]:
        """Only callers in the mesh reach the Service."""
        raise self._unsupported("strict mTLS")

    def allow_only(
        self, service: MeshService, account: str, method: str, path: str
    ) -> list[Object]:
        """Only this service account of the Service's namespace reaches the Service, with this method and exact path."""
        raise self._unsupported("authorization by identity, method and path")

    def require_token(self, service: MeshService, issuer: str, jwks: str) -> list[Object]:
        """A request needs a bearer token of the issuer. ``jwks`` is the issuer's JSON Web Key Set, with one RSA key."""
        raise self._unsupported("the validation of tokens")

    def split(self, service: MeshService, weights: Mapping[str, int]) -> list[Object]:
        """Each version gets its weight, in percent of the requests. A weight may be 0."""
        raise self._unsupported("traffic weights")

    def fail_over(self, local: MeshService, remote: MeshService) -> ClusterFailover:
        """Callers use the pods of their own cluster, and those of the remote one when there are none. Raises
        `NotEvaluated` if the two clusters are not in one mesh."""
        raise self._unsupported("failover between clusters")

    def control_plane(self, cluster: ConnectedCluster) -> list[tuple[Object, str]]:
        """Returns the pods of the control plane, each with the name of a container to stop."""
        raise self._unsupported("the loss of the control plane")

    def _unsupported(self, feature: str) -> NotEvaluated:
        return NotEvaluated(f"k8sha does not test {feature} with {self.name}")


SERVICE_MESHES: ExtensionPoint[ServiceMesh] = ExtensionPoint("ServiceMesh", ServiceMesh)


def installed(cluster: ConnectedCluster) -> list[ServiceMesh]:
    """Returns the known meshes whose API group the cluster serves."""
    return [
        mesh for mesh in SERVICE_MESHES if f"api:{mesh.api_group}" in cluster.capabilities.known
    ]
