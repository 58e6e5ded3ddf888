"""Collects workloads and evidence from records, and builds the table.

The table has a row for each workload and a column for each fault. A cell is ``proved`` if an experiment or a drill
showed that the workload survives that fault, ``failed`` if one showed that it does not, and otherwise ``never``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import declared_trials
from pytest_k8sha.core.text import plural
from pytest_k8sha.nightly.history.fault_table import commands, drills, trials
from pytest_k8sha.nightly.history.fault_table.evidence import FAULTS, Evidence, Ref, identity
from pytest_k8sha.results import copies
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.tracking.coverage import Workloads

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.nightly.history.fault_table.commands import Command
    from pytest_k8sha.results.model import ReportModel


@dataclass(frozen=True)
class Cell:
    """What is known about one workload and one fault.

    ``evidence`` is the failure or the last proof. A cell that is not proved has a command, unless a drill failed.
    """

    fault: str
    evidence: Evidence | None = None
    command: Command | None = None

    @property
    def state(self) -> str:
        if self.evidence is None:
            return "never"
        return "proved" if self.evidence.passed else "failed"


@dataclass(frozen=True)
class Row:
    cluster: str
    workload: Ref
    team: str
    cells: tuple[Cell, ...]


@dataclass(frozen=True)
class FaultTable:
    """The table of service by fault.

    Rows with a failure come first. ``notes`` name what the table lacks.
    """

    rows: list[Row]
    notes: list[str]
    faults: tuple[str, ...] = FAULTS

    def count(self, state: str) -> int:
        """Returns the number of cells in a state."""
        return sum(cell.state == state for row in self.rows for cell in row.cells)

    def commands(self, limit: int | None = None) -> dict[Command, int]:
        """Numbers the distinct commands of the first ``limit`` rows, from 1."""
        distinct = dict.fromkeys(
            cell.command for row in self.rows[:limit] for cell in row.cells if cell.command
        )
        return {command: number for number, command in enumerate(distinct, start=1)}


@dataclass
class _Cluster:
    """What the records say about one cluster. ``option`` has the arguments that select it in a command."""

    facts: Mapping[str, Any]
    option: tuple[str, ...]
    workloads: set[Ref] = field(default_factory=set)
    listed: datetime | None = None
    """When a run last listed all workloads."""
    unnamed: int = 0
    """How many of its workloads no record names."""
    evidence: dict[Ref, dict[tuple[str, str], Evidence]] = field(default_factory=dict)
    """The latest evidence for each workload, by fault and source."""

    def add(self, workload: Ref, evidence: Evidence) -> None:
        """Keeps the evidence if it is the latest of its kind. At the same time, a failure wins."""
        latest = self.evidence.setdefault(workload, {})
        key = evidence.fault, evidence.source
        old = latest.get(key)
        if old is None or (old.time, not old.passed) < (evidence.time, not evidence.passed):
            latest[key] = evidence

        # A workload that a later listing lacks has been deleted.
        if self.listed is None or self.listed < evidence.time:
            self.workloads.add(workload)

    def update_workloads(self, workloads: Workloads, *, is_filtered: bool) -> None:
        """Adds the workloads that a run saw. A complete listing replaces those of its namespaces."""
        if workloads.complete:
            self.workloads = {w for w in self.workloads if not workloads.in_scope(w.namespace)}
            if not workloads.namespaces:
                self.listed = moment(workloads.started)

        self.workloads.update(filter(None, map(Ref.parse, workloads.running)))
        if not (workloads.namespaces or is_filtered):
            self.unnamed = max(0, workloads.count - len(self.workloads))


class Collector:
    """Builds the table from runs, which must be added oldest first, and then drills. Keeps only the latest evidence."""

    def __init__(self) -> None:
        self._clusters: dict[str, _Cluster] = {}
        self._current: dict[str, _Cluster] = {}
        """The cluster that each name last referred to. A replaced cluster has no rows."""
        self._notes: dict[str, None] = {}

    def add_run(self, model: ReportModel) -> None:
        """Adds the workloads of a run, and what its experiments prove."""
        if not model.verified:
            self._notes["A record is damaged, so it proves nothing."] = None
            return

        finished = {run.id for run in model.runs if not run.crashed}
        for view in model.clusters:
            if copies.is_twin(view.facts):
                self._note_copy(view.name)
                continue
            # The name stood for several existing clusters, so its results cannot be attributed.
            is_ambiguous = len(view.uids) > 1 and not view.facts.get("made")
            if is_ambiguous or not identity(view.facts):
                continue

            argv = next((run.argv for run in reversed(model.runs) if view.name in run.clusters), ())
            cluster = self._cluster(view.facts, argv)
            workloads = Workloads(view.results)
            if workloads.running:
                cluster.facts = view.facts
                cluster.option = commands.cluster_option(view.facts, argv)
                cluster.update_workloads(workloads, is_filtered=bool(model.selection))
                self._current[view.name] = cluster

            for result in view.results:
                if result.on_copy:
                    continue
                is_finished = result.run in finished
                proofs = trials.evidence(
                    result, cluster.workloads, view.facts, finished=is_finished
                )
                for workload, evidence in list(proofs):  # adding one changes `cluster.workloads`
                    cluster.add(workload, evidence)

    def add_drill(self, drill: DrillResult) -> None:
        """Adds what a drill proves. If that is nothing, a note says why."""
        twins = [name for name, facts in drill.clusters.items() if copies.is_twin(facts)]
        if twins:
            self._note_copy(twins[0])
            return

        outcomes = list(drills.evidence(drill, lambda facts: self._cluster(facts).workloads))
        for facts, workload, evidence in outcomes:
            if identity(facts):
                self._cluster(facts).add(workload, evidence)

        if not outcomes:
            reason = "its record is damaged" if not drill.intact else f"it is {drill.verdict}"
            if drill.intact and drill.verdict in {"passed", "failed"}:
                reason = (
                    "its record shows no fault that affected a workload. A drill names its workload with "
                    "`probe.ready` or `service: NAMESPACE/NAME`"
                )

            note = f"The drill {drill.plan.name} of {drill.started:%Y-%m-%d} is not in the table: {reason}."
            self._notes[note] = None

    def _note_copy(self, name: str) -> None:
        note = f"Results on a copy of {name} are not in the table: they prove no fault for the cluster."
        self._notes[note] = None

    def _cluster(self, facts: Mapping[str, Any], argv: tuple[str, ...] = ()) -> _Cluster:
        """Returns the entry of a cluster, and creates it if it is new.

        It is found by its UID first: a kept cluster can also be used through its context, by another name.
        """
        keys = [key for key in (str(facts.get("uid") or ""), identity(facts)) if key]
        cluster = next((self._clusters[key] for key in keys if key in self._clusters), None)
        if cluster is None:
            cluster = _Cluster(facts, commands.cluster_option(facts, argv))
            self._current.setdefault(str(facts.get("name")), cluster)
        elif facts.get("made") and not cluster.facts.get("made") and argv:
            cluster.facts = facts
            cluster.option = commands.cluster_option(facts, argv)

        self._clusters.update(dict.fromkeys(keys, cluster))
        return cluster

    def table(
        self,
        team_of: Callable[[str, Ref], str] = lambda *_: "",
        selected: Callable[[str, str], bool] = lambda *_: True,
    ) -> FaultTable:
        """Returns the table. ``team_of`` takes a cluster's name and a workload, ``selected`` a team and a namespace."""
        # A cluster can have several names. It is shown under the first.
        current = {
            id(cluster): (name, cluster) for name, cluster in reversed(self._current.items())
        }

        rows = []
        notes = list(self._notes)
        for name, cluster in current.values():
            for workload in cluster.workloads:
                team = team_of(name, workload)
                if selected(team, workload.namespace):
                    cells = tuple(_cell(cluster, workload, fault) for fault in FAULTS)
                    rows.append(Row(name, workload, team, cells))

            if cluster.unnamed:
                notes.append(
                    f"{plural(cluster.unnamed, 'workload')} of {name} with no finding may be missing: a record names "
                    "only 50 passed subjects for each check. A run with --namespace adds those of a namespace."
                )

        for cluster in self._clusters.values():
            if cluster.evidence and id(cluster) not in current:
                name = str(cluster.facts.get("name"))
                notes.append(
                    f"Trials on another cluster with the name {name} do not count for the current one."
                )

        rows.sort(key=_row_order)
        return FaultTable(rows, list(dict.fromkeys(notes)))


def _row_order(row: Row) -> tuple[bool | str, ...]:
    has_failure = any(cell.state == "failed" for cell in row.cells)
    workload = row.workload
    return not has_failure, row.cluster, workload.namespace, workload.name, workload.kind


def _cell(cluster: _Cluster, workload: Ref, fault: str) -> Cell:
    """Returns the cell for a workload and a fault.

    A failure stands until the check or drill that failed has passed.
    """
    of_workload = cluster.evidence.get(workload, {}).values()
    latest = [evidence for evidence in of_workload if evidence.fault == fault]
    latest.sort(key=lambda evidence: evidence.time)

    failures = [evidence for evidence in latest if not evidence.passed]
    if failures:
        checks = sorted(each.source for each in failures if each.source in declared_trials())
        if not checks:  # only drills failed
            return Cell(fault, failures[-1])

        again = commands.command(fault, workload, cluster.facts, cluster.option, checks)
        return Cell(fault, failures[-1], again)

    proofs = [evidence for evidence in latest if evidence.sufficient]
    if proofs:
        return Cell(fault, proofs[-1])

    return Cell(fault, None, commands.command(fault, workload, cluster.facts, cluster.option))
