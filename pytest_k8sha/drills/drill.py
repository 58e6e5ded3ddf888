"""A drill with everything that its file refers to resolved, and its plan for the record."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha import __version__
from pytest_k8sha.core import text_files
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.upgrade import node_ids
from pytest_k8sha.drills import command_masks
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.spec import DrillSpec, DrillStep, Location, SiteLoss, step_id, walk

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import ClusterSpec
    from pytest_k8sha.core.notifications.receivers import Receiver
    from pytest_k8sha.experiments.faults.abort import Abort
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec
    from pytest_k8sha.experiments.probes.objective import Clause

_PHASES: dict[object, Any] = {
    "setup": "before",
    "steady_state": "before",
    "steps": "steps",
    "after": "after",
}


@dataclass
class Drill:
    """A loaded drill. ``objectives`` is keyed by name, and ``experiments`` and ``manifests`` by step location.
    ``check_nodes`` maps check ids to pytest node ids. ``standby_class`` is the class that the BIA declares, and
    ``bia_limits`` has its RTO and RPO. ``fleet_override`` is a fleet file from the command line."""

    path: Path
    source: bytes
    spec: DrillSpec
    clusters: dict[str, ClusterSpec] = field(default_factory=dict)
    failover: Path | None = None
    objectives: dict[str, Clause] = field(default_factory=dict)
    abort: Abort | None = None
    receivers: list[Receiver] = field(default_factory=list)
    experiments: dict[Location, ExperimentSpec] = field(default_factory=dict)
    manifests: dict[Location, list[dict[str, Any]]] = field(default_factory=dict)
    check_nodes: dict[str, str] = field(default_factory=dict)
    standby_class: str = ""
    bia_limits: dict[str, float] = field(default_factory=dict)
    fleet_override: Path | None = None

    @property
    def name(self) -> str:
        return self.spec.name or self.path.stem.removesuffix(".drill")

    @property
    def digest(self) -> str:
        """That of the masked file, because a digest confirms a guessed password."""
        return sha256(self.masked_source).hexdigest()

    @property
    def masked_source(self) -> bytes:
        """The file as a record keeps it, without what may be a credential."""
        text = text_files.decode(self.source, self.path)
        masked = Redactor().text(command_masks.mask_file(text))
        return self.source if masked == text else masked.encode()

    @property
    def impact(self) -> Impact:
        return Impact.parse(self.spec.impact)

    @property
    def has_failover_plan(self) -> bool:
        return bool(self.failover or self.spec.failover)

    @property
    def fails_over(self) -> bool:
        """Whether a step uses the failover plan, or loses a cluster to which its mechanism may react."""
        loses_cluster = any(experiment.spec.cluster for experiment in self.experiments.values())
        if loses_cluster and self.has_failover_plan:
            return True
        return any(
            step.switch or isinstance(step.experiment, SiteLoss) for _, step in walk(self.spec)
        )

    @property
    def standby_step(self) -> drill_record.StepEntry | None:
        """The step that a failover drill adds before the first of ``steps``."""
        step = drill_record.StepEntry(
            id="standby", name="Observe the standby class", kind="standby"
        )
        if (self.fails_over or self.spec.standby) and self.spec.standby != "excluded":
            return step
        return None

    def node_id(self, reference: str) -> str:
        """Returns what pytest runs for a reference of a verify step: the id of a check, or a node id."""
        if reference in self.check_nodes:
            return self.check_nodes[reference]
        return node_ids.current_argument(reference, self.path.parent)

    def cluster_name(self, name: str) -> str:
        """Returns ``name``, or the drill's only cluster if ``name`` is empty."""
        return name or (next(iter(self.clusters)) if len(self.clusters) == 1 else "")

    def ceiling(self, name: str) -> Impact:
        """Returns the cluster's impact ceiling, capped at the impact of the drill."""
        order = self.clusters[name]
        default = "observe" if order.provider == "context" else "disrupt"
        return min(self.impact, Impact.parse(order.ceiling or default))

    def planned_step(self, location: Location, step: DrillStep) -> drill_record.StepEntry:
        """Returns the entry of a step for the record, without a result."""
        return drill_record.StepEntry(
            id=step_id(location),
            name=step.name,
            kind=step.kind,
            phase="rollback" if "rollback" in location else _PHASES[location[0]],
            cluster=self.cluster_name(step.cluster) if step.needs_cluster else step.cluster,
            target=step.target,
            question=step.manual.question if step.manual else "",
        )

    def planned_steps(self) -> list[tuple[Location, DrillStep]]:
        """Returns the steps of a drill that passes, in order."""
        steps = [
            (location, step) for location, step in walk(self.spec) if "rollback" not in location
        ]
        return steps + [
            (("after", *location[1:]), step)
            for location, step in steps
            if location[0] == "steady_state"
        ]

    def recorded_path(self, path: Path) -> str:
        """Returns a file's path relative to the drill's folder, so that it is the same in every clone."""
        folder = self.path.parent
        absolute = path.parent.resolve() / path.name
        if os.path.commonpath([absolute, folder]) == os.sep:  # such as a program in /usr/bin
            return str(absolute)
        return os.path.relpath(absolute, folder)

    def plan(self, inputs: tuple[drill_record.InputFile, ...] | None = None) -> drill_record.Plan:
        """Returns the first entry of the record: what the drill is going to read, to do and to measure."""
        spec = self.spec
        copied = {
            "scenario",
            "rationale",
            "type",
            "scheduled",
            "service",
            "scope",
            "people",
            "impact",
            "verifies",
        }
        excluded = [
            f"the {name.upper()} is not measured"
            for name, limit in spec.objectives
            if limit == "excluded"
        ]
        excluded += ["the standby class is not observed"] if spec.standby == "excluded" else []
        steps = [self.planned_step(*step) for step in self.planned_steps()]
        if self.standby_step:
            steps.insert(sum(step.phase == "before" for step in steps), self.standby_step)

        return drill_record.Plan(
            **spec.model_dump(include={*copied, "next_date", "retention"}),
            name=self.name,
            exclusions=(*spec.exclusions, *excluded),
            clusters=tuple(self.clusters),
            file=self.path.name,
            digest=self.digest,
            tool_version=__version__,
            objectives=tuple(map(self.planned_objective, self.objectives)),
            steps=tuple(steps),
            inputs=inputs,
            held_on=spec.held.date if spec.held else None,
            held_for=spec.held.duration if spec.held else None,
        )

    def planned_objective(self, name: str) -> drill_record.Objective:
        """Returns the entry of an objective for the record, without a measurement."""
        clause = self.objectives[name]
        limit = round(clause.limit * 100, 9) if clause.unit == "%" else clause.limit

        source = "drill"
        file = self.path
        is_from_bia = name in self.bia_limits and getattr(self.spec.objectives, name) is None
        if self.spec.bia and is_from_bia:
            source = "bia"
            file = self.path.parent / self.spec.bia

        return drill_record.Objective(
            name=name,
            limit=limit,
            relation=clause.relation,
            unit=clause.unit,
            source=source,
            source_file=self.recorded_path(file),
            bia_limit=self.bia_limits.get(name),
            measured_by=self._measured_by(name),
        )

    def _measured_by(self, name: str) -> str:
        """Returns the kind of probe or ledger that measures an objective, as a key of `drill_record.MEASURED_BY`."""
        probe = self.spec.probe
        ledger = self.spec.ledger
        if probe and name != "rpo":
            return "probe." + next((key for key in ("ready", "api") if getattr(probe, key)), "url")
        if ledger:
            keys = ("api", "store", "storage_class", "database")
            return "ledger." + next((key for key in keys if getattr(ledger, key)), "url")
        return ""

    def hold(self, location: Location, step: DrillStep) -> float:
        """Returns the minimum duration of a step's fault."""
        order = self.experiments.get(location)
        if order:
            return order.spec.hold
        return float(getattr(step.experiment, "hold", 0.0))

    def duration(self, *, longest: bool) -> float:
        """Estimates the duration in seconds from the targets, waits and holds of the steps, or from their timeouts.
        Excludes cluster creation."""

        def seconds(location: Location, step: DrillStep) -> float:
            nested = [
                seconds((*location, "during", index), child)
                for index, child in enumerate(step.during)
            ]
            if step.parallel:
                return max(
                    seconds((*location, "parallel", index), child)
                    for index, child in enumerate(step.parallel)
                )
            if isinstance(step.wait, float):
                return step.wait

            least = max(sum(nested), self.hold(location, step))
            if longest:
                return least + step.timeout
            return max(least, step.target or 0.0)

        # A location of two parts is a top-level step, whose time includes its nested steps.
        return sum(
            seconds(location, step) for location, step in self.planned_steps() if len(location) == 2
        )
