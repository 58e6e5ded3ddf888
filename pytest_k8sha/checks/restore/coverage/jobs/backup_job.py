"""Concludes where a backup CronJob puts its copy, what else it may copy, and whether its commands save data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.jobs.connections import JobConnections, stores_files
from pytest_k8sha.checks.restore.coverage.jobs.scripts import (
    ScriptDefect,
    copy_in_container,
    defect_of,
    dump_without_upload,
)
from pytest_k8sha.checks.restore.coverage.jobs.settings import JobSettings
from pytest_k8sha.checks.restore.coverage.jobs.volumes import JobVolumes
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import Store, Survives

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects


class BackupJob:
    """One CronJob. ``claims`` has those of the cluster, by namespace."""

    def __init__(
        self,
        objects: ClusterObjects,
        obj: Object,
        claims: Mapping[str, Sequence[Claim]],
        dependencies: DependencyMap,
    ) -> None:
        self.obj = obj
        self.settings = JobSettings(objects, obj)
        self.name = self.settings.name
        self.namespace = self.settings.namespace

        self.connections = JobConnections(objects, self.settings, claims, dependencies)
        self.volumes = JobVolumes(self.settings, self.connections, claims.get(self.namespace, ()))
        self._stores = stores_of(objects)

    @cached_property
    def possible_sources(self) -> list[Claim]:
        """The claims that it may copy, although its settings do not show that."""
        if "volumesnapshot" in self.settings.script:  # its snapshots name their claims
            return []

        if self.connections.dumped or self.connections.has_outside_database:
            return []
        if not self.settings.engines and any(claim.workload for claim in self.volumes.copied):
            return []

        # A server of files may be the source of the backup, or its destination.
        file_servers = filter(stores_files, self.connections.called)
        servers = [claim for claim in file_servers if not self.store.holds(claim)]
        if not self.settings.engines and (servers or self.volumes.copied):
            return servers

        # The address may be in a Secret, or the job may use `kubectl exec`.
        dumpable = filter(self.connections.can_dump, self.volumes.neighbours.values())
        return [claim for claim in dumpable if claim.workload and not self.store.holds(claim)]

    @cached_property
    def defect(self) -> ScriptDefect | None:
        """Why its commands save no data. None if some of them are in its image, or are redacted."""
        if any(container.lacks_script for container in self.settings.job_containers):
            problem = "the script that it runs could not be read from its ConfigMap"
            return ScriptDefect(problem, remedy="", is_certain=False)
        if not self.settings.shows_commands:
            return None

        has_destination = bool(self.volumes.writable) or self._has_upload
        defect = self._copy_in_container
        if not defect:
            defect = defect_of(self._script, has_destination=has_destination)
        if not defect and self.settings.known_script:
            paths = [path.lower() for path in self.volumes.mount_paths]
            defect = dump_without_upload(self.settings.known_script, paths)

        if defect and not all(container.get("command") for container in self.settings.containers):
            return replace(defect, is_certain=False)  # the image's entry point may do more
        return defect

    @cached_property
    def store(self) -> Store:
        """The best of the places to which it writes."""
        remote = list(self._remote_stores())
        local = [
            self._stores.in_volume(volume, self.namespace) for volume in self.volumes.destinations
        ]
        if not remote and not local:  # it may write next to the data
            local = [self._stores.in_claim(c.namespace, c.name) for c in self._written_sources]

        if not remote and self.settings.may_upload:
            remote = [Store("")]
        if self.settings.has_hidden_steps:  # a temporary volume is then probably not the last place
            local = [store for store in local if store.survives is not Survives.NOTHING]
        return min([*remote, *local], key=lambda store: store.survives, default=Store(""))

    @property
    def outside_volumes(self) -> set[str]:
        """The names of the destinations that may outlive the cluster, such as a share on an NFS server."""
        return {
            volume["name"]
            for volume in self.volumes.destinations
            if not self._stores.in_volume(volume, self.namespace).is_in_cluster
        }

    @property
    def _script(self) -> str:
        """What it runs, if that is known. Otherwise, all of its mounted files count."""
        known = self.settings.known_script
        return self.settings.script if known is None else known

    @property
    def _has_upload(self) -> bool:
        return self.settings.may_upload or bool(self.connections.uploads)

    def _remote_stores(self) -> Iterator[Store]:
        for edge in self.connections.uploads:
            kind, namespace, name = parts_of(edge.target)
            host = f"{name}.{namespace}.svc" if kind else name
            yield self._stores.at_address(f"//{host}:{edge.port}", self.namespace)

        if self.connections.bucket:
            yield self._stores.at_address(self.connections.bucket, self.namespace)
        if ":" in self.settings.repository:
            yield self._stores.at_address(self.settings.repository, self.namespace)

        # A job without another source copies from the store that it names, to one that it may not name.
        has_source = self.connections.dumped or self.volumes.copied or self.settings.engines
        if self.connections.uploads and not has_source and not self.volumes.destinations:
            yield Store("")

    @property
    def _written_sources(self) -> list[Claim]:
        if self.settings.has_hidden_steps or self._copy_in_container:
            return []
        writable = {claim_of(volume) for volume in self.volumes.writable}
        return [claim for claim in self.volumes.copied if claim.name in writable]

    @cached_property
    def _copy_in_container(self) -> ScriptDefect | None:
        if self._has_upload or self.volumes.destinations:
            return None

        paths = [path.lower() for path in self.volumes.mount_paths]
        if is_redacted(paths):
            return None
        return copy_in_container(self._script, paths)
