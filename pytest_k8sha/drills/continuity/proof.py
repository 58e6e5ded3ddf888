"""Whether the records show that an improvement works."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, time, timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.upgrade import records as upgrade
from pytest_k8sha.drills.continuity import drill_copy
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.drills.continuity.history import (
    History,
    against,
    cluster_uids,
    outcome,
)
from pytest_k8sha.drills.continuity.improvements import Criteria, Improvement

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import Line, RecordFile
    from pytest_k8sha.drills.continuity.drill_record import DrillResult


@dataclass(frozen=True)
class Proof:
    """The drill or check that passed, and the heads of its records."""

    method: str
    day: date
    heads: list[str]
    notes: str = ""
    recorded_afterwards: date | None = None
    """For a tabletop that was recorded after ``day``, the day on which its record was written."""


def of(improvement: Improvement, history: History) -> Proof:
    """Returns the proof from the newest run. Raises `Inconclusive` with the reason if there is none."""
    criteria = improvement.verify_by or Criteria()
    if criteria.check:
        return _by_check(criteria, _earliest(improvement, criteria), history)

    drill = _candidates(improvement, criteria, history)[-1]
    objection = next(_objections(drill, improvement, criteria), "")
    if objection:
        raise Inconclusive(f"the drill {drill.plan.name} {objection}")
    return _by_drill(drill)


def closure(improvement: Improvement, history: History) -> Proof:
    """Like `of`, but dates the proof at the first of a drill's consecutive passes.

    So the day on which an improvement closes does not depend on when its file is updated.
    """
    newest = of(improvement, history)
    criteria = improvement.verify_by or Criteria()
    if criteria.check:
        return newest

    first = newest
    drills = _candidates(improvement, criteria, history)
    for drill in reversed(drills):
        is_elsewhere = cluster_uids(drill) != cluster_uids(drills[-1])
        if is_elsewhere or any(_objections(drill, improvement, criteria)):
            break
        first = _by_drill(drill)

    if first == newest:
        return newest

    # The newest run is cited too, so that it cannot close the improvement again if a person reopens it.
    repeat = f"passed again on {newest.day} (record {newest.heads[0][:12]})"
    notes = "; ".join(filter(None, [first.notes, repeat]))
    return replace(first, heads=[*first.heads, *newest.heads], notes=notes)


def _candidates(
    improvement: Improvement, criteria: Criteria, history: History
) -> list[DrillResult]:
    """Returns the runs that could prove an improvement, oldest first. Raises `Inconclusive` if there is none."""
    drills = [drill for drill in history.drills if concerns(drill, improvement)]
    if criteria.only_if_listed:
        drills = [drill for drill in drills if improvement.id in drill.plan.verifies]
        if not drills:
            raise Inconclusive("no drill has run that lists it under `verifies`")

    if not drills and not criteria.drill:
        raise Inconclusive(
            "it names no drill or check under `verify_by`, and no drill lists it under `verifies`"
        )

    drills = [drill for drill in drills if set(criteria.clusters) <= set(drill.plan.clusters)]
    if not drills:
        clusters = f" on {', '.join(criteria.clusters)}" if criteria.clusters else ""
        raise Inconclusive(f"no record has the drill {criteria.drill}{clusters}")

    drills = [drill for drill in drills if cluster_uids(drill).issuperset(criteria.uids)]
    if not drills:
        raise Inconclusive(
            f"the drill {criteria.drill} ran on other clusters than those of `verify_by.uids`"
        )
    return drills


def _by_drill(drill: DrillResult) -> Proof:
    objectives = drill.objectives.items()
    notes = [f"{name} {each.measured} {each.unit}" for name, each in objectives if each.measured]
    heads = [record.head for record in drill.records]
    recorded = drill.recorded_afterwards.date() if drill.recorded_afterwards else None
    method = f"drill {drill.plan.name}"
    return Proof(method, drill.started.date(), heads, ", ".join(notes), recorded)


def concerns(drill: DrillResult, improvement: Improvement) -> bool:
    """Whether the drill refers to the improvement, or the reverse."""
    criteria = improvement.verify_by
    names_drill = criteria is not None and criteria.drill == drill.plan.name
    return names_drill or improvement.id in drill.plan.verifies


def doubt(improvement: Improvement, history: History) -> str:
    """Returns why the records do not confirm a completed improvement. Empty if they do."""
    if not improvement.record_heads:
        return "names no record of a drill or check that passed"

    cited = history.at_heads(improvement.record_heads)
    if not cited.records:
        return "its record is not among those that were read"

    try:
        of(improvement, cited)
    except Inconclusive as error:
        return f"its record does not prove it: {error}"
    return ""


def _earliest(improvement: Improvement, criteria: Criteria) -> datetime:
    """Returns the time after which runs count. A run on the day the improvement was opened may predate the problem."""
    if criteria.after:
        return criteria.after
    if improvement.created_at is None:
        raise Inconclusive("it has no `created_at`, so a run cannot be shown to be later")
    return datetime.combine(improvement.created_at + timedelta(days=1), time.min, UTC)


def _objections(drill: DrillResult, improvement: Improvement, criteria: Criteria) -> Iterator[str]:
    """Yields the reasons why a run of a drill does not prove an improvement."""
    if drill.verdict is not Verdict.PASSED or drill.end.status != "completed":
        yield f"has not passed: {outcome(drill)}"
    subjects = {finding.subject for finding in drill.end.findings}
    if criteria.finding and criteria.finding in subjects:
        yield f"still has the finding {criteria.finding!r}"

    if criteria.after or improvement.id not in drill.plan.verifies:
        earliest = _earliest(improvement, criteria)
        if drill.started <= earliest:
            yield f"has not run since {earliest:%Y-%m-%d %H:%M %Z}"
    elif improvement.created_at:
        # The drill names the improvement, so a run of the same day counts. One more day allows for time zones.
        if drill.started.date() < improvement.created_at - timedelta(days=1):
            yield f"has not run since {improvement.created_at}"

    yield from _unmet_criteria(drill, criteria)


def _unmet_criteria(drill: DrillResult, criteria: Criteria) -> Iterator[str]:
    """Yields how a run was easier than ``verify_by`` demands."""
    for name, limit in criteria.objectives.items():
        if against(drill.objectives.get(name), limit) is not Verdict.PASSED:
            yield f"passed, but did not show {name} within {limit:g}, the limit in `verify_by.objectives`"

    passed = {step.name for step in drill.steps.values() if step.verdict is Verdict.PASSED}
    for name in criteria.steps:
        if name not in passed:
            yield f"passed without the step {name!r} of `verify_by.steps`"

    digests = drill_copy.digests(drill) if criteria.digests else {}
    for label, digest in criteria.digests.items():
        if not digests:
            yield f"passed, but its copy {drill_copy.FILE} is missing or was changed"
        elif digests.get(label) != digest:
            yield f"passed only after its {label!r} was changed; if that is the fix, remove it from `verify_by.digests`"


def _by_check(criteria: Criteria, earliest: datetime, history: History) -> Proof:
    """Returns the proof from a check. The newest evaluated result of each test on each cluster must have passed."""
    cited: list[tuple[Line, RecordFile]] = []
    since = earliest.astimezone(UTC).isoformat(timespec="milliseconds")
    for cluster in criteria.clusters:
        results = _results(history, criteria.check, cluster)
        newest = {}
        for line, record in sorted(results, key=lambda result: result[0]["time"]):
            if line["time"] > since:
                node_id = upgrade.result(line["data"])["current_nodeid"]
                newest[node_id.rpartition("::")[2]] = line, record

        if not newest:
            raise Inconclusive(
                f"{criteria.check} has no result for {cluster} since {earliest:%Y-%m-%d %H:%M %Z}"
            )

        for line, record in newest.values():
            verdict = line["data"].get("verdict")
            if verdict != Verdict.PASSED:
                raise Inconclusive(
                    f"{criteria.check} has not passed on {cluster}: {verdict} on {line['time'][:10]}"
                )
            if not record.intact or record.crashed:
                raise Inconclusive(f"{record.path} was changed, or its run did not end")
        cited += newest.values()

    day = datetime.fromisoformat(max(line["time"] for line, _ in cited)).date()
    method = f"check {criteria.check} on {', '.join(criteria.clusters)}"
    return Proof(method, day, sorted({record.head for _, record in cited}))


def _provisioned(record: RecordFile, cluster: str) -> set[object]:
    """Returns what a record says about a cluster: True for a test cluster, False for an existing one."""
    facts = [line["data"] for line in record.lines if line["kind"] == "cluster"]
    described = [data for data in facts if data.get("name") == cluster and data.get("uid")]
    return {is_test_cluster(data) or data.get("made") for data in described}


def _results(history: History, check: str, cluster: str) -> Iterator[tuple[Line, RecordFile]]:
    """Yields the results of a check on a cluster. A multi-cluster check counts for each cluster of its run. A test
    cluster does not count if an existing cluster has the same name."""
    existing = any(False in _provisioned(record, cluster) for record in history.records)
    for record in history.records:
        if existing and True in _provisioned(record, cluster):
            continue

        fleet: list[str] = []
        for line in record.lines:
            data = line["data"]
            if line["kind"] == "run.start":
                fleet = data.get("clusters") or []
            elif line["kind"] == "result" and data.get("check") == check:
                clusters = [data["cluster"]] if data.get("cluster") else fleet
                if cluster in clusters and data.get("verdict") != Verdict.NOT_EVALUATED:
                    yield line, record
