"""Starts one local cluster, and leaves nothing running if that fails.

A start reserves ports, writes the certificates and the supervisor's plan, launches the supervisor, and waits until
the cluster accepts pods. The supervisor starts the programs; this module only creates the nodes.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest_k8sha
from pytest_k8sha.clusters.providers.base import ClusterState, Request, log_tails
from pytest_k8sha.clusters.providers.local import commands, layout, ports
from pytest_k8sha.clusters.providers.local.components import server_gates
from pytest_k8sha.clusters.providers.local.control import Control, SupervisorGone, end_supervisor
from pytest_k8sha.clusters.providers.local.layout import ControlPlaneMember, Layout
from pytest_k8sha.core import clock, wait
from pytest_k8sha.core.errors import K8shaError, StartFailed, WaitTimeout
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.text import plural

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import Etcd
    from pytest_k8sha.clusters.providers.local.options import LocalOptions
    from pytest_k8sha.clusters.providers.local.programs import InstalledProgram
    from pytest_k8sha.core.settings import Settings


_STAGES = Path(__file__).parent / "stages"
_SUPERVISOR = "pytest_k8sha.clusters.providers.local.supervisor"
_UP_TIMEOUT = 60.0
"""The supervisor's startup timeout in seconds, which allows for a busy machine. An exit is detected immediately."""
_ATTEMPTS = 3
"""Ports are free when they are chosen, and another program may take one before it is listened on."""


@dataclass(frozen=True, kw_only=True)
class Startup:
    """The start of one cluster. With ``etcd_only``, the supervisor starts only etcd."""

    provider: str
    settings: Settings
    request: Request
    options: LocalOptions
    programs: Mapping[str, InstalledProgram]
    deadline: clock.Deadline
    etcd_only: bool

    def run(self) -> ClusterState:
        """Starts the cluster, again with other ports if one was taken. Raises `StartFailed`."""
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                return self._attempt()
            except StartFailed as error:
                if attempt == _ATTEMPTS or not _port_was_taken(error.logs.values()):
                    raise

                self.request.progress(
                    "another process took a reserved port; retrying with other ports"
                )
                # Otherwise any failure of the next attempt would look like a taken port.
                for log in self._logs():
                    log.unlink()

        raise AssertionError("the last attempt returns or raises")

    @property
    def _version(self) -> str:
        return self.programs[commands.APISERVER].version

    def _logs(self) -> list[Path]:
        return sorted((self.request.place / "logs").glob("*.log"))

    def _attempt(self) -> ClusterState:
        request = self.request
        port_count = layout.ports_needed(self.options.members, links=self.options.links)
        hold = ports.reserve(self.settings.state / "ports", port_count, first=self.options.port)

        supervisor: processes.ProcessId | None = None
        try:
            plan = self._write_files(hold)
            supervisor = self._launch_supervisor(hold)
            timings = self._await_cluster(plan, supervisor)
        except BaseException as error:  # also after Ctrl-C, nothing may be left running
            logs = log_tails(self._logs()) if isinstance(error, K8shaError) else {}
            if supervisor is not None:
                end_supervisor(request.place, supervisor)

            hold.release()
            layout.clean(request.place)
            if isinstance(error, (StartFailed, WaitTimeout, SupervisorGone)):
                problem = f"the cluster {request.name} did not start: {error}"
                raise StartFailed(problem, logs=logs, remedy=_remedy(logs)) from error
            raise

        port_numbers = hold.ports
        hold.let_go()  # the supervisor has inherited the locks

        state = self._state(plan, supervisor, port_numbers, timings)
        state.save()
        if request.owner is None:
            Control(request.place).order("keep")
        return state

    def _write_files(self, hold: ports.Hold) -> Layout:
        """Writes the certificates, the administrator's kubeconfig and the supervisor's plan."""
        from pytest_k8sha.clusters.providers.local import certs, kubeconfigs

        name = self.request.name
        folder = self.request.place
        plan = Layout.of(name, folder, self.options.members, hold.ports, links=self.options.links)
        plan.prepare()

        addresses = tuple(member.advertised for member in plan.members)
        certs.create(plan.pki, addresses)
        kubeconfigs.write(
            plan.kubeconfig, name=name, server=plan.server, pki=plan.pki, client="admin"
        )

        content = self._supervisor_plan(plan, hold)
        layout.plan_file(folder).write_text(json.dumps(content, indent=1))
        return plan

    def _supervisor_plan(self, plan: Layout, hold: ports.Hold) -> dict[str, Any]:
        """Returns all that the supervisor needs to know, as JSON."""
        options = self.options
        links = list(map(_link_ports, plan.members)) if options.links else []

        return {
            "name": self.request.name,
            "owner": asdict(self.request.owner) if self.request.owner else None,
            "maker": asdict(processes.ProcessId.own()),
            "commands": self._commands(plan),
            "members": [member.api for member in plan.members],
            "controllers": [member.controller_manager for member in plan.members],
            "stable": plan.stable,
            "served": options.served or options.members,
            "links": links,
            "ports": hold.files,
            "ports_folder": str(hold.folder),
            "start_timeout": options.start_timeout,
            "etcd_only": self.etcd_only,
        }

    def _commands(self, plan: Layout) -> list[dict[str, Any]]:
        """Writes the configuration files of the programs, and returns their commands as JSON."""
        paths = {name: program.path for name, program in self.programs.items()}
        gates = server_gates(self._version, self.programs[commands.ETCD].version)
        to_run = commands.all_of(plan, self.options, paths, _STAGES, gates)
        return [command.as_dict() for command in to_run]

    def _launch_supervisor(self, hold: ports.Hold) -> processes.ProcessId:
        request = self.request
        count = self.options.members
        request.progress(f"starting {plural(count, 'control-plane member')}")

        entry = request.journal.intent(
            "process", cluster=request.name, place=str(request.place), role="supervisor"
        )
        started = processes.start(
            [sys.executable, "-m", _SUPERVISOR, request.place],
            log=layout.supervisor_log(request.place),
            env={**os.environ, "PYTHONPATH": _python_path()},
            cwd=request.place,
            detached=True,
            pass_fds=list(hold.files.values()),
        )
        request.journal.made(entry, pid=started.id.pid, created=started.id.created)

        started.forget()  # it outlives this object, and with `k8sha up` this process
        return started.id

    def _await_cluster(self, plan: Layout, supervisor: processes.ProcessId) -> dict[str, float]:
        """Waits until the cluster accepts pods, and returns the seconds after which each stage was reached."""
        from pytest_k8sha.clusters.kube.etcd import Etcd
        from pytest_k8sha.clusters.providers.local.seed import Seed

        control = Control(plan.place)
        etcd = Etcd(plan.etcd_access, Impact.DISRUPT)
        self._await_supervisor(supervisor, control, etcd)
        if self.etcd_only:
            return {}

        seed = Seed(self.settings.cache / "seeds", self.programs[commands.APISERVER].path)
        seed_is_missing = False
        if Seed.fits(self.options):
            seed_is_missing = not seed.sow(etcd, lambda: not control.order("status")["failure"])

        # This imports the client, which is slow, so do it while the cluster starts.
        from pytest_k8sha.clusters.providers.local.nodes import Nodes

        nodes = Nodes.of_cluster(plan.place)

        # The supervisor's deadline is later than this clock's, and it reports what was not ready in time.
        status = control.order("ready", timeout=self.options.start_timeout + _UP_TIMEOUT)
        if status["failure"]:
            raise StartFailed(status["failure"])
        timings = {"api": round(self.deadline.spent, 3)}

        nodes.create(self.options, self._version)
        count = self.options.nodes
        timings["service_account"] = self._await(
            nodes.has_service_account, "the default ServiceAccount exists"
        )
        timings["nodes"] = self._await(
            lambda: len(nodes.ready()) == count, f"{count} nodes are Ready"
        )

        control.order("heal")  # the controllers that only stand by are not waited for
        if seed_is_missing:
            seed.keep(etcd)
        return timings

    def _await_supervisor(
        self, supervisor: processes.ProcessId, control: Control, etcd: Etcd
    ) -> None:
        def answers() -> bool:
            if not supervisor.alive:
                raise StartFailed("its supervisor has ended")

            failure = control.order("status")["failure"]
            if failure:
                raise StartFailed(failure)

            return not self.etcd_only or etcd.healthy(0)

        wait.eventually(answers, what="the supervisor answers", timeout=_UP_TIMEOUT, interval=0.02)

    def _await(self, condition: Callable[[], bool], what: str) -> float:
        """Waits for a condition, and returns the seconds since the start."""
        wait.eventually(condition, what=what, timeout=max(self.deadline.left, 1.0), interval=0.01)
        return round(self.deadline.spent, 3)

    def _state(
        self,
        plan: Layout,
        supervisor: processes.ProcessId,
        port_numbers: list[int],
        timings: dict[str, float],
    ) -> ClusterState:
        programs = {
            name: [str(program.path), program.source] for name, program in self.programs.items()
        }
        return ClusterState(
            name=self.request.name,
            provider=self.provider,
            place=str(self.request.place),
            kubeconfig=str(plan.kubeconfig),
            context=self.request.name,
            made=True,
            ceiling=Impact.DISRUPT,
            options=self.options.model_dump(mode="json"),
            details={
                "supervisor": asdict(supervisor),
                "server": plan.server,
                "ports": port_numbers,
                "version": self._version,
                "programs": programs,
                "timings": timings,
            },
        )


def _python_path() -> str:
    """Returns the PYTHONPATH with which the supervisor imports the same package as this process."""
    folders = [str(Path(pytest_k8sha.__file__).parent.parent)]
    inherited = os.environ.get("PYTHONPATH")
    if inherited:
        folders.append(inherited)
    return os.pathsep.join(folders)


def _link_ports(member: ControlPlaneMember) -> dict[str, Any]:
    """Returns the arguments of `links.MemberPorts`."""
    return {
        "address": member.advertised,
        "proxy": member.peer_proxy,
        "store": member.store_proxy,
        "peer": member.etcd_peer,
        "client": member.etcd_client,
    }


def _port_was_taken(logs: Iterable[str]) -> bool:
    """Whether another program took a port between its reservation and its use."""
    return any("address already in use" in text.lower() for text in logs)


def _remedy(logs: Mapping[Path, str]) -> str:
    if _port_was_taken(logs.values()):
        return "another process took a reserved port: try again"
    if any("no space left on device" in text for text in logs.values()):
        return "free up disk space"
    return "read the logs below; `k8sha doctor` checks the programs"
