"""Requests through an Ingress succeed while a replica of its controller is lost."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.replica_loss import ReplicaFault, lose_replicas
from pytest_k8sha.checks.availability.networking import ingress_controllers
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.models.routes import route_apis
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.models.routes.ingress_classes import Finder
    from pytest_k8sha.models.workloads.model import Inventory


@check(
    "AVL-ING-001",
    "Requests are answered while a replica of the ingress controller is lost",
    severity="high",
    impact="disrupt",
    why="All requests from outside pass the ingress controller; with a single replica every drain of its node is "
    "an outage.",
    remedy="Run two or more replicas of the controller, on two nodes.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "ingress-not-redundant",
            "maintenance",
            "The ingress controller of {object} did not tolerate the loss of a replica",
            object="cluster",
        )
    ],
)
def check_replica_loss(
    cluster: Cluster,
    current_inventory: Inventory,
    thresholds: Thresholds,
    judge: Judge,
    ingress_finders: Sequence[Finder],
    namespaces: list[str],
) -> None:
    """The check sends requests to the first rule of each Ingress while it kills the controller's pods.
    It kills several pods, because a load balancer may route this machine to only one of them. It
    kills one at a time and waits until all are ready again. It kills at most three, and the report
    says so if there are more. Gateway API routes are listed as skipped.

    The controller is found by the IngressClass annotation `k8sha.dev/controller-service`, by the
    address in the Ingress status, or by the labels of well-known charts. A plugin's own finder
    takes precedence.
    """
    reason = "the trial sends requests through Ingresses only, not through routes"
    judge.add(route_apis.skipped(cluster, namespaces, reason))
    require(current_inventory.ingresses, "Ingress")

    reachable = ingress_controllers.served_ingresses(
        cluster, judge, current_inventory, ingress_finders
    )
    lose_replicas(cluster, judge, reachable, thresholds["ingress"], ReplicaFault("ingress", "kill"))
