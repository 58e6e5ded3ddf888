"""Reads from the settings of a backup CronJob what it copies, and where it puts the copy."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import has_top_level_domain
from pytest_k8sha.clusters.dependencies.edges import UnresolvedAddress
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.services import split_cluster_suffix
from pytest_k8sha.clusters.dependencies.settings import config_map_names, settings
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.disaster_recovery.backup.coverage.claims import Content
from pytest_k8sha.disaster_recovery.backup.coverage.hosts import CLOUD_STORAGE, OBJECT_STORE, Hosts
from pytest_k8sha.disaster_recovery.backup.coverage.objects import is_redacted
from pytest_k8sha.disaster_recovery.backup.coverage.scripts import (
    ScriptDefect,
    copy_in_container,
    defect_of,
)
from pytest_k8sha.disaster_recovery.backup.coverage.stores import stores_of
from pytest_k8sha.disaster_recovery.backup.coverage.tools import Store, Survives
from pytest_k8sha.rules.workloads.pod_specs.pod_references import references
from pytest_k8sha.rules.workloads.state import DATA_PORTS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge, Source
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects

_ENGINES = re.compile(
    r"(?P<postgres>postg|pg[_-]?(?:dump|basebackup|vector)|spilo|timescale)|(?P<mysql>mysql|mariadb|xtra(?:db|backup))"
    r"|(?P<mongodb>mongo)|(?P<redis>redis|valkey)|(?P<etcd>etcd)"
)
"""Matches the servers and the dump programs of each database engine."""
_DATABASE_HOST = re.compile(r"(PG|(DB|DATABASE|POSTGRES|MYSQL|MARIADB|MONGO(DB)?)_)HOST")
_DUMP_PROGRAM = re.compile(r"pg_dump|pg_basebackup|mysqldump|mariadb-dump|mongodump")
_HOST = r"([a-z0-9][a-z0-9.-]*)(?![^\s:;\"'])"
_HOST_OPTION = rf"(?:{_DUMP_PROGRAM.pattern})[^|;&\n]*? (?:-h ?|--host[ =])[\"']?{_HOST}"
_COPY_PROGRAM = re.compile(r"\b(tar|cp|rsync|zip)\b")
_DESTINATION = re.compile(r"back-?up|dump|archive|\b(dest|destination|dst|target|repo|out)\b")
"""Matches the names and mount paths of volumes that receive backups."""
_STORE_NAME = re.compile(
    rf"\b(s3|bucket|repo(sitory)?|s?ftp|webdav|nas|rgw|mc host|aws endpoint)\b|{OBJECT_STORE.pattern}"
)
_UPLOADS = re.compile(
    r"\b(aws(cli)?|s3\w*|s5cmd|gcs|gsutil|gcloud|google|az(ure|copy)?|b2|swift|bucket|minio|mc|rclone|restic|kopia"
    r"|borg\w*|duplicity|scp|[sl]?ftp|ssh|smbclient|webdav|upload|git push)\b|rsync .*\w:|curl .*(-t |put|=@)"
)
"""Matches the programs, variables and Secrets with which a job may send its result elsewhere."""
_BUCKET_URL = re.compile(r"\b(s3|gs)://[\w.-]+")
_REPOSITORIES = {"RESTIC_REPOSITORY", "BORG_REPO"}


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
        self.pod = pod_spec_of(obj)
        self.namespace = obj["metadata"]["namespace"]
        self.name = f"CronJob {self.namespace}/{name_of(obj)}"

        self._objects = objects
        self._stores = stores_of(objects)
        self._claims = claims
        self._dependencies = dependencies
        self._edges = [edge for edge in dependencies.edges if edge.caller == self.name]
        self._containers = list(all_containers(self.pod))

    # What it copies

    @cached_property
    def dumped(self) -> dict[Claim, list[Edge]]:
        """The claims of the databases that it connects to, each with those connections."""
        return {
            claim: edges
            for claim, edges in self._called.items()
            if not _stores_files(claim) and self._can_dump(claim)
        }

    @cached_property
    def copied(self) -> list[Claim]:
        """The claims that it mounts as a source."""
        sources = {claim_of(volume) for volume in self._volumes if volume not in self._destinations}
        return [claim for name, claim in self._neighbours.items() if name in sources]

    @cached_property
    def possible_sources(self) -> list[Claim]:
        """The claims that it may copy, although its settings do not show that."""
        if "volumesnapshot" in self._script:  # its snapshots name their claims
            return []

        has_outside_source = any(edge.port in DATA_PORTS for edge in self._outside_edges)
        has_outside_source |= any(_is_outside(entry.host) for entry in self._other_databases)
        if self.dumped or has_outside_source:
            return []
        if not self._engines and any(claim.workload for claim in self.copied):
            return []

        # A server of files may be the source of the backup, or its destination.
        servers = [c for c in self._called if _stores_files(c) and not self.store.holds(c)]
        if not self._engines and (servers or self.copied):
            return servers

        # The address may be in a Secret, or the job may use `kubectl exec`.
        neighbours = [c for c in self._neighbours.values() if c.workload and self._can_dump(c)]
        return [claim for claim in neighbours if not self.store.holds(claim)]

    @cached_property
    def unresolved(self) -> list[UnresolvedAddress]:
        """Its addresses that name no Service."""
        found = [entry for entry in self._dependencies.unresolved if entry.caller == self.name]
        if found or self.dumped or self.pod.get("hostAliases") or self.pod.get("dnsConfig"):
            return found

        return [entry for entry in self._other_databases if not _is_outside(entry.host)]

    @cached_property
    def _other_databases(self) -> list[UnresolvedAddress]:
        """The hosts in PGHOST, ``pg_dump -h`` and the like that are no Services. The map is unsure of these."""
        hosts = self._objects.shared(Hosts)
        found = []
        for source, detail, key, text in self._settings:
            pattern = f"^{_HOST}" if _DATABASE_HOST.fullmatch(key) else _HOST_OPTION
            for host in re.findall(pattern, text.replace("\\\n", " ")):
                is_local = host in {"localhost", "127.0.0.1"}
                if not (is_local or is_redacted(host) or hosts.is_service(host, self.namespace)):
                    found.append(
                        UnresolvedAddress(self.name, host, source, detail, is_certain=False)
                    )
        return found

    @cached_property
    def _neighbours(self) -> dict[str, Claim]:
        own = self._claims.get(self.namespace, ())
        return {claim.name if claim.is_real else str(claim.workload): claim for claim in own}

    @cached_property
    def _called(self) -> dict[Claim, list[Edge]]:
        pairs = []
        for edge in self._edges:
            backends = self._dependencies.backends.get(edge.target, ())
            for claim in self._claims.get(parts_of(edge.target)[1], ()):
                if claim.workload and str(claim.workload.ref) in backends:
                    pairs.append((claim, edge))
        return grouped(pairs)

    @cached_property
    def _engines(self) -> set[str | None]:
        """The database engines whose programs it has. Variables do not count, since it may share an application's."""
        return _engines_in(f"{self._programs} {self._script}")

    def _can_dump(self, claim: Claim) -> bool:
        if not self._engines:
            return True
        if is_object_store(claim):
            return False

        engines = _engines_in(claim.programs)
        return bool(engines & self._engines) if engines else claim.content is Content.DATABASE

    @cached_property
    def defect(self) -> ScriptDefect | None:
        """Why its commands save no data. None if some of them are in its image, or are redacted."""
        if not all(map(command_line, self._containers)) or is_redacted(self._script):
            return None

        has_volume = any(map(self._is_writable, self._volumes))
        defect = self._copy_in_container or defect_of(
            self._script, has_destination=has_volume or self.may_upload or bool(self.uploads)
        )
        if defect and not all(container.get("command") for container in self._containers):
            return replace(defect, is_certain=False)  # the image's entry point may do more
        return defect

    @cached_property
    def _copy_in_container(self) -> ScriptDefect | None:
        if self.may_upload or self.uploads or self._destinations:
            return None

        paths = [mount["mountPath"].lower() for mounts in self._mounts.values() for mount in mounts]
        return None if is_redacted(paths) else copy_in_container(self._script, paths)

    def lacks_files_of(self, claim: Claim) -> bool:
        """Whether the claim's pods mount a directory of it that this job does not mount."""
        own = _mounted_directories(self.pod, claim)
        used = {path for pod in claim.pods for path in _mounted_directories(pod["spec"], claim)}
        return any(own.isdisjoint({path, *path.parents}) for path in used)

    # Where it puts the copy

    @cached_property
    def store(self) -> Store:
        """The best of the places to which it writes."""
        remote = list(self._remote_stores())
        local = [self._stores.in_volume(volume, self.namespace) for volume in self._destinations]
        if not remote and not local:  # it may write next to the data
            local = [self._stores.in_claim(c.namespace, c.name) for c in self._written_sources]

        if not remote and self.may_upload:
            remote = [Store("")]
        if self.has_hidden_steps:  # a temporary volume is then probably not the last place
            local = [store for store in local if store.survives is not Survives.NOTHING]
        return min([*remote, *local], key=lambda store: store.survives, default=Store(""))

    @cached_property
    def uploads(self) -> list[Edge]:
        """Its connections to stores. Others may download a program, or report the result."""
        to_stores: set[Edge] = set()
        to_sources: set[Edge] = set()
        for claim, edges in self._called.items():
            if is_object_store(claim):
                to_stores.update(edges)
            elif claim in self.dumped:
                to_sources.update(edges)

        others = [edge for edge in self._edges if edge not in to_sources]
        return [edge for edge in others if edge in to_stores or self._names_store(edge)]

    @cached_property
    def bucket(self) -> str:
        """The URL of its bucket in the cloud. Empty if it has none, or a setting may name another endpoint."""
        text = " ".join([self._script, *self._variables, *self._variables.values()]).lower()
        url = _BUCKET_URL.search(text)
        if not url:
            return ""

        has_hidden_settings = any(r.kind == "Secret" and not r.key for r in references(self.pod))
        may_have_endpoint = self.uploads or "endpoint" in text or has_hidden_settings
        return "" if url[1] == "s3" and may_have_endpoint else url[0]

    @property
    def has_proxy(self) -> bool:
        return any(key.lower().endswith("_proxy") for key in self._variables)

    @cached_property
    def has_hidden_steps(self) -> bool:
        """Whether its commands are redacted, or are in its image."""
        is_visible = _DUMP_PROGRAM.search(self._script) or _COPY_PROGRAM.search(self._script)
        has_commands = all(map(command_line, self._containers))
        return not (is_visible and has_commands) or is_redacted(self._script)

    def _names_store(self, edge: Edge) -> bool:
        if edge.port in DATA_PORTS:
            return False

        host = parts_of(edge.target)[2]
        variable = edge.detail if edge.source == "environment" else ""
        if CLOUD_STORAGE.search(host):  # programs are downloaded from there too
            return not re.search(rf"(wget|curl)(?!.* -t ) .*{re.escape(host)}", self._script)

        option = rf"(--endpoint(-url)?[ =]|alias set \S+ |host add \S+ )\S*{re.escape(host)}"
        is_named = _STORE_NAME.search(_words(f"{variable} {host}")) and not host.startswith("dl.")
        return bool(is_named or re.search(option, self._script))

    def _remote_stores(self) -> Iterator[Store]:
        for edge in self.uploads:
            kind, namespace, name = parts_of(edge.target)
            host = f"{name}.{namespace}.svc" if kind else name
            yield self._stores.at_address(f"//{host}:{edge.port}", self.namespace)

        if self.bucket:
            yield self._stores.at_address(self.bucket, self.namespace)
        if ":" in self._repository:
            yield self._stores.at_address(self._repository, self.namespace)

        # A job without another source copies from the store that it names, to one that it may not name.
        if self.uploads and not (self.dumped or self.copied or self._engines or self._destinations):
            yield Store("")

    @cached_property
    def _repository(self) -> str:
        return next((text for key, text in self._variables.items() if key in _REPOSITORIES), "")

    @cached_property
    def may_upload(self) -> bool:
        """Whether it has a program or a credential with which it can send data elsewhere."""
        names = [reference.name for reference in references(self.pod) if reference.kind == "Secret"]
        text = _words("\n".join([self._programs, self._script, *self._variables, *names]))
        if self._repository.startswith("/"):
            text = re.sub("restic|borg", "", text)
        return bool(_UPLOADS.search(text))

    @cached_property
    def _destinations(self) -> list[Object]:
        """The volumes to which it writes the copy."""
        writable = [volume for volume in self._volumes if self._is_writable(volume)]
        named = [volume for volume in writable if _DESTINATION.search(self._names_of(volume))]
        unused = [volume for volume in writable if not self._is_used_by_workload(volume)]
        candidates = [volume for volume in unused if volume in named or "hostPath" not in volume]

        # A workload's claim at /backup is the source, unless the job only dumps a database.
        only_dumps = self._engines and self.dumped and not _COPY_PROGRAM.search(self._script)
        if only_dumps and not self.may_upload:
            candidates += named

        claims = [volume for volume in self._volumes if claim_of(volume)]
        if self.dumped or self._engines or any(volume not in candidates for volume in claims):
            return candidates

        # Without another source, it copies one of these claims.
        receiving = [] if self.may_upload and len(claims) == 1 else named
        return [volume for volume in candidates if volume in receiving or volume not in claims]

    @property
    def _written_sources(self) -> list[Claim]:
        if self.has_hidden_steps or self._copy_in_container:
            return []
        writable = {claim_of(volume) for volume in self._volumes if self._is_writable(volume)}
        return [claim for claim in self.copied if claim.name in writable]

    # Its settings

    @property
    def _outside_edges(self) -> list[Edge]:
        return [edge for edge in self._edges if not parts_of(edge.target)[0]]

    @cached_property
    def _volumes(self) -> list[Object]:
        """The volumes that can hold data."""
        others = {"configMap", "secret", "projected", "downwardAPI", "image"}
        return [volume for volume in self.pod.get("volumes") or () if others.isdisjoint(volume)]

    @cached_property
    def _mounts(self) -> dict[str, list[Object]]:
        mounts = [mount for c in self._containers for mount in c.get("volumeMounts") or ()]
        return grouped((mount["name"], mount) for mount in mounts)

    def _is_writable(self, volume: Object) -> bool:
        if value_at(volume, "persistentVolumeClaim.readOnly"):
            return False
        return any(not mount.get("readOnly") for mount in self._mounts.get(volume["name"], ()))

    def _is_used_by_workload(self, volume: Object) -> bool:
        claim = self._neighbours.get(claim_of(volume))
        return bool(claim and claim.workload)

    def _names_of(self, volume: Object) -> str:
        paths = [mount["mountPath"] for mount in self._mounts.get(volume["name"], ())]
        return " ".join([volume["name"], claim_of(volume), *paths])

    @cached_property
    def _programs(self) -> str:
        return " ".join(map(program_of, self._containers))

    @cached_property
    def _variables(self) -> dict[str, str]:
        return {key: text for source, _, key, text in self._settings if source == "environment"}

    @cached_property
    def _script(self) -> str:
        """Its command lines and mounted files, in lower case and without comment lines."""
        texts = [text for source, _, _, text in self._settings if source != "environment"]
        return re.sub(r"(?m)^[ \t]*#.*", "", "\n".join(texts).lower())

    @cached_property
    def _settings(self) -> list[tuple[Source, str, str, str]]:
        config_maps = {}
        for name in set(config_map_names(self.pod)):
            with suppress(RequestError):  # its commands then count as hidden
                resource = self._objects.cluster.client.resource("v1", "ConfigMap")
                config_map = resource.get(name, self.namespace)
                config_maps[self.namespace, name] = config_map.get("data") or {}
        return list(settings(self.pod, self.namespace, config_maps))


def _mounted_directories(pod: Object, claim: Claim) -> set[PurePosixPath]:
    """Returns the directories of a claim that a pod mounts."""
    names = {
        volume["name"] for volume in pod.get("volumes") or () if claim_of(volume) == claim.name
    }
    mounts = [mount for c in all_containers(pod) for mount in c.get("volumeMounts") or ()]
    return {PurePosixPath(mount.get("subPath") or "") for mount in mounts if mount["name"] in names}


def is_object_store(claim: Claim) -> bool:
    return bool(OBJECT_STORE.search(claim.programs))


def _stores_files(claim: Claim) -> bool:
    """Whether a claim belongs to a file server or an object store, to which a backup job may upload its result."""
    return is_object_store(claim) or claim.content is Content.FILES


def _is_outside(host: str) -> bool:
    _, cluster_suffix = split_cluster_suffix(host)
    return has_top_level_domain(host) and not cluster_suffix


def _engines_in(text: str) -> set[str | None]:
    return {match.lastgroup for match in _ENGINES.finditer(text)}


def _words(text: str) -> str:
    return text.lower().replace("_", " ")
