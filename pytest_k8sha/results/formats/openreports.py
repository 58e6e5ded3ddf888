"""Exports the results of a run as Report and ClusterReport objects of OpenReports."""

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
from pytest_k8sha.core.kubernetes.names import is_dns_label
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.results.findings import foreign_clusters, of_result
from pytest_k8sha.results.threshold import is_open, unproved

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

MAX_SIZE = 1_000_000
"""Bytes of the results in one report. By default, etcd accepts 1.5 MiB."""
_OUTCOMES = ("fail", "error", "warn", "skip", "pass")
"""The results of OpenReports, the most important first."""
_SEVERITIES = ("critical", "high", "medium", "low", "")

Entry = dict[str, Any]


def of_run(model: ReportModel) -> dict[str, Any]:
    """Returns a List with the reports of each cluster. Only a check that passed is a ``pass``."""
    # What concerns the whole run is repeated in the report of each cluster.
    about_run = [report_entry("run", "error", problem) for problem in unproved(model)]
    if model.filter_notice:
        about_run.append(report_entry("run", "skip", model.filter_notice))

    foreign = foreign_clusters(model)
    by_report = {}
    for cluster in model.clusters:
        entries = list(about_run)
        for result in cluster.results:
            entries += _of_result(result, foreign=cluster.name in foreign)
        by_report[f"run-{cluster.name or 'fleet'}"] = entries
    return report_list(by_report or {"run-fleet": about_run})


def _of_result(result: Result, *, foreign: bool) -> Iterator[Entry]:
    """Yields an entry for each failed finding of a result, and for what those do not say about its verdict."""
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
        fields = report_entry(
            result.name, outcome, message, ref, code, cluster=result.cluster, **properties
        )
        return fields | {key: value for key, value in shared.items() if value}

    for each in of_result(result, foreign=foreign):
        outcome = "skip" if each.accepted else "fail"
        message = ": ".join(filter(None, [each.subject, each.seen]))
        properties = {
            "resultID": each.id,
            "remedy": each.remedy,
            "replay": each.replay,
            "team": each.team,
            "accepted": each.accepted,
        }
        failure = entry(outcome, message, each.object, each.code, **properties)
        if each.call:  # the problems of one search differ in severity
            failure["severity"] = each.severity
        yield failure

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


def report_entry(
    policy: str,
    outcome: str,
    message: str,
    ref: ObjectRef | None = None,
    code: str = "",
    **properties: str,
) -> Entry:
    """Returns one result of a report.

    Policy Reporter needs ``source`` in each result, and identifies a result by the property ``resultID``.
    """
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


def report_list(entries: dict[str, list[Entry]]) -> dict[str, Any]:
    """Returns a List with one Report for each name and namespace, and a ClusterReport for the other entries."""
    items = []
    for name, results in entries.items():
        by_namespace: dict[str, list[Entry]] = {"": []}
        for entry in results:
            ref = entry.get("resources", [{}])[0]
            # A finding about a Namespace belongs in that namespace.
            namespace = ref.get("name" if ref.get("kind") == "Namespace" else "namespace", "")
            if not is_dns_label(namespace):
                namespace = ""
            by_namespace.setdefault(namespace, []).append(entry)

        items += [
            _report(f"k8sha-{name}", namespace, by_namespace[namespace])
            for namespace in sorted(by_namespace)
        ]

    return {"apiVersion": "v1", "kind": "List", "items": items}


def _report(name: str, namespace: str, entries: Iterable[Entry]) -> dict[str, Any]:
    """Returns one report. Its summary counts all results, including the least important ones that do not fit."""
    name = _object_name(name)
    metadata: dict[str, Any] = {"name": name}
    if namespace:
        metadata["namespace"] = namespace
    metadata["labels"] = {
        "app.kubernetes.io/managed-by": "k8sha",
        "app.kubernetes.io/instance": name,
    }

    report = {
        "apiVersion": "openreports.io/v1alpha1",
        "kind": "Report" if namespace else "ClusterReport",
        "metadata": metadata,
        "source": "k8sha",
    }

    results = sorted(entries, key=_importance)
    # The number of results, from the most important on, that fit in one object.
    kept = sum(size <= MAX_SIZE for size in accumulate(map(_stored_size, results)))
    if kept < len(results):
        report["configuration"] = {"limits": {"maxResults": kept}}

    count = Counter(entry["result"] for entry in results)
    summary = {outcome: count[outcome] for outcome in _OUTCOMES}
    return {**report, "summary": summary, "results": results[:kept]}


def _object_name(name: str) -> str:
    """Makes a name a DNS label. A digest keeps different names apart."""
    if is_dns_label(name):
        return name
    readable = re.sub("[^a-z0-9]+", "-", name.lower())[:50]
    digest = sha256(ascii(name).encode()).hexdigest()[:8]
    return f"{readable}-{digest}"


def _importance(entry: Entry) -> tuple[int, int]:
    return _OUTCOMES.index(entry["result"]), _SEVERITIES.index(entry.get("severity", ""))


def _stored_size(entry: Entry) -> int:
    """Returns the bytes that an entry takes in etcd.

    The API server stores each of <, > and & as an escape sequence of six bytes.
    """
    text = json.dumps(entry)
    return len(text) + 5 * len(re.findall("[<>&]", text))
