"""The clients that simulate users during a drill: the probe and the write ledger. Both produce samples."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import BOOK
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, K8shaError
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills import database_ledger
from pytest_k8sha.drills.database_ledger import LeaderStore
from pytest_k8sha.drills.two_writers import Writers
from pytest_k8sha.experiments.probes.api import apiread
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.measurement import Measurement
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss import ledger_stores
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore, HttpStore

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.drills import spec
    from pytest_k8sha.drills.environment import Environment
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writer import Writer


@dataclass(frozen=True)
class Source:
    """A source of samples. ``name`` describes what is measured, and ``timeout`` is the request timeout."""

    name: str
    samples: Callable[[], list[Sample]]
    timeout: float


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
        return Source(
            f"readiness of all replicas of {probe.ready}", poller.samples.copy, probe.timeout
        )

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
    return Source(f"requests to {target.name}", stack.enter_context(running).samples, probe.timeout)


@dataclass
class Writes:
    """The write ledger of a running drill."""

    name: str
    ledger: Ledger
    store: Writer
    writers: Writers | None = None
    """Only if the ledger writes to the service of the failover plan."""
    _lost: set[int] = field(default_factory=set)

    def samples(self) -> list[Sample]:
        return self.ledger.samples()

    def compare(self, inject: Interval) -> Loss:
        """Returns the writes that were lost since the last comparison. Raises `K8shaError` if the store cannot be
        read."""
        settled = {sample.k for sample in self.samples()} - self._lost
        records = eventually(
            self.store.read, what="the writes are read back", accept=lambda _: True
        )
        loss = self.ledger.with_outcomes_of(settled).compare(records, inject=inject)
        self._lost.update(loss.lost)
        return loss


def start_ledger(options: spec.Ledger, environment: Environment, stack: ExitStack) -> Writes:
    """Starts the drill's writes, which continue until ``stack`` is closed."""
    if _is_of_failover_plan(options, environment):
        return _write_to_members(options, environment, stack)

    name, store = _store(options, environment, stack)
    return Writes(f"writes to {name}", _start_writer(store, options, environment, stack), store)


def _start_writer(
    store: Writer, options: spec.Ledger, environment: Environment, stack: ExitStack
) -> Ledger:
    ledger = Ledger.open(environment.folder.private / f"{nonce('ledger')}.jsonl")
    threads = (
        1
        if options.database or options.storage_class
        else min(64, int(options.rate * options.timeout) + 2)
    )
    stack.enter_context(Measurement()).add_ledger(ledger, store, rate=options.rate, threads=threads)
    return ledger


def _is_of_failover_plan(options: spec.Ledger, environment: Environment) -> bool:
    if not options.url or environment.failover_plan is None:
        return options.failover
    return options.url.rstrip("/") == environment.failover.plan.service.url.rstrip("/")


def _write_to_members(options: spec.Ledger, environment: Environment, stack: ExitStack) -> Writes:
    """Writes to the service of the failover plan as its users do, and also to each member directly."""
    from pytest_k8sha.experiments.failover.scenarios.traffic import DIRECT_RATE, Store

    plan = environment.failover.plan
    writers = Writers([name for name, member in plan.members.items() if not member.url])

    def start(url: str, client: spec.Ledger) -> tuple[Ledger, Store]:
        book = _open_book(plan.service.url, environment, stack)
        store = Store(f"{url.rstrip('/')}/{book}", plan.service.header, client.timeout)
        ledger = _start_writer(store, client, environment, stack)
        writers.clients.append((ledger, store))
        return ledger, store

    ledger, store = start(plan.service.url, options)
    direct = options.model_copy(update={"rate": min(options.rate, DIRECT_RATE)})
    for member in plan.members.values():
        if member.url:
            start(member.url, direct)

    return Writes(f"writes to {Target(plan.service.url).name}", ledger, store, writers)


def _open_book(service: str, environment: Environment, stack: ExitStack) -> str:
    """Returns a new name for the records of one client. They are deleted through ``service`` when ``stack`` closes."""
    from pytest_k8sha.experiments.failover.scenarios.traffic import forget

    book = nonce("drill")
    url = f"{service.rstrip('/')}/{book}"
    if environment.clusters and environment.drill.spec.failover != "example":
        cluster = next(iter(environment.clusters.values()))
        undo.begin(cluster, "the writes of the drill's ledger", undo_spec={"of": BOOK, "url": url})

    stack.callback(forget, url, 10.0)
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
        shards = database_ledger.find(
            environment.databases(options.cluster, options.namespace or "default"), options
        )
        database = database_ledger.DatabaseStore([LeaderStore(shard, stack) for shard in shards])
        return str(database), database

    url = f"{options.url.rstrip('/')}/{_open_book(options.url, environment, stack)}"
    return Target(options.url).name, HttpStore(url, timeout=options.timeout)
