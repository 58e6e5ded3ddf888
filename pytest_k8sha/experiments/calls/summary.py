"""The result of a search as a table and as text."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.edges import BLOCKING_LABEL
from pytest_k8sha.core.tables import aligned_table
from pytest_k8sha.experiments.calls.operation_plan import call_numbers
from pytest_k8sha.experiments.calls.operations import operation_of, short_name
from pytest_k8sha.experiments.calls.problems import REMEDIES, Problem
from pytest_k8sha.experiments.calls.runs import HTTP, Faults, Run, dependencies, describe

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.fault import Dependency
    from pytest_k8sha.experiments.calls.findings import Findings
    from pytest_k8sha.experiments.calls.operations import Operation

Replay = Callable[[Faults], str]
"""Returns the command that replays the faults."""
_NOT_REPEATED = "the call was not made again"


def rows(findings: Findings) -> list[dict[str, str]]:
    """Returns a row for each dependency: how it is needed, which faults fail the test, its timeout and its attempts."""
    return [_row(findings, dependency) for dependency in findings.dependencies]


def _row(findings: Findings, dependency: Dependency) -> dict[str, str]:
    runs = findings.runs_of(dependency)

    attempts = []
    for run in runs:
        chain = findings.attempts(run)
        if chain:
            _, count = chain[0]  # that of the faulty call itself
            attempts.append(count)

    need: str = findings.need(dependency) or "unknown"
    if need == "required" and max(attempts, default=1) > 1:
        need = "required (retried, no fallback)"
    elif need == "blocking":
        need = BLOCKING_LABEL
    elif need == "fallback":
        need = _describe_fallback(findings, dependency)

    return {
        "call": str(dependency),
        "dependency": need,
        "test fails on": _actions([run for run in runs if run.failed]),
        "timeout": _timeout_cell(findings, runs),
        "attempts": str(max(attempts, default="-")),
    }


def operation_rows(findings: Findings) -> list[dict[str, str]]:
    """Returns a row for each operation that adds to the row of its dependency: it is one of several, it is called more
    than once, or it matters to an invariant."""
    search = findings.search
    operations = [operation for operation in search.operations if operation.count]
    per_dependency = Counter(operation.dependency for operation in operations)

    table = []
    for operation in operations:
        runs = [run for run in search.results.values() if operation.is_first_target_of(run)]
        failing = [run for run in runs if run.failed]
        violating = [run for run in runs if run.invariants.violations]

        is_only_call = per_dependency[operation.dependency] == operation.count == 1
        is_checked_write = search.has_invariants and operation.name and not operation.is_read
        if is_only_call and not is_checked_write and not violating:
            continue

        row = {
            "operation": str(operation),
            "calls": str(operation.count),
            "test fails on": _actions(failing) if runs else "not tried",
        }
        if search.has_invariants:
            row["invariant violated on"] = _actions(violating) if runs else "not tried"
        table.append(row)
    return table


def _actions(runs: Sequence[Run]) -> str:
    actions = dict.fromkeys(run.faults[-1].action for run in runs)
    return ", ".join(actions) or "-"


def _describe_fallback(findings: Findings, dependency: Dependency) -> str:
    """Names the calls that replace this one, or else those that it replaces."""
    chains = [dependencies(run.faults) for run in findings.smallest_sets()]

    after = [keys[keys.index(dependency) + 1].target for keys in chains if dependency in keys[:-1]]
    if after:
        return f"falls back to {', '.join(dict.fromkeys(after))}"

    before = [keys[-2].target for keys in chains if dependency == keys[-1]]
    return f"fallback for {', '.join(before)}"


def _timeout_cell(findings: Findings, runs: Sequence[Run]) -> str:
    hangs = [run for run in runs if run.faults[-1].action == "hang"]
    if not hangs:
        return "-"

    # One operation without a timeout matters more than the timeouts of the others.
    for run in hangs:
        if run.is_selective and run.timeout is None:
            return _waited(findings, run)

    timeouts = [run.timeout for run in hangs if run.timeout is not None]
    if timeouts:
        return f"{max(timeouts):.1f} s"
    return _waited(findings, hangs[0])


def _waited(findings: Findings, hang: Run) -> str:
    """Returns the cell for a timeout that was not measured, with the reason if it is known."""
    if any(call.outcome == "limit" for call in hang.calls):
        return f"not seen in {findings.max_timeout:g} s"
    if not hang.timed_out:
        return "unknown"
    return "unknown: the test gave up first"


def overview(findings: Findings, replay: Replay) -> list[str]:
    """Returns the tables, the sets of faults that they do not show, and what was not tried."""
    lines = _aligned(rows(findings))

    operations = operation_rows(findings)
    if operations:
        lines += ["", *_aligned(operations)]

    sets = findings.smallest_sets()
    further_sets = [run for run in sets if len(run.faults) > 1 or run.is_selective]
    if further_sets:
        lines += ["", "The test also fails with:"]
        lines += [f"  {describe(run.faults)}" for run in further_sets]

    for reason, names in untried(findings).items():
        lines += ["", f"Not tried, because {reason}:"]
        lines += [f"  {name}" for name in names]

    doubts = findings.violations.doubts()
    if doubts:
        lines += ["", "Inconclusive invariants:"]
        lines += [f"  {doubt}" for doubt in doubts]

    if sets and not findings.problems():
        lines += ["", "To replay a fault:", f"  {replay(sets[-1].faults)}"]
    return lines


def problem_lines(problems: Sequence[Problem], replay: Replay) -> list[str]:
    """Returns the problems by kind, with the remedy of each kind once."""
    lines = []
    for kind, remedy in REMEDIES.items():
        group = [problem for problem in problems if problem.kind == kind]
        if not group:
            continue

        lines.append("")
        for problem in group:
            lines.append(f"- {problem.text}")
            lines += [f"    {detail}" for detail in problem.details]

            # Otherwise the commands of a kind differ only in the names of the caller and the target.
            is_special = problem.details or problem.run.is_selective or len(problem.run.faults) > 1
            if is_special or problem is group[-1]:
                lines.append(f"    replay: {replay(problem.run.faults)}")
        lines.append(f"  remedy: {remedy}")
    return lines


def _aligned(table: list[dict[str, str]]) -> list[str]:
    """Returns the lines of a table, with its header."""
    if not table:
        return []

    header = list(table[0])
    cells = [list(row.values()) for row in table]
    return aligned_table([header, *cells])


def untried(findings: Findings) -> dict[str, list[str]]:
    """Returns the faults that were not tried, by reason."""
    reasons: dict[str, list[str]] = defaultdict(list)
    search = findings.search

    for faults, run in search.results.items():
        is_needed = run.is_selective or not findings.need(faults[-1].dependency)
        if not run.had_effect and is_needed:
            reasons[_NOT_REPEATED].append(describe(faults))

    for faults, reason in search.untried.items():
        reasons[reason].append(describe(faults))

    for operation in search.operations:
        for reason, name in _untried_calls(findings, operation):
            reasons[reason].append(name)

    if search.has_invariants:
        for name in _operations_under_faults(findings):
            reasons["these operations are called only after another fault"].append(name)

    for run in findings.violations.unchecked():
        reason = "the test ended before it stated its invariants"
        reasons[reason].append(f"the invariants after {describe(run.faults)}")
    return dict(reasons)


def _operations_under_faults(findings: Findings) -> list[str]:
    search = findings.search

    names = set()
    for run in search.results.values():
        for call in run.calls:
            is_new = call.operation and not operation_of(call, search.operations)
            if is_new and call.dependency not in search.background:
                names.add(f"{call.dependency} {short_name(call.operation)}")
    return sorted(names)


def _untried_calls(findings: Findings, operation: Operation) -> Iterator[tuple[str, str]]:
    """Yields the calls of an operation that get no fault of their own, each with the reason first."""
    if operation.protocol not in HTTP:
        reason = "with plain TCP and TLS the proxy can only count connections"
        yield reason, f"single requests of {operation}"
    elif not operation.count and operation.dependency not in findings.search.background:
        yield _NOT_REPEATED, str(operation)

    skipped = set(range(1, operation.count)) - set(call_numbers(operation))
    if skipped:
        reason = "only the first two and the last of many equal calls are broken"
        yield reason, f"{operation}, calls {min(skipped)} to {max(skipped)}"
