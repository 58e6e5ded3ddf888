"""When the kubelet runs a probe of a container, and when it acts on the result."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

PROBES = ("startupProbe", "livenessProbe", "readinessProbe")


class Timing(NamedTuple):
    """The seconds and the thresholds of a probe."""

    delay: int
    period: int
    timeout: int
    failures: int
    successes: int

    @property
    def failure(self) -> int:
        """Seconds for which the probe must fail before the kubelet acts."""
        return self.failures * self.period

    @property
    def first_failure(self) -> int:
        """Seconds from the start of a container that never responds until the kubelet acts."""
        return self.delay + self.failure


def timing_of(probe: Mapping[str, Any]) -> Timing:
    """Reads a probe. The API server takes a 0 for a missing value."""
    return Timing(
        delay=int(probe.get("initialDelaySeconds") or 0),
        period=int(probe.get("periodSeconds") or 10),
        timeout=int(probe.get("timeoutSeconds") or 1),
        failures=int(probe.get("failureThreshold") or 3),
        successes=int(probe.get("successThreshold") or 1),
    )
