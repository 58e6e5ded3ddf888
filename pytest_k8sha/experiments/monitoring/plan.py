"""The monitoring plan: the server that sees all clusters, and what it must notice. See ``--k8sha-monitoring``."""

from __future__ import annotations

import re
import shutil
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import ConfigDict, Field, field_validator

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.core.yaml_io import models
from pytest_k8sha.experiments.failover.plan import Loss, is_call
from pytest_k8sha.experiments.probes.metric_sources import MetricsServer

if TYPE_CHECKING:
    Problem = tuple[tuple[str | int, ...], str]


class MonitoredCluster(PlanModel):
    """A cluster that the server must see."""

    model_config = ConfigDict(coerce_numbers_to_str=True)

    value: str = Field(
        default="", description="the value of its label (default: its name in the fleet)"
    )
    server: MetricsServer | None = Field(
        default=None, description="the server that loads the rules of this cluster"
    )
    loss: Loss | None = Field(
        default=None, description="how to take the cluster away, with its monitoring"
    )
    control_plane: bool = Field(
        default=False,
        alias="controlPlane",
        description="the loss also stops the control plane of a cluster that k8sha created",
    )
    alert: str = Field(
        default="",
        description="the alert for its loss (default: any alert with its value in a label)",
    )


class Objectives(PlanModel):
    """How quickly the monitoring must react."""

    max_age: Seconds = Field(
        default=120.0, gt=0, alias="maxAge", description="the oldest sample that counts as fresh"
    )
    fires: Seconds = Field(
        default=600.0, gt=0, description="how soon after the loss an alert must fire"
    )
    lasts: Seconds = Field(
        default=30.0, description="how long the loss then continues; the alert must keep firing"
    )
    ends: Seconds = Field(
        default=600.0, gt=0, description="how soon after the return data flows and the alert ends"
    )


class Rules(PlanModel):
    """The rules that must be loaded, and the series that they may lack."""

    files: list[Path] = Field(
        default=[], description="rule files or manifests whose rules a server must have loaded"
    )
    history: Seconds = Field(
        default=86400.0, ge=60, description="a series exists if it has a sample this recent"
    )
    optional: str = Field(
        default="", description="a regular expression for the metrics that may be missing"
    )

    @field_validator("optional")
    @classmethod
    def _validate_pattern(cls, pattern: str) -> str:
        try:
            re.compile(pattern)
        except re.error as error:
            raise ValueError(f"{pattern!r} is not a valid regular expression: {error}") from error
        return pattern


class MonitoringPlan(PlanModel):
    """A monitoring plan. Paths are relative to its folder."""

    server: MetricsServer = Field(
        description="the server that answers queries about all clusters, and has the alerts"
    )
    label: str = Field(
        default="cluster",
        pattern=r"^[A-Za-z_][A-Za-z0-9_]*$",
        description="names a series' cluster",
    )
    heartbeat: str = Field(
        default="", description="selects series that every cluster sends (default: those of `up`)"
    )
    clusters: dict[str, MonitoredCluster | None] = Field(
        default={}, description="by their names in the fleet (default: all of them)"
    )
    objectives: Objectives = Objectives()
    rules: Rules = Rules()

    def monitored(self, fleet: Collection[str]) -> dict[str, MonitoredCluster]:
        """Returns the clusters of the plan, or else all of the fleet, each with its default label value filled in."""
        clusters = {
            name: self.clusters.get(name) or MonitoredCluster() for name in self.clusters or fleet
        }
        return {
            name: cluster.model_copy(update={"value": cluster.value or name})
            for name, cluster in clusters.items()
        }


def load(path: Path, fleet: Collection[str]) -> MonitoringPlan:
    """Reads a plan. ``fleet`` has the names of the clusters. Raises `FileProblems` with every validation error."""
    expected = "one mapping is expected, as `k8sha schema monitoring` describes"
    folder = path.parent
    return models.load(
        path, MonitoringPlan, expected=expected, further=lambda plan: _problems(plan, folder, fleet)
    )


def _problems(plan: MonitoringPlan, folder: Path, fleet: Collection[str]) -> Iterator[Problem]:
    if plan.heartbeat and (problem := plan.server.source.selector_problem(plan.heartbeat)):
        yield ("heartbeat",), problem

    for index, file in enumerate(plan.rules.files):
        if not (folder / file).is_file():
            yield ("rules", "files", index), f"{folder / file} is not a file"

    servers: dict[tuple[str, ...], MetricsServer | None] = {("server",): plan.server}
    names_by_value: dict[str, str] = {}
    for name, cluster in plan.monitored(fleet).items():
        servers["clusters", name, "server"] = cluster.server
        if name not in fleet:
            yield (
                ("clusters", name),
                f"the fleet has no such cluster; it has {', '.join(sorted(fleet))}",
            )

        other = names_by_value.setdefault(cluster.value, name)
        if other != name:
            yield (
                ("clusters", name),
                f"it has the same value as {other}, so their data cannot be distinguished",
            )

        if cluster.loss:
            for key, action in (("lose", cluster.loss.lose), ("restore", cluster.loss.restore)):
                program = folder.absolute() / action[0] if "/" in action[0] else action[0]
                if not is_call(action) and not shutil.which(program):
                    yield (
                        ("clusters", name, "loss", key),
                        f"there is no executable program {action[0]}",
                    )

    for field, server in servers.items():
        try:
            if server:
                server.connect()
        except UsageError as error:
            is_about_token = server is not None and error.value == server.token
            yield (*field, "token") if is_about_token else field, str(error)
