"""Checks all requirements of kind on this machine at once."""

# ruff: noqa: FBT003 - the second field of a Prerequisite is a boolean

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.providers.base import Prerequisite
from pytest_k8sha.clusters.providers.kind import command
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError

INOTIFY = {"max_user_watches": 524288, "max_user_instances": 512}
"""The limits that several clusters need
(https://kind.sigs.k8s.io/docs/user/known-issues/#pod-errors-due-to-too-many-open-files)."""

DISK_BYTES = 3 * 1024**3
"""A node image unpacked, and what two nodes write."""

_INOTIFY_FOLDER = Path("/proc/sys/fs/inotify")


def preflight(engine: str = "") -> list[Prerequisite]:
    """Checks all requirements of kind, and changes nothing. ``engine`` is the engine that must be used."""
    needs = [_command()]
    try:
        chosen = Engine.find(engine)
    except K8shaError as error:
        return [
            *needs,
            Prerequisite("container engine", False, error.problem, error.remedy or ""),
            *_inotify(),
        ]

    needs.append(Prerequisite("container engine", True, f"{chosen.name} answers"))
    try:
        info = chosen.info
    except (K8shaError, ValueError) as error:
        unknown = Prerequisite(
            "engine's facts", False, str(error), "see `docker info`", needed=False
        )
        return [*needs, *_inotify(), unknown]

    store = info.get("store") or {}
    root = info.get("DockerRootDir") or store.get("graphRoot") or ""
    version = str(
        info.get("CgroupVersion") or (info.get("host") or {}).get("cgroupVersion") or ""
    ).removeprefix("v")
    needs += [*_rootless(info, version), *_disk(root), *_inotify()]
    if version:
        remedy = (
            "use cgroup v2, or give the cluster kubernetes=1.34: later versions refuse cgroup v1"
        )
        needs.append(Prerequisite("cgroup version", version != "1", version, remedy, needed=False))
    return needs


def require_prerequisites(engine: str = "") -> list[Prerequisite]:
    """Raises `EnvironmentFailure` with all unmet requirements; returns the warnings."""
    needs = preflight(engine)
    missing = [need for need in needs if need.needed and not need.ok]
    if missing:
        problem = "kind cannot be used here: " + "; ".join(
            f"{need.what}: {need.detail}" for need in missing
        )
        raise EnvironmentFailure(problem, remedy="; ".join(need.remedy for need in missing))

    return [need for need in needs if not need.ok]


def start_remedy(error: str, logs: Iterable[str], doubts: Iterable[Prerequisite]) -> str:
    """Returns the remedy for a failed start. A preflight warning is used only if the logs show its symptom."""
    if "failed to pull image" in error:
        return "check the name of the node image, and that the engine reaches its registry; image=… names another"

    symptoms = {"cgroup version": ["not run on a host using cgroup v1"]}
    for name in INOTIFY:
        # Without inotify instances systemd does not start in a node, and kind only reports a missing log line.
        symptoms[f"fs.inotify.{name}"] = ["too many open files", "could not find a log line"]

    text = "\n".join([error, *logs]).lower()
    remedies = []
    for prerequisite in doubts:
        if any(symptom in text for symptom in symptoms.get(prerequisite.what, ())):
            remedies.append(prerequisite.remedy)

    fallback = "read the logs below; `k8sha doctor` checks the requirements of kind"
    return "; ".join(remedies) or fallback


def _command() -> Prerequisite:
    path = command.find()
    if path is None:
        return Prerequisite("kind", False, "not on PATH", command.REMEDY)

    try:
        return Prerequisite("kind", True, f"{command.version(path)} ({path})")
    except K8shaError as error:
        return Prerequisite("kind", False, str(error), command.REMEDY)


def _rootless(info: dict[str, Any], cgroup: str) -> list[Prerequisite]:
    """Checks a rootless engine, as reported by Docker (``SecurityOptions``) and Podman (``host.security``). kind then
    needs cgroup v2, with its controllers delegated to the user (https://kind.sigs.k8s.io/docs/user/rootless/)."""
    docker = any("rootless" in str(option) for option in info.get("SecurityOptions") or [])
    podman = bool(((info.get("host") or {}).get("security") or {}).get("rootless"))
    if not (docker or podman):
        return []

    remedy = "boot with cgroup v2 and delegate cpu, memory, pids and io to the user, or use an engine that runs as root"
    return [Prerequisite("rootless engine", cgroup != "1", f"cgroup v{cgroup or '?'}", remedy)]


def _disk(root: str) -> list[Prerequisite]:
    """Checks the free space of the engine's storage, if that is on this machine."""
    if not root or not Path(root).exists():
        return []

    free = shutil.disk_usage(root).free
    detail = f"{free // 2**20} MiB free in {root}"
    remedy = f"{DISK_BYTES // 2**20} MiB required"
    return [Prerequisite("disk", free >= DISK_BYTES, detail, remedy)]


def _inotify(folder: Path = _INOTIFY_FOLDER) -> list[Prerequisite]:
    """Below these limits the first cluster usually starts, and the second or fourth does not."""
    needs = []
    if sys.platform.startswith("linux"):
        for name, minimum in INOTIFY.items():
            try:
                value = int((folder / name).read_text())
            except OSError, ValueError:
                continue

            remedy = commands.command("sysctl -w fs.inotify.{}={}", name, minimum)
            needs.append(
                Prerequisite(
                    f"fs.inotify.{name}", value >= minimum, str(value), remedy, needed=False
                )
            )
    return needs
