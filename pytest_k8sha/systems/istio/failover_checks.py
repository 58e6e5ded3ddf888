"""Read-only checks of Istio's failover between localities and networks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.extension import Cause, check, labels_of, value_at
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.istio.cluster_rules import judge_kinds, scope_of
from pytest_k8sha.systems.istio.installation_rules import GATEWAY_PORT, NETWORK
from pytest_k8sha.systems.istio.mesh_objects import NETWORKING, spec_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object


@check(
    "FLT-IST-001",
    "Every locality failover of Istio can happen",
    severity="high",
    impact="observe",
    why="Istio ignores the locality settings of a DestinationRule that has no outlier detection.",
    remedy="Add outlierDetection, and name only regions under failover.",
    controls=REDUNDANCY,
    requires=[f"kind:destinationrules.{NETWORKING}"],
    causes=[Cause("istio-no-failover", "loss", "{object} cannot fail over to another locality")],
)
def check_localities(cluster: ConnectedCluster, judge: Judge, request: Any) -> None:
    """The check reports the errors of the linter's Istio rules in DestinationRules. Outlier detection
    counts only for the subset or port to which it applies.
    """
    judge_kinds(scope_of(cluster), judge, request, ["DestinationRule"])


@check(
    "FLT-IST-002",
    "Every east-west gateway of Istio has an address, and forwards requests",
    severity="high",
    impact="observe",
    why="Clusters on other networks cannot reach this cluster's services.",
    remedy="Give the gateway's Service an external address, and add a Gateway with tls.mode: AUTO_PASSTHROUGH.",
    controls=REDUNDANCY,
    requires=[f"kind:gateways.{NETWORKING}"],
    causes=[
        Cause(
            "istio-gateway-unreachable",
            "broken",
            "{object} {does|do} not forward requests from other clusters",
        )
    ],
)
def check_east_west_gateways(cluster: ConnectedCluster, judge: Judge) -> None:
    """An east-west gateway is a Service with the label `topology.istio.io/network` and the port 15443.
    It needs an external address or the type `NodePort`. Unless it was generated from a Gateway of
    the Gateway API, a Gateway of Istio with the mode `AUTO_PASSTHROUGH` must select its pods.
    """
    labelled = cluster.resource("v1", "Service").list(labels=NETWORK)
    services = [service for service in labelled if _has_gateway_port(service)]
    require(services, f"Service with the label {NETWORK} and port {GATEWAY_PORT}")

    gateways = cluster.snapshot.of_kind(NETWORKING, "Gateway")
    forwarding = [spec for spec in map(spec_of, gateways) if "AUTO_PASSTHROUGH" in str(spec)]
    for service in services:
        spec = service["spec"]
        is_generated = "gateway.networking.k8s.io/gateway-name" in labels_of(service)
        has_address = value_at(service, "status.loadBalancer.ingress") or spec.get("externalIPs")
        if not (has_address or spec["type"] == "NodePort"):
            judge.failed(service, seen="it has no external address", code="no-address")
        elif not (is_generated or _is_selected(cluster, service, forwarding)):
            observation = "no Gateway with the mode AUTO_PASSTHROUGH selects its pods"
            judge.failed(service, seen=observation, code="services-not-exposed")
        else:
            judge.passed(service, "it has an address and a Gateway")


def _is_selected(cluster: ConnectedCluster, service: Object, gateway_specs: list[Object]) -> bool:
    """Whether one of the Gateways selects pods of the Service. One without a selector applies to all gateways."""
    selector = service["spec"].get("selector") or {}
    pods = cluster.snapshot.current("v1", "Pod", namespace_of(service))
    # Each pod has at least the labels of the selector, also while none runs.
    label_sets = [selector, *(labels_of(pod) for pod in pods if covers(selector, labels_of(pod)))]
    return any(
        (spec.get("selector") or {}).items() <= labels.items()
        for spec in gateway_specs
        for labels in label_sets
    )


def _has_gateway_port(service: Object) -> bool:
    return any(port["port"] == GATEWAY_PORT for port in service["spec"].get("ports") or [])
