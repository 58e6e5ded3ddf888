"""The rules of the reference mechanism, without I/O: which member may write, and which may take over.

The active member holds a short write lease and renews it before it expires. No other member gets the lease until then,
so an unreachable member has stopped by itself when the next one starts. Times are seconds on the monotonic clock.
"""

from __future__ import annotations

import json
import math
import secrets
from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import files
from pytest_k8sha.extension import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.plan import Gate

DRIFT = 1.01
"""The clocks of two machines drift apart by far less than 1 % (RFC 5905 assumes 15 ppm)."""


@dataclass(frozen=True)
class Memory:
    """The arbiter's persistent state. A change is written to disk before it takes effect."""

    active: str = ""
    term: int = 0
    """Incremented for each new active member. Messages from an earlier term are stale."""
    level: list[str] = field(default_factory=list)
    """The members that are in sync: they have every write that the active one acknowledged."""
    failovers: int = 0
    """Automatic failovers since the last operator command."""
    drained: list[str] = field(default_factory=list)
    """The members that do not take over until an operator switches to them."""

    @classmethod
    def load(cls, path: Path, names: Collection[str]) -> Memory:
        """Reads the state from a file; without a file, no member is active yet.

        Raises `UsageError` if the file is not valid, or if its active member is not among
        ``names``.
        """
        if not path.exists():
            return cls()

        remedy = "restore it, or remove it once no member is writing"
        try:
            memory = cls(**json.loads(path.read_text()))
        except (ValueError, TypeError) as error:
            raise UsageError(
                f"{path} does not record a valid active member ({error})", remedy=remedy
            ) from error

        if memory.active not in {"", *names}:
            problem = f"the active member recorded in {path} is not in the plan"
            remedy = f"restore its name in the plan; or {remedy}"
            raise UsageError(problem, value=memory.active, allowed=names, remedy=remedy)
        return memory

    def save(self, path: Path) -> None:
        files.write(path, json.dumps(asdict(self)), durable=True)


@dataclass
class Health:
    """The health-check state of a member. ``well_since`` is None if the last check failed."""

    failures: int = 0
    well_since: float | None = None
    problem: str = "it has not been checked yet"


class Arbiter:
    """Grants the write lease, and decides when a failover is due and to which member.

    ``names`` are the members, the preferred one first. Not thread-safe: the caller holds a lock.

    ``keep`` persists the state. Its exceptions propagate from `grant`, `open` and `drain`, which
    then change nothing.
    """

    def __init__(
        self,
        names: Collection[str],
        rules: Gate,
        memory: Memory,
        now: float,
        keep: Callable[[Memory], None] = lambda _: None,
    ) -> None:
        self.names = list(names)
        self.rules = rules
        self.memory = memory
        self._keep = keep
        self.health = {name: Health() for name in names}
        self.handing = False
        """True during a handover, when no member gets the write lease."""
        # Just before a restart, a lease may have been granted or a failover may have happened.
        self._granted_at = now if memory.active else -math.inf
        self._failed_over_at = now if memory.failovers else -math.inf
        self.word = secrets.token_hex(4)
        """A nonce that is sent with each response to the active member, and must come back in its next request."""

    def record_health(self, name: str, problem: str, now: float) -> None:
        """Records a health check; ``problem`` is empty if it passed."""
        health = self.health[name]
        if not problem and name == self.memory.active and not self.handing and now > self.free_at:
            problem = "it no longer renews its write lease"
        if problem:
            health.failures += 1
            health.well_since = None
        else:
            health.failures = 0
            if health.well_since is None:
                health.well_since = now

        health.problem = problem

    def grant(
        self, name: str, term: int, level: Collection[str], now: float, nonce: str = ""
    ) -> bool:
        """Handles a request to acquire or renew the write lease. ``level`` lists the members that are in sync in
        ``term``; ``nonce`` is from the latest response that the member received.

        A delayed request may arrive after a newer one that reported a member as out of sync. So no member is added
        without the latest nonce.
        """
        if self.handing or name != self.memory.active:
            return False

        eligible = self.names if nonce == self.word else self.memory.level
        in_sync = sorted(set(level) & set(eligible)) if term == self.memory.term else []
        self._remember(level=in_sync)
        self._granted_at = now
        self.word = secrets.token_hex(4)
        return True

    @property
    def free_at(self) -> float:
        """When the write lease expires, unless it is renewed."""
        return self._granted_at + self.rules.lease * DRIFT

    def objection(self, to: str, *, force: bool = False) -> str:
        """Returns why a member may not take over; empty if it may. With ``force`` it may be missing writes."""
        health = self.health[to]
        active = self.memory.active
        if health.well_since is None:
            return f"{to} is unhealthy: {health.problem}"
        if active and to != active and to not in self.memory.level and not force:
            return f"{to} may lack writes that {active} acknowledged"
        return ""

    def next_leader(self, without: str = "") -> str:
        """Returns the most preferred member that may take over; empty if there is none."""
        excluded = {without, *self.memory.drained}
        for name in self.names:
            if name not in excluded and not self.objection(name):
                return name
        return ""

    def unfit(self) -> str:
        """Returns why no standby may take over from the active member; empty if one may."""
        active = self.memory.active
        if self.next_leader(without=active):
            return ""

        standbys = [name for name in self.names if name != active]
        objections = (
            self.objection(n) or f"{n} is drained until an operator switches to it"
            for n in standbys
        )
        return f"no member can take over: {'; '.join(objections)}"

    def due(self, now: float) -> tuple[str, str]:
        """Returns the member that should take over automatically now, and why; or an empty name, and why not."""
        active = self.memory.active
        if self.handing or (active and self.health[active].failures < self.rules.failures):
            return "", ""

        lost = (
            f"{active} is down: {self.health[active].problem}" if active else "no member is active"
        )
        if active and self.memory.failovers >= self.rules.failovers:
            return "", f"{lost}; after {self.memory.failovers} failovers an operator must intervene"
        if now < self._failed_over_at + self.rules.cooldown:
            cooldown = self.rules.cooldown
            return (
                "",
                f"{lost}; the last failover was less than {cooldown:g} s ago, so the cooldown applies",
            )

        successor = self.next_leader(without=active)
        # At the first start, wait for the more preferred members until they count as down.
        preferred = self.names[: self.names.index(successor)] if successor and not active else []
        if any(self.health[name].failures < self.rules.failures for name in preferred):
            return "", f"{lost} yet; {preferred[0]} may still be starting"

        return successor, lost if successor else f"{lost}; {self.unfit()}"

    def calm(self, now: float) -> bool:
        """Whether an automatic failover may follow now."""
        return (
            self.memory.failovers < self.rules.failovers
            and now >= self._failed_over_at + self.rules.cooldown
        )

    def too_soon(self, to: str, now: float) -> str:
        """Returns why it is too early for a failback; empty if it is not."""
        since = self.health[to].well_since
        healthy_for = 0.0 if since is None else now - since
        required = self.rules.failback_after
        if healthy_for < required:
            return (
                f"{to} has been healthy for {healthy_for:.0f} s, but {required:.0f} s are required"
            )
        return ""

    def close(self) -> None:
        """Stops granting the write lease."""
        self.handing = True

    def open(self, to: str, now: float, *, ordered: bool) -> None:
        """Makes a member active. An operator's command resets the limits that earlier failovers left."""
        memory = self.memory
        changes = dict[str, Any]()
        automatic = not ordered and memory.active not in {"", to}
        if to != memory.active:
            changes |= {
                "active": to,
                "term": memory.term + 1,
                "level": [],
                "failovers": memory.failovers + automatic,
            }
        if ordered:
            changes |= {"failovers": 0, "drained": [name for name in memory.drained if name != to]}

        self._remember(**changes)
        if to != memory.active:
            self._granted_at = now  # it has one lease period to acquire the lease
        if automatic or ordered:
            self._failed_over_at = now if automatic else -math.inf

        self.handing = False

    def drain(self, name: str) -> None:
        """Excludes a member from failovers and reads until an operator switches to it."""
        self._remember(drained=sorted({*self.memory.drained, name}))

    def _remember(self, **changes: Any) -> None:
        memory = replace(self.memory, **changes)
        if memory != self.memory:
            self._keep(memory)
            self.memory = memory

    def shares(self, weights: Mapping[str, int | None]) -> dict[str, int]:
        """Returns each member's percentage of the reads: by weight among those that are healthy, in sync and not
        drained, or else all to the active one."""
        active = self.memory.active
        in_sync = {active, *self.memory.level} - set(self.memory.drained)
        eligible = {}
        for name, weight in weights.items():
            if weight and name in in_sync and not self.objection(name):
                eligible[name] = weight

        if eligible:
            return {name: eligible.get(name, 0) for name in self.names}
        return {name: 100 if name == active else 0 for name in self.names}
