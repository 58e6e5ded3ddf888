"""The faults of a local cluster: its programs, the links between its members, its nodes."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import commands, storage
from pytest_k8sha.clusters.providers.local.leaders import LeaderFinder
from pytest_k8sha.core import wait
from pytest_k8sha.core.errors import NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import Etcd
    from pytest_k8sha.clusters.providers.local.control import Control
    from pytest_k8sha.clusters.providers.local.layout import Layout
    from pytest_k8sha.clusters.providers.local.nodes import Nodes

_HEAL = 90.0


class LocalFaults:
    """The faults of a local cluster (see `pytest_k8sha.clusters.providers.base.Faults`)."""

    def __init__(self, control: Control, nodes: Nodes, plan: Layout) -> None:
        self._control = control
        self._nodes = nodes
        self._layout = plan
        self._hosts = tuple(plan.hostname(member) for member in plan.members)
        self._advertised = tuple(member.advertised for member in plan.members)
        self._leaders = LeaderFinder(nodes.client, plan, self.running)

    def cut(self, component: str, member: int = 0) -> None:
        self._order("cut", component, member)

    def delay(self, component: str, member: int, seconds: float) -> None:
        self._order("delay", component, member, seconds=seconds)

    def mend(self, component: str, member: int = 0) -> None:
        self._order("mend", component, member)

    def certify(self, component: str, member: int, seconds: float) -> None:
        from datetime import timedelta

        from pytest_k8sha.clusters.providers.local import certs

        if component not in certs.SERVING or member not in range(len(self._hosts)):
            raise UsageError(
                "no such serving certificate", value=f"{component}-{member}", allowed=certs.SERVING
            )
        certs.certify(
            self._layout.pki, component, member, self._advertised, timedelta(seconds=seconds)
        )

    def fill(self, component: str, member: int = 0) -> None:
        from pytest_k8sha.clusters.kube import etcd_space

        etcd_space.fill(self._etcd(component), member)

    def relieve(self, component: str, member: int = 0) -> None:
        from pytest_k8sha.clusters.kube import etcd_space

        etcd_space.compact_and_defragment(self._etcd(component), member)

    def member_of(self, identity: str) -> int | None:
        if len(self._hosts) == 1:
            return 0

        # This machine may happen to have the name of a member, which all members then share.
        host = identity.rpartition("_")[0]
        if host in self._hosts and host != socket.gethostname():
            return self._hosts.index(host)

        return self._leaders.member_of(identity)

    def stop_heartbeat(self, node: str) -> None:
        self._nodes.heartbeat(node, on=False)

    def resume_heartbeat(self, node: str) -> None:
        self._nodes.heartbeat(node, on=True)

    def stop_kubelet(self, node: str) -> None:
        """Stops the heartbeat, which is the same here: a simulated node has no containers that
        could keep running.
        """
        self.stop_heartbeat(node)

    def start_kubelet(self, node: str) -> None:
        self.resume_heartbeat(node)

    def kill_container(self, node: str, container: str) -> None:
        raise NotEvaluated(f"the simulated node {node} runs no container {container}")

    def freeze_container(self, node: str, container: str) -> None:
        raise NotEvaluated(f"the simulated node {node} runs no container {container}")

    def is_frozen(self, node: str, container: str) -> bool:  # noqa: ARG002 - part of the Protocol
        return False

    def thaw_container(self, node: str, container: str) -> None:
        """Nothing was frozen."""

    def stop(self, component: str, member: int = 0) -> None:
        self._order("stop", component, member)

    def kill(self, component: str, member: int = 0) -> tuple[float, float] | None:
        killed = _program(self._order("kill", component, member), component, member).get("killed")
        return (killed[0], killed[1]) if killed else None

    def start(self, component: str, member: int = 0) -> None:
        self._order("start", component, member)

    def freeze(self, component: str, member: int = 0) -> None:
        self._order("freeze", component, member)

    def halted(self, component: str, member: int = 0) -> bool:
        return _program(self._control.order("status"), component, member).get("state") == "frozen"

    def thaw(self, component: str, member: int = 0) -> None:
        self._order("thaw", component, member)

    def running(self, component: str) -> tuple[int, ...]:
        programs = self._control.order("status")["programs"]
        return tuple(
            p["member"] for p in programs if p["component"] == component and p["state"] == "running"
        )

    def instance(self, component: str, member: int = 0) -> str:
        program = _program(self._control.order("status"), component, member)
        return f"{program['pid']} since {program['created']}" if program.get("pid") else ""

    def heal(self) -> None:
        from pytest_k8sha.clusters.kube import etcd_space
        from pytest_k8sha.clusters.providers.local import certs

        storage.undo(self._control.place / "data", self._control)
        for component in certs.SERVING:
            for member in range(len(self._hosts)):
                if certs.is_short(self._layout.pki, component, member):
                    certs.certify(self._layout.pki, component, member, self._advertised)

        self._control.order("heal")
        wait.eventually(
            lambda: self._control.order("status"),
            what="every API server is ready",
            timeout=_HEAL,
            accept=lambda status: len(status["serving"]) == status["served"],
            describe=lambda status: f"{len(status['serving'])} of {status['served']}",
        )
        # The supervisor does not probe an only member, and etcd is back with it.
        self._nodes.await_server(_HEAL)
        etcd = self._etcd(commands.ETCD)
        if etcd_space.nospace_alarms(etcd):
            etcd_space.compact_and_defragment(etcd)

        self._nodes.resume_all()

    def _etcd(self, component: str) -> Etcd:
        from pytest_k8sha.clusters.kube.etcd import Etcd

        if component != commands.ETCD:
            raise UsageError("only etcd can be filled", value=component, allowed=[commands.ETCD])
        return Etcd(self._layout.etcd_access, Impact.DISRUPT)

    def _order(self, op: str, component: str, member: int, **fields: float) -> dict[str, Any]:
        if component not in commands.PROGRAMS:
            raise UsageError("unknown component", value=component, allowed=commands.PROGRAMS)
        return self._control.order(op, component=component, member=member, **fields)


def _program(status: dict[str, Any], component: str, member: int) -> dict[str, Any]:
    """Returns one program of a supervisor's status; empty if the cluster has no such program."""
    for program in status["programs"]:
        if (program["component"], program["member"]) == (component, member):
            return dict(program)
    return {}
