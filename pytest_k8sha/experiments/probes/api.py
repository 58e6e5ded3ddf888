"""The Kubernetes API as a probe's target: `apiread` and `apiwrite`."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

FASTEST = 100.0
"""The highest rate, in requests per second. Each opens a new TLS connection, which also loads the server."""

OBJECTS = 16
"""The number of ConfigMaps that a probe writes to in turn, so that its own requests do not conflict."""

STALE = 65.0
"""Seconds before a field is reused. A write that timed out may still be applied until the API server ends the request
after 60 s (``--request-timeout``), and must not make a later write look lost."""


def access(cluster: ConnectedCluster) -> dict[str, Any]:
    """Returns the connection settings for the probe's process (see
    `pytest_k8sha.experiments.probes.clients.apicalls.client_of`)."""
    run = {"id": cluster.run.id, "owner": cluster.run.owner, "expires": cluster.run.expires}
    kubeconfig = str(cluster.state.kubeconfig or "")
    context = cluster.state.context or ""
    return {"cluster": cluster.name, "kubeconfig": kubeconfig, "context": context, "run": run}


def apiread(
    cluster: ConnectedCluster, *, url: str = "", server_name: str = "", uids: Sequence[str] = ()
) -> Target:
    """Returns a target that reads one object with an etcd quorum read. The object must have the cluster's uid or one of
    ``uids``: a cluster restored from another one's snapshot has the other's uid.

    ``url`` addresses one API server directly instead of the cluster's address; ``server_name`` is the name that its
    certificate is verified against.

    For example::

        with availability(apiread(cluster)) as probe:
            with probe.fault("the scheduler is killed"):
                cluster.faults.kill("kube-scheduler")
                cluster.faults.heal()
            probe.await_recovery(60)
        assert not probe.outage().windows
    """
    name = f"api-read://{cluster.name}"
    return ApiTarget(name, cluster=cluster, at=url, server_name=server_name, uids=tuple(uids))


def apiwrite(
    cluster: ConnectedCluster, *, namespace: str = "", url: str = "", server_name: str = ""
) -> Target:
    """Returns a target that writes to the probe's own ConfigMaps and verifies each write by reading it back.

    They are in ``namespace``, which the run must own, or in a new one that is deleted with the probe. Raises
    `NotEvaluated` if the cluster's impact ceiling allows no writes.

    For example::

        with availability(apiwrite(cluster, namespace=namespace), rate=10) as probe:
            with probe.fault("etcd is killed"):
                cluster.faults.kill("etcd")
                cluster.faults.heal()
            probe.await_recovery(60)
        print(probe.outage().longest)
    """
    if cluster.ceiling < Impact.EXERCISE:
        problem = f"a write probe needs impact exercise, but the impact ceiling of {cluster.name} is {cluster.ceiling}"
        raise NotEvaluated(problem)
    name = f"api-write://{cluster.name}"
    return ApiTarget(
        name, cluster=cluster, writes=True, namespace=namespace, at=url, server_name=server_name
    )


def apirehearse(
    cluster: ConnectedCluster, method: str, path: str, body: Mapping[str, Any]
) -> Target:
    """Returns a target that sends a dry-run write (``dryRun=All``): it passes admission, and nothing is stored.

    ``body`` contains `experiments.probes.target.NONCE`, which the response must echo. If the object no longer
    exists, the sample counts as missed.
    """
    rehearsal = {"method": method, "path": path, "body": dict(body)}
    return ApiTarget(f"api-rehearse://{cluster.name}{path}", cluster=cluster, rehearsal=rehearsal)


@dataclass(frozen=True)
class ApiTarget(Target):
    """The target that `apiread`, `apiwrite` and `apirehearse` return.

    ``at`` is the URL of one API server, or empty for the cluster's address. ``rehearsal`` has the method, the path
    and the body of a dry run.
    """

    cluster: ConnectedCluster = field(kw_only=True)
    writes: bool = False
    namespace: str = ""
    at: str = ""
    server_name: str = ""
    uids: tuple[str, ...] = ()
    rehearsal: Mapping[str, Any] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return f"{self.url} at {self.at}" if self.at else self.url

    def describe(self) -> dict[str, Any]:
        description = {
            "kind": "api",
            "name": self.name,
            "url": self.at,
            "server_name": self.server_name,
        }
        return {**description, "rehearsal": dict(self.rehearsal), **access(self.cluster)}

    @contextmanager
    def opened(self, rate: float) -> Iterator[dict[str, Any]]:
        """Yields the configuration for the probe's process. A write probe's ConfigMaps exist during the block.

        Raises `UsageError` for a rate that would itself load the API server.
        """
        if rate > FASTEST:
            problem = "a probe of the API must send fewer requests per second"
            raise UsageError(problem, value=rate, allowed=[f"up to {FASTEST:g}"])

        cluster = self.cluster
        # The uid of kube-system identifies a cluster, and exposes a response from another one.
        uids = [cluster.client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"], *self.uids]
        # Each ConfigMap needs enough keys that none is written twice within `STALE` seconds.
        fields = math.ceil(rate * STALE / OBJECTS)
        config = {
            **self.describe(),
            "uids": uids,
            "objects": [],
            "namespace": "",
            "rate": rate,
            "fields": fields,
        }
        if not self.writes:
            yield config
            return

        namespace = self.namespace or cluster.create_namespace("k8sha-probe")
        objects = cluster.resource("v1", "ConfigMap")
        names = [nonce("k8sha-probe") for _ in range(OBJECTS)]
        try:
            for name in names:
                objects.create({"metadata": {"name": name}, "data": {}}, namespace)
            yield {**config, "objects": names, "namespace": namespace}
        finally:
            # Objects that remain carry the run's label and are deleted with the run.
            with suppress(K8shaError):  # the cluster may be down, which is what the probe measures
                if self.namespace:
                    for name in names:
                        objects.delete(name, namespace)
                else:
                    cluster.delete_namespace(namespace, wait=False)
