"""Asks every backup tool about the claims. Of the answers for one claim, the best counts."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import by_changes
from pytest_k8sha.checks.restore.coverage.cronjobs import CRONJOBS
from pytest_k8sha.checks.restore.coverage.other_tools import OTHER_TOOLS
from pytest_k8sha.checks.restore.coverage.survival import by_rpo, by_store
from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.models.backups import claims as cluster_claims
from pytest_k8sha.models.backups.claims import replica_key
from pytest_k8sha.models.backups.tools import (
    BACKUP_TOOLS,
    BackupTool,
    Coverage,
    State,
    Store,
    Survives,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_OWN_BACKUP = "Back up this volume there too, or delete it when nothing needs its data"


def survey(
    objects: ClusterObjects, claims: Sequence[Claim], rpos: Mapping[Claim, float] | None = None
) -> dict[Claim, Coverage]:
    """Returns the answer that counts for each claim. A claim about which no tool says anything is left out.

    ``rpos`` has the RPO in seconds of the claims that have one.
    """
    answers = _Answers(objects, claims)
    best: dict[Claim, Coverage] = {}
    for claim in claims:
        rpo = rpos.get(claim) if rpos else None
        own = answers.of(claim, rpo)
        if own:
            best[claim] = _with_last_restore(answers.best(own), own)

    for answer in [*_replicas_of_covered(claims, best), *_claims_of_lost_stores(claims, best)]:
        best[answer.claim] = answer
    return best


class _Answers:
    """The answers of all tools, each judged by its store, the RPO and the changes since its backup."""

    def __init__(self, objects: ClusterObjects, claims: Sequence[Claim]) -> None:
        self._objects = objects
        self._claims: dict[tuple[str, str], Claim] = {}
        self._given: dict[Claim, list[Coverage]] = {}
        self._copies: dict[Store, list[Coverage]] = {}
        self._add(claims)

    def of(self, claim: Claim, rpo: float | None = None) -> list[Coverage]:
        answers = []
        for given in self._given[claim]:
            located = by_store(given, self._copies_of(given.store))
            dated = by_rpo(self._objects, located, rpo)
            answers.append(by_changes(dated))
        return answers

    def best(self, answers: Sequence[Coverage]) -> Coverage:
        return min(answers, key=self._rank)

    def _rank(self, answer: Coverage) -> tuple[float, ...]:
        if answer.state <= State.UNKNOWN:
            age = answer.age(self._objects)
            return 0, answer.state, answer.survives, math.inf if age is None else age

        # A backup that exists, or should exist, says more than a tool that leaves the claim out.
        if answer.state is State.EXCEEDS_RPO:
            return 1, answer.age(self._objects) or 0
        if answer.is_overdue or answer.state is State.BLOCKED:
            return 2, answer.survives
        if answer.state is State.IN_CLUSTER:
            return 3, not answer.doubt, answer.survives
        return 4, answer.state, not answer.caused_by

    def _add(self, claims: Sequence[Claim]) -> None:
        real = [claim for claim in claims if claim.is_real]
        self._claims.update({(claim.namespace, claim.name): claim for claim in real})
        self._given.update({claim: [] for claim in claims})

        answers = []
        for tool in BACKUP_TOOLS:
            answers += [replace(each, tool=tool.name) for each in _ask(tool, self._objects, real)]
        for tool in (CRONJOBS, OTHER_TOOLS):
            answers += _ask(tool, self._objects, claims)
        for answer in answers:
            self._given[answer.claim].append(answer)

    def _copies_of(self, store: Store | None) -> list[Coverage]:
        """Returns the best answer for each claim of a store inside the cluster; none if one of them has no answer."""
        if store is None or not store.is_in_cluster:
            return []
        if store in self._copies:
            return self._copies[store]

        self._copies[store] = []  # ends the recursion if stores are copied into each other

        # The store may be in a namespace that this run does not judge.
        namespaces = {namespace for namespace, _ in store.claims - self._claims.keys()}
        if namespaces:
            self._add(cluster_claims.read(self._objects, namespaces))

        copies = []
        for key in sorted(store.claims):
            answers = self.of(self._claims[key]) if key in self._claims else []
            if not answers:
                return []
            copies.append(self.best(answers))

        self._copies[store] = copies
        return copies


def _with_last_restore(best: Coverage, answers: Sequence[Coverage]) -> Coverage:
    latest = max(answers, key=lambda answer: answer.last_restore)
    return replace(best, last_restore=latest.last_restore, restored_by=latest.restored_by)


def _ask(tool: BackupTool, objects: ClusterObjects, claims: Sequence[Claim]) -> list[Coverage]:
    """Returns the answers of one tool. An error stands in for its answer for each claim."""
    handled = [claim for claim in claims if tool.handles(claim)]
    if not handled:
        return []

    try:
        return list(tool.coverage(objects, handled))
    except K8shaError as error:
        state = State.UNREADABLE if isinstance(error, RequestError) else State.UNKNOWN
        reason = f"the backups of {tool.name} are not known: {error}"
        return [Coverage(claim, state, reason) for claim in handled]


def _replicas_of_covered(
    claims: Sequence[Claim], best: dict[Claim, Coverage]
) -> Iterator[Coverage]:
    """Yields an answer for the other replicas of a database with a backup. They may hold the same data, or shards."""
    saved: dict[object, Coverage] = {}
    for answer in sorted(filter(_has_backups, best.values()), key=lambda each: each.state):
        saved.setdefault(replica_key(answer.claim), answer)
    saved.pop(None, None)

    reason = "another replica of the database has or may have a backup, which is enough unless they are shards"
    for claim in claims:
        other = saved.get(replica_key(claim))
        own = best.get(claim)
        if other is None or (own and own.state <= State.UNKNOWN):
            continue

        if other.state <= State.UNKNOWN:
            yield replace(other, claim=claim, state=State.UNKNOWN, reason=reason)
        elif own is None or own.state is State.NOT_SELECTED:
            yield replace(other, claim=claim)


def _has_backups(answer: Coverage) -> bool:
    return answer.state <= State.UNKNOWN or answer.state in {State.IN_CLUSTER, State.EXCEEDS_RPO}


def _claims_of_lost_stores(
    claims: Sequence[Claim], best: dict[Claim, Coverage]
) -> Iterator[Coverage]:
    """Yields an answer for the claims of servers that hold the only backups of others, which is the same problem."""
    lost = {a.store: a for a in best.values() if a.state is State.IN_CLUSTER and a.store}
    holding = {key: answer for store, answer in lost.items() for key in store.claims}

    reason = "it holds backups, and nothing copies it out of the cluster"
    for claim in claims:
        answer = holding.get((claim.namespace, claim.name))
        is_left_out = claim not in best or best[claim].state is State.NOT_SELECTED
        if answer and is_left_out and claim.workload:
            store = Store("", Survives.NOTHING)
            # The claim still has no backup after the others have moved to another store.
            remedy = f"{answer.remedy}. {_OWN_BACKUP}"
            yield Coverage(claim, State.IN_CLUSTER, reason, remedy, store=store, doubt=answer.doubt)
