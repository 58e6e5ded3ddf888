"""The class of an Ingress, and the controller that serves it, with that controller's settings."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import annotations_of
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

SERVICE = "k8sha.dev/controller-service"
"""The IngressClass annotation that names the controller's Service, as ``NAMESPACE/NAME``."""
CLASS = "kubernetes.io/ingress.class"
"""The annotation that named the class of an Ingress before there was a field."""


RULE = "a request to a pod that is gone is retried on another pod, and a write is sent only once"


@dataclass(frozen=True)
class Controllers:
    """The cluster-wide settings of the ingress controllers. They determine, with the Ingress, how it is served."""

    kinds: Mapping[str, Object] = field(default_factory=dict)
    """The IngressClasses by name."""
    nginx: Mapping[str, Any] = field(default_factory=dict)
    """The settings of each ingress-nginx, by the ``spec.controller`` of its classes."""
    middlewares: Mapping[str, Object] = field(default_factory=dict)
    """The Middlewares of Traefik, by the name that annotations use."""
    settings: Mapping[str, Any] = field(default_factory=dict)
    """The settings of any other controller, by the ``spec.controller`` of its classes."""

    @property
    def names(self) -> set[str]:
        """The ``spec.controller`` of each IngressClass."""
        return {_controller(ingress_class) for ingress_class in self.kinds.values()}


@dataclass(frozen=True)
class IngressController:
    """An ingress controller that the checks support.

    For example::

        controller = IngressController("example.com/edge", service_labels="app.kubernetes.io/name=edge")
        IngressSystem(controllers=[controller])
    """

    controller: str
    """The default ``spec.controller`` of its IngressClasses. Also matches as a prefix when its Service is looked up."""
    _: KW_ONLY
    service_labels: str = ""
    """The labels that its Helm chart sets on its Service, as ``key=value,key=value``."""
    serves_secrets: tuple[str, ...] = ()
    """The suffixes of ``spec.controller`` for which it presents the certificate in the Secret of ``spec.tls``."""
    read_settings: Callable[[ConnectedCluster, Controllers], Controllers] | None = None
    """Returns a copy of the `Controllers` with its settings added. Called even if it is not installed."""
    infer_settings: Callable[[Sequence[Object], Controllers], Controllers] | None = None
    """Like ``read_settings``, for the linter, which has only the manifests of the Ingresses."""
    check_retries: Callable[[Object, Controllers], Finding | None] | None = None
    """Evaluates the retry settings of an Ingress. Returns None for an Ingress of another controller."""


INGRESS_CONTROLLERS: ExtensionPoint[IngressController] = ExtensionPoint(
    "IngressSystem.controllers", IngressController
)


def chart_labels(controller_name: str) -> dict[str, str]:
    """Returns the labels of a well-known controller's Service and pods; empty for any other controller."""
    for known in INGRESS_CONTROLLERS:
        if not controller_name.startswith(known.controller):
            continue
        if not known.service_labels:
            return {}
        return dict(label.split("=") for label in known.service_labels.split(","))
    return {}


def class_of(ingress: Object, kinds: Mapping[str, Object]) -> Object | None:
    """The IngressClass that an Ingress names, else the default one."""
    class_name = ingress["spec"].get("ingressClassName") or annotations_of(ingress).get(CLASS)
    if class_name:
        return kinds.get(str(class_name))
    return next((k for k in kinds.values() if is_default_class("IngressClass", k)), None)


def classes(cluster: ConnectedCluster) -> dict[str, Object]:
    """Returns the IngressClasses of a cluster by name."""
    return {
        k["metadata"]["name"]: k
        for k in cluster.snapshot.list("networking.k8s.io/v1", "IngressClass")
    }


def controller_of(ingress: Object, kinds: Mapping[str, Object]) -> str:
    """The controller that the class of an Ingress names; ``""`` for an Ingress without a class."""
    return _controller(class_of(ingress, kinds) or {})


def read(cluster: ConnectedCluster) -> Controllers:
    """Reads the IngressClasses of a cluster and the settings of their controllers."""
    controllers = Controllers(classes(cluster))
    for supported in INGRESS_CONTROLLERS:
        if supported.read_settings:
            controllers = supported.read_settings(cluster, controllers)
    return controllers


def infer(ingresses: Sequence[Object], ingress_classes: Mapping[str, Object]) -> Controllers:
    """Like `read`, from manifests instead of a cluster."""
    controllers = Controllers(ingress_classes)
    for supported in INGRESS_CONTROLLERS:
        if supported.infer_settings:
            controllers = supported.infer_settings(ingresses, controllers)
    return controllers


def _controller(kind: Object) -> str:
    return str((kind.get("spec") or {}).get("controller") or "")


class Finder(Protocol):
    """Finds the Service of an Ingress's controller, or returns None."""

    def __call__(
        self, services: Sequence[Object], ingress: Object, kind: Object
    ) -> Object | None: ...
