"""Checks MetalLB's pools, and the addresses that Services request from them. Read-only."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.addresses import judge_mistakes
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, slices_of
from pytest_k8sha.extension import (
    Cause,
    FieldPath,
    Scope,
    check,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_rules import POOL
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.metallb.address_ranges import GROUP
from pytest_k8sha.systems.metallb.lint_rules import (
    advertisements,
    annotation_of,
    pool_mistakes,
    service_mistakes,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

_ANNOUNCE_REMEDY = (
    "an advertisement must select the Service, and a node with a ready speaker and without the label "
    "node.kubernetes.io/exclude-from-external-load-balancers; it also needs an interface of that node, or a BGPPeer; "
    "with externalTrafficPolicy: Local, that node needs a pod of the Service"
)


@check(
    "FLT-LBS-002",
    "Every MetalLB pool is valid, and each Service gets an address that a speaker announces",
    severity="high",
    impact="observe",
    why="A Service gets an address from a pool that is not advertised, but no packet reaches it.",
    remedy="Select each pool in an L2Advertisement or BGPAdvertisement, and keep the pools apart.",
    controls=NETWORK_CONTROLS,
    requires=[f"kind:ipaddresspools.{GROUP}"],
    causes=[
        Cause(
            "metallb-address-unusable",
            "broken",
            "{object} {has|have} addresses that MetalLB cannot assign or announce",
        )
    ],
    reads=["daemonsets.apps", "endpointslices.discovery.k8s.io"],
)
def check_pools(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails when a MetalLB pool is invalid, overlaps another, contains a node, or is not
    advertised. It also fails when a pending Service requests an address or a pool that does not
    exist.

    With MetalLB 0.15 or later, it also fails when no speaker reports that it announces a Service
    with a ready endpoint, or when MetalLB reports that it rejects its configuration.
    """
    scope = Scope(cluster.snapshot.of_kind)
    pools = scope.objects(GROUP, "IPAddressPool")
    require(pools, "IPAddressPool")

    # Without speakers, MetalLB only assigns addresses, and needs no advertisement.
    has_speakers = _has_speakers(scope)
    has_advertisements = bool(advertisements(scope))
    valid = set[str]()
    for pool in pools:
        mistakes = list(pool_mistakes(pool, scope))
        if has_speakers and not has_advertisements:
            message = "there is no advertisement, so its addresses are not announced"
            remedy = judge.remedy
            mistakes.append(POOL.failed("not-advertised", FieldPath(pool), message, remedy))

        judge_mistakes(judge, pool, mistakes)
        if not mistakes:
            valid.add(name_of(pool))

    # If a pool has failed, that finding already explains an invalid configuration.
    for state in scope.objects(GROUP, "ConfigurationState"):
        if value_at(state, "status.result") == "Invalid" and len(valid) == len(pools):
            message = f"MetalLB rejects its configuration: {redact_text(value_at(state, 'status.errorSummary'))}"
            judge.failed(
                state,
                seen=message,
                remedy="correct the object that status.errorSummary names",
                code="invalid-configuration",
            )

    reports_status = not cluster.capabilities.missing([f"kind:servicebgpstatuses.{GROUP}"])
    announcing = _announcing_nodes(scope)
    for service in scope.objects("", "Service"):
        if service["spec"].get("type") != "LoadBalancer":
            continue

        if not value_at(service, "status.loadBalancer.ingress"):
            judge_mistakes(judge, service, service_mistakes(service, scope))
            continue

        if not has_advertisements or annotation_of(service, "ip-allocated-from-pool") not in valid:
            continue  # another controller announces it, or its pool has failed

        if reports_status:
            nodes = announcing[service["metadata"]["namespace"], name_of(service)]
            _judge_announcement(judge, service, scope, nodes)
        else:
            judge.skipped(service, "before version 0.15, MetalLB does not report all announcements")


def _has_speakers(scope: Scope) -> bool:
    """Whether a DaemonSet runs MetalLB's speaker, such as the image ``quay.io/metallb/speaker``."""
    images = []
    for daemon_set in scope.objects("apps", "DaemonSet"):
        for container in daemon_set["spec"]["template"]["spec"]["containers"]:
            images.append(container.get("image", ""))
    return any(re.search("metallb[/-]speaker", image) for image in images)


def _announcing_nodes(scope: Scope) -> defaultdict[tuple[str, str], set[str]]:
    """Returns the nodes that report that they announce each Service, by its namespace and name."""
    nodes = defaultdict[tuple[str, str], set[str]](set)
    for kind in ("ServiceL2Status", "ServiceBGPStatus"):
        for report in scope.objects(GROUP, kind):
            status = report.get("status") or {}
            service = (status.get("serviceNamespace", ""), status.get("serviceName", ""))
            nodes[service].add(status.get("node", ""))
    return nodes


def _judge_announcement(judge: Judge, service: Object, scope: Scope, nodes: set[str]) -> None:
    """Judges whether a speaker announces a Service. ``nodes`` are those that report that they do."""
    if nodes:
        judge.passed(service, f"nodes that announce its address: {len(nodes)}")
    elif _has_ready_endpoint(service, scope):
        seen = "no speaker announces its address"
        judge.failed(service, seen=seen, remedy=_ANNOUNCE_REMEDY, code="not-announced")
    else:
        judge.skipped(service, "it has no ready endpoint, so MetalLB does not announce its address")


def _has_ready_endpoint(service: Object, scope: Scope) -> bool:
    slices = scope.by_name("discovery.k8s.io", "EndpointSlice", service["metadata"]["namespace"])
    return bool(ready_endpoints(slices_of(name_of(service), slices.values())))


CHECKS = [check_pools]
