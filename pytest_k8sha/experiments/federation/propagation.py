"""Measures how long a change takes to reach every cluster, whether it arrives exactly, and whether it stays.

The experiment applies a ConfigMap and a paused Deployment (so no pod starts) in its own namespace, through the fleet's
engine. It reads them from each cluster directly, because an engine's status proves nothing.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.clusters.identity import distinct
from pytest_k8sha.clusters.kube.normalize import differences, normal
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, WaitTimeout
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.federation.engines import ClusterOverride, FederationEngine, take
from pytest_k8sha.experiments.federation.hub import members_of
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.models.fleet import drift

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.federation.plan import PropagationPlan

CHANGE_CONTROLS = [
    "SOC2:CC8.1",
    "ISO-27001:A.8.32",
    "NIST-800-53r5:CM-3",
    "NIST-800-53r5:CP-10",
    "DORA:9",
]


NOTE = "note"
LOAD = "load"
RESPONSE_GRACE = 10.0
"""Seconds past the limit in which an unresponsive cluster may still report whether the change arrived."""
FIRST_POLL_INTERVAL = 0.05
"""Seconds between the first polls. The interval grows to half a second, which keeps the relative error small."""


@dataclass(frozen=True)
class Arrival:
    """When a cluster reached the desired state, in seconds after the change; unbounded if it never did.

    ``lacks`` is what differed at the last poll; ``problem`` says why polling failed.
    """

    after: Interval
    lacks: str = ""
    problem: str = ""

    def verdict(self, limit: float) -> Verdict:
        """Judges the arrival against a limit in seconds. A cluster that could not be polled never fails."""
        result = thresholds.verdict(self.after, limit)
        if self.problem and result is Verdict.FAILED:
            return Verdict.INCONCLUSIVE
        return result


@dataclass
class PropagationResult:
    """The observations of a trial, by cluster. ``strangers`` are the clusters that the engine does not manage."""

    clusters: list[str]
    limit: float
    engine: str
    strangers: list[str] = field(default_factory=list)
    rounds: dict[str, dict[str, Arrival]] = field(default_factory=dict)
    """The arrivals by round. Clusters that the creation did not reach are left out of the change."""
    said: dict[str, Mapping[str, str]] = field(default_factory=dict)
    """The engine's own status after each round."""
    objects: dict[str, list[Object]] = field(default_factory=dict)
    """The objects in each cluster that the last change reached."""
    overrides: list[drift.Override] = field(default_factory=list)
    marks: tuple[str, ...] = ()
    steady: float = 0.0
    undone: dict[str, str] = field(default_factory=dict)
    """The change that appeared in each cluster while nothing was applied; empty if there was none."""
    unseen: dict[str, str] = field(default_factory=dict)
    """The clusters that are missing from ``undone``, with the reason."""


@dataclass
class Order:
    """The desired state of the trial's objects: a unique ``word``, and each cluster's number of replicas."""

    space: str
    word: str
    replicas: Mapping[str, int]

    @property
    def objects(self) -> list[Object]:
        """The objects that all clusters share, without the per-cluster replicas."""
        labels = {"app": LOAD}
        container = {"name": "it", "image": "registry.k8s.io/pause"}
        pod = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
        spec = {"paused": True, "selector": {"matchLabels": labels}, "template": pod}
        meta = {"namespace": self.space, "annotations": {"k8sha.dev/word": self.word}}
        return [
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {**meta, "name": NOTE},
                "data": {"word": self.word},
            },
            {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                "metadata": {**meta, "name": LOAD},
                "spec": spec,
            },
        ]

    @property
    def own(self) -> list[ClusterOverride]:
        """The override of each cluster, which sets the replicas of the Deployment."""
        _, deployment = self.objects
        key = Key.of(deployment)
        return [
            ClusterOverride(name, key, ("spec", "replicas"), count)
            for name, count in self.replicas.items()
        ]

    def lacks(self, cluster: ConnectedCluster) -> str:
        """Returns the first difference from the shared desired state; empty if there is none."""
        for manifest in self.objects:
            key = Key.of(manifest)
            actual = cluster.resource(manifest["apiVersion"], key.kind).find(
                key.name, key.namespace
            )
            if actual is None:
                return f"{key} does not exist"

            path = missing(manifest, actual)
            if path:
                return f"{key} differs from the desired state at {path}"
        return ""

    def remains(self, cluster: ConnectedCluster) -> str:
        """Describes the first object that still exists in the cluster; empty if all are gone."""
        for manifest in self.objects:
            key = Key.of(manifest)
            if (
                cluster.resource(manifest["apiVersion"], key.kind).find(key.name, key.namespace)
                is not None
            ):
                return f"{key} still exists"
        return ""


def missing(expected: Any, actual: Any, path: str = "") -> str:
    """Returns the first path at which ``actual`` differs from ``expected``. Extra fields are ignored."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key, value in expected.items():
            difference = missing(value, actual.get(key), f"{path}.{key}".lstrip("."))
            if difference:
                return difference
        return ""

    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, value in enumerate(expected):
            difference = missing(value, actual[index], f"{path}[{index}]")
            if difference:
                return difference
        return ""

    if expected == actual:
        return ""
    return path or "the object"


@contextmanager
def trial(
    engine: FederationEngine, fleet: Mapping[str, ConnectedCluster], plan: PropagationPlan
) -> Iterator[PropagationResult]:
    """Creates, changes and deletes the trial's objects while polling every cluster. Cleans up after the block.

    The rounds are ``creation``, ``change`` (which moves replicas between the clusters) and ``removal``. After the
    change, nothing is applied for ``plan.steady`` seconds.
    """
    distinct(fleet)  # two names for one cluster would get conflicting overrides
    fleet = members_of(engine, fleet)
    namespace = nonce("k8sha-share")
    names = list(fleet)
    # Start at 2: a cluster that misses its override gets the server's default of 1.
    counts = dict(zip(names, range(2, len(names) + 2), strict=True))
    first = Order(namespace, nonce("word"), counts)
    second = Order(
        namespace, nonce("word"), dict(zip(names, reversed(counts.values()), strict=True))
    )
    namespace_manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    result = PropagationResult(
        names, plan.within, engine.name, marks=engine.marks, steady=plan.steady
    )
    result.strangers = sorted(set(names) - set(engine.members()))
    result.overrides = [
        drift.Override.parse(f"Deployment.apps/{namespace}/{LOAD}:spec.replicas", second.replicas)
    ]
    try:
        reached: Mapping[str, ConnectedCluster] = fleet
        for name, desired in (("creation", first), ("change", second)):
            apply_change = partial(
                engine.apply, [namespace_manifest, *desired.objects], desired.own
            )
            result.rounds[name] = _round(apply_change, desired.lacks, reached, plan.within)
            result.said[name] = engine.status()
            reached = {
                n: fleet[n] for n, arrival in result.rounds[name].items() if arrival.after.bounded
            }

        result.objects = {name: _read(cluster, second) for name, cluster in reached.items()}
        _watch(result, reached, second)
        result.rounds["removal"] = _round(
            partial(engine.remove, second.objects), second.remains, fleet, plan.within
        )
        result.said["removal"] = engine.status()
        yield result
    finally:
        # If a deletion fails, the end of the run retries it from the journal, or reports it.
        with suppress(K8shaError):
            engine.remove([namespace_manifest])
        for cluster in fleet.values():
            with suppress(K8shaError):
                take(cluster, [namespace_manifest])


def _round(
    submit_change: Callable[[], None],
    lacks: Callable[[ConnectedCluster], str],
    fleet: Mapping[str, ConnectedCluster],
    limit: float,
) -> dict[str, Arrival]:
    """Submits a change, and polls every cluster from that moment on."""
    began = clock.now()
    with ThreadPoolExecutor(max_workers=len(fleet) + 1) as pool:
        submission = pool.submit(submit_change)
        polls = {
            name: pool.submit(measure_arrival, partial(lacks, fleet[name]), began, limit)
            for name in fleet
        }
        arrivals = {name: poll.result() for name, poll in polls.items()}
        submission.result()
    return arrivals


class _Poll(NamedTuple):
    """One read of a cluster. The times are seconds since the change was submitted."""

    sent: float
    lacking: str
    done: float


def measure_arrival(lacks: Callable[[], str], began: float, limit: float) -> Arrival:
    """Polls until the change has arrived, or a poll that began after the limit shows that it has not."""
    last_lacking = 0.0  # when the last poll was sent that did not find the change

    def poll() -> _Poll:
        nonlocal last_lacking
        sent = clock.now() - began
        lacking = lacks()
        if lacking:
            last_lacking = sent
        return _Poll(sent, lacking, clock.now() - began)

    try:
        _, lacking, done = eventually(
            poll,
            timeout=limit + RESPONSE_GRACE,
            interval=FIRST_POLL_INTERVAL,
            accept=lambda observation: not observation.lacking or observation.sent > limit,
            describe=lambda observation: observation.lacking,
        )
    except WaitTimeout as error:
        return Arrival(Interval(last_lacking, math.inf), problem=f"no clear answer: {error.last}")
    except K8shaError as error:
        return Arrival(Interval(last_lacking, math.inf), problem=str(error))

    return Arrival(Interval(last_lacking, math.inf if lacking else done), lacking)


def _read(cluster: ConnectedCluster, desired: Order) -> list[Object]:
    return [
        cluster.resource(manifest["apiVersion"], manifest["kind"]).get(
            manifest["metadata"]["name"], desired.space
        )
        for manifest in desired.objects
    ]


def _watch(
    result: PropagationResult, reached: Mapping[str, ConnectedCluster], desired: Order
) -> None:
    """Records whether an object changes while nothing is applied."""
    deadline = clock.Deadline(result.steady)

    def changed(cluster: ConnectedCluster) -> str:
        """Describes how an object differs from the desired state, or from its state when it was first read."""
        change = desired.lacks(cluster)
        if change:
            return change

        for before in result.objects[cluster.name]:
            key = Key.of(before)
            now = cluster.resource(before["apiVersion"], key.kind).get(key.name, key.namespace)
            paths = differences(
                normal(without_marks(before, result.marks)),
                normal(without_marks(now, result.marks)),
            )
            if paths:
                return f"{key} was changed at {', '.join(paths)}"
        return ""

    def watch_cluster(cluster: ConnectedCluster) -> tuple[str, str]:
        """Returns the first change that it sees, and the error that ended the watch. Either may be empty."""
        try:
            change, spent = eventually(
                lambda: (changed(cluster), deadline.spent),
                timeout=deadline.left + RESPONSE_GRACE,
                accept=lambda changes: bool(changes[0]) or changes[1] >= deadline.seconds,
                describe=lambda changes: changes[0],
            )
        except K8shaError as error:
            return "", str(error)
        return f"{change}, {spent:.1f} s after it had arrived" if change else "", ""

    watched = parallel_map(watch_cluster, reached.values(), workers=max(1, len(reached)))
    changes = dict(zip(reached, watched, strict=True))
    for name in result.clusters:
        undone, problem = changes.get(name, ("", "the objects never arrived there"))
        if problem:
            result.unseen[name] = problem
        else:
            result.undone[name] = undone


def without_marks(obj: Object, marks: tuple[str, ...]) -> Object:
    """Returns a copy without the labels and annotations that the engine adds."""
    meta = dict(obj["metadata"])
    if marks:
        for part in ("labels", "annotations"):
            meta[part] = {
                k: v for k, v in (meta.get(part) or {}).items() if not k.startswith(marks)
            }
    return {**obj, "metadata": meta}
