"""The etcd of a local cluster: its programs, its members' flags, and the exchange of its data.

An exchange is a handful of renames below ``data``, so that at any moment it is known what is where:

    data/etcd-0           what etcd runs on
    data/before/etcd-0    what it ran on before
    data/exchange         there while an exchange is under way; `undo` then puts ``before`` back
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local import commands

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import EtcdAccess
    from pytest_k8sha.clusters.providers.local.control import Control
    from pytest_k8sha.clusters.providers.local.layout import ControlPlaneMember, Layout
    from pytest_k8sha.clusters.providers.local.programs import EtcdTools

_OTHERS = (commands.KWOK, commands.SCHEDULER, commands.CONTROLLER_MANAGER, commands.APISERVER)
"""Everything but etcd, in the order of the stop: an API server that outlives its etcd would not end by itself."""
_MARK = "exchange"


class LocalStorage:
    """See `pytest_k8sha.clusters.providers.base.Storage`."""

    def __init__(
        self, plan: Layout, control: Control, tools: EtcdTools, access: EtcdAccess
    ) -> None:
        self._plan = plan
        self._control = control
        self.tools = tools
        self.access = access

    @property
    def scratch(self) -> Path:
        folder = self._plan.data / "scratch"
        folder.mkdir(mode=0o700, exist_ok=True)
        return folder

    def membership(self, member: int) -> list[str]:
        return self._flags(self._plan.members[member], self._plan.members)

    def alone(self, member: int) -> list[str]:
        return self._flags(self._plan.members[member], (self._plan.members[member],))

    def _flags(
        self, new_member: ControlPlaneMember, members: tuple[ControlPlaneMember, ...]
    ) -> list[str]:
        peers = {f"member-{m.index}": m.peer_url for m in members}
        name = f"member-{new_member.index}"
        return [
            *("--name", name, "--initial-advertise-peer-urls", peers[name]),
            *("--initial-cluster", ",".join(f"{key}={url}" for key, url in peers.items())),
            *("--initial-cluster-token", self._plan.name),
        ]

    @contextmanager
    def replace(self, data: Mapping[int, Path]) -> Iterator[None]:
        folder = self._plan.data
        control = self._control
        before = folder / "before"
        before.mkdir(mode=0o700)
        (folder / _MARK).touch()
        _sync(folder)
        try:
            _stop(control)
            for member, restored in data.items():
                data_folder = folder / f"etcd-{member}"
                if data_folder.exists():
                    data_folder.rename(before / data_folder.name)
                restored.rename(data_folder)

            for etcd_member in self._plan.members:
                control.order("start", component=commands.ETCD, member=etcd_member.index)
            yield
        except BaseException:
            undo(folder, control)
            control.order("heal")
            raise

        (folder / _MARK).unlink()  # from here on the new data count
        control.order("heal")
        shutil.rmtree(before)


def undo(folder: Path, control: Control) -> None:
    """Rolls back an unfinished data exchange, if there is one, and leaves the control plane stopped. ``folder`` is the
    data folder."""
    if (folder / _MARK).exists():
        _stop(control)
        for old in sorted((folder / "before").glob("etcd-*")):
            data_folder = folder / old.name
            shutil.rmtree(data_folder, ignore_errors=True)
            old.rename(data_folder)
        (folder / _MARK).unlink()

    shutil.rmtree(folder / "before", ignore_errors=True)


def _sync(folder: Path) -> None:
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def _stop(control: Control) -> None:
    """Kills every component, since its in-memory state belongs to the data that is being replaced."""
    programs = control.order("status")["programs"]
    for component in (*_OTHERS, commands.ETCD):
        for program in programs:
            if program["component"] == component:
                control.order("kill", component=component, member=program["member"])
