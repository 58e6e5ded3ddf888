"""Creates, keeps and deletes fleets. Clusters are created concurrently, and fail independently.

A run's clusters are created by `ClusterProvisioner.provide` and deleted by `dismiss`. The clusters of `k8sha up` are
created by `keep` and deleted by `drop`; a run reuses one if its name and options match. Each cluster is journalled
before it is created, so that `k8sha recover` finds it after a crash.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping, Sized
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from filelock import FileLock, Timeout

from pytest_k8sha.clusters.fleet_entry import FleetEntry
from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState, Progress, Request
from pytest_k8sha.clusters.runs import kept_folders, remove_kept_folder
from pytest_k8sha.core import commands, files
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, StartFailed, UsageError
from pytest_k8sha.core.safety.journal import Journal, read

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.clusters.spec import ClusterSpec, FleetSpec
    from pytest_k8sha.core.runtime.processes import ProcessId
    from pytest_k8sha.core.settings import Settings

LOCK_DEADLINE = 1800.0
"""Seconds to wait while another process of the same run creates the fleet (it may have to build binaries)."""


@dataclass(frozen=True)
class Leftover:
    """Something that a teardown could not remove."""

    cluster: str
    what: str
    problem: str
    remedy: str = "k8sha recover"


class ClusterProvisioner:
    """Creates and deletes clusters from their specs."""

    def __init__(self, settings: Settings, registry: Registry, progress: Progress) -> None:
        self.settings = settings
        self.registry = registry
        self.progress = progress

    def provide(self, folder: RunFolder, spec: FleetSpec, *, reuse: bool = True) -> None:
        """Creates the run's fleet unless another process of the run already has, and writes ``fleet.json``.

        A cluster that cannot be created is recorded with its error, and the others continue. Raises the first error if
        none can be created (``fleet.json`` is still written), and `UsageError` for an invalid spec before anything is
        created. An interruption, such as the timeout of the first test that needs the fleet, is raised after the
        clusters in progress are complete, because later tests use them.
        """
        options = {
            name: order.provider_options(self.registry) for name, order in spec.clusters.items()
        }
        lock = FileLock(folder.path / "fleet.lock")
        try:
            with lock.acquire(timeout=LOCK_DEADLINE):
                if folder.fleet_file.exists():
                    return
                failures = self._create_all(folder, spec, options, reuse=reuse)
                if len(failures) == len(spec.clusters):
                    raise failures[0]
        except Timeout as error:
            problem = f"another process of this run held {lock.lock_file} for {LOCK_DEADLINE:.0f} s"
            raise EnvironmentFailure(problem, remedy="k8sha recover") from error

    def _create_all(
        self, folder: RunFolder, spec: FleetSpec, options: dict[str, Any], *, reuse: bool
    ) -> list[K8shaError]:
        """Creates all clusters, writes ``fleet.json``, and returns the errors of the clusters that failed."""
        failures: list[K8shaError] = []

        def provide_one(name: str, order: ClusterSpec) -> FleetEntry:
            entry = _entry_for(order)
            try:
                state = self._matching_kept(name, order, options[name]) if reuse else None
                if state:
                    self.progress(f"{name}: reusing the kept cluster")
                    entry.reused = True
                else:
                    state = self._make(
                        name, order, options[name], folder.place(name), folder.journal, folder.owner
                    )
                entry.place = state.place
            except UsageError:
                raise
            except K8shaError as error:
                failures.append(error)
                entry.problem = str(error)
            return entry

        with _pool_for(spec.clusters) as pool:
            futures = {
                name: pool.submit(provide_one, name, order) for name, order in spec.clusters.items()
            }
            try:
                wait(futures.values())
            finally:  # also after an interruption, because later tests use the clusters
                entries = {name: future.result().as_dict() for name, future in futures.items()}
                files.write(folder.fleet_file, json.dumps({"clusters": entries}))
        return failures

    def _make(
        self,
        name: str,
        order: ClusterSpec,
        options: Any,
        folder: Path,
        journal: Journal,
        owner: ProcessId | None,
    ) -> ClusterState:
        """Journals and creates one cluster in ``folder``, and saves its state."""
        provider = self.registry.get(order.provider)
        number = journal.intent("cluster", cluster=name, provider=order.provider, place=str(folder))

        def progress(text: str) -> None:
            self.progress(f"{name}: {text}")

        try:
            state = provider.create(
                Request(name, order.argument, options, folder, journal, progress, owner)
            )
        except K8shaError as error:
            if not _has_leftovers(error):
                journal.gone([number])  # a provider cleans up before it raises
            raise

        state.save()
        journal.made(number, made=state.made)
        return state

    def further(self, folder: RunFolder, name: str, order: ClusterSpec) -> ClusterState:
        """Creates an additional cluster outside the fleet. It lasts until the run ends or its provider deletes it."""
        options = order.provider_options(self.registry)
        return self._make(name, order, options, folder.place(name), folder.journal, folder.owner)

    def dismiss(self, folder: RunFolder) -> list[Leftover]:
        """Deletes every cluster that the run created, and returns what could not be removed. Never raises
        `K8shaError`."""
        leftovers: list[Leftover] = []
        for entry in read(folder.journal.path).open:
            # It failed to start and left resources behind.
            if entry.what == "cluster" and "made" not in entry.data:
                try:
                    self._delete(ClusterState.announced(entry.data))
                except (K8shaError, OSError) as error:
                    leftovers.append(Leftover(entry.data["cluster"], "cluster", str(error)))

        if not folder.fleet_file.exists():
            return leftovers

        def delete_one(name: str, entry: FleetEntry) -> None:
            if entry.problem or entry.reused:
                return
            try:
                self._delete(ClusterState.load(Path(entry.place)))
            except (K8shaError, OSError) as error:
                leftovers.append(Leftover(name, "cluster", str(error)))

        clusters = json.loads(folder.fleet_file.read_text())["clusters"]
        with _pool_for(clusters) as pool:
            futures = [
                pool.submit(delete_one, name, FleetEntry(**data)) for name, data in clusters.items()
            ]
            for future in futures:
                future.result()
        return leftovers

    def keep(self, spec: FleetSpec) -> dict[str, ClusterState]:
        """`k8sha up`: creates clusters that outlive this process. A kept cluster with the same options is left
        unchanged.

        Raises `UsageError` if a kept cluster of that name has another provider or other options.
        """
        options = {
            name: order.provider_options(self.registry) for name, order in spec.clusters.items()
        }
        with _pool_for(spec.clusters) as pool:
            futures = {
                name: pool.submit(self._keep_one, name, order, options[name])
                for name, order in spec.clusters.items()
            }
            return {name: future.result() for name, future in futures.items()}

    def _keep_one(self, name: str, order: ClusterSpec, options: Any) -> ClusterState:
        folder = self.settings.fleets / name
        folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with FileLock(self.settings.fleets / f"{name}.lock", timeout=LOCK_DEADLINE):
            kept = self._matching_kept(name, order, options)
            if kept:
                return kept

            if self._is_kept_and_running(name):
                raise UsageError(
                    "a kept cluster with this name has different options",
                    value=name,
                    remedy=commands.command("k8sha down {}", name),
                )
            if name in self.places():  # a cluster that has stopped, or whose creation was killed
                self.drop(name)

            _create_kept_folder(folder)
            journal = Journal(folder / "journal.jsonl", run=f"up-{name}", label="k8sha-up")
            try:
                return self._make(name, order, options, folder, journal, owner=None)
            except K8shaError as error:
                if not _has_leftovers(error):
                    shutil.rmtree(folder, ignore_errors=True)
                raise
            finally:
                journal.close(clean=False)

    def kept(self) -> dict[str, ClusterState]:
        """Returns the kept clusters by name, including those that are no longer running."""
        folders = [folder for folder in self.places().values() if (folder / STATE_FILE).exists()]
        return {folder.name: ClusterState.load(folder) for folder in folders}

    def places(self) -> dict[str, Path]:
        """Returns the folders of kept clusters by name, including those whose creation was killed."""
        return {folder.name: folder for folder in kept_folders(self.settings)}

    def alive(self, state: ClusterState) -> bool:
        """Returns whether the cluster is running. Raises `K8shaError` if that cannot be determined."""
        return self.registry.get(state.provider).alive(state)

    def drop(self, name: str) -> None:
        """`k8sha down`: deletes a kept cluster and its folder. Raises `UsageError` if no kept cluster has this name."""
        folder = self.places().get(name)
        if folder is None:
            raise UsageError("no kept cluster has this name", value=name, allowed=self.kept())

        if (folder / STATE_FILE).exists():
            self._delete(ClusterState.load(folder))
        else:
            self._delete(unfinished_cluster(folder))
        remove_kept_folder(folder)

    def _delete(self, state: ClusterState) -> None:
        self.registry.get(state.provider).delete(state)

    def _is_kept_and_running(self, name: str) -> bool:
        folder = self.settings.fleets / name
        return (folder / STATE_FILE).exists() and self.alive(ClusterState.load(folder))

    def reusable(self, spec: FleetSpec) -> list[str]:
        """Returns the names in the spec for which a running kept cluster has the same options."""
        return [
            name
            for name, order in spec.clusters.items()
            if self._matching_kept(name, order, order.provider_options(self.registry))
        ]

    def unlike(self, spec: FleetSpec) -> list[str]:
        """Returns the names in the spec for which a running kept cluster has other options."""
        names = []
        for name, order in spec.clusters.items():
            if order.provider == "context" or not self._is_kept_and_running(name):
                continue

            options = order.provider_options(self.registry)
            if not self._matching_kept(name, order, options):
                names.append(name)
        return names

    def _matching_kept(self, name: str, order: ClusterSpec, options: Any) -> ClusterState | None:
        """Returns the kept cluster of this name if it is running and was created from the same spec."""
        folder = self.settings.fleets / name
        if not (folder / STATE_FILE).exists():
            return None

        state = ClusterState.load(folder)
        if state.provider != order.provider or not _same_options(state.options, options):
            return None

        # A copy must also be of the same source.
        has_source = getattr(self.registry.get(order.provider), "has_source", None)
        if has_source and not has_source(state, order.argument, options):
            return None

        return state if self.alive(state) else None


def _entry_for(order: ClusterSpec) -> FleetEntry:
    """Returns the parts of a cluster's spec that the other processes of the run need."""
    return FleetEntry(
        ceiling=order.ceiling,
        apply=[str(path) for path in order.apply],
        images=order.images,
        build={image: str(folder) for image, folder in order.build.items()},
        tenants=list(order.tenants),
        restore=str(order.restore or ""),
        metadata_service=order.metadata_service,
    )


def _pool_for(clusters: Sized) -> ThreadPoolExecutor:
    """Returns a pool with one thread for each cluster."""
    return ThreadPoolExecutor(max_workers=max(1, len(clusters)))


def _create_kept_folder(folder: Path) -> None:
    """Raises `UsageError` if the folder exists with files, which are then someone else's."""
    folder.mkdir(mode=0o700, exist_ok=True)

    # A kill right after the folder was created can leave an empty journal.
    has_content = any(path.is_dir() or path.stat().st_size for path in folder.iterdir())
    if has_content:
        raise UsageError(
            "the folder for this cluster exists, and k8sha did not create it",
            value=str(folder),
            remedy="give the cluster another name, or set K8SHA_STATE to another folder",
        )


def unfinished_cluster(folder: Path) -> ClusterState:
    """Returns the state of a kept cluster whose `k8sha up` was killed. The journal in its folder names the provider."""
    intents = [entry for entry in read(folder / "journal.jsonl").open if entry.what == "cluster"]
    provider = str(intents[0].data["provider"]) if intents else "local"
    return ClusterState(folder.name, provider, str(folder), "", made=True)


def _same_options(stored: Mapping[str, Any], options: Any) -> bool:
    """Returns whether the options match. An option that was added after the cluster was created is missing from
    ``stored``, and counts as having its default."""
    requested = options.model_dump(mode="json")
    changed = options.model_dump(mode="json", exclude_defaults=True)
    return stored == {
        name: value for name, value in requested.items() if name in stored or name in changed
    }


def _has_leftovers(error: K8shaError) -> bool:
    """Returns whether a cluster that failed to start left something behind. If so, its journal entry must stay."""
    return isinstance(error, StartFailed) and error.left
