"""Checks that lose and drain nodes on a copy of the cluster, which itself is only read."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.verdicts.judge import Judge, skipped_subjects
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif import findings, node_causes, scenarios, service_endpoints, unjudged_pods
from pytest_k8sha.whatif.unread_resources import (
    BUDGETS,
    NEW_PODS,
    dependent_workloads,
    withhold_passes,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.whatif.outcomes import Scenario
    from pytest_k8sha.whatif.selection import WhatIf
    from pytest_k8sha.whatif.sweep import Sweep

_COLOCATED = "replicas-colocated"
_UNREAD_ENDPOINTS = "it has no selector, and its EndpointSlices could not be read; `k8sha rbac` prints a role that may"
_OF_LOSSES = (
    Cause("too-few-nodes", code="too-few-nodes"),
    Cause("control-plane-lost", code="control-plane"),
)
_STOPS = ("budget-not-counted", "replacement-not-ready", "unhealthy-pods", "autoscaler-blocked")
_OF_DRAINS = (
    Cause("overlapping-budgets", code="overlapping-budgets"),
    Cause("blocks-drain", code="eviction-blocked"),
    *(Cause("drain-stops", code=code) for code in _STOPS),
)


class Sweeps:
    """Lets the checks of one cluster share a snapshot and a copy, in a run whose tests may change the cluster."""

    def __init__(self) -> None:
        self._sweeps: dict[str, Sweep] = {}

    def of(self, cluster: Cluster) -> Sweep:
        """Returns the cluster's sweep, which rehearses scenarios on a copy. The first call reads the cluster."""
        from pytest_k8sha.clusters.providers.twin import reader
        from pytest_k8sha.whatif.sweep import Sweep

        if cluster.journal is None:
            raise NotEvaluated("a copy can only be created in a run that has a journal")
        if cluster.name not in self._sweeps:
            self._sweeps[cluster.name] = Sweep(
                reader.read(cluster.snapshot, cluster.name, for_rehearsal=True), cluster.journal
            )
        return self._sweeps[cluster.name]

    def close(self) -> None:
        while self._sweeps:
            _, sweep = self._sweeps.popitem()
            sweep.close()


@check(
    "AVL-WIF-001",
    "Workloads recover from the loss of any zone",
    severity="high",
    impact="observe",
    why="Volumes, node selectors and the free capacity of the other zones decide whether lost pods come back.",
    remedy="Each finding names what keeps the pods from being evicted or replaced.",
    controls=REDUNDANCY,
    causes=[
        Cause("lost-with-zone", "loss", "{object} will not recover from the loss of a zone"),
        Cause("replicas-in-one-zone", code=_COLOCATED),
        *_OF_LOSSES,
    ],
    on_copy="rehearsal",
    tags=["zone-rehearsal"],
)
def judge_zones(judge: Judge, sweep: Sweep, namespaces: Sequence[str]) -> None:
    """Loses each zone of a copy in turn, and lets the scheduler place the replacements.

    The real API server admits each replacement, the real scheduler places it by its requests, and
    the real eviction API decides on each pod that a budget selects. k8sha stands in for workload
    controllers, kubelets and quota accounting, so that it can reset the copy between scenarios. The
    scheduler and the API server have their default settings, because those of the cluster cannot be
    read.

    Lost nodes stay in the cluster as unreachable, so topology spread constraints still count them.
    For advice such as "2 more nodes would be enough", k8sha adds nodes of the largest suitable type
    until the scheduler has placed the pods. Fewer may do.

    A replacement is the running pod with the fields of the template that would recreate it. The
    result is inconclusive if no ready pod has a container as the template declares it, or if the
    replacement lacks a sidecar, or a label by which a NetworkPolicy selects the running pod.

    Webhooks are not called. If a mutating one matches, the replacement keeps its injected sidecars,
    and the report names the webhooks that are assumed to admit it again. A webhook with
    `failurePolicy: Fail` that has lost all its pods blocks replacements.

    Each Service must keep or regain half of its ready endpoints. It has a finding of its own if it
    selects only some pods of a workload, a label or port that a replacement lacks, or pods of a
    DaemonSet, or if it has no selector. It fails if nothing can make a replacement an endpoint, and
    is inconclusive if an operator or the application has to. Ports for metrics are left out, and so
    are Services of which each member has its own, such as `broker-0` and `broker-1`. A Service also
    fails if its `externalName`, or each of its `externalIPs`, is an address of a lost node, and it
    has no load balancer with another address.

    If pods compete for too little room, the scheduler's order decides which stay Pending. Unless
    they fit in any order, each competing workload is judged as if its own pods stayed Pending, and
    all are one problem, `too-few-nodes`. On a nearly full cluster, another order can also leave a
    pod Pending that the copy placed.

    The result is inconclusive if one of these conditions decides it:

    - A node autoscaler adds nodes. It does not run on the copy, and the cloud may have no capacity.
    - GKE shrinks a balloon pod, which reserves the part of a resizable node that the machine does
      not currently have.
    - The lost node is deleted or tainted out-of-service. Until then, Kubernetes does not replace
      the pods of a StatefulSet, does not move a ReadWriteOnce volume, and evicts nothing from a
      small zone that has lost most of its nodes. The old pods also still count for a quota on
      `count/pods`, and for a workload's required affinity or anti-affinity to its own pods.
      Other full quotas only delay the replacements until the next recount, by default every 5 minutes.
    - An operator, another scheduler, a device or volume driver, or the controller of a readiness
      gate or scheduling gate acts. None runs on the copy.
    - The workload needs no quorum: a StatefulSet or an operator keeps half of its ready pods, but
      no majority of its members.
    - The scheduler preempts the same pods as on the copy. Among pods of equal priority, it can
      choose others.
    - An upgrade adds a surge node. Managed upgrades usually do, and kubeadm does not.

    The check cannot pass if the login may not read a built-in kind that decides the outcome, such
    as ResourceQuotas. Unreadable volumes or ConfigMaps affect only the workloads that use them, and
    unreadable budgets only drains and preemption. Unreadable Secrets and custom resources are only
    listed as skipped.

    Pods that are not judged:

    - Ready pods of DaemonSets and static pods take up room, and never move.
    - Pods that are missing or not ready before any fault.
    - The pods of running Jobs. The result says if one eviction fails the Job for good: no retry of
      `backoffLimit` is left, or `podFailurePolicy` does not allow one.
    - Other pods that run to completion, and pods with a negative priority. Any other pod without a
      controller fails.
    - The catalog pods of the Operator Lifecycle Manager.
    - Pods on Fargate, and Longhorn's instance managers, so its drain policy is not evaluated.
    - GKE's balloon pods, and other pods with the annotation
      `cluster-autoscaler.kubernetes.io/daemonset-pod`, unless a built-in controller owns them.

    The control plane is lost when etcd loses its majority, or the last API server, controller
    manager or scheduler is lost. No pod is replaced then. If etcd runs as a system service on nodes
    of the cluster, label each of them `node-role.kubernetes.io/etcd=true`.

    Members of the control plane that are not ready before the loss count as lost. A control plane
    node without a zone label is lost with no zone, and is listed as skipped. The members are found
    as follows:

    - On kubeadm, RKE2, OpenShift and kOps, by their static pods.
    - On k3s and RKE, by the roles of the nodes. etcd and the API servers can be on separate nodes.
    - On Talos, by its static pods, with an etcd member on each control plane node.
    - With etcd outside the cluster or as a system service, k3s with an SQL database, k0s
      controllers that are nodes, and MicroK8s, by the roles of the nodes. etcd is then unknown, so
      the loss of a control plane node is inconclusive.
    - On EKS, GKE, AKS, hosted control planes and k0s controllers that are not nodes, the control
      plane is assumed to stay up, and is listed as skipped.

    An inconclusive finding has the code `waits-for-lost-node` if the removal of the lost node is
    the only condition, and `no-majority` if a quorum is in doubt. For pods that stay Pending, it
    has the code of the cause. A replacement that differs from the running pods has
    `template-differs`, and other conditions of a recovery have `conditional-recovery`.

    If a workload stays down, the answer names the workloads and routes that depend on it. That
    changes no verdict.
    """
    zones = scenarios.zones(sweep.source.snapshot)
    if sweep.source.only_zone:
        judge.measure("zones", 1, "zone")
    if len(zones) < 2:
        raise NotEvaluated(f"needs nodes in at least 2 zones, and this cluster has {len(zones)}")

    _rehearse_and_judge(judge, sweep, zones, namespaces)
    zoned_nodes = {node for zone in zones for node in zone.nodes}
    for node in sorted(sweep.source.control_plane.nodes.difference(zoned_nodes)):
        reason = "it runs the control plane but has no zone label, so it is assumed to stay up"
        judge.skipped(ObjectRef("Node", node), reason)


@check(
    "AVL-WIF-002",
    "Workloads recover from the loss of any node",
    severity="high",
    impact="observe",
    why="A pod that fits on no other node runs without a symptom until its node fails.",
    remedy="Each finding names what keeps the pods from being evicted or replaced.",
    controls=REDUNDANCY,
    causes=[Cause("lost-with-node"), Cause("replicas-colocated", code=_COLOCATED), *_OF_LOSSES],
    on_copy="rehearsal",
    tags=["node-rehearsal"],
)
def judge_nodes(judge: Judge, sweep: Sweep, namespaces: Sequence[str]) -> None:
    """Loses each node of a copy in turn. Nodes with the same labels, taints, size, pods and
    endpoints share one scenario. Pods, Services and the control plane are judged as in AVL-WIF-001.

    Both checks skip these workloads, and it is then not known whether the cluster survives:

    - A DaemonSet that serves outside clients from only one node or zone.
    - A CronJob, or a workload with a negative priority, that only one node or zone can run or give
      its volumes. Suspended CronJobs and pods that only run `pause` do not count.
    """
    _rehearse_and_judge(judge, sweep, scenarios.nodes(sweep.source.snapshot), namespaces)


@check(
    "AVL-WIF-003",
    "All nodes can be drained one after another, as in an upgrade",
    severity="high",
    impact="observe",
    why="An upgrade replaces every pod. It stops at a budget that allows no eviction, and it takes down a workload "
    "whose new pods cannot run.",
    remedy="Each finding names what keeps the pods from being evicted or replaced.",
    controls=REDUNDANCY,
    causes=[Cause("lost-in-upgrade"), *_OF_DRAINS, Cause("too-few-nodes", code="too-few-nodes")],
    on_copy="rehearsal",
    tags=["drain-rehearsal"],
)
def judge_upgrade(judge: Judge, sweep: Sweep, namespaces: Sequence[str]) -> None:
    """Cordons, drains and uncordons each node of a copy, without a surge node.

    The nodes are drained in the order of their names, as with `kubectl drain --ignore-daemonsets
    --delete-emptydir-data --force`. Without these flags, kubectl refuses a node that has a
    DaemonSet's pod, a pod with an `emptyDir` volume, or a pod without a controller.

    Besides at a budget that allows no eviction, a drain stops in these cases:

    - A budget with `maxUnavailable` or a percentage selects the pod of a Job, even a finished one.
      Kubernetes then cannot count its pods. A real drain deletes finished pods, so it may continue
      if it reaches their nodes first.
    - A workload's pods have `karpenter.sh/do-not-disrupt`, and their NodePool has no
      `terminationGracePeriod`.

    The pods that AVL-WIF-001 does not judge are not judged here either, and neither are these:

    - Pods that delay an autoscaler, but not every drain: those with
      `cluster-autoscaler.kubernetes.io/safe-to-evict=false`, and those with
      `karpenter.sh/do-not-disrupt` that belong to a Job or have a time limit.
    - OpenShift's guard pods. A drain evicts them through their budgets, and they return after the
      uncordon.
    """
    _rehearse_and_judge(judge, sweep, [scenarios.upgrade(sweep.source.snapshot)], namespaces)


@check(
    "AVL-WIF-004",
    "Workloads recover from the loss or drain of the selected nodes",
    severity="high",
    impact="observe",
    why="The remaining nodes must take all pods of a node pool or zone that fails or is retired.",
    remedy="Each finding names what keeps the pods from being evicted or replaced.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "lost-with-selected-nodes",
            "loss",
            "{object} will not recover without the selected nodes",
        ),
        Cause(
            "replicas-on-selected-nodes",
            "loss",
            "The selected nodes run all replicas of {object}",
            code=_COLOCATED,
        ),
        *_OF_DRAINS,
        *_OF_LOSSES,
    ],
    on_copy="rehearsal",
    tags=["selected-rehearsal"],
)
def judge_selected(judge: Judge, sweep: Sweep, whatif: WhatIf, namespaces: Sequence[str]) -> None:
    """Rehearses each `--lose` and `--drain` separately.

    The nodes of `--lose` are judged as in AVL-WIF-001. Those of `--drain` are all cordoned, then
    drained as in AVL-WIF-003, and stay cordoned. A pod with `karpenter.sh/do-not-disrupt` makes
    `--drain` inconclusive instead of failed, because kubectl ignores the annotation.
    """
    require_selection(whatif)
    selected = scenarios.all_selected(sweep.source.snapshot, whatif.lost_nodes, whatif.drain)
    _rehearse_and_judge(judge, sweep, selected, namespaces)


def require_selection(whatif: WhatIf) -> None:
    """Raises `NotEvaluated` if no nodes are selected for a loss or a drain."""
    if not whatif.lost_nodes and not whatif.drain:
        raise MissingPrerequisite(
            ReasonCode.NOT_REQUESTED,
            "no nodes are selected",
            remedy="use `k8sha whatif` with --lose or --drain",
        )


def _rehearse_and_judge(
    judge: Judge, sweep: Sweep, selected: Sequence[Scenario], namespaces: Sequence[str]
) -> None:
    """Runs the scenarios on the copy and reports their outcomes. Lists what they do not cover as skipped."""
    from pytest_k8sha.clusters.providers.twin.gaps import gaps

    source = sweep.source
    earlier_trials = sweep.trials
    nodes = {node for scenario in selected for node in scenario.nodes}
    judge.add(dict.fromkeys(unjudged_pods.skipped(source, nodes, namespaces)))
    if not source.ready:
        raise NotEvaluated(
            f"no workload has a ready pod; {skipped_subjects(judge.findings)}".removesuffix("; ")
        )

    outcomes = list(map(sweep.run, selected))
    findings.report(judge, outcomes, source.ready, namespaces)
    judge.findings[:] = node_causes.add(judge.findings, source, outcomes)

    # No budget delays a loss, but the scheduler considers budgets when it chooses whom to preempt.
    preempts = any(effect.preempted for outcome in outcomes for effect in outcome.effects.values())
    needed = (*NEW_PODS, BUDGETS) if preempts else NEW_PODS
    withhold_passes(judge, source.snapshot, needed, dependent_workloads(source))

    if any(scenario.action == "lose" for scenario in selected):
        for service in service_endpoints.with_unread_endpoints(source):
            if not namespaces or namespace_of(service) in namespaces:
                judge.inconclusive(service, _UNREAD_ENDPOINTS)

    judge.measure("trials", sweep.trials - earlier_trials, f"for {len(selected)} scenarios")
    if not source.control_plane.nodes and any(scenario.action == "lose" for scenario in selected):
        judge.skipped(
            "control plane", "it runs on no node of the cluster, and is assumed to stay up"
        )

    for gap in gaps(source.snapshot):
        judge.skipped("the copy", gap)
