"""Checks that the network policies allow the calls and routes that a cluster's objects declare. Read-only."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.manifest_rules.calls import blocked_calls
from pytest_k8sha.models.network.calls import peers
from pytest_k8sha.models.network.calls.findings import judge_calls
from pytest_k8sha.models.network.calls.network import Network
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.inventory import is_judged, readable_objects
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory


@check(
    "AVL-SEL-004",
    "The network policies allow each declared call and route",
    severity="high",
    impact="observe",
    why="A policy drops packets without an event. The pods stay ready, and their callers time out.",
    remedy="If the connection is wanted, add the rule that the finding describes.",
    controls=REDUNDANCY,
    on_manifests=blocked_calls,
    causes=[
        Cause("connection-denied", "broken", "{object} {denies|deny} a declared call or route"),
        Cause(
            "policy-rule-matches-nothing",
            "hygiene",
            "{object} {has|have} a rule that matches nothing",
            code=peers.CODE,
        ),
    ],
    reads=[
        *permissions.ROUTES,
        *permissions.of_group("cronjobs jobs", "batch"),
        *permissions.of_group(
            "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies",
            "policy.networking.k8s.io",
        ),
        "apiservices.apiregistration.k8s.io",
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
    ],
    on_copy="configuration",
)
def check_connections(
    cluster: Cluster, inventory: Inventory, namespaces: list[str], judge: Judge
) -> None:
    """The check evaluates NetworkPolicies and the cluster-wide policies of Kubernetes, and assumes
    that the network plugin enforces them. It sends no packets. These connections must be allowed:

    - from a workload to each Service in its variables, arguments and ConfigMaps, and to the cluster DNS;
    - from an ingress controller or gateway to the backends of its routes;
    - from the API server to webhooks and aggregated APIs;
    - from outside to at least one port of a Service of type LoadBalancer or NodePort;
    - between the pods of a StatefulSet, on ports with names such as `peer`, `raft` or `gossip`.

    If the caller's pods are not known, a port fails only if it is closed to everything outside its
    namespace. A denied connection is skipped and named if something else may allow it: a policy of
    a network plugin, the tunnel of a mesh, an `ipBlock`, or `hostNetwork`.

    These findings are suggestions: an address in a shared ConfigMap that another workload may call,
    a port that is open within its namespace while the caller is not known, and a rule that no
    declared call needs but that has a wrong namespace label or the port of a Service.

    The calls come from the dependency map, which lacks the addresses in Secrets.
    """
    require(inventory.workloads, "workload")
    is_selected = partial(is_judged, chosen=namespaces)
    rules = Rules.of(cluster)
    network = Network(partial(readable_objects, inventory, judge), rules, is_whole_cluster=True)
    judge.add(rules.skipped(each for each in network.namespaces.values() if is_selected(each.name)))

    if rules.policies or rules.admin:
        dependencies = declared_map(cluster.snapshot, namespaces)
        judge.add(judge_calls(network, dependencies, is_selected))
        if dependencies.gaps:
            judge.skipped("addresses in the settings of workloads", dependencies.gap_text)
    elif not judge.findings:
        judge.passed(ObjectRef.for_name("declared connections"), "no policy restricts them")
