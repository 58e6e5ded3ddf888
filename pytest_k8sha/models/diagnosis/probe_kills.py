"""Recognizes a container that a probe stops after each start, without events.

The status does not say who stopped a container. But a probe that never succeeds stops it after a time that follows
from the probe's settings: https://kubernetes.io/docs/concepts/configuration/liveness-readiness-startup-probes/
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.probes import timing_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

SIGKILL_EXIT = 137
SIGTERM_EXIT = 143
_SHUTDOWN = 5
"""The seconds that a program may take to exit after SIGTERM."""


def run_time(termination: Object) -> float:
    """Returns the seconds for which a terminated container ran; 0 if that is unknown."""
    started = seconds_or_zero(termination.get("startedAt"))
    return seconds_or_zero(termination.get("finishedAt")) - started if started else 0.0


def failing_probe(pod: Object, container: Object, termination: Object) -> str:
    """Returns the field of the probe that explains a termination, or nothing. ``container`` is from the spec."""
    exit_code = termination.get("exitCode")
    # A program that handles SIGTERM exits with 0.
    if exit_code not in {0, SIGKILL_EXIT, SIGTERM_EXIT} or termination.get("reason") == "OOMKilled":
        return ""

    for field in ("startupProbe", "livenessProbe"):
        probe = container.get(field)
        if not probe:
            continue

        delay, period, timeout, failures, _ = timing_of(probe)

        # The first attempt comes at any time within one period.
        earliest = max(1, delay + (failures - 1) * period)
        latest = delay + failures * max(period, timeout) + timeout + _SHUTDOWN
        if exit_code == SIGKILL_EXIT:
            grace = pod["spec"].get("terminationGracePeriodSeconds", 30)
            latest += probe.get("terminationGracePeriodSeconds", grace)

        if earliest <= run_time(termination) <= latest:
            return field
    return ""
