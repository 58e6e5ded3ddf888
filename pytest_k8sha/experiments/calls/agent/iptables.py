"""Runs the node's own iptables, which suits the node's kernel, and reads its output."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

INIT = Path("/proc/1")
"""The node's first process."""

_USUAL_DIRECTORIES = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
_K3S_DIRECTORY = "/bin/aux"
"""Where the image of k3s, which k3d runs, has iptables (scripts/package in k3s-io/k3s-root)."""

_COMMAND_NOT_FOUND = 127
_COUNTERS = re.compile(r"^\[(\d+):\d+\] | -c (\d+) \d+")
"""The packets and bytes of a rule, as ``[3:180] -A …`` or as ``-A … -c 3 180``."""


class NotInstalled(OSError):
    """The node lacks a program of the package iptables."""

    remedy = "install the package iptables on that node, or run the pod on a node that has it"


def search_path() -> str:
    """Returns the directories of the node in which to look for iptables."""
    try:
        environment = (INIT / "environ").read_bytes().decode(errors="replace")
    except OSError:
        environment = ""

    directories = list(_USUAL_DIRECTORIES)
    for variable in environment.split("\0"):
        if variable.startswith("PATH="):
            directories += variable.removeprefix("PATH=").split(":")

    # k3s changes its process title, which can overwrite the environment that /proc shows.
    directories.append(_K3S_DIRECTORY)

    absolute = [directory for directory in directories if directory.startswith("/")]
    return ":".join(dict.fromkeys(absolute))


def _enter_node_root() -> None:
    """Runs in the child process, before its program is looked up. The image may have no ``chroot``."""
    os.chroot(INIT / "root")
    os.chdir("/")


def run(program: str, *arguments: str, text: str = "") -> str:
    """Returns the output of a program such as ``iptables-restore``. Raises `OSError` if it fails."""
    path = search_path()
    try:
        done = subprocess.run(
            [program, "-w", *arguments],
            preexec_fn=_enter_node_root,
            input=text,
            env={"PATH": path},
            capture_output=True,
            text=True,
            timeout=20,
            check=False,
        )
    except FileNotFoundError:
        raise NotInstalled(f"the node has no {program} in {path}") from None
    except subprocess.SubprocessError as error:
        raise OSError(f"cannot run {program} in the node's file system: {error}") from error

    # The program may be a script that selects another one.
    if done.returncode == _COMMAND_NOT_FOUND:
        raise NotInstalled(f"the node has no working {program} in {path} ({done.stderr.strip()})")
    if done.returncode:
        raise OSError(f"{program}: {done.stderr.strip()}")
    return done.stdout


def packet_counts(listing: str) -> list[int]:
    """Returns how many packets each rule has matched, given the output of ``iptables -v -S CHAIN``."""
    counts = []
    for line in listing.splitlines():
        if "-A" not in line.split():  # the chain's own line, or a warning
            continue

        counters = _COUNTERS.search(line)
        if not counters:
            raise OSError(f"iptables printed a rule without its packet counter: {line}")
        counts.append(int(counters[1] or counters[2]))
    return counts
