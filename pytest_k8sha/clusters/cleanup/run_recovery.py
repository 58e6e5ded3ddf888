"""Cleans up after one run, from the entries that are still open in its journals.

The steps run in this order: end the run's workers, undo its faults, delete its objects on the clusters that outlive
it, and stop the clusters and processes that it started. A step that fails is listed in `Recovered.remains`, and the
others continue. The run's folder is removed only if nothing remains, so that a later recovery can try again.
"""

from __future__ import annotations

import shutil
import signal
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup.sweep import Sweep
from pytest_k8sha.clusters.cleanup.undo import OutOfClusterUndo, Undo
from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState, Progress
from pytest_k8sha.clusters.run import UNFINISHED
from pytest_k8sha.clusters.runs import is_running
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.runtime.processes import ProcessId, processes_by_path
from pytest_k8sha.core.safety import journal

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cleanup.undo import Way, Ways
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.core.settings import Settings

WORKER_GRACE = 3.0
"""Seconds that a worker gets to notice that its controller is gone and exit."""


class ClusterRecreated(EnvironmentFailure):
    """The name now belongs to a different cluster, which cannot hold anything from the run."""


@dataclass
class Recovered:
    """The result of cleaning up one run. ``removed`` lists the deleted resources, ``remains`` the others with the
    reason, and ``ending`` the namespaces that are still terminating. ``copies`` are objects that have the run's label
    but are not in its journal; they are not deleted. A ``running`` run is not touched."""

    run: str
    running: bool = False
    removed: list[str] = field(default_factory=list)
    remains: list[str] = field(default_factory=list)
    ending: list[str] = field(default_factory=list)
    copies: list[str] = field(default_factory=list)

    def as_dict(self) -> dict[str, object]:
        return dict(vars(self))


@dataclass
class RunRecovery:
    """The clean-up after the run in ``folder``.

    ``ways`` are the undo handlers by name. With ``dry_run`` it only reports. Without ``patient`` it
    does not wait for the namespaces on a kept cluster to terminate.
    """

    folder: Path
    settings: Settings
    registry: Registry
    progress: Progress
    ways: Ways | None = None
    dry_run: bool = False
    patient: bool = True

    def __post_init__(self) -> None:
        self._replays: list[journal.Replay] = []
        self._result = Recovered(self.folder.name.removesuffix(UNFINISHED).lstrip("."))

    def run(self) -> Recovered:
        """Removes all that a dead run left, and then its folder. Does not touch a run that is still active."""
        if is_running(self.folder):
            self._result.running = True
            return self._result

        self.progress(f"run {self._result.run}")
        paths = self._journal_paths()
        self._end_workers(paths)

        # Read the journals only now, because a worker may write until it exits.
        self._replays = [journal.read(path) for path in paths]
        self._try(self._undo_faults)
        self._try(self._delete_objects)
        self._stop_clusters_and_processes()

        if not self._result.remains and not self.dry_run:
            shutil.rmtree(self.folder, ignore_errors=True)
            if self.folder.exists():
                self._result.remains.append(f"folder {self.folder}: it cannot be removed")
        return self._result

    def sweep(self) -> Recovered:
        """Undoes the run's faults and deletes its objects. Stops no cluster and no process."""
        self._replays = [journal.read(path) for path in self._journal_paths()]
        self._undo_faults()
        self._delete_objects()
        return self._result

    def _journal_paths(self) -> list[Path]:
        return sorted(self.folder.glob("journal*.jsonl"))

    def _end_workers(self, paths: list[Path]) -> None:
        """Waits for the run's other processes, and kills those that do not exit. The recovering process may itself have
        joined the run, and does not kill itself."""
        this_process = ProcessId.own()
        for path in paths:
            worker = journal.read(path).owner
            if worker is None or worker == this_process or not worker.alive:
                continue

            name = f"process {worker.pid} ({path.stem.removeprefix('journal-')})"
            if self.dry_run or worker.wait(WORKER_GRACE) or worker.end(WORKER_GRACE):
                self._result.removed.append(name)
            else:
                self._result.remains.append(f"{name}: it does not exit")

    def _open_entries(self, kind: str) -> list[journal.Entry]:
        entries = []
        for replay in self._replays:
            entries += [entry for entry in replay.open if entry.what == kind]
        return entries

    def _stop_clusters_and_processes(self) -> None:
        """Stops the clusters that the run created, and processes that belong to no cluster."""
        clusters = self._open_entries("cluster")
        folders = {entry.data.get("place") for entry in clusters}
        for entry in clusters:
            self._try(partial(self._delete_cluster, entry))

        for entry in self._open_entries("process"):
            if entry.data.get("place") not in folders:
                name = f"process {entry.data.get('pid')} ({entry.data.get('role', 'unknown')})"
                self._remove(name, partial(_end_process, entry.data))

    def _delete_cluster(self, entry: journal.Entry) -> None:
        state = ClusterState.announced(entry.data)
        if state.made:
            provider = self.registry.get(state.provider)
            self._remove(f"cluster {state.name}", partial(provider.delete, state))

    def _try(self, step: Callable[[], None]) -> None:
        """Runs a step. If it cannot start (say, only a plugin knows its provider), the other steps continue."""
        try:
            step()
        except K8shaError as error:
            self._result.remains.append(str(error))

    def _remove(self, name: str, action: Callable[[], None]) -> None:
        """Runs the action that removes ``name``, and lists that as removed or as remaining."""
        if not self.dry_run:
            try:
                with suppress(ClusterRecreated):  # the faults ended with the old cluster
                    action()
            except (K8shaError, OSError) as error:
                self._result.remains.append(f"{name}: {error}")
                return

        self._result.removed.append(name)

    def _undo_faults(self) -> None:
        """Undoes all faults on clusters that outlive the run, and the faults that may outlive other clusters."""
        faults = self._open_entries("fault")
        cluster_names = dict.fromkeys(str(entry.data.get("cluster")) for entry in faults)

        last_steps = []
        for name in cluster_names:
            entries = [entry for entry in faults if entry.data.get("cluster") == name]
            last_steps += self._undo_faults_of(name, entries)

        for step in last_steps:
            step()

    def _undo_faults_of(self, name: str, entries: list[journal.Entry]) -> list[Callable[[], None]]:
        """Undoes the faults of one cluster, and returns the steps that must wait until all clusters are done."""
        outside = []
        for entry in entries:
            handler = self._handler(entry)
            if isinstance(handler, OutOfClusterUndo):
                outside.append((entry, handler))

        state = self._state_of(name)
        is_ephemeral = state is None or self._belongs_to_run(state)
        if is_ephemeral and not outside:
            return []  # the faults end with the cluster

        is_gone = state is None or self._is_gone(state, "faults")  # None if that is unknown
        lasting_cluster = state if is_gone is False and not is_ephemeral else None
        if lasting_cluster:
            self._heal(lasting_cluster, entries)

        last_steps: list[Callable[[], None]] = []
        for entry, undo in outside:
            if undo.inside and not lasting_cluster:
                continue

            step = partial(self._undo_outside_cluster, entry, undo, cluster_gone=is_gone is True)
            if undo.last:
                last_steps.append(step)
            else:
                step()

        if lasting_cluster:
            with_requests = [entry for entry in entries if "undo" in entry.data]
            self._undo_through_api(lasting_cluster, with_requests)
        return last_steps

    def _heal(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        """Undoes the faults that the provider injected. Their entries have no undo requests."""
        faults = self.registry.get(state.provider).faults(state)
        if faults is not None and any("undo" not in entry.data for entry in entries):
            self._remove(f"faults on cluster {state.name}", faults.heal)

    def _undo_through_api(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        """Undoes the faults one by one, the newest first. This comes last: another fault may have blocked the API
        server or its network."""
        for entry in entries:
            if not isinstance(self._handler(entry), OutOfClusterUndo):
                self._remove(_fault_name(entry), partial(self._undo, state, entry))

    def _handler(self, entry: journal.Entry) -> Way | OutOfClusterUndo | None:
        """Returns the undo handler that a fault's entry names; None if it names none, or an unknown
        one.
        """
        way = entry.data.get("way")
        # Testing the truth of the mapping would import the handlers of all systems, of which one may be broken.
        if way and self.ways is not None:
            return self.ways.get(str(way.get("of")))
        return None

    def _undo_outside_cluster(
        self, entry: journal.Entry, undo: OutOfClusterUndo, *, cluster_gone: bool
    ) -> None:
        """Undoes a fault outside of its cluster. With ``cluster_gone`` a failed undo names the folder to delete."""

        def take() -> None:
            try:
                self._report(entry, undo.take(entry.data["way"]))
            except K8shaError as error:
                if not cluster_gone:
                    raise
                remedy = f"if the fault ended when its cluster was deleted, delete {self.folder}"
                raise EnvironmentFailure(str(error), remedy=remedy) from error

        self._remove(_fault_name(entry), take)

    def _undo(self, state: ClusterState, entry: journal.Entry) -> None:
        """Sends the undo requests of one fault, and then calls its handler if it has one."""
        undo = self._handler(entry)
        details = entry.data.get("way")
        cluster = self._connect(state, [entry])
        cluster.guard.ceiling = Impact.DISRUPT  # the fault could only be injected at this ceiling
        for step in Undo.read(entry.data):
            step.send(cluster.client)

        if details is None:
            return
        if undo is None or isinstance(undo, OutOfClusterUndo):
            raise EnvironmentFailure(
                "no undo handler is installed for this fault", value=details.get("of")
            )

        self._report(entry, undo(cluster, details))

    def _report(self, entry: journal.Entry, message: str | None) -> None:
        if message:
            self.progress(f"fault on {entry.data.get('on')}: {message}")

    def _delete_objects(self) -> None:
        """Deletes what the run created on clusters that outlive it."""
        objects = self._open_entries("object")
        by_cluster = grouped((str(entry.data["cluster"]), entry) for entry in objects)
        for name, entries in by_cluster.items():
            gone_with_cluster = f"objects on cluster {name}: the cluster itself is gone"
            state = self._state_of(name)
            if state is None:
                # Contexts are stored in the run's folder, so this is a kept cluster that `k8sha down` deleted.
                self._result.removed.append(gone_with_cluster)
                continue
            if self._belongs_to_run(state):
                continue  # they are deleted with their cluster

            is_gone = self._is_gone(state, "objects")  # None if that is unknown
            if is_gone:
                self._result.removed.append(gone_with_cluster)
            elif is_gone is False:
                self.progress(f"run {self._result.run}: objects on cluster {name}")
                self._delete_objects_on(state, entries)

    def _delete_objects_on(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        result = self._result
        try:
            cluster = self._connect(state, entries)
            cluster.guard.ceiling = Impact.EXERCISE
            ending = None if self.patient or not state.made else result.ending
            sweeper = Sweep(
                cluster, result.removed, result.remains, dry_run=self.dry_run, ending=ending
            )
            sweeper.run(entry.data for entry in entries)
            result.copies += sweeper.copies
        except ClusterRecreated as error:
            result.removed.append(f"objects on cluster {state.name}: {error.problem}")
        except K8shaError as error:
            result.remains.append(f"objects on cluster {state.name}: {error}")

    def _connect(self, state: ClusterState, entries: list[journal.Entry]) -> ConnectedCluster:
        """Returns the cluster if it matches the entries. Raises `ClusterRecreated` and other `K8shaError`."""
        private = self.folder / "private"
        private.mkdir(mode=0o700, exist_ok=True)
        label = next((replay.label for replay in self._replays if replay.label), "")
        run = Run(id=self._result.run, owner=label, expires=int(clock.epoch()) + 600)
        cluster = ConnectedCluster(
            state, self.registry.get(state.provider), run=run, private=private
        )

        # The uid of kube-system identifies a cluster; its name may belong to another one by now.
        recorded_uids = {str(entry.data["uid"]) for entry in entries if entry.data.get("uid")}
        uid = cluster.client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
        if not recorded_uids or uid in recorded_uids:
            return cluster

        if state.made:
            raise ClusterRecreated("the cluster itself is gone, and was recreated")
        raise EnvironmentFailure(
            f"its name points to another cluster now ({uid}, not {min(recorded_uids)})"
        )

    def _is_gone(self, state: ClusterState, leftovers: str) -> bool | None:
        """Returns whether a cluster is gone, along with the run's leftovers. Returns None if that is unknown: the
        leftovers and their journal then remain."""
        try:
            return self.registry.get(state.provider).gone(state)
        except K8shaError as error:
            self._result.remains.append(f"{leftovers} on cluster {state.name}: {error}")
            return None

    def _state_of(self, name: str) -> ClusterState | None:
        """Returns the state of the run's cluster, or else of the kept cluster, of this name."""
        for folder in (self.folder / "clusters" / name, self.settings.fleets / name):
            if (folder / STATE_FILE).exists():
                return ClusterState.load(folder)
        return None

    def _belongs_to_run(self, state: ClusterState) -> bool:
        """Returns whether the run created this cluster, so that everything in it is deleted with it."""
        return state.made and Path(state.place).is_relative_to(self.folder)


def _fault_name(entry: journal.Entry) -> str:
    return f"fault on {entry.data.get('on')} of cluster {entry.data.get('cluster')}"


def _end_process(data: dict[str, object]) -> None:
    """Ends the process of a journal entry, and the other programs that run from its folder."""
    pid = data.get("pid")
    created = data.get("created")
    if isinstance(pid, int) and isinstance(created, float):
        identity = ProcessId(pid, created)
        # A frozen process would not handle SIGTERM.
        identity.signal(signal.SIGCONT)
        identity.end(5.0)

    # Some processes have children whose PIDs are not journalled.
    folder = data.get("place")
    programs = data.get("kin")
    if isinstance(folder, str) and isinstance(programs, list):
        for other in processes_by_path(Path(folder), programs=programs):
            other.end(5.0)

    if isinstance(folder, str) and data.get("role") == "probe":
        # It holds the probe's keys, outside the run's folder.
        shutil.rmtree(folder, ignore_errors=True)
