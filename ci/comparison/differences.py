"""Says how the outputs of two versions for one input differ."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ci.comparison.model import Fact, Input, Output, Step

SHOWN = 1500
"""The number of characters to show from the end of a failed command's output."""


class NoResult(Exception):
    """A command crashed or said nothing. That proves nothing, even if both versions do the same."""


def facts_of(step: Step, output: Output) -> list[Fact]:
    """Returns all that is compared of one step. Raises `NoResult`."""
    try:
        return _read(step, output)
    except (ValueError, LookupError) as error:
        end = (output.stderr or output.stdout)[-SHOWN:]
        raise NoResult(f"`{step.command}`: {error}\n{end}") from error


def _read(step: Step, output: Output) -> list[Fact]:
    if output.code not in step.codes:
        raise ValueError(f"the exit code is {output.code}")
    if not step.read:
        return []

    facts = step.read(output.stdout)
    if not facts:
        raise ValueError("its output has nothing to compare")

    requests = step.log.read(output.requests) if step.log else []
    if step.log and not requests:
        raise ValueError("the server has logged no request")
    return [("exit code", str(output.code)), *facts, *requests]


def differences(given: Input, old: Sequence[Output], new: Sequence[Output]) -> list[str]:
    """Returns a text for each thing about which the versions disagree. Raises `NoResult`."""
    found = []
    for step, old_output, new_output in zip(given.steps, old, new, strict=True):
        changes = _changes(facts_of(step, old_output), facts_of(step, new_output))
        found += [f"`{step.command}`\n{change}" for change in changes]
    return found


def _changes(old: list[Fact], new: list[Fact]) -> Iterator[str]:
    only_old = _by_subject(Counter(old) - Counter(new))
    only_new = _by_subject(Counter(new) - Counter(old))

    for subject in sorted(only_old.keys() | only_new.keys()):
        lines = [f"  {subject}"]
        lines += [f"    old: {said}" for said in only_old.get(subject, ["(missing)"])]
        lines += [f"    new: {said}" for said in only_new.get(subject, ["(missing)"])]
        yield "\n".join(lines)


def _by_subject(facts: Counter[Fact]) -> dict[str, list[str]]:
    grouped = defaultdict(list)
    for subject, said in sorted(facts.elements()):
        grouped[subject].append(said)
    return grouped
