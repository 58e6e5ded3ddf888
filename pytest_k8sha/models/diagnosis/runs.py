"""Jobs, workflows, backups and other runs that failed, and that no later run has made up for."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.summaries import END_TIMES, START_TIMES
from pytest_k8sha.core.durations import DAY, WEEK
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import is_condition_true
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import conditions, fields
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS, ClusterState, created, is_run
from pytest_k8sha.models.diagnosis.symptom import Symptom, describe_command

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_SCHEDULE = re.compile("Cron|Schedule")
# The timestamp in a name that a program has generated.
_TIMESTAMP = re.compile(r"\d{8}")


def symptoms(state: ClusterState) -> Iterator[Symptom]:
    """Yields a symptom for each series of runs whose last finished run has failed."""
    for (group, _), objects in state.objects.items():
        if group != "batch" and "." not in group:
            continue

        runs = (obj for obj in objects if obj.get("status") and is_run(obj))
        for key, series in grouped((_series_of(state, run), run) for run in runs).items():
            failure = _last_failure(state, series) if key is not None else None
            if failure and _still_matters(state, failure):
                remedy = (
                    f"find the cause with {describe_command(failure.obj)} and in the log of its pod, "
                    "correct it, and run it again"
                )
                # The run has ended, so waiting changes nothing.
                yield replace(failure, code="run-failed", grace=0.0, remedy=remedy)


def unfinished_backups(state: ClusterState) -> Iterator[Symptom]:
    """Yields the backups and restores that have run for two days. Other runs may be meant to last."""
    for (_, kind), objects in state.objects.items():
        if not kind.endswith(("Backup", "Restore")):
            continue

        for run in filter(is_run, objects):
            status = run.get("status") or {}
            is_running = str(status.get("phase")).lower() in {"inprogress", "running"}
            started = _started(run)
            if is_running and started and state.age(run, started) > 2 * DAY:
                text = "it started more than two days ago, and has not finished"
                yield Symptom(run, conditions.CODE, text, since=started, grace=0.0)


def _started(run: Object) -> float:
    """Returns when a run started, or 0. The object of a backup that was found in a store is younger than that."""
    return max(seconds_or_zero(value_at(run, f"status.{key}")) for key in START_TIMES)


def _series_of(state: ClusterState, run: Object) -> Hashable:
    """Returns what the runs of one task share. None if the run's owner reports the result itself."""
    owner = state.owner_reference(run)
    if owner:
        return owner["uid"] if _SCHEDULE.search(owner["kind"]) else None

    # A second attempt has another name, and often another tag.
    containers = value_at(run, "spec.template.spec.containers") or ()
    programs = [(c["name"], image_of(c).repository) for c in containers]
    return (namespace_of(run), *programs)


def _last_failure(state: ClusterState, series: list[Object]) -> Symptom | None:
    for run in sorted(
        series, key=lambda run: (_started(run) or created(run), name_of(run)), reverse=True
    ):
        for symptom in conditions.of_object(state, run):
            if symptom.grace < IN_PROGRESS or is_condition_true(run, "Failed"):
                return symptom

        status = run["status"]
        has_succeeded = (
            str(status.get("phase")).lower() in {"succeeded", "completed"}
            or is_condition_true(run, "Complete")
            or fields.has_succeeded(run)
        )
        if has_succeeded or any(key in status for key in END_TIMES):
            return None
    return None


def _still_matters(state: ClusterState, failure: Symptom) -> bool:
    run = failure.obj
    schedule = next(state.owners(run), None)
    if schedule:
        # Successful Jobs may already be deleted.
        succeeded = seconds_or_zero(value_at(schedule, "status.lastSuccessfulTime"))
        return succeeded <= failure.since

    # A program that starts runs, such as a CI system, expects some to fail.
    if run["metadata"].get("generateName") or _TIMESTAMP.search(name_of(run)):
        return False
    return state.age(run, failure.since) < WEEK
