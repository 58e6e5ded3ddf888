"""Whether the controller of an Ingress retries a request whose pod is gone.

An Ingress has no field for retries, so each controller in `INGRESS_CONTROLLERS` evaluates its own settings.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.models.routes import route_apis
from pytest_k8sha.models.routes.ingress_classes import (
    INGRESS_CONTROLLERS,
    Controllers,
    controller_of,
    infer,
    read,
)
from pytest_k8sha.models.workloads import partial_inventory
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests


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
    tags=["reads-uncopied-values"],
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
