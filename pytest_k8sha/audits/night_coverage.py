"""How many checks of the nightly runs neither passed nor failed, and why."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.results import threshold

if TYPE_CHECKING:
    from collections import Counter

    from pytest_k8sha.results.model import Result


class Category(StrEnum):
    """What became of a check. Each value can follow a number in a sentence."""

    EVALUATED = "passed or failed"
    INCONCLUSIVE = "inconclusive"
    BLOCKED = "lacked a permission or another prerequisite"
    NOT_APPLICABLE = "did not apply or had nothing to check"
    UNKNOWN = "for a reason that the record does not classify"


_NOT_EVALUATED = (Category.BLOCKED, Category.NOT_APPLICABLE, Category.UNKNOWN)


def category(result: Result) -> Category:
    """Classifies a result by its verdict and its reason code."""
    if result.verdict is Verdict.INCONCLUSIVE:
        return Category.INCONCLUSIVE
    if result.verdict is not Verdict.NOT_EVALUATED:
        return Category.EVALUATED

    if threshold.is_open(result):  # a permission was missing
        return Category.BLOCKED
    if result.reason_code is None:
        return Category.UNKNOWN
    if result.reason_code in {ReasonCode.OTHER, ReasonCode.FINDINGS}:
        return Category.NOT_APPLICABLE
    return Category.BLOCKED


def describe(runs: Sequence[Counter[Category]]) -> str:
    """Returns a sentence about the counts of the runs. A count that differs between runs becomes a range."""
    if not runs:
        return ""

    def count(*categories: Category) -> str:
        counts = [sum(run[name] for name in categories) for run in runs]
        if min(counts) == max(counts):
            return str(counts[0])
        return f"{min(counts)} to {max(counts)}"

    text = (
        f"Checks per night and cluster: {count(*Category)}, with {count(Category.INCONCLUSIVE)} inconclusive "
        f"and {count(*_NOT_EVALUATED)} not evaluated"
    )
    occurring = [name for name in _NOT_EVALUATED if any(run[name] for run in runs)]
    reasons = ", ".join(f"{count(name)} {name}" for name in occurring)
    return f"{text} ({reasons})." if reasons else f"{text}."
