"""Divides the volumes of a backup CronJob into its sources and its destinations."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cached_property
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.jobs.scripts import COPY_PROGRAM
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers, volume_mounts
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.storage import claim_of

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.coverage.jobs.connections import JobConnections
    from pytest_k8sha.checks.restore.coverage.jobs.settings import JobSettings
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.claims import Claim

_DESTINATION = re.compile(r"back-?up|dump|archive|\b(dest|destination|dst|target|repo|out)\b")
"""Matches the names and mount paths of volumes that receive backups."""


class JobVolumes:
    """``claims`` has those of the job's namespace."""

    def __init__(
        self, settings: JobSettings, connections: JobConnections, claims: Sequence[Claim]
    ) -> None:
        self._settings = settings
        self._connections = connections
        self._claims = claims

    @cached_property
    def copied(self) -> list[Claim]:
        """The claims that it mounts as a source."""
        sources = {claim_of(volume) for volume in self._volumes if volume not in self.destinations}
        return [claim for name, claim in self.neighbours.items() if name in sources]

    @cached_property
    def destinations(self) -> list[Object]:
        """The volumes to which it writes the copy."""
        named = [volume for volume in self.writable if _DESTINATION.search(self._names_of(volume))]
        unused = [volume for volume in self.writable if not self._is_used_by_workload(volume)]
        candidates = [volume for volume in unused if volume in named or "hostPath" not in volume]

        # A workload's claim at /backup is the source, unless the job only dumps a database.
        only_dumps = (
            self._settings.engines
            and self._connections.dumped
            and not COPY_PROGRAM.search(self._settings.script)
        )
        if only_dumps and not self._settings.may_upload:
            candidates += named

        claims = [volume for volume in self._volumes if claim_of(volume)]
        has_source_claim = any(volume not in candidates for volume in claims)
        if has_source_claim or self._connections.dumped or self._settings.engines:
            return candidates

        # Without another source, it copies one of these claims.
        receiving = [] if self._settings.may_upload and len(claims) == 1 else named
        return [volume for volume in candidates if volume in receiving or volume not in claims]

    @cached_property
    def neighbours(self) -> dict[str, Claim]:
        """The claims of its namespace, by name."""
        return {
            claim.name if claim.is_real else str(claim.workload): claim for claim in self._claims
        }

    def names_of_claim(self, claim: Claim) -> set[str]:
        return _volume_names(self._settings.pod, claim)

    def lacks_files_of(self, claim: Claim) -> bool:
        """Whether the claim's pods mount a directory of it that this job does not copy."""
        own = set[PurePosixPath]()
        for name in self.names_of_claim(claim):
            for container in self._settings.job_containers:
                own.update(container.copied_directories(name))

        used = {path for pod in claim.pods for path in _mounted_directories(pod["spec"], claim)}
        return any(own.isdisjoint({path, *path.parents}) for path in used)

    @cached_property
    def writable(self) -> list[Object]:
        return [volume for volume in self._volumes if self._is_writable(volume)]

    @property
    def mount_paths(self) -> list[str]:
        return [mount["mountPath"] for mounts in self._mounts.values() for mount in mounts]

    @cached_property
    def _volumes(self) -> list[Object]:
        """The volumes that can hold data."""
        others = {"configMap", "secret", "projected", "downwardAPI", "image"}
        return [
            volume
            for volume in self._settings.pod.get("volumes") or ()
            if others.isdisjoint(volume)
        ]

    @cached_property
    def _mounts(self) -> dict[str, list[Object]]:
        mounts = volume_mounts(self._settings.containers)
        return grouped((mount["name"], mount) for mount in mounts)

    def _is_writable(self, volume: Object) -> bool:
        if value_at(volume, "persistentVolumeClaim.readOnly"):
            return False
        return any(not mount.get("readOnly") for mount in self._mounts.get(volume["name"], ()))

    def _is_used_by_workload(self, volume: Object) -> bool:
        claim = self.neighbours.get(claim_of(volume))
        return bool(claim and claim.workload)

    def _names_of(self, volume: Object) -> str:
        paths = [mount["mountPath"] for mount in self._mounts.get(volume["name"], ())]
        return " ".join([volume["name"], claim_of(volume), *paths])


def _volume_names(pod: Object, claim: Claim) -> set[str]:
    return {volume["name"] for volume in pod.get("volumes") or () if claim_of(volume) == claim.name}


def _mounted_directories(pod: Object, claim: Claim) -> set[PurePosixPath]:
    """Returns the directories of a claim that a pod mounts, in lower case like the paths of a script."""
    names = _volume_names(pod, claim)
    mounts = [mount for mount in volume_mounts(all_containers(pod)) if mount["name"] in names]
    return {PurePosixPath((mount.get("subPath") or "").lower()) for mount in mounts}
