"""The process that runs one cluster: it starts the programs, watches them and their owner, and takes them down.

    python -m pytest_k8sha.clusters.providers.local.supervisor PLAN

It is a process of its own so that a cluster ends when its owner does, however that ends, and so that a kept cluster
outlives the command that made it. The kernel kills the programs when this process is killed (PR_SET_PDEATHSIG; only on
Linux: elsewhere `k8sha recover` ends them). Commands arrive over a socket in the cluster's folder, one JSON line each:

    {"op": "status"}                          what runs, and how far the start is
    {"op": "ready"}                           the same, answered when the API servers are ready or the start failed
    {"op": "stop" | "kill" | "start" | "freeze" | "thaw", "component": …, "member": …}
    {"op": "cut" | "mend", "component": …, "member": …}                  what passes there (see `links`)
    {"op": "delay", "component": …, "member": …, "seconds": …}
    {"op": "restart", "component": …, "member": …, "flags": {…}}         sets flags now; a stopped program stays down
    {"op": "heal"}                            every program runs again, and everything passes
    {"op": "keep"}                            a cluster without an owner is made, and stays when its maker ends
    {"op": "down"}                            answered when every program is gone

Everything here runs in one thread, since PR_SET_PDEATHSIG is about the thread that started a program.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.providers.local import layout
from pytest_k8sha.clusters.providers.local.balancer import Balancer
from pytest_k8sha.clusters.providers.local.health import Prober
from pytest_k8sha.clusters.providers.local.links import Links
from pytest_k8sha.clusters.providers.local.ports import Hold
from pytest_k8sha.clusters.providers.local.processes import Child
from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.runtime import file_locks, processes

_STORE = "etcd"
_SERVER = "kube-apiserver"
_CONTROLLERS = "kube-controller-manager"
_SCHEDULER = "kube-scheduler"
_NODES = "kwok"
_GRACE = 3.0
_ENDS_BEFORE_READY = 3
"""The number of exits after which a component has failed to start. An API server gives up after 20 s without etcd,
whose members may need longer to find each other on a busy machine; etcd itself depends on nothing."""
_POLL_INTERVAL = 0.1
_PROBE_INTERVAL = 0.6
"""Seconds between health probes of each API server. A killed server is detected immediately, by its connections."""
_PROBES_PER_CONNECTION = 8
"""A handshake costs more than a probe, but only a new connection shows an expired certificate."""
_STARTUP_PROBE_TIMEOUT = 5.0
"""The probe timeout in seconds during startup, when the machine is busy: an aborted probe costs another handshake."""


class Supervisor:
    """One cluster. ``plan`` is what `pytest_k8sha.clusters.providers.local.startup` wrote."""

    def __init__(self, folder: Path, plan: dict[str, Any]) -> None:
        self._place = folder
        self._plan = plan
        self._hold = Hold(
            Path(plan["ports_folder"]), {int(port): fd for port, fd in plan["ports"].items()}
        )
        self._children = [Child(**command) for command in plan["commands"]]
        self._members: list[int] = plan["members"]
        self._prober = Prober(folder / "pki")
        # Those that the stable address routes to: all, unless the options ask for a badly balanced cluster.
        self._served = self._members[: plan["served"]]
        self._balancer = Balancer(plan["stable"], self._served) if len(self._members) > 1 else None
        self._links = Links(plan["links"]) if plan["links"] else None
        # Why each API server, by port, is not ready during the start; empty once it is.
        self._readiness = dict.fromkeys(self._members, "not probed yet")
        self._ended: dict[int, float] = {}  # when the API server at this port ended last
        self._has_clients = False
        self._failure = ""
        self._kept = False
        self._pidfd: int | None = None
        # These mean: the start has succeeded or failed; the cluster is to end; it has ended.
        self._settled = asyncio.Event()
        self._down = asyncio.Event()
        self._gone = asyncio.Event()
        self._tasks: set[asyncio.Task[Any]] = set()

    async def run(self) -> None:
        """Runs until the cluster is taken down."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._down.set)

        try:
            if self._links:
                await self._links.open()

            self._begin(_STORE)
            if not self._plan["etcd_only"]:
                self._begin(_SERVER)

            with files.socket_address(layout.socket_file(self._place)) as address:
                server = await asyncio.start_unix_server(self._serve, address)

            self._watch_owner()
            if self._balancer:
                await self._balancer.open()
            if not self._plan["etcd_only"]:
                self._go(self._bring_up())

            self._go(self._watch_children())
            await self._down.wait()
        except (K8shaError, OSError) as error:
            self._fail(str(error))
            raise
        finally:
            await self._take_down()

        # The order that ended the cluster is answered before this process ends.
        server.close()
        await asyncio.sleep(0.05)

    def _begin(self, *components: str, member: int | None = None) -> None:
        """Starts these components, on one member or on all."""
        for child in self._children:
            if child.component in components and member in {None, child.member}:
                child.start()

    async def _bring_up(self) -> None:
        """Probes the API servers until all are ready, and starts their clients meanwhile."""
        deadline = clock.Deadline(self._plan["start_timeout"])
        problems = self._readiness
        try:
            while any(problems.values()):
                if self._settled.is_set():
                    raise TimeoutError(self._failure)
                if deadline.passed:
                    raise TimeoutError("; ".join(sorted(set(filter(None, problems.values())))))

                await asyncio.sleep(0.03)
                waiting = [port for port in self._members if problems[port]]
                probes = (
                    self._prober.ready(port, _STARTUP_PROBE_TIMEOUT, keep=True) for port in waiting
                )
                answers = await asyncio.gather(*probes)
                for port, text in zip(waiting, answers, strict=True):
                    problems[port] = text
                    self._mark(port, healthy=not text)
                self._begin_others()
        except TimeoutError as error:
            self._fail(f"the API was not ready within {deadline.seconds:g} s: {error}")
            return
        finally:
            self._prober.close()

        self._settled.set()
        if self._balancer:
            self._go(self._watch_members())

    def _begin_others(self) -> None:
        """Starts the API clients once, for the first member that is ready. The controllers of the other members are
        standbys, and start with the command ``heal``."""
        # A server that answers /readyz with 500 is not ready, but has loaded the RBAC roles.
        answers = enumerate(self._readiness.values())
        first = next(
            (
                index
                for index, answer in answers
                if not answer or answer.startswith("HTTP/1.1 500 ")
            ),
            None,
        )
        if first is None:
            return
        if not self._has_clients:
            self._has_clients = True
            self._begin(_SCHEDULER, member=first)
            self._go(self._begin_controllers(first))
        if not self._balancer or self._balancer.healthy:  # the nodes use the stable address
            self._begin(_NODES)

    async def _begin_controllers(self, member: int) -> None:
        """Starts a controller manager while its API server is still starting.

        It checks the API server's health only once a second. So it is paused once it listens, just before that check,
        and resumed as soon as the API server is ready.
        """
        port = self._plan["controllers"][member]
        self._begin(_CONTROLLERS, member=member)
        child = self._find({"component": _CONTROLLERS, "member": member})
        while self._starts(member) and not await self._prober.listens(port):
            await asyncio.sleep(0.005)

        if self._starts(member):
            child.signal(signal.SIGSTOP)

        while self._starts(member):
            await asyncio.sleep(0.005)

        child.signal(signal.SIGCONT)

    def _starts(self, member: int) -> bool:
        """Whether the member's API server is still starting."""
        return bool(self._readiness[self._members[member]]) and not self._settled.is_set()

    def _fail(self, failure: str) -> None:
        """Records why the start failed. Does nothing once the start is over."""
        if not self._settled.is_set():
            self._failure = failure
            self._settled.set()

    def _mark(self, port: int, *, healthy: bool) -> None:
        if self._balancer and port in self._served:
            self._balancer.mark(port, healthy=healthy)

    def _leave_out(self, child: Child) -> None:
        """Takes an exited API server out of the balancer until its replacement is ready: one that only listens would
        drop connections."""
        if child.component == _SERVER:
            port = self._members[child.member]
            self._ended[port] = clock.now()
            self._mark(port, healthy=False)

    async def _watch_children(self) -> None:
        """Watches the components and the cluster's folder, without which no command could find or stop the cluster."""
        plan = layout.plan_file(self._place)
        while not self._down.is_set():
            if not plan.exists():
                self._down.set()
                return

            for child in self._children:
                if not child.look():
                    continue
                self._leave_out(child)
                if child.component == _STORE or len(child.ends) >= _ENDS_BEFORE_READY:
                    # This counts only while the cluster starts.
                    self._fail(f"{child.name} ended with {child.ends[-1]}")
            await asyncio.sleep(_POLL_INTERVAL)

    async def _watch_members(self) -> None:
        """Probes the API servers continuously, and tells the balancer which of them are healthy."""
        failed_probes = dict.fromkeys(self._members, 0)
        probes = 0
        while not self._down.is_set():
            started = clock.now()
            probes = probes + 1
            keep = probes % _PROBES_PER_CONNECTION != 0
            answers = await asyncio.gather(
                *(self._prober.ready(port, keep=keep) for port in self._members)
            )
            for port, text in zip(self._members, answers, strict=True):
                failed_probes[port] = failed_probes[port] + 1 if text else 0
                # Two slow responses are tolerated, and if no member responds the machine is slow: a slow member is
                # removed only while another serves. A refused connection removes it immediately.
                lost = failed_probes[port] > 2 and not all(answers)
                if self._ended.get(port, 0) > started:
                    continue  # the response came from the previous process
                if not text or lost or (text and not await self._prober.listens(port)):
                    self._mark(port, healthy=not text)
            await asyncio.sleep(_PROBE_INTERVAL)

    def _watch_owner(self) -> None:
        """Takes the cluster down when its owner exits. A kept cluster belongs to its creator until that sends
        ``keep``."""
        owner = processes.ProcessId(**(self._plan["owner"] or self._plan["maker"]))

        # Kernels before 5.3, sandboxes and old seccomp profiles refuse this call, although Python has it.
        if hasattr(os, "pidfd_open"):
            with contextlib.suppress(OSError):
                self._pidfd = os.pidfd_open(owner.pid)

        if self._pidfd is None:
            self._go(self._poll_owner(owner))
            return

        asyncio.get_running_loop().add_reader(self._pidfd, self._owner_ended)
        if not owner.alive:
            self._down.set()

    async def _poll_owner(self, owner: processes.ProcessId) -> None:
        while owner.alive:
            await asyncio.sleep(0.5)
        self._owner_ended()

    def _owner_ended(self) -> None:
        if not self._kept:
            self._down.set()

    def _keep(self) -> None:
        """Lets the cluster outlive the process that created it."""
        if self._plan["owner"] is not None:
            raise UsageError("this cluster has an owner and ends with it")

        self._kept = True
        if self._pidfd is not None:
            asyncio.get_running_loop().remove_reader(self._pidfd)
            os.close(self._pidfd)
            self._pidfd = None

    def _go(self, work: Any) -> None:
        """Runs a coroutine in the background. It keeps the task, since asyncio holds only a weak
        reference.
        """
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _take_down(self) -> None:
        self._fail("the cluster was stopped during startup")
        # At once, and not one after the other: nothing that they would still write is ever read.
        await asyncio.gather(*(child.end(0) for child in self._children))
        if self._balancer:
            self._balancer.close()
        if self._links:
            self._links.close()

        layout.clean(self._place)
        self._hold.release()
        self._gone.set()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            try:
                answer = await self._handle(json.loads(await reader.readline()))
            except (K8shaError, ValueError, KeyError) as error:
                answer = {"error": str(error)}
            writer.write(json.dumps(answer).encode() + b"\n")
            await writer.drain()
            writer.close()

    async def _handle(self, order: dict[str, Any]) -> dict[str, Any]:
        """Runs one command of those that the module's docstring lists, and returns the status."""
        match order["op"]:
            case "status":
                pass
            case "ready":
                await self._settled.wait()
            case "down":
                self._down.set()
                await self._gone.wait()
            case "keep":
                self._keep()
            case "heal":
                if self._links:
                    self._links.heal()
                for child in self._children:
                    child.thaw()
                    child.start()
            case "start":
                child = self._find(order)
                child.thaw()
                child.start()
            case "stop" | "kill" as op:
                child = self._find(order)
                await child.end(_GRACE if op == "stop" else 0)
                self._leave_out(child)
            case "freeze":
                self._find(order).freeze()
            case "thaw":
                self._find(order).thaw()
            case "restart":
                await self._restart(self._find(order), order["flags"])
            case "cut":
                self._proxies().cut(order["component"], order["member"])
            case "delay":
                self._proxies().delay(order["component"], order["member"], float(order["seconds"]))
            case "mend":
                self._proxies().mend(order["component"], order["member"])
            case op:
                raise UsageError("unknown command", value=op)
        return self._status()

    async def _restart(self, child: Child, flags: dict[str, str]) -> None:
        was_wanted = child.wanted
        await child.end(0)
        self._leave_out(child)

        replaced = tuple(f"--{name}=" for name in flags)
        child.argv = [text for text in child.argv if not text.startswith(replaced)]
        child.argv += [f"--{name}={value}" for name, value in flags.items()]
        if was_wanted:
            child.start()

    def _proxies(self) -> Links:
        if self._links is None:
            problem = "traffic between the members of this cluster is not proxied"
            raise UsageError(problem, remedy="create the cluster with links=true")
        return self._links

    def _find(self, order: dict[str, Any]) -> Child:
        for child in self._children:
            if child.component == order["component"] and child.member == order["member"]:
                return child

        name = f"{order['component']}-{order['member']}"
        names = [child.name for child in self._children]
        raise UsageError("no such program in this cluster", value=name, allowed=names)

    def _status(self) -> dict[str, Any]:
        return {
            "pid": os.getpid(),
            "failure": self._failure,
            "programs": [child.as_dict() for child in self._children],
            "links": self._links.as_list() if self._links else [],
            "served": len(self._served),
            "serving": self._balancer.healthy if self._balancer else self._members,
        }


def main(folder: Path) -> None:
    """Runs the cluster whose plan is in ``folder``."""
    plan = json.loads(layout.plan_file(folder).read_text())
    file_locks.hold(layout.plan_file(folder))  # until this process ends
    asyncio.run(Supervisor(folder, plan).run())


if __name__ == "__main__":
    main(Path(sys.argv[1]))
