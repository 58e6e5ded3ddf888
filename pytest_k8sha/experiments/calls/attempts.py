"""Counts how often the callers of a chain try a call that fails."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.operations import operation_of

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.fault import Call, Dependency
    from pytest_k8sha.experiments.calls.runs import Run
    from pytest_k8sha.experiments.calls.search import Search


def attempts_in(
    run: Run, search: Search, behind: Callable[[str], set[str]]
) -> list[tuple[Dependency, int]]:
    """Returns the attempts of each dependency, from that of the last fault up the chain.

    ``behind`` returns the workloads that answer the calls to a target.
    """
    if not _is_countable(run, search):
        return []

    growth = _growth(run, search)
    faulty = run.faults[-1].dependency
    if faulty not in growth:
        return []

    chain = [faulty]
    while True:
        remaining = [dependency for dependency in growth if dependency not in chain]
        outer = [
            dependency for dependency in remaining if chain[-1].caller in behind(dependency.target)
        ]
        if not outer:
            break
        chain.append(max(outer, key=growth.__getitem__))

    # The growth of an inner call includes the retries of the outer ones, so it is divided by theirs.
    totals = [max(1.0, growth[dependency]) for dependency in chain]
    outer_totals = [*totals[1:], 1.0]

    attempts = []
    for dependency, total, outer_total in zip(chain, totals, outer_totals, strict=True):
        attempts.append((dependency, max(1, int(total / outer_total))))
    return attempts


def _is_countable(run: Run, search: Search) -> bool:
    fault = run.faults[-1]
    if fault.nth or fault.dependency in search.background:
        return False
    if fault.action != "refuse":
        return fault.action == "status"

    # gRPC opens refused connections on its own schedule.
    if "http2" in search.parent(run).protocols(fault.dependency):
        return False

    # A refused connection does not show whether it was for a retry, or for a call that undoes work.
    for other in search.results.values():
        calls = [call for call in other.calls if call.fault and call.dependency == fault.dependency]
        if any(_is_new_operation(call, search) for call in calls):
            return False
    return True


def _growth(run: Run, search: Search) -> dict[Dependency, float]:
    """Returns the factor by which the last fault has multiplied the calls of each dependency."""
    before = search.parent(run)

    counts = run.counts.copy()
    for call in run.calls:
        # Many clients connect again by themselves when a pooled connection is reset.
        if call.outcome == "reset" or _is_new_operation(call, search):
            counts[call.dependency] -= 1

    growth = {}
    for dependency, count in counts.items():
        if dependency in before.counts:
            growth[dependency] = count / before.counts[dependency]

    # The faulty dependency may have other operations, which the failed request does not reach.
    fault = run.faults[-1]
    operation = operation_of(run.hits(fault)[0], search.operations)
    if fault.action == "status" and operation and operation.calls_in(before):
        growth[fault.dependency] = len(operation.calls_in(run)) / len(operation.calls_in(before))
    return growth


def _is_new_operation(call: Call, search: Search) -> bool:
    """Whether a usual dependency gets this call only under a fault, as it gets a refund."""
    if not call.operation or call.dependency not in search.baseline.counts:
        return False
    return operation_of(call, search.operations) is None
