"""The availability of the API under a steady load of reads and writes, with no fault injected."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.experiments.probes.api import apiread, apiwrite
from pytest_k8sha.experiments.probes.outage import MISSED_ALLOWED

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe

RATE = 10.0
TIMEOUT = 5.0
MIN_REQUESTS = 110
"""The minimum number of requests that can show 99 % availability, plus a margin."""
MAX_SECONDS = 60.0
OBJECTIVE = "availability >= 99%, longest <= 6s"


def _has_enough_samples(probe: Probe) -> bool:
    """Returns whether the probe can give a verdict. A busy machine that missed samples gets time to catch up."""
    outage = probe.outage()
    return outage.sent > MIN_REQUESTS and outage.missed <= MISSED_ALLOWED * len(outage.samples)


@check(
    "AVL-SLO-001",
    "The API answers reads and writes under steady load, and each write is read back",
    severity="high",
    impact="exercise",
    why="Controllers retry a failed request, but people and pipelines do not: an API that fails now and then "
    "breaks deployments.",
    remedy="Look for the cause of errors and delays: admission webhooks and policies, etcd's disk, or a load "
    "balancer that sends requests to a member that is not ready.",
    controls=control_sets.STEADY_STATE,
    causes=[
        Cause(
            "api-fails-under-load",
            "broken",
            "The API of {object} misses its objectives under steady load",
            object="cluster",
        )
    ],
    tags=["reads-control-plane"],
)
def check_reads_and_writes(
    cluster: Cluster,
    availability: Callable[..., Probe],
    eventually: Callable[..., object],
    judge: Judge,
) -> None:
    options = {"rate": RATE, "timeout": TIMEOUT, "objective": OBJECTIVE}
    with (
        availability(apiread(cluster), **options) as reads,
        availability(apiwrite(cluster), **options) as writes,
    ):
        goal = f"{MIN_REQUESTS} reads and {MIN_REQUESTS} writes are sent"
        with suppress(WaitTimeout):  # the samples then show why there are too few
            eventually(
                lambda: all(map(_has_enough_samples, (reads, writes))),
                what=goal,
                timeout=MAX_SECONDS,
            )

    reads.judge(judge, f"reads of {cluster.name}", about=cluster)
    writes.judge(judge, f"writes to {cluster.name}", about=cluster)
