"""Drains nodes. The disruption controller and the eviction API decide on each pod that a budget selects.

The exception is `Scenario.counted_budgets`, which the comparison before and after a change uses.
"""

from __future__ import annotations

from collections import defaultdict
from functools import partial
from itertools import chain, product
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import condition, is_observed
from pytest_k8sha.core.kubernetes.disruption_budgets import is_by_budget
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers
from pytest_k8sha.models.workloads.budget_arithmetic import bound_field
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.whatif.outcomes import Blocker, Cause, Scenario, ScenarioOutcome
from pytest_k8sha.whatif.pod_watch import TIMEOUT

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import ApiError
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.placement import Pod
    from pytest_k8sha.whatif.replicas import Replica, Source
    from pytest_k8sha.whatif.rescheduling import Rescheduling

_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


class Drain:
    """Runs one drain or upgrade scenario.

    After a budget has blocked a node, its pods stay, and the drain continues to find the other blockers.
    """

    def __init__(self, state: Rescheduling, scenario: Scenario) -> None:
        self._state = state
        self._placement = state.placement
        self._scenario = scenario
        self._blockers: dict[str, Blocker] = {}
        self._budgets = {
            r: state.source.inventory.budgets_of_pod(r.pod) for r in state.source.replicas
        }
        self._selected: defaultdict[str, list[Replica]] = defaultdict(list)
        for replica, selecting in self._budgets.items():
            for budget in selecting:
                self._selected[subject(budget)].append(replica)

    def run(self) -> ScenarioOutcome:
        nodes = self._scenario.nodes
        if self._scenario.action == "drain":
            self._cordon(*nodes)
            self._state.retired = set(nodes)
            for node in nodes:
                self._drain(node)
        else:
            for node in nodes:
                self._cordon(node)
                self._drain(node)
                self._cordon()
                self._replace()

        blockers = [
            *self._blockers.values(),
            *autoscaler_blockers(self._state.source, self._scenario),
        ]
        return ScenarioOutcome(self._scenario, self._state.effects(), blockers)

    def _cordon(self, *nodes: str) -> None:
        """Cordons exactly these nodes, and uncordons those that it cordoned before."""
        self._placement.taint(self._state.cordoned)
        self._placement.taint(nodes, _CORDON)
        self._state.cordoned = set(nodes)

    def _replace(self) -> None:
        """Schedules the replacements, and reports the status of those that a budget counts."""
        self._placement.write_status(
            [replica for replica in self._state.replace() if self._budgets[replica]]
        )

    def _drain(self, node: str) -> None:
        """Evicts the pods of a node in rounds, and replaces them after each. Stops when budgets refuse all the rest."""
        pods = self._placement.pods
        remaining = self._evictable_pods(node)
        settled = clock.Deadline(TIMEOUT)
        while remaining:
            # Without a budget, an eviction always succeeds.
            self._placement.delete([replica for replica in remaining if not self._budgets[replica]])

            protected = [replica for replica in remaining if self._budgets[replica]]
            current = self._current_budgets(protected)
            refused = self._evict(protected)
            if len(refused) == len(remaining):
                # The status may have been read before the controller saw an earlier deletion of pods.
                if self._allows_disruption(refused, current) and not settled.passed:
                    clock.pause(0.05)
                    continue

                handled = self._record_blockers(refused, node, current)
                if handled is None:
                    return

                self._placement.delete([handled])  # as its operator would
                refused.remove(handled)

            self._state.deleted([replica for replica in remaining if replica not in refused])
            self._replace()
            remaining = {
                replica: pod for replica, pod in remaining.items() if pods.get(replica) == pod
            }

    def _evictable_pods(self, node: str) -> dict[Replica, Pod]:
        pods = {}
        for replica, pod in self._placement.pods.items():
            if pod.node == node and not (replica.belongs_to_node or replica in self._state.missing):
                pods[replica] = pod
        return pods

    def _current_budgets(self, replicas: list[Replica]) -> dict[str, Object]:
        """Returns the budgets of the replicas by name, once their status reflects the current pods."""
        selecting = {}
        for replica in replicas:
            for budget in self._budgets[replica]:
                selecting[subject(budget)] = budget

        current = {}
        for name, budget in selecting.items():
            if name in self._scenario.counted_budgets:
                status = budget["status"] | {"disruptionsAllowed": self._disruptions_left(budget)}
                current[name] = budget | {"status": status}
            else:
                current[name] = self._await_status(budget)
        return current

    def _disruptions_left(self, budget: Object) -> int:
        """Returns how many more pods a counted budget lets go. Each pod that does not run takes one disruption."""
        selected = self._selected[subject(budget)]
        down = sum(not self._state.is_running(replica) for replica in selected)
        return max(0, int(budget["status"]["disruptionsAllowed"]) - down)

    def _allows_disruption(self, refused: list[Replica], current: dict[str, Object]) -> bool:
        """Whether the status of a budget contradicts a refusal. A pod with two budgets is refused in any case."""
        for replica in refused:
            budget, *overlapping = self._budgets[replica]
            if not overlapping and current[subject(budget)]["status"].get("disruptionsAllowed"):
                return True
        return False

    def _record_blockers(
        self, refused: list[Replica], node: str, current: dict[str, Object]
    ) -> Replica | None:
        """Records why pods are not evicted. If an operator moves one of them itself, returns that one."""
        blockers = {}
        for replica in refused:
            budget = current[subject(self._budgets[replica][0])]
            blockers[replica] = self._blocker(replica, node, budget)

        # The other pods may be evicted once that one has moved, so their budgets do not count yet.
        for replica, blocker in blockers.items():
            if blocker.handled:
                self._record(blocker)
                return replica

        for blocker in blockers.values():
            self._record(blocker)
        return None

    def _record(self, blocker: Blocker) -> None:
        """Keeps the first refusal of each budget that stops the drain."""
        earlier = self._blockers.get(blocker.subject)
        if earlier is None or earlier.handled:
            self._blockers[blocker.subject] = blocker

    def _evict(self, replicas: list[Replica]) -> list[Replica]:
        """Evicts pods. Returns those that a budget refuses, and raises any other error."""
        by_budget = grouped((subject(self._budgets[replica][0]), replica) for replica in replicas)
        counted = self._scenario.counted_budgets

        # Only the evictions of one budget depend on each other.
        requested = [group for name, group in by_budget.items() if name not in counted]
        errors = self._placement.evict_all(requested)

        refused = []
        for replica in replicas:
            if replica in errors:
                is_refused = _is_refusal(errors[replica])
            else:
                is_refused = not self._evict_counted(replica)
            if is_refused:
                refused.append(replica)
        return refused

    def _evict_counted(self, replica: Replica) -> bool:
        """Deletes a pod if its counted budget allows that."""
        is_allowed = self._disruptions_left(self._budgets[replica][0]) > 0
        if is_allowed:
            self._placement.delete([replica])
        return is_allowed

    def _await_status(self, budget: Object) -> Object:
        """Returns the budget, once its status reflects the current pods."""
        healthy = sum(
            r.ready and self._state.is_running(r) for r in self._selected[subject(budget)]
        )
        resource = self._placement.client.resource("policy/v1", "PodDisruptionBudget")
        name = name_of(budget)
        namespace = budget["metadata"]["namespace"]
        overlaps = any(self._budgets[replica][1:] for replica in self._selected[subject(budget)])

        def read() -> Object:
            # When a pod with several budgets changes, the controller updates only one of them.
            if overlaps:
                return resource.patch(
                    name, {"metadata": {"annotations": {"k8sha.dev/resync": nonce()}}}, namespace
                )
            return resource.get(name, namespace)

        def is_current(obj: Object) -> bool:
            status = obj.get("status") or {}
            counted = status.get("currentHealthy") == healthy and not status.get("disruptedPods")
            # The error that came from the source is redacted, so a different one is from the copy's controller.
            error = _sync_error(obj)
            if error:
                return error != _sync_error(budget)
            return is_observed(obj) and counted

        return eventually(
            read,
            what=f"{subject(budget)} of the copy counts {healthy} healthy pods",
            timeout=TIMEOUT,
            interval=0.1 if overlaps else 0.005,
            accept=is_current,
            describe=lambda obj: str(obj.get("status")),
        )

    def _blocker(self, replica: Replica, node: str, current: Object) -> Blocker:
        """Returns why the budget of a replica refuses its eviction. ``current`` is that budget on the copy."""
        budget, *overlapping = self._budgets[replica]
        state = self._state
        inventory = state.source.inventory
        ready = state.source.ready[replica.workload]
        blocker = partial(
            Blocker,
            Subject(budget),
            node,
            related=tuple(workload.ref for workload in inventory.selected_by(budget)),
            field=bound_field(budget),
            refused=(replica.workload, ready),
        )
        if overlapping:
            text = f"{name_of(overlapping[0])} selects the same pods, and a pod with two budgets cannot be evicted"
            return blocker(Cause("overlapping-budgets", text), field="spec.selector")

        error = _sync_error(current)
        if error:
            cause = Cause("budget-not-counted", f"its pods cannot be counted ({error})")
            unless = "" if _sync_error(budget) else "only the copy lacks the owner of the pods"
            return blocker(cause, unless)

        for other in self._selected[Subject(budget)]:
            missing = state.missing.get(other)
            if not (other.ready and missing):
                continue

            text = f"an evicted pod is not replaced, because {missing.text}"
            may_surge = other in state.pending and self._scenario.action == "upgrade"
            unless = "a node is added first" if may_surge else ""
            cause = Cause("replacement-not-ready", text, root=missing.root)
            return blocker(cause, unless, workload=other.workload)

        status = current["status"]
        counts = f"it requires {status['desiredHealthy']} healthy pods and has {status['currentHealthy']}"
        if status["desiredHealthy"] < status["expectedPods"]:
            cause = Cause("unhealthy-pods", counts)
        else:  # it would refuse even if all pods were ready
            cause = Cause("eviction-blocked", counts)
            handling = budgets.drain_handling(inventory, budget)
            if handling:
                text = f"it refuses an eviction on the copy, but {handling}"
                return blocker(cause, text, handled=True)

        # An operator can only move a role to another pod.
        owner = owner_of(budget)
        if owner and ready > 1:
            unless = f"the operator of {owner['kind']} {owner['name']} moves the pod first"
            return blocker(cause, unless)
        return blocker(cause)


def autoscaler_blockers(source: Source, scenario: Scenario) -> list[Blocker]:
    """Returns the pods that a node autoscaler does not evict, once for each owner."""
    autoscalers = NodeAutoscalers(source.inventory).by_name.values()
    replicas = chain.from_iterable(source.by_node[node] for node in scenario.nodes)

    blockers: dict[tuple[str, bool], Blocker] = {}
    for replica, autoscaler in product(replicas, autoscalers):
        for finding in autoscaler.pod_blockers(replica.owner, [replica.pod]):
            owner = replica.owner
            # A pod that is no replica of a workload, such as that of a Job, is only named.
            handled = not (finding.is_failed and replica.workload)
            if handled:
                unless = finding.seen
            elif scenario.action == "drain":
                unless = "kubectl drains the nodes"
            else:
                unless = ""  # in an upgrade, the autoscaler replaces its nodes itself

            cause = Cause("autoscaler-blocked", finding.seen, remedy=finding.remedy)
            refused = (owner, source.ready[owner])
            blocker = Blocker(owner, replica.node, cause, unless, handled, refused=refused)
            blockers.setdefault((owner, handled), blocker)
    return list(blockers.values())


def _is_refusal(error: ApiError | None) -> bool:
    """Whether a budget has refused an eviction. Raises any other error."""
    if error is None:
        return False
    if is_by_budget(error):
        return True
    raise error


def _sync_error(budget: Object) -> str:
    """Returns why the disruption controller cannot count the pods of a budget; empty if it can."""
    allowed = condition(budget, "DisruptionAllowed")
    if allowed.get("reason") != "SyncFailed":
        return ""
    return str(allowed.get("message") or "SyncFailed")
