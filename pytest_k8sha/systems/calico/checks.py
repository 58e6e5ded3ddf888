"""The read-only checks of Calico. Most apply the linter's rules to the objects of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.checks.tenancy.controls import NETWORK_SEGMENTATION
from pytest_k8sha.core.kubernetes.conditions import is_condition_true, is_ready
from pytest_k8sha.extension import (
    Cause,
    Finding,
    ObjectRef,
    check,
    condition,
    is_being_deleted,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_addons import (
    ClusterScope,
    container_of,
    is_error_or_unused,
)
from pytest_k8sha.lint.live.verdicts import judge_object
from pytest_k8sha.models.workloads.model import require
from pytest_k8sha.systems.calico import manifest_rules, policy_rules, pool_rules
from pytest_k8sha.systems.calico.lint_rules import SETTINGS
from pytest_k8sha.systems.calico.objects import OPERATOR_GROUP, of_kind

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

REQUIRES = ["kind:ippools.crd.projectcalico.org"]


@check(
    "AVL-CAL-001",
    "Calico's IP pools, BGP peers and Typha are configured so that pods get addresses and routes",
    severity="high",
    impact="observe",
    why="The API server accepts pools and peers that Calico cannot use, and a relabelled node loses its peers.",
    remedy="Correct the object as the finding describes.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[
        Cause(
            "calico-misconfigured",
            "broken",
            "{object} {keeps|keep} Calico from assigning addresses or distributing routes",
            cluster_wide=True,
        )
    ],
    reads=["deployments.apps"],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails for:

    - the errors of LNT-045 to LNT-050;
    - a BGPPeer that selects no node, or only one route reflector.
    """
    kinds = {*SETTINGS, "Installation", "Deployment", "Node", "Service"}
    scope = ClusterScope(cluster, kinds, manifest_rules.CONFIG_MAP)
    subjects = [(obj, rule) for kind, rule in SETTINGS.items() for obj in of_kind(scope, kind)]
    subjects += [
        (obj, pool_rules.installation_mistakes)
        for obj in scope.objects(OPERATOR_GROUP, "Installation")
    ]
    require(subjects, f"{', '.join(SETTINGS)} or Installation")
    for obj, rule in subjects:
        judge_object(judge, obj, scope, rule)

    for config_map in scope.objects("", "ConfigMap"):
        judge_object(judge, config_map, scope, manifest_rules.config_map_mistakes)

    for deployment in scope.objects("apps", "Deployment"):
        if container_of(deployment, scope, manifest_rules.TYPHA):
            judge_object(judge, deployment, scope, manifest_rules.typha_mistakes)


def agent_status(pod: Object) -> Finding:
    """Judges a node by whether its calico-node pod is ready."""
    name = f"pod {pod['metadata']['namespace']}/{name_of(pod)}"
    ready = is_ready(pod)
    observation = f"its agent, {name}, is {'ready' if ready else 'not ready'}"
    remedy = (
        f"read the events of {name}: its readiness probe names the BGP peers that it does not reach"
    )
    node = ObjectRef("Node", pod["spec"]["nodeName"])
    return Finding.that(ready, node, observation, remedy=remedy, code="agent-not-ready")


def operator_status(status: Object) -> Finding:
    """Judges a TigeraStatus, in which the operator reports the state of one component."""
    degraded = condition(status, "Degraded")
    available = condition(status, "Available")
    if degraded.get("status") == "True":
        return Finding.failed(
            status, f"it is degraded: {redact_text(degraded.get('message', ''))}", code="degraded"
        )
    if not available:
        return Finding.inconclusive(status, "the operator has not reported its status")
    if available.get("status") != "True" and is_condition_true(status, "Progressing"):
        return Finding.skipped(status, "the operator is rolling it out")

    is_available = available.get("status") == "True"
    return Finding.that(
        is_available, status, f"it is {'' if is_available else 'not '}available", code="unavailable"
    )


def bgp_status(status: Object) -> Finding:
    """Judges a CalicoNodeStatus: every BGP session of its node must be established."""
    bgp = value_at(status, "status.bgp")
    if "BGP" not in (value_at(status, "spec.classes") or ()):
        return Finding.skipped(status, "it does not ask for the class BGP")
    if not bgp:
        return Finding.inconclusive(status, "the agent has not reported its sessions")

    peers = [*(bgp.get("peersV4") or ()), *(bgp.get("peersV6") or ())]
    down = [
        f"{peer.get('peerIP')} ({peer.get('state')})"
        for peer in peers
        if peer.get("state") != "Established"
    ]
    observation = f"{len(peers) - len(down)} of {len(peers)} BGP sessions are established"
    observation += f"; not with {', '.join(down[:3])}" if down else ""
    remedy = "check the AS numbers of both ends, and that port 179 is open between them"
    return Finding.that(not down, status, observation, remedy=remedy, code="bgp-session-down")


@check(
    "AVL-CAL-002",
    "Calico's agents are ready, its operator is not degraded, and its BGP sessions are established",
    severity="high",
    impact="observe",
    why="The pods on a node keep running without the agent, but its routes and policies are no longer updated.",
    remedy="Read the log of the component that the finding names.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[Cause("calico-unhealthy", "broken", "Calico reports a problem for {object}")],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails for:

    - an agent that is not ready;
    - a TigeraStatus that is degraded or not available;
    - a BGP session that a CalicoNodeStatus shows as down.

    A component that is not available while the operator is rolling it out is skipped.
    """
    scope = ClusterScope(cluster, {"CalicoNodeStatus", "TigeraStatus"})
    results = []
    for pod in cluster.resource("v1", "Pod").list(labels="k8s-app in (calico-node,canal)"):
        if pod["spec"].get("nodeName") and not is_being_deleted(pod):
            results.append(agent_status(pod))

    results += map(operator_status, scope.objects(OPERATOR_GROUP, "TigeraStatus"))
    results += map(bgp_status, of_kind(scope, "CalicoNodeStatus"))
    require(results, "pod of calico-node, TigeraStatus or CalicoNodeStatus")
    judge.add(results)


@check(
    "TEN-CAL-001",
    "Every policy of Calico is valid and selects a pod",
    severity="high",
    impact="observe",
    why="The CRDs accept policies that the agents ignore, and their pods are then not isolated.",
    remedy="Correct the policy as the finding describes.",
    controls=NETWORK_SEGMENTATION,
    requires=["kind:networkpolicies.crd.projectcalico.org"],
    causes=[
        Cause(
            "calico-policy-without-effect",
            "exposed",
            "{object} {is|are} invalid or {matches|match} nothing",
        )
    ],
)
def check_policies(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check applies LNT-051 and LNT-052 to the policies of the cluster."""
    scope = ClusterScope(cluster, {*policy_rules.KINDS, "Pod"})
    policies = [
        policy
        for kind in policy_rules.KINDS
        for policy in scope.objects("crd.projectcalico.org", kind)
    ]
    require(policies, "NetworkPolicy or GlobalNetworkPolicy of Calico")
    for policy in policies:
        judge_object(judge, policy, scope, policy_rules.policy_mistakes, is_error_or_unused)


CHECKS = [check_settings, check_status, check_policies]
