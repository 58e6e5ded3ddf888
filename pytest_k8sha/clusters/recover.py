"""`k8sha recover`: replays the journals of dead runs in reverse, until nothing of those runs is left.

It is idempotent. It deletes an object only if it carries the run's id, a cluster only if the journal says that the run
was creating it, and a kept cluster only if `k8sha up` was killed before it finished. Active runs are not touched.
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

from filelock import FileLock, Timeout

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState, Progress
from pytest_k8sha.clusters.provisioner import unfinished_cluster
from pytest_k8sha.clusters.run import UNFINISHED
from pytest_k8sha.clusters.runs import ENDING, folders, is_running, pending
from pytest_k8sha.clusters.sweep import GONE_DEADLINE, Sweep
from pytest_k8sha.clusters.undo import OutOfClusterUndo, Undo
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.processes import ProcessId, processes_by_path
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import parallel_map

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.undo import Way, Ways

LOCK_DEADLINE = 600.0
"""Seconds to wait for another `k8sha recover`."""

WORKER_GRACE = 3.0
"""Seconds that a worker gets to notice that its controller is gone and exit."""


class ClusterRecreated(EnvironmentFailure):
    """The name now belongs to a different cluster, which cannot hold anything from the run."""


@dataclass
class Recovered:
    """The result of cleaning up one run. ``removed`` lists the deleted resources, ``remains`` the others with the
    reason, and ``ending`` the namespaces that are still terminating. A ``running`` run is not touched."""

    run: str
    running: bool = False
    removed: list[str] = field(default_factory=list)
    remains: list[str] = field(default_factory=list)
    ending: list[str] = field(default_factory=list)

    def as_dict(self) -> dict[str, object]:
        return dict(vars(self))


def recover(
    settings: Settings,
    registry: Registry,
    progress: Progress,
    *,
    dry_run: bool = False,
    ways: Ways | None = None,
) -> list[Recovered]:
    """Cleans up after every run that ended without doing so. With ``dry_run`` it only reports. ``ways`` are the undo
    handlers for faults that requests alone cannot undo; a fault without a handler remains.

    Raises `EnvironmentFailure` if another `k8sha recover` does not finish, or the state folder is not writable.
    """
    if not settings.state.exists():
        return []

    lock = FileLock(settings.state / "recover.lock")
    try:
        with lock.acquire(timeout=LOCK_DEADLINE):
            recovered = [
                _Recovery(folder, settings, registry, progress, dry_run=dry_run, ways=ways).run()
                for folder in folders(settings.runs)
            ]
            unfinished = [
                _remove_unfinished(f, registry, progress, dry_run=dry_run)
                for f in folders(settings.fleets)
            ]
    except Timeout as error:
        raise EnvironmentFailure(
            f"another k8sha recover held {lock.lock_file} for {LOCK_DEADLINE:.0f} s"
        ) from error
    except OSError as error:
        problem = f"{settings.state} cannot be cleaned up ({error})"
        raise EnvironmentFailure(problem, remedy="run it as the owner of that folder") from error

    return [*recovered, *filter(None, unfinished)]


def recover_run(folder: Path, registry: Registry, progress: Progress, handlers: Ways) -> Recovered:
    """Like `recover`, but for one run."""
    return _Recovery(folder, Settings.from_environment(), registry, progress, ways=handlers).run()


def sweep(
    folder: Path,
    settings: Settings,
    registry: Registry,
    progress: Progress,
    *,
    ways: Ways | None = None,
    patient: bool = True,
) -> Recovered:
    """Undoes a run's faults and deletes its objects on the clusters that outlive it.

    The run calls it after its workers have exited. It stops no cluster and no process. Without ``patient``, namespaces
    on kept clusters terminate later, and the journal must stay until `settle` finds them gone.
    """
    recovery = _Recovery(folder, settings, registry, progress, ways=ways, patient=patient)
    result = recovery.sweep()
    if result.ending:
        (folder / ENDING).touch()
    return result


def settle(
    settings: Settings, registry: Registry, progress: Progress, *, patient: bool = False
) -> list[Recovered]:
    """Removes the folders of earlier runs whose namespaces are gone by now, and returns the overdue runs."""
    overdue = []
    for folder in folders(settings.runs):
        marker = folder / ENDING
        if not marker.exists() or is_running(folder):
            continue

        recovery = _Recovery(folder, settings, registry, progress, patient=patient)
        result = recovery.sweep()
        if not result.remains and not result.ending:
            shutil.rmtree(folder, ignore_errors=True)
        elif result.remains or clock.epoch() - marker.stat().st_mtime > GONE_DEADLINE:
            result.remains += [
                f"namespace {name}: it is still being deleted" for name in result.ending
            ]
            overdue.append(result)
    return overdue


def _remove_unfinished(
    folder: Path, registry: Registry, progress: Progress, *, dry_run: bool
) -> Recovered | None:
    """Removes a kept cluster whose creation was killed."""
    if (folder / STATE_FILE).exists() or is_running(folder):
        return None

    name = f"cluster {folder.name}, which `k8sha up` did not finish"
    progress(name)
    result = Recovered(f"up-{folder.name}")
    state = unfinished_cluster(folder)
    try:
        if not dry_run:
            registry.get(state.provider).delete(state)
            shutil.rmtree(folder)
    except (K8shaError, OSError) as error:
        result.remains.append(f"{name}: {error}")
    else:
        result.removed.append(name)
    return result


@dataclass
class _Recovery:
    """The clean-up after one run."""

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
        if is_running(self.folder):
            self._result.running = True
            return self._result

        self.progress(f"run {self._result.run}")
        paths = sorted(self.folder.glob("journal*.jsonl"))
        self._workers(paths)
        # Read the journals only now, because a worker may write until it exits.
        self._replays = [journal.read(path) for path in paths]
        self._try(self._faults)
        self._try(self._objects)
        self._programs()
        if not self._result.remains and not self.dry_run:
            shutil.rmtree(self.folder, ignore_errors=True)
            if self.folder.exists():
                self._result.remains.append(f"folder {self.folder}: it cannot be removed")
        return self._result

    def sweep(self) -> Recovered:
        self._replays = [journal.read(path) for path in sorted(self.folder.glob("journal*.jsonl"))]
        self._faults()
        self._objects()
        return self._result

    def _workers(self, paths: list[Path]) -> None:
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

    def _entries(self, kind: str) -> list[journal.Entry]:
        return [entry for replay in self._replays for entry in replay.open if entry.what == kind]

    def _programs(self) -> None:
        """Stops the clusters that the run created, and processes that belong to no cluster."""
        clusters = self._entries("cluster")
        folders = {entry.data.get("place") for entry in clusters}
        for entry in clusters:
            self._try(partial(self._cluster, entry))

        for entry in self._entries("process"):
            if entry.data.get("place") not in folders:
                name = f"process {entry.data.get('pid')} ({entry.data.get('role', 'unknown')})"
                self._do(name, partial(_end_process, entry.data))

    def _cluster(self, entry: journal.Entry) -> None:
        state = ClusterState.announced(entry.data)
        if state.made:
            self._do(
                f"cluster {state.name}", partial(self.registry.get(state.provider).delete, state)
            )

    def _try(self, step: Callable[[], None]) -> None:
        """Runs a step. If it cannot start (say, only a plugin knows its provider), the other steps continue."""
        try:
            step()
        except K8shaError as error:
            self._result.remains.append(str(error))

    def _do(self, name: str, action: Callable[[], None]) -> None:
        if not self.dry_run:
            try:
                with suppress(ClusterRecreated):  # the faults ended with the old cluster
                    action()
            except (K8shaError, OSError) as error:
                self._result.remains.append(f"{name}: {error}")
                return

        self._result.removed.append(name)

    def _faults(self) -> None:
        """Undoes all faults on clusters that outlive the run, and the faults that may outlive other clusters."""
        deferred: list[partial[None]] = []
        for name in dict.fromkeys(
            str(entry.data.get("cluster")) for entry in self._entries("fault")
        ):
            entries = [
                entry for entry in self._entries("fault") if entry.data.get("cluster") == name
            ]
            outside = [
                (entry, undo)
                for entry in entries
                if isinstance(undo := self._handler(entry), OutOfClusterUndo)
            ]
            state = self._state_of(name)
            ephemeral = state is None or self._of_run(state)
            if ephemeral and not outside:
                continue

            is_gone = state is None or self._is_gone(state, "faults")
            live_state = state if is_gone is False and not ephemeral else None
            if live_state:
                self._heal(live_state, entries)

            for entry, undo in outside:
                if live_state or not undo.inside:
                    step = partial(
                        self._undo_outside_cluster, entry, undo, cluster_gone=is_gone is True
                    )
                    deferred.append(step) if undo.last else step()

            if live_state:
                self._requests(live_state, [entry for entry in entries if "undo" in entry.data])

        for step in deferred:
            step()

    def _heal(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        faults = self.registry.get(state.provider).faults(state)
        if faults is not None and any("undo" not in entry.data for entry in entries):
            self._do(f"faults on cluster {state.name}", faults.heal)

    def _requests(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        """Sends the undo requests. This comes last: another fault may have blocked the API server or its network."""
        for entry in entries:
            if "way" not in entry.data:
                self._do(_named(entry), partial(self._undo, state, entry))
        # Each of these waits for a controller, so they run concurrently.
        waiting = [
            e
            for e in entries
            if "way" in e.data and not isinstance(self._handler(e), OutOfClusterUndo)
        ]
        parallel_map(
            lambda entry: self._do(_named(entry), partial(self._undo, state, entry)),
            waiting,
            workers=8,
        )

    def _handler(self, entry: journal.Entry) -> Way | OutOfClusterUndo | None:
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

        self._do(_named(entry), take)

    def _undo(self, state: ClusterState, entry: journal.Entry) -> None:
        undo = self._handler(entry)
        details = entry.data.get("way")
        cluster = self._reach(state, [entry])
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

    def _objects(self) -> None:
        """Deletes what the run created on clusters that outlive it."""
        for name, entries in grouped(
            (str(entry.data["cluster"]), entry) for entry in self._entries("object")
        ).items():
            state = self._state_of(name)
            if state is None:
                # Contexts are stored in the run's folder, so this is a kept cluster that `k8sha down` deleted.
                self._result.removed.append(
                    f"objects on cluster {name}: the cluster itself is gone"
                )
            elif self._of_run(state):
                continue  # they are deleted with their cluster
            elif is_gone := self._is_gone(state, "objects"):
                self._result.removed.append(
                    f"objects on cluster {name}: the cluster itself is gone"
                )
            elif is_gone is False:
                self.progress(f"run {self._result.run}: objects on cluster {name}")
                self._sweep(state, entries)

    def _sweep(self, state: ClusterState, entries: list[journal.Entry]) -> None:
        try:
            cluster = self._reach(state, entries)
        except ClusterRecreated as error:
            self._result.removed.append(f"objects on cluster {state.name}: {error.problem}")
            return
        except K8shaError as error:
            self._result.remains.append(f"objects on cluster {state.name}: {error}")
            return

        cluster.guard.ceiling = Impact.EXERCISE
        try:
            ending = None if self.patient or not state.made else self._result.ending
            sweeper = Sweep(
                cluster,
                self._result.removed,
                self._result.remains,
                dry_run=self.dry_run,
                ending=ending,
            )
            sweeper.run(str(entry.data["path"]) for entry in entries)
        except K8shaError as error:
            self._result.remains.append(f"objects on cluster {state.name}: {error}")

    def _reach(self, state: ClusterState, entries: list[journal.Entry]) -> Cluster:
        """Returns the cluster if it matches the entries. Raises `ClusterRecreated` and other `K8shaError`."""
        private = self.folder / "private"
        private.mkdir(mode=0o700, exist_ok=True)
        label = next((replay.label for replay in self._replays if replay.label), "")
        run = Run(id=self._result.run, owner=label, expires=int(clock.epoch()) + 600)
        cluster = Cluster(state, self.registry.get(state.provider), run=run, private=private)
        recorded_uids = {str(entry.data["uid"]) for entry in entries if entry.data.get("uid")}
        uid = cluster.client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
        if recorded_uids and uid not in recorded_uids and state.made:
            raise ClusterRecreated("the cluster itself is gone, and was recreated")
        if recorded_uids and uid not in recorded_uids:
            raise EnvironmentFailure(
                f"its name points to another cluster now ({uid}, not {min(recorded_uids)})"
            )
        return cluster

    def _is_gone(self, state: ClusterState, leftovers: str) -> bool | None:
        """Returns whether a cluster is gone, along with the run's leftovers. Returns None if that is unknown: the
        leftovers and their journal then remain."""
        try:
            return self.registry.get(state.provider).gone(state)
        except K8shaError as error:
            self._result.remains.append(f"{leftovers} on cluster {state.name}: {error}")
            return None

    def _state_of(self, name: str) -> ClusterState | None:
        for folder in (self.folder / "clusters" / name, self.settings.fleets / name):
            if (folder / STATE_FILE).exists():
                return ClusterState.load(folder)
        return None

    def _of_run(self, state: ClusterState) -> bool:
        """Returns whether the run created this cluster, so that everything in it is deleted with it."""
        return state.made and Path(state.place).is_relative_to(self.folder)


def _named(entry: journal.Entry) -> str:
    return f"fault on {entry.data.get('on')} of cluster {entry.data.get('cluster')}"


def _end_process(data: dict[str, object]) -> None:
    pid = data.get("pid")
    created = data.get("created")
    if isinstance(pid, int) and isinstance(created, float):
        identity = ProcessId(pid, created)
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


__all__ = ["Recovered", "pending", "recover", "settle", "sweep"]
