"""The time limits of the control-plane checks: the defaults with their sources, and the user's overrides."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError


@dataclass(frozen=True)
class Goal:
    """One time limit. ``source`` gives the reason for the default."""

    default: str
    meaning: str
    source: str


GOALS: Mapping[str, Goal] = {
    "certificate": Goal(
        "30d",
        "how long a served certificate must still be valid",
        "kubeadm certificates last a year and are renewed manually or by an upgrade; a month leaves time to react",
    ),
    "takeover": Goal(
        "25s",
        "how long there may be no leader after a scheduler or controller manager died",
        "a Lease of 15 s, then a retry every 2 s with up to 2.4 s of jitter (client-go, JitterFactor 1.2), and 5 s for "
        "a busy API",
    ),
    "election": Goal(
        "5s",
        "how long etcd may be without a leader",
        "an election time-out of 1 to 2 s (--election-timeout=1000, randomised), a second round after a split vote",
    ),
    "api": Goal(
        "10s",
        "how long the API may be unavailable at its stable address when one API server is lost",
        "load balancers check every 2 to 10 s and require 2 or 3 failures (HAProxy: inter 2s fall 3)",
    ),
    "writes": Goal(
        "30s",
        "how long writes may fail when one member of etcd is lost",
        "the election, the load balancer's health check, and up to 30 s for API servers to drop an unresponsive etcd "
        "(the keep-alive of their client)",
    ),
    "quorum": Goal(
        "30s",
        "how long the first write may take after the quorum returns",
        "the start of a member, an election, and the API servers' next retry",
    ),
    "replaced": Goal(
        "7min",
        "how long a pod may be missing after the loss of its node",
        "50 s until the node is marked unreachable, the 300 s for which a pod tolerates that by default "
        "(DefaultTolerationSeconds), and a minute for a new one to be ready",
    ),
}


def read(overrides: Iterable[str]) -> dict[str, float]:
    """Returns every limit in seconds: the defaults, overridden by ``NAME=TIME`` (``election=3s``, ``certificate=60d``).

    Raises `UsageError` for an unknown name, or a time without a unit.
    """
    goals = {name: seconds(goal.default) for name, goal in GOALS.items()}
    for text in overrides:
        name, sign, time = text.partition("=")
        if not sign or name.strip() not in GOALS:
            raise UsageError(
                "a goal must have the form NAME=TIME", value=name.strip(), allowed=GOALS
            )
        goals[name.strip()] = seconds(time)
    return goals


def seconds(text: str) -> float:
    """Converts ``500ms``, ``5s``, ``2m``, ``1h30m`` or ``30d`` to seconds. Raises `UsageError` for other text."""
    value = durations.seconds(text)
    if value is None:
        lacks_unit = re.fullmatch(r"[0-9.]+", text.strip())
        problem = "a time has no unit" if lacks_unit else "this is not a valid time"
        raise UsageError(problem, value=text, allowed=["500ms", "5s", "2m", "1h", "30d"])
    return value
