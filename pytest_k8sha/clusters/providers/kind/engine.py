"""The container engine that kind uses: Docker, Podman or nerdctl, controlled through its command."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.providers.kind import frozen_cgroups
from pytest_k8sha.core import clock, commands, wait
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    K8shaError,
    ProgramFailed,
    ProgramUnavailable,
)
from pytest_k8sha.core.kubernetes.image_names import full_name
from pytest_k8sha.core.runtime import processes

ENGINES = ("docker", "podman", "nerdctl")
"""In the order in which kind itself prefers them."""

CHOICE = "KIND_EXPERIMENTAL_PROVIDER"
"""The environment variable that names kind's engine."""

CLUSTER_LABEL = "io.x-k8s.kind.cluster"
ROLE_LABEL = "io.x-k8s.kind.role"
CONTROL_PLANE = "control-plane"
_NODE_ROLES = (CONTROL_PLANE, "worker")

_ID = re.compile("[0-9a-f]{64}")
_QUERY_TIMEOUT = 20.0
"""The timeout in seconds of a query to the engine."""
_CHANGE_TIMEOUT = 60.0
"""The timeout in seconds of a command that changes something."""
_SETTLE = 1.0
"""Seconds within which a container appears even though the process that requested it was killed."""
_REMOVAL_TIMEOUT = 60.0
"""The removal timeout in seconds: a node has gigabytes in many files, and is listed until the last is deleted."""


@dataclass(frozen=True)
class NodeContainer:
    """A node as its engine sees it. ``state`` is the engine's word, such as ``running``, ``exited``, ``paused``."""

    name: str
    state: str
    role: str

    @property
    def running(self) -> bool:
        return self.state == "running"


class Engine:
    """One engine, by its command."""

    def __init__(self, name: str) -> None:
        self.name = name

    @classmethod
    def find(cls, preferred: str = "") -> Engine:
        """Returns the preferred engine; else the one that kind is set to use; else the first that responds.

        Raises `EnvironmentFailure` with the error of each engine.
        """
        chosen = preferred or os.environ.get(CHOICE, "")
        problems = []
        for name in [chosen] if chosen else ENGINES:
            problem = cls(name).problem()
            if not problem and not chosen and cls(name).is_wrapper():
                problem = "it is a wrapper for another engine"
            if not problem:
                return cls(name)
            problems.append(f"{name}: {problem}")

        remedy = "install Docker or Podman, start it, and check that this user has access to it (`docker info`)"
        raise EnvironmentFailure(
            f"no container engine answers ({'; '.join(problems)})", remedy=remedy
        )

    def problem(self) -> str:
        """Why it cannot be used; empty when it answers."""
        if not shutil.which(self.name):
            return "no such command on PATH"

        try:
            self._query("version")
        except K8shaError as error:
            return str(error).splitlines()[-1]
        return ""

    def is_wrapper(self) -> bool:
        """Whether `docker` starts another engine, as that of podman-docker does. kind tests it in the same way."""
        if self.name != "docker":
            return False

        version = self._query("-v", check=False)
        return not version.startswith("Docker version")

    @property
    def environment(self) -> dict[str, str]:
        """The environment that makes kind use this engine."""
        return {**os.environ, CHOICE: self.name}

    def run(
        self,
        *arguments: str,
        timeout: float = _CHANGE_TIMEOUT,
        stdin: bytes | None = None,
        check: bool = True,
    ) -> processes.Completed:
        return processes.run([self.name, *arguments], timeout=timeout, stdin=stdin, check=check)

    def _query(self, *arguments: str, check: bool = True) -> str:
        """Returns the output of a command that changes nothing."""
        return self.run(*arguments, timeout=_QUERY_TIMEOUT, check=check).stdout

    def _inspect(self, *containers: str) -> list[dict[str, Any]]:
        return list(json.loads(self._query("container", "inspect", *containers)))

    def _list(self, label: str, form: str) -> list[str]:
        """Formats each container with this label, those that are stopped included."""
        return self._query("ps", "-a", "--filter", f"label={label}", "--format", form).split()

    @cached_property
    def info(self) -> dict[str, Any]:
        answer: dict[str, Any] = json.loads(self._query("info", "--format", "{{json .}}"))
        return answer

    def nodes(self, cluster: str) -> list[NodeContainer]:
        """The node containers of a kind cluster in the order of their names, those that are stopped included."""
        return [
            container for container in self.containers(cluster) if container.role in _NODE_ROLES
        ]

    def containers(self, cluster: str) -> list[NodeContainer]:
        """Like `nodes`, but with the load balancer that kind puts in front of several control plane nodes."""
        names = self.names(cluster)
        if not names:
            return []

        containers = []
        for item in self._inspect(*names):
            labels = item["Config"].get("Labels") or {}
            state = str(item["State"].get("Status", "")).lower()
            containers.append(
                NodeContainer(item["Name"].lstrip("/"), state, labels.get(ROLE_LABEL, ""))
            )

        return sorted(containers, key=lambda node: node.name)

    def clusters(self) -> set[str]:
        """The names of the kind clusters that have a container here."""
        form = '{{index .Labels "%s"}}' if self.name == "podman" else '{{.Label "%s"}}'
        return set(self._list(CLUSTER_LABEL, form % CLUSTER_LABEL))

    def ports(self, node: str) -> dict[str, Any]:
        """The addresses of a node container in its networks, and where each of its ports is published."""
        item = self._inspect(node)[0]["NetworkSettings"]
        networks = (item.get("Networks") or {}).values()
        addresses = [
            network.get(key) for network in networks for key in ("IPAddress", "GlobalIPv6Address")
        ]
        return {"addresses": [a for a in addresses if a], "published": item.get("Ports") or {}}

    def execute(
        self,
        node: str,
        *command: str,
        timeout: float = _CHANGE_TIMEOUT,
        stdin: bytes | None = None,
        check: bool = True,
    ) -> processes.Completed:
        """Runs a command in a node container, no shell between."""
        flags = ["-i"] if stdin is not None else []
        return self.run("exec", *flags, node, *command, timeout=timeout, stdin=stdin, check=check)

    def remove(self, cluster: str, *, settle: bool = False) -> list[str]:
        """Removes the node containers of a cluster with their volumes; returns the names of those that were there.

        With ``settle`` it checks again a moment later, for containers that a killed `kind create` had requested. Raises
        `EnvironmentFailure` if a container remains.
        """
        removed: list[str] = []
        for attempt in range(3):
            if attempt and settle:
                clock.pause(_SETTLE)

            names = self.names(cluster)
            if not names and (attempt or not settle):
                break
            if names:
                # The container survived a removal, and a frozen process cannot exit.
                if attempt:
                    self.thaw(names)
                removed += names
                with contextlib.suppress(ProgramFailed):  # the removal continues after a timeout
                    self.run("rm", "-f", "-v", *names, check=False)

        wait.wait_at_most(
            lambda: not self.names(cluster),
            goal="the containers are gone",
            timeout=_REMOVAL_TIMEOUT,
        )
        remaining = self.names(cluster)
        if remaining:
            problem = f"containers of the kind cluster {cluster} cannot be removed: {', '.join(remaining)}"
            raise EnvironmentFailure(
                problem, remedy=commands.command("{} rm -f -v {}", self.name, remaining)
            )

        volumes = self._query("volume", "ls", "-q", "--filter", f"label={CLUSTER_LABEL}={cluster}")
        if volumes.split():
            self.run("volume", "rm", *volumes.split(), check=False)
        return list(dict.fromkeys(removed))

    def thaw(self, names: Sequence[str]) -> None:
        """Thaws the processes that a killed runtime left frozen in these containers, so that they can exit."""
        ids = self._query("container", "inspect", "--format", "{{.Id}}", *names, check=False)
        for container in ids.split():
            if _ID.fullmatch(container):
                frozen_cgroups.thaw(container)

    def names(self, cluster: str) -> list[str]:
        """The names of a cluster's containers, those that are stopped included."""
        return self._list(f"{CLUSTER_LABEL}={cluster}", "{{.Names}}")

    def has_image(self, image: str) -> bool:
        return bool(self.image(image))

    def image(self, name: str) -> dict[str, Any]:
        """The image with this name; empty if the engine does not have it."""
        answer = self.run(
            *commands.argv("image inspect {}", name), timeout=_QUERY_TIMEOUT, check=False
        )
        if answer.code != 0:
            return {}
        return dict(json.loads(answer.stdout)[0])

    def created(self, container: str) -> str:
        """When a container was made, as a date."""
        return str(self._inspect(container)[0]["Created"])

    def build(self, image: str, folder: Path, *, timeout: float) -> None:
        """Builds the image from the Dockerfile of a folder. Raises `ProgramFailed` with the tail of the output."""
        self.run(*commands.argv("build -t {} {}", image, folder), timeout=timeout)

    def save(self, image: str, archive: Path, *, timeout: float) -> None:
        """Writes an image to an archive, under the name that the kubelet looks for and with one platform only."""
        if self.name == "podman" and "@" not in image:
            # Podman calls a local build `shop:dev` `localhost/shop:dev`; the kubelet looks in docker.io/library.
            self.run(*commands.argv("tag {} {}", image, full_name(image)))
            image = full_name(image)

        arguments = commands.argv("-o {} {}", archive, image)
        details = self.image(image) if self.name == "docker" else {}
        platform = "/".join(filter(None, map(details.get, ("Os", "Architecture", "Variant"))))
        if platform:
            # Docker has --platform from version 28 on, so a failure falls back to the plain command.
            saved = self.run(
                "save", "--platform", platform, *arguments, timeout=timeout, check=False
            )
            if not saved.code:
                return
        self.run("save", *arguments, timeout=timeout)

    def pull(self, image: str, *, timeout: float) -> str:
        """Pulls an image. Returns why that failed, or "" if it succeeded."""
        try:
            name = full_name(image) if self.name == "podman" else image
            self.run("pull", "-q", *commands.argv("{}", name), timeout=timeout)
        except (ProgramFailed, ProgramUnavailable) as error:
            return (str(error).strip().splitlines() or ["no reason was given"])[-1]
        return ""
