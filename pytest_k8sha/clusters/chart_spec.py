"""The value of a cluster's key that installs a Helm chart, such as ``chaos_mesh``."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema, model_validator

_VERSION = re.compile(r"v?\d+\.\d+(\.\d+(-[\w.]+)?)?")
_VALUES_SUFFIXES = (".yaml", ".yml", ".json")


class ChartSpec(BaseModel):
    """A chart and its values. Without ``chart``, it is the published one."""

    model_config = ConfigDict(extra="forbid")

    chart: Path | None = Field(default=None, description="a local chart: a folder or a package")
    version: str = Field(default="", description="the version of the published chart")
    values: list[Path] = Field(default_factory=list, description="values files; later ones win")

    @model_validator(mode="after")
    def _chart_or_version(self) -> ChartSpec:
        if self.chart and self.version:
            raise ValueError("give either a local chart or the version of the published one")
        return self

    @property
    def paths(self) -> list[Path]:
        """The local chart, if there is one, and the values files."""
        return [self.chart, *self.values] if self.chart else list(self.values)


def _expand(value: Any) -> Any:
    """Converts ``true``, ``false`` and ``[CHART|VERSION][+VALUES.yaml…]`` to the fields of a `ChartSpec`."""
    if not isinstance(value, bool | str):
        return value
    if str(value).lower() == "false":
        return None

    items = [item for item in str(value).split("+") if item.lower() != "true"]
    values = [item for item in items if item.lower().endswith(_VALUES_SUFFIXES)]
    charts = [item for item in items if item not in values]
    if len(charts) > 1 or "" in charts:
        raise ValueError(
            "write true, a version or the path of a chart, and +FILE.yaml for each values file"
        )

    if not charts:
        return {"values": values}
    if _VERSION.fullmatch(charts[0]):
        return {"version": charts[0].removeprefix("v"), "values": values}
    return {"chart": charts[0], "values": values}


OptionalChart = Annotated[
    ChartSpec | None,
    BeforeValidator(_expand),
    WithJsonSchema(
        {"anyOf": [{"type": "boolean"}, {"type": "string"}, ChartSpec.model_json_schema()]}
    ),
]
