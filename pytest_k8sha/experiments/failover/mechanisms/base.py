"""The protocol of failover mechanisms, with its status and its errors."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.errors import EnvironmentFailure, ImpactRefused, K8shaError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster


class SwitchRefused(K8shaError):
    """The mechanism refused, and nothing was moved. A retry may succeed if the reason is temporary."""

    retryable = True


class MechanismFailed(EnvironmentFailure):
    """The mechanism gave no usable response, so it is unknown whether traffic was moved."""


@dataclass(frozen=True)
class Status:
    """What a failover mechanism reports about itself.

    ``active`` is the member that serves. ``ready``: a standby can take over. ``calm``: no cooldown from an earlier
    failover prevents it. Both default to true if the mechanism does not report them.
    """

    active: str
    ready: bool = True
    calm: bool = True
    said: str = ""
    """The mechanism's own description of its state, if it gives one."""


class Mechanism(Protocol):
    """Moves the service between the members of a plan.

    Every method may raise `MechanismFailed`, and each command `SwitchRefused`. A command that returns was accepted; its
    effect is measured from the users' side.
    """

    def status(self) -> Status: ...

    def switch(self, to: str) -> None:
        """Makes this member active."""

    def drain(self, member: str) -> None:
        """Moves the service away from this member."""

    def failback(self) -> None:
        """Makes the primary active again."""


class Pointed:
    """Base class of mechanisms with a single pointer to the active member. Drain and failback also change it."""

    def __init__(self, names: list[str]) -> None:
        self._names = names
        """The members, the preferred one first."""

    def status(self) -> Status:
        raise NotImplementedError

    def switch(self, to: str) -> None:
        raise NotImplementedError

    def drain(self, member: str) -> None:
        if self.status().active == member:  # otherwise there are no users to move
            self.switch(next(name for name in self._names if name != member))

    def failback(self) -> None:
        self.switch(self._names[0])


class Guarded:
    """Passes on commands only if every cluster's impact ceiling allows disruption: a switch moves its users."""

    def __init__(self, inner: Mechanism, clusters: Mapping[str, ConnectedCluster]) -> None:
        self._inner = inner
        self._clusters = clusters

    def status(self) -> Status:
        return self._inner.status()

    def switch(self, to: str) -> None:
        self._allowed(f"a switch to {to}")
        self._inner.switch(to)

    def drain(self, member: str) -> None:
        self._allowed(f"a drain of {member}")
        self._inner.drain(member)

    def failback(self) -> None:
        self._allowed("a failback")
        self._inner.failback()

    def _allowed(self, action: str) -> None:
        """Raises `ImpactRefused` before any command is sent."""
        for name, cluster in self._clusters.items():
            if cluster.ceiling < Impact.DISRUPT:
                problem = f"{action} has the impact disrupt, above the ceiling of {name}; the command was not sent"
                remedy = (
                    f"allow it for this cluster by name: --k8sha-cluster {name}=…,ceiling=disrupt"
                )
                raise ImpactRefused(problem, value=str(cluster.ceiling), remedy=remedy)


def status_of(text: str, names: Collection[str], source: str) -> Status:
    """Parses a mechanism's output: a name, or a JSON object with ``active``. Raises `MechanismFailed`."""
    stripped = text.strip()
    try:
        data = json.loads(stripped)
    except ValueError:
        data = stripped

    if isinstance(data, dict):
        ready = bool(data.get("ready", True))
        calm = bool(data.get("calm", True))
        status = Status(str(data.get("active", "")), ready, calm, str(data.get("said", "")))
    else:
        status = Status(str(data))

    if status.active not in names:
        remedy = f"one of {', '.join(names)} is expected"
        raise MechanismFailed(f"{source} names no member", value=stripped[:200], remedy=remedy)
    return status
