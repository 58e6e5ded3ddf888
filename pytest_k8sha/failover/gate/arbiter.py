"""Which member may write, and which may take over: the rules of the reference mechanism, without any request.

The member that serves holds the right to write for a short time, and asks for it again before it ends. No other gets
it before that time is over: so a member that cannot be reached any more has stopped by itself when the next one begins.
Times are seconds on the monotonic clock.
"""

from __future__ import annotations

import json
import math
import secrets
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha import _files
from pytest_k8sha.errors import UsageError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping
    from pathlib import Path

    from pytest_k8sha.failover.plan import Gate

DRIFT = 1.01
"""Clocks of two machines run apart by far less than a hundredth (RFC 5905 assumes 15 ppm)."""


@dataclass(frozen=True)
class Memory:
    """What must outlive the arbiter's process. It is on the disk before it counts."""

    active: str = ""
    term: int = 0
    """Counts the members that served, one after the other. What comes from an earlier term is stale."""
    level: list[str] = field(default_factory=list)
    """The members that hold everything that the active one acknowledged."""
    failovers: int = 0
    """Automatic failovers since the last order."""
    drained: list[str] = field(default_factory=list)
    """The members that never take over until they are ordered to serve."""

    @classmethod
    def load(cls, path: Path, names: Collection[str]) -> Memory:
        """``names`` are the members. Raises `UsageError` when the file does not tell which of them serves."""
        if not path.exists():
            return cls()
        remedy = "restore it, or remove it as soon as no member writes any more"
        try:
            memory = cls(**json.loads(path.read_text()))
        except (ValueError, TypeError) as error:
            raise UsageError(f"{path} does not tell who serves ({error})", remedy=remedy) from error
        if memory.active not in {"", *names}:
            problem = f"by {path} a member serves that the plan does not have"
            raise UsageError(problem, value=memory.active, allowed=names, remedy=f"give it its name again; or {remedy}")
        return memory

    def save(self, path: Path) -> None:
        _files.write(path, json.dumps(asdict(self)), durable=True)


@dataclass
class Health:
    """What the checks say of a member. ``well_since`` is None while the last one failed."""

    failures: int = 0
    well_since: float | None = None
    problem: str = "it was not asked yet"


class Arbiter:
    """``names`` are the members, the preferred one first. Not safe for threads: the caller has a lock.

    ``keep`` writes a memory down. What it raises comes out of `grant`, `open` and `drain`, which have changed nothing.
    """

    def __init__(
        self,
        names: Collection[str],
        rules: Gate,
        memory: Memory,
        now: float,
        keep: Callable[[Memory], None] = lambda _: None,
    ) -> None:
        self.names, self.rules, self.memory, self._keep = list(names), rules, memory, keep
        self.health = {name: Health() for name in names}
        self.handing = False
        """While one member ends and the next has not begun, none gets the right to write."""
        # Before a restart a member may have got the right in the last moment, and a failover may just have been.
        self._granted = now if memory.active else -math.inf
        self._moved = now if memory.failovers else -math.inf
        self.word = secrets.token_hex(4)
        """Goes with each answer to the member that serves: its next request brings it back."""

    def record_health(self, name: str, problem: str, now: float) -> None:
        """Notes a health check; ``problem`` is empty for a good one."""
        health = self.health[name]
        if not problem and name == self.memory.active and not self.handing and now > self.free_at:
            problem = "it does not ask for the right to write any more"
        if problem:
            health.failures, health.well_since = health.failures + 1, None
        else:
            health.failures, health.well_since = 0, now if health.well_since is None else health.well_since
        health.problem = problem

    def grant(self, name: str, term: int, level: Collection[str], now: float, nonce: str = "") -> bool:
        """A member asks for the right to write, or for more of it; ``level`` is what it says of the others in
        ``term``, and ``nonce`` that of the latest answer that it has.

        A request that was under way for long may come after a later one, which said that a member lacks something:
        without the latest word no member is added.
        """
        if self.handing or name != self.memory.active:
            return False
        eligible = self.names if nonce == self.word else self.memory.level
        self._remember(level=sorted(set(level) & set(eligible)) if term == self.memory.term else [])
        self._granted, self.word = now, secrets.token_hex(4)
        return True

    @property
    def free_at(self) -> float:
        """From when on no member holds the right any more, if it is not given again."""
        return self._granted + self.rules.lease * DRIFT

    def objection(self, to: str, *, force: bool = False) -> str:
        """Why a member may not take over; empty when it may. With ``force`` it may lack writes."""
        health, active = self.health[to], self.memory.active
        if health.well_since is None:
            return f"{to} is not well: {health.problem}"
        if active and to != active and to not in self.memory.level and not force:
            return f"{to} may lack writes that {active} acknowledged"
        return ""

    def next_leader(self, without: str = "") -> str:
        """The best member that may take over; empty when there is none."""
        fit = [n for n in self.names if n != without and n not in self.memory.drained and not self.objection(n)]
        return fit[0] if fit else ""

    def unfit(self) -> str:
        """Why no member may take over from the one that serves; empty when one may."""
        active = self.memory.active
        if self.next_leader(without=active):
            return ""
        standbys = [name for name in self.names if name != active]
        objections = (self.objection(name) or f"{name} is drained until it is ordered to serve" for name in standbys)
        return f"no member can take over: {'; '.join(objections)}"

    def due(self, now: float) -> tuple[str, str]:
        """The member that should take over now without an order, and why; or an empty name, and why not."""
        active = self.memory.active
        if self.handing or (active and self.health[active].failures < self.rules.failures):
            return "", ""
        lost = f"{active} is lost: {self.health[active].problem}" if active else "no member serves"
        if active and self.memory.failovers >= self.rules.failovers:
            return "", f"{lost}; after {self.memory.failovers} failovers an operator has to give an order"
        if now < self._moved + self.rules.cooldown:
            cooldown = self.rules.cooldown
            return "", f"{lost}; the last failover was less than {cooldown:g} s ago, and no other one follows so soon"
        heir = self.next_leader(without=active)
        better = self.names[: self.names.index(heir)] if heir and not active else []
        if any(self.health[name].failures < self.rules.failures for name in better):
            return "", f"{lost} yet; {better[0]} may still be on its way"
        return heir, lost if heir else f"{lost}; {self.unfit()}"

    def calm(self, now: float) -> bool:
        """Whether an automatic failover may follow now."""
        return self.memory.failovers < self.rules.failovers and now >= self._moved + self.rules.cooldown

    def too_soon(self, to: str, now: float) -> str:
        """Why it is too soon for a failback; empty when it is not."""
        since = self.health[to].well_since
        well = 0.0 if since is None else now - since
        required = self.rules.failback_after
        return f"{to} has been well for {well:.0f} s, and {required:.0f} s are wanted" if well < required else ""

    def close(self) -> None:
        """From now on no member gets the right to write."""
        self.handing = True

    def open(self, to: str, now: float, *, ordered: bool) -> None:
        """The member serves from now on. An order clears what earlier failovers left: an administrator has looked."""
        memory, changes = self.memory, dict[str, Any]()
        by_itself = not ordered and memory.active not in {"", to}
        if to != memory.active:
            changes |= {"active": to, "term": memory.term + 1, "level": [], "failovers": memory.failovers + by_itself}
        if ordered:
            changes |= {"failovers": 0, "drained": [name for name in memory.drained if name != to]}
        self._remember(**changes)
        if to != memory.active:
            self._granted = now  # it has a lease's time to ask for the right
        if by_itself or ordered:
            self._moved = now if by_itself else -math.inf
        self.handing = False

    def drain(self, name: str) -> None:
        """The member neither takes over nor answers reads until it is ordered to serve."""
        self._remember(drained=sorted({*self.memory.drained, name}))

    def _remember(self, **changes: Any) -> None:
        memory = replace(self.memory, **changes)
        if memory != self.memory:
            self._keep(memory)
            self.memory = memory

    def shares(self, weights: Mapping[str, int | None]) -> dict[str, int]:
        """Per cent of the reads by member: by weight among those that are well, lack nothing and are not drained, else
        all to the active one."""
        active, level = self.memory.active, {self.memory.active, *self.memory.level} - {*self.memory.drained}
        fit = {n: w for n, w in weights.items() if w and n in level and not self.objection(n)}
        return {name: fit.get(name, 0) if fit else 100 * (name == active) for name in self.names}
