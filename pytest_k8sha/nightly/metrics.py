"""Exports a nightly run as Prometheus metrics: to a text file, to a Pushgateway, and on ``/metrics``."""

from __future__ import annotations

import threading
from base64 import b64encode
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import unquote, urlsplit

from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.results.findings import Offender, offenders
from pytest_k8sha.results.model import SEVERITIES, severity_rank
from pytest_k8sha.results.ownership.owners import UNKNOWN
from pytest_k8sha.results.ownership.teams import team_names
from pytest_k8sha.results.problems import object_problems

if TYPE_CHECKING:
    from pytest_k8sha.nightly.outcome import NightOutcome

CONTENT_TYPE = {"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
GAUGES = {
    "k8sha_last_run_timestamp_seconds": "When the last run on the cluster ended.",
    "k8sha_run_complete": "1 if the last run checked the cluster completely, else 0.",
    "k8sha_run_duration_seconds": "How long the checks of the cluster took.",
    "k8sha_results": "Results of checks by suite and verdict.",
    "k8sha_findings": "Findings by severity and state: new, known or accepted.",
    "k8sha_check_findings": "Findings of a check that are not accepted.",
    "k8sha_open_problems": "Problems that are not accepted, by team and severity.",
    "k8sha_new_problems": "Problems with a finding that the last run reported first, by team and severity.",
    "k8sha_open_suggestions": "Suggestions that are not accepted, by team.",
    "k8sha_notification_failed": "1 if a notification of the last run was not delivered, else 0.",
}


def publish(
    outcome: NightOutcome, textfile: Path, pushgateway: str | None, *, delivered: bool
) -> None:
    """Writes the file atomically, as node_exporter requires, and pushes it."""
    text = exposition(outcome, delivered=delivered)
    try:
        files.write(textfile, text, mode=0o644)
    finally:
        if pushgateway:
            push(pushgateway, text)


def exposition(outcome: NightOutcome, *, delivered: bool) -> str:
    """Returns the metrics in the text format. Includes zero counts, so that an alert resolves with its findings."""
    lines = {
        name: [f"# HELP {name} {text}", f"# TYPE {name} gauge"] for name, text in GAUGES.items()
    }
    for cluster in outcome.models:
        for name, labels, value in _samples(outcome, cluster, delivered=delivered):
            pairs = ",".join(
                f'{key}="{_escaped(text)}"' for key, text in {"cluster": cluster, **labels}.items()
            )
            lines[name].append(f"{name}{{{pairs}}} {value}")

    return "".join(f"{line}\n" for family in lines.values() for line in family)


def _samples(
    outcome: NightOutcome, cluster: str, *, delivered: bool
) -> Iterator[tuple[str, dict[str, str], float]]:
    """Yields the name, the labels and the value of each metric of a cluster."""
    model = outcome.models[cluster]
    changes = outcome.changes[cluster]
    yield "k8sha_last_run_timestamp_seconds", {}, int(clock.epoch())
    yield "k8sha_run_complete", {}, int(not changes.problem)
    yield "k8sha_run_duration_seconds", {}, sum(run.duration or 0 for run in model.runs)
    yield "k8sha_notification_failed", {}, int(not delivered)
    for suite, totals in model.suites.items():
        for verdict in Verdict:
            yield "k8sha_results", {"suite": suite, "verdict": str(verdict)}, totals.counts[verdict]

    # Count the baseline, because a finding that could not be checked again is not resolved.
    unresolved = outcome.unresolved(cluster)
    new = Counter(offender.severity for offender in changes.new)
    states = {
        "new": new,
        "known": Counter(offender.severity for offender in unresolved) - new,
        "accepted": Counter(
            offender.severity for offender in offenders(model) if offender.accepted
        ),
    }
    for state, counts in states.items():
        for severity in SEVERITIES:
            yield (
                "k8sha_findings",
                {"severity": severity or "unrated", "state": state},
                counts[severity],
            )

    # Each evaluated check starts at zero, so that its alert resolves.
    by_check = Counter(
        {(r.name, r.severity): 0 for r in model.results if r.verdict is not Verdict.NOT_EVALUATED}
    )
    by_check.update((offender.check, offender.severity) for offender in unresolved)
    for (check, severity), count in by_check.items():
        yield "k8sha_check_findings", {"check": check, "severity": severity or "unrated"}, count

    yield from _team_samples(outcome, cluster, unresolved)


def _team_samples(
    outcome: NightOutcome, cluster: str, unresolved: list[Offender]
) -> Iterator[tuple[str, dict[str, str], float]]:
    """Yields the numbers of open and of new problems, by team and severity, and that of suggestions by team."""
    model = outcome.models[cluster]
    changes = outcome.changes[cluster]
    problem_of = changes.baseline.problem_ids

    # A problem that was not checked again gets the labels of its most severe finding.
    labels = {}
    for offender in sorted(unresolved, key=lambda offender: severity_rank(offender.severity)):
        problem_id = problem_of.get(offender.id, offender.id)
        labels[problem_id] = offender.team or UNKNOWN, offender.severity

    suggestions = set(changes.baseline.suggestions)
    open_ids = {problem_of.get(o.id, o.id) for o in unresolved if o.id not in suggestions}
    # Equal bindings are several problems with one finding, and the baseline has only one of them.
    tonight = object_problems(model)
    open_ids.update(p.id for p in tonight if not p.suggestion and not p.accepted)
    suggestion_ids = labels.keys() - open_ids
    new_ids = {problem_of.get(o.id, o.id) for o in (*changes.new, *changes.escalated)} & open_ids
    for problem in tonight:
        labels[problem.id] = problem.team or UNKNOWN, problem.severity

    teams = set(team_names(model))
    teams.update(team for team, _ in labels.values())
    # A team whose last problem is gone needs a zero, so that its alert resolves.
    teams.update(entry.finding.team or UNKNOWN for entry in changes.resolved)

    for name, ids in (("k8sha_open_problems", open_ids), ("k8sha_new_problems", new_ids)):
        counts = Counter(labels[id_] for id_ in ids)
        for team, severity in product(sorted(teams), SEVERITIES):
            yield name, {"team": team, "severity": severity or "unrated"}, counts[team, severity]

    by_team = Counter(labels[id_][0] for id_ in suggestion_ids)
    for team in sorted(teams):
        yield "k8sha_open_suggestions", {"team": team}, by_team[team]


def _escaped(text: str) -> str:
    """Escapes the value of a label for the text format."""
    return text.replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")


def push(url: str, text: str) -> None:
    """Replaces a group of a Pushgateway: that of the URL, or ``job="k8sha"``. Raises `EnvironmentFailure`, without the
    URL's password."""
    parts = urlsplit(url)
    headers = dict(CONTENT_TYPE)
    if parts.username:
        login = unquote(f"{parts.username}:{parts.password or ''}")
        headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"

    target = url if "/metrics/job" in parts.path else f"{url.rstrip('/')}/metrics/job/k8sha"
    try:
        reply = http_request.ask(
            "PUT", target, text.encode(), timeout=30, headers=headers, use_proxy=True
        )
    except OSError as error:
        raise EnvironmentFailure(
            f"the Pushgateway {parts.hostname} did not answer: {error}"
        ) from error

    if reply.status not in {200, 202}:
        raise EnvironmentFailure(
            f"the Pushgateway {parts.hostname} answered {reply.status}: {reply.text[:200]}"
        )


@contextmanager
def serving(listen: str, text: str) -> Iterator[int]:
    """Serves ``/metrics`` at ``HOST:PORT`` during the block, and yields the port. Raises `EnvironmentFailure`."""

    def answer(request: Request) -> Response:
        if request.path == "/metrics":
            return Response(200, text, CONTENT_TYPE)
        return Response(404)

    try:
        server = Server(listen, answer, threads=2)
    except OSError as error:
        raise EnvironmentFailure(
            f"/metrics cannot be served ({error.strerror})", value=listen
        ) from error

    with server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
