"""Searches for the labels, service account and request with which a tenant's pod satisfies a condition.

The search backtracks: it gives one variable a value, simplifies the condition, and goes on with the rest.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, count, product
from string import ascii_lowercase, digits
from typing import TYPE_CHECKING

from pytest_k8sha.models.network.conditions import (
    Atom,
    Comparison,
    Condition,
    Junction,
    Operator,
    Variable,
    assign,
    atoms,
)

if TYPE_CHECKING:
    Witness = Mapping[Variable, str | None]

MAX_STEPS = 5000
TOO_MANY = "the policies distinguish too many combinations of labels"


class SearchLimitError(Exception):
    """The search ended without an answer."""


def find(condition: Condition) -> Witness | None:
    """Returns values that satisfy a condition of comparisons, or None if there are none. Prefers absent values."""
    steps = count()
    impossible: set[Condition] = {False}

    def search(rest: Condition) -> Witness | None:
        if rest is True:
            return {}
        if rest in impossible:
            return None

        variable = _next_variable(rest)
        comparisons = [
            atom
            for atom in atoms(rest)
            if isinstance(atom, Comparison) and atom.variable == variable
        ]
        for value in _candidates(variable, comparisons):
            if next(steps) > MAX_STEPS:
                raise SearchLimitError
            values = search(substitute(rest, {variable: value}))
            if values is not None:
                return {variable: value, **values}

        impossible.add(rest)
        return None

    try:
        return search(condition)
    except RecursionError as error:
        raise SearchLimitError from error


def substitute(condition: Condition, values: Witness, *, others_absent: bool = False) -> Condition:
    """Fills values into a condition. With ``others_absent``, all other variables count as absent."""

    def resolve(atom: Atom) -> bool | None:
        if isinstance(atom, Comparison) and (others_absent or atom.variable in values):
            return atom.holds(values.get(atom.variable))
        return None

    return assign(condition, resolve)


def _next_variable(condition: Condition) -> Variable:
    """Returns the variable to try next: one of the shortest part, which is the first to show a contradiction."""
    while isinstance(condition, Junction):
        condition = min(
            condition.parts, key=lambda part: len(part.parts) if isinstance(part, Junction) else 0
        )
    if not isinstance(condition, Comparison):
        raise TypeError(f"{condition} must be assigned before the search")
    return condition.variable


def _candidates(variable: Variable, comparisons: Sequence[Comparison]) -> Iterator[str | None]:
    """Yields a value for each combination of results that the comparisons can have."""
    # Every pod has a service account; everything else can be absent.
    yield "default" if variable.attribute == "account" else None

    exact = _values(comparisons, "in")
    yield from exact

    # The remaining values match none of the exact ones, and each choice of the patterns.
    prefixes = _values(comparisons, "starts with")
    parts = _values(comparisons, "contains")
    suffixes = _values(comparisons, "ends with")
    filler = _filler(prefixes + parts + suffixes, exact)
    for size in range(len(parts) + 1):
        for middle in combinations(parts, size):
            for prefix, suffix in product(["", *prefixes], ["", *suffixes]):
                yield filler.join((prefix, *middle, suffix))


def _values(comparisons: Sequence[Comparison], operator: Operator) -> list[str]:
    values: list[str] = []
    for comparison in comparisons:
        if comparison.operator == operator:
            values += comparison.values
    return list(dict.fromkeys(values))


def _filler(patterns: Sequence[str], exact: Sequence[str]) -> str:
    """Returns a text that can stand between patterns without completing a match by accident."""
    used = "".join(patterns)
    unused = [character for character in f"x{ascii_lowercase}{digits}" if character not in used]
    character = unused[0] if unused else "~"

    filler = character
    while any(filler in value for value in exact):
        filler += character
    return filler
