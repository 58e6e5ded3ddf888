"""The business impact analysis (BIA): services, with their objectives, dependencies and recovery strategies."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import Field, TypeAdapter, ValidatorFunctionWrapHandler, WrapValidator

from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.plan_file import Seconds
from pytest_k8sha.models.impact_analysis import documents
from pytest_k8sha.models.impact_analysis.entries import (
    NO_UNIT,
    SPELLINGS,
    Date,
    Entry,
    Length,
    Level,
    cycle,
    without_unit,
)

KEYS = ("services", *SPELLINGS["services"])
"""The top-level keys that identify a BIA."""

Strategy = Literal["backup-restore", "cold-standby", "warm-standby", "hot-standby"]
_WORKLOADS = "its workloads and Services as NAMESPACE/NAME, or its outside hosts; default: those with its name"

RTO_TIERS = (
    (HOUR, "under 1 h"),
    (4 * HOUR, "under 4 h"),
    (24 * HOUR, "under 24 h"),
    (72 * HOUR, "under 72 h"),
)
RPO_TIERS = ((0.0, "none"), (300.0, "under 5 min"), (HOUR, "under 1 h"), (24 * HOUR, "under 24 h"))
BEYOND = "beyond every tier"

BEST: dict[str, tuple[float, float]] = {
    "backup-restore": (HOUR, HOUR),
    "cold-standby": (600.0, 300.0),
    "warm-standby": (60.0, 60.0),
    "hot-standby": (0.0, 0.0),
}
"""The lowest RTO and RPO, in seconds, that a strategy can achieve: hours for backup and restore, tens of minutes for a
cold standby, minutes for a scaled-down warm standby, and near zero for a hot standby (AWS, Disaster Recovery of
Workloads on AWS, "Disaster recovery options in the cloud")."""


class Service(Entry):
    """One service of the business."""

    name: str = Field(description="what the business calls it")
    criticality: Level = Field(description="how critical it is to the business")
    rto: Seconds = Field(description="recovery time objective")
    rpo: Seconds = Field(description="recovery point objective; 0: nothing may be lost")
    availability: float = Field(
        default=0.0, ge=0, lt=1, description="availability objective, such as 0.999; 0: not set"
    )
    dependencies: list[str] = Field(
        default_factory=list, description="the services and resources that it depends on"
    )
    impact: str | dict[str, Any] = Field(
        default="", description="the impact of an outage, as text or by area"
    )
    priority: int = Field(default=0, ge=0, description="the order of recovery, 1 first; 0: not set")
    strategy: Strategy | None = Field(
        default=None, description="how it recovers; default: see recovery_strategies"
    )
    workloads: list[str] = Field(default_factory=list, description=_WORKLOADS)
    objectives_set_by: str = Field(
        default="", description="who set its RTO and RPO; default: as for the file"
    )
    objectives_set_on: Date | None = Field(
        default=None, description="the day on which they were set"
    )


class Resource(Entry):
    """Something that services need: databases, people, places, suppliers."""

    name: str
    kind: str = Field(default="", description="infrastructure, people, place, supplier …")
    services: list[str] = Field(default_factory=list, description="the services that need it")
    rto: Length | None = Field(default=None, description="recovery time objective, if any")
    rpo: Length | None = Field(default=None, description="recovery point objective, if any")
    ha_config: dict[str, Any] = Field(
        default_factory=dict, description="replicas, backup_frequency …"
    )
    workloads: list[str] = Field(default_factory=list, description=_WORKLOADS)


class Scenario(Entry):
    """How the services recover from one kind of disaster."""

    scenario: str = Field(description="what happens")
    strategy: str = Field(default="", description="how the services recover")
    estimated_rto: Length = Field(description="how long that takes")
    estimated_rpo: Length | None = Field(
        default=None, description="the estimated data loss; empty: not set"
    )
    automation_level: str = Field(default="", description="full, partial, manual …")


def _by_form(value: Any, _: ValidatorFunctionWrapHandler) -> Any:
    """Validates the value as a list or a mapping, so that errors refer to the form used in the file."""
    form: Any = list[Scenario] if isinstance(value, list) else dict[str, Strategy]
    return TypeAdapter(form).validate_python(value)


class Bia(Entry):
    """A BIA file."""

    services: list[Service] = Field(min_length=1, description="the services")
    critical_resources: list[Resource] = Field(
        default_factory=list, description="the resources that the services need"
    )
    recovery_strategies: Annotated[
        dict[str, Strategy] | list[Scenario], WrapValidator(_by_form)
    ] = Field(default_factory=dict, description="strategy by service, or a list of scenarios")
    objectives_set_by: str = Field(
        default="", description="who set the RTO and RPO of the services"
    )
    objectives_set_on: Date | None = Field(
        default=None, description="the day on which they were set"
    )

    @property
    def scenarios(self) -> list[Scenario]:
        """The recovery strategies that are listed by scenario."""
        if not isinstance(self.recovery_strategies, list):
            return []
        return self.recovery_strategies

    def dependency(self, name: str) -> Service | Resource | None:
        """Returns the service or resource with this name, or None for an external dependency."""
        entries: list[Service | Resource] = [*self.services, *self.critical_resources]
        return next((entry for entry in entries if entry.name == name), None)

    def strategy(self, service: Service) -> Strategy | None:
        """Returns how a service recovers: its own strategy, or else its entry in ``recovery_strategies``."""
        by_service = self.recovery_strategies if isinstance(self.recovery_strategies, dict) else {}
        return service.strategy or by_service.get(service.name)

    def set_by(self, service: Service) -> tuple[str, Date | None]:
        """Returns who set the objectives of a service, and when. The name is empty if the file has none."""
        if service.objectives_set_by:
            return service.objectives_set_by, service.objectives_set_on
        return self.objectives_set_by, service.objectives_set_on or self.objectives_set_on

    def named(self, name: str) -> Service:
        return next(service for service in self.services if service.name == name)


def load(path: Path) -> Bia:
    """Reads a BIA. Raises `FileProblems` with all errors: misspelt keys, unknown or duplicate names, and cycles."""
    expected = "one mapping is expected, as `k8sha schema bia` describes"
    return of(documents.select(path, KEYS, expected))


def of(document: documents.Document) -> Bia:
    """Like `load`, for a document. Entries under ``business_services`` may have external dependencies, and their
    objectives need units."""
    if "services" in document.data:
        return document.typed(Bia, lambda bia: _validation_errors(bia, outside=False))
    return document.typed(
        Bia, lambda bia: (*_without_units(document.data), *_validation_errors(bia, outside=True))
    )


def _without_units(data: dict[Any, Any]) -> Iterator[tuple[tuple[Any, ...], str]]:
    for position, service in enumerate(data["business_services"]):
        for objective in ("rto", "rpo"):
            if without_unit(service.get(objective)):
                yield ("services", position, objective), NO_UNIT.format(service[objective])


def rto_tier(seconds: float) -> str:
    """Returns the tier of a recovery time objective."""
    return next((name for limit, name in RTO_TIERS if seconds < limit), BEYOND)


def rpo_tier(seconds: float) -> str:
    """Returns the tier of a recovery point objective."""
    if seconds == 0:
        return RPO_TIERS[0][1]
    return next((name for limit, name in RPO_TIERS[1:] if seconds < limit), BEYOND)


def _validation_errors(bia: Bia, *, outside: bool) -> Iterator[tuple[tuple[Any, ...], str]]:
    """Yields duplicate and unknown names, and cycles. ``outside`` allows dependencies that the file does not have."""
    names = [service.name for service in bia.services]
    for position, service in enumerate(bia.services):
        if names.index(service.name) != position:
            yield ("services", position, "name"), f"two services are called {service.name!r}"
        for index, other in enumerate(service.dependencies):
            if not outside and bia.dependency(other) is None:
                message = f"there is no service {other!r}, and no critical resource of this name"
                yield ("services", position, "dependencies", index), message

    if isinstance(bia.recovery_strategies, dict):
        for name in bia.recovery_strategies:
            if name not in names:
                yield ("recovery_strategies", name), f"there is no service {name!r}"

    for position, resource in enumerate(bia.critical_resources):
        for index, name in enumerate(resource.services):
            if name not in names:
                yield (
                    ("critical_resources", position, "services", index),
                    f"there is no service {name!r}",
                )

    loop = cycle({service.name: service.dependencies for service in bia.services})
    if loop:
        yield (
            ("services",),
            f"these services form a dependency cycle: {' → '.join([*loop, loop[0]])}",
        )
