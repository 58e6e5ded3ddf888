"""The weaknesses of a team: the findings of its drills and its improvements, each with the run that closed it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity import proof
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.drills.continuity.follow_up import improvement_for
from pytest_k8sha.drills.continuity.history import History, on_test_cluster
from pytest_k8sha.drills.continuity.improvements import Criteria, Improvement

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

State = Literal["open", "closed", "not proved", "cancelled"]
"""``closed``: a later run proves it. ``not proved``: only the team's file says that it is completed."""
RECORDING_DELAY = timedelta(days=30)
"""A tabletop that is recorded within this time counts as recorded promptly."""


@dataclass
class Weakness:
    """An improvement, with the runs that found it. One that is in none of the team's files has an empty id."""

    improvement: Improvement
    found_by: list[DrillResult] = field(default_factory=list)
    state: State = "open"
    closed_by: proof.Proof | None = None
    note: str = ""
    has_changed_criteria: bool = field(default=False, kw_only=True)
    """Whether the run that closed it counts only because a person has edited ``verify_by``."""

    @property
    def opened(self) -> date | None:
        if self.found_by:
            return self.found_by[0].started.date()
        return self.improvement.created_at

    @property
    def ended(self) -> date | None:
        if self.closed_by:
            return self.closed_by.day
        return None if self.state == "open" else self.improvement.completed_at

    @property
    def recorded_late(self) -> date | None:
        """The day on which its closing tabletop was recorded, if that was long after it was held."""
        if self.closed_by is None or self.closed_by.recorded_afterwards is None:
            return None

        recorded = self.closed_by.recorded_afterwards
        return recorded if recorded - self.closed_by.day > RECORDING_DELAY else None

    def is_overdue(self, day: date) -> bool:
        due = self.improvement.estimated_completion
        return self.state == "open" and due is not None and due < day


def as_of(improvements: Sequence[Improvement], day: date) -> list[Improvement]:
    """Returns the improvements that existed on a day. Those that were completed later are open."""
    existing = []
    for entry in improvements:
        if entry.created_at and entry.created_at > day:
            continue

        if entry.finished and entry.completed_at and entry.completed_at > day:
            existing.append(entry.model_copy(update={"status": "open"}))
        else:
            existing.append(entry)
    return existing


def of(improvements: Sequence[Improvement], history: History) -> list[Weakness]:
    """Returns the weaknesses, oldest first. Deleting an improvement from its file does not remove the finding."""
    weaknesses = _from_findings(history)
    for entry in improvements:
        weakness = next((found for found in weaknesses if _tracks(entry, found)), None)
        if weakness is None:
            weakness = Weakness(entry)
            weaknesses.append(weakness)
        _apply_status(weakness, entry, history)

    weaknesses.sort(key=lambda weakness: weakness.opened or date.min)
    return weaknesses


def _from_findings(history: History) -> list[Weakness]:
    """Replays the drills, and opens and closes their findings by the rules of ``k8sha bcp update``."""
    weaknesses: list[Weakness] = []
    for run in history.drills:
        if not run.intact:
            continue

        still_open = {}
        for weakness in weaknesses:
            if weakness.state == "open" and not _close(weakness, run):
                still_open[_identity(weakness.improvement)] = weakness

        for finding in run.end.findings:
            fields = {key: value for key, value in improvement_for(run, finding).items() if value}
            entry = Improvement.model_validate({"id": "", "title": finding.subject, **fields})
            known = still_open.get(_identity(entry))
            if known:
                known.found_by.append(run)
            else:
                weaknesses.append(Weakness(entry, [run]))
    return weaknesses


def _identity(entry: Improvement) -> tuple[object, ...]:
    """Returns what is the same for a repeated finding: the drill, the subject and the clusters."""
    criteria = entry.verify_by or Criteria()
    return criteria.drill, criteria.finding, frozenset(criteria.clusters), frozenset(criteria.uids)


def _close(weakness: Weakness, run: DrillResult) -> bool:
    """Closes a weakness if the run proves that it is gone. Notes a passed run that does not."""
    if run.verdict is not Verdict.PASSED or not proof.concerns(run, weakness.improvement):
        return False

    passed = f"The pass of {run.started.date()} does not close it"
    if on_test_cluster(run) and not on_test_cluster(weakness.found_by[0]):
        weakness.note = f"{passed}: it ran on a test cluster."
        return False

    try:
        weakness.closed_by = proof.of(weakness.improvement, History(run.records))
    except Inconclusive as error:
        weakness.note = f"{passed}: {error}."
        return False

    weakness.state = "closed"
    weakness.note = ""
    return True


def _tracks(entry: Improvement, weakness: Weakness) -> bool:
    """Whether an improvement was opened for a finding. A person may have edited its ``verify_by`` since."""
    derived = weakness.improvement
    days = {run.started.date() for run in weakness.found_by}
    if derived.id or entry.created_at not in days:
        return False

    has_same_text = (entry.source, entry.title) == (derived.source, derived.title)
    return has_same_text or _identity(entry) == _identity(derived)


def _apply_status(weakness: Weakness, entry: Improvement, history: History) -> None:
    """Sets the state from the team's file, as far as the records confirm it."""
    original_criteria = weakness.improvement.verify_by
    weakness.improvement = entry
    if entry.status == "completed":
        if weakness.closed_by:
            _prefer_cited_run(weakness, history)
        else:
            _verify_completion(weakness, history)
            if weakness.closed_by and weakness.found_by:
                unedited = entry.model_copy(update={"verify_by": original_criteria})
                weakness.has_changed_criteria = bool(proof.doubt(unedited, history))

        if weakness.closed_by and entry.completed_at not in {None, weakness.ended}:
            weakness.note = f"It was marked as completed on {entry.completed_at}."
        return

    # The team may have reopened it, or it may wait for another improvement.
    if weakness.closed_by:
        weakness.note = (
            f"The drill passed on {weakness.closed_by.day}, but the improvement is {entry.status}."
        )
    weakness.closed_by = None
    weakness.state = "cancelled" if entry.status == "cancelled" else "open"


def _prefer_cited_run(weakness: Weakness, history: History) -> None:
    """Uses the run that the team's file cites, if it is a proof too, so that a weakness has only one closure."""
    cited = replace(weakness, closed_by=None)
    _verify_completion(cited, history)
    if cited.closed_by and cited.ended != weakness.ended:
        weakness.note = f"The drill had also passed on {weakness.ended}."
        weakness.closed_by = cited.closed_by


def _verify_completion(weakness: Weakness, history: History) -> None:
    """Closes a completed improvement if the records that it cites prove it."""
    entry = weakness.improvement
    weakness.state = "not proved"
    doubt = proof.doubt(entry, history)
    if doubt:
        weakness.note = f"It is marked as completed, but {doubt}."
        return

    cited = history.at_heads(entry.record_heads)
    evidence = proof.closure(entry, cited)
    if weakness.found_by and weakness.found_by[-1].started.date() > evidence.day:
        weakness.state = "open"
        weakness.note = f"It was found again after the pass of {evidence.day}."
    elif _has_test_cluster(cited) and not any(map(on_test_cluster, weakness.found_by)):
        weakness.note = (
            f"It is marked as completed, but the pass of {evidence.day} ran on a test cluster."
        )
    else:
        weakness.state = "closed"
        weakness.closed_by = evidence
        weakness.note = ""


def _has_test_cluster(history: History) -> bool:
    lines = (line for record in history.records for line in record.lines)
    return any(line["kind"] == "cluster" and is_test_cluster(line["data"]) for line in lines)
