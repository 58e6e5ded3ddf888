"""Control plane faults, injected through the cluster's provider.

`pytest_k8sha.clusters.faults` journals every fault. The effect is measured at the component's own address, because
another member may answer at the load-balanced address.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import etcd_space
from pytest_k8sha.clusters.kube.transport import tls_handshake
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    K8shaError,
    NotEvaluated,
    RequestError,
    UsageError,
)
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Listener
    from pytest_k8sha.experiments.faults.selection import Members
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec


DONE = {"kill": "killed", "freeze": "stopped", "cut": "cut off", "restart": "restarted"}
"""The past participle of some actions, for findings."""

_UNDONE_BY = {"freeze": "thaw", "fill": "relieve", "cut": "mend", "delay": "mend"}
"""The method of `Faults` that undoes an action. For the other actions it is ``start``."""

_MIN_READS = 3
_MAX_EXTRA_READS = 50


class NoLeader(EnvironmentFailure):
    """No member is the leader at the moment. An election takes a second or two."""

    retryable = True


class MembersEngine:
    """Stops, kills, freezes and restarts the components of control plane members (see `ChaosEngine`)."""

    name = "members"

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._instances_before: dict[Target, str] = {}
        self._baseline_latency: dict[Target, float] = {}

    def resolve(self, order: ExperimentSpec) -> Candidates:
        members = _members(order)
        running = set(self._cluster.faults.running(members.component))
        total = self._member_count()
        unknown = [number for number in members.numbers if number >= total]
        if unknown:
            problem = f"{order.name}: cluster {self._cluster.name} has no such member"
            raise UsageError(
                problem, value=", ".join(map(str, unknown)), allowed=map(str, range(total))
            )

        chosen = running & set(members.numbers) if members.numbers else running
        if members.which != "any":
            leader = self.leader(members.component)
            chosen &= {leader} if members.which == "leader" else running - {leader}

        targets = tuple(
            Target(members.component, f"member-{number}", member=number)
            for number in sorted(chosen)
        )
        return Candidates(targets, total, f"{members.component} members")

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        members = _members(order)
        if order.spec.action == "delay":
            return {}
        if order.spec.action == "fill":
            return {"outage": ["a full etcd rejects all writes"]}

        running = self._cluster.faults.running(members.component)
        risks = preflight.member_risks(
            members.component, self._member_count(), running, [t.member for t in chosen]
        )
        missing = set(members.numbers).difference(running) if chosen else ()
        risks["empty"] = [
            f"member {number} runs no {members.component}" for number in sorted(missing)
        ]
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:  # noqa: ARG002 - part of the Protocol
        return steady(self._cluster)

    def inject(self, plan: Plan) -> None:
        faults = self._cluster.faults
        action = plan.order.spec.action
        if action in {"cut", "delay"} and "faults:links" not in self._cluster.capabilities.known:
            problem = f"cluster {self._cluster.name} has no network links between its members that can be cut"
            raise NotEvaluated(problem, remedy="create it with several members and links=true")

        if action == "delay":
            minimum = 2 * (plan.order.spec.latency or 0.0)
            self._baseline_latency = {
                target: self._round_trip(target, minimum) for target in plan.targets
            }

        self._instances_before = {t: faults.instance(t.kind, t.member) for t in plan.targets}
        for target in plan.targets:
            if action == "delay":
                faults.delay(target.kind, target.member, plan.order.spec.latency or 0.0)
            else:  # the other actions are named after methods of `Faults`
                method = "kill" if action == "restart" else action
                getattr(faults, method)(target.kind, target.member)

        # Start only after all targets are killed, so that they are down together.
        if action == "restart":
            for target in plan.targets:
                faults.start(target.kind, target.member)

    def observe(self, plan: Plan) -> Observation:
        return Observation.all_of(
            [self._observe_target(plan.order, target) for target in plan.targets]
        )

    def lasts(self, plan: Plan) -> bool:
        return plan.order.spec.action != "restart"

    def recover(self, plan: Plan) -> None:
        plan.undo_each(lambda target: self.give_back(plan.order.spec.action, target))

    def give_back(self, action: str, target: Target) -> None:
        """Undoes an action on one target."""
        getattr(self._cluster.faults, _UNDONE_BY.get(action, "start"))(target.kind, target.member)

    def leader(self, component: str) -> int:
        """Returns the member that runs the component's leader. Raises `NoLeader` if there is none or it cannot be
        identified."""
        if component == "etcd":
            return etcd_leader(self._cluster)

        lease = control_plane.leader_leases(self._cluster).get(component)
        holder = ((lease or {}).get("spec") or {}).get("holderIdentity") or ""
        member = self._cluster.faults.member_of(holder) if holder else None
        if member is None:
            raise NoLeader(
                f"cannot identify the {component} leader ({holder or 'no Lease has a holder'})"
            )
        return member

    def _member_count(self) -> int:
        """Returns the number of members. The provider's list is preferred, because an API server that just started is
        not yet an endpoint of default/kubernetes."""
        listeners = self._cluster.provider.listeners(self._cluster.state)
        members = {listener.member for listener in listeners if listener.member >= 0}
        return len(members) or int(self._cluster.capabilities.counts.get("members") or 1)

    def _observe_target(self, experiment: ExperimentSpec, target: Target) -> Observation:
        """Measures the effect of the action on one member."""
        match experiment.spec.action:
            case "restart":
                return self._is_restarted(target)
            case "fill":
                alarmed = etcd_space.nospace_alarms(self._cluster.etcd)
                description = f"{etcd_space.ALARM} is raised by {', '.join(alarmed) or 'no member'}"
                return Observation(bool(alarmed), description)
            case "cut":
                return self._is_partitioned(target)
            case "delay":
                # The latency is for one way, so a round trip takes twice as long.
                return self._is_slow(target, 2 * (experiment.spec.latency or 0.0))
            # The process exists, but has no port to probe.
            case "freeze" if _listener(self._cluster, target) is None:
                halted = self._cluster.faults.halted(target.kind, target.member)
                state = "is stopped" if halted else "is still running"
                return Observation(halted, f"{target} {state}")
            case _:
                return is_silent(self._cluster, target)

    def _is_restarted(self, target: Target) -> Observation:
        instance = self._cluster.faults.instance(target.kind, target.member)
        if instance and instance != self._instances_before.get(target):
            return Observation(holds=True, seen=f"{target} is a new process")
        return Observation(holds=False, seen=f"{target} is still the same process")

    def _is_partitioned(self, target: Target) -> Observation:
        """Whether a member is partitioned: etcd then has no leader, and an API server fails its etcd readiness
        check."""
        if target.kind == "etcd":
            # etcd reports the id 0 if a member knows no leader.
            leader = self._cluster.etcd.status(target.member).leader
            reported = "no leader" if leader == "0" else f"leader {leader}"
            return Observation(leader == "0", f"{target} reports {reported}")

        try:
            health = control_plane.health(self._cluster, self._endpoint(target), "/readyz")
        except RequestError as error:
            return Observation(holds=True, seen=f"{target} is not ready: {error}")

        failed = [name for name in health.failed if name.startswith("etcd")]
        description = f"its checks {', '.join(failed)} fail" if failed else "its etcd checks pass"
        return Observation(bool(failed), f"{target}: {description}")

    def _is_slow(self, target: Target, minimum: float) -> Observation:
        """Whether the delay is in effect. A quorum read crosses the links at least once in each direction."""
        baseline = self._baseline_latency.get(target, 0.0)
        now = self._round_trip(target)
        description = (
            f"a read at {target} takes {1000 * now:.0f} ms, {1000 * baseline:.0f} ms before"
        )
        if baseline >= minimum:
            return Observation(
                holds=None, seen=f"{description}: it was already this slow before the fault"
            )

        return Observation(now >= minimum, description)

    def _round_trip(self, target: Target, enough: float = math.inf) -> float:
        """Returns the time of the fastest of several quorum reads, in seconds, since load on the machine only adds to
        it. Keeps trying, up to a limit, until a read is faster than ``enough``."""
        if target.kind == "etcd":
            read: Callable[[], object] = partial(
                self._cluster.etcd.healthy, target.member, timeout=10.0
            )
        else:
            url = self._endpoint(target).url
            client = self._cluster.client.at(url, server_name=control_plane.SERVER_NAME)
            read = partial(client.get, "/api/v1/namespaces/kube-system")

        read()  # the first read includes the TLS handshake
        best = min(_timed(read) for _ in range(_MIN_READS))
        for _ in range(_MAX_EXTRA_READS):
            if best < enough:
                break
            best = min(best, _timed(read))
        return best

    def _endpoint(self, target: Target) -> control_plane.Endpoint:
        """Returns the direct address of a member's API server, whether or not it is currently a listed endpoint."""
        listener = _listener(self._cluster, target)
        if listener is None:
            raise NotEvaluated(f"the address of {target} is unknown")
        return control_plane.Endpoint(
            listener.host, listener.port, f"https://{listener.host}:{listener.port}"
        )


def _timed(read: Callable[[], object]) -> float:
    start = clock.now()
    read()
    return clock.now() - start


def steady(cluster: ConnectedCluster) -> Observation:
    """Whether every API server reports ready, and every etcd member is healthy and follows the same leader."""
    servers = control_plane.known(cluster)
    answers = control_plane.answers(cluster, servers)
    unhealthy = [
        finding for finding in control_plane.judge_health(servers, answers) if not finding.is_passed
    ]
    if unhealthy:
        return Observation(holds=False, seen=f"{unhealthy[0].subject}: {unhealthy[0].seen}")
    if not servers:
        return Observation(holds=None, seen="no API server is known")

    try:
        cluster.client.get("/readyz")
    except RequestError as error:
        return Observation(holds=False, seen=f"the cluster's own address: {error}")

    try:
        etcd = cluster.etcd
    except NotEvaluated:
        return Observation(holds=True, seen=f"{len(servers)} API servers are ready")

    leaders = set()
    for member in range(len(etcd)):
        try:
            etcd.healthy(member)
            leaders.add(etcd.status(member).leader)
        except K8shaError as error:
            return Observation(holds=False, seen=f"etcd of member {member}: {error}")

    if len(leaders) != 1 or leaders == {"0"}:
        return Observation(
            holds=False, seen=f"the etcd members do not agree on a leader: {sorted(leaders)}"
        )

    description = (
        f"{len(servers)} API servers are ready, {len(etcd)} etcd members agree on a leader"
    )
    return Observation(holds=True, seen=description)


def is_silent(cluster: ConnectedCluster, target: Target) -> Observation:
    """Whether a component no longer completes a TLS handshake or, if it has no port, no longer runs."""
    listener = _listener(cluster, target)
    if listener is None:
        stopped = target.member not in cluster.faults.running(target.kind)
        return Observation(
            stopped, f"{target} {'is not running' if stopped else 'is still running'}"
        )

    answer = tls_handshake.ask(listener)
    address = f"{listener.host}:{listener.port}"
    if answer.certificate is not None:
        return Observation(holds=False, seen=f"{target} still answers at {address}")

    return Observation(holds=True, seen=f"{target} does not answer at {address}: {answer.problem}")


def etcd_leader(cluster: ConnectedCluster) -> int:
    """Returns the index of the etcd leader. Raises `NoLeader` if no responding member is the leader."""
    etcd = cluster.etcd
    errors = []
    for member in range(len(etcd)):
        try:
            status = etcd.status(member)
        except K8shaError as error:
            errors.append(str(error))
            continue
        if status.leader == status.member:
            return member

    raise NoLeader(f"etcd has no leader{': ' if errors else ''}{'; '.join(errors)}")


def _members(experiment: ExperimentSpec) -> Members:
    if experiment.spec.members is None:
        raise UsageError(
            f"{experiment.name}: this engine needs the block `members`", value=experiment.spec.block
        )
    return experiment.spec.members


def _listener(cluster: ConnectedCluster, target: Target) -> Listener | None:
    """Returns the address at which a member's component listens; None if the provider knows none."""
    for listener in cluster.provider.listeners(cluster.state):
        if listener.component == target.kind and listener.member == target.member:
            return listener
    return None
