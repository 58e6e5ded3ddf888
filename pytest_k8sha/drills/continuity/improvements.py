"""Improvements: action items from drills, incidents and reviews, and their progress."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import BeforeValidator, Field

from pytest_k8sha.core.plan_file import PlanModel, plain_text
from pytest_k8sha.models.impact_analysis.entries import Date, Entry, Level, Time, cycle

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.models.impact_analysis.documents import Document

KEYS = ("improvements",)
"""A mapping with this key tracks improvements."""

PASSED = ("passed", "pass", "ok", "successful", "success", "通过", "已通过", "成功", "合格")
"""Results of a verification that let an improvement be completed."""


def _hyphenated(value: Any) -> Any:
    """Converts ``In Progress`` and ``in_progress`` to ``in-progress``."""
    if not isinstance(value, str):
        return value
    return re.sub(r"[\s_]+", "-", plain_text(value))


Status = Literal["open", "planned", "in-progress", "blocked", "completed", "cancelled"]


class Criteria(PlanModel):
    """The drill or check that closes an improvement by passing."""

    drill: str = Field(default="", description="the name of a drill")
    check: str = Field(default="", description="the id of a check")
    clusters: list[str] = Field(
        default_factory=list,
        description="the clusters where it must pass; a check needs at least one",
    )
    uids: list[str] = Field(
        default_factory=list, description="the UIDs of kube-system in the drill's clusters"
    )
    finding: str = Field(
        default="", description="the subject of a finding that the drill must not have"
    )
    objectives: dict[str, float] = Field(
        default_factory=dict, description="limits to meet, in seconds or percent"
    )
    steps: list[str] = Field(
        default_factory=list, description="the names of steps that the drill has to pass"
    )
    digests: dict[str, str] = Field(
        default_factory=dict,
        description="the steps and measurements that must be unchanged, each with its digest",
    )
    after: Time | None = Field(
        default=None, description="only later runs count (default: the end of created_at)"
    )
    only_if_listed: bool = Field(
        default=False, description="only a drill that lists the improvement under `verifies` counts"
    )


class Verification(Entry):
    """How it was shown that an improvement works."""

    method: str = Field(default="", description="the drill, check or test")
    result: str = Field(default="", description="passed or failed")
    notes: str = Field(default="", description="what was observed")
    record_heads: list[str] = Field(
        default_factory=list, description="head hashes of the records that prove it; set by k8sha"
    )

    @property
    def passed(self) -> bool:
        return plain_text(self.result) in PASSED


class Improvement(Entry):
    """An improvement."""

    id: str = Field(description="such as IMP-2024-001")
    title: str = Field(description="what is to be done")
    source: str = Field(default="", description="the incident, drill or review that asked for it")
    description: str = Field(default="", description="what was wrong")
    category: str = Field(default="", description="configuration, monitoring, architecture …")
    priority: Level | None = Field(default=None, description="critical, high, medium or low")
    status: Annotated[Status, BeforeValidator(_hyphenated)] = Field(
        description="its current status"
    )
    assignee: str = Field(default="", description="the person or team that does it")
    created_at: Date | None = Field(default=None, description="the day on which it was opened")
    estimated_start: Date | None = Field(
        default=None, description="the day on which the work begins"
    )
    estimated_completion: Date | None = Field(
        default=None, description="the day on which it is due"
    )
    completed_at: Date | None = Field(default=None, description="the day on which it was completed")
    progress: float | None = Field(default=None, ge=0, le=100, description="in percent")
    dependencies: list[str] = Field(
        default_factory=list, description="ids of improvements that it waits for"
    )
    verification: Verification | None = Field(default=None, description="how it was verified")
    verify_by: Criteria | None = Field(
        default=None, description="the drill or check that closes it"
    )

    @property
    def record_heads(self) -> list[str]:
        if not self.verification:
            return []
        return self.verification.record_heads

    def overdue(self, today: date) -> bool:
        """Whether it is unfinished after its due date."""
        return (
            not self.finished
            and self.estimated_completion is not None
            and self.estimated_completion < today
        )

    def comes_from(self, incident: str) -> bool:
        """Whether its source mentions the incident's id."""
        return (
            re.search(rf"(?<![\w-]){re.escape(incident)}(?![\w-])", self.source, re.ASCII)
            is not None
        )

    @property
    def finished(self) -> bool:
        return self.status in {"completed", "cancelled"}


class Tracking(Entry):
    """A file of improvements."""

    improvements: list[Improvement] = Field(description="the improvements")
    metrics: dict[str, Any] = Field(
        default_factory=dict, description="metrics that `k8sha bcp check --fix` updates"
    )


def of(document: Document) -> Tracking:
    """Validates a document. Raises `FileProblems` with all errors: misspelt keys, duplicate ids and cycles."""
    return document.typed(Tracking, _validation_errors)


def _validation_errors(tracking: Tracking) -> Iterator[tuple[tuple[Any, ...], str]]:
    ids = [improvement.id for improvement in tracking.improvements]
    for index, id_ in enumerate(ids):
        if ids.index(id_) != index:
            yield ("improvements", index, "id"), f"two improvements have the id {id_!r}"

        criteria = tracking.improvements[index].verify_by
        field = ("improvements", index, "verify_by")
        if criteria and bool(criteria.drill) == bool(criteria.check):
            yield field, "needs either `drill` or `check`"
        elif criteria and criteria.check and not criteria.clusters:
            yield (
                field,
                f"needs the `clusters` on which {criteria.check} has to pass, such as [prod]",
            )
        elif (
            criteria
            and criteria.check
            and (criteria.uids or criteria.finding or criteria.objectives or criteria.steps)
        ):
            yield (
                field,
                "`uids`, `finding`, `objectives` and `steps` apply to a drill, not to a check",
            )

    circle = cycle(
        {improvement.id: improvement.dependencies for improvement in tracking.improvements}
    )
    if circle:
        yield (
            ("improvements",),
            f"these improvements form a dependency cycle: {' → '.join([*circle, circle[0]])}",
        )
