"""Measures how long the pods of a lost node or zone take to be evicted and replaced.

The loss is an experiment. A canary pod shows how quickly the cluster reacts. Each workload with a pod there is
evaluated by how long that pod is missing.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, RequestError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.taints import UNREACHABLE, longest_toleration
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.experiments.probes.cluster_health.failure_domains import Place, stands_on
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.engine import Observation, Plan
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.models.workloads.model import Inventory, Workload

NOT_READY_TIMEOUT = 75.0
"""The maximum seconds until an unresponsive node is NotReady: 50 s by default (40 s before 1.32), plus 50 %."""
NODE_EVICTION_INTERVAL = 10.0
"""Seconds between the evictions of two nodes in a zone (``--node-eviction-rate=0.1``)."""
SCHEDULING_TIMEOUT = 15.0
"""Seconds for the scheduler to place a replacement on a cluster that the run created. A pod still pending by then will
not fit while the node is lost, so the wait ends. On other clusters an autoscaler may add nodes."""
READY_TIMEOUT = 60.0
"""The maximum seconds to wait, before the loss, for all replicas of the node's workloads. Same as for the canary."""
_WAIT_MARGIN = 2.0
"""Seconds to wait for a replacement beyond the time limit, to be certain that the limit was exceeded."""
_POLL_INTERVAL = 0.15


@dataclass
class AffectedWorkload:
    """A workload with pods on the lost node, and what was observed of it.

    ``workload`` is None for the canary. ``names`` are its pods on the node, and ``wanted`` is its
    number of replicas. ``tolerated`` is the longest time, in seconds, for which one of those pods
    tolerates the loss; None is for ever.
    """

    name: str
    workload: Workload | None
    names: set[str]
    wanted: int
    tolerated: float | None
    evicted: ObservedTransition = field(default_factory=ObservedTransition)
    replaced: ObservedTransition = field(default_factory=ObservedTransition)
    least: int = 1_000_000
    """The lowest number of ready pods on other nodes in any poll. The default is above any real count."""
    waiting: str = ""
    """Why one of its pods was unschedulable at the last poll; empty if none was."""

    @classmethod
    def of(cls, name: str, workload: Workload | None, pods: list[Object]) -> AffectedWorkload:
        wanted = workload.replicas if workload else 1
        return cls(name, workload, set(map(name_of, pods)), wanted, longest_toleration(pods))

    @property
    def stateful(self) -> bool:
        return self.workload is not None and self.workload.kind == "StatefulSet"

    @property
    def gone(self) -> bool:
        """Whether its pods on the node were evicted."""
        return self.evicted.hi is not None

    @property
    def done(self) -> bool:
        """Whether the workload has recovered as far as it can without manual intervention."""
        return self.gone and (self.stateful or self.replaced.hi is not None)

    def tolerates_loss(self, allowed: float) -> bool:
        """Whether its pods tolerate the loss for longer than they may be missing."""
        return self.tolerated is None or self.tolerated > allowed


def watched(inventory: Inventory, nodes: Container[str]) -> list[AffectedWorkload]:
    """Returns the workloads with ready pods on these nodes."""
    affected = []
    for workload in inventory.scalable:
        pods = [p for p in inventory.pods_of(workload) if stands_on(p, nodes) and is_ready(p)]
        if pods:
            affected.append(AffectedWorkload.of(Subject(workload), workload, pods))
    return affected


class _NotReadyTimer(NodesEngine):
    """Records when the cluster marks the nodes as lost. Times are on the monotonic clock."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.noticed = ObservedTransition()

    def observe(self, plan: Plan) -> Observation:
        requested = clock.now()
        observation = super().observe(plan)
        self.noticed.look(so=observation.holds is True, asked=requested, answered=clock.now())
        return observation


class Rescheduling:
    """Measures the replacement of pods during one loss, and reports to the judge of each failure domain. All domains
    have the same nodes. The constructor creates the canary, and raises `Inconclusive` if it is scheduled elsewhere."""

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        inventory: Inventory,
        judges: Mapping[Place, Judge],
        allowed: float,
    ) -> None:
        domain = next(iter(judges))
        node = canary.placed(cluster, namespace, "canary", near=min(domain.nodes))
        if node not in domain.nodes:
            raise Inconclusive(f"the canary was meant for {domain}, but was scheduled on {node}")

        self._cluster = cluster
        self._namespace = namespace
        self._inventory = inventory
        self._judges = judges
        self._place = domain
        self._allowed = allowed
        self._begun = 0.0
        """When the fault began, on the monotonic clock."""

        canary_pods = canary.pods(cluster, namespace, "canary")
        self._control = AffectedWorkload.of("the canary", None, canary_pods)
        degraded = _await_incomplete(cluster, inventory, domain.nodes)
        for judge in judges.values():
            for name, readiness in degraded.items():
                judge.inconclusive(
                    name,
                    f"before the loss {readiness}: missing replicas cannot be attributed to it",
                )

        self._subjects = [
            subject for subject in watched(inventory, domain.nodes) if subject.name not in degraded
        ]
        self._other_nodes = _other_node_conditions(cluster, domain.nodes)
        self.engine = _NotReadyTimer(cluster)

    def run(self) -> None:
        """Stops the nodes, judges the replacement of their pods, and starts them again."""
        cluster = self._cluster
        domain = self._place
        noticed = NOT_READY_TIMEOUT + NODE_EVICTION_INTERVAL * (len(domain.nodes) - 1)
        experiment = node_fault(
            cluster,
            f"{domain.sort}-lost",
            "stop",
            domain.nodes,
            prove_within=noticed,
            engine=self.engine,
        )
        try:
            with experiment.running():
                self.observe(experiment)
        finally:
            cluster.snapshot.forget()

        self.finish(experiment)

    def observe(self, experiment: Experiment) -> None:
        """Waits for the replacement pods and checks them, while an experiment of `engine` keeps the fault active."""
        self._begun = experiment.report.injected[0]
        self._await_replacements()
        for domain, judge in self._judges.items():
            _measure(judge, f"{domain.sort} not ready after", self.engine.noticed, self._begun)
            self._judge_all(judge, domain)

    def finish(self, experiment: Experiment) -> None:
        """Measures the return of the nodes after the experiment, and waits for the affected workloads."""
        recover = experiment.report.phase("recover")
        steady = experiment.report.phase("steady after")
        for domain, judge in self._judges.items():
            if recover.ok and steady.ok:
                seconds = (steady.ended or 0.0) - recover.began
                judge.measure(f"{domain.sort} back after its loss", round(seconds, 2), "s")
            else:
                failed_phase = steady if recover.ok else recover
                judge.inconclusive(domain, f"it did not come back: {failed_phase.said}")

        cluster = self._cluster
        inventory = self._inventory
        lost = [subject.workload for subject in self._subjects if subject.workload]

        def all_ready() -> bool:  # as the next check requires
            _refresh_pods(cluster, inventory)
            return all(inventory.ready_count(workload) >= workload.replicas for workload in lost)

        wait_at_most(
            all_ready,
            goal="all replicas are ready again",
            timeout=READY_TIMEOUT,
            interval=_POLL_INTERVAL,
        )
        cluster.snapshot.forget()

    def _await_replacements(self) -> None:
        """Waits until the pods are evicted and replaced, or until waiting cannot change the verdict."""
        control = self._control
        awaited = [
            subject for subject in self._subjects if not subject.tolerates_loss(self._allowed)
        ]

        # Always wait for the canary, which is the positive control.
        canary_timeout = NODE_EVICTION_INTERVAL * len(self._place.nodes) + SCHEDULING_TIMEOUT
        self._wait(lambda: control.done, max(self._remaining, canary_timeout))
        if not control.done:
            return

        def are_evicted() -> bool:
            return all(subject.gone for subject in awaited)

        def are_replaced() -> bool:
            return all(subject.done for subject in awaited)

        def are_replaced_or_unschedulable() -> bool:
            return all(subject.done or subject.waiting for subject in awaited)

        self._wait(are_evicted, self._remaining)
        self._wait(are_replaced, min(SCHEDULING_TIMEOUT, self._remaining))

        # A cluster that the run created has no autoscaler, so an unschedulable pod stays so.
        if self._cluster.state.made:
            self._wait(are_replaced_or_unschedulable, self._remaining)
        else:
            self._wait(are_replaced, self._remaining)

    def _judge_all(self, judge: Judge, place: Place) -> None:
        """Judges each workload, provided that the canary was replaced."""
        control = self._control
        description = f"a canary on {place} that tolerates its loss for 1 s is replaced"
        if not judge.control(control.done, description):
            return
        _measure(judge, "canary replaced after", control.replaced)

        # If another node's readiness changed too, a missing replica may not be due to this loss.
        now = _other_node_conditions(self._cluster, self._place.nodes)
        changed = {
            name: now.get(name, "gone")
            for name, was in self._other_nodes.items()
            if now.get(name, "gone") != was
        }

        for subject in self._subjects:
            if changed and not subject.done and subject.tolerated is not None:
                details = ", ".join(
                    f"{name} ({readiness})" for name, readiness in sorted(changed.items())
                )
                judge.inconclusive(
                    subject.name, f"the readiness of other nodes changed meanwhile: {details}"
                )
            else:
                self._judge_workload(judge, place, subject)

        if not self._subjects:
            judge.passed(
                "the canary", f"no workload had a pod on {place}; replaced {control.replaced}"
            )

    @property
    def _remaining(self) -> float:
        """Returns the seconds until the time limit is certainly exceeded."""
        return max(0.0, self._begun + self._allowed + _WAIT_MARGIN - clock.now())

    def _wait(self, done: Callable[[], bool], timeout: float) -> None:
        """Polls until ``done``. A failed poll is ignored, and widens the error bars."""

        def poll() -> bool:
            with suppress(RequestError):
                self._poll_pods()
            return done()

        condition = (
            f"the pods of {self._place} are evicted after their tolerationSeconds, and replaced"
        )
        wait_at_most(poll, goal=condition, timeout=timeout, interval=_POLL_INTERVAL, growth=1.0)

    def _poll_pods(self) -> None:
        """Lists the pods once, and records which workloads are evicted or replaced by now."""
        asked = clock.now() - self._begun
        _refresh_pods(self._cluster, self._inventory)
        answered = clock.now() - self._begun

        for subject in (self._control, *self._subjects):
            workload_pods = self._pods_of(subject)
            lost = []
            ready_elsewhere = 0
            for pod in workload_pods:
                if stands_on(pod, self._place.nodes):
                    if name_of(pod) in subject.names:
                        lost.append(pod)
                elif pod["spec"].get("nodeName") and is_ready(pod):
                    ready_elsewhere += 1
            subject.least = min(subject.least, ready_elsewhere)

            # Without its kubelet, an evicted pod stays Terminating.
            is_evicted = all(is_being_deleted(pod) for pod in lost)
            subject.evicted.look(so=is_evicted, asked=asked, answered=answered)
            is_replaced = subject.gone and ready_elsewhere >= subject.wanted
            subject.replaced.look(so=is_replaced, asked=asked, answered=answered)

            reasons = [reason for reason in map(_why_unscheduled, workload_pods) if reason]
            subject.waiting = reasons[0] if reasons else ""

    def _pods_of(self, subject: AffectedWorkload) -> list[Object]:
        """Returns its pods, including those that terminate on the lost nodes."""
        pods_in = self._inventory.indexes.pods
        if subject.workload is None:
            return [pod for pod in pods_in[self._namespace] if canary.LABEL in labels_of(pod)]

        names = {name_of(pod) for pod in self._inventory.pods_of(subject.workload)} | subject.names
        return [pod for pod in pods_in[subject.workload.namespace] if name_of(pod) in names]

    def _judge_workload(self, judge: Judge, place: Place, subject: AffectedWorkload) -> None:
        """Checks that a workload's lost pods were replaced in time, or that a StatefulSet kept a ready replica."""
        where = f"its pod on {place}"
        progress = f"{where}: {subject.evicted.describe('evicted')}, {subject.replaced.describe('replaced')}"
        rule = f"the pods of a lost {place.sort} are evicted, and replaced within {self._allowed:g} s of its loss"
        fault = f"{'' if place.zone else 'node '}{place} is lost"
        name = f"{subject.name} replaced after"
        duration = MeasuredDuration.until(
            subject.replaced, subject.name, fault, "replaced", self._allowed, name
        )
        if subject.tolerates_loss(self._allowed) and not subject.gone:
            how_long = "for ever" if subject.tolerated is None else f"for {subject.tolerated:g} s"
            duration.missed(
                judge,
                seen=f"{where} tolerates {UNREACHABLE} {how_long}: {subject.evicted.describe('evicted')}, and "
                "the canary was replaced",
                rule=rule,
                remedy="limit the toleration in spec.template.spec.tolerations to the key of your taint, or lower its "
                "tolerationSeconds; one with operator Exists alone tolerates everything",
            )
        elif subject.stateful and subject.gone:
            # At most one pod per name may run, so the pod stays until its kubelet confirms the deletion or the node is
            # marked out of service.
            _measure(judge, f"{subject.name} evicted after", subject.evicted)
            judge.that(
                subject.least >= 1 or subject.replaced.hi is not None,
                subject.name,
                seen=f"evicted {subject.evicted}; {subject.least} other replicas stayed ready, and the lost one waits "
                "for its node, because at most one pod per name may run",
                rule="a StatefulSet keeps a ready replica while a node is lost",
                remedy="replicate its data to other nodes, with failover; to release the pods of a lost node, "
                "first make sure that it is powered off, then taint it node.kubernetes.io/out-of-service",
                code="no-ready-replica",
            )
        elif subject.gone and subject.replaced.hi is None and subject.waiting:
            duration.missed(
                judge,
                seen=f"{progress}: {subject.waiting}",
                rule=rule,
                remedy="leave room for a replacement: nodeTaintsPolicy: Honor in "
                "spec.template.spec.topologySpreadConstraints, spare capacity, no spec.template.spec.nodeSelector "
                "for one node",
            )
        else:
            remedy = "lower the tolerationSeconds of the pods, and check how long a new pod takes to become ready"
            duration.judge(judge, seen=progress, rule=rule, remedy=remedy)


def incomplete_workloads(inventory: Inventory, nodes: Container[str]) -> dict[str, str]:
    """Returns the workloads with pods on these nodes that have fewer ready pods than replicas, with their counts."""
    incomplete: dict[str, str] = {}
    for workload in inventory.scalable:
        pods = inventory.pods_of(workload)
        ready = inventory.ready_count(workload)
        if ready < workload.replicas and any(stands_on(pod, nodes) for pod in pods):
            incomplete[Subject(workload)] = f"{ready} of {workload.replicas} pods were ready"
    return incomplete


def _await_incomplete(
    cluster: Cluster, inventory: Inventory, nodes: Container[str]
) -> dict[str, str]:
    """Returns `incomplete_workloads` after waiting up to `READY_TIMEOUT` seconds for them. Updates the inventory."""

    def poll() -> dict[str, str]:
        _refresh_pods(cluster, inventory)
        return incomplete_workloads(inventory, nodes)

    with suppress(WaitTimeout):
        goal = "all replicas are ready"
        return eventually(
            poll, what=goal, timeout=READY_TIMEOUT, interval=_POLL_INTERVAL, accept=operator.not_
        )
    return poll()


def _refresh_pods(cluster: Cluster, inventory: Inventory) -> None:
    inventory.pods = cluster.resource("v1", "Pod").list()
    inventory.replica_sets = cluster.resource("apps/v1", "ReplicaSet").list()


def _other_node_conditions(cluster: Cluster, lost: Container[str]) -> dict[str, str]:
    """Returns the Ready condition of each other node, and the time of its last change."""
    readiness = {}
    for node in cluster.resource("v1", "Node").list():
        name = node["metadata"]["name"]
        ready = condition(node, "Ready")
        if ready and name not in lost:
            readiness[name] = f"{ready['status']} since {ready.get('lastTransitionTime')}"
    return readiness


def _why_unscheduled(pod: dict[str, Any]) -> str:
    failure = pod_diagnosis.of_scheduling(pod)
    if failure:
        return f"{name_of(pod)} is {failure.reason}: {failure.message}"
    return ""


def _measure(judge: Judge, name: str, transition: ObservedTransition, since: float = 0.0) -> None:
    """Records the time of a transition, if it happened."""
    if transition.hi is not None:
        lo = round(max(0.0, transition.lo - since), 2)
        hi = round(transition.hi - since, 2)
        judge.measure(name, hi, "s", lo=lo, hi=hi)
