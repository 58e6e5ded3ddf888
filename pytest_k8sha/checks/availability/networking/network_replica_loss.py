"""Stops one replica of a network add-on's component, and checks that the others do its work."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import RECOVERY
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing import changes, probe_pods
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.faults.stopped_containers import stopped
from pytest_k8sha.models.routes.network_components import (
    FLOW_RELAYS,
    NETWORK_COMPONENTS,
    FlowRelay,
    installed,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.models.routes.network_components import Replicas

MAX_NODES = 20
"""The number of nodes that get new pods."""
MAX_LOSSES = 3
"""The number of replicas that are stopped, one after the other, if a component has no leader."""
RESTART_TIMEOUT = 300.0
CODES = {
    changes.ADDRESSES: "no-addresses",
    changes.ENFORCED: "policy-not-enforced",
    changes.LIFTED: "policy-not-lifted",
}


@check(
    "AVL-CNI-001",
    "New pods get addresses and new NetworkPolicies take effect while one replica of the network add-on is lost",
    severity="high",
    impact="disrupt",
    why="Running pods keep their network, so the loss shows only when a rollout hangs or a policy is not enforced.",
    remedy="Run at least two replicas on separate nodes, and check that the others take over.",
    controls=[*RECOVERY, "NIST-800-53r5:SC-7"],
    requires=["any:network_components", "nodes:real"],
    causes=[Cause("network-replica-loss")],
)
def check_replica_loss(
    cluster: ConnectedCluster, namespace: str, thresholds: Thresholds, judge: Judge
) -> None:
    """The check stops the leader of Cilium's operator, or up to three replicas of Typha one after the
    other. It measures these steps before the fault, as the positive control, and again while the
    replica is stopped:

    - Another replica holds the operator's Lease.
    - A new pod with new labels on each node (at most 20) answers a client pod.
    - With a new NetworkPolicy, one port of each new pod stops answering, while a second port, which
      the policy allows, still does.
    - After the policy is deleted, both ports answer again.

    Nothing is stopped unless all replicas are ready. An operator or a Typha with one replica fails
    without a fault.

    Each step has 60 s, which `--k8sha-objective "network within 90s"` changes. The container gets
    SIGTERM, and cannot restart until the check, or `k8sha recover`, restores it.

    The operator releases its Lease on SIGTERM, so a lost node takes up to 15 s longer than the
    measured time. Typha closes its connections on SIGTERM, so the agents also notice a lost node
    later.
    """
    limit = thresholds["network"].within
    for replicas in installed(cluster, NETWORK_COMPONENTS):
        try:
            _require_ready(replicas)
            if len(replicas.pods) == 1:
                observation = "it has one replica, so none can take over; it was not stopped"
                remedy = replicas.component.scale_remedy
                judge.failed(
                    _subject(replicas), seen=observation, remedy=remedy, code="one-replica"
                )
                continue

            with (
                ClusterLock(cluster, "network", RESTART_TIMEOUT),
                _network_changes(cluster, judge, namespace) as network,
            ):
                _lose_each_replica(network, judge, replicas, limit)
        except K8shaError as error:
            judge.inconclusive(_subject(replicas), str(error))


def _require_ready(replicas: Replicas) -> None:
    if not replicas.pods or len(replicas.ready) < len(replicas.pods):
        problem = f"none was stopped, because {len(replicas.ready)} of {len(replicas.pods)} replicas are ready"
        raise Inconclusive(problem)


@contextmanager
def _network_changes(
    cluster: ConnectedCluster, judge: Judge, namespace: str
) -> Iterator[changes.NetworkChanges]:
    """Starts a client pod, and yields the changes to pods and policies that are measured from it."""
    nodes = probe_pods.usable_node_names(cluster)
    if len(nodes) > MAX_NODES:
        judge.skipped(
            f"{len(nodes) - MAX_NODES} nodes", f"new pods are started on only {MAX_NODES} nodes"
        )

    client = probe_pods.pod_of(
        nonce("client"), {}, nodes[0], probe_pods.ensure_image(cluster), (tenant_pods.PORT,)
    )
    client["metadata"]["namespace"] = namespace
    with tenant_pods.serving(cluster, [client]) as (pod,):
        yield changes.NetworkChanges(
            cluster, namespace, nodes[:MAX_NODES], tenant_pods.agent(cluster, pod)
        )


def _lose_each_replica(
    network: changes.NetworkChanges, judge: Judge, replicas: Replicas, limit: float
) -> None:
    """Measures the network changes without a fault, then with each replica stopped. Ends at the first failure."""
    cluster = network.cluster
    baseline = {step.name: step for step in network.measure(max(limit, probe_pods.START_DEADLINE))}
    for step in baseline.values():
        if step.problem:
            raise Inconclusive(f"none was stopped, because even without a fault, {step.problem}")
        judge.measure(f"{replicas}: {step.name}, without a fault", step.seconds, "s")

    for victim in _replicas_to_stop(cluster, judge, replicas):
        with stopped(cluster, victim, replicas.component.container) as fault:
            failed = not _judge_takeover(cluster, judge, replicas, victim, fault.start, limit)
            steps = network.measure(limit)

        judge_steps(judge, replicas, name_of(victim), steps, baseline, limit)
        try:
            goal = "the replica is ready"
            helper_pods.wait_for(
                cluster, [victim], what=goal, timeout=RESTART_TIMEOUT, until=is_serving
            )
        except WaitTimeout as error:
            remedy = f"read the log of pod {replicas.namespace}/{name_of(victim)}"
            judge.failed(
                _subject(replicas, "restart"), seen=str(error), remedy=remedy, code="not-restarted"
            )
            return

        if failed or any(step.problem for step in steps):
            return


def _subject(replicas: Replicas, aspect: str = "") -> Subject:
    return Subject(
        f"{replicas}: {aspect}" if aspect else replicas, ObjectRef.for_name(str(replicas))
    )


def _replicas_to_stop(
    cluster: ConnectedCluster, judge: Judge, replicas: Replicas
) -> Sequence[Object]:
    """Returns the leader. Without one, each agent depends on any one of the replicas, so they are stopped in turn."""
    find_leader = replicas.component.leader
    if find_leader is None:
        for pod in replicas.pods[MAX_LOSSES:]:
            judge.skipped(
                f"{replicas}: loss of {name_of(pod)}", f"only {MAX_LOSSES} replicas are stopped"
            )
        return replicas.pods[:MAX_LOSSES]

    leader = find_leader(cluster, replicas.pods)
    if leader is None:
        raise Inconclusive("none was stopped, because none of its pods is known to be the leader")
    return [leader]


def _judge_takeover(
    cluster: ConnectedCluster,
    judge: Judge,
    replicas: Replicas,
    victim: Object,
    start: float,
    limit: float,
) -> bool:
    """Returns whether another replica became the leader in time, if the component has one."""
    find_leader = replicas.component.leader
    if find_leader is None:
        return True

    subject = _subject(replicas, "another replica takes over")
    deadline = clock.Deadline(limit)
    while not (leader := find_leader(cluster, replicas.pods)) or name_of(leader) == name_of(victim):
        if deadline.passed:
            observation = f"no other replica became the leader within {limit:g} s after {name_of(victim)} was stopped"
            judge.failed(
                subject, seen=observation, remedy=replicas.component.loss_remedy, code="no-takeover"
            )
            return False
        clock.pause(0.5)

    seconds = clock.now() - start
    judge.measure(str(subject), seconds, "s")
    judge.passed(
        subject,
        f"{name_of(leader)} was the leader {seconds:.1f} s after the request to stop {name_of(victim)}",
    )
    return True


def judge_steps(
    judge: Judge,
    replicas: Replicas,
    victim: str,
    steps: Sequence[changes.TimedChange],
    baseline: Mapping[str, changes.TimedChange],
    limit: float,
) -> None:
    """Checks each network change that was measured while the pod ``victim`` was stopped.

    A step that is too slow even without a fault says nothing about the loss.
    """
    for step in steps:
        subject = _subject(replicas, step.name)
        usual = baseline[step.name].seconds
        if not step.problem:
            judge.measure(f"{subject}, without {victim}", step.seconds, "s")
            judge.passed(
                subject,
                f"within {step.seconds:.1f} s while {victim} was stopped, and {usual:.1f} s before",
            )
        elif usual > limit:
            judge.inconclusive(
                subject, f"{step.problem}, but it took {usual:.0f} s without a fault too"
            )
        else:
            observation = (
                f"{step.problem}, while {victim} was stopped; it took {usual:.1f} s before"
            )
            judge.failed(
                subject,
                seen=observation,
                remedy=replicas.component.loss_remedy,
                code=CODES[step.name],
            )

    for name in list(baseline)[len(steps) :]:
        judge.skipped(f"{replicas}: {name}", "the step before it failed")


@check(
    "AVL-CNI-002",
    "The relay of network flows keeps its connections to all nodes when a replica is lost, and regains them",
    severity="medium",
    impact="disrupt",
    why="A relay is ready as soon as it reaches one node, and then omits the flows of all others without an error.",
    remedy="Check the relay's log, the Service through which it finds the agents, and its certificates.",
    controls=RECOVERY,
    requires=["any:flow_relays", "nodes:real"],
    causes=[
        Cause(
            "flow-relay-without-peers",
            "maintenance",
            "The relay of {object} does not collect the network flows of every node",
            object="cluster",
        )
    ],
)
def check_relay_loss(cluster: ConnectedCluster, thresholds: Thresholds, judge: Judge) -> None:
    """The check stops one replica of Hubble Relay. The others must stay connected to every node that
    has a ready agent, and the restarted one must connect to all of them again. The check runs
    `hubble list nodes` in the pod of an agent, so it is inconclusive if the relay serves TLS.
    """
    limit = thresholds["network"].within
    for replicas in installed(cluster, FLOW_RELAYS):
        try:
            _require_ready(replicas)
            with ClusterLock(cluster, "network", RESTART_TIMEOUT):
                _lose_relay(cluster, judge, replicas, limit)
        except K8shaError as error:
            judge.inconclusive(_subject(replicas), str(error))


def _lose_relay(cluster: ConnectedCluster, judge: Judge, replicas: Replicas, limit: float) -> None:
    """Checks the relay's connections to the nodes before, while and after its first replica is stopped."""
    relay = replicas.component
    victim, *survivors = replicas.pods
    assert isinstance(relay, FlowRelay)  # noqa: S101 - it comes from FLOW_RELAYS

    def judge_peers(pod: Object, when: str, code: str) -> bool:
        deadline = clock.Deadline(limit)
        while not all((peers := relay.peers(cluster, pod)).values()) and not deadline.passed:
            clock.pause(1.0)

        missing = sorted(node for node, connected in peers.items() if not connected)
        observation = (
            f"{name_of(pod)} is connected to {len(peers) - len(missing)} of {len(peers)} nodes"
        )
        if missing:
            observation = f"{observation} after {limit:g} s, and not to {', '.join(missing[:5])}"
        return judge.that(
            not missing,
            _subject(replicas, when),
            seen=observation,
            remedy=relay.loss_remedy,
            code=code,
        )

    if not all(judge_peers(pod, "before the fault", "peers-missing") for pod in replicas.pods):
        return

    with stopped(cluster, victim, relay.container):
        for pod in survivors:
            judge_peers(pod, "while another replica is stopped", "peers-lost")

    if not survivors:
        judge.skipped(f"{replicas}: while another replica is stopped", "it has one replica")

    start = clock.now()
    if judge_peers(victim, "after its restart", "peers-not-regained"):
        judge.measure(
            f"{replicas}: connected to all nodes after its restart", clock.now() - start, "s"
        )
