"""Exports the report model as JSON data."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from pytest_k8sha.reports import copies, fix_text
from pytest_k8sha.reports.fix_plan import Target
from pytest_k8sha.reports.labels import advice, headline
from pytest_k8sha.reports.problems import Problem, problems, todo_list
from pytest_k8sha.reports.summary import worst

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.reports.exceptions import Exceptions, Rule
    from pytest_k8sha.reports.findings import Offender
    from pytest_k8sha.reports.model import ReportModel, Result, Totals


def as_json(
    model: ReportModel, earlier: ReportModel | None = None, exceptions: Exceptions | None = None
) -> dict[str, Any]:
    """Returns JSON-serializable data. Durations are in seconds, and rates in percent.

    Includes the changes since ``earlier`` and the findings that ``exceptions`` accept, if given.
    """
    from pytest_k8sha.reports.availability import section
    from pytest_k8sha.reports.compare import compare

    changed = asdict(compare(model, earlier)) if earlier else None
    available = section(model.results)
    summary = headline(model)
    return {
        "headline": {"verdict": str(summary.tone), "text": summary.text, "more": summary.more},
        "totals": _totals(model.totals),
        "suites": {suite: _totals(totals) for suite, totals in model.suites.items()},
        "copy_notice": copies.notice(model),
        "crashed": model.crashed,
        "interrupted": model.interrupted,
        "verified": model.verified,
        "clusters": [
            {
                "name": cluster.name,
                "totals": _totals(cluster.totals),
                "suites": {suite: _totals(totals) for suite, totals in cluster.suites.items()},
                "failed_by_severity": cluster.failed_by_severity,
                "advice": advice(cluster),
                "facts": cluster.facts,
            }
            for cluster in model.clusters
        ],
        **problems_as_json(problems(model), model),
        "worst": [asdict(row) for row in worst(model, 20)],
        "availability": {
            "totals": _totals(available.totals),
            "advice": available.advice,
            "worst": [asdict(row) for row in available.worst],
        }
        if available
        else None,
        "comparison": changed,
        "exceptions": _exceptions(exceptions) if exceptions else None,
        "results": [_result(result) for result in model.results],
        "dependencies": {
            cluster: dependencies.as_dict() for cluster, dependencies in model.dependencies.items()
        },
        "teardowns": [asdict(item) for item in model.teardowns],
        "notes": model.notes,
        "runs": [
            asdict(run)
            | {key: list(getattr(run, key)) for key in ("argv", "clusters", "namespaces", "teams")}
            for run in model.runs
        ],
        "records": [
            {**asdict(digest), "path": str(digest.path), "problems": list(digest.problems)}
            for digest in model.digests
        ],
    }


def problems_as_json(selected: Sequence[Problem], model: ReportModel) -> dict[str, Any]:
    """Returns ``problems``, and ``todo``: the entries of the to-do list, which refer to problems by id."""
    targets = {name: Target.of(model, name) for name in {problem.cluster for problem in selected}}
    return {
        "problems": [_problem(problem, targets[problem.cluster]) for problem in selected],
        "todo": [
            {
                "id": item.id,
                "cause": item.cause,
                "minor": item.minor,
                "title": item.title,
                "consequence": item.consequence.name.lower(),
                "severity": item.severity,
                "remedy": item.remedy,
                "problems": [problem.id for problem in item.problems],
            }
            for item in todo_list(selected)
        ],
    }


def _fix(fix: Fix, target: Target) -> dict[str, Any]:
    return {
        **fix.as_dict(),
        "commands": list(map(target.command, fix.changes)),
        "warnings": fix_text.warnings(fix),
    }


def _problem(problem: Problem, target: Target) -> dict[str, Any]:
    names = (
        "id",
        "cause",
        "title",
        "severity",
        "cluster",
        "object",
        "namespace",
        "team",
        "remedy",
        "checks",
        "since",
    )
    fix = problem.fix
    return {
        **{name: getattr(problem, name) for name in names},
        "consequence": problem.consequence.name.lower(),
        "purpose": problem.purpose,
        "minor": problem.minor,
        "dependents": list(problem.dependents),
        "accepted": problem.accepted,
        "fix": {**_fix(fix, target), "partial": bool(fix_text.unresolved(problem))}
        if fix
        else None,
        "rehearsal": {"verdict": str(problem.rehearsal.verdict), "text": problem.rehearsal.text},
        "findings": [
            {
                name: getattr(finding, name)
                for name in ("id", "check", "subject", "seen", "accepted", "on_copy")
            }
            | finding.object_fields()
            for finding in problem.findings
        ],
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
    return rule.model_dump(
        mode="json", exclude={name for name in ("code", "targets") if not getattr(rule, name)}
    )


def _totals(totals: Totals) -> dict[str, Any]:
    return {
        "passed": totals.passed,
        "failed": totals.failed,
        "inconclusive": totals.inconclusive,
        "not evaluated": totals.not_evaluated,
        **({"accepted": totals.accepted} if totals.accepted else {}),
        "pass_rate": totals.pass_rate,
    }


def _result(result: Result) -> dict[str, Any]:
    data = {**vars(result), "verdict": str(result.verdict), "controls": list(result.controls)}
    data["namespaces"], data["teams"] = list(result.namespaces), list(result.teams)
    data["findings"] = [finding.as_dict() for finding in result.findings]
    data["measures"] = {
        measure.name: {
            k: v
            for k, v in vars(measure).items()
            if k != "name" and v is not None and v is not False
        }
        for measure in result.measures
    }
    data["history"] = [
        {**vars(earlier), "verdict": str(earlier.verdict)} for earlier in result.history
    ]
    return data
