"""The complete example: a member for each of two clusters, the reference mechanism, the network between them, and the
failover plan. The plan's faults freeze members and cut the network."""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict
from functools import reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import StartFailed
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.experiments.failover import plan as plans
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import MechanismFailed, Status
from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism
from pytest_k8sha.experiments.failover.tcp_forwarder import TcpForwarder
from pytest_k8sha.extension import K8shaError, eventually, nonce
from pytest_k8sha.systems.haproxy.example.settings import Settings as Member

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster

SERVICE = "pytest_k8sha.systems.haproxy.example.service"
REQUEST_TIMEOUT = 12.0
"""Timeout in seconds for a member's requests. A standby that needs half of it for a copy may not take over."""

QUICK = {"every": "300ms", "timeout": "1s", "lease": "3s", "cooldown": "6m", "failbackAfter": "1s"}
"""The reference mechanism with shorter times than in production, so that a trial is quick."""

OBJECTIVES = {
    "rto": "1m",
    "errors": "50%",
    "window": "2m",
    "pause": "8s",
    "calm": "5m",
    "failback": "90s",
}
"""The example's objectives, far above the few seconds that an idle machine needs."""
_START_TIMEOUT = 60.0


class ExampleEnvironment:
    """Runs the example on ``clusters``, the preferred one first, for the duration of a ``with`` block. ``plan`` is the
    plan file.

    Tests use the keyword arguments to break it: ``gate`` and ``plan_patches`` are merge patches (RFC 7386) of the
    mechanism's plan and of the run's plan; ``service`` is the module that runs each member, and ``service_args`` its
    extra arguments. Raises `StartFailed`.
    """

    def __init__(
        self,
        clusters: Mapping[str, ConnectedCluster],
        folder: Path,
        *,
        gate: Sequence[Mapping[str, Any]] = (),
        plan_patches: Sequence[Mapping[str, Any]] = (),
        service: str = SERVICE,
        service_args: tuple[str, ...] = (),
    ) -> None:
        self._clusters = clusters
        self._folder = folder
        self.plan = folder / "failover.yaml"
        self._patches = {"gate.yaml": gate, self.plan.name: plan_patches}
        self._argv = [sys.executable, "-m", service, *service_args]
        self._members: dict[str, processes.Program] = {}
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with self._stack as stack:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            names = list(self._clusters)
            # Three ports are shared. Each member has its own port, and three links.
            hold = ports.reserve(Settings.from_environment().state / "ports", 3 + 4 * len(names))
            stack.callback(hold.release)
            free = iter(hold.ports)
            users = next(free)
            control = next(free)
            fault_port = next(free)
            member_ports = {name: next(free) for name in names}
            # A link forwards (its port, the target's port), so that a fault can cut it: from the
            # gate to a member, from a member to the gate, and from a member to its peer.
            ends = {f"to {name}": (next(free), member_ports[name]) for name in names}
            ends |= {f"from {name}": (next(free), control) for name in names}
            ends |= {
                f"copies of {name}": (next(free), member_ports[_other(names, name)])
                for name in names
            }
            self._links = stack.enter_context(TcpForwarder(ends))
            token = self._folder / "token"
            token.touch(mode=0o600)
            token.write_text(nonce("token"))
            plan = _plan(
                member_ports, {n: ends[f"to {n}"][0] for n in names}, (users, control, fault_port)
            )
            at = {
                "hand": f"http://127.0.0.1:{fault_port}",
                "control": f"http://127.0.0.1:{control}",
            }
            for file, patches in self._patches.items():
                changed = reduce(merge, (manifests.fill(patch, at) for patch in patches), plan)
                (self._folder / file).write_text(yaml_io.dump(changed))

            server = Server(f"127.0.0.1:{fault_port}", self._answer, threads=4)
            stack.callback(server.server_close)
            stack.callback(server.shutdown)
            threading.Thread(
                target=server.serve_forever, kwargs={"poll_interval": 0.1}, daemon=True
            ).start()
            for name in names:
                peers = {_other(names, name): f"http://127.0.0.1:{ends[f'copies of {name}'][0]}"}
                arbiter = f"http://127.0.0.1:{ends[f'from {name}'][0]}"
                self._start(
                    stack,
                    name,
                    f"127.0.0.1:{member_ports[name]}",
                    arbiter,
                    peers,
                    token.read_text(),
                )

            self._start_gate(stack)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _start(
        self,
        stack: ExitStack,
        name: str,
        listen: str,
        arbiter: str,
        peers: dict[str, str],
        token: str,
    ) -> None:
        cluster = self._clusters[name]
        namespace = cluster.create_namespace("k8sha-example")
        stack.callback(self._delete_namespace, cluster, namespace)
        settings = Member(
            member=name,
            listen=listen,
            kubeconfig=cluster.state.kubeconfig,
            context=cluster.state.context,
            private=str(cluster.private),
            namespace=namespace,
            run=cluster.run.id,
            arbiter=arbiter,
            peers=peers,
            token=token,
            timeout=REQUEST_TIMEOUT,
        )
        file = self._folder / f"{name}.json"
        file.touch(mode=0o600)
        file.write_text(json.dumps(asdict(settings)))
        self._members[name] = self._run(stack, name, [*self._argv, str(file)])

    def _start_gate(self, stack: ExitStack) -> None:
        """Starts the reference mechanism, and waits until the preferred member is active."""
        plan = self._folder / "gate.yaml"
        gate = self._run(
            stack, "gate", [sys.executable, "-m", "pytest_k8sha.cli", "failover", "gate", str(plan)]
        )
        gate_client = mechanism(plans.load(plan), self._folder)

        def ready() -> Status | None:
            if gate.code is not None:
                log = self._folder / "gate.log"
                raise StartFailed(
                    "the reference mechanism exited at startup", logs={log: log.read_text()[-2000:]}
                )

            try:
                return gate_client.status()
            except MechanismFailed:
                return None

        goal = "the example serves, and its second member is ready to take over"
        eventually(
            ready,
            what=goal,
            timeout=_START_TIMEOUT,
            accept=lambda status: status is not None and status.ready,
        )
        first = next(iter(self._clusters))
        # Its process started later than that of the other member.
        if gate_client.status().active != first:
            goal = f"{first} serves"
            eventually(
                lambda: gate_client.switch(first),
                what=goal,
                timeout=_START_TIMEOUT,
                accept=lambda _: True,
            )

    def _run(self, stack: ExitStack, name: str, argv: list[str]) -> processes.Program:
        package = Path(__file__).parents[4]
        path = os.pathsep.join(filter(None, [str(package), os.environ.get("PYTHONPATH")]))
        env = {**os.environ, "PYTHONPATH": path}
        started = processes.start(
            argv, log=self._folder / f"{name}.log", env=env, die_with_parent=True, detached=True
        )
        stack.callback(started.end, 3.0)
        return started

    @staticmethod
    def _delete_namespace(cluster: ConnectedCluster, namespace: str) -> None:
        # It is in the journal, and `k8sha recover` removes it when the cluster is back.
        with suppress(K8shaError):
            cluster.delete_namespace(namespace, wait=False)

    def _answer(self, request: Request) -> Response:
        """Injects or ends a fault of the plan.

        ``POST /MEMBER/service|path|answers?is=lost`` or ``is=there``. ``GET /seen`` imitates a
        stale health check.
        """
        if request.path == "/seen":
            return Response(body=f"all was well {request.query.get('nonce', '')}")

        name, _, part = request.path.strip("/").partition("/")
        is_restored = request.query.get("is") == "there"
        if name not in self._members:
            return Response(404, "no such member")

        match part:
            case "service":
                self._members[name].signal(signal.SIGCONT if is_restored else signal.SIGSTOP)
            case "path":
                other = _other(list(self._members), name)
                for link in (
                    f"to {name}",
                    f"from {name}",
                    f"copies of {name}",
                    f"copies of {other}",
                ):
                    self._links.change(link, forward=is_restored, back=is_restored)
            case "answers":
                self._links.change(f"to {name}", forward=True, back=is_restored)
            case _:
                return Response(404, "service, path or answers")
        return Response()


def _other(names: list[str], name: str) -> str:
    return next(other for other in names if other != name)


def _plan(
    member_ports: Mapping[str, int], reached: Mapping[str, int], at: tuple[int, int, int]
) -> dict[str, Any]:
    """The failover plan, as a user would write it."""
    users, control, fault_port = at

    def loss(name: str, part: str, shows: str) -> dict[str, str]:
        url = f"http://127.0.0.1:{fault_port}/{name}/{part}"
        return {"lose": f"{url}?is=lost", "restore": f"{url}?is=there", "shows": shows}

    members = {}
    for priority, name in enumerate(member_ports, 1):
        direct = f"http://127.0.0.1:{member_ports[name]}"
        inside = f"http://127.0.0.1:{reached[name]}"
        members[name] = {
            "priority": priority,
            "url": f"{direct}/books",
            "address": f"127.0.0.1:{reached[name]}",
            "health": f"{inside}/health?nonce={{nonce}}",
            "right": f"{inside}/right",
            "workload": loss(name, "service", f"{direct}/alive"),
            "path": loss(name, "path", f"{inside}/alive"),
            "answers": loss(name, "answers", f"{inside}/alive"),
        }

    gate = {
        "listen": f"127.0.0.1:{users}",
        "control": f"127.0.0.1:{control}",
        "token": "token",
        **QUICK,
    }
    return {
        "service": {"url": f"http://127.0.0.1:{users}/books", "ledger": True, "timeout": "3s"},
        "members": members,
        "objectives": dict(OBJECTIVES),
        "mechanism": {"gate": gate},
    }
