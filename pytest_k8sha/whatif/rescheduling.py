"""Replaces deleted pods, as their controllers would, and counts the ready replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes import node_affinity, pod_quotas, pod_resources
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.rollouts import ordinal_of
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.admission import Admission, other_scheduler
from pytest_k8sha.whatif.outcomes import CAPACITY, Cause, WorkloadEffect

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.placement import Placement
    from pytest_k8sha.whatif.replicas import Replica

_MAX_ROUNDS = 1000


class Rescheduling:
    """The state of one scenario: the nodes that are gone, and the replicas that lack a running pod.

    A scenario calls `deleted` for the pods that it removes, `replace` to let the scheduler place new ones, and
    `effects` for the result.
    """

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
        """The replicas that the scheduler has preempted."""
        self._final: set[Replica] = set()
        """The missing replicas for which no replacement is tried."""
        self._lowest: dict[str, int] = {}
        """For each affected workload, the fewest ready replicas so far."""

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
        """Gives a batch of new pods to the scheduler, and records which are placed, Pending or preempted."""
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
            self.pending.clear()  # the victims may have left room for these too
        elif len(messages) < len(batch):  # the new pods may satisfy the rules of the pending ones
            retried = ("pod affinity", "topology spread")
            self.pending = {
                r: text
                for r, text in self.pending.items()
                if not any(rule in text for rule in retried)
            }

    def _admitted(self, replicas: Iterable[Replica]) -> dict[Replica, Object]:
        """Returns the new pods that reach the scheduler, and records the cause for the other replicas."""
        batch: dict[Replica, Object] = {}
        for replica in self._in_order(replicas):
            self.missing[replica] = self._rejection(replica, batch)
            if not self.missing[replica]:
                batch[replica] = self._manifest(replica)
        return batch

    def _manifest(self, replica: Replica) -> Object:
        manifest = self.admission.manifest(replica)
        # A pod with nodeName bypasses the scheduler, and so ignores a cordon. This affinity imitates that.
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
        """Sorts by `queue_position`. Among equal pods, the workloads take turns."""
        turns: Counter[str] = Counter()

        def key(replica: Replica) -> tuple[float, ...]:
            turns[replica.workload] += 1
            manifest = self.admission.replacement(replica).manifest
            return *queue_position(manifest), turns[replica.workload]

        return sorted(replicas, key=key)

    def _rejection(self, replica: Replica, batch: dict[Replica, Object]) -> Cause | None:
        """Returns why no new pod of a replica reaches the scheduler. ``batch`` has the pods admitted before it."""
        replacement = self.admission.replacement(replica)
        cause = (
            replacement.cause or self._node_name_cause(replica) or self._start_order_cause(replica)
        )
        if cause:
            return cause

        for webhook in replacement.webhooks:
            if webhook.servers is not None and not any(map(self.is_running, webhook.servers)):
                text = f"webhook {webhook.configuration['name']} has no ready pod, so new pods are rejected"
                return Cause("webhook-unavailable", text)

        if replacement.exceeds_quota:
            return self._quota_cause(replica, replacement.manifest, batch)
        return None

    def _node_name_cause(self, replica: Replica) -> Cause | None:
        if replica.returns_to_node and replica.node in self.lost | self.cordoned:
            text = f"it returns only when node {replica.node} is schedulable again"
            return Cause("node-name", text)

        node = replica.template.get("nodeName")
        if node in self.lost or node in self.retired:
            return Cause("node-name", "its pod template sets nodeName")
        return None

    def _start_order_cause(self, replica: Replica) -> Cause | None:
        """Returns the cause if a pod has to wait for another one of its StatefulSet.

        A StatefulSet may create a pod only when those with lower ordinals are ready.
        """
        for earlier in self._predecessors(replica):
            if not earlier.ready:
                text = f"its pods start in order, and {name_of(earlier.pod)} is not ready"
                return Cause("ordered-start", text)

            # A shortage counts all pods, so those after a pod without room are tried too.
            cause = self.missing.get(earlier)
            if cause and cause.code != CAPACITY:
                return cause
        return None

    def _predecessors(self, replica: Replica) -> list[Replica]:
        """Returns the replicas that must be ready before a built-in StatefulSet creates this one."""
        if replica.controller != "StatefulSet" or replica.has_operator:
            return []

        name = owner_of(replica.pod)["name"]
        owner = self.source.find("statefulsets.apps", name, replica.namespace)
        if not owner or value_at(owner, "spec.podManagementPolicy") == "Parallel":
            return []

        keys = (f"{replica.namespace}/{name}-{n}" for n in range(ordinal_of(replica.pod)))
        return list(filter(None, map(self.source.by_revision.get, keys)))

    def _quota_cause(
        self, replica: Replica, manifest: Object, batch: dict[Replica, Object]
    ) -> Cause | None:
        """Evaluates the quotas of a namespace, with the pods that the scenario has removed and added so far."""
        removed = []
        added = []
        for other in self.placement.moved:
            # A pod that stays on a lost node still counts.
            if other.namespace != replica.namespace or other in self._final:
                continue

            removed.append(other.pod)
            if other in batch or other in self.pending or self.is_running(other):
                added.append(self.admission.manifest(other))

        quotas = self.admission.quotas[replica.namespace]
        reason = pod_quotas.rejection(quotas, manifest, removed, added)
        if not reason:
            return None
        return Cause("quota", f"a quota rejects a new pod ({reason})")

    def is_running(self, replica: Replica) -> bool:
        node = self.placement.node_of(replica)
        return bool(node) and node not in self.lost

    def _missing_counts(self) -> Counter[str]:
        return Counter(
            replica.workload for replica in self.missing if replica.ready and replica.workload
        )

    def effects(self) -> dict[str, WorkloadEffect]:
        """Returns the effect on each workload that has lost a ready pod so far."""
        missing = self._missing_counts()
        effects = {}
        for name, lowest in sorted(self._lowest.items()):
            before = self.source.ready[name]
            after = before - missing[name]
            effects[name] = WorkloadEffect(name, before, lowest, after, voluntary=not self.lost)

        for replica in self.placement.moved:
            effect = effects.get(replica.workload)
            if not (replica.ready and effect):
                continue

            effect.stateful |= replica.controller == "StatefulSet" or replica.has_operator
            effect.desired = self.source.desired.get(replica.workload, 0)
            effect.preempted |= replica in self.victims
            if replica in self.missing:
                self._add_missing_pod(effect, replica)
            else:
                self._add_replaced_pod(effect, replica)

        self._mark_races_for_quota(effects)
        return effects

    def _add_missing_pod(self, effect: WorkloadEffect, replica: Replica) -> None:
        effect.cause = effect.cause or self.missing[replica]

        # Only the default scheduler runs on the copy, but no other one could move a volume either.
        is_tied_to_volume = effect.cause and effect.cause.code == "volume-topology"
        if replica in self.pending and not is_tied_to_volume:
            scheduler = other_scheduler(replica)
            if scheduler:
                effect.mitigation = f"scheduler {scheduler} may decide differently"

    def _add_replaced_pod(self, effect: WorkloadEffect, replica: Replica) -> None:
        replacement = self.admission.replacement(replica)
        if self.placement.node_of(replica) in self.retired:
            condition = "the drained nodes stay, since its new pods tolerate the cordon"
            effect.conditions.append(condition)
            effect.stays_on_drained_node = True

        effect.conditions = list(dict.fromkeys([*effect.conditions, *replacement.conditions]))
        doubts = self.admission.next_pods.of(replica).doubts
        effect.doubts = list(dict.fromkeys([*effect.doubts, *doubts]))
        effect.webhooks = sorted({hook.configuration["name"] for hook in replacement.webhooks})

    def _mark_races_for_quota(self, effects: dict[str, WorkloadEffect]) -> None:
        """Gives the cause ``quota`` to all workloads whose new pods compete for an exceeded quota.

        Controllers race for the rest of an exceeded quota, so any of their workloads may be the one that loses.
        """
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


def queue_position(pod: Object) -> tuple[float, ...]:
    """Orders by priority, as the scheduler does. Then small pods come first, leaving the least room for large ones."""
    requests = pod_resources.requests(pod["spec"])
    size = (float(requests.get(name, 0)) for name in ("cpu", "memory"))
    return -(pod["spec"].get("priority") or 0), *size
