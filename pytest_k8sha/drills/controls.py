"""Maps drills to the compliance controls that they are evidence for, and records who confirmed the mapping."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pydantic import AnyUrl, Field

from pytest_k8sha.core.plan_file import PlanModel
from pytest_k8sha.core.upgrade import mappings
from pytest_k8sha.core.yaml_io import models

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

BUNDLED = Path(__file__).with_name("controls.yaml")

StepKind = Literal[
    "experiment",
    "apply",
    "wait",
    "snapshot",
    "restore",
    "switch",
    "verify",
    "command",
    "manual",
    "notify",
]


class Control(PlanModel):
    """A control that drills are evidence for."""

    id: str = Field(pattern=r"^[^\s:]+:\S+$", description="FRAMEWORK:CONTROL, such as SOC2:A1.3")
    topic: str = ""
    steps: list[StepKind] = Field(
        [], description="only for a drill that ran a step of one of these kinds"
    )

    @property
    def framework(self) -> str:
        return self.id.partition(":")[0]


class ControlMapping(PlanModel):
    """The file."""

    confirmed_by: str | None = Field(
        None, description="the compliance owner who confirmed the mapping"
    )
    confirmed_on: date | None = None
    origin: str = Field("", description="how the mapping was derived")
    system_security_plan: AnyUrl | None = Field(
        None, description="what the OSCAL assessment plan imports"
    )
    frameworks: dict[str, str] = Field(
        description="the prefix of a control's id, and the source that defines it"
    )
    controls: list[Control]

    @property
    def confirmation(self) -> str:
        """Says who confirmed the mapping, or that it is still a proposal."""
        if self.confirmed_by:
            return f"{self.confirmed_by} confirmed the mapping of drills to controls on {self.confirmed_on}."
        return (
            "The mapping of drills to controls is a proposal: a compliance owner has to confirm it."
        )

    def of(self, drill: DrillResult) -> list[Control]:
        """Returns the controls that a drill is evidence for, given the steps that it ran."""
        kinds = {step.kind for step in drill.steps.values() if step.started}
        return [
            control
            for control in self.controls
            if not control.steps or kinds.intersection(control.steps)
        ]


def load(path: Path | None = None) -> ControlMapping:
    """Reads a mapping file, by default the bundled one. Raises `FileProblems`."""
    mapping = models.load(path or BUNDLED, ControlMapping, further=_mistakes)
    if not (path and mapping.confirmed_by):
        return mapping

    # The bundled text warns that no person has reviewed the mapping, which a confirmation makes untrue.
    unreviewed = load().origin
    if mappings.origin(mapping.origin, unreviewed) == unreviewed:
        origin = "The confirmed mapping is based on the proposal that ships with pytest-k8sha."
        return mapping.model_copy(update={"origin": origin})
    return mapping


def _mistakes(mapping: ControlMapping) -> Iterator[tuple[tuple[str | int, ...], str]]:
    """Yields the location and the text of each error that the schema cannot express."""
    if bool(mapping.confirmed_by) != bool(mapping.confirmed_on):
        field = "confirmed_by" if mapping.confirmed_by else "confirmed_on"
        yield (field,), "a confirmation needs both confirmed_by and confirmed_on"

    for index, control in enumerate(mapping.controls):
        if control.framework not in mapping.frameworks:
            yield (
                ("controls", index, "id"),
                f"{control.id} has no source: add {control.framework} to frameworks",
            )
