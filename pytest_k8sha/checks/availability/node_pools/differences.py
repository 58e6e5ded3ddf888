"""The differences between old and new nodes that matter to the pods on the old ones."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability.node_pools import generations
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import node_affinity, pod_resources, quantity, taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import all_container_statuses
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.kubernetes.well_known_labels import ARCHITECTURE
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.nodes.node_lifecycle import GRACE

if TYPE_CHECKING:
    from pytest_k8sha.checks.availability.node_pools.generations import Pool
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_GIB = 2**30
_DISK = "ephemeral-storage"
_AMPLE_DISK = 80 * _GIB
"""A disk of this size is not reported, however large the earlier ones were."""
# The labels that differ between the nodes of any pool, or with each upgrade.
_VARYING_LABEL = re.compile(r"zone|region|rack|hostname|instance-type|capacity-?[tT]ype|version")


class _Resource(NamedTuple):
    """``share`` is what a new node must keep. A new image or kubelet reserves a few per cent more or less."""

    share: float
    noun: str
    effect: str


_RESOURCES = {
    _DISK: _Resource(0.6, "disk", "images and logs may fill it, and pods are then evicted"),
    "memory": _Resource(0.8, "memory", "the same pods need more nodes"),
    "pods": _Resource(0.7, "pod limit", "the same pods need more nodes"),
}


class _Split(NamedTuple):
    """The older nodes, which all have something, and the newer ones, which all lack it."""

    old: Sequence[Object]
    new: Sequence[Object]


class _Difference(NamedTuple):
    code: str
    text: str
    node_has: Callable[[Object], bool]
    """Whether a node is still as the oldest one."""
    pod_needs: Callable[[Object], bool]


class Differences:
    """Compares the nodes of an inventory as they were at the time ``now``."""

    def __init__(self, inventory: Inventory, lookup: Lookup, now: float) -> None:
        self._inventory = inventory
        self._lookup = lookup
        self._now = now

    def within(self, pool: Pool) -> Iterator[Finding]:
        """Compares the newest nodes of a pool with its older ones."""
        yield from _smaller_of_same_type(pool, pool.nodes)
        if pool.is_uniform:
            # What only one node has was probably given to it by hand.
            yield from self._unmet_needs(pool, pool.nodes, min_old=2)

    def between(self, old: Pool, new: Pool, *, is_only_successor: bool) -> Iterator[Finding]:
        """Compares a pool with the one that it replaces."""
        nodes = [*old.nodes, *new.nodes]
        yield from _smaller_of_same_type(new, nodes)
        # Another instance type has other memory on purpose, but pulls the same images.
        yield from _smaller(new, nodes, _DISK)

        # Several successors may each be meant for a part of the pods.
        if new.is_uniform and is_only_successor:
            yield from self._unmet_needs(new, nodes, min_old=len(old.nodes))

    def _unmet_needs(self, pool: Pool, nodes: list[Object], min_old: int) -> Iterator[Finding]:
        yield from self._other_architecture(pool, nodes)

        # Agents add labels, drivers and devices, and remove taints, after a node has joined.
        settled = list(filter(self._is_settled, nodes))
        if len(settled) < len(nodes):
            reason = "the labels, taints, drivers and devices of nodes that have just joined are not compared"
            yield Finding.skipped(pool.ref, reason)
        if len(settled) < 2:
            return

        for code, text, has, needs in self._candidates(settled[0], settled[-1]):
            split = _split(settled, has)
            if not split or len(split.old) < min_old:
                continue

            users = sorted({str(w) for w, pod in self._pods_on(split.old) if needs(pod)})
            if users:
                observation = f"{_names(split.new)} {text}, unlike the older ones: {listed(users, 2)} cannot run there"
                yield _failed(pool, code, observation, f"so that they no longer {text}")

    def _candidates(self, oldest: Object, newest: Object) -> Iterator[_Difference]:
        for key, value in sorted(labels_of(oldest).items() - labels_of(newest).items()):
            # No template can set the name of another pool. AVL-STA-006 reports the pods that select it.
            if key not in generations.POOL_LABELS and not _VARYING_LABEL.search(key):
                has = partial(_has_label, key, value)
                needs = partial(_needs_label, key, value, newest)
                yield _Difference(
                    f"missing-label:{key}", f"lack the label {key}={value}", has, needs
                )

        for key in sorted(generations.lasting_taints(newest) - generations.lasting_taints(oldest)):
            has = partial(_lacks_taint, key)
            needs = partial(_minds_taint, key, newest)
            yield _Difference(f"new-taint:{key}", f"have the taint {key}", has, needs)

        for name in sorted(_devices(oldest) - _devices(newest)):
            has = partial(_has_device, name)
            needs = partial(_needs_device, name)
            yield _Difference(f"missing-resource:{name}", f"lack the resource {name}", has, needs)

        for name in sorted(self._drivers(oldest) - self._drivers(newest)):
            has = partial(self._has_driver, name)
            needs = partial(self._needs_driver, name)
            yield _Difference(f"missing-driver:{name}", f"lack the CSI driver {name}", has, needs)

    def _other_architecture(self, pool: Pool, nodes: list[Object]) -> Iterator[Finding]:
        """The platforms of an image are unknown, so this fails only for pods that do not start on the new nodes."""
        before = labels_of(nodes[0]).get(ARCHITECTURE, "")
        split = _split(nodes, partial(_has_label, ARCHITECTURE, before))
        if not split:
            return

        on_new = list(self._pods_on(split.new))
        untried = {str(w) for w, pod in self._pods_on(split.old) if is_ready(pod)}
        untried -= {str(w) for w, pod in on_new if is_ready(pod)}
        failing = sorted(untried & {str(w) for w, pod in on_new if _fails_to_start(pod)})

        text = f"{_names(split.new)} are not {before} like the older ones"
        if failing:
            observation = f"{text}, and the pods of {listed(failing, 2)} do not start there"
            change = f"to {before}, or build the images for both architectures"
            yield _failed(pool, "other-architecture", observation, change)
        elif untried:
            reason = f"{text}, and it is not known whether all images support that"
            yield Finding.skipped(pool.ref, reason)

    def _is_settled(self, node: Object) -> bool:
        created = node["metadata"].get("creationTimestamp")
        return not created or self._now - seconds_of(created) > GRACE

    def _pods_on(self, nodes: Sequence[Object]) -> Iterator[tuple[Workload, Object]]:
        for node in nodes:
            yield from self._pods_by_node.get(name_of(node), ())

    @cached_property
    def _pods_by_node(self) -> dict[str, list[tuple[Workload, Object]]]:
        """The pods that have to move when their node goes, which those of DaemonSets do not."""
        pairs = []
        for workload in self._inventory.scalable:
            for pod in self._inventory.pods_of(workload):
                pairs.append((pod["spec"].get("nodeName", ""), (workload, pod)))
        return grouped(pairs)

    def _drivers(self, node: Object) -> set[str]:
        registration = self._lookup.find("CSINode", name_of(node))
        return {driver["name"] for driver in value_at(registration, "spec.drivers") or ()}

    def _has_driver(self, name: str, node: Object) -> bool:
        return name in self._drivers(node)

    def _needs_driver(self, name: str, pod: Object) -> bool:
        sources = list(pod["spec"].get("volumes") or ())
        for claim in claim_names(pod["spec"]):
            volume = self._lookup.volume_of(claim, pod["metadata"]["namespace"])
            sources.append(value_at(volume, "spec"))
        return any(value_at(source, "csi.driver") == name for source in sources)


def _smaller_of_same_type(pool: Pool, nodes: list[Object]) -> Iterator[Finding]:
    by_type = grouped((generations.instance_type(node), node) for node in nodes)
    for instance_type, alike in by_type.items():
        # Machines without a type, or with the name of their distribution in its place, may be of any size.
        cores = {value_at(node, "status.capacity.cpu") for node in alike}
        is_one_size = len(cores) == 1 and instance_type not in {"", "k3s", "rke2"}
        if is_one_size or pool.is_uniform:
            for resource in _RESOURCES:
                yield from _smaller(pool, alike, resource)


def _smaller(pool: Pool, nodes: list[Object], resource: str) -> Iterator[Finding]:
    share, noun, effect = _RESOURCES[resource]
    before = _allocatable(nodes[0], resource)
    after = _allocatable(nodes[-1], resource)
    if not 0 < after < share * before or (resource == _DISK and after >= _AMPLE_DISK):
        return

    split = _split(nodes, lambda node: _allocatable(node, resource) >= share * before)
    # Only a change that has reached this pool is its fault.
    if not split or split.new[-1] not in pool.nodes:
        return

    sizes = f"{after / _GIB:.1f} GiB instead of {before / _GIB:.1f} GiB allocatable"
    if resource == "pods":
        sizes = f"{after:.0f} instead of {before:.0f}"

    observation = (
        f"{_names(split.new)} have a smaller {noun} than older ones such as {name_of(split.old[0])}"
    )
    change = f"to the earlier {noun} (they have {sizes})"
    yield _failed(pool, f"less-allocatable:{resource}", f"{observation}, {sizes}: {effect}", change)


def _split(nodes: Sequence[Object], has: Callable[[Object], bool]) -> _Split | None:
    """Divides the nodes where a property ends. None if it comes and goes, as in a pool that is mixed on purpose."""
    flags = list(map(has, nodes))
    count = sum(flags)
    if count in {0, len(nodes)} or not all(flags[:count]):
        return None

    old = nodes[:count]
    new = nodes[count:]
    # Nodes that were created together are no generations, and cordoned ones get no pods.
    is_newer = generations.order(new[0]) > generations.order(old[0])
    if not is_newer or all(map(is_cordoned, new)):
        return None
    return _Split(old, new)


def _failed(pool: Pool, code: str, observation: str, change: str) -> Finding:
    remedy = f"unless this is intended, change the template of the new nodes {change}; keep the old nodes until then"
    return Finding.failed(pool.ref, observation, remedy=remedy, code=code)


def _names(nodes: Sequence[Object]) -> str:
    return f"its new nodes ({listed(list(map(name_of, nodes)), 1)})"


def _allocatable(node: Object, resource: str) -> float:
    amounts = value_at(node, "status.allocatable") or {}
    return float(quantity.parse(amounts.get(resource, "0")))


def _devices(node: Object) -> set[str]:
    """Returns the extended resources and huge pages that a node offers."""
    names = value_at(node, "status.allocatable") or {}
    special = [name for name in names if "/" in name or name.startswith("hugepages-")]
    return {name for name in special if _has_device(name, node)}


def _has_device(name: str, node: Object) -> bool:
    return _allocatable(node, name) > 0


def _needs_device(name: str, pod: Object) -> bool:
    return bool(pod_resources.requests(pod["spec"]).get(name))


def _has_label(key: str, value: str, node: Object) -> bool:
    return labels_of(node).get(key) == value


def _needs_label(key: str, value: str, node: Object, pod: Object) -> bool:
    """Whether the node does not match the pod, and fails a requirement that the label would meet."""
    if node_affinity.matches(pod["spec"], node):
        return False

    for term in node_affinity.terms(pod["spec"]):
        for rule in term:
            is_met_by_label = rule["key"] == key and node_affinity.holds(rule, {key: value})
            if is_met_by_label and not node_affinity.holds(rule, labels_of(node)):
                return True
    return False


def _lacks_taint(key: str, node: Object) -> bool:
    return key not in generations.lasting_taints(node)


def _minds_taint(key: str, node: Object, pod: Object) -> bool:
    blocking = taints.untolerated(node, pod["spec"].get("tolerations") or ())
    return any(taint["key"] == key for taint in blocking)


def _fails_to_start(pod: Object) -> bool:
    """Whether a container crashes or lacks its image, as it does if the image is for another architecture."""
    for status in all_container_statuses(pod):
        if value_at(status, "state.waiting.reason") in {"CrashLoopBackOff", "ImagePullBackOff"}:
            return True
    return False


def findings(inventory: Inventory, lookup: Lookup, now: float) -> Iterator[Finding]:
    """Yields the results for each pool that has something to be compared with."""
    differences = Differences(inventory, lookup, now)
    pools = generations.pools([*inventory.nodes, *inventory.resting])

    by_pool: dict[Pool, list[Finding]] = {}
    for pool in pools:
        if len(pool.nodes) > 1 and not pool.is_retired:
            by_pool.setdefault(pool, []).extend(differences.within(pool))

        successors = generations.successors(pool, pools)
        for new in successors:
            results = differences.between(pool, new, is_only_successor=len(successors) == 1)
            by_pool.setdefault(new, []).extend(results)

    for pool, found in by_pool.items():
        # Several comparisons can show the same difference.
        yield from {finding.code or finding.seen: finding for finding in found}.values()
        if not any(finding.is_failed for finding in found):
            yield Finding.passed(pool.ref, "its new nodes offer what the older ones do")
