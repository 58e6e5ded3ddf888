"""Of all mutants the few that prove every check: each fails on one of them at least."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.checks.mutants import Mutant

APART = 10.0
"""What a cluster of its own costs, in mutants that share one."""


def proofs(mutants: Mapping[str, Mutant]) -> set[str]:
    """The names of mutants that together fail every check that any of them fails: again and again the one that adds
    most for what it costs. Those that share a broken cluster pay for it once."""
    chosen: dict[str, Mutant] = {}
    paid: set[str] = set()
    left = {check for mutant in mutants.values() for check in mutant.checks}

    def worth(name: str) -> tuple[float, str]:
        mutant = mutants[name]
        free = not (mutant.cluster or mutant.faults or mutant.together) or _cluster(mutant) in paid
        return len(left & {*mutant.checks}) / (1.0 if free else APART), name

    while left:
        best = max(mutants, key=worth)
        chosen[best] = mutants[best]
        paid.add(_cluster(mutants[best]))
        left -= {*mutants[best].checks}
    for name in reversed([*chosen]):
        others = {
            check for other, mutant in chosen.items() if other != name for check in mutant.checks
        }
        if {*chosen[name].checks} <= others:
            del chosen[name]
    return {*chosen}


def marked(mutants: Mapping[str, Mutant]) -> list[Any]:
    """The names as parameters of a test; ``-m proof`` selects the few."""
    few = proofs(mutants)
    return [
        pytest.param(name, marks=[pytest.mark.proof] if name in few else [])
        for name in sorted(mutants)
    ]


def _cluster(mutant: Mutant) -> str:
    return f"{mutant.suite}/{mutant.together or mutant.name}"
