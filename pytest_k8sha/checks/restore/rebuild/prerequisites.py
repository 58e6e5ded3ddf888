"""Judges the keys and the servers that a rebuild needs before it can recreate anything else."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.hosts import Hosts, Server
from pytest_k8sha.checks.restore.coverage.stores import host_and_port
from pytest_k8sha.checks.restore.rebuild import unmanaged
from pytest_k8sha.checks.restore.rebuild.configuration import SECRETS_UNREAD
from pytest_k8sha.checks.restore.rebuild.origins import INVISIBLE, Answer, Origins
from pytest_k8sha.checks.restore.rebuild.support import NeededObject, NeededServer, Use
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.backups.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_KEEP_A_COPY = (
    "keep a copy outside the cluster and outside its backups, for example in a password manager, and create it first "
    "in a rebuild. Do not change its value. Then accept this with that reason"
)
# The path of an address such as git@host:team/repository.
_SCP_PATH = re.compile(r":(?!\d+(/|$)).*")


class Prerequisites:
    """The keys and servers of one cluster."""

    def __init__(self, origins: Origins, inventory: Inventory) -> None:
        self._origins = origins
        self._inventory = inventory
        self._hosts = origins.objects.shared(Hosts)
        self._servers: dict[tuple[str, int, str], Server] = {}

    def objects(self) -> Iterator[Finding]:
        """Yields a finding for each object that a system declares as needed."""
        needs = grouped((each.ref, each) for each in self._origins.declared(NeededObject))
        for ref, uses in needs.items():
            needed = min(uses, key=lambda use: (not use.opens_object_backups, use.purpose))
            if is_redacted(ref):
                subject = ObjectRef.for_name(needed.purpose)
                yield Finding.skipped(subject, "the name of the Secret is redacted in this copy")
            elif needed.obj or not self._origins.configuration.is_missing(ref):
                yield self._object(needed)

    def servers(self) -> Iterator[Finding]:
        """Yields a finding for each Git server, registry and secret store that runs in the cluster."""
        declared = self._origins.declared(NeededServer)
        redacted = [each for each in declared if is_redacted(each.address.partition("://")[0])]
        for client in dict.fromkeys(each.client for each in redacted):
            yield Finding.skipped(client, "the address of its server is redacted in this copy")

        needs = [*declared, *self._registries()]
        inside = [needed for needed in needs if self._server(needed).is_inside]
        for uses in grouped((self._server(needed).name, needed) for needed in inside).values():
            yield self._inside(uses)

    def _object(self, needed: NeededObject) -> Finding:
        ref = needed.ref
        obj = needed.obj or self._origins.configuration.find(ref)
        labels = labels_of(obj) if obj else None
        counts_backups = not needed.opens_object_backups
        origin = self._origins.of(ref, obj, counts_backups=counts_backups)
        holds = f"it holds {needed.purpose}"
        if needed.use is Use.CONFIGURATION:
            return unmanaged.finding(ref, origin, needed.use.value, f"{holds}; ")

        saved = self._origins.in_backup(ref, labels)
        lost = Finding.failed(ref, "", remedy=needed.remedy or _KEEP_A_COPY, code=needed.use.value)
        if saved.answer is Answer.NO or not counts_backups:
            reason = self._lost_source(needed)
            if reason:
                # Only a backup is worthless without its key. Access to anything else can be granted again.
                seen = f"{holds}, and {reason}. {INVISIBLE}"
                return replace(lost, seen=seen, suggestion=needed.use is not Use.BACKUP)

        if origin.answer is not Answer.NO:
            return unmanaged.finding(ref, origin, needed.use.value)

        copy = "no recent backup outside the cluster includes it"
        if saved.answer is not Answer.NO:
            copy = "a copy in the backups cannot be read without it"
        seen = f"{holds}; {origin.reason}, and {copy}. {INVISIBLE}"
        if obj is None:
            seen += f", and {SECRETS_UNREAD}"

        is_certain = needed.is_generated_here and not self._origins.unread
        return replace(lost, seen=seen, suggestion=not is_certain)

    def _lost_source(self, needed: NeededObject) -> str:
        """Says why the source that writes a Secret today could not do so in a new cluster; else empty."""
        generated = self._origins.generated.get(needed.ref)
        if generated is None:
            source = self._origins.applied_by(needed.ref)
            return (
                f"{source}, which applies it, needs it first" if source in needed.needed_by else ""
            )

        generator = ObjectRef.of(generated.generator)
        if generated.is_random:
            return f"{generator} would generate another value"
        if generated.server is None:
            return ""
        if str(generated.server.client) in needed.needed_by:
            return f"{generator} reads it from that store"

        server = self._server(generated.server)
        is_restorable = not needed.opens_object_backups and self._is_backed_up(server)
        if server.is_inside and not is_restorable:
            return f"{generator} reads it from {server.name}, which is lost with the cluster"
        return ""

    def _inside(self, uses: Sequence[NeededServer]) -> Finding:
        server = self._server(uses[0])
        workloads = self._workloads(server)
        subject = workloads[0].ref if workloads else ObjectRef.for_name(server.name)
        roles = " and ".join(sorted({needed.role for needed in uses}))
        clients = listed(sorted({str(needed.client) for needed in uses}))
        seen = f"{server.name} is the {roles} of {clients}, and is lost with the cluster"

        cycle = next(self._cycles(server, uses), "")
        is_backed_up = self._is_backed_up(server)
        if cycle:
            seen += f"; {cycle}"
        if is_backed_up:
            seen += "; a backup may include it, and has to be restored first"

        return Finding.failed(
            subject,
            f"{seen}. {INVISIBLE}",
            remedy="keep a mirror outside the cluster from which a rebuild can start, or install and restore this "
            "server first, without anything that it serves. Then accept this with that reason",
            code="server-in-cluster",
            suggestion=is_backed_up or not cycle,
        )

    def _cycles(self, server: Server, uses: Sequence[NeededServer]) -> Iterator[str]:
        """Yields the ways in which a server needs itself to start."""
        for workload in self._workloads(server):
            source = self._origins.source_of(workload.obj)
            if any(source in needed.deploys for needed in uses):
                yield f"{source}, which deploys it, needs it first"
            if any(needed.client == workload.ref for needed in uses):
                yield "it serves its own image"

            for ref in unmanaged.configuration_of(workload.pod, workload.namespace):
                generated = self._origins.generated.get(ref)
                if generated and generated.server in uses:
                    yield f"it needs {ref}, which comes from it"

    def _is_backed_up(self, server: Server) -> bool:
        return any(
            self._origins.in_backup(workload.ref, labels_of(workload.obj)).answer is not Answer.NO
            for workload in self._workloads(server)
        )

    def _workloads(self, server: Server) -> list[Workload]:
        pods = set(map(ObjectRef.of, server.pods))
        namespaces = {pod.namespace for pod in pods}
        nearby = [each for each in self._inventory.workloads if each.namespace in namespaces]
        return [
            workload
            for workload in sorted(nearby, key=str)
            if not pods.isdisjoint(map(ObjectRef.of, self._inventory.pods_of(workload)))
        ]

    def _registries(self) -> Iterator[NeededServer]:
        for workload in self._inventory.workloads:
            hosts = {image_of(container).registry for container in all_containers(workload.pod)}
            for host in sorted(hosts):
                yield NeededServer(host, workload.ref, "registry")

    def _server(self, needed: NeededServer) -> Server:
        address = needed.address.lower()
        if "://" not in address:
            address = _SCP_PATH.sub("", address)
        host, port = host_and_port(address)
        if not host:
            return Server("", None)

        # Only a name without a dot depends on the namespace, so most clients share one lookup.
        key = host, port, "" if "." in host else needed.client.namespace
        if key not in self._servers:
            self._servers[key] = self._hosts.server_at(*key)
        return self._servers[key]
