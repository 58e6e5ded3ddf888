"""Replaces the messages of a record with random words, to show that nothing else depends on them."""

from __future__ import annotations

import copy
import random
from typing import TYPE_CHECKING, Any

from pytest_k8sha.reports.merge import merge
from pytest_k8sha.reports.problems import problems, todo_list

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.safety.hash_chain import RecordFile

WORDS = ("amber", "brook", "cedar", "delta", "ember", "fjord", "grove", "heath", "islet", "juniper")


def results(record: RecordFile) -> Iterator[dict[str, Any]]:
    return (line["data"] for line in record.lines if line["kind"] == "result")


def reworded(record: RecordFile) -> RecordFile:
    """A subject is replaced only where the finding has a name, because it is the identity otherwise."""
    record, chance = copy.deepcopy(record), random.Random(0)  # noqa: S311

    def reword(data: dict[str, Any], *keys: str) -> None:
        data.update({key: " ".join(chance.choices(WORDS, k=6)) for key in keys})

    for result in results(record):
        reword(result, "reason", "title", "why", "remedy")
        for finding in result["findings"]:
            reword(finding, "seen", "rule", "remedy", "cause")
            if finding.get("name"):
                reword(finding, "subject")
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


def assert_independent_of_wording(record: RecordFile) -> None:
    """Asserts that the problems, their order, their teams and all ids stay the same with other messages."""
    expected = outline(record)
    assert expected
    assert outline(reworded(record)) == expected
