"""Reads the programs, commands and variables of a backup CronJob."""

from __future__ import annotations

import re
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.jobs.containers import JobContainer
from pytest_k8sha.checks.restore.coverage.jobs.scripts import (
    COPY_PROGRAM,
    DUMP_PROGRAM,
    has_transfer,
    normalized,
)
from pytest_k8sha.clusters.dependencies.settings import config_map_names, settings
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.workloads.pod_references import references

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Source
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_ENGINES = re.compile(
    r"(?P<postgres>postg|pg[_-]?(?:dump|basebackup|vector)|spilo|timescale)|(?P<mysql>mysql|mariadb|xtra(?:db|backup))"
    r"|(?P<mongodb>mongo)|(?P<redis>redis|valkey)|(?P<etcd>etcd)"
)
"""Matches the servers and the dump programs of each database engine."""
_UPLOADS = re.compile(
    r"\b(aws(cli)?|s3\w*|s5cmd|gcs|gsutil|gcloud|google|az(ure|copy)?|b2|swift|bucket|minio|mc|rclone|restic|kopia"
    r"|borg\w*|duplicity|scp|[sl]?ftp|ssh|smbclient|webdav|upload|git push)\b|rsync .*\w:|curl .*(-t |put|=@)"
)
"""Matches the programs, variables and Secrets with which a job may send its result elsewhere."""
_REPOSITORIES = {"RESTIC_REPOSITORY", "BORG_REPO"}
_REPOSITORY_ARGUMENT = re.compile(
    r"\brestic\b[^\n;|&]*? (?:-r|--repo)[ =]+[\"']?(\w+:[^\s\"';|&]+)"
)


class JobSettings:
    def __init__(self, objects: ClusterObjects, cronjob: Object) -> None:
        self.pod = pod_spec_of(cronjob)
        self.namespace: str = cronjob["metadata"]["namespace"]
        self.name = f"CronJob {self.namespace}/{name_of(cronjob)}"
        self.containers = list(all_containers(self.pod))

        self._cluster = objects.cluster

    @cached_property
    def script(self) -> str:
        """Its command lines and mounted files, in lower case and without comment lines."""
        texts = [text for source, _, _, text in self.entries if source != "environment"]
        return normalized("\n".join(texts))

    @cached_property
    def job_containers(self) -> list[JobContainer]:
        return [JobContainer(each, self.pod, self._config_maps) for each in self.containers]

    @cached_property
    def known_script(self) -> str | None:
        """All that its containers run. None unless that is known of each."""
        scripts = []
        for container in self.job_containers:
            if container.known_script is None:
                return None
            scripts.append(container.known_script)
        return "\n".join(scripts)

    @cached_property
    def variables(self) -> dict[str, str]:
        return {key: text for source, _, key, text in self.entries if source == "environment"}

    @cached_property
    def engines(self) -> set[str | None]:
        """The database engines whose programs it has. Variables do not count, since it may share an application's."""
        return engines_in(f"{self._programs} {self.script}")

    @cached_property
    def repository(self) -> str:
        argument = _REPOSITORY_ARGUMENT.search(self.script)
        if argument:
            return argument[1]
        return next((text for key, text in self.variables.items() if key in _REPOSITORIES), "")

    @cached_property
    def may_upload(self) -> bool:
        """Whether it has a program or a credential with which it can send data elsewhere."""
        if self.known_script is not None and not has_transfer(self.known_script):
            return False

        names = [reference.name for reference in references(self.pod) if reference.kind == "Secret"]
        text = as_words("\n".join([self._programs, self.script, *self.variables, *names]))
        if self.repository.startswith("/"):
            text = re.sub("restic|borg", "", text)
        return bool(_UPLOADS.search(text))

    @cached_property
    def has_hidden_steps(self) -> bool:
        """Whether its commands are redacted, or are in its image."""
        is_visible = DUMP_PROGRAM.search(self.script) or COPY_PROGRAM.search(self.script)
        return not (is_visible and self.shows_commands)

    @cached_property
    def shows_commands(self) -> bool:
        """Whether each container has a command line, and no part of the script is redacted."""
        return all(map(command_line, self.containers)) and not is_redacted(self.script)

    @property
    def has_proxy(self) -> bool:
        return any(key.lower().endswith("_proxy") for key in self.variables)

    @cached_property
    def entries(self) -> list[tuple[Source, str, str, str]]:
        """The source, description, key and text of each variable, command line and mounted file."""
        config_maps = {(self.namespace, name): data for name, data in self._config_maps.items()}
        return list(settings(self.pod, self.namespace, config_maps))

    @cached_property
    def _config_maps(self) -> dict[str, dict[str, str]]:
        names = config_map_names(self.pod)
        return {name: _config_map_data(self._cluster, self.namespace, name) for name in names}

    @cached_property
    def _programs(self) -> str:
        return " ".join(map(program_of, self.containers))


def _config_map_data(cluster: ConnectedCluster, namespace: str, name: str) -> dict[str, str]:
    """Gets each ConfigMap once, because the jobs of a namespace often share a script."""

    def read() -> dict[str, str]:
        try:
            config_map = cluster.client.resource("v1", "ConfigMap").get(name, namespace)
        except RequestError:  # the job's commands then count as hidden
            return {}
        return config_map.get("data") or {}

    return cluster.snapshot.once((_config_map_data, namespace, name), read)


def engines_in(text: str) -> set[str | None]:
    return {match.lastgroup for match in _ENGINES.finditer(text)}


def as_words(text: str) -> str:
    return text.lower().replace("_", " ")
