"""The fleet: the named clusters of a run, used together or one by one."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.fleet_entry import FleetEntry
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.run import RunFolder


class Fleet(Mapping[str, Cluster]):
    """The clusters of a run, as a mapping from name to `Cluster`. Tests get it from the fixture `fleet`::

        def test_same_version(fleet):
            versions = {cluster.capabilities.version for cluster in fleet.values()}
            assert len(versions) == 1

    ``broken`` holds the clusters that did not start, with the reason. Looking one up raises `Inconclusive`.
    """

    def __init__(
        self,
        clusters: Mapping[str, Cluster],
        broken: Mapping[str, str],
        entries: Mapping[str, FleetEntry],
    ):
        self._clusters = dict(clusters)
        self.broken = dict(broken)
        self.entries = dict(entries)

    @classmethod
    def open(cls, folder: RunFolder, registry: Registry) -> Fleet:
        """Opens the fleet that the provisioner wrote to a run's folder. Any process of the run may call this."""
        clusters = {}
        broken = {}
        entries = {}
        for name, data in json.loads(folder.fleet_file.read_text())["clusters"].items():
            entry = FleetEntry(**data)
            entries[name] = entry
            if entry.problem:
                broken[name] = entry.problem
                continue

            state = ClusterState.load(Path(entry.place))
            clusters[name] = Cluster(
                state,
                registry.get(state.provider),
                run=folder.run,
                private=folder.private,
                journal=folder.journal,
                ephemeral=state.made and not entry.reused,  # the journal already lists the cluster
                ceiling=Impact.parse(entry.ceiling) if entry.ceiling else None,
                metadata_service=entry.metadata_service,
            )
        return cls(clusters, broken, entries)

    def __getitem__(self, name: str) -> Cluster:
        if name in self._clusters:
            return self._clusters[name]
        if name in self.broken:
            raise Inconclusive(f"cluster {name} is unavailable: {self.broken[name]}")
        raise UsageError(
            "the fleet has no such cluster", value=name, allowed=[*self._clusters, *self.broken]
        )

    def __contains__(self, name: object) -> bool:
        """Returns False for a cluster that did not start. Looking that cluster up raises an error with the reason."""
        return name in self._clusters

    def lose(self, name: str, problem: str) -> None:
        """Marks a cluster as ``broken``."""
        del self._clusters[name]
        self.broken[name] = problem
        self.entries[name].problem = problem

    def __iter__(self) -> Iterator[str]:
        return iter(self._clusters)

    def __len__(self) -> int:
        return len(self._clusters)
