"""The clients that simulate users during a drill: the probe and the write ledger. Both produce samples."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, K8shaError
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.drills import database_ledger
from pytest_k8sha.experiments.failover.scenarios.service_writes import (
    Book,
    ServiceWrites,
    service_writes,
)
from pytest_k8sha.experiments.probes.api import apiread
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss import ledger_stores
from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore, HttpStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, threads_for, writing

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.drills import spec
    from pytest_k8sha.drills.environment import Environment
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writer import Writer


class ReadinessPoller(Poller):
    """Whether a workload has all replicas ready on any of the clusters. Pods on a node that the drill has stopped do
    not count, although Kubernetes reports them as ready until it notices the loss."""

    def __init__(self, probe: spec.Probe, environment: Environment) -> None:
        super().__init__("readiness")
        self._probe = probe
        self._environment = environment
        self.samples: list[Sample] = []

    def look(self) -> float:
        """Records one sample, and returns the seconds until the next."""
        sent = clock.now()
        outcome = RequestOutcome.MISSED
        instance = ""
        for name, cluster in self._environment.clusters.items():
            if self._probe.cluster in {"", name} and not instance:
                # An API that does not answer says nothing about the pods.
                with suppress(K8shaError):
                    outcome, instance = (
                        (RequestOutcome.OK, name)
                        if self._is_ready(cluster)
                        else (RequestOutcome.ERROR, "")
                    )

        self.samples.append(
            Sample(len(self.samples), sent, sent, clock.now(), outcome, instance=instance)
        )
        return max(0.0, sent + 1 / self._probe.rate - clock.now())

    def _is_ready(self, cluster: Cluster) -> bool:
        kind, name = self._probe.ready.split("/")
        timeout = self._probe.timeout
        namespace = f"v1/namespaces/{self._probe.namespace or 'default'}"
        try:
            workload = cluster.client.request(
                "GET", f"/apis/apps/{namespace}/{kind}s/{name}", timeout=timeout
            )["spec"]
        except ApiError as error:
            if error.status == 404:
                return False
            raise

        # The query has only matchLabels. The whole selector is applied to the result.
        labels = workload["selector"].get("matchLabels") or {}
        query = {"labelSelector": ",".join(f"{key}={value}" for key, value in labels.items())}
        pods = cluster.client.request(
            "GET", f"/api/{namespace}/pods", query=query, timeout=timeout
        )["items"]
        pods = [
            pod
            for pod in pods
            if selectors.selects(workload["selector"], pod["metadata"].get("labels") or {})
        ]
        stopped = self._environment.stopped_nodes
        ready = [
            pod
            for pod in pods
            if is_serving(pod) and (cluster.name, pod["spec"].get("nodeName")) not in stopped
        ]
        return len(ready) >= max(1, int(workload["replicas"]))


def start_probe(probe: spec.Probe, environment: Environment, stack: ExitStack) -> Source:
    """Starts the drill's probe, which runs until ``stack`` is closed."""
    if probe.ready:
        poller = stack.enter_context(ReadinessPoller(probe, environment))
        name = f"readiness of all replicas of {probe.ready}"
        return Source(name, poller.samples.copy, rate=probe.rate, timeout=probe.timeout)

    if probe.api:
        target = apiread(environment.cluster(probe.cluster))
    elif probe.inside:
        from pytest_k8sha.experiments.probes.pod_target import inside

        target = inside(
            environment.cluster(probe.cluster),
            probe.url,
            expect=probe.expect,
            namespace=probe.namespace,
        )
    else:
        target = Target(probe.url, expect=probe.expect, fresh=True)

    running = availability(
        target, rate=probe.rate, timeout=probe.timeout, journal=environment.folder.journal
    )
    running.name = f"requests to {target.name}"
    return stack.enter_context(running)


class Writes(Source):
    """The write ledger of a running drill. ``service`` is set if it writes to the service of the failover plan."""

    def __init__(
        self,
        store_name: str,
        writer: LedgerWriter,
        options: spec.Ledger,
        service: ServiceWrites | None = None,
    ) -> None:
        name = f"writes to {store_name}"
        super().__init__(name, writer.samples, rate=options.rate, timeout=options.timeout)
        self._is_sequential = _is_sequential(options)
        self.store = writer.store
        self.service = service
        self._compare = partial(service.compare, service.users) if service else writer.compare
        self._lost: set[int] = set()

    def samples(self) -> list[Sample]:
        """A store that takes one write at a time sets the pace. The writes that it delays count as missed only if it
        fails or exceeds the timeout, since each would otherwise look like a gap that can hide an outage."""
        samples = super().samples()
        if not self._is_sequential:
            return samples

        paced: list[Sample] = []
        served_until = 0.0
        for sample in samples:
            if sample.ok and sample.done - sample.scheduled <= self.timeout:
                served_until = sample.done
            elif sample.outcome is RequestOutcome.MISSED and sample.scheduled <= served_until:
                continue

            # An absent number would stand for a write in flight.
            paced.append(sample._replace(k=len(paced)))
        return paced

    def compare(self, inject: Interval) -> Loss:
        """Returns the writes that were lost since the last comparison. Raises `K8shaError` if the store cannot be
        read."""
        loss = self._compare(inject=inject, ignore=self._lost)
        self._lost.update(loss.lost)
        return loss


def start_ledger(options: spec.Ledger, environment: Environment, stack: ExitStack) -> Writes:
    """Starts the drill's writes, which continue until ``stack`` is closed."""
    if _is_of_failover_plan(options, environment):
        return _write_to_members(options, environment, stack)

    name, store = _store(options, environment, stack)
    threads = 1 if _is_sequential(options) else threads_for(options.rate, options.timeout)
    writer = writing(store, environment.folder.private, rate=options.rate, threads=threads)
    return Writes(name, stack.enter_context(writer), options)


def _is_sequential(options: spec.Ledger) -> bool:
    """Whether the ledger's store takes one write at a time."""
    return bool(options.database or options.storage_class)


def _is_of_failover_plan(options: spec.Ledger, environment: Environment) -> bool:
    if not options.url or environment.failover_plan is None:
        return options.failover
    return options.url.rstrip("/") == environment.failover.plan.service.url.rstrip("/")


def _write_to_members(options: spec.Ledger, environment: Environment, stack: ExitStack) -> Writes:
    """Writes to the service of the failover plan as its users do, and also to each member directly."""
    plan = environment.failover.plan
    running = service_writes(
        plan.service,
        {name: member.url for name, member in plan.members.items() if member.url},
        partial(_new_book, plan.service.url, environment, stack),
        environment.folder.private,
        rate=options.rate,
        timeout=options.timeout,
    )
    writes = stack.enter_context(running)
    return Writes(Target(plan.service.url).name, writes.users.writer, options, writes)


def _new_book(service_url: str, environment: Environment, stack: ExitStack) -> Book:
    """Returns a book that is deleted when ``stack`` closes. The example service takes its records with it."""
    is_example = environment.drill.spec.failover == "example"
    cluster = None if is_example else next(iter(environment.clusters.values()), None)
    book = Book(service_url, cluster)
    stack.callback(book.delete)
    return book


def _store(options: spec.Ledger, environment: Environment, stack: ExitStack) -> tuple[str, Writer]:
    """Opens the store that the ledger writes to. Returns its description for the report, and the
    store.
    """
    if options.api:
        cluster = environment.cluster(options.cluster)
        namespace = cluster.create_namespace("k8sha-drill")
        return f"the API of {cluster.name}", ConfigMapStore(
            cluster.client, namespace, timeout=options.timeout
        )

    if options.store:
        cluster = environment.cluster(options.cluster)
        open_store = ledger_stores.store_by_name(options.store).open
        store = stack.enter_context(
            open_store(cluster, options.namespace or "default", options.timeout)
        )
        return str(store), store

    if options.storage_class:
        from pytest_k8sha.experiments.writes.data_loss.volume_store import volume_store

        cluster = environment.cluster(options.cluster)
        where = cluster.create_namespace("k8sha-drill"), options.storage_class, options.node
        volume = stack.enter_context(volume_store(cluster, *where, options.timeout))
        return (
            f"a volume of {volume}, whose pod is deleted as soon as its node is not ready",
            volume,
        )

    if options.database:
        databases = environment.databases(options.cluster, options.namespace or "default")
        database = stack.enter_context(database_ledger.opened(databases, options))
        return str(database), database

    book = _new_book(options.url, environment, stack)
    return Target(options.url).name, HttpStore(book.url, timeout=options.timeout)
