"""Powers off the node of a pod that writes to a volume, and measures when the data is back on another node.

Left alone, Kubernetes does not move the volume in useful time. It evicts the pod after 300 s, the
pod then stays Terminating and keeps its volume, and a volume whose pod is gone is detached by force
only after another 6 minutes. The experiment shortens these steps to measure the storage, and its
findings say so.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.storage import NO_PROVISIONER
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.reason_code import skip_code
from pytest_k8sha.experiments.faults import out_of_service
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.faults.trial import Trial, trial
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.cluster_health import failure_domains
from pytest_k8sha.experiments.probes.outage import Fault, Outage, span
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.writes.data_loss.volume_store import VolumeStore, volume_store
from pytest_k8sha.experiments.writes.data_loss.writer import writing
from pytest_k8sha.models.scheduler.volumes import affinity_of
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter

RATE = 5.0
"""Writes per second to each volume."""

WRITE_TIMEOUT = 5.0

BASELINE = 10.0
"""Seconds of writes before the fault."""

NOTICE_TIMEOUT = 120.0
"""Seconds for the cluster to report that the node is not ready."""

DETACH_WAIT = 15.0
"""Seconds that the storage system gets to release a volume by itself, after the node is reported as not ready."""

UNASSISTED_LIMIT = 480.0
"""From this time limit on, in seconds, the trial waits for the forced detach instead of tainting the node."""

_STEADY_MARGIN = 5.0
_STORAGE = "storage.k8s.io/v1"
_REPLICATED = (
    "use a StorageClass whose volumes are replicated synchronously, or stored outside the nodes"
)


@dataclass
class _Case:
    """The test volume of one StorageClass, and the writer that writes to it."""

    store: VolumeStore
    writer: LedgerWriter
    volume: str
    is_held: bool = False
    """Whether the volume stayed attached to the lost node."""

    def recovery(self, fault: Fault) -> Interval:
        return Outage(self.writer.ledger.samples()).recovery_of(fault)


@check(
    "AVL-VOL-003",
    "When a node is lost, its volumes are back on another node in time, with every acknowledged write",
    severity="high",
    impact="disrupt",
    why="A pod can be replaced anywhere, but its volume may be bound to the lost node, or come back with old data.",
    remedy="Use a StorageClass whose volumes are replicated synchronously, or stored outside the nodes.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2", "faults:heartbeat"],
    causes=[
        Cause(
            "volume-lost-with-node",
            "loss",
            "{object} did not bring all data back in time after a node was lost",
        )
    ],
    tags=["real-loss"],
)
def check_volume_node_loss(
    cluster: Cluster,
    namespace: str,
    namespaces: list[str],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The check tests each StorageClass that a claim in the selected namespaces uses, with a new 1 GiB
    claim. The pod runs the probe image as a user without root privileges, and needs `sh`, `sleep`
    and `sync`. A class is skipped if it has no provisioner, or if the test claim could bind to an
    existing PersistentVolume.

    The pod appends to a ledger, with an fsync for each write. If no other node can mount the
    volume, the check fails at once and stops no node. Otherwise it powers off the pod's node, which
    is reported as not ready after about 50 s. The experiment shortens the next steps, and its
    findings say which:

    - By default, a pod is evicted 300 s later. This pod has `tolerationSeconds: 0`.
    - An evicted pod stays Terminating while its node is lost. This pod has no grace period.
    - A volume is detached by force after 6 minutes. If it is still attached after 15 s, the
      experiment taints the node with `node.kubernetes.io/out-of-service`. With a time limit of 8
      minutes or more, it waits for the forced detach instead.

    The nodes of kind share this machine's page cache, so a volume that ignores fsync loses nothing
    there.
    """
    lose_node(
        cluster,
        judge,
        namespace,
        classes_in_use(cluster, namespaces),
        thresholds["volume"].within,
        private_folder,
    )


def classes_in_use(cluster: Cluster, namespaces: Collection[str]) -> list[str]:
    """Returns the StorageClasses of the claims in the namespaces, or in all but the system namespaces. Raises
    `NotEvaluated` if there is none."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    names = {
        claim["spec"].get("storageClassName")
        for namespace in namespaces or [""]
        for claim in claims.list(namespace)
        if is_judged(claim["metadata"]["namespace"], namespaces)
    }
    used = sorted(filter(None, names))
    if not used:
        raise NotEvaluated(
            "no claim uses a StorageClass",
            remedy="create a claim of the class that you want to test",
        )
    return used


def lose_node(
    cluster: Cluster,
    judge: Judge,
    namespace: str,
    classes: Sequence[str],
    limit: float,
    folder: Path,
) -> None:
    """Tests a new volume of each class, in the run's ``namespace``. All share one loss of a node, and each must accept
    writes again within ``limit`` seconds."""
    node, other_nodes = _choose_node(cluster)
    with trial() as run:
        cases = []
        for name in classes:
            ref = ObjectRef("StorageClass", name, api_version=_STORAGE)
            try:
                case = _start(cluster, judge, run, (namespace, name, node), other_nodes, folder)
                if case:
                    cases.append(case)
            except NotEvaluated as error:
                judge.skipped(ref, str(error), code=skip_code(error))
            except K8shaError as error:
                judge.inconclusive(ref, str(error))

        if cases:
            clock.pause(BASELINE)
            _run(cluster, judge, run, cases, node, limit)


def _choose_node(cluster: Cluster) -> tuple[str, list[Object]]:
    """Returns the worker with the fewest pods, and the other nodes that accept pods."""
    nodes = [
        node
        for node in cluster.resource("v1", "Node").list()
        if is_ready(node) and taints.admits(node, [])
    ]
    workers = {name_of(node) for node in nodes} - failure_domains.control_planes(nodes)
    if not workers or len(nodes) < 2:
        raise NotEvaluated(
            "the trial needs a worker node and one more node that are ready and have no taints"
        )

    pods = Counter(pod["spec"].get("nodeName") for pod in cluster.resource("v1", "Pod").list())
    chosen = min(sorted(workers), key=pods.__getitem__)
    return chosen, [node for node in nodes if name_of(node) != chosen]


def can_mount(volume: Object, node: Object) -> bool:
    """Whether the node matches the nodeAffinity of a PersistentVolume, or else its zone labels."""
    affinity = affinity_of(volume, [node])
    return node_affinity.matches(affinity, node)


def _start(
    cluster: Cluster,
    judge: Judge,
    run: Trial[str],
    where: tuple[str, str, str],
    other_nodes: list[Object],
    folder: Path,
) -> _Case | None:
    """Starts the writes to a volume. Returns None after reporting a volume that no other node can mount."""
    _, name, node = where
    # Static volumes can name a StorageClass that does not exist.
    storage_class = cluster.resource(_STORAGE, "StorageClass").find(name)
    if storage_class is None or storage_class["provisioner"] == NO_PROVISIONER:
        raise NotEvaluated("it has no provisioner, so the trial cannot get a volume of its own")

    with ExitStack() as stack:
        store = stack.enter_context(volume_store(cluster, *where, WRITE_TIMEOUT))
        volume = cluster.resource("v1", "PersistentVolume").get(store.claim()["spec"]["volumeName"])
        if not any(can_mount(volume, other) for other in other_nodes):
            judge.failed(
                store,
                seen=f"its volume is bound to node {node}: the nodeAffinity or zone of the PersistentVolume matches "
                "no other node that accepts pods, so the data is unavailable while that node is down; "
                "no node was stopped",
                remedy=f"{_REPLICATED}; for a zonal disk, add a node to its zone. If the application replicates its "
                "own data, accept this finding",
                code="volume-bound-to-node",
            )
            return None

        writer = stack.enter_context(writing(store, folder, rate=RATE, threads=1))
        try:
            writer.await_history(1)
        except Inconclusive as error:
            raise Inconclusive(
                "a pod without root privileges cannot write to its volume"
            ) from error
        # The volume works, so it and its writer are kept until the trial ends.
        run.enter_context(stack.pop_all())

    run.add(Source(str(store), writer.ledger.samples, rate=RATE, timeout=WRITE_TIMEOUT))
    return _Case(store, writer, name_of(volume))


def _run(
    cluster: Cluster, judge: Judge, run: Trial[str], cases: list[_Case], node: str, limit: float
) -> None:
    """Powers off the node, waits until the volumes accept writes elsewhere, and judges each of them."""
    experiment = node_fault(
        cluster, "volume-node-loss", "stop", [node], prove_within=NOTICE_TIMEOUT
    )
    with run.inject(f"{node} is powered off", experiment, judge) as fault, ExitStack() as stack:
        noticed = clock.now()
        run.await_steady(DETACH_WAIT)
        attachments = [
            attachment["spec"]
            for attachment in cluster.resource(_STORAGE, "VolumeAttachment").list()
        ]
        attached = {
            spec["source"].get("persistentVolumeName", "")
            for spec in attachments
            if spec["nodeName"] == node
        }
        for case in cases:
            case.is_held = case.volume in attached and not case.recovery(fault).bounded

        tainted_after = None
        # The out-of-service taint makes Kubernetes detach the node's volumes without waiting.
        if limit < UNASSISTED_LIMIT and any(case.is_held for case in cases):
            stack.enter_context(out_of_service.tainted(cluster, node))
            tainted_after = clock.now() - fault.start

        run.await_steady(max(span(fault).hi + limit + _STEADY_MARGIN - clock.now(), 0.1))
        run.halt()
        for case in cases:  # before the node is back, which could complete a lagging copy
            try:
                steps = describe_steps(
                    node, noticed - fault.start, tainted_after, is_held=case.is_held
                )
                _judge(judge, case, fault, steps, limit)
            except K8shaError as error:
                judge.inconclusive(case.store, str(error))


def describe_steps(
    node: str, noticed_after: float, tainted_after: float | None, *, is_held: bool
) -> str:
    """Describes what the trial did, and how a workload with default settings differs. Times are in seconds."""
    steps = (
        f"{node} was powered off, and was reported as not ready after {noticed_after:.0f} s. The test pod was deleted "
        "then; by default a pod is evicted 300 s later, and stays Terminating until its deletion is forced"
    )
    if not is_held:
        return steps
    if tainted_after is None:
        return f"{steps}. The volume stayed attached, and the trial waited for the forced detach (6 min by default)"

    return (
        f"{steps}. The volume stayed attached, so the trial tainted the node with {out_of_service.KEY} after "
        f"{tainted_after:.0f} s; without that taint, Kubernetes detaches it after 6 min at the earliest"
    )


def _judge(judge: Judge, case: _Case, fault: Fault, steps: str, limit: float) -> None:
    """Checks that a volume accepted writes again within ``limit`` seconds, and kept every acknowledged write."""
    store = case.store
    recovery = case.recovery(fault)
    pods = store.pods()
    if not recovery.bounded:
        waiting = "; ".join(helper_pods.explain(pod) for pod in pods if not is_serving(pod))
        if not (waiting or pods):
            raise Inconclusive(f"no replacement pod was created: {store.events()}")
        if not waiting:
            store.read()  # raises if it is exec that fails, and not the volume

        judge.failed(
            store,
            seen=f"the volume accepted no writes on another node within {limit:g} s "
            f"({store.events() or waiting or 'it is mounted'}). {steps}",
            remedy="read the logs of the CSI driver; run its controller with two replicas on different nodes, and keep "
            "the copies of each volume on different nodes",
            code="volume-not-recovered",
        )
        return

    nodes = ", ".join(pod["spec"]["nodeName"] for pod in pods if is_serving(pod))
    judge.passed(store, f"the volume accepts writes on {nodes}. {steps}")
    subject = f"{store}: time until the data is back"
    remedy = "find the slow step in the events of the pod and the logs of the CSI driver"
    thresholds.within(
        judge, subject, recovery, limit, remedy, name=str(store), about=store, outage=True
    )
    case.writer.stop()
    loss = case.writer.compare(inject=span(fault))
    judge.measure(f"{store}: writes lost", len(loss.lost), "writes")
    observation = str(loss)
    if loss.lost:
        rpo = loss.rpo(span(fault))
        if rpo.bounded:
            judge.measure(f"{store}: RPO", rpo.hi, "s", rpo.lo, rpo.hi)

        observation += (
            f"; the data ends {rpo} s before the fault"
            if rpo.bounded
            else "; the volume came back without them"
        )

    subject = Subject(f"{store}: acknowledged writes", store)
    rule = "every write that was acknowledged after fsync is present and unchanged"
    code = "writes-lost" if loss.lost else "data-altered"
    judge.that(
        loss.clean,
        subject,
        seen=observation,
        rule=rule,
        remedy=_REPLICATED,
        name=str(store),
        code=code,
    )
