"""Seals a running local cluster before it receives the objects of another cluster. It stays sealed."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import egress
from pytest_k8sha.clusters.providers.local.commands import APISERVER, CONTROLLER_MANAGER
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.local.nodes import Nodes
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.flags import parse_flags
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState


def is_local(state: ClusterState) -> bool:
    """Whether the control plane consists of processes on this machine, and the nodes are simulated."""
    return state.provider in {"local", "twin"}


def seal(state: ClusterState, *, volume_controllers: bool = True) -> None:
    """Restarts the API servers so that they connect only to etcd, unless they are sealed already.

    A caller that keeps the ``volume_controllers`` must create no hostPath volume with the reclaim policy Delete.
    Raises `UsageError` for a cluster that an earlier release started, and `WaitTimeout`.
    """
    folder = Path(state.place)
    programs = _programs(state)
    if not all("argv" in program for program in programs):
        raise UsageError(
            "an earlier release started this cluster, so it cannot be sealed for a restore",
            value=state.name,
            remedy="delete it with `k8sha down`, and create it again with `k8sha up`",
        )

    for program in programs:
        component = program["component"]
        current = _flags(program)
        if component == APISERVER:
            flags = egress.api_server_flags(folder / "config", current)
        elif component == CONTROLLER_MANAGER and not volume_controllers:
            flags = egress.controller_manager_flags(current)
        else:
            continue

        if not flags.items() <= current.items():
            member = program["member"]
            Control(folder).order("restart", component=component, member=member, flags=flags)

    timeout = state.options["start_timeout"]
    Nodes.of_cluster(folder).await_server(timeout)
    eventually(lambda: _all_serve(folder), what="the API servers have restarted", timeout=timeout)


def _all_serve(folder: Path) -> bool:
    """Whether the load balancer has found the running API servers ready."""
    status = Control(folder).order("status")
    servers = [program for program in status["programs"] if program["component"] == APISERVER]
    running = [server for server in servers[: status["served"]] if server["state"] == "running"]
    return len(status["serving"]) >= len(running)


def binds_volumes(state: ClusterState) -> bool:
    """Whether the controller that binds claims to volumes is enabled."""
    for program in _programs(state):
        controllers = _flags(program).get("controllers", "").split(",")
        if f"-{egress.BINDER}" in controllers:
            return False
    return True


def _programs(state: ClusterState) -> list[dict[str, Any]]:
    return list(Control(Path(state.place)).order("status")["programs"])


def _flags(program: dict[str, Any]) -> dict[str, str]:
    arguments = program.get("argv", [])[1:]
    return {flag.name.removeprefix("--"): flag.value for flag in parse_flags(arguments)}
