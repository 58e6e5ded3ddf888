"""Checks MetalLB's pools, and the addresses that Services request from them. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import Cause, FieldPath, Scope, check, value_at
from pytest_k8sha.rules.lint.network_rules import POOL
from pytest_k8sha.rules.workloads.results import require
from pytest_k8sha.suites.failover.addresses import judge_mistakes
from pytest_k8sha.suites.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.systems.metallb.address_ranges import GROUP
from pytest_k8sha.systems.metallb.lint_rules import advertisements, pool_mistakes, service_mistakes

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Judge


@check(
    "FLT-LBS-002",
    "Every MetalLB pool is valid and advertised, and has the addresses that Services request",
    severity="high",
    impact="observe",
    why="A Service gets an address from a pool that is not advertised, but no packet reaches it.",
    remedy="Select each pool in an L2Advertisement or BGPAdvertisement, and keep the pools apart.",
    controls=NETWORK_CONTROLS,
    requires=[f"kind:ipaddresspools.{GROUP}"],
    causes=[
        Cause(
            "metallb-address-unusable", "broken", "{object} {has|have} addresses that MetalLB cannot assign or announce"
        )
    ],
    reads=["daemonsets.apps"],
)
def check_pools(cluster: Cluster, judge: Judge) -> None:
    scope = Scope(cluster.snapshot.of_kind)
    pools = scope.objects(GROUP, "IPAddressPool")
    require(pools, "IPAddressPool")
    daemon_sets = scope.objects("apps", "DaemonSet")
    containers = [container for obj in daemon_sets for container in obj["spec"]["template"]["spec"]["containers"]]
    is_silent = not advertisements(scope) and any("metallb/speaker" in c.get("image", "") for c in containers)
    for pool in pools:
        mistakes = list(pool_mistakes(pool, scope))
        if is_silent:
            message, remedy = "there is no advertisement, so its addresses are not announced", judge.remedy
            mistakes.append(POOL.failed("not-advertised", FieldPath(pool), message, remedy))
        judge_mistakes(judge, pool, mistakes)
    for service in scope.objects("", "Service"):
        # A Service that has its address is served, by MetalLB or by another controller.
        if service["spec"].get("type") == "LoadBalancer" and not value_at(service, "status.loadBalancer.ingress"):
            judge_mistakes(judge, service, service_mistakes(service, scope))


CHECKS = [check_pools]
