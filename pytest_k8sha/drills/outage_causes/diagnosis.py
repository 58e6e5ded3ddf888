"""Reads the clusters and the failover mechanism of a drill once, to find out why its service is down."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, ClusterLost, K8shaError, TransportError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.timestamps import format_timestamp
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.core.text import one_line, shorten
from pytest_k8sha.drills.continuity.drill_record import Cause, Diagnosis
from pytest_k8sha.drills.database_ledger import Shards
from pytest_k8sha.drills.outage_causes import workload_causes
from pytest_k8sha.drills.outage_causes.database_causes import no_primary
from pytest_k8sha.drills.outage_causes.workload_causes import Namespace, Nodes
from pytest_k8sha.drills.spec import walk
from pytest_k8sha.experiments.faults.preflight import quorum
from pytest_k8sha.models.diagnosis.failure_state.object_reader import OBJECTS, Reader

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.drills.context import Context

BUDGET = 3.0
"""Seconds for the requests to one cluster."""
NAMESPACES = 4
"""The maximum number of namespaces to read on a cluster."""
CAUSES = 12
"""The maximum number of causes in a diagnosis."""
TEXT = 600
"""The maximum number of characters in a text."""

_WORKLOAD_KINDS = {"deployment": "Deployment", "statefulset": "StatefulSet"}
_SERVICE_URL = re.compile(r"://[a-z0-9-]+\.([a-z0-9-]+)\.svc\b")


def diagnose(context: Context) -> Diagnosis:
    """Returns the causes that are visible now, redacted. Only reads; what cannot be read is listed as ``unread``."""
    search = _Search(context)
    time = context.recorder.wall()

    causes = [*search.failover(), *search.clusters()]
    if len(causes) > CAUSES:
        search.unread.append(f"{len(causes) - CAUSES} more causes were omitted")

    def clean(text: str) -> str:
        # Redact before truncating: a cut secret would not be recognized.
        text = context.recorder.redactor.text(text)
        text = one_line(search.masks.text(text))
        return shorten(text, TEXT)

    cleaned_causes = []
    for cause in causes[:CAUSES]:
        fields = {name: clean(text) for name, text in cause}
        cleaned_causes.append(Cause(**fields))

    return Diagnosis(
        time=time,
        causes=tuple(cleaned_causes),
        searched=tuple(map(clean, search.searched)),
        unread=tuple(map(clean, search.unread)),
    )


class _Search:
    """One search for causes. ``searched`` lists where it looked, and ``unread`` what it could not read."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._environment = context.environment
        self._spec = context.drill.spec
        self.masks = Masks()
        self.searched: list[str] = []
        self.unread: list[str] = []

    def failover(self) -> Iterator[Cause]:
        """Yields a cause if the mechanism did not fail over, or did so without effect."""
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
        faulty = {experiment.cluster.name for experiment in self._context.experiments.copy()}
        if status.active in faulty:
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
        elif status.active != failover.primary:
            message = f"it made {status.active} active, but requests still failed"
            remedy = (
                f"check the service on {status.active}, and how long clients cache the old address"
            )
            yield Cause(
                reason="FailoverIneffective", subject=subject, message=message, remedy=remedy
            )

    def clusters(self) -> Iterator[Cause]:
        """Yields the causes on the clusters of the probe and the ledger; on all if one of them names no cluster."""
        drill = self._context.drill
        clients = [client for client in (self._spec.probe, self._spec.ledger) if client]
        probed = {drill.cluster_name(client.cluster) for client in clients}
        for name, cluster in self._environment.clusters.items():
            if name not in probed and "" not in probed:
                continue

            label = {"cluster": name} if len(drill.clusters) > 1 else {}
            for cause in self._cluster_causes(cluster):
                yield cause.model_copy(update=label)

    def _cluster_causes(self, cluster: Cluster) -> list[Cause]:
        """Returns why the control plane is down, or else the causes in databases and workloads."""
        reader = Reader(cluster, clock.Deadline(BUDGET), self.masks)
        self.searched.append(f"the control plane of {cluster.name}")
        stopped = {
            node for name, node in self._environment.stopped_nodes.copy() if name == cluster.name
        }

        # The list of nodes also shows whether the control plane works.
        try:
            listed = reader.get("/api/v1/nodes", limit=OBJECTS)
            nodes = Nodes(listed["items"], stopped, complete=not listed["metadata"].get("continue"))
        except (ApiError, TransportError) as error:
            if isinstance(error, TransportError) or error.status >= 500:
                return [_of_control_plane(cluster, error)]
            reader.missing.append(f"nodes: {error}")
            nodes = Nodes([], stopped, complete=False)

        names = self._likely_namespaces(reader)
        in_namespaces = []
        for name in names[:NAMESPACES]:
            in_namespaces += self._namespace_causes(reader, name, nodes)
        in_databases = self._database_causes(reader, names[:NAMESPACES])

        if len(names) > NAMESPACES:
            reader.missing.append(f"{len(names) - NAMESPACES} more namespaces")
        self.unread += [f"{cluster.name}: {line}" for line in reader.missing]
        return in_databases + in_namespaces

    def _database_causes(self, reader: Reader, namespaces: list[str]) -> list[Cause]:
        """Returns a cause for each database without a primary.

        A database ledger already knows what each member says. Without one, the members are asked.
        """
        ledger = self._spec.ledger
        writes = self._context.monitor.writes
        name = reader.cluster.name
        if ledger and writes and isinstance(writes.store, Shards):
            if self._context.drill.cluster_name(ledger.cluster) != name:
                return []

            self.searched.append(str(writes.store))
            causes = [no_primary(shard.database, shard.statuses()) for shard in writes.store.shards]
            return [cause for cause in causes if cause]

        if reader.cluster.ceiling < Impact.DISRUPT or (self._spec.probe and self._spec.probe.ready):
            return []

        result = self._context.database_search.poll(name, namespaces, reader.clock)
        self.searched += result.searched
        reader.missing += result.unread
        return result.causes

    def _likely_namespaces(self, reader: Reader) -> list[str]:
        """Returns the namespaces that the service may run in, the most likely first."""
        probe = self._spec.probe
        ledger = self._spec.ledger
        if probe and probe.ready and not ledger:
            return [probe.namespace or "default"]

        clients = [client for client in (probe, ledger) if client and not client.api]
        if not clients:
            return []  # the service under test is the Kubernetes API itself

        names = []
        for client in clients:
            names += _SERVICE_URL.findall(client.url)
            names.append(client.namespace)
        if probe and probe.ready:
            names.append(probe.namespace or "default")
        if ledger and (ledger.database or ledger.store):
            names.append(ledger.namespace or "default")
        names += self._namespaces_of_steps()

        distinct = [name for name in dict.fromkeys(names) if name]
        return distinct or self._with_pending_pods(reader)

    def _namespaces_of_steps(self) -> list[str]:
        """Returns the namespaces of the steps, of the targets of active faults, and of the applied manifests."""
        names = [step.namespace for _, step in walk(self._spec)]
        for experiment in self._context.experiments.copy():
            names += [target.namespace for target in experiment.report.targets]
        for objects in self._context.drill.manifests.values():
            names += [obj["metadata"].get("namespace", "") for obj in objects]
        return names

    def _with_pending_pods(self, reader: Reader) -> list[str]:
        """For a drill that names no namespace: those with pods that were created during the drill and do not run."""
        try:
            pending = reader.get(
                "/api/v1/pods", fieldSelector="status.phase=Pending", limit=OBJECTS
            )
        except K8shaError as error:
            reader.missing.append(f"Pending pods: {error}")
            return []

        self.searched.append(f"the Pending pods of {reader.cluster.name}")
        # In the format of creationTimestamp, so that the two can be compared as strings.
        started = format_timestamp(self._context.recorder.result.started)
        recent = [
            pod for pod in pending["items"] if pod["metadata"]["creationTimestamp"] >= started
        ]
        return sorted({pod["metadata"]["namespace"] for pod in recent})

    def _namespace_causes(self, reader: Reader, name: str, nodes: Nodes) -> list[Cause]:
        """Reads the objects of a namespace, and returns why its workloads do not serve."""

        def read(api: str, resource: str) -> list[Object] | None:
            return reader.list(f"{resource} of {name}", f"{api}/namespaces/{name}/{resource}")

        pods = read("/api/v1", "pods")
        if pods is None:
            return []

        self.masks.learn((), (), pods)
        self.searched.append(f"namespace {name} of {reader.cluster.name}")

        namespace = Namespace(name, pods, has_all_pods=f"pods of {name}" not in reader.partly)
        completely_read = set()
        for singular, kind in _WORKLOAD_KINDS.items():
            workloads = read("/apis/apps/v1", f"{singular}s")
            # The items of a list have no kind.
            namespace.workloads += [workload | {"kind": kind} for workload in workloads or []]
            if workloads is not None and f"{singular}s of {name}" not in reader.partly:
                completely_read.add(kind)

        # Otherwise a Service may have pods that were not read.
        if namespace.has_all_pods:
            namespace.services = read("/api/v1", "services") or []
        if nodes.cordoned:  # a budget matters only during a drain
            namespace.budgets = read("/apis/policy/v1", "poddisruptionbudgets") or []
        namespace.events = read("/api/v1", "events") or []

        probe = self._spec.probe
        if not (probe and probe.ready and name == (probe.namespace or "default")):
            return workload_causes.find(namespace, nodes)

        singular, workload_name = probe.ready.split("/")
        kind = _WORKLOAD_KINDS[singular]
        probed = _find_workload(namespace, kind, workload_name)
        if probed is None and kind in completely_read:
            subject = f"{kind} {name}/{workload_name}"
            return [Cause(reason="NotFound", subject=subject, message="it does not exist")]

        # A ledger may write to any workload of the namespace.
        only = None if self._spec.ledger else probed
        return workload_causes.find(namespace, nodes, only)


def _find_workload(namespace: Namespace, kind: str, name: str) -> Object | None:
    for workload in namespace.workloads:
        if workload["kind"] == kind and name_of(workload) == name:
            return workload
    return None


def _of_control_plane(cluster: Cluster, error: ApiError | TransportError) -> Cause:
    """Returns why the API is unavailable. Only the provider of a cluster that k8sha created knows its members."""
    if isinstance(error, ClusterLost):
        message = "the drill has frozen the cluster"
        return Cause(reason="APIUnavailable", subject="Kubernetes API", message=message)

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
