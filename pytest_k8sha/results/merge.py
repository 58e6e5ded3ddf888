"""Merges the records of several runs and shards into one model.

For each check, cluster and test, the result that started last counts, and the others are its history. A result that was
not evaluated never replaces one that was. So a check that is rerun after a fix counts once, with its newest verdict,
and the shards of a run add up. Results of a multi-cluster check merge only for the same fleet, and filtered results
only for the same teams and namespaces. The order of the records does not matter, and duplicates count once. The results
of systems that are not on their cluster are set aside.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core.catalogue.system_checks import omitted
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.safety.hash_chain import KINDS, Line, Reader, RecordFile
from pytest_k8sha.core.upgrade import records as upgrade
from pytest_k8sha.results import copies, searches
from pytest_k8sha.results.failed_drills import FailedDrills
from pytest_k8sha.results.fields import Else, Words, moment, read, reader
from pytest_k8sha.results.model import ClusterView, Earlier, RehearsedPatch, ReportModel, Result
from pytest_k8sha.results.ownership import owners
from pytest_k8sha.results.recovery.restore_log import RestoreLog, cluster_uid
from pytest_k8sha.results.run_view import Digest, RunView, Teardown

_PATCHES = reader(Annotated[dict[str, Annotated[RehearsedPatch, Else()]], Else({})])
_UNREAD = reader(Annotated[dict[str, dict[str, str]], Else({})])
_text = reader(Words)
_EARLIEST = datetime.min.replace(tzinfo=UTC)

Entry = tuple[datetime, int, str, Result]
"""A result with its sort key: its start time, and the number and hash of its line."""


def merge(records: Iterable[RecordFile]) -> ReportModel:
    """Merges the records into one model. Lines with missing fields still count."""
    merger = _Merger()
    for record in sorted(
        records, key=lambda record: (record.lines[0]["time"] if record.lines else "", record.head)
    ):
        merger.add(record)
    return merger.model()


@garbage_collection.paused()
def merge_files(paths: Iterable[Path]) -> ReportModel:
    """Like `merge`, but keeps only one line in memory at a time. Raises `UsageError` for a file that is not a
    record."""
    merger = _Merger()
    for path in sorted(paths, key=_beginning):
        merger.add(Reader(path))
    return merger.model()


def _beginning(path: Path) -> tuple[str, str, str]:
    """Returns a sort key that orders records by their first line."""
    first = next(Reader(path).lines, None)
    if first:
        return (first["time"], first["hash"], str(path))
    return ("", "", str(path))


class _Merger:
    """Takes records one line at a time, and builds one model from them."""

    def __init__(self) -> None:
        self.seen: dict[str, RunView] = {}
        """The run of each line that was read, by the line's hash."""
        self.results: list[tuple[RunView, Entry]] = []
        self.causes: dict[int, dict[str, Any]] = {}
        """The fields ``cause`` and ``selected`` of the results that have them, by the ``id`` of the result."""
        self.facts: dict[str, tuple[str, dict[str, Any]]] = {}
        """The newest description of each cluster, with its time."""
        self.uids: dict[str, dict[str, None]] = {}
        self.twins: set[tuple[int, str]] = set()
        """The ``id`` of a run, and the name of one of its clusters."""
        self.runs: list[RunView] = []
        self.digests: list[Digest] = []
        self.teardowns: list[Teardown] = []
        self.notes: list[str] = []
        self.drills = FailedDrills()
        self.restores = RestoreLog()
        self.patches: dict[tuple[str, str], RehearsedPatch] = {}
        self.dependencies: dict[str, DependencyMap] = {}
        self.unread: dict[int, dict[str, dict[str, str]]] = {}
        """What could not be listed, by the ``id`` of the run and by cluster."""

    def add(self, record: RecordFile | Reader) -> None:
        """Adds the lines of a record that were not seen before, and its digest."""
        run: RunView | None = None
        for line in record.lines:
            if line["hash"] in self.seen:
                run = self.seen[line["hash"]]  # a prefix of a record that is also given in full
                continue
            if line["kind"] == "run.start" or run is None:
                run = self._start(line)
            self.seen[line["hash"]] = run
            self._line(line, run)
            self.restores.add(line, run.id)

        problems = tuple(str(problem) for problem in record.problems)
        if not record.length:  # the run died before its first line, so its scope is unknown
            self.runs.append(RunView("unknown", crashed=True))
        elif any(
            (d.head, d.length, d.problems) == (record.head, record.length, problems)
            for d in self.digests
        ):
            return  # the same record was given twice

        # A last line that a crash cut off is no sign of a change.
        intact = all(problem.kind == "cut" for problem in record.problems)
        self.digests.append(Digest(record.path, record.head, record.length, intact, problems))

    def _start(self, line: Line) -> RunView:
        """Begins a run, at its ``run.start`` or at the first line of a record that lacks one."""
        data = upgrade.run_start(line["data"]) if line["kind"] == "run.start" else {}
        run = read(RunView, {**data, "id": data.get("run") or "unknown", "started": line["time"]})
        run.crashed = True  # until its end is read
        self.runs.append(run)
        return run

    def _line(self, line: Line, run: RunView) -> None:
        """Adds one line of a run, according to its kind."""
        data = line["data"]
        match line["kind"]:
            case "result":
                result = recorded_result(data, line["time"], run.id)
                result.namespaces = run.namespaces
                result.teams = run.teams
                if "cause" in data:
                    self.causes[id(result)] = {
                        "cause": data["cause"],
                        "selected": data.get("selected"),
                    }

                run.results += 1
                self.results.append(
                    (run, (moment(result.started) or _EARLIEST, line["seq"], line["hash"], result))
                )
            case "cluster":
                self._cluster(_text(data.get("name")), line["time"], data, run)
            case "drill.start" | "drill.end":
                self.drills.add(line, run.id)
            case "patches":
                self.patches |= {
                    (run.id, key): p for key, p in _PATCHES(data.get("patches")).items()
                }
            case "dependencies":
                name = _text(data.get("cluster"))
                self.dependencies[name] = self.dependencies.get(name, DependencyMap()).with_line(
                    data
                )
            case "teardown":
                self.teardowns.append(read(Teardown, {**data, "run": run.id}))
            case "note":
                self.notes.append(_text(data.get("text")))
            case "run.end":
                end = read(RunView, data)
                run.crashed = False
                run.ended = line["time"]
                run.interrupted = end.interrupted
                run.duration = end.duration
                run.exitstatus = end.exitstatus
                run.other_failures = end.other_failures
                self.unread[id(run)] = _UNREAD(data.get("unread"))
            case kind if kind not in KINDS:
                note = f"Lines of the kind {kind!r} are not shown: a newer release wrote them. Upgrade pytest-k8sha."
                if note not in self.notes:
                    self.notes.append(note)
            case _:
                pass

    def _cluster(self, name: str, time: str, data: dict[str, Any], run: RunView) -> None:
        """Adds the line that describes a cluster of a run."""
        if copies.is_twin(data):
            self.twins.add((id(run), name))

        uid = cluster_uid(data)
        if uid:
            self.uids.setdefault(name, {})[uid] = None
        # A cluster that a run creates has a new UID each time. Without it, the results of reruns still merge.
        if uid or data.get("made"):
            run.uids[name] = "" if data.get("made") else uid
        if name not in self.facts or self.facts[name][0] <= time:
            self.facts[name] = (time, data)

    def model(self) -> ReportModel:
        """Returns the model of all records that were added."""
        results, absent = self._set_aside(self._effective_results())
        facts = {name: data for name, (_, data) in self.facts.items()}
        of_cluster = owners.by_cluster(facts)
        for result in results:
            if result.cluster in of_cluster:
                result.findings = of_cluster[result.cluster].assign(result.findings, result.suite)

        model = ReportModel(
            results,
            self._clusters(results, facts),
            self.runs,
            self.digests,
            self.teardowns,
            self.notes,
            absent,
            failed_drills=self.drills.results(),
            patches=self.patches,
            dependencies=self.dependencies,
            restores=self.restores.restores(),
        )
        if not model.verified:
            model.restores = [restore.from_changed_record() for restore in model.restores]

        selections = list(dict.fromkeys(result.selection for result in results))
        if len(selections) == 1 and selections[0]:
            from pytest_k8sha.results.ownership.teams import narrow

            # A run filters only its results. The facts and notes of its record can still name other teams.
            return narrow(model, selections[0])

        for selection in selections:
            if selection:
                model.notes.append(f"Some results are filtered to {selection}.")
        return model

    def _effective_results(self) -> list[Result]:
        """Returns the result that counts for each check, cluster, test and filter."""
        by_identity: dict[tuple[object, ...], list[Entry]] = {}
        for run, entry in self.results:
            *_, result = entry
            result.unread = self.unread.get(id(run), {}).get(result.cluster)
            # A result without a cluster is about all clusters of its run.
            names = [result.cluster] if result.cluster else run.clusters
            result.on_copy |= any((id(run), name) in self.twins for name in names)
            clusters = sorted((name, self._uid(name, run)) for name in names)
            identity = (
                result.check,
                result.cluster,
                result.current_nodeid,
                result.selection,
                *clusters,
            )
            by_identity.setdefault(identity, []).append(entry)

        results = [_effective_result(entries) for entries in by_identity.values()]
        results.sort(key=lambda result: (result.suite, result.check, result.nodeid, result.cluster))
        return results

    def _clusters(
        self, results: list[Result], facts: dict[str, dict[str, Any]]
    ) -> list[ClusterView]:
        """Returns the clusters in the order of the runs, then any others by name."""
        by_cluster = grouped((result.cluster, result) for result in results)
        declared = [name for run in self.runs for name in run.clusters]
        names = list(dict.fromkeys([*declared, *sorted({*facts, *by_cluster})]))
        names.sort(key=lambda name: not name)  # results without a single cluster come last

        unassigned = by_cluster.get("", [])
        used_by = grouped((name, result) for result in unassigned for name in result.clusters)

        views = []
        for name in names:
            uids = tuple(self.uids.get(name, ()))
            view = ClusterView(name, by_cluster.get(name, []), facts.get(name, {}), uids)
            if used_by:
                view.fleet_results = used_by.get(name, [])
            else:
                view.fleet_results = self._inferred_fleet_results(view, unassigned)
            views.append(view)
        return views

    def _inferred_fleet_results(
        self, cluster: ClusterView, unassigned: list[Result]
    ) -> list[Result]:
        """Returns those of the results without a single cluster whose test used this one."""
        if cluster.results or not cluster.facts:
            return []

        # No result names its clusters. A cluster without results was started for the tests of its fleet.
        runs = {run.id for run in self.runs if cluster.name in run.clusters}
        return [result for result in unassigned if result.run in runs]

    def _set_aside(self, results: list[Result]) -> tuple[list[Result], list[Result]]:
        """Returns the results that reports show, and those of absent systems."""
        fields = [
            {"cluster": r.cluster, "verdict": r.verdict, **self.causes.get(id(r), {})}
            for r in results
        ]
        shown = []
        absent = []
        for result, is_omitted in zip(results, omitted(fields), strict=True):
            if is_omitted:
                absent.append(result)
            else:
                shown.append(result)
        return shown, absent

    def _uid(self, name: str, run: RunView) -> str:
        """Returns the UID of a run's cluster. If its record lacks it, uses the UID on which the other records agree."""
        if name in run.uids:
            return run.uids[name]
        uids = {other.uids[name] for other in self.runs if name in other.uids}
        return uids.pop() if len(uids) == 1 else "unknown"


def _effective_result(entries: list[Entry]) -> Result:
    """Returns the newest evaluated result, or else the newest, with the others as its history."""
    results = [entry[-1] for entry in sorted(entries, key=lambda entry: entry[:-1], reverse=True)]
    evaluated = (result for result in results if result.verdict is not Verdict.NOT_EVALUATED)
    effective = next(evaluated, results[0])

    replaced = [result for result in results if result is not effective]
    effective.history = tuple(Earlier(r.verdict, r.started, r.run) for r in replaced)
    return effective


def recorded_result(data: dict[str, Any], time: str, run: str) -> Result:
    """Builds a result from the data of a line that was written at ``time``."""
    result = read(Result, {**upgrade.result(data), "run": run})
    result.title = result.title or result.name
    result.on_copy |= result.check.startswith(copies.REHEARSALS)
    result.started = result.started or time
    searches.rate(result)
    return result
