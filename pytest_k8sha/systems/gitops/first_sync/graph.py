"""The steps of a first sync, and the search for those that wait for each other.

A step ends once the steps before it have ended, and each of its needs has one provider that has. Every step is retried
without limit. What has no provider at all is assumed to come from outside, for example from Terraform.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.model import Key, RemotePackage, Resource, Sync


@dataclass(eq=False)
class Step:
    """A point in the progress of a sync. ``rule`` says why the tool does not get past it, for messages."""

    sync: Sync
    after: list[Step]
    rule: str = ""
    needs: list[Need] = field(default_factory=list)


@dataclass(frozen=True, eq=False)
class Provider:
    """The step after which an object is there, and the resource or package that it comes from."""

    step: Step
    origin: Resource | RemotePackage
    doubt: str = ""


@dataclass(frozen=True, eq=False)
class Need:
    """An object that ``user`` needs in a step. ``is_order`` marks what the sync is configured to wait for."""

    step: Step
    key: Key
    user: Resource | RemotePackage
    providers: list[Provider]
    doubt: str = ""
    is_order: bool = False


@dataclass(frozen=True)
class Deadlock:
    """A need whose providers all wait for its own step. ``path`` leads from the first of them to that step, and
    ``through`` has the other needs on it."""

    need: Need
    path: list[Step]
    through: list[Need]


Trail = dict[Step, tuple[Step, Need | None] | None]
"""Steps, each with the step that waits for it and the need that is the reason; None for the start of a search."""


class Graph:
    """The steps of all syncs of an installation."""

    def __init__(self) -> None:
        self.steps: list[Step] = []
        self._providers: dict[tuple[str, Key], list[Provider]] = defaultdict(list)
        self._existing: set[tuple[str, Key]] = set()

    def step(self, sync: Sync, *after: Step, rule: str = "") -> Step:
        step = Step(sync, list(after), rule)
        self.steps.append(step)
        return step

    def assume(self, key: Key) -> None:
        """Records that an object is there before the first sync. Call it before `provide`."""
        self._existing.add(("", key))

    def provide(self, key: Key, provider: Provider, cluster: str | None = None) -> None:
        """Adds a provider of an object, by default in the destination of its sync."""
        place = (provider.step.sync.destination if cluster is None else cluster, key)
        if place not in self._existing:
            self._providers[place].append(provider)

    def require(
        self,
        step: Step,
        key: Key,
        user: Resource | RemotePackage,
        doubt: str = "",
        *,
        cluster: str | None = None,
        is_order: bool = False,
    ) -> None:
        """Adds a need, by default in the destination of the step's sync. Its providers may be added later."""
        place = (step.sync.destination if cluster is None else cluster, key)
        step.needs.append(Need(step, key, user, self._providers[place], doubt, is_order))

    def needs(self) -> Iterator[Need]:
        for step in self.steps:
            yield from step.needs

    def order(self) -> set[Need]:
        """Returns what the syncs are configured to wait for."""
        return {need for need in self.needs() if need.is_order}

    def deadlocks(self) -> Iterator[Deadlock]:
        """Yields the causes of all deadlocks, and not the needs that only wait behind one."""
        met: set[Need] = set()
        blocked = _blocked(self.steps, met)
        while blocked:
            causes = _causes(blocked, met)
            if not causes:
                raise ValueError("steps wait for each other without a need")

            yield from causes
            met.update(cause.need for cause in causes)
            blocked = _blocked(blocked, met)


def awaited(start: Step, needs: Collection[Need]) -> Trail:
    """Returns the steps that a step waits for, by the order of its tool and through these needs."""
    trail: Trail = {start: None}
    pending = [start]
    for step in pending:  # the list grows
        edges: list[tuple[Step, Need | None]] = [(earlier, None) for earlier in step.after]
        for need in step.needs:
            if need in needs:
                edges += [(provider.step, need) for provider in need.providers]

        for earlier, reason in edges:
            if earlier not in trail:
                trail[earlier] = (step, reason)
                pending.append(earlier)
    return trail


def _unmet(step: Step, blocked: set[Step], met: set[Need]) -> Iterator[Need]:
    for need in step.needs:
        is_open = need.providers and need not in met
        if is_open and all(provider.step in blocked for provider in need.providers):
            yield need


def _blocked(steps: list[Step], met: set[Need]) -> list[Step]:
    """Returns the steps that never end."""
    blocked = set(steps)
    while True:
        for step in steps:
            if blocked.isdisjoint(step.after) and not any(_unmet(step, blocked, met)):
                blocked.remove(step)

        if len(blocked) == len(steps):
            return steps
        steps = [step for step in steps if step in blocked]


def _causes(steps: list[Step], met: set[Need]) -> list[Deadlock]:
    """Returns the next causes for which steps are blocked, the simplest first."""
    blocked = set(steps)
    unmet = [need for step in steps for need in _unmet(step, blocked, met)]
    order = [need for need in unmet if need.is_order]
    objects = [need for need in unmet if not need.is_order]

    contradiction = next(_cycles(order, set(order)), None)
    if contradiction:
        return [contradiction]

    against_order = list(_cycles(objects, set(order)))
    if against_order:
        return against_order

    # Several needs form the cycle. The sync stops at one whose step it has reached.
    objects.sort(key=lambda need: not blocked.isdisjoint(need.step.after))
    mutual = next(_cycles([*objects, *order], set(unmet)), None)
    return [mutual] if mutual else []


def _cycles(candidates: Iterable[Need], followed: set[Need]) -> Iterator[Deadlock]:
    trails: dict[Step, Trail] = {}
    for need in candidates:
        for provider in need.providers:
            if provider.step not in trails:
                trails[provider.step] = awaited(provider.step, followed)
            if need.step not in trails[provider.step]:
                break
        else:
            yield _deadlock(need, trails[need.providers[0].step])


def _deadlock(need: Need, trail: Trail) -> Deadlock:
    path = [need.step]
    through = []
    while link := trail[path[-1]]:
        step, reason = link
        path.append(step)
        if reason:
            through.append(reason)
    return Deadlock(need, path[::-1], through[::-1])
