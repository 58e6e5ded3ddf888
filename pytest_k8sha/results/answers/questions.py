"""Decides which questions a run answers, and combines the answers of its clusters."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.answers import data, isolation, survival, takeover
from pytest_k8sha.results.answers.model import (
    RunAnswer,
    RunAnswers,
    RunQuestion,
    ShortAnswer,
    not_known,
)
from pytest_k8sha.results.answers.observations import RunObservations, undecided
from pytest_k8sha.results.answers.skipped_checks import skipped_checks
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.problems import Consequence, Problem, grouping
from pytest_k8sha.results.problems.cause_table import FAILED_DRILL, FAILED_TEST
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.rehearsals.answer import is_whole_run
from pytest_k8sha.results.shared_values import shared
from pytest_k8sha.results.terminal import releases

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

FEWEST_CHECKS = 10
"""A run with fewer checks of a suite is about those checks, not about the question of the suite."""

_SUITES = {
    RunQuestion.ISOLATION: "TEN",
    RunQuestion.SURVIVAL: "AVL",
    RunQuestion.TAKEOVER: "FLT",
    RunQuestion.DATA: "RST",
}
_RULES = {
    RunQuestion.ISOLATION: isolation.candidates,
    RunQuestion.SURVIVAL: survival.candidates,
    RunQuestion.DATA: data.candidates,
}
_DEPENDS_ON = {
    RunQuestion.ISOLATION: isolation.DEPENDS_ON,
    RunQuestion.SURVIVAL: survival.DEPENDS_ON,
    RunQuestion.TAKEOVER: takeover.DEPENDS_ON,
    RunQuestion.DATA: data.DEPENDS_ON,
}
"""The prefixes and tags of the checks that can prevent a yes."""


@shared
def report_answers(model: ReportModel) -> RunAnswers:
    """Returns the `run_answers` for all problems of a report."""
    return run_answers(model, grouping.problems(model))


def run_answers(
    model: ReportModel, problems: Sequence[Problem], *, ask_all: bool = False
) -> RunAnswers:
    """Returns the answers of a report that has these problems and suggestions, including the accepted ones.

    Without ``ask_all``, the checks of the run decide which questions are answered.
    """
    questions = list(RunQuestion) if ask_all else _asked(model)
    if not questions:
        return {}

    ranked = _of_single_objects(problems)
    clusters = _by_cluster(model, ranked)
    gap = next(_gaps(model), "")
    skipped = skipped_checks(model)

    # A drill or a user's own test does not say which question it is about.
    own_causes = {FAILED_DRILL.name, FAILED_TEST.name}
    failed_tests = [problem.object for problem in ranked if problem.cause in own_causes]

    answers = {}
    for question in questions:
        if question is RunQuestion.TAKEOVER:
            data = [entry for observed in clusters.values() for entry in observed.data]
            all_clusters = RunObservations(model.results, ranked, data=data)
            answer = next(takeover.candidates(all_clusters, model))
        else:
            rule = _RULES[question]
            answer = _combined({name: next(rule(observed)) for name, observed in clusters.items()})

        # A failure stands, whatever else the run has missed.
        if gap and answer.short is not ShortAnswer.NO:
            answer = not_known(gap)
        if failed_tests and answer.short is ShortAnswer.YES:
            answer = not_known(f"its checks passed, but {listed(failed_tests, 2)} failed")

        deciding = prefixes_of(*_DEPENDS_ON[question])
        missing = [check for check in skipped if check.startswith(deciding)]
        if missing and answer.short is ShortAnswer.YES:
            answer = not_known(f"it depends on {listed(missing, 2)}, which the run skipped")

        has_no_data = question is RunQuestion.DATA and answer.short is ShortAnswer.NOT_APPLICABLE
        if model.selection and (answer.short is ShortAnswer.YES or has_no_data):
            answer = answer.within(f"for {model.selection}")
        answers[question] = answer
    return answers


def is_nothing_broken(model: ReportModel, problems: Sequence[Problem]) -> bool:
    """Whether the present state of every cluster was checked, and shows no problem, not even an accepted one."""
    is_broken = any(p.consequence is Consequence.BROKEN and not p.suggestion for p in problems)
    if is_broken or any(_gaps(model)):
        return False

    for cluster in model.clusters:
        if not cluster.name:
            continue

        observed = RunObservations(cluster.results, ())
        if not observed.results_of(Tag.WORKLOAD_HEALTH):
            return False
        if not observed.was_evaluated(Tag.OBJECT_HEALTH):
            return False
        if any(undecided(observed.results_of("AVL-RUN-"))):
            return False

    # A symptom can be listed under a cause that has another consequence.
    return not RunObservations(model.results, problems).problems_of("AVL-RUN-")


def _asked(model: ReportModel) -> list[RunQuestion]:
    """Returns the question of a single suite, all for several suites, and none for single checks or users' tests."""
    if is_whole_run(model) or releases.were_tested(model):  # these have answers of their own
        return []

    runs = [run for run in model.runs if not run.selected_by_id]
    run_ids = {run.id for run in runs}
    checks = {result.check for result in model.results if result.run in run_ids}
    counts = Counter(check.partition("-")[0] for check in checks)
    covered = [question for question, suite in _SUITES.items() if counts[suite] >= FEWEST_CHECKS]

    # `k8sha check` asks all four, even if it ends before it reaches a second suite.
    is_check = any("--k8sha-whatif" in run.argv for run in runs)
    if len(covered) > 1 or (is_check and any(_gaps(model))):
        return list(RunQuestion)
    return covered


def _gaps(model: ReportModel) -> Iterator[str]:
    """Yields why the run may have missed a failure of any kind."""
    if not model.verified:
        yield "the record was changed after it was written"

    unusable = [cluster.name for cluster in model.clusters if cluster.problem or cluster.unjudged]
    if unusable:
        yield f"{listed(unusable, 2)} could not be checked"
    if model.interrupted or model.crashed:
        yield "the run did not finish"
    if not any(cluster.name for cluster in model.clusters):
        yield "no cluster was checked"


def _of_single_objects(problems: Sequence[Problem]) -> list[Problem]:
    return [part for problem in problems for part in problem.parts or [problem]]


def _by_cluster(model: ReportModel, ranked: Sequence[Problem]) -> dict[str, RunObservations]:
    """Returns the observations of each cluster. Those of a check across clusters count for each."""
    problems = grouped((problem.cluster, problem) for problem in ranked)
    entries = grouped((entry.cluster, entry) for entry in recovery_table(model).entries)
    shared_results = _results_across_clusters(model)

    clusters = {}
    for cluster in model.clusters:
        if cluster.name:
            clusters[cluster.name] = RunObservations(
                [*cluster.results, *shared_results.get(cluster.name, ())],
                [*problems.get(cluster.name, ()), *problems.get("", ())],
                cluster.facts,
                entries.get(cluster.name, ()),
            )
    return clusters or {"": RunObservations(model.results, ranked)}


def _results_across_clusters(model: ReportModel) -> dict[str, list[Result]]:
    """Returns the results without a single cluster, for each cluster of their run."""
    all_names = [cluster.name for cluster in model.clusters]
    names_by_run = {run.id: run.clusters for run in model.runs}

    by_cluster: dict[str, list[Result]] = {}
    for result in model.results:
        if not result.cluster:
            for name in names_by_run.get(result.run) or all_names:
                by_cluster.setdefault(name, []).append(result)
    return by_cluster


def _combined(answers: dict[str, RunAnswer]) -> RunAnswer:
    """Returns the worst answer, with the name of its cluster, and the number of clusters that have the same."""
    order = list(ShortAnswer)
    name, worst = min(
        answers.items(), key=lambda pair: (order.index(pair[1].short), not pair[1].is_cluster_wide)
    )
    if len(answers) == 1:
        return worst

    alike = sum(answer.short is worst.short for answer in answers.values())
    place = f"on {name}"
    if alike > 1:
        place = f"{alike:,} of {plural(len(answers), 'cluster')}; {place}"
    return worst.within(place)
