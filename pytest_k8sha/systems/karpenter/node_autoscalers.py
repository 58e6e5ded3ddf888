"""Karpenter as a node autoscaler: the nodes that it can add, and the settings that block its drains."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cached_property

from pytest_k8sha.extension import Finding, NodeAutoscaler, Object, annotations_of, labels_of
from pytest_k8sha.rules.workloads.model import HOST
from pytest_k8sha.rules.workloads.node_autoscalers import Growth
from pytest_k8sha.systems.karpenter.node_pools import (
    DISRUPTED,
    DO_NOT_DISRUPT,
    GROUP,
    NODE_POOL,
    UNREGISTERED,
    NodePool,
    is_initializing,
)

USUAL_ZONES = 3
"""A cluster with nodes in this many zones is assumed to use all zones that its NodePools can use."""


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
        tolerated = [pool for pool in self.groups if pool.is_tolerated_by(pod)]
        refusals = {str(pool): pool.refusal(pod) for pool in tolerated}  # the other pools are meant for other pods
        pools = [pool for pool in tolerated if not refusals[str(pool)]]
        if not pools:
            return Growth(reason="; ".join(f"{name} {refusal}" for name, refusal in refusals.items()))
        if key == HOST:
            return Growth(needed, f"Karpenter can add a node from {pools[0]}")
        current = set(self.inventory.domains_by_node(key).values())
        added = {value for pool in pools for value in pool.values(pod, key, current)}.difference(existing)
        if len(added) >= needed:
            return Growth(len(added), f"Karpenter can add a node in {', '.join(sorted(added))}")
        if len(current) < USUAL_ZONES and any(pool.has_unlisted_values(pod, key) for pool in pools):
            return Growth(len(added), f"the NodePools do not list the values of {key} that they can use", possibly=True)
        return Growth(len(added), f"the NodePools allow too few other values of {key}")

    def pod_blockers(self, owner: object, pods: list[Object], /) -> Iterator[Finding]:
        pool_names, pools = self._pool_names, self._pools
        annotated = (pod for pod in pods if annotations_of(pod).get(DO_NOT_DISRUPT) == "true")
        protected = {pool_names.get(pod["spec"].get("nodeName"), "") for pod in annotated} - {""}
        observation = f"its pods have the annotation {DO_NOT_DISRUPT}"
        unlimited = [
            name for name in sorted(protected & pools.keys()) if not pools[name].node_spec.get("terminationGracePeriod")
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
            yield Finding.skipped(owner, f"{observation}: Karpenter waits for the NodePool's terminationGracePeriod")

    def group_blockers(self) -> Iterator[Finding]:
        reason = (
            "a disruption budget of 0 nodes keeps Karpenter from replacing drifted nodes, but does not block drains"
        )
        blocking = {name: pool for name, pool in self._pools.items() if pool.blocks_disruption}
        return (Finding.skipped(name, reason, about=pool.obj) for name, pool in blocking.items())

    @cached_property
    def _pool_names(self) -> dict[str, str]:
        """Returns the NodePool of each node that Karpenter manages."""
        return {
            node["metadata"]["name"]: f"NodePool {name}"
            for node in (*self.inventory.nodes, *self.inventory.resting)
            if (name := labels_of(node).get(NODE_POOL))
        }

    @cached_property
    def _pools(self) -> dict[str, NodePool]:
        """Returns the NodePools by name. Does not list them if Karpenter manages no node."""
        return {str(pool): pool for pool in self.groups} if self._pool_names else {}


NODE_AUTOSCALERS = [Karpenter]
