"""Evaluates the drill results of a service against the current objectives in its BIA."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands as _commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills.continuity import drill_copy
from pytest_k8sha.drills.continuity.history import (
    against,
    carried_out,
    cluster_uids,
    on_cluster_in_use,
)

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult, Objective, StepEntry
    from pytest_k8sha.drills.continuity.files import Files
    from pytest_k8sha.models.impact_analysis.bia import Bia, Service

VALIDITY = timedelta(days=365)
"""How long a measurement stays valid."""

_WORST_FIRST = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.PASSED, Verdict.NOT_EVALUATED)


@dataclass(frozen=True)
class Readiness:
    """A service with the runs of its drills, oldest first."""

    service: Service
    bia: Bia
    runs: Sequence[DrillResult]
    today: date

    @property
    def dependencies(self) -> list[str]:
        """The dependencies that the service lists, and the resources that list the service."""
        resources = [
            entry.name
            for entry in self.bia.critical_resources
            if self.service.name in entry.services
        ]
        return list(dict.fromkeys([*self.service.dependencies, *resources]))

    @cached_property
    def latest(self) -> list[DrillResult]:
        """The newest run of each drill on each set of clusters, so that an earlier pass cannot hide a later failure."""
        newest = {}
        for run in self.runs:
            if carried_out(run) or _may_have_failed(run):
                newest[run.plan.name, frozenset(run.plan.clusters), cluster_uids(run)] = run
        return list(newest.values())

    @property
    def current(self) -> list[DrillResult]:
        """Those of the latest runs that are recent enough to count."""
        return [run for run in self.latest if self.today - run.started.date() <= VALIDITY]

    def judged(self, run: DrillResult, name: str) -> Verdict:
        """Evaluates a run's ``rto`` or ``rpo`` against the BIA. A planned but missing measurement is inconclusive."""
        verdict = against(run.objectives.get(name), getattr(self.service, name))
        unmeasured = name in run.objectives and verdict is Verdict.NOT_EVALUATED
        if unmeasured or not run.intact:
            return Verdict.INCONCLUSIVE
        return verdict

    def worst_run(self, name: str) -> DrillResult | None:
        """Returns the current run with the worst ``rto`` or ``rpo``. A tabletop measures neither."""

        def rank(run: DrillResult) -> tuple[int, float]:
            objective = run.objectives[name]
            return _WORST_FIRST.index(self.judged(run, name)), -(objective.hi or objective.lo or 0)

        runs = [run for run in self.current if _measures(run, name)]
        return min(runs, key=rank, default=None)

    @property
    def configmap_run(self) -> DrillResult | None:
        """The newest current run whose RPO is from writes of ConfigMaps, and so is not that of the service."""
        runs = [run for run in self.current if run.intact and "rpo" in run.objectives]
        others = [run for run in runs if not run.objectives["rpo"].is_of_service]
        return max(others, key=lambda run: run.started, default=None)

    def worst(self, name: str) -> tuple[Verdict, Objective | None]:
        """Returns the worst current measurement of ``rto`` or ``rpo``. A changed record has none."""
        run = self.worst_run(name)
        if run is None:
            return Verdict.NOT_EVALUATED, None
        return self.judged(run, name), run.objectives[name] if run.intact else None

    @property
    def is_measured_in_use(self) -> bool:
        """Whether both objectives were measured on clusters in use."""
        runs = [run for run in self.current if run.intact and on_cluster_in_use(run)]
        measured = {name for run in runs for name in run.objectives if _measures(run, name)}
        return measured >= {"rto", "rpo"}

    @property
    def verdict(self) -> Verdict:
        """Passed when both objectives were met and every current drill has passed."""
        objectives = {self.worst(name)[0] for name in ("rto", "rpo")}
        verdicts = objectives | {run.verdict for run in self.current}
        if Verdict.FAILED in verdicts:
            return Verdict.FAILED
        if objectives == {Verdict.NOT_EVALUATED}:
            return Verdict.NOT_EVALUATED
        if verdicts == {Verdict.PASSED}:
            return Verdict.PASSED
        return Verdict.INCONCLUSIVE


def _measures(run: DrillResult, name: str) -> bool:
    """Whether a run measures this objective of its service."""
    objective = run.objectives.get(name)
    return objective is not None and objective.is_of_service and run.plan.type != "tabletop"


def _may_have_failed(run: DrillResult) -> bool:
    """Whether the run's record was modified, or the run was killed after a failure."""
    verdicts = {objective.verdict for objective in run.objectives.values()}
    verdicts |= {step.verdict for step in run.steps.values() if step.phase != "before"}
    return Verdict.FAILED in verdicts or not run.intact


def of(files: Files, runs: Sequence[DrillResult], today: date) -> list[Readiness]:
    """Returns the services in recovery order: dependencies first, then by priority and RTO."""
    entries = []
    for opened in files.impact_analyses:
        for service in opened.content.services:
            drills = [run for run in runs if run.plan.service == service.name]
            entries.append(Readiness(service, opened.content, drills, today))

    # A service without a priority comes last.
    entries.sort(key=lambda entry: (entry.service.priority or float("inf"), entry.service.rto))
    ordered: dict[int, Readiness] = {}

    def add_after_dependencies(entry: Readiness) -> None:
        if id(entry) in ordered:
            return
        for other in entries:
            if other.bia is entry.bia and other.service.name in entry.service.dependencies:
                add_after_dependencies(other)
        ordered[id(entry)] = entry

    for entry in entries:
        add_after_dependencies(entry)
    return list(ordered.values())


def commands(run: DrillResult) -> dict[str, str]:
    """Returns the command of each step by name, from the run's copy of the drill file if that is unmodified. Omits
    names that several commands share."""
    pairs = set()
    for step in drill_copy.steps({"steps": drill_copy.content(run).get("steps")}):
        # A masked command may have lost a quote.
        with suppress(ValueError):
            if step.get("command"):
                pairs.add((str(step.get("name")), _command_line(step["command"])))

    names = [name for name, _ in pairs]
    return {name: command for name, command in pairs if names.count(name) == 1}


def _command_line(command: Any) -> str:
    argv = list(map(str, command)) if isinstance(command, list) else shlex.split(str(command))
    return _commands.join(Redactor().redact(argv))


def recovery_steps(run: DrillResult) -> list[StepEntry]:
    """Returns the steps after the first fault. A runbook must not tell its reader to inject the fault."""
    steps = [
        step
        for step in run.steps.values()
        if step.phase == "steps" and step.kind not in {"parallel", "standby"}
    ]
    faults = {event.step for event in run.events if event.kind == "fault"}
    faults |= {step.id for step in steps if step.kind == "experiment"}
    first = next((index for index, step in enumerate(steps) if step.id in faults), 0)
    return [step for step in steps[first:] if step.id not in faults]
