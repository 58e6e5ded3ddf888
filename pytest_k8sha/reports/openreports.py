"""Exports the results of a run or of the linter as Report and ClusterReport objects of OpenReports."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from hashlib import sha256
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.reports.findings import foreign_clusters, of_result
from pytest_k8sha.reports.threshold import is_open, unproved

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import ReportModel, Result
    from pytest_k8sha.rules.lint.linter import Result as LintResult

MAX_SIZE = 1_000_000
"""Bytes of the results in one report. By default, etcd accepts 1.5 MiB."""
_OUTCOMES = ("fail", "error", "warn", "skip", "pass")
_SEVERITIES = ("critical", "high", "medium", "low", "")
_LINT = {"error": ("fail", "high"), "warning": ("warn", "medium"), "note": ("warn", "low")}
_DNS_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")

Entry = dict[str, Any]


def of_run(model: ReportModel) -> dict[str, Any]:
    """Returns a List with the reports of each cluster. Only a check that passed is a ``pass``."""
    foreign = foreign_clusters(model)
    problems = [_entry("run", "error", problem) for problem in unproved(model)]
    problems += [_entry("run", "skip", model.filter_notice)] if model.filter_notice else []
    entries = {
        cluster.name or "fleet": [
            e for r in cluster.results for e in _of_result(r, foreign=cluster.name in foreign)
        ]
        for cluster in model.clusters
    }
    return _list(
        {f"run-{name}": [*problems, *each] for name, each in (entries or {"fleet": []}).items()}
    )


def _of_result(result: Result, *, foreign: bool) -> Iterator[Entry]:
    shared: Entry = {"severity": result.severity, "category": result.suite}
    with suppress(ValueError):
        shared["timestamp"] = {
            "seconds": int(datetime.fromisoformat(result.started).timestamp()),
            "nanos": 0,
        }

    def entry(
        outcome: str, message: str, ref: ObjectRef | None = None, code: str = "", **properties: str
    ) -> Entry:
        message += " (on a copy)" if result.on_copy else ""
        fields = _entry(
            result.name, outcome, message, ref, code, cluster=result.cluster, **properties
        )
        return fields | {key: value for key, value in shared.items() if value}

    for each in of_result(result, foreign=foreign):
        outcome = "skip" if each.accepted else "fail"
        message = ": ".join(filter(None, [each.subject, each.seen]))
        properties = {
            "resultID": each.id,
            "remedy": each.remedy,
            "team": each.team,
            "accepted": each.accepted,
        }
        yield entry(outcome, message, each.object, each.code, **properties)

    if result.partly_kept:
        yield entry(
            "fail", f"the record has only some of the {result.failed_subjects} subjects that failed"
        )

    if is_open(result):
        yield entry("error", result.unfinished or result.reason)
    elif result.verdict is not Verdict.FAILED:
        yield entry(
            "pass" if result.verdict is Verdict.PASSED else "skip", result.reason or result.title
        )


def of_lint(result: LintResult) -> dict[str, Any]:
    """Returns a List with the findings of the linter, and with what it did not check."""
    entries = [
        _entry(rule, "error", f"{subject}: {reason}") for rule, subject, reason in result.unknown
    ]
    entries += [
        _entry("not-checked", "skip", f"{each.name}: {each.reason}") for each in result.skipped
    ]
    allowed = [(finding, "by a comment") for finding in result.allowed]
    for finding, accepted in [
        *((f, f.accepted) for f in (*result.findings, *result.accepted)),
        *allowed,
    ]:
        outcome, severity = _LINT[finding.severity]
        outcome = "skip" if accepted else "error" if finding.is_unchecked else outcome
        properties = {
            "file": f"{finding.path}:{finding.line}",
            "remedy": finding.remedy,
            "accepted": accepted,
        }
        entry = _entry(
            finding.rule.id, outcome, finding.message, finding.object, finding.code, **properties
        )
        entries.append(entry | {"severity": severity})
    return _list({"lint": entries})


def _entry(
    policy: str,
    outcome: str,
    message: str,
    ref: ObjectRef | None = None,
    code: str = "",
    **properties: str,
) -> Entry:
    """Policy Reporter needs ``source`` in each result, and identifies a result by the property ``resultID``."""
    entry: Entry = {"source": "k8sha", "policy": policy, "rule": code or policy, "result": outcome}
    entry |= {
        "message": commands.truncate(message, 2000),
        "timestamp": {"seconds": int(clock.epoch()), "nanos": 0},
    }
    if ref and (ref.api_version or ref.namespace):
        fields = {
            "apiVersion": ref.api_version,
            "kind": ref.kind,
            "namespace": ref.namespace,
            "name": str(ref.name),
        }
        entry["resources"] = [{key: value for key, value in fields.items() if value}]

    return entry | {
        "properties": {
            key: commands.truncate(text, 2000) for key, text in properties.items() if text
        }
    }


def _list(entries: dict[str, list[Entry]]) -> dict[str, Any]:
    items = []
    for name, results in entries.items():
        by_namespace: dict[str, list[Entry]] = {"": []}
        for entry in results:
            ref = entry.get("resources", [{}])[0]
            namespace = ref.get("name" if ref.get("kind") == "Namespace" else "namespace", "")
            by_namespace.setdefault(
                namespace if _DNS_LABEL.fullmatch(namespace) else "", []
            ).append(entry)

        items += [
            _report(f"k8sha-{name}", namespace, by_namespace[namespace])
            for namespace in sorted(by_namespace)
        ]

    return {"apiVersion": "v1", "kind": "List", "items": items}


def _report(name: str, namespace: str, entries: Iterable[Entry]) -> dict[str, Any]:
    """The summary counts all results, including the least important ones that do not fit."""
    if not _DNS_LABEL.fullmatch(name):
        name = f"{re.sub('[^a-z0-9]+', '-', name.lower())[:50]}-{sha256(ascii(name).encode()).hexdigest()[:8]}"

    results = sorted(
        entries,
        key=lambda e: (_OUTCOMES.index(e["result"]), _SEVERITIES.index(e.get("severity", ""))),
    )
    # The API server stores each of <, > and & as an escape sequence of six bytes.
    sizes = (len(text) + 5 * len(re.findall("[<>&]", text)) for text in map(json.dumps, results))
    kept = sum(total <= MAX_SIZE for total in accumulate(sizes))
    count = Counter(entry["result"] for entry in results)
    labels = {"app.kubernetes.io/managed-by": "k8sha", "app.kubernetes.io/instance": name}
    return {
        "apiVersion": "openreports.io/v1alpha1",
        "kind": "Report" if namespace else "ClusterReport",
        "metadata": {
            "name": name,
            **({"namespace": namespace} if namespace else {}),
            "labels": labels,
        },
        "source": "k8sha",
        **({"configuration": {"limits": {"maxResults": kept}}} if kept < len(results) else {}),
        "summary": {outcome: count[outcome] for outcome in _OUTCOMES},
        "results": results[:kept],
    }
