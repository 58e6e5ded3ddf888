"""Whether a node matches the next pod of a workload, and has room for it.

Pod affinity, topology spread and host ports are not evaluated: `k8sha whatif` asks the real scheduler.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.rules.workloads import node_affinity, pod_resources
from pytest_k8sha.rules.workloads.new_nodes import NewNodes
from pytest_k8sha.rules.workloads.objects import is_ready, is_terminated, labels_of, value_at
from pytest_k8sha.rules.workloads.restarts import kubelet
from pytest_k8sha.rules.workloads.restarts.next_pods import NextPod, claim_names
from pytest_k8sha.rules.workloads.taints import admits

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory, Object
    from pytest_k8sha.rules.workloads.restarts.lookup import Lookup

DEFAULT_SCHEDULERS = {None, "default-scheduler", "gke.io/optimize-utilization-scheduler"}


class Placement:
    """The nodes of a cluster and their free resources. Pods with equal constraints share one search."""

    def __init__(self, inventory: Inventory, lookup: Lookup) -> None:
        self._inventory, self._lookup = inventory, lookup
        self._new_nodes = NewNodes(inventory)
        self._nodes = {node["metadata"]["name"]: node for node in (*inventory.nodes, *inventory.resting)}
        self._schedulable = {node["metadata"]["name"] for node in inventory.nodes}
        self._by_label: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        for name, node in self._nodes.items():
            for label in (*labels_of(node).items(), (node_affinity.NODE_NAME, name)):
                self._by_label[label].add(name)
        self._searches: dict[str, set[str]] = {}
        self._free_by_priority: dict[float, dict[str, Counter[str]]] = {}

    def matching(self, pod: NextPod) -> Iterator[Finding]:
        """Check node selectors, required node affinity, taints, the node affinity of volumes, and the kubelet."""
        if pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS:
            yield pod.skipped(f"scheduler {pod.spec['schedulerName']} places its pods")
            return
        for spec, volumes, _ in self._replicas(pod):
            if not (candidates := self._candidates(pod, spec, volumes)):
                code, reason, remedy = self._mismatch(spec, volumes)
                failure = pod.failed(code, f"a new pod cannot be scheduled: {reason}", remedy)
                yield self._unless_autoscaled(pod, spec, volumes, failure)
                return
            if rejections := [*kubelet.rejections(pod.workload, pod.pod, map(self._nodes.__getitem__, candidates))]:
                runs = pod.sample and is_ready(pod.sample)  # the kubelet of one node accepts it
                for r in rejections:
                    yield Finding.skipped(pod.workload, r.seen, code=r.code) if runs and r.is_inconclusive else r
                return
        yield pod.passed("a node matches its pods")

    def room(self, pod: NextPod) -> Iterator[Finding]:
        """Check that each replica, taken alone, fits on a matching node other than its current one."""
        if not pod.workload.scalable or pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS:
            yield pod.skipped("the default scheduler does not move its pods")
            return
        free, movable = self._free(self._priority(pod)), False
        for spec, volumes, current in self._replicas(pod):
            candidates = self._candidates(pod, spec, volumes)
            if not candidates or (len(candidates) == 1 and candidates <= current):
                continue
            movable, needed = True, _needs(spec)
            fitting = set(islice((n for n in candidates if all(free[n][r] >= v for r, v in needed.items())), 2))
            if len(fitting) < 2 and fitting <= current:
                scarce = {r for r, value in needed.items() if any(free[n][r] < value for n in candidates)}
                requests = pod_resources.requests(spec)
                amounts = (
                    f"{pod_resources.show(r, requests[r])} {r}" if r in requests else "a pod slot"
                    for r in sorted(scarce)
                )
                observation = f"a replica needs {' and '.join(amounts)}, which no other matching node has free"
                failure = pod.failed("no-room", observation, "add a node", "lower requests that exceed the real usage")
                if scarce <= {"cpu", "memory"} and (resizing := self._new_nodes.resizing(candidates)):
                    yield pod.skipped(f"{observation}; {resizing}")
                else:
                    yield self._unless_autoscaled(pod, spec, volumes, failure)
                return
        yield pod.passed("another node has room for a replica") if movable else pod.skipped("no other node matches it")

    def _replicas(self, pod: NextPod) -> Iterator[tuple[Object, list[Object], set[str]]]:
        """Yield each distinct spec, the node constraints of its volumes, and the nodes that run it now."""
        for replica in pod.distinct_pods:
            spec = {**replica["spec"], "nodeName": ""} if pod.workload.derived else pod.spec
            yield spec, self._volumes(pod, pod.claims_of(replica)), {replica["spec"].get("nodeName", "")}
        if not pod.distinct_pods:
            yield pod.spec, self._volumes(pod, claim_names(pod.spec)), {p["spec"].get("nodeName", "") for p in pod.pods}

    def _volumes(self, pod: NextPod, claims: list[str]) -> list[Object]:
        selectors = (value_at(self._lookup.volume_of(c, pod.namespace), "spec.nodeAffinity.required") for c in claims)
        return [node_affinity.requiring(selector) for selector in selectors if selector]

    def _candidates(self, pod: NextPod, spec: Object, volumes: list[Object]) -> set[str]:
        if spec.get("nodeName"):
            return {spec["nodeName"]} & self._selected(spec)
        tolerations = spec.get("tolerations") or []
        if (key := repr(tolerations)) not in self._searches:
            self._searches[key] = {name for name, node in self._nodes.items() if admits(node, tolerations)}
        sets = [self._searches[key], *map(self._selected, [spec, *volumes])]
        return set.intersection(*sorted([*sets, self._schedulable] if pod.workload.scalable else sets, key=len))

    def _selected(self, spec: Object) -> set[str]:
        key = repr((spec.get("nodeSelector"), value_at(spec, "affinity.nodeAffinity")))
        if key not in self._searches:
            names: set[str] = set()
            for term in node_affinity.terms(spec):
                listed = [
                    {name for value in rule.get("values") or () for name in self._by_label[rule["key"], value]}
                    for rule in term
                    if rule["operator"] == "In"
                ]
                names |= set.intersection(*listed) if listed else set(self._nodes)
            self._searches[key] = {name for name in names if node_affinity.matches(spec, self._nodes[name])}
        return self._searches[key]

    def _mismatch(self, spec: Object, volumes: list[Object]) -> tuple[str, str, str]:
        """The cause code, reason and remedy for a pod without candidates."""
        names = self._selected(spec)
        if spec.get("nodeName"):
            remedy = "remove nodeName from the pod template, after copying any data that it keeps on that node"
            return "node-name", f"node {spec['nodeName']} is missing or does not match", remedy
        if not names:
            selector = " and ".join(node_affinity.describe(spec).values()) or "it"
            return "node-labels", f"no node matches {selector}", "add or label such a node, or correct the selector"
        if not (names := names.intersection(*map(self._selected, volumes))):
            selector = " and ".join(text for volume in volumes for text in node_affinity.describe(volume).values())
            remedy = (
                "add a node in the zone of the volume, or bring back the node of a local volume; otherwise restore the "
                "data to a new claim. Do not put the label on another node: that does not move the data"
            )
            return "volume-affinity", f"no matching node reaches its volumes ({selector})", remedy
        if not (names := names & self._schedulable):
            return "nodes-unavailable", "all matching nodes are cordoned or not ready", "restore or add such a node"
        taints = {
            taint["key"]
            for name in names
            for taint in value_at(self._nodes[name], "spec.taints") or ()
            if not admits({"spec": {"taints": [taint]}}, spec.get("tolerations") or ())
        }
        reason = f"all matching nodes have a taint that it does not tolerate ({', '.join(sorted(taints))})"
        return "node-taints", reason, "add a matching node without the taint, or a toleration if it may run there"

    def _unless_autoscaled(self, pod: NextPod, spec: Object, volumes: list[Object], failure: Finding) -> Finding:
        if not (pod.workload.scalable and (offer := self._new_nodes.offer(spec, volumes))):
            return failure
        is_overdue = failure.code == "volume-affinity" and pod.pods  # the pod exists, and has not got such a node
        return (pod.unknown if is_overdue else pod.skipped)(f"{failure.seen}; {offer}")

    def _priority(self, pod: NextPod) -> float:
        """The priority below which the pod can preempt other pods."""
        settings = pod.spec
        if "priority" not in settings and (name := settings.get("priorityClassName")):
            settings = self._lookup.find("PriorityClass", name) or {}
        preempts = settings.get("preemptionPolicy") != "Never"
        return float(settings.get("priority") or settings.get("value") or 0) if preempts else float("-inf")

    @cached_property
    def _used(self) -> dict[tuple[str, int], Counter[str]]:
        """The requests of the pods in all namespaces, by node and priority."""
        used: defaultdict[tuple[str, int], Counter[str]] = defaultdict(Counter)
        for pod in self._inventory.objects("", "Pod"):
            spec = pod["spec"]
            if spec.get("nodeName") in self._nodes and not (
                is_terminated(pod) or "deletionTimestamp" in pod["metadata"]
            ):
                used[spec["nodeName"], spec.get("priority", 0)].update(_needs(spec))
        return used

    def _free(self, priority: float) -> dict[str, Counter[str]]:
        if priority not in self._free_by_priority:
            free = {
                name: Counter(_thousandths(pod_resources.amounts(value_at(node, "status.allocatable"))))
                for name, node in self._nodes.items()
            }
            for (name, level), used in self._used.items():
                if level >= priority:
                    free[name].subtract(used)
            self._free_by_priority[priority] = free
        return self._free_by_priority[priority]


def _thousandths(amounts: pod_resources.Amounts) -> dict[str, int]:
    return {name: value.numerator * 1000 // value.denominator for name, value in amounts.items() if value}


def _needs(spec: Object) -> dict[str, int]:
    return _thousandths(pod_resources.requests(spec)) | {"pods": 1000}
