"""The `local` provider: creates and deletes clusters of local processes."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest_k8sha
from pytest_k8sha.clusters.providers.base import ClusterState, Listener, Progress, Request
from pytest_k8sha.clusters.providers.local import commands, layout, ports
from pytest_k8sha.clusters.providers.local.components import server_gates
from pytest_k8sha.clusters.providers.local.control import Control, SupervisorGone
from pytest_k8sha.clusters.providers.local.faults import LocalFaults
from pytest_k8sha.clusters.providers.local.layout import CLOSED_PORT, UNROUTED, Layout, Member
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.storage import LocalStorage
from pytest_k8sha.core import clock, processes, wait
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, StartFailed, WaitTimeout
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pydantic import BaseModel

    from pytest_k8sha.clusters.kube.etcd import EtcdAccess
    from pytest_k8sha.clusters.providers.local.nodes import Nodes
    from pytest_k8sha.clusters.providers.local.programs import InstalledProgram

    _Programs = Mapping[str, InstalledProgram]

_STAGES = Path(__file__).parent / "stages"
_TAIL = 2000
_FREE_BYTES = 300 * 1024 * 1024
"""The required free disk space: far more than one member writes in an hour of tests."""
_UP_TIMEOUT = 60.0
"""The supervisor's startup timeout in seconds, which allows for a busy machine. An exit is detected immediately."""
_DOWN_TIMEOUT = 30.0
_STRAY_GRACE = 5.0
_TRIES = 3
"""Ports are free when they are chosen, and another program may take one before it is listened on."""
_SUPERVISOR = "pytest_k8sha.clusters.providers.local.supervisor"


class LocalProvider:
    """Real control planes as ordinary processes (see `pytest_k8sha.clusters.providers.base.Provider`)."""

    name = "local"
    options: type[BaseModel] = LocalOptions
    takes_argument = False

    def __init__(
        self,
        settings: Settings | None = None,
        progress: Progress = lambda _: None,
        *,
        etcd_only: bool = False,
    ) -> None:
        """With ``etcd_only``, `create` starts only etcd, so that the caller can fill it before it starts the rest."""
        self._settings = settings or Settings.from_environment()
        self._progress = progress
        self._etcd_only = etcd_only

    def create(self, request: Request) -> ClusterState:
        """Makes the cluster; returns when its API is ready, pods can be made and the nodes are Ready.

        Raises `StartFailed` with the tails of the logs, and other `EnvironmentFailure`; nothing is left running then.
        """
        from pytest_k8sha.clusters.providers.local.programs import Finder

        options = request.options
        assert isinstance(options, LocalOptions)  # noqa: S101 - the registry parses with this class
        free = shutil.disk_usage(request.place).free
        if free < _FREE_BYTES:
            problem = f"{request.place} has {free // 2**20} MiB free, and a cluster needs {_FREE_BYTES // 2**20}"
            raise EnvironmentFailure(
                problem, remedy="free up disk space, or set K8SHA_STATE to another folder"
            )

        programs = Finder(
            self._settings, options.version, bool(options.kubernetes), request.progress
        ).all()
        # Not sooner: where the programs are built first, that takes longer than any start.
        deadline = clock.Deadline(options.start_timeout)
        for attempt in range(1, _TRIES + 1):
            try:
                return self._attempt(request, options, programs, deadline)
            except StartFailed as error:
                if attempt == _TRIES or not _port_was_taken(error.logs.values()):
                    raise
                request.progress("another process took a reserved port; retrying with other ports")
                for log in (request.place / "logs").glob("*.log"):
                    log.unlink()

        raise AssertionError("the last attempt returns or raises")

    def _attempt(
        self, request: Request, options: LocalOptions, programs: _Programs, deadline: clock.Deadline
    ) -> ClusterState:
        port_count = layout.ports_needed(options.members, links=options.links)
        hold = ports.reserve(self._settings.state / "ports", port_count, first=options.port)
        started: processes.Program | None = None
        try:
            plan = self._write(request, options, programs, hold)
            started = self._launch(request, plan, hold)
            timings = self._bring_up(plan, started.id, options, programs, deadline)
        except BaseException as error:
            logs = _tails(request.place) if isinstance(error, K8shaError) else {}
            if started is not None:
                _end(request.place, started.id)

            hold.release()
            layout.clean(request.place)
            if isinstance(error, (StartFailed, WaitTimeout, SupervisorGone)):
                problem = f"the cluster {request.name} did not start: {error}"
                raise StartFailed(problem, logs=logs, remedy=_remedy(logs)) from error
            raise

        numbers = hold.ports
        hold.let_go()
        state = ClusterState(
            name=request.name,
            provider=self.name,
            place=str(request.place),
            kubeconfig=str(plan.kubeconfig),
            context=request.name,
            made=True,
            ceiling=Impact.DISRUPT,
            options=options.model_dump(mode="json"),
            details={
                "supervisor": {"pid": started.id.pid, "created": started.id.created},
                "server": plan.server,
                "ports": numbers,
                "version": programs[commands.APISERVER].version,
                "programs": {
                    name: [str(program.path), program.source] for name, program in programs.items()
                },
                "timings": timings,
            },
        )
        state.save()
        if request.owner is None:
            Control(request.place).order("keep")
        return state

    def delete(self, state: ClusterState) -> None:
        """Takes the cluster down. Logs and audit logs stay in its folder; everything else is removed."""
        if not state.made:
            return

        folder = Path(state.place)
        for supervisor in _supervisors(state):
            _end(folder, supervisor)

        for stray in processes.processes_by_path(folder, programs=commands.PROGRAMS):
            # Its supervisor was killed, and this system does not end it then.
            stray.end(_STRAY_GRACE)

        layout.clean(folder)  # a supervisor that was killed could not
        ports.sweep(self._settings.state / "ports")
        for file in folder.glob("cluster.*"):
            file.unlink(missing_ok=True)

    def alive(self, state: ClusterState) -> bool:
        return "supervisor" in state.details and _supervisor(state).alive

    def gone(self, state: ClusterState) -> bool:
        """Whether the cluster has lost its supervisor; it is then not restarted."""
        return not self.alive(state)

    def capabilities(self, state: ClusterState) -> Mapping[str, str]:
        options = LocalOptions.model_validate(state.options)
        how = f"the local provider, {options.members} member{'s' if options.members > 1 else ''}"
        capabilities = {
            f"members:{options.members}": how,
            "faults:members": "the supervisor stops, kills, freezes and starts programs",
            "issuer": "the cluster's CA key is available",
            "storage:etcd": "the etcd data is in the cluster's folder",
        }
        if options.members > 1:
            capabilities["members:many"] = how
            capabilities |= _hostname_capabilities(Control(Path(state.place)))

        if options.links and options.members > 1:
            proxies = "the supervisor proxies the traffic between members, and can drop or delay it"
            capabilities["faults:links"] = proxies

        if options.nodes:
            zones = min(options.zones, options.nodes)
            capabilities["nodes:simulated"] = f"KWOK, {options.nodes} nodes in {zones} zones"
            capabilities["faults:heartbeat"] = "a node label stops the heartbeats that KWOK sends"

        capabilities["etcd:reachable"] = f"its {options.members} members listen on 127.0.0.1"
        if _has_small_quota(options):
            capabilities["etcd:small"] = "a small quota, which can be filled"
        if options.audit != "none":
            capabilities["audit:log"] = f"level {options.audit}, one file per member"
        return capabilities

    def logs(self, state: ClusterState) -> Mapping[str, Path]:
        """Each program's log as ``etcd-0`` …, each member's audit log as ``audit-0`` …, and ``supervisor``."""
        folder = Path(state.place)
        logs = {path.stem: path for path in sorted((folder / "logs").glob("*.log"))}
        audits = sorted((folder / "audit").glob("member-*.log"))
        return logs | {path.stem.replace("member", "audit"): path for path in audits}

    def faults(self, state: ClusterState) -> LocalFaults:
        return LocalFaults(
            Control(Path(state.place)), self._nodes(Path(state.place)), self._layout(state)
        )

    def storage(self, state: ClusterState) -> LocalStorage:
        from pytest_k8sha.clusters.providers.local.programs import EtcdTools

        tools = EtcdTools(self._settings, state.details["version"], self._progress)
        return LocalStorage(
            self._layout(state), Control(Path(state.place)), tools, self.etcd(state)
        )

    def dial(self, state: ClusterState, address: str, port: int) -> tuple[str, int]:
        """Maps a member's advertised address to its port on 127.0.0.1, and any other address of that network to
        `CLOSED_PORT`. Other addresses are unchanged.

        The advertised port is not used: the members write the endpoints of ``default/kubernetes`` by turns, and each
        gives its own port to all of them.
        """
        for member in self._layout(state).members:
            if member.advertised == address:
                return "127.0.0.1", member.api

        if address.startswith(UNROUTED):
            return CLOSED_PORT
        return (address, port)

    def issuer(self, state: ClusterState) -> Any:
        from pytest_k8sha.clusters.providers.local.certs import LocalIssuer

        return LocalIssuer(Path(state.place) / "pki")

    def etcd(self, state: ClusterState) -> EtcdAccess:
        return self._layout(state).etcd_access

    def listeners(self, state: ClusterState) -> tuple[Listener, ...]:
        return tuple(
            Listener(component, member.index, "127.0.0.1", port)
            for member in self._layout(state).members
            for component, port in (
                (commands.APISERVER, member.api),
                (commands.ETCD, member.etcd_client),
                ("etcd peer", member.etcd_peer),
                (commands.CONTROLLER_MANAGER, member.controller_manager),
                (commands.SCHEDULER, member.scheduler),
            )
        )

    @staticmethod
    def _layout(state: ClusterState) -> Layout:
        members = int(state.options["members"])
        links = bool(state.options.get("links"))
        return Layout.of(
            state.name, Path(state.place), members, state.details["ports"], links=links
        )

    def _write(
        self, request: Request, options: LocalOptions, programs: _Programs, hold: ports.Hold
    ) -> Layout:
        from pytest_k8sha.clusters.providers.local import certs, kubeconfigs

        plan = Layout.of(
            request.name, request.place, options.members, hold.ports, links=options.links
        )
        plan.prepare()
        certs.create(plan.pki, tuple(member.advertised for member in plan.members))
        kubeconfigs.write(
            plan.kubeconfig, name=request.name, server=plan.server, pki=plan.pki, client="admin"
        )
        paths = {name: program.path for name, program in programs.items()}
        gates = server_gates(programs[commands.APISERVER].version, programs[commands.ETCD].version)
        owner = request.owner
        maker = processes.ProcessId.own()
        content = {
            "name": request.name,
            "owner": {"pid": owner.pid, "created": owner.created} if owner else None,
            "maker": {"pid": maker.pid, "created": maker.created},
            "commands": [
                command.as_dict()
                for command in commands.all_of(plan, options, paths, _STAGES, gates)
            ],
            "members": [member.api for member in plan.members],
            "controllers": [member.controller_manager for member in plan.members],
            "stable": plan.stable,
            "served": options.served or options.members,
            "links": [_ends(member) for member in plan.members] if options.links else [],
            "ports": hold.files,
            "ports_folder": str(hold.folder),
            "start_timeout": options.start_timeout,
            "etcd_only": self._etcd_only,
        }
        layout.plan_file(request.place).write_text(json.dumps(content, indent=1))
        return plan

    def _launch(self, request: Request, plan: Layout, hold: ports.Hold) -> processes.Program:
        count = len(plan.members)
        request.progress(f"starting {count} control-plane member{'s' if count > 1 else ''}")
        entry = request.journal.intent(
            "process", cluster=request.name, place=str(request.place), role="supervisor"
        )
        package = Path(pytest_k8sha.__file__).parent.parent
        path = os.pathsep.join(filter(None, [str(package), os.environ.get("PYTHONPATH")]))
        argv: list[str | Path] = [sys.executable, "-m", _SUPERVISOR, request.place]
        log = layout.supervisor_log(request.place)
        env = {**os.environ, "PYTHONPATH": path}
        locks = list(hold.files.values())
        started = processes.start(
            argv, log=log, env=env, cwd=request.place, detached=True, pass_fds=locks
        )
        request.journal.made(entry, pid=started.id.pid, created=started.id.created)
        started.forget()  # it outlives this object, and with `k8sha up` this process
        return started

    def _bring_up(
        self,
        plan: Layout,
        supervisor: processes.ProcessId,
        options: LocalOptions,
        programs: _Programs,
        deadline: clock.Deadline,
    ) -> dict[str, float]:
        from pytest_k8sha.clusters.kube.etcd import Etcd
        from pytest_k8sha.clusters.providers.local.seed import Seed

        control = Control(plan.place)

        def answers() -> bool:
            if not supervisor.alive:
                raise StartFailed("its supervisor has ended")

            failure = control.order("status")["failure"]
            if failure:
                raise StartFailed(failure)

            return not self._etcd_only or etcd.healthy(0)

        etcd = Etcd(plan.etcd_access, Impact.DISRUPT)
        wait.eventually(answers, what="the supervisor answers", timeout=_UP_TIMEOUT, interval=0.02)
        if self._etcd_only:
            return {}

        seed = Seed(self._settings.cache / "seeds", programs[commands.APISERVER].path)
        seeded = not Seed.fits(options) or seed.sow(
            etcd, lambda: not control.order("status")["failure"]
        )
        # imports the client, which is slow, while the cluster starts.
        nodes = self._nodes(plan.place)
        # The supervisor's deadline is later than this clock's, and it reports what was not ready in time.
        status = control.order("ready", timeout=options.start_timeout + _UP_TIMEOUT)
        if status["failure"]:
            raise StartFailed(status["failure"])

        timings = {"api": round(deadline.spent, 3)}
        nodes.create(options, programs[commands.APISERVER].version)
        for name, probe, condition in (
            ("service_account", nodes.has_service_account, "the default ServiceAccount exists"),
            (
                "nodes",
                lambda: len(nodes.ready()) == options.nodes,
                f"{options.nodes} nodes are Ready",
            ),
        ):
            wait.eventually(probe, what=condition, timeout=max(deadline.left, 1.0), interval=0.01)
            timings[name] = round(deadline.spent, 3)

        control.order("heal")  # the controllers that only stand by are not waited for
        if not seeded:
            seed.keep(etcd)
        return timings

    @staticmethod
    def _nodes(folder: Path) -> Nodes:
        from pytest_k8sha.clusters.providers.local.nodes import Nodes, connect

        return Nodes(connect(folder / "kubeconfig", folder / "config"))


def _hostname_capabilities(control: Control) -> dict[str, str]:
    """Returns whether the API servers have their own host names; nothing if the supervisor does not answer."""
    try:
        programs = control.order("status")["programs"]
    except SupervisorGone:
        return {}

    servers = [program for program in programs if program["component"] == commands.APISERVER]
    if all(server["own_hostname"] for server in servers):
        return {"members:identity": "the system gives each API server its own hostname"}

    # The supervisor of a cluster that an earlier release kept knows the answer only for running programs.
    if any(server["own_hostname"] for server in servers):
        return {}

    return {"members:shared-hostname": "the system does not give a program its own hostname"}


def _has_small_quota(options: LocalOptions) -> bool:
    """Returns whether the quota of etcd is small enough to be filled."""
    from pytest_k8sha.clusters.kube import etcd_space

    quota = ""
    for argument in options.etcd_args:
        flag, _, value = argument.partition("=")
        if flag == "quota-backend-bytes":
            quota = value  # the last one counts

    return quota.isdecimal() and 0 < int(quota) <= etcd_space.LARGEST


def _ends(member: Member) -> dict[str, Any]:
    """The arguments of `links.MemberPorts`."""
    proxies = {"proxy": member.peer_proxy, "store": member.store_proxy}
    return {
        "address": member.advertised,
        **proxies,
        "peer": member.etcd_peer,
        "client": member.etcd_client,
    }


def _supervisor(state: ClusterState) -> processes.ProcessId:
    return processes.ProcessId(**state.details["supervisor"])


def _supervisors(state: ClusterState) -> list[processes.ProcessId]:
    """Returns the cluster's supervisor, even if its creator was killed before recording the process id."""
    if "supervisor" in state.details:
        return [_supervisor(state)]
    # Every release has started a module whose name has this suffix.
    return processes.processes_by_path(Path(state.place), programs=[".providers.local.supervisor"])


def _end(folder: Path, supervisor: processes.ProcessId) -> None:
    """Asks the supervisor to take the cluster down, and makes sure of it. Idempotent."""
    if supervisor.alive:
        with contextlib.suppress(K8shaError):
            Control(folder).order("down", timeout=_DOWN_TIMEOUT)
        if not supervisor.wait(2.0):
            supervisor.end(_DOWN_TIMEOUT)

    supervisor.collect()


def _tails(folder: Path) -> dict[Path, str]:
    logs = sorted((folder / "logs").glob("*.log"))
    tails = {path: path.read_bytes()[-_TAIL:].decode("utf-8", "replace").strip() for path in logs}
    return {path: text for path, text in tails.items() if text}


def _port_was_taken(logs: Iterable[str]) -> bool:
    """Whether another program took a port between its reservation and its use."""
    return any("address already in use" in text.lower() for text in logs)


def _remedy(logs: Mapping[Path, str]) -> str:
    if _port_was_taken(logs.values()):
        return "another process took a reserved port: try again"
    if any("no space left on device" in text for text in logs.values()):
        return "free up disk space"
    return "read the logs below; `k8sha doctor` checks the programs"
