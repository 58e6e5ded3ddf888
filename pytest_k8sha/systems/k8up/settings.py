"""The settings of the K8up operator, which apply to every Schedule."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.flags import boolean_flag, command_line, flag_value
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.models.backups.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

TRUE = frozenset({"1", "t", "T", "true", "True", "TRUE"})
"""The values that Go parses as true. K8up takes any other value of an annotation, such as ``yes``, as false."""


class Settings:
    """A switch is None if the operator was not found, or if its value is redacted or in another object."""

    def __init__(self, objects: ClusterObjects) -> None:
        self.deployment, self._container = _find_operator(objects)

        self.annotation = self._text("--annotation", "BACKUP_ANNOTATION") or "k8up.io/backup"
        command_annotation = self._text(
            "--backupcommandannotation", "BACKUP_BACKUPCOMMANDANNOTATION"
        )
        self.command_annotation = command_annotation or "k8up.io/backupcommand"
        self.data_path = self._text("--datapath", "BACKUP_DATAPATH") or "/data"
        self.s3_endpoint = self._text("--globals3endpoint", "BACKUP_GLOBALS3ENDPOINT") or ""
        self.needs_annotation = self._switch(
            "--skip-pvcs-without-annotation", "BACKUP_SKIP_WITHOUT_ANNOTATION"
        )
        self.skips_snapshots = self._switch(
            "--global-skip-snapshot-sync", "BACKUP_GLOBAL_SKIP_SNAPSHOT_SYNC"
        )

    def _text(self, flag: str, variable: str) -> str | None:
        value = flag_value(command_line(self._container), flag) or self._variable(variable)
        return None if is_redacted(value) else value

    def _switch(self, flag: str, variable: str) -> bool | None:
        is_set = boolean_flag(command_line(self._container), flag)
        if is_set is not None:
            return is_set

        value = self._text(flag, variable)
        return None if value is None else value in TRUE

    def _variable(self, name: str) -> str | None:
        for variable in reversed(self._container.get("env") or []):
            if variable["name"] == name:
                return None if "valueFrom" in variable else str(variable.get("value", ""))
        return "" if self._container and not self._container.get("envFrom") else None


def _find_operator(objects: ClusterObjects) -> tuple[Object, Object]:
    """Returns the operator's Deployment and container, both empty if there is none. One with replicas comes first."""
    deployments = objects.list("apps", "Deployment")
    for deployment in sorted(deployments, key=lambda obj: obj["spec"].get("replicas") == 0):
        for container in pod_spec_of(deployment).get("containers") or []:
            if container.get("name") == "k8up-operator" or program_of(container) == "k8up":
                return deployment, container
    return {}, {}
