"""The `local` provider: creates and deletes clusters of local processes.

Each cluster has a supervisor process, which runs etcd, the control plane and KWOK. `startup` starts it, and `control`
sends commands to it. The provider itself keeps nothing about a cluster: it works from the cluster's state and folder.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.base import ClusterState, Listener, Progress, Request
from pytest_k8sha.clusters.providers.local import commands, layout, ports
from pytest_k8sha.clusters.providers.local.control import Control, SupervisorGone, end_supervisor
from pytest_k8sha.clusters.providers.local.faults import LocalFaults
from pytest_k8sha.clusters.providers.local.layout import CLOSED_PORT, UNROUTED, Layout
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.startup import Startup
from pytest_k8sha.clusters.providers.local.storage import LocalStorage
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.runtime import file_locks, processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.text import plural

if TYPE_CHECKING:
    from pydantic import BaseModel

    from pytest_k8sha.clusters.kube.etcd import EtcdAccess


_FREE_BYTES = 300 * 1024 * 1024
"""The required free disk space: far more than one member writes in an hour of tests."""
_STRAY_GRACE = 5.0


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
        _require_disk_space(request.place)

        finder = Finder(self._settings, options.version, bool(options.kubernetes), request.progress)
        programs = finder.all()

        # Not sooner: where the programs are built first, that takes longer than any start.
        deadline = clock.Deadline(options.start_timeout)
        startup = Startup(
            provider=self.name,
            settings=self._settings,
            request=request,
            options=options,
            programs=programs,
            deadline=deadline,
            etcd_only=self._etcd_only,
        )
        return startup.run()

    def delete(self, state: ClusterState) -> None:
        """Takes the cluster down. Logs and audit logs stay in its folder; everything else is removed."""
        if not state.made:
            return

        folder = Path(state.place)
        for supervisor in _supervisors(state):
            end_supervisor(folder, supervisor)
        _refuse_other_container(state)

        for stray in processes.processes_by_path(folder, programs=commands.PROGRAMS):
            # Its supervisor was killed, and this system does not end it then.
            stray.end(_STRAY_GRACE)

        layout.clean(folder)  # a supervisor that was killed could not
        ports.sweep(self._settings.state / "ports")
        for file in folder.glob("cluster.*"):
            file.unlink(missing_ok=True)

    def alive(self, state: ClusterState) -> bool:
        if "supervisor" not in state.details:
            return False
        if _supervisor(state).alive:
            return True

        _refuse_other_container(state)
        return False

    def gone(self, state: ClusterState) -> bool:
        """Whether the cluster has lost its supervisor; it is then not restarted."""
        return not self.alive(state)

    def capabilities(self, state: ClusterState) -> Mapping[str, str]:
        options = LocalOptions.model_validate(state.options)
        how = f"the local provider, {plural(options.members, 'member')}"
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
        from pytest_k8sha.clusters.providers.local.nodes import Nodes

        folder = Path(state.place)
        return LocalFaults(Control(folder), Nodes.of_cluster(folder), self._layout(state))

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
        listeners = []
        for member in self._layout(state).members:
            port_of = {
                commands.APISERVER: member.api,
                commands.ETCD: member.etcd_client,
                "etcd peer": member.etcd_peer,
                commands.CONTROLLER_MANAGER: member.controller_manager,
                commands.SCHEDULER: member.scheduler,
            }
            for component, port in port_of.items():
                listeners.append(Listener(component, member.index, "127.0.0.1", port))
        return tuple(listeners)

    @staticmethod
    def _layout(state: ClusterState) -> Layout:
        members = int(state.options["members"])
        links = bool(state.options.get("links"))
        return Layout.of(
            state.name, Path(state.place), members, state.details["ports"], links=links
        )


def _require_disk_space(folder: Path) -> None:
    free = shutil.disk_usage(folder).free
    if free < _FREE_BYTES:
        raise EnvironmentFailure(
            f"{folder} has {free // 2**20} MiB free, and a cluster needs {_FREE_BYTES // 2**20}",
            remedy="free up disk space, or set K8SHA_STATE to another folder",
        )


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


def _refuse_other_container(state: ClusterState) -> None:
    """Raises `EnvironmentFailure` if the cluster has a supervisor, although this process sees none."""
    if file_locks.is_held(layout.plan_file(Path(state.place))):
        raise EnvironmentFailure(
            f"cluster {state.name} runs in another container",
            remedy="run this command in that container, or set K8SHA_STATE to a folder of this one",
        )


def _supervisor(state: ClusterState) -> processes.ProcessId:
    return processes.ProcessId(**state.details["supervisor"])


def _supervisors(state: ClusterState) -> list[processes.ProcessId]:
    """Returns the cluster's supervisor, even if its creator was killed before recording the process id."""
    if "supervisor" in state.details:
        return [_supervisor(state)]
    # Every release has started a module whose name has this suffix.
    return processes.processes_by_path(Path(state.place), programs=[".providers.local.supervisor"])
