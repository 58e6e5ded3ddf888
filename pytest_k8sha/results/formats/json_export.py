"""Exports the report model as JSON data, for ``--json``. Programs read it, so its keys must not change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from pytest_k8sha.results import copies
from pytest_k8sha.results.answers import text as answers_text
from pytest_k8sha.results.answers.questions import report_answers
from pytest_k8sha.results.dependencies.unobserved import unobserved
from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.fixes.fix_plan import Target
from pytest_k8sha.results.labels import advice, headline
from pytest_k8sha.results.problems import Problem, TodoItem, problems, todo_list
from pytest_k8sha.results.recovery.standby import standby_answers
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.rehearsals.rows import tables_for_output
from pytest_k8sha.results.worst import worst

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.results.exceptions import Exceptions, Rule
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ClusterView, Measure, ReportModel, Result
    from pytest_k8sha.results.run_view import Digest, RunView
    from pytest_k8sha.results.totals import Totals

_RUN_TUPLES = ("argv", "clusters", "namespaces", "teams")
"""The fields of a run that are tuples, and are exported as lists."""


def as_json(
    model: ReportModel, earlier: ReportModel | None = None, exceptions: Exceptions | None = None
) -> dict[str, Any]:
    """Returns JSON-serializable data. Durations are in seconds, and rates in percent.

    Includes the changes since ``earlier`` and the findings that ``exceptions`` accept, if given.
    """
    data = _overview(model)
    every = problems(model)
    answers = report_answers(model)
    if answers:
        data["answers"] = answers_text.as_json(answers)
    data |= problems_as_json(every, model)
    data["worst"] = [asdict(row) for row in worst(model, 20)]
    data["availability"] = _availability(model)
    recovery = recovery_table(model)
    if recovery:
        data["recovery_points"] = recovery.as_dict()
    standbys = standby_answers(model)
    if standbys:
        data["standbys"] = [answer.as_dict() for answer in standbys]
    if model.restores:
        data["real_restores"] = [asdict(restore) for restore in model.restores]
    data["comparison"] = _comparison(model, earlier)
    data["exceptions"] = _exceptions(exceptions) if exceptions else None
    data |= _recorded(model)
    return data


def _overview(model: ReportModel) -> dict[str, Any]:
    """Returns the headline, the totals, and what limits the trust in the records."""
    summary = headline(model)
    return {
        "headline": {"verdict": str(summary.tone), "text": summary.text, "more": summary.more},
        "totals": _totals(model.totals),
        "suites": _suites(model.suites),
        "copy_notice": copies.notice(model),
        "crashed": model.crashed,
        "interrupted": model.interrupted,
        "verified": model.verified,
        "clusters": [_cluster(cluster) for cluster in model.clusters],
    }


def _recorded(model: ReportModel) -> dict[str, Any]:
    """Returns the content of the records, as opposed to what a report derives from it."""
    return {
        "results": [_result(result) for result in model.results],
        "dependencies": {name: _map(graph) for name, graph in model.dependencies.items()},
        "teardowns": [asdict(item) for item in model.teardowns],
        "notes": model.notes,
        "runs": [_run(run) for run in model.runs],
        "records": [_record(digest) for digest in model.digests],
    }


def _map(dependencies: DependencyMap) -> dict[str, Any]:
    data = dependencies.as_dict()
    edges = unobserved(dependencies)
    if edges:
        data["unobserved"] = [asdict(edge) for edge in edges]
    return data


def _comparison(model: ReportModel, earlier: ReportModel | None) -> dict[str, Any] | None:
    from pytest_k8sha.results.tracking.compare import compare

    return asdict(compare(model, earlier)) if earlier else None


def _availability(model: ReportModel) -> dict[str, Any] | None:
    from pytest_k8sha.results.html.availability import section

    availability = section(model.results)
    if not availability:
        return None
    return {
        "totals": _totals(availability.totals),
        "advice": availability.advice,
        "worst": [asdict(row) for row in availability.worst],
    }


def _cluster(cluster: ClusterView) -> dict[str, Any]:
    return {
        "name": cluster.name,
        "totals": _totals(cluster.totals),
        "suites": _suites(cluster.suites),
        "failed_by_severity": cluster.failed_by_severity,
        "advice": advice(cluster),
        "facts": cluster.facts,
    }


def _suites(suites: dict[str, Totals]) -> dict[str, Any]:
    return {suite: _totals(totals) for suite, totals in suites.items()}


def _run(run: RunView) -> dict[str, Any]:
    return asdict(run) | {key: list(getattr(run, key)) for key in _RUN_TUPLES}


def _record(digest: Digest) -> dict[str, Any]:
    return asdict(digest) | {"path": str(digest.path), "problems": list(digest.problems)}


def problems_as_json(selected: Sequence[Problem], model: ReportModel) -> dict[str, Any]:
    """Returns ``problems``, and ``todo``: the entries of the to-do list, which refer to problems by id."""
    clusters = {problem.cluster for problem in selected}
    targets = {name: Target.of(model, name) for name in clusters}
    return {
        "problems": [_problem(problem, targets[problem.cluster]) for problem in selected],
        "todo": [_todo_item(item) for item in todo_list(selected)],
    }


def _todo_item(item: TodoItem) -> dict[str, Any]:
    return {
        "id": item.id,
        "cause": item.cause,
        "minor": item.minor,
        "suggestion": item.suggestion,
        "title": item.title,
        "consequence": item.consequence.name.lower(),
        "severity": item.severity,
        "remedy": item.remedy,
        "problems": [problem.id for problem in item.problems],
    }


def _fix(problem: Problem, target: Target) -> dict[str, Any] | None:
    """Returns the patch of a problem with the commands that apply it, or None if it has no patch."""
    fix = problem.fix
    if not fix:
        return None
    return {
        **fix.as_dict(),
        "commands": [target.command(change) for change in fix.changes],
        "warnings": fix_text.warnings(fix),
        "partial": bool(fix_text.unresolved(problem)),
    }


def _problem(problem: Problem, target: Target) -> dict[str, Any]:
    optional = {
        "call": problem.call,
        "replay": problem.replay,
        "no_fix_reason": problem.no_fix_reason,
        "parts": [_part(part, target) for part in problem.parts],
    }
    return {
        "id": problem.id,
        "cause": problem.cause,
        "title": problem.title,
        "severity": problem.severity,
        "cluster": problem.cluster,
        "object": problem.object,
        "namespace": problem.namespace,
        "team": problem.team,
        "remedy": problem.remedy,
        **{key: text for key, text in optional.items() if text},
        "checks": problem.checks,
        "since": problem.since,
        "consequence": problem.consequence.name.lower(),
        "purpose": problem.purpose,
        "minor": problem.minor,
        "suggestion": problem.suggestion,
        "dependents": list(problem.dependents),
        "accepted": problem.accepted,
        "fix": _fix(problem, target),
        "rehearsal": {"verdict": str(problem.rehearsal.verdict), "text": problem.rehearsal.text},
        "findings": [_finding(finding) for finding in problem.findings],
    }


def _part(part: Problem, target: Target) -> dict[str, Any]:
    """Returns a part of a combined problem. It refers to the findings of that problem by their ids."""
    return _problem(part, target) | {"findings": [finding.id for finding in part.findings]}


def _finding(finding: Offender) -> dict[str, Any]:
    return {
        "id": finding.id,
        "check": finding.check,
        "subject": finding.subject,
        "seen": finding.seen,
        "accepted": finding.accepted,
        "on_copy": finding.on_copy,
        **finding.object_fields(),
    }


def _exceptions(exceptions: Exceptions) -> dict[str, Any]:
    def covered(pairs: list[tuple[Offender, Rule]]) -> list[dict[str, Any]]:
        return [{"finding": asdict(offender), "exception": _rule(rule)} for offender, rule in pairs]

    return {
        "path": exceptions.path,
        "accepted": covered(exceptions.accepted),
        "expired": covered(exceptions.expired),
        "unused": [{"exception": _rule(rule), "reason": why} for rule, why in exceptions.unused],
    }


def _rule(rule: Rule) -> dict[str, Any]:
    """Returns an exception as JSON data. Its keys ``code`` and ``targets`` are omitted if they are empty."""
    empty = {name for name in ("code", "targets") if not getattr(rule, name)}
    return rule.model_dump(mode="json", exclude=empty)


def _totals(totals: Totals) -> dict[str, Any]:
    data: dict[str, Any] = {
        "passed": totals.passed,
        "failed": totals.failed,
        "inconclusive": totals.inconclusive,
        "not evaluated": totals.not_evaluated,
    }
    if totals.accepted:
        data["accepted"] = totals.accepted
    data["pass_rate"] = totals.pass_rate
    return data


def _result(result: Result) -> dict[str, Any]:
    history = [
        {"verdict": str(earlier.verdict), "started": earlier.started, "run": earlier.run}
        for earlier in result.history
    ]
    return {
        "check": result.check,
        "title": result.title,
        "suite": result.suite,
        "severity": result.severity,
        "impact": result.impact,
        "controls": list(result.controls),
        "why": result.why,
        "remedy": result.remedy,
        "cluster": result.cluster,
        "nodeid": result.nodeid,
        "verdict": str(result.verdict),
        "reason": result.reason,
        "duration": result.duration,
        "started": result.started,
        "run": result.run,
        "findings": [finding.as_dict() for finding in result.findings],
        "subjects": result.subjects,
        "measures": {measure.name: _measure(measure) for measure in result.measures},
        "diagnostics": result.diagnostics,
        "tables": tables_for_output(result),
        "timelines": result.timelines,
        "history": history,
        "unfinished": result.unfinished,
        "namespaces": list(result.namespaces),
        "teams": list(result.teams),
        "left_out": result.left_out,
        "on_copy": result.on_copy,
        "causes": result.causes,
    }


def _measure(measure: Measure) -> dict[str, Any]:
    data: dict[str, Any] = {"value": measure.value, "unit": measure.unit}
    if measure.lo is not None:
        data["lo"] = measure.lo
    if measure.hi is not None:
        data["hi"] = measure.hi
    if measure.outage:
        data["outage"] = True
    return data
