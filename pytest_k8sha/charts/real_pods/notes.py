"""What the result lists about the requests, the data and the operator of a release."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.charts.real_pods.observations import Observation


def notes(history: History) -> list[str]:
    lines: list[str] = []
    for observation in history.observations:
        lines += _of_operator(history, observation)
    lines += [*_of_requests(history), *_of_data(history)]
    for observation in history.observations:
        lines += _of_skipped(history, observation)

    # Both steps often give the same line.
    return list(dict.fromkeys(lines))


def _of_operator(history: History, observation: Observation) -> Iterator[str]:
    managed = observation.managed
    if managed is None:
        return

    after = f"After the {observation.step}"
    if managed.restarted:
        yield f"{after}, the operator restarts what it manages: {history.names(managed.restarted)}."
    elif managed.unchanged:
        yield f"{after}, no restart was seen of what the operator manages: {history.names(managed.unchanged)}."
    else:
        yield "No operator managed a workload. To test that, pass a custom resource with --apply."

    if managed.not_ready:
        yield f"{after}, what the operator manages is not ready: {history.names(managed.not_ready)}."


def _of_requests(history: History) -> Iterator[str]:
    counts = []
    for observation in history.observations:
        counts += [
            (each.service, (observation.step, each)) for each in observation.requests if each.sent
        ]

    for service, steps in grouped(counts).items():
        parts = []
        reasons = []
        for step, requests in steps:
            parts.append(f"{requests.failed} of {requests.sent} {requests.unit} in the {step}")
            reasons += [reason.text for reason in requests.reasons if not reason.code]

        line = f"{history.names([service])} failed {' and '.join(parts)}."
        if reasons:
            line += f" Only listed: {'; '.join(dict.fromkeys(reasons))}."
        yield line


def _of_data(history: History) -> Iterator[str]:
    survivals = []
    for observation in history.observations:
        survivals += [
            (data.store, observation.step) for data in observation.data if data.has_survived
        ]
        lost = [data.store for data in observation.data if data.loss]
        if lost:
            yield f"The {observation.step} loses the test data in {history.names(lost)}."

    by_store = grouped(dict.fromkeys(survivals))
    by_steps = grouped((" and the ".join(steps), store) for store, steps in by_store.items())
    for steps, stores in by_steps.items():
        yield f"Test data survives the {steps} in {history.names(stores)}."


def _of_skipped(history: History, observation: Observation) -> Iterator[str]:
    services = grouped(
        (each.why_skipped, each.service) for each in observation.requests if each.why_skipped
    )
    for reason, keys in services.items():
        yield f"No requests were counted for {history.names(keys)}: {history.mask(reason)}."

    stores = grouped(
        (data.why_skipped, data.store) for data in observation.data if data.why_skipped
    )
    for reason, keys in stores.items():
        yield f"The data of {history.names(keys)} was not tested: {history.mask(reason)}."
