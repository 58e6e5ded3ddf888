"""The tables that the rehearsals store in a record."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.results.fields import Count, RecordedVerdict, Words, read

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result

EFFECTS = "whatif"
SCENARIOS = "whatif scenarios"
CHANGES = "change effects"
FIELDS = "changed fields"
DEPENDENCIES = "outages of dependencies"


@dataclass(frozen=True, slots=True)
class EffectRow:
    """The ready replicas of a workload in a scenario. An unaffected workload has no row."""

    scenario: Words
    action: Words
    workload: Words
    before: Count
    lowest: Count
    after: Count
    verdict: RecordedVerdict
    reason: Words
    blocker: Words = ""
    """In an additional row for a workload at which a drain stops: the subject of that finding."""


@dataclass(frozen=True, slots=True)
class ScenarioRow:
    """The verdict and the summary of one scenario, such as the loss of a zone."""

    scenario: Words
    action: Words
    verdict: RecordedVerdict
    summary: Words
    subject: Words = ""
    """The namespaced object that the summary is about, if the record names one."""


@dataclass(frozen=True, slots=True)
class ChangeRow:
    """What a change of manifests does to one subject."""

    subject: Words
    effect: Words
    verdict: RecordedVerdict


@dataclass(frozen=True, slots=True)
class FieldRow:
    """A field that a change of manifests alters, as in ``spec.replicas: 3 -> 1``."""

    subject: Words
    change: Words


@dataclass(frozen=True, slots=True)
class DependencyRow:
    """What happens without something that a restart depends on, such as a registry."""

    without: Words
    effect: Words
    workloads: Count

    @property
    def sentence(self) -> str:
        return f"Without {self.without}, {self.effect}."


def dependencies(result: Result) -> list[DependencyRow]:
    return [read(DependencyRow, row) for row in result.tables.get(DEPENDENCIES, ())]


def effects(result: Result) -> list[EffectRow]:
    return [read(EffectRow, row) for row in result.tables.get(EFFECTS, ())]


def scenarios(result: Result) -> list[ScenarioRow]:
    return [read(ScenarioRow, row) for row in result.tables.get(SCENARIOS, ())]


def changes(result: Result) -> list[ChangeRow]:
    return [read(ChangeRow, row) for row in result.tables.get(CHANGES, ())]


def fields(result: Result) -> list[FieldRow]:
    return [read(FieldRow, row) for row in result.tables.get(FIELDS, ())]


def tables_for_output(result: Result) -> dict[str, list[dict[str, Any]]]:
    """Returns the tables of a result without the ``subject`` of scenarios, which their summary already names."""
    tables = dict(result.tables)
    if SCENARIOS in tables:
        tables[SCENARIOS] = [without_subject(row) for row in tables[SCENARIOS]]
    return tables


def without_subject(row: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in row.items() if key != "subject"}
