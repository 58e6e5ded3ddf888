"""Measures how long the pods of a lost node or zone take to be evicted and replaced.

The loss is an experiment. A canary pod shows how quickly the cluster reacts. Each workload with a pod there is
evaluated by how long that pod is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.disruptions.lost_nodes import AffectedWorkload, affected_by
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.taints import UNREACHABLE
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    StateRecorder,
)
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.models.workloads.model import Inventory, Workload

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.engine import Observation, Plan
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.probes.cluster_health.failure_domains import Place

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
_ALL_READY = "all replicas are ready"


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
        self._judges = judges
        self._place = domain
        self._allowed = allowed
        self._begun = 0.0
        """When the fault began, on the monotonic clock."""

        def incomplete(state: ClusterState) -> dict[Subject, str]:
            return incomplete_workloads(inventory.scalable, domain.nodes, state)

        with StateRecorder(cluster) as recorder:
            recorder.until(
                lambda state: not incomplete(state), timeout=READY_TIMEOUT, what=_ALL_READY
            )

        degraded = incomplete(recorder.last)
        for judge in judges.values():
            for workload, readiness in degraded.items():
                reason = f"before the loss {readiness}: missing replicas cannot be attributed to it"
                judge.inconclusive(workload, reason)

        healthy = [workload for workload in inventory.scalable if str(workload) not in degraded]
        self._subjects = affected_by(domain.nodes, healthy, recorder.last)

        control = Workload(cluster.resource("apps/v1", "Deployment").get("canary", namespace))
        self._control = AffectedWorkload(control, domain.nodes, recorder.last.of(control))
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
            with StateRecorder(cluster) as recorder, experiment.running():
                self.observe(experiment, recorder)
        finally:
            cluster.snapshot.forget()

        self.finish(experiment)

    def observe(self, experiment: Experiment, recorder: StateRecorder) -> None:
        """Waits for the replacement pods and checks them, while an experiment of `engine` keeps the fault active."""
        self._begun = experiment.report.injected[0]
        self._await_replacements(recorder)
        for domain, judge in self._judges.items():
            _measure(judge, f"{domain.sort} not ready after", self.engine.noticed, self._begun)
            self._judge_all(judge, domain, recorder)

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

        def all_ready(state: ClusterState) -> bool:  # as the next check requires
            workloads = [subject.workload for subject in self._subjects]
            return all(len(state.ready(workload)) >= workload.replicas for workload in workloads)

        with StateRecorder(self._cluster) as recorder:
            recorder.until(all_ready, timeout=READY_TIMEOUT, what=_ALL_READY)
        self._cluster.snapshot.forget()

    def _await_replacements(self, recorder: StateRecorder) -> None:
        """Waits until the pods are evicted and replaced, or until waiting cannot change the verdict."""
        goal = f"the pods of {self._place} are evicted after their tolerationSeconds, and replaced"

        # Always wait for the canary, which is the positive control.
        canary_timeout = NODE_EVICTION_INTERVAL * len(self._place.nodes) + SCHEDULING_TIMEOUT
        timeout = max(self._remaining, canary_timeout)
        if not recorder.until(self._control.is_replaced, timeout=timeout, what=goal):
            return

        awaited = [each for each in self._subjects if not each.tolerates_loss(self._allowed)]

        def wait(is_done: Callable[[AffectedWorkload, ClusterState], bool], timeout: float) -> None:
            recorder.until(
                lambda state: all(is_done(subject, state) for subject in awaited),
                timeout=timeout,
                what=goal,
            )

        def is_final(subject: AffectedWorkload, state: ClusterState) -> bool:
            # A cluster that the run created has no autoscaler, so an unschedulable pod stays so.
            is_stuck = self._cluster.state.made and _why_unscheduled(subject, state)
            return subject.is_settled(state) or bool(is_stuck)

        wait(AffectedWorkload.is_evicted, self._remaining)
        wait(AffectedWorkload.is_settled, min(SCHEDULING_TIMEOUT, self._remaining))
        wait(is_final, self._remaining)

    def _judge_all(self, judge: Judge, place: Place, recorder: StateRecorder) -> None:
        """Judges each workload, provided that the canary was replaced."""
        control = recorder.moment(self._control.is_replaced, since=self._begun)
        description = f"a canary on {place} that tolerates its loss for 1 s is replaced"
        if not judge.control(control.hi is not None, description):
            return
        _measure(judge, "canary replaced after", control)

        # If another node's readiness changed too, a missing replica may not be due to this loss.
        now = _other_node_conditions(self._cluster, self._place.nodes)
        changed = {
            name: now.get(name, "gone")
            for name, was in self._other_nodes.items()
            if now.get(name, "gone") != was
        }

        for subject in self._subjects:
            has_settled = recorder.moment(subject.is_settled, since=self._begun).hi is not None
            if changed and not has_settled and subject.tolerated is not None:
                details = ", ".join(
                    f"{name} ({readiness})" for name, readiness in sorted(changed.items())
                )
                judge.inconclusive(
                    subject.workload, f"the readiness of other nodes changed meanwhile: {details}"
                )
            else:
                self._judge_workload(judge, place, subject, recorder)

        if not self._subjects:
            judge.passed("the canary", f"no workload had a pod on {place}; replaced {control}")

    @property
    def _remaining(self) -> float:
        """Returns the seconds until the time limit is certainly exceeded."""
        return max(0.0, self._begun + self._allowed + _WAIT_MARGIN - clock.now())

    def _judge_workload(
        self, judge: Judge, place: Place, subject: AffectedWorkload, recorder: StateRecorder
    ) -> None:
        """Checks that a workload's lost pods were replaced in time, or that a StatefulSet kept a ready replica."""
        workload = subject.workload
        evicted = recorder.moment(subject.is_evicted, since=self._begun)
        replaced = recorder.moment(subject.is_replaced, since=self._begun)
        is_evicted = evicted.hi is not None
        waiting = _why_unscheduled(subject, recorder.last)

        where = f"its pod on {place}"
        progress = f"{where}: {evicted.describe('evicted')}, {replaced.describe('replaced')}"
        rule = f"the pods of a lost {place.sort} are evicted, and replaced within {self._allowed:g} s of its loss"
        fault = f"{'' if place.zone else 'node '}{place} is lost"
        name = f"{workload} replaced after"
        duration = MeasuredDuration.until(
            replaced, workload, fault, "replaced", self._allowed, name
        )
        if subject.tolerates_loss(self._allowed) and not is_evicted:
            how_long = "for ever" if subject.tolerated is None else f"for {subject.tolerated:g} s"
            duration.missed(
                judge,
                seen=f"{where} tolerates {UNREACHABLE} {how_long}: {evicted.describe('evicted')}, and "
                "the canary was replaced",
                rule=rule,
                remedy="limit the toleration in spec.template.spec.tolerations to the key of your taint, or lower its "
                "tolerationSeconds; one with operator Exists alone tolerates everything",
            )
        elif subject.stateful and is_evicted:
            # At most one pod per name may run, so the pod stays until its kubelet confirms the deletion or the node is
            # marked out of service.
            _measure(judge, f"{workload} evicted after", evicted)
            states = recorder.within(self.engine.noticed.hi or self._begun)
            least = min(state.ready_outside(workload, place.nodes) for state in states)
            judge.that(
                least >= 1 or replaced.hi is not None,
                workload,
                seen=f"evicted {evicted}; {least} other replicas stayed ready, and the lost one waits "
                "for its node, because at most one pod per name may run",
                rule="a StatefulSet keeps a ready replica while a node is lost",
                remedy="replicate its data to other nodes, with failover; to release the pods of a lost node, "
                "first make sure that it is powered off, then taint it node.kubernetes.io/out-of-service",
                code="no-ready-replica",
            )
        elif is_evicted and replaced.hi is None and waiting:
            duration.missed(
                judge,
                seen=f"{progress}: {waiting}",
                rule=rule,
                remedy="leave room for a replacement: nodeTaintsPolicy: Honor in "
                "spec.template.spec.topologySpreadConstraints, spare capacity, no spec.template.spec.nodeSelector "
                "for one node",
            )
        else:
            remedy = "lower the tolerationSeconds of the pods, and check how long a new pod takes to become ready"
            duration.judge(judge, seen=progress, rule=rule, remedy=remedy)


def incomplete_workloads(
    workloads: Iterable[Workload], nodes: Container[str], state: ClusterState
) -> dict[Subject, str]:
    """Returns the workloads with pods on these nodes that have fewer ready pods than replicas, with their counts."""
    incomplete = {}
    for workload in workloads:
        pods = [pod for pod in state.of(workload) if not pod.leaving]
        ready = len(state.ready(workload))
        if ready < workload.replicas and any(pod.node in nodes for pod in pods):
            incomplete[Subject(workload)] = f"{ready} of {workload.replicas} pods were ready"
    return incomplete


def _other_node_conditions(cluster: Cluster, lost: Container[str]) -> dict[str, str]:
    """Returns the Ready condition of each other node, and the time of its last change."""
    readiness = {}
    for node in cluster.resource("v1", "Node").list():
        name = node["metadata"]["name"]
        ready = condition(node, "Ready")
        if ready and name not in lost:
            readiness[name] = f"{ready['status']} since {ready.get('lastTransitionTime')}"
    return readiness


def _why_unscheduled(subject: AffectedWorkload, state: ClusterState) -> str:
    """Returns why the scheduler gives one of the workload's pods no node; empty if there is no such pod."""
    unscheduled = [pod for pod in state.of(subject.workload) if pod.trouble and not pod.node]
    return f"{unscheduled[0].name} is {unscheduled[0].trouble}" if unscheduled else ""


def _measure(judge: Judge, name: str, transition: ObservedTransition, since: float = 0.0) -> None:
    """Records the time of a transition, if it happened."""
    if transition.hi is not None:
        lo = round(max(0.0, transition.lo - since), 2)
        hi = round(transition.hi - since, 2)
        judge.measure(name, hi, "s", lo=lo, hi=hi)
