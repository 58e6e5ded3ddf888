"""Sorts the findings of a run, and those that were open before it, into new, unchanged, resolved and not evaluated.

A finding stays open until its subject is evaluated again. So after a night on which a cluster was down, its findings
are not new.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.results.findings import Offender, foreign_clusters, index, match, offenders
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.not_checked.open_results import is_open
from pytest_k8sha.results.problems import Problem, object_problems, symptoms
from pytest_k8sha.results.problems.combining import combine_problems
from pytest_k8sha.results.tracking.evaluation import Evaluation, Key

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

_SINGLE_REPLICA = "single-replica"
"""Checks of redundancy have nothing to evaluate for a workload with this finding."""


@dataclass(frozen=True)
class OpenFinding:
    """A finding that no run has shown to be fixed."""

    finding: Offender
    problem_id: str = ""
    suggestion: bool = False
    hidden_by: str = ""
    """The lack of data that kept its check from it when that last ran. Empty if it is not hidden."""
    was_hidden: bool = False
    """Whether the run before that could not check it either."""
    selected: bool = False
    """Whether ``--namespace`` named its namespace."""
    absorbed_by: str = ""
    """The id of the finding that took its place."""

    def __str__(self) -> str:
        finding = self.finding
        return f"{finding.subject or finding.check} on {finding.cluster}: {finding.check} {self.hidden_by}"

    def fails(self, level: str) -> bool:
        """Whether it counts at a level of ``--fail-on`` while it is hidden."""
        if level == "new":
            return not self.was_hidden
        if level == "problems":
            return not self.suggestion
        if level == "any" or not self.finding.severity:
            return True
        return severity_rank(self.finding.severity) >= severity_rank(level)


@dataclass(frozen=True)
class Known:
    """What earlier runs have left open on the clusters of a run."""

    findings: Sequence[OpenFinding] = ()
    versions: Collection[str] = ()
    """The versions of this package that reported the findings. Empty if they are unknown."""
    overflow: Mapping[Key, int] = field(default_factory=dict)
    """The number of findings of each check that had more than a record keeps."""


def versions_of(model: ReportModel) -> set[str]:
    """Returns the versions of this package that wrote the records."""
    return {run.tool_version for run in model.runs}


def overflow_of(results: Mapping[Key, list[Result]]) -> dict[Key, int]:
    """Counts the findings of each check that has more than a record keeps."""
    return {
        key: sum(result.failed_subjects for result in of_check)
        for key, of_check in results.items()
        if any(result.partly_kept for result in of_check)
    }


def lasting_uids(model: ReportModel) -> dict[str, str]:
    """Returns the UID of each cluster that outlasts the run, by name. A copy has that of its source."""
    foreign = foreign_clusters(model)
    uids = {
        view.name: view.uids[0] for view in model.clusters if view.name in foreign and view.uids
    }
    if uids:  # checks across clusters belong to all of them
        uids[""] = " ".join(sorted(uids.values()))
    return uids


def combined_ids(
    model: ReportModel, earlier: Mapping[str, str], open_ids: Collection[str]
) -> dict[str, str]:
    """Maps the id of each part to that of the problem under which reports list it.

    A part that is among ``open_ids`` and was not evaluated again stays where ``earlier`` has it.
    """
    current = object_problems(model)
    not_evaluated = set(open_ids) - {problem.id for problem in current}
    ids = {part: whole for part, whole in earlier.items() if part in not_evaluated}
    for problem in combine_problems([p for p in current if not p.suggestion], model):
        ids.update((part.id, problem.id) for part in problem.parts)
    return ids


class Changes:
    """How one run changes the open findings. `open` and `overflow` are what the next run is compared with.

    An accepted finding is neither new nor unchanged, and is new when its exception ends. Pass ``findings`` if those of
    the model are already computed.
    """

    def __init__(
        self, model: ReportModel, known: Known, findings: Iterable[Offender] | None = None
    ) -> None:
        self.evaluation = Evaluation(model)
        self._model = model
        self._known = known
        self._findings = list(offenders(model) if findings is None else findings)
        self._current = index(self._findings)
        self._earlier = {e.finding.id: e for e in known.findings if not e.finding.accepted}
        self._counts = overflow_of(self.evaluation.results)

        self.continued = self._match()
        """The earlier findings that each finding continues, oldest first, by its id."""
        self.new: list[Offender] = []
        self.unchanged: list[Offender] = []
        """Each has the time at which it was first seen."""
        self._sort_current()

        self.resolved: list[OpenFinding] = []
        self.not_evaluated: list[OpenFinding] = []
        """The earlier findings that the run neither has nor shows to be fixed."""
        self._sort_absent()

    # --- the findings of the run --------------------------------------------------------------------------------------

    def _match(self) -> dict[str, list[Offender]]:
        current = self._findings
        earlier = [entry.finding for entry in self._earlier.values()]
        continued = match(current, earlier)

        # Closing a port can merge an accepted finding with another one. The result continues that other one.
        accepted = [entry.finding for entry in self._known.findings if entry.finding.accepted]
        if accepted:
            for id_, merged in match(current, [*earlier, *accepted]).items():
                unaccepted = [old for old in merged if not old.accepted]
                if unaccepted:
                    continued.setdefault(id_, unaccepted)

        versions = set(self._known.versions)
        if versions and versions != versions_of(self._model):
            continued |= self._reworded(continued)
        return continued

    def _reworded(self, continued: dict[str, list[Offender]]) -> dict[str, list[Offender]]:
        """Matches the findings without a cause code by their subjects, since another release can have other texts."""
        by_subject = {_subject(entry.finding): entry.finding for entry in self._absent(continued)}
        reworded = {}
        for id_, finding in self._current.items():
            if not finding.code and id_ not in continued and _subject(finding) in by_subject:
                reworded[id_] = [by_subject.pop(_subject(finding))]
        return reworded

    def _sort_current(self) -> None:
        since = {id_: earlier[0].since for id_, earlier in self.continued.items()}

        # A finding without a match may only be a symptom of an earlier one.
        unmatched = self._current.keys() - since.keys()
        if unmatched and self._earlier:
            affected = [p for p in self.problems if any(f.id in unmatched for f in p.findings)]
            earlier = [entry.finding for entry in self._earlier.values()]
            since = symptoms.first_seen(affected, earlier) | since

        for id_, finding in self._current.items():
            if finding.accepted:
                continue
            # Most records already have the date, and copying each finding is slow.
            if id_ in since and since[id_] != finding.since:
                self.unchanged.append(replace(finding, since=since[id_]))
            elif id_ in since or self._may_have_been_omitted(finding):
                self.unchanged.append(finding)
            else:
                self.new.append(self._with_new_access(finding))

    def _with_new_access(self, finding: Offender) -> Offender:
        """Findings that differ only in their sources share an id. Returns one that is new by itself."""
        if not finding.targets or len(self._sharing[finding.id]) == 1:
            return finding

        earlier = [e.finding for e in self._earlier.values() if e.finding.name == finding.name]
        return next((f for f in self._sharing[finding.id] if not match([f], earlier)), finding)

    @cached_property
    def _sharing(self) -> dict[str, list[Offender]]:
        return grouped((finding.id, finding) for finding in self._findings)

    def _may_have_been_omitted(self, finding: Offender) -> bool:
        """Whether the earlier record kept only a part of its check's findings, and their number has not grown."""
        count_before = self._known.overflow.get((finding.check, finding.cluster))
        if count_before is None:
            return False
        return sum(r.failed_subjects for r in self.evaluation.results_for(finding)) <= count_before

    @property
    def grown(self) -> list[Result]:
        """The results with more findings than a record keeps, and more than before."""
        grown = []
        for key, count in self._counts.items():
            if count > self._known.overflow.get(key, 0):
                grown += [result for result in self.evaluation.results[key] if result.partly_kept]
        return grown

    @property
    def overflow(self) -> dict[Key, int]:
        """The next `Known.overflow`. A check that could not count its findings keeps its earlier number."""
        results = self.evaluation.results
        counted = {key for key, of_check in results.items() if not any(map(is_open, of_check))}
        kept = {key: count for key, count in self._known.overflow.items() if key not in counted}
        return kept | self._counts

    # --- the earlier findings that it lacks ---------------------------------------------------------------------------

    def _absent(self, continued: dict[str, list[Offender]]) -> list[OpenFinding]:
        present = {old.id for earlier in continued.values() for old in earlier}
        present.update(self._current)
        return [entry for id_, entry in self._earlier.items() if id_ not in present]

    def _sort_absent(self) -> None:
        for entry in self._absent(self.continued):
            finding = entry.finding
            absorber = self.absorber(entry)
            followed = replace(entry, absorbed_by=absorber.id) if absorber else entry

            # Its own check has evaluated a subject that now fails for another cause.
            is_masked = absorber is not None and absorber.check != finding.check
            if is_masked or self.evaluation.doubt(finding, selected=entry.selected):
                self.not_evaluated.append(self._with_lack_of_data(followed))
            else:
                self.resolved.append(followed)

    def absorber(self, entry: OpenFinding) -> Offender | None:
        """Returns the finding of the run that has taken the place of an earlier one: one of the same check and subject,
        or the single replica of its workload."""
        finding = entry.finding
        candidates = list(self._new_by_object.get(_object(finding), ()))
        if entry.absorbed_by in self._current:
            candidates.insert(0, self._current[entry.absorbed_by])

        for other in candidates:
            has_passed = self.evaluation.has_passed(finding)
            if _subject(other) == _subject(finding):
                if other.subject == finding.subject or not has_passed:
                    return other
            elif other.code == _SINGLE_REPLICA and not has_passed:
                if any(r.suite == "availability" for r in self.evaluation.results_for(finding)):
                    return other
        return None

    @cached_property
    def _new_by_object(self) -> dict[tuple[str, str], list[Offender]]:
        return grouped((_object(finding), finding) for finding in self.new)

    def _with_lack_of_data(self, entry: OpenFinding) -> OpenFinding:
        """Notes what hides an earlier finding. A run without its check changes nothing."""
        if not self.evaluation.is_checked(entry.finding):
            return entry
        hidden_by = self.evaluation.lack_of_data(entry.finding)
        return replace(entry, hidden_by=hidden_by, was_hidden=bool(entry.hidden_by))

    # --- problems, which a comparison of two records does not need ----------------------------------------------------

    @cached_property
    def problems(self) -> list[Problem]:
        """The problems and suggestions of single objects."""
        return object_problems(self._model)

    @cached_property
    def problem_of(self) -> dict[str, Problem]:
        """The problem of each finding, by its id. Equal bindings share a finding, and one of them stands for all."""
        pairs = [(finding, problem) for problem in self.problems for finding in problem.findings]
        by_id = index(finding for finding, _ in pairs)
        return {finding.id: problem for finding, problem in pairs if finding is by_id[finding.id]}

    @cached_property
    def open(self) -> dict[str, OpenFinding]:
        """All findings that are open after the run, accepted ones included, by id."""
        accepted = [finding for finding in self._current.values() if finding.accepted]
        in_problems = {f.id for p in self.problems if not p.suggestion for f in p.findings}
        # The evidence for these was not evaluated again, as when no copy could be started, so they stay problems.
        undecided = {entry.problem_id for entry in self.not_evaluated if not entry.suggestion}

        entries = {}
        for finding in (*self.new, *self.unchanged, *accepted):
            problem_id = self.problem_of[finding.id].id
            stays_problem = problem_id in undecided and not self._was_suggestion(finding)
            entries[finding.id] = OpenFinding(
                finding,
                problem_id,
                suggestion=finding.id not in in_problems and not stays_problem,
                selected=self.evaluation.is_selected(finding),
            )

        # The demoted ones stay as they were reported with all data, so that the next run sees the same lack.
        entries.update((entry.finding.id, entry) for entry in (*self.not_evaluated, *self._demoted))
        return entries

    @property
    def hidden(self) -> list[OpenFinding]:
        """The earlier findings that a lack of data hides, or makes look like suggestions. They still fail the run."""
        checked = [e for e in self.not_evaluated if self.evaluation.is_checked(e.finding)]
        return [entry for entry in checked if entry.hidden_by] + self._demoted

    @cached_property
    def _demoted(self) -> list[OpenFinding]:
        """The findings of problems that look like suggestions for lack of data.

        For example, a missing budget is a problem for the backend of an Ingress only while Ingresses can be listed.
        """
        demoted = []
        for finding in self.unchanged:
            earlier = self._earlier.get(finding.id)
            if earlier and not earlier.suggestion and self.problem_of[finding.id].suggestion:
                demoted.append(self._with_lack_of_data(earlier))
        return [entry for entry in demoted if entry.hidden_by]

    @property
    def escalated(self) -> list[Offender]:
        """The unchanged findings that belonged to a suggestion, and now belong to a problem."""
        were_suggestions = filter(self._was_suggestion, self.unchanged)
        return [finding for finding in were_suggestions if not self.open[finding.id].suggestion]

    def _was_suggestion(self, finding: Offender) -> bool:
        earlier = self._earlier.get(finding.id)
        return earlier is not None and earlier.suggestion


def _subject(finding: Offender) -> tuple[str, str, str]:
    return finding.check, finding.cluster, finding.name


def _object(finding: Offender) -> tuple[str, str]:
    return finding.cluster, str(finding.namespaced_object or finding.name)
