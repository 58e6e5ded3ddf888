"""Ingresses: their class, and whether their controller retries a request whose pod is gone.

An Ingress has no field for retries, so each controller in `INGRESS_CONTROLLERS` evaluates its own settings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import annotations_of
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.routes import route_apis
from pytest_k8sha.models.workloads import partial_inventory
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests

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
    read_settings: Callable[[Cluster, Controllers], Controllers] | None = None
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


def classes(cluster: Cluster) -> dict[str, Object]:
    """Returns the IngressClasses of a cluster by name."""
    return {
        k["metadata"]["name"]: k
        for k in cluster.snapshot.list("networking.k8s.io/v1", "IngressClass")
    }


def controller_of(ingress: Object, kinds: Mapping[str, Object]) -> str:
    """The controller that the class of an Ingress names; ``""`` for an Ingress without a class."""
    return _controller(class_of(ingress, kinds) or {})


def read(cluster: Cluster) -> Controllers:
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


def _retries_in(manifests: Manifests) -> Iterator[Finding]:
    """Applies `retries` to manifests.

    The manifests rarely include the controller, so its settings are inferred from the Ingresses.
    """
    ingresses = manifests.inventory.ingresses
    classes = manifests.inventory.objects("networking.k8s.io", "IngressClass")
    return retries(ingresses, infer(ingresses, {obj["metadata"]["name"]: obj for obj in classes}))


@check(
    "AVL-ING-002",
    "The ingress controller retries on another pod when a pod is unreachable, and never sends a write twice",
    severity="medium",
    impact="observe",
    why="Until a lost pod has left the Service, users get an error for each request that is sent to it; a write "
    "that is sent twice can create a duplicate order.",
    remedy="Keep the retries of the controller after errors and time-outs, for idempotent requests only.",
    controls=REDUNDANCY,
    on_manifests=_retries_in,
    causes=[
        Cause(
            "unsafe-ingress-retries", "maintenance", "{object} {does|do} not retry requests safely"
        )
    ],
    reads=[*permissions.WORKLOADS, *permissions.ROUTES],
)
def check_retries(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """The check only reads the retry configuration. A request that is routed to a lost pod must be
    retried on another pod, and a write must not be sent twice.

    - ingress-nginx: the check reads the annotations `proxy-next-upstream` and
      `proxy-next-upstream-tries`, and the ConfigMap of the controller whose `--controller-class`
      matches the IngressClass. The defaults pass.
    - Traefik: the check reads the Middlewares that the Ingress references. Without `spec.retry`
      Traefik does not retry, but the entry point may have its own Middleware. An Ingress is
      therefore inconclusive if it references no readable Middleware with `spec.retry`.
    - Other controllers are not evaluated.
    - Gateway API routes are listed as skipped.
    """
    judge.add(
        route_apis.skipped(
            cluster, namespaces, "retries are checked for Ingresses only, not for routes"
        )
    )
    ingresses = partial_inventory.read(cluster, namespaces, judge).ingresses
    judge.add(retries(ingresses, read(cluster)))


def retries(ingresses: Iterable[Object], controllers: Controllers) -> Iterator[Finding]:
    """Each Ingress with a known controller has a failed request retried at another pod, and a write sent only once.
    Raises `NotEvaluated` where there is no Ingress."""
    ingress_list = list(ingresses)
    require(ingress_list, "Ingress")
    rules = [
        supported.check_retries for supported in INGRESS_CONTROLLERS if supported.check_retries
    ]
    for ingress in ingress_list:
        for rule in rules:
            result = rule(ingress, controllers)
            if result is not None:
                yield result
                break
        else:
            name = controller_of(ingress, controllers.kinds)
            reason = f"the retry settings of its controller ({name or 'no class'}) are not known"
            yield Finding.skipped(ingress, reason)
