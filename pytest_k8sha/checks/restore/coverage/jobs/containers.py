"""Follows the command of a backup job's container into its script, and finds the files that it copies."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from functools import cached_property
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.jobs import scripts
from pytest_k8sha.clusters.dependencies.settings import shell_line
from pytest_k8sha.core.kubernetes.containers import volume_mounts
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.scripts import shell

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_RUNS_ONE_FILE = re.compile(r"((\S*/)?(ba|da|a)?sh( -\w+)* )?(?P<path>/[\w./-]+)")
_ENTRY_POINTS = {"aws-cli": "aws", "mc": "mc", "rclone": "rclone", "restic": "restic"}


class JobContainer:
    """One container of ``pod``. ``config_maps`` has the data of the pod's ConfigMaps, by name."""

    def __init__(
        self, container: Object, pod: Object, config_maps: Mapping[str, Mapping[str, str]]
    ) -> None:
        self._container = container
        self._mounts = volume_mounts([container])
        self._volumes = {volume["name"]: volume for volume in pod.get("volumes") or ()}
        self._config_maps = config_maps

    @cached_property
    def known_script(self) -> str | None:
        """All that it runs, in lower case. None if a part is hidden, or is a program that may do anything."""
        if not self._container.get("command") or self._script is None:
            return None
        if is_redacted([self._script, self._mounts]):
            return None

        script = scripts.normalized(self._script)
        if not scripts.has_only_known_programs(script):
            return None
        return scripts.until_exit(script)

    def commands(self, variables: Mapping[str, str]) -> tuple[shell.Command, ...]:
        """Returns its commands in their original case; none if they cannot be parsed."""
        arguments = command_line(self._container)
        script = self._script or ""
        if script == shell_line(arguments):  # that line has lost its quotes
            script = shlex.join([*self._entry_point, *arguments])
        return shell.parse(script, tuple(variables.items())) or ()

    @property
    def mount_paths(self) -> dict[str, str]:
        """The name of the volume at each path."""
        return {mount["mountPath"]: mount["name"] for mount in self._mounts}

    @property
    def _entry_point(self) -> list[str]:
        """The program that gets its arguments, if it has no command and its image is known."""
        program = _ENTRY_POINTS.get(program_of(self._container))
        return [program] if program and not self._container.get("command") else []

    @property
    def lacks_script(self) -> bool:
        """Whether it runs a file that was not found in the ConfigMap at that path."""
        return self._script is None

    def copied_directories(self, volume_name: str) -> Iterator[PurePosixPath]:
        """Yields the paths inside a volume that it may copy."""
        paths = [PurePosixPath("/")]
        if self.known_script is not None:
            paths = scripts.copied_paths(self.known_script)

        for mount in self._mounts:
            if mount["name"] != volume_name:
                continue

            mount_path = PurePosixPath("/", mount["mountPath"].lower())
            directory = PurePosixPath((mount.get("subPath") or "").lower())
            for path in paths:
                if mount_path.is_relative_to(path):
                    yield directory
                elif path.is_relative_to(mount_path):
                    yield directory / path.relative_to(mount_path)

    @cached_property
    def _script(self) -> str | None:
        """The file of a ConfigMap that it runs, or else its command line. None if that file was not found."""
        line = shell_line(command_line(self._container))
        match = _RUNS_ONE_FILE.fullmatch(line)
        if not match or not self._container.get("command") or is_redacted([line, self._mounts]):
            return line

        path = PurePosixPath(match["path"])
        mounts = [mount for mount in self._mounts if path.is_relative_to(mount["mountPath"])]
        if not mounts:
            return line

        innermost = max(mounts, key=lambda mount: len(mount["mountPath"]))
        source = self._volumes.get(innermost["name"], {}).get("configMap")
        if not source or innermost.get("subPathExpr"):
            return line

        below_mount = path.relative_to(innermost["mountPath"])
        return self._file(source, PurePosixPath(innermost.get("subPath") or "", below_mount))

    def _file(self, source: Object, path: PurePosixPath) -> str | None:
        """Returns the text at a path inside a ConfigMap volume."""
        data = self._config_maps.get(source.get("name", ""), {})
        if not source.get("items"):
            return data.get(str(path))

        keys = {PurePosixPath(item["path"]): item["key"] for item in source["items"]}
        return data.get(keys.get(path, ""))
