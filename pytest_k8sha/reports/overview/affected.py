"""The objects that stand under an entry, because its cause affects them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.reports.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.reports.problems import TodoItem

NAMED = 4


def affected_names(item: TodoItem) -> str:
    """Names the worst affected objects, and counts the others. Empty if the title names the objects."""
    names = {}
    for problem in item.problems:
        for affected in problem.affected:
            ref = affected.ref
            name = f"{ref.namespace}/{ref.name}" if ref and ref.namespace else affected.object
            names[problem.cluster, affected.object] = name
    return listed(list(names.values()), NAMED) if names else ""
