"""What was observed during an upgrade or a rollback on real nodes."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.charts.steps import StepName
    from pytest_k8sha.core.kubernetes.object_keys import Key


@dataclass(frozen=True)
class Reason:
    """Why requests failed, or data was lost. Without a ``code``, it is only listed."""

    text: str
    code: str = ""
    remedy: str = ""


@dataclass
class Requests:
    """The requests to one Service."""

    service: Key
    sent: int = 0
    failed: int = 0
    unit: str = "requests"
    reasons: dict[Reason, int] = field(default_factory=dict)
    """With the number of failed requests that each explains."""
    why_skipped: str = ""
    why_incomplete: str = ""


@dataclass(frozen=True)
class Data:
    """What became of the test data in one claim or database."""

    store: Key
    loss: Reason | None = None
    why_skipped: str = ""
    why_unreadable: str = ""

    @property
    def has_survived(self) -> bool:
        return not (self.loss or self.why_skipped or self.why_unreadable)


@dataclass
class Managed:
    """What a step did to the workloads that an operator manages."""

    restarted: list[Key] = field(default_factory=list)
    unchanged: list[Key] = field(default_factory=list)
    not_ready: list[Key] = field(default_factory=list)


@dataclass
class Observation:
    step: StepName
    requests: list[Requests] = field(default_factory=list)
    data: list[Data] = field(default_factory=list)
    managed: Managed | None = None
    """None for a release without an operator."""
