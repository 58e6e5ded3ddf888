"""The read-only checks of Cilium. Most apply the linter's rules to the objects of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.checks.tenancy.controls import NETWORK_SEGMENTATION
from pytest_k8sha.core import clock
from pytest_k8sha.extension import Cause, K8shaError, NotEvaluated, ObjectRef, check
from pytest_k8sha.lint.for_systems.network_addons import (
    ClusterScope,
    container_of,
    is_error_or_unused,
)
from pytest_k8sha.lint.live.verdicts import judge_object
from pytest_k8sha.models.network.address_ranges import cluster_reader
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.cilium import (
    cluster_mesh,
    node_status,
    policy_rules,
    settings,
    workload_rules,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Judge

REQUIRES = ["kind:ciliumnodes.cilium.io"]


@check(
    "AVL-CIL-001",
    "Cilium's agents and operator can start with their current settings",
    severity="high",
    impact="observe",
    why="An agent reads its settings when it starts, so a mistake shows only at the next upgrade or on a new node.",
    remedy="Correct the setting as the finding describes.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[
        Cause(
            "cilium-cannot-start",
            "maintenance",
            "{object} {keeps|keep} Cilium from starting",
            cluster_wide=True,
        )
    ],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the errors of LNT-045, LNT-047 and LNT-053 in `cilium-config`, the agents and
    the operator.
    """
    scope = ClusterScope(cluster, {"DaemonSet", "Deployment"}, settings.CONFIG_MAP)
    config_maps = settings.config_maps(scope)
    require(config_maps, f"ConfigMap {settings.CONFIG_MAP}")
    for config_map in config_maps:
        judge_object(judge, config_map, scope, settings.config_map_mistakes)

    for kind, container, rule in (
        ("DaemonSet", settings.AGENT, workload_rules.agent_mistakes),
        ("Deployment", workload_rules.OPERATOR, workload_rules.operator_mistakes),
    ):
        for workload in scope.objects("apps", kind):
            if container_of(workload, scope, container):
                judge_object(judge, workload, scope, rule)


@check(
    "AVL-CIL-002",
    "Every node of Cilium has a ready agent and addresses, and every pod on it has a ready endpoint",
    severity="high",
    impact="observe",
    why="The pods on such a node keep running, but new ones get no network, or no policy applies to them.",
    remedy="Read the log of the node's agent.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[
        Cause("cilium-node-unhealthy", "broken", "Cilium does not serve every pod on {object}")
    ],
)
def check_nodes(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails for:

    - an agent that is missing or not ready;
    - an Envoy that is not ready, or missing although a policy has HTTP rules;
    - a node for which the operator has no addresses;
    - a pod that Cilium does not manage, or whose endpoint is stuck.

    Pods that are less than two minutes old may still be starting, and are not reported. A node
    without pods is skipped. If no pod has the label `k8s-app=cilium`, the check is inconclusive.
    """
    scope = ClusterScope(
        cluster, {"CiliumEndpoint", "CiliumNode", "Pod", *policy_rules.KINDS}, settings.CONFIG_MAP
    )
    nodes = dict(node_status.node_problems(scope, clock.wall()))
    require(nodes, "CiliumNode")
    pods = scope.objects("", "Pod")
    with_pods = {pod["spec"].get("nodeName") for pod in pods}
    with_agent = {pod["spec"].get("nodeName") for pod in pods if node_status.is_agent(pod)}
    for node, problems in nodes.items():
        ref = ObjectRef("Node", node)
        for problem in problems:
            judge.failed(ref, seen=str(problem), remedy=problem.remedy, code=problem.code)

        if node not in with_pods:
            judge.skipped(ref, "it has no pods; its CiliumNode may be left from a removed node")
        elif not with_agent:
            judge.inconclusive(
                ref, "no agent was found: no pod of the cluster has the label k8s-app=cilium"
            )
        elif node not in with_agent:
            remedy = "check the events, the node selector and the tolerations of Cilium's DaemonSet"
            judge.failed(ref, seen="it has no agent pod", remedy=remedy, code="no-agent")
        elif not problems:
            judge.passed(ref, "its agent, addresses and endpoints show no problem")


@check(
    "TEN-CIL-001",
    "Every policy of Cilium is valid and selects a pod",
    severity="high",
    impact="observe",
    why="The API server accepts policies that the agents ignore, and their pods are then not isolated.",
    remedy="Correct the policy as the finding describes.",
    controls=NETWORK_SEGMENTATION,
    requires=["kind:ciliumnetworkpolicies.cilium.io"],
    causes=[
        Cause(
            "cilium-policy-without-effect",
            "exposed",
            "{object} {is|are} invalid or {matches|match} nothing",
        )
    ],
)
def check_policies(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check applies LNT-051 and LNT-052 to the policies of the cluster.

    It also fails for a policy that Cilium's operator has marked as invalid.
    """
    scope = ClusterScope(cluster, {*policy_rules.KINDS, "Pod"}, settings.CONFIG_MAP)
    policies = policy_rules.policies_in(scope)
    require(policies, " or ".join(policy_rules.KINDS))
    for policy in policies:
        judge_object(judge, policy, scope, policy_rules.policy_mistakes, is_error_or_unused)


@check(
    "FLT-CIL-001",
    "The annotations of every global Service of Cilium have an effect",
    severity="high",
    impact="observe",
    why="Cilium ignores an annotation that it cannot use, and requests then fail with the pods of their own cluster.",
    remedy="Correct the annotation as the finding describes.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[
        Cause("cilium-mesh-not-shared", "loss", "{object} cannot fail over within the Cilium mesh")
    ],
)
def check_global_services(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the errors of LNT-053 in Services."""
    scope = ClusterScope(cluster, {"Service"}, settings.CONFIG_MAP)
    services = [obj for obj in scope.objects("", "Service") if cluster_mesh.is_annotated(obj)]
    require(services, "global Service")
    for service in services:
        judge_object(judge, service, scope, cluster_mesh.service_mistakes)


@check(
    "FLT-CIL-002",
    "The clusters of a Cilium mesh have unique names and IDs, and share their global Services",
    severity="high",
    impact="observe",
    why="Clusters with the same ID do not connect, and a Service that is global in only one cluster cannot fail over.",
    remedy="Give each cluster its own name and ID, and create each global Service in at least two clusters.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    clusters=2,
    causes=[Cause("cilium-mesh-not-shared")],
    reads=["daemonsets.apps", "deployments.apps"],
)
def check_mesh(
    cluster: ConnectedCluster, fleet: Fleet, federation_plan: Plan, judge: Judge
) -> None:
    """The check fails for:

    - connected clusters with the same name or ID;
    - a clustermesh-apiserver without a ready replica;
    - a global Service that no other cluster shares in a global namespace, or whose port names
      differ.

    The check takes a cluster as connected to another if it has the host alias `NAME.mesh.cilium.io`
    for it, as Cilium's chart writes for a peer with an IP address. Otherwise, list them under
    `networks` in the federation plan.
    """
    read_local = cluster_reader(cluster)
    local = cluster_mesh.member_of(read_local)
    if local is None:
        raise NotEvaluated(
            f"there is no cluster-id in {settings.CONFIG_MAP}, so the cluster is in no mesh"
        )

    declared: set[str] = set()
    for network in federation_plan.networks:
        if cluster.name in network.clusters:
            declared.update(network.clusters)

    services = {}
    # A Service that no cluster shares fails only if every peer of this cluster could be read.
    unseen = set(local.peers)
    is_complete = not fleet.broken
    for name in sorted(fleet.keys() - {cluster.name}):
        about = ObjectRef.for_name(name, "Cluster")
        try:
            read = cluster_reader(fleet[name])
            other = cluster_mesh.member_of(read)
            if other is None:
                continue

            # Each direction has its own configuration.
            is_peer = name in declared or other.name in local.peers
            if is_peer or local.name in other.peers:
                judge.add([cluster_mesh.compare_identities(local, other, name)])

            if is_peer:
                hidden = cluster_mesh.local_namespaces(read)
                unseen.discard(other.name)
                services[name] = [
                    obj for obj in read("", "Service") if obj["metadata"]["namespace"] not in hidden
                ]
            else:
                reason = "not known as a peer; if it is one, list both under `networks` in the federation plan"
                judge.skipped(f"cluster {name}", reason, about=about)
        except K8shaError as error:
            judge.inconclusive(f"cluster {name}", f"could not be read: {error}", about=about)
            is_complete = False

    if not (services or judge.findings):
        raise NotEvaluated("no other cluster of the run has a cluster-id")

    judge.add(cluster_mesh.api_servers(read_local))
    if not services:
        return

    complete = is_complete and not unseen
    for service in cluster.resource("v1", "Service").list():
        if cluster_mesh.is_global(service):
            judge.add([cluster_mesh.compare_service(service, services, complete=complete)])


CHECKS = [check_settings, check_nodes, check_policies, check_global_services, check_mesh]
