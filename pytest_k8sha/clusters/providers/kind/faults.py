"""The faults of a kind cluster: its node containers, and the programs of its control-plane nodes."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.disks import NodeDisks
from pytest_k8sha.clusters.providers.kind.engine import CONTROL_PLANE, Engine, NodeContainer
from pytest_k8sha.clusters.providers.kind.node_processes import NodeProcesses
from pytest_k8sha.clusters.providers.kind.partitions import Partitions
from pytest_k8sha.core.errors import EnvironmentFailure, NotEvaluated, UsageError, WaitTimeout
from pytest_k8sha.core.wait import await_no_problem, eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Address, Process

COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")

_MANIFESTS = "/etc/kubernetes/manifests"
_ASIDE = "/etc/kubernetes/k8sha-stopped"
"""The folder for the manifest of a stopped static pod; the kubelet does not watch it."""

_ADMIN = "/etc/kubernetes/admin.conf"
_PROCESS_NAME_LENGTH = 15
"""The kernel truncates a process name to this length, and pkill matches the truncated name."""

_LIVE = {"running", "paused"}
"""States of a node container whose processes are there."""

_GRACE = 40.0
"""Kubelet gives a static pod 30 s to end. An API server whose etcd is gone does not end by itself."""
_START_TIMEOUT = 90.0
_HEAL_TIMEOUT = 180.0


class KindFaults:
    """See `clusters.providers.base.Faults`. A member is a control-plane node, counted in the order of the names.

    The kubelet restarts a frozen component once its liveness probe has failed long enough (kubeadm: about 80 s), so a
    longer fault must check that it is still frozen.
    """

    def __init__(self, engine: Engine, cluster: str) -> None:
        self._engine = engine
        self._cluster = cluster
        self._inside = NodeProcesses(engine)
        self._partitions = Partitions(engine)

    def stop_heartbeat(self, node: str) -> None:
        """Kills the node's container. Raises `UsageError` for an unknown node, and `NotEvaluated` for the only
        control-plane node, since without the API nothing could be observed."""
        container = self._node(node)
        if container.role == CONTROL_PLANE and len(self._control_planes()) == 1:
            raise NotEvaluated(
                f"{node} is the only control plane node: without it, the cluster cannot be observed"
            )
        if container.state not in _LIVE:
            return

        done = self._engine.run("kill", node, check=False)

        def ended() -> bool:
            self._engine.thaw([node])
            return self._node(node).state not in _LIVE

        # Docker gives up after twelve seconds, and all that runs in a node may take longer to end.
        if done.code:
            condition = f"the container of {node} has ended"
            eventually(
                ended, what=condition, timeout=_GRACE, describe=lambda _: done.stderr.strip()
            )

    def resume_heartbeat(self, node: str) -> None:
        self._up(self._node(node))

    def freeze_nodes(self) -> None:
        """Pauses every node container. Unlike stopped ones, they keep their addresses."""
        running = [node for node in self._nodes() if node.running]
        control_plane = [node.name for node in running if node.role == CONTROL_PLANE]
        others = [node.name for node in running if node.role != CONTROL_PLANE]

        # A test writes through the API server. If that froze first, a primary could still send its backlog.
        for names in filter(None, (others, control_plane)):
            self._engine.run("pause", *names)

    def thaw_nodes(self) -> None:
        paused = [node.name for node in self._nodes() if node.state == "paused"]
        if paused:
            self._engine.run("unpause", *paused)

    def stop_kubelet(self, node: str) -> None:
        self._inside.stop_kubelet(self._node(node).name)

    def start_kubelet(self, node: str) -> None:
        """Starts the kubelet, and first its node if that was stopped."""
        self.resume_heartbeat(node)
        self._inside.start_kubelet(node)

    def kill_container(self, node: str, container: str) -> None:
        self._inside.kill(self._node(node).name, container)

    def freeze_container(self, node: str, container: str) -> None:
        self._inside.freeze(self._node(node).name, container)

    def is_frozen(self, node: str, container: str) -> bool:
        return self._inside.is_frozen(self._node(node).name, container)

    def thaw_container(self, node: str, container: str) -> None:
        self._inside.thaw(self._node(node).name, container)

    def processes(self, node: str, container: str) -> list[Process]:
        return self._inside.processes(self._node(node).name, container)

    def signal(self, node: str, pids: Sequence[str], signal: str) -> None:
        self._inside.signal(self._node(node).name, pids, signal)

    def remove_container(self, node: str, container: str) -> None:
        self._inside.remove(self._node(node).name, container)

    def partition(
        self,
        node: str,
        pod: str,
        addresses: Sequence[Address],
        name: str = "",
        direction: str = "both",
    ) -> None:
        self._partitions.partition(self._node(node).name, pod, addresses, name, direction)

    def reaches(self, node: str, pod: str, addresses: Sequence[Address]) -> list[Address]:
        return self._partitions.reaches(self._node(node).name, pod, addresses)

    def rejoin(self, node: str, pod: str, name: str = "") -> None:
        self._partitions.rejoin(self._node(node).name, pod, name)

    def stop(self, component: str, member: int = 0) -> None:
        """Stops a component gracefully by moving its manifest away, and kills it if it does not exit in time."""
        node = self._member(component, member)
        self._put_aside(node, component)
        # A frozen process cannot handle the kubelet's SIGTERM.
        self._signal(node, component, "CONT")
        try:
            self._until_gone(node, component)
        except WaitTimeout:
            self._signal(node, component, "KILL")
            self._until_gone(node, component)

    def kill(self, component: str, member: int = 0) -> None:
        """Kills a component. Its manifest is moved away first, so that the kubelet does not restart it."""
        node = self._member(component, member)
        self._put_aside(node, component)
        self._signal(node, component, "KILL")
        self._until_gone(node, component)

    def start(self, component: str, member: int = 0) -> None:
        node = self._member(component, member)
        self._move(node, component, _ASIDE, _MANIFESTS)
        self._until_running(node, component, _START_TIMEOUT)

    def freeze(self, component: str, member: int = 0) -> None:
        """Sends SIGSTOP to a component. Raises `EnvironmentFailure` when there is nothing to freeze."""
        node = self._member(component, member)
        if not self._signal(node, component, "STOP"):
            raise EnvironmentFailure(f"{component} is not running on {node}")

    def halted(self, component: str, member: int = 0) -> bool:
        """Whether a component is frozen: ``ps`` shows the state T for a stopped process."""
        command = ("ps", "-o", "stat=", "-C", component[:_PROCESS_NAME_LENGTH])
        states = self._engine.execute(
            self._member(component, member), *command, check=False
        ).stdout.split()
        return bool(states) and all(state.startswith("T") for state in states)

    def thaw(self, component: str, member: int = 0) -> None:
        self._signal(self._member(component, member), component, "CONT")

    def cut(self, component: str, member: int = 0) -> None:  # noqa: ARG002 - part of the Protocol
        raise NotEvaluated("kind has no proxy between members that could drop traffic")

    def delay(self, component: str, member: int, seconds: float) -> None:  # noqa: ARG002
        raise NotEvaluated("kind has no proxy between members that could delay traffic")

    def mend(self, component: str, member: int = 0) -> None:
        """Nothing was cut."""

    def certify(self, component: str, member: int, seconds: float) -> None:  # noqa: ARG002
        raise NotEvaluated(
            "the certificates of a kind cluster are managed by kubeadm, and k8sha does not change them"
        )

    def fill(self, component: str, member: int = 0) -> None:  # noqa: ARG002
        raise NotEvaluated(
            "the etcd of a kind cluster has a quota of 2 GiB, which k8sha does not fill"
        )

    def relieve(self, component: str, member: int = 0) -> None:
        """Nothing was filled."""

    def member_of(self, identity: str) -> int | None:
        """Returns the member that a leader election identity (``HOSTNAME_UUID``) belongs to, if any."""
        host = identity.rpartition("_")[0]
        members = [node.name for node in self._control_planes()]
        return members.index(host) if host in members else None

    def running(self, component: str) -> tuple[int, ...]:
        """Returns the members on which a component runs.

        A frozen program counts; a program on a node that is down does not.
        """
        names = [node.name for node in self._control_planes()]
        return tuple(index for index, name in enumerate(names) if self._runs(name, component))

    def instance(self, component: str, member: int = 0) -> str:
        """Returns the pid in the node's container, which does not reuse pids while it runs."""
        node = self._member(component, member)
        completed = self._engine.execute(
            node, "pgrep", "-o", "-x", component[:_PROCESS_NAME_LENGTH], check=False
        )
        return completed.stdout.strip() if completed.code == 0 else ""

    def heal(self) -> None:
        """Starts all nodes, kubelets and control-plane components, thaws all processes and ends all partitions. Waits
        until each API server is ready and each restarted node has renewed its lease.

        Raises `WaitTimeout` if the cluster does not recover.
        """
        started = [node.name for node in self._nodes() if not node.running]

        # The kubelets need the load balancer too, if there is one.
        for container in self._engine.containers(self._cluster):
            self._up(container)

        for node in self._nodes():
            self._inside.thaw_all(node.name)
            self._partitions.rejoin_all(node.name)

        for node in self._control_planes():
            for component in COMPONENTS:
                self._move(node.name, component, _ASIDE, _MANIFESTS)
                self._signal(node.name, component, "CONT")

        for node in self._control_planes():
            for component in COMPONENTS:
                self._until_running(node.name, component, _HEAL_TIMEOUT)
            goal = f"the API server on {node.name} is ready"
            is_ready = partial(self._is_ready, node.name)
            eventually(is_ready, what=goal, timeout=_HEAL_TIMEOUT, interval=0.3)

        for node in self._nodes():
            self._inside.start_kubelet(node.name)

        for name in started:
            self._until_renewed(name)

        # This comes last, so that a disk which cannot be unmounted does not keep the cluster down.
        for node in self._nodes():
            NodeDisks(self._engine).finish(node.name)

    def _nodes(self) -> list[NodeContainer]:
        nodes = self._engine.nodes(self._cluster)
        if not nodes:
            raise EnvironmentFailure(
                f"the kind cluster {self._cluster} has no node containers any more"
            )
        return nodes

    def _control_planes(self) -> list[NodeContainer]:
        return [node for node in self._nodes() if node.role == CONTROL_PLANE]

    def _node(self, name: str) -> NodeContainer:
        nodes = self._nodes()
        for node in nodes:
            if node.name == name:
                return node
        raise UsageError(
            "the cluster has no such node", value=name, allowed=[node.name for node in nodes]
        )

    def _member(self, component: str, member: int) -> str:
        """Returns the name of a member's node. Raises `UsageError` for an unknown component or member."""
        if component not in COMPONENTS:
            raise UsageError("unknown component", value=component, allowed=COMPONENTS)

        names = [node.name for node in self._control_planes()]
        if not 0 <= member < len(names):
            raise UsageError(
                "the cluster has no such member", value=member, allowed=map(str, range(len(names)))
            )
        return names[member]

    def _up(self, node: NodeContainer) -> None:
        if node.state == "paused":
            self._engine.run("unpause", node.name)
        elif node.state != "running":
            self._engine.run("start", node.name)

    def _put_aside(self, node: str, component: str) -> None:
        self._engine.execute(node, "mkdir", "-p", _ASIDE)
        self._move(node, component, _MANIFESTS, _ASIDE)

    def _move(self, node: str, component: str, source: str, target: str) -> None:
        """Moves the manifest of a static pod; nothing happens when it is not there."""
        manifest = f"{component}.yaml"
        if self._engine.execute(node, "test", "-e", f"{source}/{manifest}", check=False).code == 0:
            self._engine.execute(node, "mv", f"{source}/{manifest}", f"{target}/{manifest}")

    def _signal(self, node: str, component: str, name: str) -> bool:
        """Sends the signal ``name`` to a component. Returns whether there was a process to signal."""
        command = ("pkill", f"-{name}", "-x", component[:_PROCESS_NAME_LENGTH])
        return self._engine.execute(node, *command, check=False).code == 0

    def _runs(self, node: str, component: str) -> bool:
        command = ("pgrep", "-x", component[:_PROCESS_NAME_LENGTH])
        return self._engine.execute(node, *command, check=False).code == 0

    def _is_ready(self, node: str) -> bool:
        return self._ask(node, "/readyz") is not None

    def _ask(self, node: str, path: str) -> str | None:
        """The answer of a node's own API server; None without one."""
        command = (
            "kubectl",
            f"--kubeconfig={_ADMIN}",
            # With several control plane nodes, the kubeconfig names their load balancer.
            "--server=https://localhost:6443",
            "--request-timeout=5s",
            "get",
            "--raw",
            path,
        )
        done = self._engine.execute(node, *command, check=False)
        return done.stdout if done.code == 0 else None

    def _until_renewed(self, node: str) -> None:
        """Waits for a node to renew its lease. A lost Node stays *Ready* for most of a minute, unlike its lease."""
        control_plane = self._control_planes()[0].name
        path = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}"

        def renewed() -> str:
            lease = self._ask(control_plane, path)
            if not lease:
                return ""
            return str(json.loads(lease)["spec"]["renewTime"])

        before = eventually(renewed, what=f"the lease of {node} can be read", timeout=_HEAL_TIMEOUT)
        eventually(
            renewed,
            what=f"{node} renews its lease",
            timeout=_HEAL_TIMEOUT,
            accept=lambda at: at not in {"", before},
        )

    def _until_gone(self, node: str, component: str) -> None:
        await_no_problem(
            lambda: "it is still running" if self._runs(node, component) else "",
            goal=f"{component} on {node} is gone",
            timeout=_GRACE,
        )

    def _until_running(self, node: str, component: str, timeout: float) -> None:
        await_no_problem(
            lambda: "" if self._runs(node, component) else "it is not running",
            goal=f"{component} on {node} runs",
            timeout=timeout,
        )
