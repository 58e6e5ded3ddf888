"""Exports the results of all checks as SARIF 2.1.0, JUnit XML and OpenReports, and the dependency map as DOT."""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from pathlib import Path
from typing import Any
from urllib.parse import quote
from xml.etree import ElementTree as ET

from pytest_k8sha.core import files
from pytest_k8sha.core.errors import write_errors
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.sarif import MAX_RESULTS, sarif_log, sarif_notification, sarif_rule
from pytest_k8sha.results import copies
from pytest_k8sha.results.dependencies.text import as_dot
from pytest_k8sha.results.findings import Offender, foreign_clusters, of_result, offenders
from pytest_k8sha.results.formats.openreports import of_run
from pytest_k8sha.results.model import ReportModel, Result, severity_rank
from pytest_k8sha.results.threshold import is_open, unproved

LEVELS = {"critical": "error", "high": "error", "medium": "warning", "low": "note", "": "error"}
"""The SARIF level for each severity."""
_MOST_RESULTS, _MOST_TAGS = MAX_RESULTS, 20
"""GitHub rejects a SARIF file with more results in a run, or more tags on a rule."""
_TAGS = {Verdict.FAILED: "failure", Verdict.INCONCLUSIVE: "error", Verdict.NOT_EVALUATED: "skipped"}
_NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
"""The characters that XML 1.0 does not allow."""


def write(
    model: ReportModel,
    *,
    sarif: Path | None,
    junit: Path | None,
    new: Collection[str] | None = None,
    openreports: Path | None = None,
    dot: Path | None = None,
) -> None:
    """Writes the files that are named. Raises `EnvironmentFailure`."""
    contents = {}
    if sarif:
        contents[sarif] = json.dumps(as_sarif(model, new))
    if junit:
        contents[junit] = as_junit(model)
    if openreports:
        contents[openreports] = json.dumps(of_run(model))
    if dot:
        contents[dot] = as_dot(model.dependencies)

    for path, text in contents.items():
        with write_errors(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            files.write(path, text, mode=0o644)


def as_sarif(model: ReportModel, new: Collection[str] | None = None) -> dict[str, Any]:
    """Returns a SARIF log with a result for each finding. ``new`` are the ids of findings that an earlier run did not
    have. Checks without a verdict become notifications of the invocation. An inconclusive one is also a result,
    because its earlier alerts close, which must not look like a fix.

    The invocation is unsuccessful only for a lost cluster or a broken run. GitHub then rejects the file, and so does
    not close the alerts that the file lacks.
    """
    gaps = [f"{r.name} on {r.cluster}: {r.reason}" for r in model.results if is_open(r)]
    findings = _without_repeated_calls(list(offenders(model)))
    undecided = [r for r in model.results if r.verdict is Verdict.INCONCLUSIVE and is_open(r)]
    room = _MOST_RESULTS - len(undecided)
    if len(findings) > room:
        gaps.append(f"only the {room} most severe of {len(findings)} findings are in this file")
        findings.sort(key=lambda f: (bool(f.accepted), -severity_rank(f.severity or "critical")))

    notices = [model.filter_notice, copies.notice(model)]
    notifications = [sarif_notification("error", text) for text in _problems(model)]
    notifications += [sarif_notification("warning", text) for text in gaps]
    notifications += [sarif_notification("note", text) for text in notices if text]

    is_incomplete = model.missing or model.crashed or model.interrupted
    is_successful = not is_incomplete and model.verified and model.totals.judged > 0
    invocation = {"executionSuccessful": is_successful, "toolExecutionNotifications": notifications}
    rules = [_rule(group.newest) for group in model.groups]
    results = [_result(offender, new) for offender in findings[:room]]
    results += map(_inconclusive_result, undecided)
    return sarif_log("k8sha", rules, invocation, results)


def _without_repeated_calls(findings: list[Offender]) -> list[Offender]:
    """Keeps one finding of each problem that several fault searches found: an open one, if there is any."""
    others = []
    by_problem: dict[tuple[object, ...], Offender] = {}
    for finding in findings:
        key = finding.cluster, finding.object, finding.call, finding.code
        if not finding.call:
            others.append(finding)
        elif key not in by_problem or by_problem[key].accepted:
            by_problem[key] = finding
    return [*others, *by_problem.values()]


def _problems(model: ReportModel) -> list[str]:
    """Returns why the run is incomplete, with the reason of each unusable cluster."""
    return [*unproved(model), *(cluster.problem for cluster in model.missing)]


def _rule(result: Result) -> dict[str, Any]:
    tags = sorted({result.suite, *result.controls} - {""})[:_MOST_TAGS]
    title = result.title or result.name
    return sarif_rule(
        result.name,
        title=title,
        description=result.why or title,
        help_text=result.remedy or title,
        level=LEVELS[result.severity],
        properties={"tags": tags, "severity": result.severity},
    )


def _alert(rule: str, level: str, name: str, text: str, fingerprint: str) -> dict[str, Any]:
    """Returns the fields that every SARIF result has. ``name`` is what it is about."""
    location = {
        # An object of a cluster has no file, and GitHub rejects a result without one.
        "physicalLocation": {
            "artifactLocation": {"uri": f"clusters/{quote(name)}"},
            "region": {"startLine": 1},
        },
        "logicalLocations": [{"fullyQualifiedName": name, "kind": "resource"}],
    }
    # In a SARIF message, brackets make links.
    message = re.sub(r"[\[\]]", r"\\\g<0>", text or name)
    return {
        "ruleId": rule,
        "level": level,
        "message": {"text": message},
        "locations": [location],
        # GitHub recognizes an alert across uploads by the second one.
        "partialFingerprints": {
            "k8shaFinding/v1": fingerprint,
            "primaryLocationLineHash": fingerprint,
        },
        "suppressions": [],
    }


def _inconclusive_result(result: Result) -> dict[str, Any]:
    name = f"{result.cluster or 'fleet'}/{result.name}"
    text = f"inconclusive, so its earlier findings may still exist: {result.reason}"
    return _alert(result.name, "warning", name, text, f"inconclusive:{name}")


def _result(offender: Offender, new: Collection[str] | None) -> dict[str, Any]:
    """Returns a finding as a SARIF result."""
    name = f"{offender.cluster or 'fleet'}/{offender.name or offender.check}"
    result = _alert(offender.check, LEVELS[offender.severity], name, _text(offender), offender.id)

    optional = {"team": offender.team, "onCopy": offender.on_copy, **offender.object_fields()}
    properties = {key: value for key, value in optional.items() if value}
    if properties:
        result["properties"] = properties

    if offender.accepted:
        result["suppressions"].append({"kind": "external", "justification": offender.accepted})
    if new is not None:
        result["baselineState"] = "new" if offender.id in new else "unchanged"
    return result


def _text(offender: Offender) -> str:
    text = offender.statement
    if offender.on_copy:
        text += " (on a copy)"
    if offender.remedy:
        text += f"; remedy: {offender.remedy}"
    if offender.replay:
        text += f"; replay: `{offender.replay}`"
    return text


def as_junit(model: ReportModel) -> str:
    """Returns JUnit XML with a test suite for each cluster.

    Inconclusive results and lost clusters are errors; accepted ones are skipped.
    """
    root = ET.Element("testsuites", name="k8sha")
    foreign = foreign_clusters(model)
    for cluster in model.clusters:
        # CI systems identify a test across runs by the name of its suite, so this one never changes.
        name = cluster.label if cluster.name else "no specific cluster"
        suite = ET.SubElement(root, "testsuite", name=name)
        if model.filter_notice:
            ET.SubElement(
                ET.SubElement(suite, "properties"),
                "property",
                name="k8sha.filter",
                value=model.filter_notice,
            )
        suite.extend(_case(result, foreign=cluster.name in foreign) for result in cluster.results)

    problems = _problems(model)
    if problems:
        suite = ET.SubElement(root, "testsuite", name="run")
        case = ET.SubElement(
            suite, "testcase", classname="k8sha", name="The run judged each cluster"
        )
        ET.SubElement(case, "error", message="; ".join(problems))

    for element in (root, *root):
        for key, tag in {
            "tests": "testcase",
            "failures": "failure",
            "errors": "error",
            "skipped": "skipped",
        }.items():
            element.set(key, str(len(element.findall(f".//{tag}"))))

    return '<?xml version="1.0" encoding="utf-8"?>\n' + _NOT_XML.sub(
        "?", ET.tostring(root, encoding="unicode")
    )


def _case(result: Result, *, foreign: bool) -> ET.Element:
    """Returns a result as a ``testcase`` element."""
    name = result.name
    if result.check:
        _, bracket, parameters = result.nodeid.partition("[")
        name = f"{result.check} {result.title} {bracket}{parameters}"
    if result.on_copy:
        name = f"{name.strip()} (on a copy)"

    classname = f"{result.cluster or 'fleet'}.{result.suite or 'tests'}"
    case = ET.Element(
        "testcase", classname=classname, name=name.strip(), time=f"{result.duration:.3f}"
    )
    ET.SubElement(
        ET.SubElement(case, "properties"),
        "property",
        name="k8sha.verdict",
        value=str(result.verdict),
    )

    findings = list(of_result(result, foreign=foreign))
    if result.accepted:
        ET.SubElement(case, "skipped", message=f"accepted {findings[0].accepted}")
    elif result.verdict is Verdict.INCONCLUSIVE and result.inconclusive_accepted:
        ET.SubElement(
            case,
            "skipped",
            message=f"accepted {result.with_verdict(Verdict.INCONCLUSIVE)[0].accepted}",
        )
    elif result.verdict in _TAGS:
        lines = [
            f"{offender.id}  {_text(offender)}" for offender in findings if not offender.accepted
        ]
        ET.SubElement(case, _TAGS[result.verdict], message=result.reason).text = "\n".join(lines)
    return case
