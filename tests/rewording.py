"""Replaces the messages of a record with random words, to show that nothing else depends on them."""

from __future__ import annotations

import copy
import random
from typing import TYPE_CHECKING, Any

from pytest_k8sha.cli.options import FAIL_ON
from pytest_k8sha.results import threshold
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.ownership import teams
from pytest_k8sha.results.problems import problems, todo_list

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.safety.hash_chain import RecordFile

WORDS = ("amber", "brook", "cedar", "delta", "ember", "fjord", "grove", "heath", "islet", "juniper")


def results(record: RecordFile) -> Iterator[dict[str, Any]]:
    return (line["data"] for line in record.lines if line["kind"] == "result")


def random_words(chance: random.Random) -> str:
    return " ".join(chance.choices(WORDS, k=6))


def reworded(record: RecordFile) -> RecordFile:
    """A subject is replaced only where the finding has a name, because it is the identity otherwise."""
    record, chance = copy.deepcopy(record), random.Random(0)  # noqa: S311

    def reword(data: dict[str, Any], *keys: str) -> None:
        data.update({key: random_words(chance) for key in keys})

    for result in results(record):
        reword(result, "reason", "title", "why", "remedy")
        for finding in result["findings"]:
            reword(finding, "seen", "rule", "remedy", "cause")
            if finding.get("name"):
                reword(finding, "subject")
        for row in result.get("tables", {}).get("whatif scenarios", ()):
            if row.get("subject"):
                reword(row, "summary")
    return record


def outline(record: RecordFile) -> list[Any]:
    """Returns the problems of the to-do list, without their messages."""
    return [
        (
            p.id,
            p.object,
            p.cause,
            p.namespace,
            p.team,
            [(f.id, f.namespace, f.team) for f in p.findings],
        )
        for item in todo_list(problems(merge([record])))
        for p in item.problems
    ]


def decisions(record: RecordFile, team: str = "") -> tuple[Any, ...]:
    """Returns what fails the run at each level of ``--fail-on``, and each verdict; optionally for one team."""
    model = teams.select(merge([record]), [team] if team else [])
    reasons = {level: threshold.reasons(model, level) for level in FAIL_ON}
    return reasons, [(result.name, result.cluster, result.verdict) for result in model.results]


def assert_independent_of_wording(record: RecordFile) -> None:
    """Asserts that other messages change no problem, order, team or id, and no exit code or verdict."""
    expected = outline(record)
    assert expected
    other = reworded(record)
    assert outline(other) == expected
    assert decisions(other) == decisions(record)
