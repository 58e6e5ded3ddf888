"""Runs an etcd restore drill on a cluster that k8sha created: write, take a snapshot, write more, kill all members,
restore.

This module performs and records the drill. `pytest_k8sha.systems.etcd.restore_checks` evaluates it.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core import clock
from pytest_k8sha.experiments.backups.outcome.waiting import await_outcome, read_state
from pytest_k8sha.experiments.backups.plan import BUMP, EtcdPlan
from pytest_k8sha.experiments.backups.reliability import Rta
from pytest_k8sha.experiments.probes.api import apiread
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.cluster_health import canary, control_plane
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.extension import (
    Finding,
    Inconclusive,
    K8shaError,
    UsageError,
    WaitTimeout,
    WriteOutcome,
    eventually,
    name_of,
    nonce,
)
from pytest_k8sha.systems.etcd import (
    content,
    foreign_snapshot,
    list_consistency,
    snapshot,
    snapshot_time,
    trial,
    workloads,
)
from pytest_k8sha.systems.etcd.gateway import Gateway, MemberGone
from pytest_k8sha.systems.etcd.restore_result import Drill, ExaminedSnapshot, MemberAfter

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import Storage, Tools
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.experiments.probes.outage import Fault, Outage
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.systems.etcd.workloads import Pods

BEFORE, AFTER = 10, 10
"""Acknowledged writes before the snapshot and after it."""

PROBE_RATE = 10.0
"""Samples per second of the probe that measures the outage."""

_WRITE_RATE = 20.0
_WATCH_TIMEOUT = 15.0
"""Seconds within which a watch must respond. A compaction error arrives at once, but silence fails the check, and
members that have just started are busy."""
_STEP_TIMEOUT = 180.0
"""Seconds for steps that can take minutes on a busy machine. Each wait ends as soon as it can."""
_DIVERGED_TIMEOUT = 60.0
"""The shorter timeout for when members hold different data and are unlikely to recover."""


def examine(
    tools: Tools, path: Path, folder: Path, journal: Journal | None = None
) -> ExaminedSnapshot:
    """Verifies a snapshot's checksum, and does a trial restore in ``folder``, which must be private and empty. The etcd
    process is recorded in ``journal``."""
    integrity = snapshot.integrity(path)
    try:
        trial.restore(tools, path, folder / "data")
        with trial.member(tools, folder / "data", journal) as member:
            # The keys do not give the snapshot's revision: the last write may have been a deletion.
            now = member.revision
            return ExaminedSnapshot(
                path, integrity, revision=now - BUMP, content=member.content(now)
            )
    except trial.Unrestorable as error:
        return ExaminedSnapshot(path, integrity, refused=str(error))
    except K8shaError as error:
        return ExaminedSnapshot(path, integrity, untried=str(error))
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def run(cluster: ConnectedCluster, plan: EtcdPlan, namespace: str, folder: Path) -> Drill:
    """Runs the drill: takes a snapshot unless the plan names one, kills etcd, restores it, and records the result.

    ``namespace`` belongs to the run. ``folder`` is private, and receives the snapshot and the
    ledger.

    No fault is injected until a trial restore of the snapshot has succeeded. Raises `Inconclusive`
    for an unusable snapshot, and `UsageError` if the plan names members that do not exist. In both
    cases the cluster is unchanged. After a later error, the old data is put back.
    """
    storage = cluster.storage
    gateways = Gateway.all_of(storage.access)
    _require_members(cluster, plan, len(gateways))

    # A workload of the drill's own, so that even an empty cluster has one that must survive.
    workload = nonce("kept")
    canary.placed(cluster, namespace, workload, timeout=_STEP_TIMEOUT)
    before = workloads.ready(cluster)
    before[f"Deployment {namespace}/{workload}"] = workloads.Pods(1, 1)

    planned = restorable(cluster, plan, storage, plan.snapshot) if plan.snapshot else None
    # A cluster is identified by the UID of kube-system, which a foreign snapshot replaces.
    uids = snapshot_time.uids(planned.content) if planned and plan.foreign else []
    foreign = plan.foreign and planned is not None and cluster.capabilities.uid not in uids
    nodes = cluster.resource("v1", "Node").list() if foreign else []
    if foreign and sealing.is_local(cluster.state):
        # The snapshot's volumes cannot be changed before the controllers see them, so those do not run, as on a copy.
        sealing.seal(cluster.state, volume_controllers=False)

    # List the API servers before the disaster, to notice any that does not come back.
    endpoints = control_plane.endpoints(cluster)
    servers = [
        cluster.client.at(endpoint.url, server_name=control_plane.SERVER_NAME)
        for endpoint in endpoints
    ]
    # Use one API server directly: behind a load balancer with no server up, each attempt leaves a half-open socket.
    store = ConfigMapStore(servers[0], namespace)
    ledger = Ledger.open(folder / f"{nonce('ledger')}.jsonl")
    try:
        target = apiread(cluster, uids=uids)
        with availability(
            target, rate=PROBE_RATE, timeout=1.0, settle=60.0, journal=cluster.guard.journal
        ) as probe:
            with LedgerWriter(ledger, store, rate=_WRITE_RATE) as writer:
                _await_acknowledged(ledger, BEFORE)
                if planned:
                    restored_from = planned
                    source = None
                else:
                    restored_from, source = new_snapshot(cluster, plan, storage, gateways, folder)

                # The restore loses these writes, which the ledger then measures.
                _await_acknowledged(ledger, _count_acknowledged(ledger) + AFTER)
                revision = max(gateway.revision for gateway in gateways)

                fault = _kill_members(cluster, gateways, probe)
                writer.halt()
                inject = Interval(fault.start, fault.end or fault.start)
                began = clock.now()
                # Do not wait for hung writes: they end when their API server stops.
                members = restore_members(cluster, plan, storage, gateways, restored_from, revision)

            with suppress(WaitTimeout):  # the samples show that it did not recover
                probe.await_recovery(_STEP_TIMEOUT)
            outage = probe.outage()

        rto = _recovery(outage, fault) if outage.failed else None
        loss: Loss | K8shaError
        try:
            loss = ledger.compare(store.read(), inject=inject)
        except K8shaError as error:
            loss = error

        digest = content.digest(restored_from.content)
        drill = Drill(restored_from, source, revision, digest, members, inject, loss, rto)
        drill.foreign = foreign
        drill.local_nodes = {node["metadata"]["name"] for node in nodes}
        _record_outcome(cluster, drill, nodes)
        _record_state(cluster, drill, namespace, before, servers)
        if foreign and not drill.obstacle and (drill.missing or drill.unplaced):
            with _recording_error(drill, "the pods could not be read"):
                drill.obstacle = foreign_snapshot.obstacle(cluster)

        if rto is not None:
            noticed = max(_first_failure(outage), inject.lo)
            drill.rta = Rta.between(inject, noticed, Interval.exactly(began), rto, clock.now())
    finally:
        ledger.close()
    return drill


def _recovery(outage: Outage, fault: Fault) -> Interval:
    """Returns the seconds until the API served again, like `Outage.recovery_of` but with a tighter lower bound.

    An API server listens for seconds before it responds, and queues requests meanwhile. The local network loses no
    packets. So a request that was queued or abandoned after longer than the normal latency reached a server that was
    not serving yet.
    """
    measured = outage.recovery_of(fault)
    if not measured.bounded:
        return measured

    recovered_at = measured.hi + fault.start
    since = [
        s
        for s in outage.samples
        if s.outcome is not RequestOutcome.MISSED and s.sent >= fault.start
    ]
    normal_latency = max(
        (s.done - s.sent for s in since if s.ok and s.sent > recovered_at), default=0.0
    )
    last_failure = max((s.sent for s in since if not s.ok), default=fault.start)

    # When the requests ended that reached a server before it served: those that timed out, and the first slow one.
    delayed = [
        s.done for s in since if s.outcome is RequestOutcome.TIMEOUT and s.done <= recovered_at
    ]
    for sample in since:
        is_slow = sample.ok and sample.done - sample.sent > normal_latency
        if is_slow and sample.sent > last_failure:
            delayed.append(sample.done)
            break

    down_until = min(max(delayed, default=0.0) - normal_latency, recovered_at)
    lower_bound = down_until - (fault.end or fault.start)
    return Interval(min(max(measured.lo, lower_bound), measured.hi), measured.hi)


def _require_members(cluster: ConnectedCluster, plan: EtcdPlan, count: int) -> None:
    """Raises `UsageError` if the plan names a member that is not among the ``count`` members of the cluster."""
    numbers = range(count)
    unknown = sorted(set(plan.members) - set(numbers))
    if unknown:
        problem = f"the restore plan names members of etcd that cluster {cluster.name} does not have (etcd.members)"
        raise UsageError(problem, value=", ".join(map(str, unknown)), allowed=map(str, numbers))


def _first_failure(outage: Outage) -> float:
    """Returns when the probe first saw a request fail."""
    sent = [sample for sample in outage.samples if sample.outcome is not RequestOutcome.MISSED]
    return min(sample.done for sample in sent if not sample.ok)


def _await_acknowledged(ledger: Ledger, count: int) -> None:
    condition = f"{count} writes are acknowledged"
    eventually(
        lambda: _count_acknowledged(ledger) >= count, what=condition, timeout=60.0, interval=0.05
    )


def _count_acknowledged(ledger: Ledger) -> int:
    return sum(attempt.outcome is WriteOutcome.OK for attempt in list(ledger.attempts.values()))


def new_snapshot(
    cluster: ConnectedCluster,
    plan: EtcdPlan,
    storage: Storage,
    gateways: list[Gateway],
    folder: Path,
) -> tuple[ExaminedSnapshot, content.Difference]:
    """Takes a snapshot, and returns it with the differences between its trial restore and the source."""
    path = folder / f"{nonce('snapshot')}.db"
    snapshot.take(storage, path)
    examined = restorable(cluster, plan, storage, path)
    return examined, content.compare(gateways[0].content(examined.revision), examined.content)


def restorable(
    cluster: ConnectedCluster, plan: EtcdPlan, storage: Storage, path: Path
) -> ExaminedSnapshot:
    """Returns the snapshot if it can be restored on this cluster. Raises `Inconclusive` otherwise."""
    examined = examine(storage.tools, path, _new_folder(storage), cluster.guard.journal)
    if not examined.good:
        raise Inconclusive(
            f"the snapshot {path.name} is unusable, so the cluster was not changed: {examined.trouble}"
        )

    if (
        plan.snapshot
        and not plan.foreign
        and not snapshot_time.uid_of(examined.content, cluster.capabilities.uid)
    ):
        problem = (
            f"the snapshot {path.name} is from another cluster, so this cluster was not changed"
        )
        raise Inconclusive(
            problem, remedy="if this is intended, set etcd.foreign: true in the restore plan"
        )
    return examined


def _record_outcome(cluster: ConnectedCluster, drill: Drill, local_nodes: list[Object]) -> None:
    """Replaces the nodes of a foreign snapshot, and records whether the claims and Services work."""
    try:
        # Read first, while the workloads still have their status from the snapshot. Diverged members never converge.
        restored = {} if drill.apart else read_state(cluster).objects
        if drill.foreign:
            _replace_nodes(cluster, drill, local_nodes)
            # A pod without a controller is deleted with its node.
            restored = {key: obj for key, obj in restored.items() if key.kind != "Pod"}

        findings = await_outcome(cluster, restored, simulate=drill.foreign)
        if drill.foreign and not drill.obstacle:
            drill.local_nodes = set(map(name_of, cluster.resource("v1", "Node").list()))
    except K8shaError as error:
        drill.outcome = [Finding.inconclusive("claims and Services", str(error))]
        return

    # `_await_workloads` judges the workloads, because it also knows those that the restore has lost.
    kinds = {"PersistentVolumeClaim", "Service"}
    drill.outcome = [f for f in findings if f.object and f.object.kind in kinds]


def _replace_nodes(cluster: ConnectedCluster, drill: Drill, local_nodes: list[Object]) -> None:
    try:
        eventually(
            cluster.resource("v1", "Namespace").list,
            what="the namespaces can be read",
            timeout=_STEP_TIMEOUT,
        )
        drill.foreign_nodes = foreign_snapshot.replace_nodes(cluster, local_nodes)
    except K8shaError as error:
        drill.obstacle = f"the nodes of the other cluster could not be replaced: {error}"


def _new_folder(storage: Storage) -> Path:
    folder = storage.scratch / nonce("trial")
    folder.mkdir(mode=0o700)
    return folder


def _kill_members(cluster: ConnectedCluster, gateways: list[Gateway], probe: Probe) -> Fault:
    """Kills all etcd members, and keeps them down."""
    try:
        # Kill concurrently, because the time this takes widens the error bar of the RTO.
        with ThreadPoolExecutor(len(gateways)) as pool, probe.fault("every member of etcd is lost"):
            moments = list(
                pool.map(lambda member: cluster.faults.kill("etcd", member), range(len(gateways)))
            )

        fault = probe.faults[-1]
        timed = [moment for moment in moments if moment]
        if len(timed) == len(moments):
            # A large store dies slowly, and answers no request meanwhile.
            fault.start = min(before for before, _ in timed)
            fault.end = max(after for _, after in timed)

        for gateway in gateways:  # the fault took effect only if no member responds
            with suppress(MemberGone):
                gateway.status()
                problem = f"etcd {gateway.name} was killed and still answers: there was no disaster to recover from"
                raise Inconclusive(problem)
    except BaseException:
        cluster.faults.heal()
        raise
    return fault


def restore_members(
    cluster: ConnectedCluster,
    plan: EtcdPlan,
    storage: Storage,
    gateways: list[Gateway],
    source: ExaminedSnapshot,
    revision: int,
) -> list[MemberAfter]:
    """Restores the members, and reads each one before any client writes to it.

    ``revision`` is the last one before the disaster. If the plan names members, only those are
    restored, each as a cluster of its own.
    """
    folder = _new_folder(storage)
    try:
        data = {member: folder / str(member) for member in plan.members or range(len(gateways))}

        def restore_member(member: int) -> None:
            membership = storage.alone(member) if plan.members else storage.membership(member)
            trial.restore(
                storage.tools, source.path, data[member], membership=membership, bump=plan.bump
            )

        # The cluster is down meanwhile, so these steps run concurrently.
        with ThreadPoolExecutor(len(gateways)) as pool:
            list(pool.map(restore_member, data))
            with storage.replace(data):
                restored = source.revision + plan.bump
                members = list(
                    pool.map(
                        lambda gateway: _read_member(gateway, source, revision, restored), gateways
                    )
                )
    except BaseException:
        cluster.faults.heal()
        raise
    finally:
        shutil.rmtree(folder, ignore_errors=True)

    with suppress(WaitTimeout):  # an API server that does not come back is reported with the others
        cluster.faults.heal()
    return members


def _read_member(
    gateway: Gateway, source: ExaminedSnapshot, revision: int, restored: int
) -> MemberAfter:
    """Reads one member at the revision ``restored``. Later revisions may lack keys whose lease has expired, such as
    that of a stopped API server, which normally renews it every 10 s. So members need not start within seconds of each
    other."""
    goal = f"etcd {gateway.name} serves"
    eventually(
        lambda: "leader" in gateway.status(), what=goal, timeout=_STEP_TIMEOUT, interval=0.05
    )
    restored_content = gateway.content(min(restored, gateway.revision))
    return MemberAfter(
        gateway.name,
        content.compare(source.content, restored_content),
        content.digest(restored_content),
        gateway.revision,
        gateway.watch(revision + 1, timeout=_WATCH_TIMEOUT),
    )


@contextmanager
def _recording_error(drill: Drill, problem: str) -> Iterator[None]:
    """Keeps the first error in ``drill.trouble``, so that the remaining steps still run."""
    try:
        yield
    except K8shaError as error:
        drill.trouble = drill.trouble or f"{problem}: {error}"


def _record_state(
    cluster: ConnectedCluster,
    drill: Drill,
    namespace: str,
    before: dict[str, Pods],
    servers: list[Client],
) -> None:
    """Records the state that a user would see now. ``before`` holds the pods of each workload before the disaster."""
    cluster.snapshot.forget()
    with _recording_error(drill, "the lists could not be compared"):
        drill.servers = len(servers)

        def lists_compared() -> bool:
            drill.listed, drill.disagreements, drill.silent = list_consistency.compared(servers)
            if drill.disagreements:
                return drill.apart  # such members never agree; others may in a moment
            return not drill.silent

        with suppress(K8shaError):
            condition = "it is known whether the lists agree"
            eventually(
                lists_compared,
                what=condition,
                timeout=_DIVERGED_TIMEOUT if drill.apart else _STEP_TIMEOUT,
            )

    expected = workloads.workloads_in_snapshot(before, drill.taken.content)
    drill.younger = sorted(
        name for name in before.keys() - expected.keys() if f" {namespace}/" not in name
    )
    with _recording_error(drill, "the workloads could not be read"):
        _await_workloads(cluster, drill, expected)

    if not drill.apart:
        try:
            drill.canary = _start_canary(cluster, namespace)
        except K8shaError as error:
            drill.unplaced = error


def _start_canary(cluster: ConnectedCluster, namespace: str) -> str:
    """Returns the node of a new pod. The pod is created in the run's namespace, or in another one if the snapshot
    predates it."""
    if cluster.resource("v1", "Namespace").find(namespace):
        return canary.placed(cluster, namespace, nonce("after"), timeout=_STEP_TIMEOUT)

    scratch = cluster.create_namespace("k8sha-restore")
    try:
        return canary.placed(cluster, scratch, nonce("after"), timeout=_STEP_TIMEOUT)
    finally:
        with suppress(K8shaError):  # leftovers are reported at the end of the run
            cluster.delete_namespace(scratch, wait=False)


def _await_workloads(cluster: ConnectedCluster, drill: Drill, before: dict[str, Pods]) -> None:
    """Waits until each workload is as ready as before, or until the timeout. Raises `K8shaError` if they could never be
    read."""
    # A snapshot that the user supplied is older than the drill, so a workload may have been scaled
    # since.
    is_users_snapshot = drill.source is None

    def ready() -> bool:
        if drill.foreign:  # this cluster's earlier state does not apply
            now = foreign_snapshot.running(cluster, drill.local_nodes)
            before.update(foreign_snapshot.as_in_snapshot(now, drill.taken.content))
        else:
            now = workloads.ready(cluster)

        drill.workloads = len(before)
        drill.missing = workloads.unready_workloads(before, now, scaled=is_users_snapshot)
        # A missing workload will not reappear, so do not wait for it.
        existing = {name: pods for name, pods in before.items() if name in now}
        return not workloads.unready_workloads(existing, now, scaled=is_users_snapshot)

    try:
        eventually(
            ready,
            what="the workloads are ready",
            timeout=_DIVERGED_TIMEOUT if drill.apart else _STEP_TIMEOUT,
        )
    except K8shaError:
        if not drill.workloads:
            raise
