"""What `ci/compare` does."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Sequence

import click

from ci.comparison.differences import NoResult, differences, facts_of
from ci.comparison.inputs import GROUPS, QUICK
from ci.comparison.model import Input, Output, Skipped
from ci.comparison.runs import outputs_of
from ci.comparison.versions import Version

SETS = {"quick": QUICK, "all": tuple(GROUPS)}
SLOWER = 1.1
"""The ratio of CPU times above which an input is pointed out. Times vary with the load, so this fails nothing."""


@click.command(add_help_option=False)
@click.argument("old_name", metavar="OLD")
@click.argument("new_name", metavar="NEW")
@click.argument("words", nargs=-1, type=click.Choice([*SETS, *GROUPS]))
@click.option("--again", is_flag=True)
def main(old_name: str, new_name: str, words: tuple[str, ...], *, again: bool) -> None:
    old = Version.of(old_name)
    new = Version.of(new_name)
    click.echo(f"old: {old_name}, wheel {old.digest}\nnew: {new_name}, wheel {new.digest}")

    groups = [group for word in words or ["quick"] for group in SETS.get(word, [word])]
    outcomes: Counter[str] = Counter()
    for group in dict.fromkeys(groups):
        click.echo(f"\n== {group}")
        for given in GROUPS[group](old.sources()):
            if isinstance(given, Skipped):
                click.echo(f"skipped    {given.name}: {given.reason}")
                outcomes["skipped"] += 1
            else:
                outcomes[_compare(given, old, new, again=again)] += 1

    click.echo("\n" + ", ".join(f"{count} {outcome}" for outcome, count in outcomes.items()))
    is_equal = outcomes["equal"] and not outcomes["different"] and not outcomes["without a result"]
    sys.exit(0 if is_equal else 1)


def _compare(given: Input, old: Version, new: Version, *, again: bool) -> str:
    """Prints the comparison of one input, and returns its outcome."""
    side = "old"
    try:
        old_outputs = outputs_of(old, given)
        side = "new"
        new_outputs = outputs_of(new, given, again=again)
        found = differences(given, old_outputs, new_outputs)
    except NoResult as error:
        click.echo(f"NO RESULT  {given.name}, with the {side} version: {error}")
        return "without a result"

    facts = sum(len(facts_of(*pair)) for pair in zip(given.steps, old_outputs, strict=True))
    label = "DIFFERENT" if found else "equal"
    click.echo(f"{label:10} {given.name}: {facts} facts; {_times(given, old_outputs, new_outputs)}")
    for difference in found:
        click.echo(difference)
    return "different" if found else "equal"


def _times(given: Input, old: Sequence[Output], new: Sequence[Output]) -> str:
    old_cpu, old_wall = _seconds(given, old)
    new_cpu, new_wall = _seconds(given, new)

    cpu = f"CPU {old_cpu:.1f} -> {new_cpu:.1f} s ({new_cpu / old_cpu:.2f})"
    wall = f"wall {old_wall:.1f} -> {new_wall:.1f} s ({new_wall / old_wall:.2f})"
    warning = "  SLOWER" if new_cpu > old_cpu * SLOWER else ""
    return f"{cpu}, {wall}{warning}"


def _seconds(given: Input, outputs: Sequence[Output]) -> tuple[float, float]:
    timed = [output for step, output in zip(given.steps, outputs, strict=True) if step.read]
    return sum(each.cpu_seconds for each in timed), sum(each.wall_seconds for each in timed)
