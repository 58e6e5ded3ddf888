"""Finds dump files in a claim, from a helper pod that mounts it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_stores import SAME_RUN_SECONDS
from pytest_k8sha.core.errors import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups import helper_pod
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan

DUMPS = "/k8sha/dumps"


NEWEST = f"""
date +%s
find {DUMPS} -name lost+found -prune -o -type f -name "$1" -exec stat -c '%Y %s %n' {{}} + | sort -n | tail -n 100
"""
"""Prints the pod's current time, then the time, size and path of the newest files."""


@dataclass(frozen=True)
class Latest:
    """The dump of the most recent run. ``path`` is empty if there is no file. ``written`` and ``now`` are seconds since
    the epoch, by the pod's clock."""

    path: str = ""
    size: int = 0
    written: int = 0
    now: int = 0


def latest(pod: helper_pod.HelperPod, plan: ApplicationPlan) -> Latest:
    """Returns the dump of the most recent run of the job. The pod has the claim mounted at `DUMPS`."""
    done = pod.run(NEWEST, plan.file, timeout=60)
    if done.code or done.stderr:
        raise Inconclusive(f"the files of {pod.namespace}/{pod.name} cannot be read: {done.stderr}")
    return largest(done.stdout.strip())


def largest(listed: str) -> Latest:
    """Returns the largest file of the most recent run, from the output of `NEWEST`. Other files that a job writes,
    such as a checksum, are smaller than the dump."""
    now, *lines = listed.splitlines()
    files = [line.split(" ", 2) for line in lines]
    last = max((int(time) for time, _, _ in files), default=0)
    candidates = [
        (int(size), path, int(time))
        for time, size, path in files
        if int(time) >= last - SAME_RUN_SECONDS
    ]
    size, path, written = max(candidates, default=(0, "", 0))
    return Latest(path, size, written, int(now))
