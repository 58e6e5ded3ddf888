"""Whether a node matches the next pod of a workload, and has room for it.

Pod affinity, topology spread and host ports are not evaluated: `k8sha whatif` asks the real scheduler.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from functools import cache, cached_property, reduce
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import (
    is_being_deleted,
    is_ready,
    is_terminated,
    labels_of,
    owner_of,
    value_at,
)
from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.rules.workloads import node_affinity, pod_resources
from pytest_k8sha.rules.workloads.new_nodes import NewNodes
from pytest_k8sha.rules.workloads.restarts import kubelet
from pytest_k8sha.rules.workloads.spread_terms import required_terms
from pytest_k8sha.rules.workloads.taints import admits
from pytest_k8sha.rules.workloads.topology import PLACES, REHEARSE, Topology, claim_names

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory, Object
    from pytest_k8sha.rules.workloads.restarts.lookup import Lookup
    from pytest_k8sha.rules.workloads.restarts.next_pods import NextPod

DEFAULT_SCHEDULERS = {None, "default-scheduler", "gke.io/optimize-utilization-scheduler"}
_SLOT = "a volume slot of CSI driver {}"
_UNLIMITED = 10**12


class Placement:
    """The nodes of a cluster and their free resources. Pods with equal constraints share one search."""

    def __init__(self, inventory: Inventory, lookup: Lookup) -> None:
        self._inventory = inventory
        self._lookup = lookup
        self._new_nodes = NewNodes(inventory)
        self._topology = Topology(inventory)
        self._nodes = {
            node["metadata"]["name"]: node for node in (*inventory.nodes, *inventory.resting)
        }
        self._schedulable = frozenset(node["metadata"]["name"] for node in inventory.nodes)
        self._by_label: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        for name, node in self._nodes.items():
            for label in (*labels_of(node).items(), (node_affinity.NODE_NAME, name)):
                self._by_label[label].add(name)

        self._searches: dict[str, frozenset[str]] = {}
        self._intersection = cache(frozenset[str].intersection)
        self._free, self._moving, self._room = (
            cache(self._unused),
            cache(self._movable),
            cache(self._search_room),
        )

    def matching(self, pod: NextPod) -> Iterator[Finding]:
        """Check node selectors, required node affinity, taints, the node affinity of volumes, and the kubelet."""
        if pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS:
            yield pod.skipped(f"scheduler {pod.spec['schedulerName']} places its pods")
            return

        for spec, volumes, _ in self._replicas(pod):
            candidates = self._candidates(pod, spec, volumes)
            if not candidates:
                code, reason, remedy = self._mismatch(spec, volumes)
                failure = pod.failed(code, f"a new pod cannot be scheduled: {reason}", remedy)
                if pod.workload.group == "batch" and any(
                    not p["spec"].get("nodeName") for p in pod.pods
                ):
                    # AVL-RUN-001 reports other kinds.
                    failure = replace(failure, location=Location("status.active"))

                yield self._unless_autoscaled(pod, spec, volumes, failure)
                return

            rejections = [
                *kubelet.rejections(pod.workload, pod.pod, map(self._nodes.__getitem__, candidates))
            ]
            if rejections:
                runs = pod.sample and is_ready(pod.sample)  # the kubelet of one node accepts it
                for r in rejections:
                    yield (
                        Finding.skipped(pod.workload, r.seen, code=r.code)
                        if runs and r.is_inconclusive
                        else r
                    )
                return

        yield pod.passed("a node matches its pods")

    def room(self, pod: NextPod) -> Iterator[Finding]:
        """Check that each replica fits on another matching node. Only a replica that does not even fit alone fails."""
        if not pod.workload.scalable or pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS:
            yield pod.skipped("the default scheduler does not move its pods")
            return

        priority = self._priority(pod)
        result = pod.skipped("no other node matches it")
        free = self._free(priority)
        doubts = list[Finding]()
        for spec, volumes, current in self._replicas(pod):
            candidates = self._candidates(pod, spec, volumes)
            if not candidates or (len(candidates) == 1 and candidates <= current):
                continue

            result = pod.passed("another node has room for a replica")
            needed = self._needs(spec, pod.namespace)
            fitting, crowded = self._room(candidates, priority, **needed)
            if len(fitting) < 2 and fitting <= current:
                scarce = {
                    r for r, value in needed.items() if any(free[n][r] < value for n in candidates)
                }
                requests = pod_resources.requests(spec)
                sizes = {
                    r: f"{pod_resources.show(r, value)} {r}"
                    for r, value in requests.items()
                    if r in scarce
                }
                amounts = (sizes.get(r) or r.replace("pods", "a pod slot") for r in sorted(scarce))
                observation = f"a replica needs {' and '.join(amounts)}, which no other matching node has free"
                failure = pod.failed(
                    "no-room",
                    observation,
                    "add a node",
                    "lower requests that exceed the real usage",
                )
                if scarce <= {"cpu", "memory"} and (
                    resizing := self._new_nodes.resizing(candidates)
                ):
                    yield pod.skipped(f"{observation}; {resizing}")
                else:
                    yield self._unless_autoscaled(pod, spec, volumes, failure)
                return

            if not doubts and (
                doubt := self._doubt(pod, crowded, has_full_nodes=fitting != candidates)
            ):
                doubts.append(self._unless_autoscaled(pod, spec, volumes, doubt))

        yield from doubts or [result]

    def extra_pod(self, pod: NextPod, *, is_needed: bool) -> Finding | None:
        """Why an update may lack room for a new pod; None if it has room. Unless an extra pod ``is_needed``, an old
        one stops first."""
        priority = self._priority(pod)
        for spec, volumes, _ in (
            self._replicas(pod) if pod.spec.get("schedulerName") in DEFAULT_SCHEDULERS else ()
        ):
            candidates = self._candidates(pod, spec, volumes)
            fitting, _ = self._room(candidates, priority, **self._needs(spec, pod.namespace))
            if candidates and not fitting:
                text = "no matching node has room for an extra pod"
                resizing = self._new_nodes.resizing(candidates)
                if resizing:
                    return pod.skipped(f"{text}; {resizing}")
                if not is_needed:
                    return pod.skipped(
                        f"{text}, so other pods may take the place of one that stops"
                    )

                remedy = "add a node, or let an old pod stop first (maxUnavailable: 1)"
                doubt = pod.unknown(f"{text}, which an update needs; {remedy}")
                return self._unless_autoscaled(pod, spec, volumes, doubt)

            if fitting != candidates and required_terms(pod.workload):
                return pod.skipped(
                    f"its scheduling constraints may exclude the nodes that have room; {REHEARSE}"
                )
        return None

    def _doubt(
        self, pod: NextPod, crowded: dict[str, str], *, has_full_nodes: bool
    ) -> Finding | None:
        """Why the room that another node has now may not be there for the replica."""
        rivals = (
            "a replica fits on another node, but the pods of {} {} may not all fit elsewhere; "
            + REHEARSE
        )
        if "node" in crowded:
            return pod.unknown(rivals.format("node", crowded["node"]))
        if has_full_nodes and (
            required_terms(pod.workload) or self._topology.dependence(pod.workload)
        ):
            return pod.skipped(
                f"its scheduling constraints may exclude the nodes that have room; {REHEARSE}"
            )
        if not crowded:
            return None

        return pod.skipped(rivals.format("zone", crowded["zone"]))

    def _search_room(
        self, nodes: frozenset[str], priority: float, /, **needed: int
    ) -> tuple[set[str], dict[str, str]]:
        """The nodes with room for a pod, and a ``node`` and a ``zone`` whose pods could fill the others first."""
        free = self._free(priority)
        crowded = dict[str, str]()
        fitting = {
            node for node in nodes if all(free[node][r] >= value for r, value in needed.items())
        }
        for key, (resource, value) in product(PLACES, needed.items()):
            domains = self._inventory.domains_by_node(key)
            moving = self._moving(key, priority)
            spare = dict.fromkeys(sorted(domains[node] for node in nodes & domains.keys()), 0)
            for node in fitting & domains.keys():
                spare[domains[node]] += free[node][resource] - value + 1

            total = sum(spare.values())
            if len(spare) > 1 and (
                names := [d for d in spare if moving[d][resource] - value >= total - spare[d]]
            ):
                crowded[PLACES[key]] = names[0]
        return fitting, crowded

    def _replicas(self, pod: NextPod) -> Iterator[tuple[Object, list[Object], set[str]]]:
        """Yield each distinct spec, the node constraints of its volumes, and the nodes that run it now."""
        for replica in pod.distinct_pods:
            spec = {**replica["spec"], "nodeName": ""} if pod.workload.derived else pod.spec
            yield (
                spec,
                self._volumes(pod, pod.claims_of(replica)),
                {replica["spec"].get("nodeName", "")},
            )
        if not pod.distinct_pods:
            yield (
                pod.spec,
                self._volumes(pod, claim_names(pod.spec)),
                {p["spec"].get("nodeName", "") for p in pod.pods},
            )

    def _volumes(self, pod: NextPod, claims: list[str]) -> list[Object]:
        selectors = (
            value_at(self._lookup.volume_of(c, pod.namespace), "spec.nodeAffinity.required")
            for c in claims
        )
        return [node_affinity.requiring(selector) for selector in selectors if selector]

    def _candidates(self, pod: NextPod, spec: Object, volumes: list[Object]) -> frozenset[str]:
        if spec.get("nodeName"):
            return self._selected(spec) & {spec["nodeName"]}

        tolerations = spec.get("tolerations") or []
        key = repr(tolerations)
        if key not in self._searches:
            self._searches[key] = frozenset(
                name for name, node in self._nodes.items() if admits(node, tolerations)
            )

        sets = [self._searches[key], *map(self._selected, [spec, *volumes])]
        return self._intersection(
            *sorted([*sets, self._schedulable] if pod.workload.scalable else sets, key=len)
        )

    def _selected(self, spec: Object) -> frozenset[str]:
        key = repr((spec.get("nodeSelector"), value_at(spec, "affinity.nodeAffinity")))
        if key not in self._searches:
            names: set[str] = set()
            for term in node_affinity.terms(spec):
                listed = [
                    {
                        name
                        for value in rule.get("values") or ()
                        for name in self._by_label[rule["key"], value]
                    }
                    for rule in term
                    if rule["operator"] == "In"
                ]
                names |= set.intersection(*listed) if listed else set(self._nodes)

            self._searches[key] = frozenset(
                name for name in names if node_affinity.matches(spec, self._nodes[name])
            )
        return self._searches[key]

    def _mismatch(self, spec: Object, volumes: list[Object]) -> tuple[str, str, str]:
        """The cause code, reason and remedy for a pod without candidates."""
        names = self._selected(spec)
        if spec.get("nodeName"):
            remedy = "remove nodeName from the pod template, after copying any data that it keeps on that node"
            return "node-name", f"node {spec['nodeName']} is missing or does not match", remedy

        if not names:
            selector = " and ".join(node_affinity.describe(spec).values()) or "it"
            return (
                "node-labels",
                f"no node matches {selector}",
                "add or label such a node, or correct the selector",
            )

        names = names.intersection(*map(self._selected, volumes))
        if not names:
            selector = " and ".join(
                text for volume in volumes for text in node_affinity.describe(volume).values()
            )
            remedy = (
                "add a node in the zone of the volume, or bring back the node of a local volume; otherwise restore the "
                "data to a new claim. Do not put the label on another node: that does not move the data"
            )
            if (
                volumes
                and all(reached := [*map(self._selected, volumes)])
                and not self._intersection(*reached)
            ):
                remedy = "copy the data to new claims in one zone, using volumeBindingMode: WaitForFirstConsumer"
            return "volume-affinity", f"no matching node reaches its volumes ({selector})", remedy

        names = names & self._schedulable
        if not names:
            return (
                "nodes-unavailable",
                "all matching nodes are cordoned or not ready",
                "restore or add such a node",
            )

        node_taints = (
            taint for name in names for taint in value_at(self._nodes[name], "spec.taints") or ()
        )
        taints = {
            t["key"]
            for t in node_taints
            if not admits({"spec": {"taints": [t]}}, spec.get("tolerations") or ())
        }
        reason = f"all matching nodes have a taint that it does not tolerate ({', '.join(sorted(taints))})"
        return (
            "node-taints",
            reason,
            "add a matching node without the taint, or a toleration if it may run there",
        )

    def _unless_autoscaled(
        self, pod: NextPod, spec: Object, volumes: list[Object], failure: Finding
    ) -> Finding:
        if not (pod.workload.scalable and (offer := self._new_nodes.offer(spec, volumes))):
            return failure
        # The pod exists, and has not got such a node.
        is_overdue = failure.code == "volume-affinity" and pod.pods
        return (pod.unknown if is_overdue else pod.skipped)(f"{failure.seen}; {offer}")

    def _priority(self, pod: NextPod) -> float:
        """The priority below which the pod can preempt other pods."""
        settings = pod.spec
        if "priority" not in settings and (name := settings.get("priorityClassName")):
            settings = self._lookup.find("PriorityClass", name) or {}

        preempts = settings.get("preemptionPolicy") != "Never"
        if preempts:
            return float(settings.get("priority") or settings.get("value") or 0)
        return float("-inf")

    @cached_property
    def _used(self) -> list[tuple[str, int, bool, Counter[str]]]:
        """For each pod of any namespace: its node, its priority, whether it moves to another node, and its requests."""
        used = []
        for pod in self._inventory.objects("", "Pod"):
            spec = pod["spec"]
            moves = owner_of(pod).get("kind") not in {"DaemonSet", "Node"}
            if spec.get("nodeName") in self._nodes and not (
                is_terminated(pod) or is_being_deleted(pod)
            ):
                needs = Counter(self._needs(spec, pod["metadata"]["namespace"]))
                used.append((spec["nodeName"], spec.get("priority", 0), moves, needs))
        return used

    @cached_property
    def _volume_limits(self) -> dict[str, dict[str, int]]:
        """For each CSI driver that limits its volumes, the limit by node."""
        limits: defaultdict[str, dict[str, int]] = defaultdict(dict)
        for name, node in self._lookup.by_name("CSINode").items():
            for driver in value_at(node, "spec.drivers") or ():
                count = value_at(driver, "allocatable.count")
                if count is not None:
                    limits[_SLOT.format(driver["name"])][name] = 1000 * count
        return limits

    def _needs(self, spec: Object, namespace: str) -> dict[str, int]:
        volumes = (
            self._lookup.volume_of(claim, namespace)
            for claim in claim_names(spec)
            if self._volume_limits
        )
        slots = Counter(_SLOT.format(value_at(volume, "spec.csi.driver")) for volume in volumes)
        limited = {
            slot: 1000 * count for slot, count in slots.items() if slot in self._volume_limits
        }
        return _thousandths(pod_resources.requests(spec)) | {"pods": 1000} | limited

    def _unused(self, priority: float) -> dict[str, Counter[str]]:
        free = {
            name: Counter(_thousandths(pod_resources.amounts(value_at(node, "status.allocatable"))))
            + Counter(
                {slot: limits.get(name, _UNLIMITED) for slot, limits in self._volume_limits.items()}
            )
            for name, node in self._nodes.items()
        }
        for name, level, _, used in self._used:
            if level >= priority:
                free[name].subtract(used)
        return free

    def _movable(self, key: str, priority: float) -> dict[str, Counter[str]]:
        """For each domain, the requests of its pods that have at least ``priority`` and may fit on another node."""
        largest = cache(
            lambda level: reduce(lambda one, other: one | other, self._free(level).values())
        )
        moving: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for name, level, moves, used in self._used:
            if (
                moves
                and level >= priority
                and all(largest(level)[r] >= value for r, value in used.items())
            ):
                moving[self._inventory.domains_by_node(key).get(name, "")].update(used)
        return moving


def _thousandths(amounts: pod_resources.Amounts) -> dict[str, int]:
    return {
        name: value.numerator * 1000 // value.denominator
        for name, value in amounts.items()
        if value
    }
