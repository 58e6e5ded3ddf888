"""Says whether this machine is too busy for exact measurements."""

from __future__ import annotations

import os

BUSY = 2.0
"""The number of runnable processes for each CPU from which they delay one another noticeably."""


def overload() -> str:
    """Returns a sentence that names the load of this machine; empty if it is not overloaded."""
    load, _, _ = os.getloadavg()
    cpus = os.cpu_count() or 1
    if load < BUSY * cpus:
        return ""

    return (
        f"this machine has a load average of {load:.0f} on {cpus} CPUs, which delays the measurement and local "
        "clusters; run fewer other processes during the test"
    )
