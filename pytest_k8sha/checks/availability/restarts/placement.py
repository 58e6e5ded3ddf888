"""Whether a node matches the next pod of a workload, and has room for it.

These rules take the nodes as they are now, and apply the filters of `scheduler` that do not depend on other pods. Pod
affinity, topology spread and host ports are not evaluated: `k8sha whatif` asks the real scheduler. The exception
is the anti-affinity of running pods against the pod of a Job, which has no place of its own to return to.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability.restarts.anti_affinity import AntiAffinity
from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.kubernetes import node_affinity, pod_resources, taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.default_classes import runtime_class_conflicts
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.models.nodes.new_nodes import NewNodes
from pytest_k8sha.models.restarts import kubelet
from pytest_k8sha.models.scheduler.resources import NodeResources, Room
from pytest_k8sha.models.scheduler.spread_terms import required_affinity, required_terms
from pytest_k8sha.models.scheduler.topology import REHEARSE, Topology
from pytest_k8sha.models.scheduler.volumes import affinity_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.restarts.next_pods import NextPod
    from pytest_k8sha.models.scheduler.node_filters import NodeNames
    from pytest_k8sha.models.workloads.model import Inventory

DEFAULT_SCHEDULERS = {None, "default-scheduler", "gke.io/optimize-utilization-scheduler"}

_CONSTRAINED = f"its scheduling constraints may exclude the nodes that have room; {REHEARSE}"


class _Replica(NamedTuple):
    """A pod that has to be scheduled again."""

    spec: Object
    volumes: list[Object]
    """The node affinity of each of its volumes."""
    current_nodes: set[str]


class _Mismatch(NamedTuple):
    code: str
    reason: str
    remedy: str


class Placement:
    """Judges whether the next pods of the workloads get a node."""

    def __init__(self, inventory: Inventory, lookup: Lookup) -> None:
        self._lookup = lookup
        self._new_nodes = NewNodes(inventory)
        self._topology = Topology(inventory)
        self._anti_affinity = AntiAffinity(inventory)
        self._filters = inventory.node_filters
        self._resources = NodeResources(inventory, lookup)

    def matching(self, pod: NextPod) -> Iterator[Finding]:
        """Checks node selectors, required node affinity, taints, the node affinity of volumes, and the kubelet."""
        conflicts = runtime_class_conflicts(pod.runtime_class or {}, pod.template["spec"])
        if conflicts and pod.has_exact_template:
            runtime_class = f"RuntimeClass {pod.spec['runtimeClassName']}"
            reason = f"it and {runtime_class} select different values of {', '.join(conflicts)}"
            remedy = f"make the nodeSelector of the pod template agree with {runtime_class}"
            yield pod.failed("node-labels", f"a new pod is rejected: {reason}", "", remedy)
            return

        if not _has_default_scheduler(pod):
            yield pod.skipped(f"scheduler {pod.spec['schedulerName']} places its pods")
            return

        for replica in self._replicas(pod):
            candidates = self._candidates(pod, replica)
            if not candidates:
                yield self._judge_no_candidate(pod, replica)
                return

            repelled = self._repelled(pod, replica, candidates)
            if repelled is not None:
                yield repelled
                return

            rejections = self._kubelet_rejections(pod, candidates)
            if rejections:
                yield from rejections
                return

        yield pod.passed("a node matches its pods")

    def room(self, pod: NextPod) -> Iterator[Finding]:
        """Checks that each replica fits on another matching node. Only a replica that does not even fit alone fails."""
        if not pod.workload.scalable or not _has_default_scheduler(pod):
            yield pod.skipped("the default scheduler does not move its pods")
            return

        priority = self._resources.preemption_priority(pod.spec)
        # If the usage of the nodes cannot be read, that is the result, even for a pod that cannot move.
        self._resources.free(priority)

        result = pod.skipped("no other node matches it")
        first_doubt = None
        for replica in self._replicas(pod):
            candidates = self._candidates(pod, replica)
            if _is_scheduled_job(pod):
                obstacles = self._anti_affinity.obstacles(pod, candidates, priority)
                candidates = candidates.difference(obstacles) if obstacles else candidates
            if not _has_other_node(candidates, replica):
                continue

            requests = self._resources.requests(replica.spec, pod.namespace)
            room = self._resources.room(candidates, priority, requests)
            if not _has_other_node(room.nodes, replica):
                scarce = self._resources.scarce(candidates, priority, requests)
                yield self._judge_no_room(pod, replica, candidates, scarce)
                return

            result = pod.passed("another node has room for a replica")
            if first_doubt is None:
                doubt = self._doubt(pod, candidates, room)
                if doubt is not None:
                    first_doubt = self._unless_autoscaled(pod, replica, doubt)

        yield result if first_doubt is None else first_doubt

    def extra_pod(self, pod: NextPod, *, is_needed: bool) -> Finding | None:
        """Returns why an update may lack room for a new pod; None if it has room.

        Unless an extra pod ``is_needed``, an old one stops first.
        """
        priority = self._resources.preemption_priority(pod.spec)
        if not _has_default_scheduler(pod):
            return None

        for replica in self._replicas(pod):
            candidates = self._candidates(pod, replica)
            requests = self._resources.requests(replica.spec, pod.namespace)
            fitting = self._resources.room(candidates, priority, requests).nodes
            if candidates and not fitting:
                return self._judge_no_extra_room(pod, replica, candidates, is_needed=is_needed)
            if fitting != candidates and required_terms(pod.workload):
                return pod.skipped(_CONSTRAINED)
        return None

    def _replicas(self, pod: NextPod) -> Iterator[_Replica]:
        """Yields each pod that can have its own spec or volumes, or else one that stands for all pods."""
        if not pod.distinct_pods:
            nodes = {running["spec"].get("nodeName", "") for running in pod.pods}
            yield _Replica(pod.spec, self._affinities(pod, claim_names(pod.spec)), nodes)

        for running in pod.distinct_pods:
            spec = pod.spec_of(running)
            volumes = self._affinities(pod, pod.claims_of(running))
            yield _Replica(spec, volumes, {running["spec"].get("nodeName", "")})

    def _affinities(self, pod: NextPod, claims: list[str]) -> list[Object]:
        affinities = []
        for claim in claims:
            volume = self._lookup.volume_of(claim, pod.namespace)
            affinity = affinity_of(volume, self._filters.nodes.values())
            if affinity:
                affinities.append(affinity)
        return affinities

    def _candidates(self, pod: NextPod, replica: _Replica) -> NodeNames:
        if replica.spec.get("nodeName"):
            return self._filters.pinned(replica.spec)

        # The pods of a DaemonSet also run on cordoned nodes.
        return self._filters.feasible(
            replica.spec, replica.volumes, only_schedulable=pod.workload.scalable
        )

    def _repelled(self, pod: NextPod, replica: _Replica, candidates: NodeNames) -> Finding | None:
        """Returns a finding if the anti-affinity of running pods keeps the pod of a Job off all its nodes."""
        failure = self._anti_affinity.failure(pod, candidates) if _is_scheduled_job(pod) else None
        if failure is None:
            return None

        priority = self._resources.preemption_priority(pod.spec)
        if len(self._anti_affinity.obstacles(pod, candidates, priority)) < len(candidates):
            return pod.skipped(f"it has to preempt pods whose anti-affinity selects it; {REHEARSE}")
        return self._unless_autoscaled(pod, replica, failure)

    def _kubelet_rejections(self, pod: NextPod, candidates: NodeNames) -> list[Finding]:
        nodes = (self._filters.nodes[name] for name in candidates)
        findings = []
        for finding in kubelet.rejections(pod.workload, pod.pod, nodes):
            # A ready pod shows that the kubelet of at least one node accepts it.
            if finding.is_inconclusive and pod.sample and is_ready(pod.sample):
                findings.append(Finding.skipped(pod.workload, finding.seen, code=finding.code))
            else:
                findings.append(finding)
        return findings

    def _judge_no_candidate(self, pod: NextPod, replica: _Replica) -> Finding:
        code, reason, remedy = self._mismatch(replica)
        failure = pod.failed(code, f"a new pod cannot be scheduled: {reason}", remedy)

        has_pending_pod = any(not running["spec"].get("nodeName") for running in pod.pods)
        if pod.workload.group == "batch" and has_pending_pod:  # AVL-RUN-001 reports other kinds
            failure = replace(failure, location=Location("status.active"))

        return self._unless_autoscaled(pod, replica, failure)

    def _mismatch(self, replica: _Replica) -> _Mismatch:
        """Applies the filters one after the other, and describes the first one that leaves no node."""
        spec = replica.spec
        if spec.get("nodeName"):
            reason = f"node {spec['nodeName']} is missing or does not match"
            remedy = "remove nodeName from the pod template, after copying any data that it keeps on that node"
            return _Mismatch("node-name", reason, remedy)

        names = self._filters.selected(spec)
        if not names:
            selector = " and ".join(node_affinity.describe(spec).values()) or "it"
            remedy = "add or label such a node, or correct the selector"
            return _Mismatch("node-labels", f"no node matches {selector}", remedy)

        mounting = [self._filters.selected(volume) for volume in replica.volumes]
        names = names.intersection(*mounting)
        if not names:
            return _volume_mismatch(replica.volumes, mounting)

        names &= self._filters.schedulable
        if not names:
            reason = "all matching nodes are cordoned or not ready"
            return _Mismatch("nodes-unavailable", reason, "restore or add such a node")

        keys: set[str] = set()
        for name in names:
            blocking = taints.untolerated(self._filters.nodes[name], spec.get("tolerations") or ())
            keys.update(taint["key"] for taint in blocking)

        reason = (
            f"all matching nodes have a taint that it does not tolerate ({', '.join(sorted(keys))})"
        )
        remedy = "add a matching node without the taint, or a toleration if it may run there"
        return _Mismatch("node-taints", reason, remedy)

    def _judge_no_room(
        self, pod: NextPod, replica: _Replica, candidates: NodeNames, scarce: set[str]
    ) -> Finding:
        needs = _describe_needs(replica.spec, scarce)
        observation = f"a replica needs {needs}, which no other matching node has free"
        if scarce <= {"cpu", "memory"}:
            resizing = self._new_nodes.resizing(candidates)
            if resizing:
                return pod.skipped(f"{observation}; {resizing}")

        alternative = "lower requests that exceed the real usage"
        failure = pod.failed("no-room", observation, "add a node", alternative)
        return self._unless_autoscaled(pod, replica, failure)

    def _judge_no_extra_room(
        self, pod: NextPod, replica: _Replica, candidates: NodeNames, *, is_needed: bool
    ) -> Finding:
        text = "no matching node has room for an extra pod"
        resizing = self._new_nodes.resizing(candidates)
        if resizing:
            return pod.skipped(f"{text}; {resizing}")
        if not is_needed:
            return pod.skipped(f"{text}, so other pods may take the place of one that stops")

        remedy = "add a node, or let an old pod stop first (maxUnavailable: 1)"
        doubt = pod.unknown(f"{text}, which an update needs; {remedy}")
        return self._unless_autoscaled(pod, replica, doubt)

    def _doubt(self, pod: NextPod, candidates: NodeNames, room: Room) -> Finding | None:
        """Returns why the room that another node has now may not be there for the replica."""

        def competition(place: str) -> str:
            return (
                f"a replica fits on another node, but the pods of {place} {room.crowded[place]} "
                f"may not all fit elsewhere; {REHEARSE}"
            )

        if "node" in room.crowded:
            return pod.unknown(competition("node"))

        # No running pod shows that the rules of a CronJob can be met.
        has_rules = any(required_affinity(pod.spec, k) for k in ("podAffinity", "podAntiAffinity"))
        if pod.workload.kind == "CronJob" and has_rules:
            return pod.skipped(_CONSTRAINED)

        workload = pod.workload
        has_full_nodes = room.nodes != candidates
        if has_full_nodes and (required_terms(workload) or self._topology.dependence(workload)):
            return pod.skipped(_CONSTRAINED)

        if "zone" in room.crowded:
            return pod.skipped(competition("zone"))
        return None

    def _unless_autoscaled(self, pod: NextPod, replica: _Replica, failure: Finding) -> Finding:
        """Returns the failure, or a weaker finding if a node autoscaler may add a node for the replica."""
        if not pod.workload.scalable:
            return failure

        offer = self._new_nodes.offer(replica.spec, replica.volumes)
        if not offer:
            return failure

        # The pod exists, and has not got such a node.
        if failure.code == "volume-affinity" and pod.pods:
            return pod.unknown(f"{failure.seen}; {offer}")
        return pod.skipped(f"{failure.seen}; {offer}")


def _has_default_scheduler(pod: NextPod) -> bool:
    return pod.spec.get("schedulerName") in DEFAULT_SCHEDULERS


def _is_scheduled_job(pod: NextPod) -> bool:
    """Whether the pod belongs to a Job or CronJob, and does not bypass the scheduler."""
    return pod.workload.group == "batch" and not pod.spec.get("nodeName")


def _has_other_node(nodes: NodeNames | set[str], replica: _Replica) -> bool:
    """Whether one of the nodes remains when the replica loses its own."""
    return len(nodes) > 1 or not nodes <= replica.current_nodes


def _volume_mismatch(volumes: list[Object], mounting: list[NodeNames]) -> _Mismatch:
    """``mounting`` has the nodes that can mount each volume."""
    selectors: list[str] = []
    for volume in volumes:
        selectors.extend(node_affinity.describe(volume).values())
    reason = f"no matching node reaches its volumes ({' and '.join(selectors)})"

    # Each volume has a node, but no node can mount them all.
    if all(mounting) and not frozenset.intersection(*mounting):
        remedy = (
            "copy the data to new claims in one zone, using volumeBindingMode: WaitForFirstConsumer"
        )
    else:
        remedy = (
            "add a node in the zone of the volume, or bring back the node of a local volume; otherwise restore the "
            "data to a new claim. Do not put the label on another node: that does not move the data"
        )
    return _Mismatch("volume-affinity", reason, remedy)


def _describe_needs(spec: Object, resources: set[str]) -> str:
    """Returns a text such as ``2 cpu and a pod slot``."""
    requests = pod_resources.requests(spec)
    needs = []
    for resource in sorted(resources):
        if resource in requests:
            needs.append(f"{pod_resources.show(resource, requests[resource])} {resource}")
        else:
            needs.append(resource.replace("pods", "a pod slot"))
    return " and ".join(needs)
