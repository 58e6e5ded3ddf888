"""Reads the clusters and the failover mechanism of a drill once, to find out why its service is down."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, K8shaError, TransportError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.core.text import one_line
from pytest_k8sha.disaster_recovery.continuity.drill_record import Cause, Diagnosis
from pytest_k8sha.drills import workload_causes
from pytest_k8sha.drills.database_causes import no_primary
from pytest_k8sha.drills.database_ledger import DatabaseStore
from pytest_k8sha.drills.spec import walk
from pytest_k8sha.drills.workload_causes import Namespace, Nodes
from pytest_k8sha.faults.chaos.preflight import quorum
from pytest_k8sha.rules.tenancy.object_reader import OBJECTS, Reader

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.drills.context import Context
    from pytest_k8sha.rules.workloads.objects import Object

BUDGET = 3.0
"""Seconds for the requests to one cluster."""
NAMESPACES, CAUSES, TEXT = 4, 12, 600
"""The maximum number of namespaces to read on a cluster, of causes, and of characters in a text."""

_SERVICE_URL = re.compile(r"://[a-z0-9-]+\.([a-z0-9-]+)\.svc\b")


def diagnose(context: Context) -> Diagnosis:
    """Returns the causes that are visible now, redacted. Only reads; what cannot be read is listed as ``unread``."""
    search = _Search(context)
    time = context.recorder.wall()
    causes = list(search.failover())
    spec = context.drill.spec
    drill = context.drill
    probed_clusters = {
        drill.cluster_name(client.cluster) for client in (spec.probe, spec.ledger) if client
    }
    for name, cluster in context.environment.clusters.items():
        if probed_clusters & {"", name}:
            label = {"cluster": name} if len(drill.clusters) > 1 else {}
            causes += [cause.model_copy(update=label) for cause in search.cluster(cluster)]

    if len(causes) > CAUSES:
        search.unread.append(f"{len(causes) - CAUSES} more causes were omitted")

    def clean(text: str) -> str:
        # A cut secret would not be recognized.
        text = one_line(search.masks.text(context.recorder.redactor.text(text)))
        return text if len(text) <= TEXT else f"{text[: TEXT - 1]}…"

    return Diagnosis(
        time=time,
        causes=tuple(
            Cause(**{key: clean(text) for key, text in cause}) for cause in causes[:CAUSES]
        ),
        searched=tuple(map(clean, search.searched)),
        unread=tuple(map(clean, search.unread)),
    )


class _Search:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._environment = context.environment
        self._spec = context.drill.spec
        self.masks = Masks()
        self.searched: list[str] = []
        self.unread: list[str] = []

    def failover(self) -> Iterator[Cause]:
        if "failover" not in vars(self._environment):  # no step uses the mechanism
            return

        failover = self._environment.failover
        subject = "Failover mechanism"
        try:
            status = failover.mechanism.status()
        except K8shaError as error:
            self.unread.append(f"the status of the failover mechanism: {error.problem}")
            return

        self.searched.append("the failover mechanism")
        if status.active in {
            experiment.cluster.name for experiment in self._context.experiments.copy()
        }:
            details = [
                f"it did not fail over: {status.active} is still active despite the fault",
                "" if status.ready else "no standby is ready",
                "" if status.calm else "the cooldown of an earlier failover has not passed",
                status.said,
            ]
            remedy = (
                "check its health checks and its standby, or add a switch step if a person decides"
            )
            yield Cause(
                reason="NoFailover",
                subject=subject,
                message="; ".join(filter(None, details)),
                remedy=remedy,
            )
        elif status.active != failover.first:
            message = f"it made {status.active} active, but requests still failed"
            remedy = (
                f"check the service on {status.active}, and how long clients cache the old address"
            )
            yield Cause(
                reason="FailoverIneffective", subject=subject, message=message, remedy=remedy
            )

    def cluster(self, cluster: Cluster) -> list[Cause]:
        reader = Reader(cluster, clock.Deadline(BUDGET), self.masks)
        self.searched.append(f"the control plane of {cluster.name}")
        stopped = {
            node for name, node in self._environment.stopped_nodes.copy() if name == cluster.name
        }
        try:
            listed = reader.get("/api/v1/nodes", limit=OBJECTS)
            nodes = Nodes(listed["items"], stopped, complete=not listed["metadata"].get("continue"))
        except (ApiError, TransportError) as error:
            if isinstance(error, TransportError) or error.status >= 500:
                return [_of_control_plane(cluster, error)]
            reader.missing.append(f"nodes: {error}")
            nodes = Nodes([], stopped, complete=False)

        names = self._namespaces(reader)
        causes = [
            cause for name in names[:NAMESPACES] for cause in self._namespace(reader, name, nodes)
        ]
        causes = self._databases(reader, names[:NAMESPACES]) + causes
        if len(names) > NAMESPACES:
            reader.missing.append(f"{len(names) - NAMESPACES} more namespaces")

        self.unread += [f"{cluster.name}: {line}" for line in reader.missing]
        return causes

    def _databases(self, reader: Reader, namespaces: list[str]) -> list[Cause]:
        """A database ledger already knows what each member says. Without one, the members are asked."""
        ledger = self._spec.ledger
        writes = self._context.monitor.writes
        name = reader.cluster.name
        if ledger and writes and isinstance(writes.store, DatabaseStore):
            if self._context.drill.cluster_name(ledger.cluster) != name:
                return []

            self.searched.append(str(writes.store))
            return [
                cause
                for shard in writes.store.shards
                if (cause := no_primary(shard.database, shard.members()))
            ]
        if reader.cluster.ceiling < Impact.DISRUPT or (self._spec.probe and self._spec.probe.ready):
            return []

        result = self._context.database_search.poll(name, namespaces, reader.clock)
        self.searched += result.searched
        reader.missing += result.unread
        return result.causes

    def _namespaces(self, reader: Reader) -> list[str]:
        """Returns the namespaces that the service may run in, the most likely first."""
        probe = self._spec.probe
        ledger = self._spec.ledger
        drill = self._context.drill
        if probe and probe.ready and not ledger:
            return [probe.namespace or "default"]

        clients = [client for client in (probe, ledger) if client and not client.api]
        if not clients:
            return []

        names = [
            name
            for client in clients
            for name in (*_SERVICE_URL.findall(client.url), client.namespace)
        ]
        names += [probe.namespace or "default"] if probe and probe.ready else []
        names += (
            [ledger.namespace or "default"] if ledger and (ledger.database or ledger.store) else []
        )
        names += [step.namespace for _, step in walk(self._spec)]
        names += [
            target.namespace
            for run in self._context.experiments.copy()
            for target in run.report.targets
        ]
        names += [
            obj["metadata"].get("namespace", "")
            for objects in drill.manifests.values()
            for obj in objects
        ]
        return list(dict.fromkeys(filter(None, names))) or self._with_pending_pods(reader)

    def _with_pending_pods(self, reader: Reader) -> list[str]:
        """For a drill that names no namespace: those with pods that were created during the drill and do not run."""
        try:
            pods = reader.get("/api/v1/pods", fieldSelector="status.phase=Pending", limit=OBJECTS)[
                "items"
            ]
        except K8shaError as error:
            reader.missing.append(f"Pending pods: {error}")
            return []

        self.searched.append(f"the Pending pods of {reader.cluster.name}")
        started = f"{self._context.recorder.result.started:%Y-%m-%dT%H:%M:%SZ}"
        return sorted(
            {
                pod["metadata"]["namespace"]
                for pod in pods
                if pod["metadata"]["creationTimestamp"] >= started
            }
        )

    def _namespace(self, reader: Reader, name: str, nodes: Nodes) -> list[Cause]:
        def read(api: str, resource: str, **added: Any) -> list[Object] | None:
            items = reader.list(f"{resource} of {name}", f"{api}/namespaces/{name}/{resource}")
            if items is None:
                return None
            return [item | added for item in items]

        pods = read("/api/v1", "pods")
        if pods is None:
            return []

        self.masks.learn((), (), pods)
        self.searched.append(f"namespace {name} of {reader.cluster.name}")
        kinds = {
            kind: read("/apis/apps/v1", f"{kind.lower()}s", kind=kind)
            for kind in ("Deployment", "StatefulSet")
        }
        namespace = Namespace(
            name, pods, [workload for items in kinds.values() for workload in items or []]
        )
        # Otherwise a Service may have pods that were not read.
        if f"pods of {name}" not in reader.partly:
            namespace.services = read("/api/v1", "services") or []

        namespace.budgets = (
            (read("/apis/policy/v1", "poddisruptionbudgets") or []) if nodes.cordoned else []
        )
        namespace.events = read("/api/v1", "events") or []
        probe = self._spec.probe
        probed = None
        if probe and probe.ready and name == (probe.namespace or "default"):
            resource, workload = probe.ready.split("/")
            kind = next(kind for kind in kinds if kind.lower() == resource)
            probed = next((item for item in kinds[kind] or [] if name_of(item) == workload), None)
            if (
                not probed
                and kinds[kind] is not None
                and f"{resource}s of {name}" not in reader.partly
            ):
                return [
                    Cause(
                        reason="NotFound",
                        subject=f"{kind} {name}/{workload}",
                        message="it does not exist",
                    )
                ]

        return workload_causes.find(namespace, nodes, None if self._spec.ledger else probed)


def _of_control_plane(cluster: Cluster, error: ApiError | TransportError) -> Cause:
    """Returns why the API is unavailable. Only the provider of a cluster that k8sha created knows its members."""
    with suppress(K8shaError, OSError):
        running = len(cluster.faults.running("etcd"))
        members = int(
            cluster.state.options.get("members") or cluster.capabilities.counts.get("members", 1)
        )
        if running < quorum(members):
            message = f"it has no quorum: {running} of {members} members running, {quorum(members)} required"
            remedy = "start the lost members, or restore every member from a snapshot"
            return Cause(reason="QuorumLost", subject="etcd", message=message, remedy=remedy)

        if not cluster.faults.running("kube-apiserver"):
            return Cause(
                reason="APIUnavailable",
                subject="Kubernetes API",
                message="no API server is running",
            )

    message = f"it is unavailable: {error}"
    remedy = "check the API servers, their load balancer and etcd"
    return Cause(reason="APIUnavailable", subject="Kubernetes API", message=message, remedy=remedy)
