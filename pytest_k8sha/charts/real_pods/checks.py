"""The checks of ``k8sha chart`` that need running pods."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts.steps import StepName
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.charts.real_pods.observations import Observation
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge


@check(
    "AVL-REL-008",
    "The Services of the release answer during an upgrade and a rollback",
    severity="high",
    impact="exercise",
    why="Users get errors with each deployment, although Helm and the rollout report success.",
    remedy="Give the pods a readiness probe and a preStop hook, and let the Service select only them.",
    controls=REDUNDANCY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "release-drops-requests",
            "maintenance",
            "Requests to {object} fail during an upgrade or a rollback",
        )
    ],
)
def judge_requests(judge: Judge, release_histories: list[History]) -> None:
    """Sends 20 requests a second to one port of each Service, until the old pods are gone.

    It uses the path of an HTTP probe on that port, and otherwise opens TCP connections. It only
    lists the gap of a single replica that is not replaced by a surge, and the failures that the old
    version causes. It skips a headless Service, and one that does not answer before the step.

    A finding names a missing readiness probe or `preStop` hook, and a selector that matches a Job's pods. On a probe's
    path, 503 and each status below 500 count as an answer. A very short gap can fall between two requests. Where the
    nodes run in a virtual machine, as with Docker Desktop, TCP connections are not counted.
    """
    for history in release_histories:
        judge.add(_findings(history, _of_requests, "it has no Service"))

    rows = [row for history in release_histories for row in _request_rows(history)]
    if rows:
        judge.table("release requests", rows)


@check(
    "AVL-REL-009",
    "The data of the release survives an upgrade and a rollback",
    severity="critical",
    impact="exercise",
    why="A program that starts with an empty folder is ready, so nothing else shows that its data is gone.",
    remedy="Keep the data in the same place of the same claim in both versions.",
    controls=REDUNDANCY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "release-loses-data",
            "maintenance",
            "An upgrade or a rollback loses the data of {object}",
        ),
        Cause("release-deletes-data", code="claim-deleted"),
        Cause("release-abandons-claim", code="claim-abandoned"),
    ],
)
def judge_data(judge: Judge, release_histories: list[History]) -> None:
    """Writes a file to each claim and a record to each known database, and reads them after each step.

    It writes only in the release's namespace. It skips a claim that no container with a shell can
    write to, a volume that existed before, and a database without a claim. It does not read the
    application's own files and tables.
    """
    for history in release_histories:
        judge.add(_findings(history, _of_data, "it has no claim and no known database"))


def _findings(
    history: History, of_step: Callable[[History, Observation], Iterator[Finding]], why_none: str
) -> list[Finding]:
    findings: dict[object, Finding] = {}
    for observation in history.observations:
        for finding in of_step(history, observation):
            findings.setdefault((finding.subject, finding.code or finding.seen), finding)
    distinct = list(findings.values())

    if history.error:
        return [
            *distinct,
            history.inconclusive(None, f"the test ended early: {history.error}", "error"),
        ]
    if not history.observations:
        return [history.skipped(None, history.why_not_upgraded or "its pods were not ready")]
    if not distinct:
        return [history.skipped(None, why_none)]

    if history.observations[-1].step is not StepName.ROLLBACK:
        distinct.append(history.skipped(None, "no rollback ended with ready pods"))
    return distinct


def _of_requests(history: History, observation: Observation) -> Iterator[Finding]:
    during = f"during the {observation.step}"
    for requests in observation.requests:
        service = requests.service
        total = f"of {requests.sent} {requests.unit} failed {during}"
        faults = {reason: count for reason, count in requests.reasons.items() if reason.code}

        if requests.why_skipped:
            yield history.skipped(
                service, f"not measured {during}: {history.mask(requests.why_skipped)}"
            )
        elif faults:
            for reason, count in faults.items():
                yield history.failed(
                    service, f"{count} {total}: {reason.text}", reason.code, reason.remedy
                )
        elif requests.why_incomplete:
            text = f"{requests.failed} {total}, but {history.mask(requests.why_incomplete)}"
            yield history.inconclusive(service, text, "not-measured")
        else:
            reasons = [reason.text for reason in requests.reasons]
            yield history.passed(service, "; ".join([f"{requests.failed} {total}", *reasons]))


def _request_rows(history: History) -> Iterator[dict[str, object]]:
    for observation in history.observations:
        for requests in observation.requests:
            if requests.sent:
                yield {
                    "release": str(history.case),
                    "service": history.stable(requests.service.name),
                    "step": str(observation.step),
                    "sent": requests.sent,
                    "failed": requests.failed,
                }


def _of_data(history: History, observation: Observation) -> Iterator[Finding]:
    step = observation.step
    for data in observation.data:
        if data.loss:
            text = f"the {step} loses its data: {data.loss.text}"
            yield history.failed(data.store, text, data.loss.code, data.loss.remedy)
        elif data.why_unreadable:
            text = f"its data cannot be read after the {step}: {history.mask(data.why_unreadable)}"
            yield history.inconclusive(data.store, text, "unreadable")
        elif data.why_skipped:
            yield history.skipped(
                data.store, f"not tested in the {step}: {history.mask(data.why_skipped)}"
            )
        else:
            yield history.passed(data.store, f"the test data survives the {step}")


CHECKS = [judge_requests, judge_data]
