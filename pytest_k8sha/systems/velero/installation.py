"""The Velero server of one namespace, with the objects that decide whether its backups can hold data."""

from __future__ import annotations

import re
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.flags import boolean_flag, command_line, parse_flags
from pytest_k8sha.core.kubernetes.image_names import program_of, split_image
from pytest_k8sha.extension import labels_of, name_of, owner_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

GROUP = "velero.io"
NODE_AGENTS = frozenset({"node-agent", "node-agent-windows", "restic"})
"""The names of the DaemonSets that copy files. Before Velero 1.10, it was ``restic``."""
_FINISHED = frozenset({"Completed", "PartiallyFailed", "Failed", "FailedValidation"})


class Installation:
    """What the Schedules of one namespace depend on. Each kind is listed on first use."""

    def __init__(self, objects: ClusterObjects, namespace: str) -> None:
        self.objects = objects
        self.namespace = namespace

    def own(self, group: str, kind: str) -> list[Object]:
        """Returns the objects of a kind in Velero's namespace."""
        everywhere = self.objects.list(group, kind)
        return [obj for obj in everywhere if obj["metadata"]["namespace"] == self.namespace]

    @cached_property
    def server(self) -> Object | None:
        """The Deployment of the server. None if none is recognized, as with a renamed image and container."""
        deployments = self.own("apps", "Deployment")
        return next((obj for obj in deployments if _server_container(obj)), None)

    @cached_property
    def image(self) -> str:
        """The image of the server; empty if the server is unknown."""
        container = self.server and _server_container(self.server)
        return str(container.get("image", "")) if container else ""

    @cached_property
    def version(self) -> tuple[int, ...]:
        """The numbers in the tag of the server's image; empty if it has none."""
        version = re.match(r"v?(\d+\.\d+(\.\d+)?)", split_image(self.image).tag)
        return tuple(map(int, version[1].split("."))) if version else ()

    @cached_property
    def expands_patterns(self) -> bool | None:
        """Whether the server accepts patterns in ``includedNamespaces``. None if its version is unknown."""
        return self.version >= (1, 18) if self.version else None

    @property
    def _arguments(self) -> list[str] | None:
        container = self.server and _server_container(self.server)
        return command_line(container) if container else None

    def flag(self, name: str) -> str | None:
        """Returns the value of a flag of the server: empty if it is not set, and None if the server is unknown."""
        if self._arguments is None:
            return None

        flags = [flag for flag in parse_flags(self._arguments) if flag.name == f"--{name}"]
        if not flags:
            return ""

        last = flags[-1]
        is_switch = not last.value and not last.has_equals_sign
        return "true" if is_switch else last.value

    def is_enabled(self, name: str) -> bool | None:
        """Returns a boolean flag of the server; None if the server is unknown."""
        if self._arguments is None:
            return None
        return bool(boolean_flag(self._arguments, f"--{name}"))

    @cached_property
    def default_location(self) -> str:
        """The name of the BackupStorageLocation for a Backup that names none."""
        for location in self.own(GROUP, "BackupStorageLocation"):
            if value_at(location, "spec.default"):
                return name_of(location)
        return self.flag("default-backup-storage-location") or "default"

    def location_name(self, spec: Object) -> str:
        """Returns the name of the storage location of a Backup's spec, or of a Schedule's template."""
        return spec.get("storageLocation") or self.default_location

    def location(self, spec: Object) -> Object | None:
        """Returns that BackupStorageLocation, if it exists."""
        locations = {name_of(obj): obj for obj in self.own(GROUP, "BackupStorageLocation")}
        return locations.get(self.location_name(spec))

    def backup_command(self, schedule: Object) -> str:
        """Returns the command that runs a Schedule now."""
        template = "velero -n {} backup create --from-schedule {}"
        return command(template, self.namespace, name_of(schedule))

    @cached_property
    def global_policy(self) -> str:
        """The name of the ConfigMap whose volume policies apply to every Backup; empty if there is none."""
        return self.flag("global-backup-volume-policies-configmap") or ""

    @cached_property
    def has_node_agent(self) -> bool:
        return any(name_of(obj) in NODE_AGENTS for obj in self.own("apps", "DaemonSet"))

    @cached_property
    def agent_nodes(self) -> set[str]:
        """The nodes that have a pod of the node agent."""
        pods = self.own("", "Pod")
        agents = [pod for pod in pods if owner_of(pod).get("name") in NODE_AGENTS]
        return {pod["spec"].get("nodeName") for pod in agents}

    @cached_property
    def snapshot_locations(self) -> list[Object]:
        return self.own(GROUP, "VolumeSnapshotLocation")

    @cached_property
    def _backups(self) -> dict[str, list[Object]]:
        backups = self.own(GROUP, "Backup")
        finished = [obj for obj in backups if value_at(obj, "status.phase") in _FINISHED]
        return grouped((labels_of(obj).get("velero.io/schedule-name", ""), obj) for obj in finished)

    def finished_backups(self, schedule: Object) -> list[Object]:
        return self._backups.get(name_of(schedule), [])

    def last_backup(self, schedule: Object) -> Object | None:
        """Returns the newest finished Backup of a Schedule."""
        return max(self.finished_backups(schedule), key=started, default=None)


def started(backup: Object) -> str:
    """Returns when a Backup started. Velero creates the object again when it finds the backup in a store."""
    return str(value_at(backup, "status.startTimestamp") or backup["metadata"]["creationTimestamp"])


def _server_container(deployment: Object) -> Object | None:
    containers: list[Object] = value_at(deployment, "spec.template.spec.containers") or []
    for container in containers:
        if "velero" in {container.get("name"), program_of(container)}:
            return container
    return None
