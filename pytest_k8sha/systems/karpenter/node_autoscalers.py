"""Karpenter as a node autoscaler: the nodes that it can add, and the settings that block its drains."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import node_affinity, pod_resources, taints
from pytest_k8sha.core.kubernetes.conditions import is_condition_false
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.well_known_labels import (
    ARCHITECTURE,
    HOSTNAME,
    INSTANCE_TYPE,
    OPERATING_SYSTEM,
)
from pytest_k8sha.extension import (
    Finding,
    NodeAutoscaler,
    Object,
    annotations_of,
    is_being_deleted,
    labels_of,
)
from pytest_k8sha.models.nodes.node_autoscalers import Growth
from pytest_k8sha.systems.karpenter import launches

GROUP = "karpenter.sh"
NODE_POOL = "karpenter.sh/nodepool"
INITIALIZED = "karpenter.sh/initialized"
DISRUPTED = "karpenter.sh/disrupted"
UNREGISTERED = "karpenter.sh/unregistered"
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"

PROVIDED_LABELS = (
    ARCHITECTURE,
    OPERATING_SYSTEM,
    INSTANCE_TYPE,
    "topology.",
    "karpenter.",
    "eks.amazonaws.com/instance-",
    "eks.amazonaws.com/compute-type",
)
"""Prefixes of the labels that a node gets from its instance type and zone, even if its NodePool does not list them."""

USUAL_ZONES = 3
"""A cluster with nodes in this many zones is assumed to use all zones that its NodePools can use."""

_ANY = "\0"
"""Stands for a value that no requirement lists."""


@dataclass(frozen=True)
class NodePool:
    """A NodePool of ``karpenter.sh/v1``."""

    obj: Mapping[str, Any]

    def __str__(self) -> str:
        return f"NodePool {self.obj['metadata']['name']}"

    @property
    def node_spec(self) -> Mapping[str, Any]:
        return self._template.get("spec") or {}

    def is_tolerated_by(self, pod: Mapping[str, Any]) -> bool:
        return taints.admits({"spec": self.node_spec}, pod.get("tolerations") or [])

    def refusal(self, pod: Mapping[str, Any]) -> str:
        """Returns why the pool cannot add a node for a pod spec, or an empty string if it can."""
        if self._spec.get("replicas") is not None:
            return "has a fixed number of nodes"
        if is_being_deleted(self.obj) or is_condition_false(self.obj, "Ready"):
            return "is not ready"
        if not self.is_tolerated_by(pod):
            return "has a taint that the pods do not tolerate"
        if not any(map(self._satisfies, node_affinity.terms(pod))):
            return "does not match the pods' node selector or node affinity"

        requests = pod_resources.requests(pod)
        used = (self.obj.get("status") or {}).get("resources") or {}
        for name, limit in (self._spec.get("limits") or {}).items():
            left = parse(str(limit)) - parse(str(used.get(name, 0)))
            requested = requests.get(name, 0)
            if left < requested or (left <= 0 and name in {"cpu", "memory", "nodes"}):
                return f"has reached its limit of {limit} {name}"
        return ""

    def values(self, pod: Mapping[str, Any], key: str, existing: Iterable[str]) -> set[str]:
        """Returns the values of a label that a new node for the pod can have, out of ``existing`` and the listed
        values."""
        candidates = set(existing)
        for requirement in self._requirements(key):
            if requirement["operator"] == "In":
                candidates.update(requirement.get("values") or ())

        possible = set()
        for value in candidates:
            has_value = {"key": key, "operator": "In", "values": [value]}
            for term in node_affinity.terms(pod):
                if self._satisfies([*term, has_value]):
                    possible.add(value)
        return possible

    def has_unlisted_values(self, pod: Mapping[str, Any], key: str) -> bool:
        """Whether only the cloud provider limits the values of a label, as with zones that the pool does not list."""
        return _ANY in self.values(pod, key, [_ANY])

    @property
    def blocks_disruption(self) -> bool:
        """Whether a disruption budget without a schedule keeps Karpenter from replacing drifted nodes."""
        disruption = self._spec.get("disruption") or {}
        for budget in disruption.get("budgets") or []:
            if str(budget.get("nodes")) not in {"0", "0%"} or budget.get("schedule"):
                continue
            reasons = budget.get("reasons")
            if not reasons or "Drifted" in reasons:  # without reasons, it applies to all of them
                return True
        return False

    def _satisfies(self, term: list[Mapping[str, Any]]) -> bool:
        """Whether one node can meet the pool's requirements and those of the term."""
        keys = {requirement["key"] for requirement in term}
        return all(self._satisfies_key(term, key) for key in keys)

    def _satisfies_key(self, term: list[Mapping[str, Any]], key: str) -> bool:
        """Whether some value of one label, or its absence, meets all requirements about that label."""
        of_pool = self._requirements(key)
        of_term = [requirement for requirement in term if requirement["key"] == key]
        requirements = [*of_pool, *of_term]

        without_label: dict[str, str] = {}
        if key in {HOSTNAME, node_affinity.NODE_NAME}:
            # A new node has a name, which no requirement can know.
            candidates = [{key: _ANY}]
        elif of_pool or key.startswith(PROVIDED_LABELS):
            candidates = [{key: value} for value in _values_to_try(requirements)]
            candidates.append(without_label)
        else:
            candidates = [without_label]

        for labels in candidates:
            if all(_holds(requirement, labels) for requirement in requirements):
                return True
        return False

    def _requirements(self, key: str) -> list[Mapping[str, Any]]:
        """Returns the pool's requirements for one label. A label that it sets on its nodes counts as one."""
        labels = {**labels_of(self._template), NODE_POOL: self.obj["metadata"]["name"]}
        listed = [r for r in self.node_spec.get("requirements") or [] if r.get("key") == key]
        if key not in labels:
            return listed
        return [*listed, {"key": key, "operator": "In", "values": [labels[key]]}]

    @property
    def _spec(self) -> Mapping[str, Any]:
        return self.obj.get("spec") or {}

    @property
    def _template(self) -> Mapping[str, Any]:
        return self._spec.get("template") or {}


def is_initializing(node: Mapping[str, Any]) -> bool:
    """Whether Karpenter created the node and has not yet seen it ready."""
    labels = labels_of(node)
    return NODE_POOL in labels and INITIALIZED not in labels


def _values_to_try(requirements: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns an unlisted value of a label, the listed values, and the neighbors of numbers for Gt and Lt."""
    values = set()
    for requirement in requirements:
        for value in map(str, requirement.get("values") or ()):
            values.add(value)
            if value.isdecimal():
                values.add(str(int(value) - 1))
                values.add(str(int(value) + 1))
    return [_ANY, *values]


def _holds(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Evaluates a requirement, including Karpenter's additional operators Gte and Lte."""
    operator = str(requirement.get("operator"))
    # Gte is Gt or In, and Lte is Lt or In.
    operators = [operator[:2], "In"] if operator in {"Gte", "Lte"} else [operator]
    return any(node_affinity.holds({**requirement, "operator": name}, labels) for name in operators)


class Karpenter(NodeAutoscaler):
    name = "Karpenter"
    priority = 1  # a NodePool declares the labels and taints of its nodes, so its answer is exact
    joining_taints = (UNREGISTERED,)
    removal_taints = (DISRUPTED,)
    is_initializing = staticmethod(is_initializing)

    @cached_property
    def groups(self) -> list[NodePool]:
        return [NodePool(obj) for obj in self.autoscalers.objects(GROUP, "NodePool")]

    def growth(self, pod: Object, key: str, existing: Collection[str], needed: int) -> Growth:
        """Returns in how many values of the topology ``key``, besides ``existing``, Karpenter can add a node for a
        pod."""
        # A pool whose taints the pod does not tolerate is meant for other pods, and is not mentioned.
        tolerated = [pool for pool in self.groups if pool.is_tolerated_by(pod)]
        refusals = {str(pool): pool.refusal(pod) for pool in tolerated}
        pools = [pool for pool in tolerated if not refusals[str(pool)]]
        if not pools:
            reasons = [f"{name} {refusal}" for name, refusal in refusals.items()]
            return Growth(reason="; ".join(reasons))
        if key == HOSTNAME:
            return Growth(needed, f"Karpenter can add a node from {pools[0]}")

        current = set(self.inventory.domains_by_node(key).values())
        added: set[str] = set()
        for pool in pools:
            added |= pool.values(pod, key, current)
        added.difference_update(existing)

        if len(added) >= needed:
            return Growth(len(added), f"Karpenter can add a node in {', '.join(sorted(added))}")
        if len(current) < USUAL_ZONES and any(pool.has_unlisted_values(pod, key) for pool in pools):
            reason = f"the NodePools do not list the values of {key} that they can use"
            return Growth(len(added), reason, possibly=True)

        return Growth(len(added), f"the NodePools allow too few other values of {key}")

    def pod_blockers(self, owner: object, pods: list[Object], /) -> Iterator[Finding]:
        """Judges the pods that have the annotation do-not-disrupt and run on Karpenter's nodes."""
        pool_names = self._pool_names
        pools = self._pools
        annotated = (pod for pod in pods if annotations_of(pod).get(DO_NOT_DISRUPT) == "true")
        protected = {pool_names.get(pod["spec"].get("nodeName"), "") for pod in annotated} - {""}
        observation = f"its pods have the annotation {DO_NOT_DISRUPT}"
        readable = sorted(protected & pools.keys())
        unlimited = [
            name for name in readable if not pools[name].node_spec.get("terminationGracePeriod")
        ]
        if unlimited:
            yield Finding.failed(
                owner,
                f"{observation}, and {unlimited[0]} has no terminationGracePeriod: Karpenter does not finish draining "
                "their nodes while they run, although kubectl drain would",
                rule="Karpenter can drain the nodes that it manages",
                remedy="if the pods may be evicted, replace the annotation with a PodDisruptionBudget; otherwise move "
                "them yourself before their nodes expire or drift",
                code="do-not-disrupt",
            )
        elif unknown := sorted(protected - pools.keys()):
            reason = self.autoscalers.forbidden or f"{unknown[0]} could not be read"
            yield Finding.inconclusive(owner, f"{observation}, and {reason}")
        elif protected:
            yield Finding.skipped(
                owner, f"{observation}: Karpenter waits for the NodePool's terminationGracePeriod"
            )

    def group_blockers(self) -> Iterator[Finding]:
        """Lists as skipped each NodePool whose disruption budget is 0."""
        reason = (
            "a disruption budget of 0 nodes keeps Karpenter from "
            "replacing drifted nodes, but does not block drains"
        )
        blocking = {name: pool for name, pool in self._pools.items() if pool.blocks_disruption}
        return (Finding.skipped(name, reason, about=pool.obj) for name, pool in blocking.items())

    def failed_launches(self, now: float, /) -> Iterator[Finding]:
        claims = self.autoscalers.objects(GROUP, "NodeClaim")
        by_pool = grouped((labels_of(claim).get(NODE_POOL), claim) for claim in claims)
        for pool in self.groups:
            name = pool.obj["metadata"]["name"]
            yield from launches.failures(pool.obj, by_pool.get(name, []), now)

    def is_controller(self, pod: Object, /) -> bool:
        return labels_of(pod).get("app.kubernetes.io/name") == "karpenter"

    def alone_replaces(self, node: Object, /) -> bool:
        return NODE_POOL in labels_of(node)

    @cached_property
    def _pool_names(self) -> dict[str, str]:
        """The NodePool of each node that Karpenter manages, as ``NodePool NAME``."""
        return {
            node["metadata"]["name"]: f"NodePool {name}"
            for node in (*self.inventory.nodes, *self.inventory.resting)
            if (name := labels_of(node).get(NODE_POOL))
        }

    @cached_property
    def _pools(self) -> dict[str, NodePool]:
        """Returns the NodePools by name. Does not list them if Karpenter manages no node."""
        if not self._pool_names:
            return {}
        return {str(pool): pool for pool in self.groups}


NODE_AUTOSCALERS = [Karpenter]
