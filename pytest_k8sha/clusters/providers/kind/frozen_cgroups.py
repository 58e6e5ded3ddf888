"""Thaws v1 cgroups that were left frozen, whose processes cannot be killed.

runc briefly freezes a container's cgroup at startup. A node that is killed then leaves the cgroup frozen. Its processes
ignore SIGKILL, so the engine "did not receive an exit event" and keeps the container
(https://docs.kernel.org/admin-guide/cgroup-v1/freezer-subsystem.html). cgroup v2 delivers the signal.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

MOUNT = Path("/sys/fs/cgroup/freezer")
STATE = "freezer.state"


def thaw(container: str, mount: Path = MOUNT) -> list[Path]:
    """Thaws every frozen cgroup of a container (given by its full id), including nested ones; returns those thawed.

    The container's first process cannot identify them: it has already left its cgroup when it waits for a frozen one.
    """
    thawed: list[Path] = []
    for state in sorted(mount.rglob(STATE)):
        # gone meanwhile, or not ours to write: the engine's answer says what remains.
        with suppress(OSError):
            if (
                container in str(state.parent.relative_to(mount))
                and state.read_text().strip() != "THAWED"
            ):
                state.write_text("THAWED")
                thawed.append(state)
    return thawed
