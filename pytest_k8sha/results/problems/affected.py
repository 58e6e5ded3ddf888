"""The objects that stand under an entry, because its cause affects them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Purpose
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.results.problems import Problem, TodoItem

NAMED = 5


def affected_names(item: TodoItem) -> str:
    """Names the worst affected objects, and counts the others. Empty if the title names the objects."""
    names = {}
    for problem in item.problems:
        if _affects_unnamed_dns(problem):
            names[problem.cluster, ""] = "the cluster DNS"

        for affected in problem.affected:
            ref = affected.ref
            name = f"{ref.namespace}/{ref.name}" if ref.namespace else affected.object
            if affected.purpose is Purpose.ENTRY_POINT:
                name += " (entry point)"
            names[problem.cluster, affected.object] = name
    return listed(list(names.values()), NAMED) if names else ""


def _affects_unnamed_dns(problem: Problem) -> bool:
    """Whether only the check of the cluster DNS, whose object is the cluster, says that a root cause affects it."""
    if not problem.is_root_cause or any(part.purpose is Purpose.DNS for part in problem.affected):
        return False
    return any(part.purpose is Purpose.DNS and not part.accepted for part in problem.parts)
