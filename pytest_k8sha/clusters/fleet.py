"""The fleet: the named clusters of a run, used together or one by one."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.clusters.spec import TenantSpec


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


class FleetEntry:
    """One of the run's clusters, as stored in ``fleet.json``.

    ``place`` is its folder, and ``problem`` why it is unavailable. ``reused`` marks a kept cluster.
    The other fields are those of its `ClusterSpec`.
    """

    def __init__(
        self,
        place: str = "",
        problem: str = "",
        ceiling: str | None = None,
        reused: bool = False,  # noqa: FBT001, FBT002 - always passed by keyword
        apply: list[str] | None = None,
        tenants: list[TenantSpec | dict[str, object]] | None = None,
        restore: str = "",
        metadata_service: str | None = None,
        images: list[str] | None = None,
        build: dict[str, str] | None = None,
    ) -> None:
        from pytest_k8sha.clusters.spec import TenantSpec

        self.place = place
        self.problem = problem
        self.ceiling = ceiling
        self.reused = reused
        self.apply = list(apply or [])
        self.images = list(images or [])
        self.build = dict(build or {})
        self.restore = restore
        self.metadata_service = metadata_service
        self.tenants = [TenantSpec.model_validate(tenant) for tenant in tenants or []]

    def as_dict(self) -> dict[str, object]:
        return {**vars(self), "tenants": [t.model_dump(mode="json") for t in self.tenants]}
