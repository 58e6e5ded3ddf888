"""Finds the databases and stores to which a backup CronJob connects."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.hosts import CLOUD_STORAGE, OBJECT_STORE, Hosts
from pytest_k8sha.checks.restore.coverage.jobs.scripts import DUMP_PROGRAM
from pytest_k8sha.checks.restore.coverage.jobs.settings import JobSettings, as_words, engines_in
from pytest_k8sha.clusters.dependencies.addresses import has_top_level_domain
from pytest_k8sha.clusters.dependencies.edges import UnresolvedAddress
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.services import split_cluster_suffix
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.backups.claims import Content
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.models.workloads.state import DATA_PORTS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_DATABASE_HOST = re.compile(r"(PG|(DB|DATABASE|POSTGRES|MYSQL|MARIADB|MONGO(DB)?)_)HOST")
_HOST = r"([a-z0-9][a-z0-9.-]*)(?![^\s:;\"'])"
_HOST_OPTION = rf"(?:{DUMP_PROGRAM.pattern})[^|;&\n]*? (?:-h ?|--host[ =])[\"']?{_HOST}"
_STORE_NAME = re.compile(
    rf"\b(s3|bucket|repo(sitory)?|s?ftp|webdav|nas|rgw|mc host|aws endpoint)\b|{OBJECT_STORE.pattern}"
)
_BUCKET_URL = re.compile(r"\b(s3|gs)://[\w.-]+")


class JobConnections:
    """``claims`` has those of the cluster, by namespace."""

    def __init__(
        self,
        objects: ClusterObjects,
        settings: JobSettings,
        claims: Mapping[str, Sequence[Claim]],
        dependencies: DependencyMap,
    ) -> None:
        self._objects = objects
        self._settings = settings
        self._claims = claims
        self._dependencies = dependencies
        self._edges = [edge for edge in dependencies.edges if edge.caller == settings.name]

    @cached_property
    def dumped(self) -> dict[Claim, list[Edge]]:
        """The claims of the databases that it connects to, each with those connections."""
        return {
            claim: edges
            for claim, edges in self.called.items()
            if not stores_files(claim) and self.can_dump(claim)
        }

    @cached_property
    def uploads(self) -> list[Edge]:
        """Its connections to stores. Others may download a program, or report the result."""
        to_stores: set[Edge] = set()
        to_sources: set[Edge] = set()
        for claim, edges in self.called.items():
            if is_object_store(claim):
                to_stores.update(edges)
            elif claim in self.dumped:
                to_sources.update(edges)

        others = [edge for edge in self._edges if edge not in to_sources]
        return [edge for edge in others if edge in to_stores or self._names_store(edge)]

    @cached_property
    def bucket(self) -> str:
        """The URL of its bucket in the cloud. Empty if it has none, or a setting may name another endpoint."""
        variables = self._settings.variables
        text = " ".join([self._settings.script, *variables, *variables.values()]).lower()
        url = _BUCKET_URL.search(text)
        if not url:
            return ""

        secrets = [ref for ref in references(self._settings.pod) if ref.kind == "Secret"]
        has_hidden_settings = any(not secret.key for secret in secrets)
        may_have_endpoint = self.uploads or "endpoint" in text or has_hidden_settings
        return "" if url[1] == "s3" and may_have_endpoint else url[0]

    @cached_property
    def unresolved(self) -> list[UnresolvedAddress]:
        """Its addresses that name no Service."""
        found = [
            entry for entry in self._dependencies.unresolved if entry.caller == self._settings.name
        ]
        pod = self._settings.pod
        has_own_dns = pod.get("hostAliases") or pod.get("dnsConfig")
        if found or self.dumped or has_own_dns:
            return found

        return [entry for entry in self._other_databases if not _is_outside(entry.host)]

    @cached_property
    def called(self) -> dict[Claim, list[Edge]]:
        """The claims of all workloads that it connects to, each with those connections."""
        pairs = []
        for edge in self._edges:
            backends = self._dependencies.backends.get(edge.target, ())
            for claim in self._claims.get(parts_of(edge.target)[1], ()):
                if claim.workload and str(claim.workload.ref) in backends:
                    pairs.append((claim, edge))
        return grouped(pairs)

    def can_dump(self, claim: Claim) -> bool:
        if not self._settings.engines:
            return True
        if is_object_store(claim):
            return False

        engines = engines_in(claim.programs)
        if not engines:
            return claim.content is Content.DATABASE
        return bool(engines & self._settings.engines)

    @property
    def has_outside_database(self) -> bool:
        """Whether it connects to a database outside the cluster."""
        outside_edges = [edge for edge in self._edges if not parts_of(edge.target)[0]]
        if any(edge.port in DATA_PORTS for edge in outside_edges):
            return True
        return any(_is_outside(entry.host) for entry in self._other_databases)

    @cached_property
    def _other_databases(self) -> list[UnresolvedAddress]:
        """The hosts in PGHOST, ``pg_dump -h`` and the like that are not Services.

        The dependency map omits these, because it does not know that the program needs a host there.
        """
        hosts = self._objects.shared(Hosts)
        caller = self._settings.name
        namespace = self._settings.namespace

        found = []
        for source, detail, key, text in self._settings.entries:
            pattern = f"^{_HOST}" if _DATABASE_HOST.fullmatch(key) else _HOST_OPTION
            for host in re.findall(pattern, text.replace("\\\n", " ")):
                is_local = host in {"localhost", "127.0.0.1"}
                if not (is_local or is_redacted(host) or hosts.is_service(host, namespace)):
                    found.append(UnresolvedAddress(caller, host, source, detail, is_certain=False))
        return found

    def _names_store(self, edge: Edge) -> bool:
        if edge.port in DATA_PORTS:
            return False

        host = parts_of(edge.target)[2]
        variable = edge.detail if edge.source == "environment" else ""
        if CLOUD_STORAGE.search(host):  # programs are downloaded from there too
            download = rf"(wget|curl)(?!.* -t ) .*{re.escape(host)}"
            return not re.search(download, self._settings.script)

        option = rf"(--endpoint(-url)?[ =]|alias set \S+ |host add \S+ )\S*{re.escape(host)}"
        is_named = _STORE_NAME.search(as_words(f"{variable} {host}")) and not host.startswith("dl.")
        return bool(is_named or re.search(option, self._settings.script))


def is_object_store(claim: Claim) -> bool:
    return bool(OBJECT_STORE.search(claim.programs))


def stores_files(claim: Claim) -> bool:
    """Whether a claim belongs to a file server or an object store, to which a backup job may upload its result."""
    return is_object_store(claim) or claim.content is Content.FILES


def _is_outside(host: str) -> bool:
    _, cluster_suffix = split_cluster_suffix(host)
    return has_top_level_domain(host) and not cluster_suffix
