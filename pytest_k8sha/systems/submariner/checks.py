"""Checks Submariner's gateways, their tunnels, and its configuration. Read-only."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.addresses import judge_mistakes
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.core import clock
from pytest_k8sha.extension import (
    AddressRange,
    Cause,
    ObjectRef,
    Problem,
    Scope,
    annotations_of,
    check,
    name_of,
    redact_text,
    resource_check,
    value_at,
)
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.submariner import GROUP
from pytest_k8sha.systems.submariner.lint_rules import cluster_mistakes

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

GATEWAYS = [f"kind:gateways.{GROUP}"]
_ALL_GATEWAYS = ObjectRef.for_name("gateways of Submariner")
GLOBALNET_RANGE = "242.0.0.0/8"
STALE_AFTER = 20.0
"""Seconds. A gateway reports every 5 s."""


def _last_report(gateway: Object) -> float:
    """Returns when a gateway last updated its status, in seconds since the epoch. Infinite, so never stale, if
    unknown."""
    updated = annotations_of(gateway).get("update-timestamp", "")
    return float(updated) if updated.isdecimal() else math.inf


def _stale(cluster: ConnectedCluster, gateways: list[Object]) -> set[str]:
    """Returns the gateways that have stopped reporting; only an active gateway deletes their objects. A timestamp must
    also stay the same, because the clocks may differ and the list may be from earlier in the run."""
    old = {
        (name_of(obj), _last_report(obj))
        for obj in gateways
        if clock.wall().timestamp() - _last_report(obj) > STALE_AFTER
    }
    deadline = clock.Deadline(STALE_AFTER)
    while old and not deadline.passed:
        clock.pause(1)
        old &= {
            (name_of(obj), _last_report(obj))
            for obj in cluster.resource(f"{GROUP}/v1", "Gateway").list()
        }
    return {name for name, _ in old}


def _without_namespace(gateway: Object) -> ObjectRef:
    return ObjectRef("Gateway", name_of(gateway), api_version=gateway.get("apiVersion", ""))


def _with_status(gateways: list[Object], status: str, stale: set[str]) -> list[Object]:
    return [
        obj
        for obj in gateways
        if value_at(obj, "status.haStatus") == status and name_of(obj) not in stale
    ]


@check(
    "FLT-SUB-001",
    "Submariner has one active gateway and a standby",
    severity="high",
    impact="observe",
    why="All traffic between clusters passes one node. Without a standby, it stops when that node is drained.",
    remedy="Label a second node with submariner.io/gateway=true, and see the logs of the gateway pods.",
    controls=NETWORK_CONTROLS,
    requires=GATEWAYS,
    causes=[
        Cause(
            "submariner-gateway-not-redundant",
            "maintenance",
            "a gateway is missing or not healthy: {object}",
        )
    ],
)
def check_gateways(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails when there is not exactly one active gateway, there is no passive one, or one
    reports a failure or has stopped reporting. A gateway has stopped reporting if its timestamp is
    more than 20 s old and does not change in another 20 s.
    """
    gateways = cluster.snapshot.of_kind(GROUP, "Gateway")
    # A broker needs none.
    require(gateways or cluster.snapshot.of_kind(GROUP, "Submariner"), "Gateway")
    stale = _stale(cluster, gateways)
    for gateway in gateways:
        failure = redact_text(value_at(gateway, "status.statusFailure"))
        failure = "it has stopped updating its status" if name_of(gateway) in stale else failure
        state = failure or f"it is {value_at(gateway, 'status.haStatus')}"
        judge.that(not failure, _without_namespace(gateway), seen=state, code="gateway-failed")

    active = len(_with_status(gateways, "active", stale))
    passive = len(_with_status(gateways, "passive", stale))
    code = {0: "no-active", 1: "no-standby"}.get(active, "several-active")
    judge.that(
        active == 1 and passive > 0,
        _ALL_GATEWAYS,
        seen=f"{active} active and {passive} passive",
        code=code,
    )


@check(
    "FLT-SUB-002",
    "The active Submariner gateway is connected to every other cluster, and their routed ranges do not overlap",
    severity="critical",
    impact="observe",
    why="A tunnel to a standby cluster carries no traffic, so it can be down until the failover needs it.",
    remedy="Run `subctl diagnose all`, and open UDP ports 4500 and 4490 between the gateway nodes.",
    controls=NETWORK_CONTROLS,
    requires=GATEWAYS,
    causes=[
        Cause(
            "submariner-not-connected",
            "broken",
            "{object} {does|do} not carry traffic between the clusters",
        )
    ],
)
def check_connections(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check is inconclusive for a tunnel without health checks, which Submariner reports as
    connected even if it carries no packet. The health check runs between the gateway nodes, so it
    does not show that pods on other nodes reach the tunnel.

    It fails if there are gateways and none is active, and is inconclusive if the active one knows
    no other cluster.
    """
    scope = Scope(cluster.snapshot.of_kind)
    clusters = scope.objects(GROUP, "Cluster")
    gateways = scope.objects(GROUP, "Gateway")
    require(clusters or gateways, "Cluster of Submariner")
    for obj in clusters:
        judge_mistakes(judge, obj, cluster_mistakes(obj, scope))

    active = _with_status(gateways, "active", _stale(cluster, gateways))
    if active:
        _judge_gateway_connections(judge, active[0], scope)
    elif gateways:
        judge.failed(_ALL_GATEWAYS, seen="none is active, so there is no tunnel", code="no-active")


def _judge_gateway_connections(judge: Judge, gateway: Object, scope: Scope) -> None:
    """Judges the connection to each other cluster that a Cluster, an Endpoint or the gateway names."""
    namespace = gateway["metadata"]["namespace"]
    status = gateway["status"]
    members = _cluster_ids(scope, "Cluster", namespace)
    with_endpoint = _cluster_ids(scope, "Endpoint", namespace)
    entries = status.get("connections") or ()
    connections = {entry["endpoint"]["cluster_id"]: entry for entry in entries}

    peers = {*members, *with_endpoint, *connections} - {status["localEndpoint"]["cluster_id"]}
    if not peers:
        reason = "it knows no other cluster; check its access to the broker"
        judge.inconclusive(_without_namespace(gateway), reason)

    for peer in sorted(peers):
        connection = connections.get(peer) or {"status": "missing"}
        if peer in connections:
            reason = redact_text(connection.get("statusMessage"))
        elif peer in with_endpoint:
            reason = "the gateway has no connection to it"
        else:
            reason = "that cluster has no active gateway"

        subject = ObjectRef.for_name(f"connection to cluster {peer}")
        is_connected = connection["status"] == "connected"
        if is_connected and not connection.get("latencyRTT"):
            reason = "no health check tests it; set connectionHealthCheck.enabled in both clusters"
            judge.inconclusive(subject, reason)
        else:
            state = f"{connection['status']}: {reason}".removesuffix(": ")
            judge.that(is_connected, subject, seen=state, code="not-connected")


def _cluster_ids(scope: Scope, kind: str, namespace: str) -> set[str]:
    return {obj["spec"]["cluster_id"] for obj in scope.by_name(GROUP, kind, namespace).values()}


@resource_check(
    "FLT-SUB-003",
    "The Submariner resource has valid ranges, checks its tunnels, and verifies its broker",
    api_version=f"{GROUP}/v1alpha1",
    kind="Submariner",
    severity="medium",
    why="Without health checks, a tunnel that carries no packet is still reported as connected.",
    remedy="Correct the field that the finding names.",
    all_namespaces=True,
    causes=[Cause("submariner-misconfigured", "hygiene", "{object} {is|are} misconfigured")],
)
def check_settings(submariner: Object) -> Iterator[Problem]:
    """The check fails if `clusterCIDR`, `serviceCIDR` or `globalCIDR` is not a CIDR or overlaps
    another of them, if `connectionHealthCheck.enabled` is false, or if `brokerK8sInsecure` is set.
    """
    spec = submariner["spec"]
    keys = ("clusterCIDR", "serviceCIDR", "globalCIDR")
    ranges = {key: AddressRange("pods", spec[key], key) for key in keys if spec.get(key)}
    for key, entry in ranges.items():
        # A variable or a list of ranges is not judged.
        if not entry.networks and not re.search(r"[$,]", entry.value):
            yield Problem(f"{key} {entry.value!r} is not a CIDR", "invalid-range", f"spec.{key}")

        for other, other_entry in ranges.items():
            if other < key and entry.overlaps(other_entry):  # each pair once
                message = f"{key} overlaps {other}"
                yield Problem(
                    message, "ranges-overlap", f"spec.{key}", remedy="use separate ranges"
                )

    if value_at(spec, "connectionHealthCheck.enabled") is False:
        message = "health checks are off, so services of an unreachable cluster stay in DNS"
        field = "spec.connectionHealthCheck.enabled"
        yield Problem(
            message,
            "no-health-check",
            field,
            remedy="set it to true, and allow ICMP between the clusters",
        )

    if spec.get("brokerK8sInsecure"):
        message = "it sends its token to the broker without verifying the certificate"
        remedy = "set brokerK8sCA instead"
        yield Problem(message, "broker-not-verified", "spec.brokerK8sInsecure", remedy=remedy)


@resource_check(
    "FLT-SUB-004",
    "The Globalnet range of a Submariner broker has room for two clusters",
    api_version=f"{GROUP}/v1alpha1",
    kind="Broker",
    severity="high",
    why="A cluster that gets no global range cannot join.",
    remedy="Before clusters join, use a larger globalnetCIDRRange or a smaller defaultGlobalnetClusterSize.",
    all_namespaces=True,
    causes=[Cause("submariner-misconfigured")],
)
def check_broker(broker: Object) -> Iterator[Problem]:
    """With Globalnet enabled, `globalnetCIDRRange` must be a CIDR with at least twice as many
    addresses as `defaultGlobalnetClusterSize`.
    """
    spec = broker.get("spec") or {}
    text = spec.get("globalnetCIDRRange") or GLOBALNET_RANGE
    size = spec.get("defaultGlobalnetClusterSize") or 65536
    if not spec.get("globalnetEnabled") or "$" in text:
        return

    networks = AddressRange("global", text, "").networks
    if not networks:
        yield Problem(f"{text!r} is not a CIDR", "invalid-range", "spec.globalnetCIDRRange")
    elif networks[0].num_addresses < 2 * size:
        message = f"{text} is too small for two clusters of {size} addresses"
        yield Problem(message, "range-too-small", "spec.globalnetCIDRRange")


CHECKS = [check_gateways, check_connections, check_settings, check_broker]
