"""Replaces deleted pods, as their controllers would, and counts the ready replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.rules.workloads import pod_quotas, pod_resources
from pytest_k8sha.rules.workloads.scheduler import node_affinity
from pytest_k8sha.whatif import stateful_sets, unschedulable
from pytest_k8sha.whatif.admission import Admission, other_scheduler
from pytest_k8sha.whatif.outcomes import CAPACITY, Cause, Effect

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.whatif.placement import Placement
    from pytest_k8sha.whatif.replicas import Replica

_MAX_ROUNDS = 1000


class Rescheduling:
    """The state of one scenario."""

    def __init__(self, placement: Placement, admission: Admission) -> None:
        self.placement = placement
        self.admission = admission
        self.source = placement.source
        self.lost: set[str] = set()
        self.cordoned: set[str] = set()
        self.retired: set[str] = set()
        """The nodes that stay cordoned."""
        self.missing: dict[Replica, Cause | None] = {}
        """The replicas without a running pod, and the reason once a replacement was tried."""
        self.pending: dict[Replica, str] = {}
        """Those of them that are unschedulable, with the scheduler's message."""
        self.victims: set[Replica] = set()
        self._final: set[Replica] = set()
        self._lowest: dict[str, int] = {}

    def deleted(self, replicas: Collection[Replica], cause: Cause | None = None) -> None:
        """Records that pods were deleted. With a cause, they are not replaced."""
        self.missing.update(dict.fromkeys(replicas, cause))
        if cause:
            self._final.update(replicas)

        for workload, count in self._missing_counts().items():
            remaining = self.source.ready[workload] - count
            self._lowest[workload] = min(remaining, self._lowest.get(workload, remaining))

    def replace(self) -> list[Replica]:
        """Creates pods until no further one can be placed. Returns the replicas that it tried."""
        tried: dict[Replica, None] = {}
        self.pending.clear()
        for _ in range(_MAX_ROUNDS):
            batch = self._admitted(
                r for r in self.missing if r not in self._final and r not in self.pending
            )
            if not batch:
                return list(tried)
            tried.update(dict.fromkeys(batch))
            self._schedule(batch)

        raise Inconclusive(
            f"the pods of the copy were still being rescheduled after {_MAX_ROUNDS} rounds"
        )

    def _schedule(self, batch: dict[Replica, Object]) -> None:
        messages = self.placement.schedule(batch)
        unavailable = self.lost | self.cordoned
        for replica in batch:
            if replica in messages:
                self.missing[replica] = unschedulable.explain(
                    self.source, replica, messages[replica], unavailable
                )
            elif self.placement.node_of(replica) in self.lost:
                cause = Cause(
                    "tolerates-lost-node",
                    "its tolerations let the scheduler choose the lost node again",
                )
                self.deleted([replica], cause)
            else:
                del self.missing[replica]

        self.pending |= messages
        victims = self.placement.preempted()
        if victims:
            self.victims.update(victims)
            self.deleted(victims)
            self.pending.clear()
        elif len(messages) < len(batch):  # the new pods may satisfy the rules of the pending ones
            retried = ("pod affinity", "topology spread")
            self.pending = {
                r: text
                for r, text in self.pending.items()
                if not any(map(text.__contains__, retried))
            }

    def _admitted(self, replicas: Iterable[Replica]) -> dict[Replica, Object]:
        batch: dict[Replica, Object] = {}
        for replica in self._in_order(replicas):
            self.missing[replica] = self._rejection(replica, batch)
            if not self.missing[replica]:
                batch[replica] = self._manifest(replica)
        return batch

    def _manifest(self, replica: Replica) -> Object:
        manifest = self.admission.manifest(replica)
        # Such a pod bypasses the scheduler, and so ignores a cordon.
        node = replica.template.get("nodeName")
        if node:
            term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
            pinned = {
                **node_affinity.requiring({"nodeSelectorTerms": [term]}),
                "tolerations": [{"operator": "Exists"}],
            }
            return {**manifest, "spec": {**manifest["spec"], **pinned}}
        return manifest

    def _in_order(self, replicas: Iterable[Replica]) -> list[Replica]:
        """By priority, as the scheduler's queue. Then small pods come first, which leaves the least room for large
        ones, and workloads take turns."""
        turns: Counter[str] = Counter()

        def key(replica: Replica) -> tuple[float, ...]:
            spec = self.admission.replacement(replica).manifest["spec"]
            requests = pod_resources.requests(spec)
            turns[replica.workload] += 1
            size = (float(requests.get(name, 0)) for name in ("cpu", "memory"))
            return -(spec.get("priority") or 0), *size, turns[replica.workload]

        return sorted(replicas, key=key)

    def _rejection(self, replica: Replica, batch: dict[Replica, Object]) -> Cause | None:
        replacement = self.admission.replacement(replica)
        if replacement.cause:
            return replacement.cause
        if replica.returns_to_node and replica.node in self.lost | self.cordoned:
            return Cause(
                "node-name", f"it returns only when node {replica.node} is schedulable again"
            )

        node = replica.template.get("nodeName")
        if node in self.lost or node in self.retired:
            return Cause("node-name", "its pod template sets nodeName")

        for earlier in stateful_sets.predecessors(self.source, replica):
            if not earlier.ready:
                return Cause(
                    "ordered-start",
                    f"its pods start in order, and {name_of(earlier.pod)} is not ready",
                )

            # A shortage counts all pods.
            cause = self.missing.get(earlier)
            if cause and cause.code != CAPACITY:
                return cause

        for webhook in replacement.webhooks:
            if webhook.servers is not None and not any(map(self.is_running, webhook.servers)):
                text = f"webhook {webhook.configuration['name']} has no ready pod, so new pods are rejected"
                return Cause("webhook-unavailable", text)

        if replacement.exceeds_quota:
            # A pod that stays on a lost node still counts.
            moved = [
                r
                for r in self.placement.moved
                if r.namespace == replica.namespace and r not in self._final
            ]
            added = [
                self.admission.manifest(r)
                for r in moved
                if r in batch or r in self.pending or self.is_running(r)
            ]
            quotas = self.admission.quotas[replica.namespace]
            removed = [other.pod for other in moved]
            reason = pod_quotas.rejection(quotas, replacement.manifest, removed, added)
            if reason:
                return Cause("quota", f"a quota rejects a new pod ({reason})")
        return None

    def is_running(self, replica: Replica) -> bool:
        node = self.placement.node_of(replica)
        return bool(node) and node not in self.lost

    def _missing_counts(self) -> Counter[str]:
        return Counter(
            replica.workload for replica in self.missing if replica.ready and replica.workload
        )

    def effects(self) -> dict[str, Effect]:
        missing = self._missing_counts()
        ready = self.source.ready
        effects = {
            name: Effect(
                name, ready[name], lowest, ready[name] - missing[name], voluntary=not self.lost
            )
            for name, lowest in sorted(self._lowest.items())
        }
        for replica in self.placement.moved:
            if not (replica.ready and (effect := effects.get(replica.workload))):
                continue

            effect.stateful |= replica.controller == "StatefulSet" or replica.has_operator
            effect.desired = self.source.desired.get(replica.workload, 0)
            effect.preempted |= replica in self.victims
            if replica in self.missing:
                effect.cause = effect.cause or self.missing[replica]
                is_certain = replica not in self.pending or (
                    effect.cause and effect.cause.code == "volume-topology"
                )
                if not is_certain and (scheduler := other_scheduler(replica)):
                    effect.mitigation = f"scheduler {scheduler} may decide differently"
                continue

            replacement = self.admission.replacement(replica)
            if self.placement.node_of(replica) in self.retired:
                effect.conditions.append(
                    "the drained nodes stay, since its new pods tolerate the cordon"
                )
                effect.stays_on_drained_node = True

            effect.conditions = list(dict.fromkeys([*effect.conditions, *replacement.conditions]))
            effect.webhooks = sorted(
                {webhook.configuration["name"] for webhook in replacement.webhooks}
            )

        self._mark_races_for_quota(effects)
        return effects

    def _mark_races_for_quota(self, effects: dict[str, Effect]) -> None:
        """Controllers race for the rest of an exceeded quota, so any of their workloads may be the one that loses."""
        causes = {
            r.namespace: cause
            for r, cause in self.missing.items()
            if cause and cause.code == "quota"
        }
        for namespace, cause in causes.items():
            moved = (replica for replica in self.placement.moved if replica.namespace == namespace)
            rivals = {
                replica.workload
                for replica in moved
                if self.admission.replacement(replica).exceeds_quota
            }
            for name in rivals & effects.keys():
                effects[name].cause = effects[name].cause or cause
                effects[name].order_dependent = len(rivals) > 1
