"""Corrects the answers of backup tools by where the backups are, and by the RPO."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import HOUR, format_hours, format_minutes
from pytest_k8sha.models.backups.tools import OUTSIDE, Coverage, State, Store, Survives

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_ARCHIVE_DELAY = 300
"""Seconds by which continuous archiving commonly lags. The objects do not show whether it meets a shorter RPO."""


def by_store(answer: Coverage, copies: Sequence[Coverage] = ()) -> Coverage:
    """Fails an answer whose store is lost together with the data. ``copies`` are the backups of the store's claims."""
    store = answer.store
    if store is None:
        return answer
    if store.holds(answer.claim):
        return _into_itself(answer, store)
    if not store.is_in_cluster:
        return answer

    has_backups = answer.state <= State.UNKNOWN
    if copies and all(copy.state <= State.UNKNOWN for copy in copies):
        return _copied_outside(answer, store, copies) if has_backups else answer

    if not has_backups:
        remedy = f"first {_remedy(store)}, because {_loss(store)}; then {answer.remedy}"
        return replace(answer, remedy=remedy, caused_by=None)

    reason = f"{answer.reason}; {_loss(store)}"
    remedy = f"{_remedy(store)}; {answer.then_back_up}"
    return replace(answer, state=State.IN_CLUSTER, reason=reason, remedy=remedy)


def _into_itself(answer: Coverage, store: Store) -> Coverage:
    """Returns the answer for a claim in which its own backups are, or would be."""
    remedy = _remedy(store)
    if answer.state > State.UNKNOWN:
        if answer.has_no_schedules:
            remedy += ", and schedule them"
        remedy += "; if the volume has other data too, back it up there"
        answer = replace(answer, saved_by="", last_success="")
    else:
        remedy += f"; {answer.then_back_up}"

    lost_with = "this volume or the cluster" if store.is_in_cluster else "this volume"
    loss = f"backups in {store.description} are stored in this same volume, and are lost with {lost_with}"
    is_outside = store.survives < Survives.UNKNOWN
    return replace(
        answer,
        state=State.IN_CLUSTER,
        reason=f"{answer.reason}; {loss}",
        remedy=remedy,
        store=replace(store, survives=Survives.NOTHING),
        is_overdue=False,
        caused_by=None,
        doubt="The volume itself is outside the cluster" if is_outside else answer.doubt,
    )


def _copied_outside(answer: Coverage, store: Store, copies: Sequence[Coverage]) -> Coverage:
    """Returns the answer for backups whose store has, or may have, a backup of its own."""
    copy = max(copies, key=lambda each: (each.state, each.survives))
    reason = f"{answer.reason}; {store.description} is inside the cluster"
    if copy.state is not State.COVERED:
        reason += f", and whether it is copied outside is not known: {copy.reason}"
        unknown = replace(store, survives=Survives.UNKNOWN)
        return replace(answer, state=State.UNKNOWN, reason=reason, store=unknown)

    place = copy.store.description if copy.store else ""
    description = f"{store.description}, copied to {place or 'an unknown place'}"
    copied_at = min(each.last_success for each in copies)
    is_behind = copied_at < answer.last_success
    return replace(
        answer,
        reason=f"{reason}, and {copy.saved_by or 'another backup'} copies it",
        store=replace(store, description=description, survives=copy.survives),
        last_success=min(answer.last_success, copied_at),
        is_continuous=False,
        is_age_minimum=is_behind and not answer.is_continuous,
    )


def _loss(store: Store) -> str:
    if store.is_same_storage:
        return f"{store.description} are in the same storage as the volume, and are lost with it"
    return f"backups in {store.description} are lost with the cluster"


def _remedy(store: Store) -> str:
    if store.is_same_storage:
        return f"schedule backups that copy the data to {OUTSIDE}"
    return f"write the backups to {OUTSIDE}"


def by_rpo(objects: ClusterObjects, answer: Coverage, rpo: float | None) -> Coverage:
    """Fails an answer whose last success is older than the RPO of its data."""
    if rpo is None or answer.state is not State.COVERED:
        return answer
    if answer.is_continuous and rpo >= _ARCHIVE_DELAY:
        return answer

    objective = f"the RPO of {format_minutes(rpo) if rpo < HOUR else format_hours(rpo)}"
    age = None if answer.is_continuous else answer.age(objects)
    if age is not None and age > rpo:
        reason = (
            f"{answer.reason}, but the backup from {answer.last_success} is older than {objective}"
        )
        # Under a shorter interval, the last backup is overdue until there is a new one.
        remedy = (
            f"back up often enough for {objective}, or archive continuously; {answer.then_back_up}. "
            "If the data does not need that, agree on a longer RPO"
        )
        return replace(answer, state=State.EXCEEDS_RPO, reason=reason, remedy=remedy)
    if age is None or answer.is_age_minimum:
        reason = f"{answer.reason}, but the objects do not show whether that meets {objective}"
        return replace(answer, state=State.UNKNOWN, reason=reason)
    return answer
