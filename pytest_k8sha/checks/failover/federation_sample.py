"""The sample workload that the federation checks distribute through the hub, and the outage of a cluster.

Every state is read from the member clusters, not from what the hub reports. To wait for a state, a
check passes a function, ``lacks``, that describes what is still missing and returns an empty string
once the state is reached. `Sample.difference` is such a function.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import pod_ids
from pytest_k8sha.clusters.identity import distinct
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, TransportError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import ObjectRef, Verdict, nonce
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.failover.scenarios import cluster_faults
from pytest_k8sha.experiments.failover.scenarios.cluster_faults import ClusterPart
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.faults.spec import COMPONENTS
from pytest_k8sha.experiments.federation.engines import ClusterOverride, customize_for_cluster
from pytest_k8sha.experiments.federation.hub import Feature, HubEngine, Placement, members_of
from pytest_k8sha.experiments.federation.propagation import (
    LOAD,
    NOTE,
    Arrival,
    measure_arrival,
    missing,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.federation.engines import FederationEngine
    from pytest_k8sha.experiments.federation.plan import Plan


@dataclass
class Sample:
    """A ConfigMap and a Deployment in a temporary namespace. The Deployment is paused unless the trial needs pods."""

    engine: HubEngine
    members: Mapping[str, ConnectedCluster]
    namespace: str
    objects: list[Object] = field(default_factory=list)
    placement: Placement = field(default_factory=lambda: Placement(()))
    delay: float = 0.0
    """Seconds that are allowed in addition to the plan's limit."""

    @property
    def limit(self) -> float:
        """The seconds that a change may take to reach a member."""
        return self.plan.propagation.within + self.delay

    @property
    def plan(self) -> Plan:
        return self.engine.plan

    def overrides(self, clusters: Sequence[str]) -> list[ClusterOverride]:
        """Returns a value of the ConfigMap for each cluster that no other cluster has."""
        key = Key("", "ConfigMap", self.namespace, NOTE)
        return [ClusterOverride(name, key, ("data", "cluster"), name) for name in clusters]

    def submit(self, placement: Placement, replicas: int, *, runs: bool) -> float:
        """Asks the engine for a new revision of the objects, and returns when that request began."""
        labels = {"app": LOAD}
        meta = {"name": LOAD, "namespace": self.namespace}
        container = {
            "name": "pause",
            "image": self.plan.image,
            "resources": {
                part: {"cpu": "10m", "memory": "16Mi"} for part in ("requests", "limits")
            },
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
            },
        }
        security = {
            "runAsNonRoot": True,
            "runAsUser": 65535,
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        pod = pod_ids.admissible(
            {"securityContext": security, "containers": [container]}, *self.members.values()
        )
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        data = {"revision": nonce("revision"), "cluster": "none"}
        paused = {} if runs else {"paused": True}
        self.placement = placement
        self.objects = [
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {**meta, "name": NOTE},
                "data": data,
            },
            {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                "metadata": meta,
                "spec": {**spec, **paused},
            },
        ]
        if placement.importers:
            service = {"selector": labels, "ports": [{"port": 80}]}
            self.objects.append(
                {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": service}
            )

        began = clock.now()
        self.engine.distribute([_namespace(self.namespace), *self.objects], placement)
        return began

    def find(self, cluster: str, manifest: Object) -> Object | None:
        """Returns the object of a manifest as it exists in a member, or None."""
        key = Key.of(manifest)
        return (
            self.members[cluster]
            .resource(manifest["apiVersion"], key.kind)
            .find(key.name, key.namespace)
        )

    def difference(self, cluster: str) -> str:
        """Returns the first difference between a cluster and the last request; empty if there is none."""
        for manifest in self.objects:
            actual = self.find(cluster, manifest)
            key = Key.of(manifest)
            if cluster not in self.placement.clusters:
                if actual is not None:
                    return f"{key} exists, but is not placed there"
            elif actual is None:
                return f"{key} does not exist"
            elif path := missing(
                customize_for_cluster(manifest, cluster, self.placement.overrides), actual
            ):
                return f"{key} differs from the desired state at {path}"
        return ""

    def ready_pods(self, cluster: str) -> list[Object]:
        return [
            pod
            for pod in self.members[cluster].resource("v1", "Pod").list(self.namespace)
            if is_serving(pod)
        ]

    def replicas(self, cluster: str) -> tuple[int, int]:
        """Returns the number of replicas that a cluster's Deployment asks for, and the number that are ready."""
        deployment = self.find(cluster, self.objects[1])
        return deployment["spec"]["replicas"] if deployment else 0, len(self.ready_pods(cluster))

    def miscount(self, total: int, *clusters: str) -> str:
        """Describes the replicas of some clusters, unless they add up to ``total``."""
        counts = {name: self.replicas(name) for name in clusters}
        # Both the desired and the ready replicas must add up to the total.
        if [sum(column) for column in zip(*counts.values(), strict=True)] == [total, total]:
            return ""
        states = (
            f"{name} has {desired} replicas, of which {ready} are ready"
            for name, (desired, ready) in counts.items()
        )
        return f"{total} expected, but {' and '.join(states)}"

    def wait(self, lacks: Callable[[], str], began: float) -> Arrival:
        """Waits until ``lacks`` returns an empty string, and measures the time since ``began``."""
        return measure_arrival(lacks, began, self.limit)

    def wait_for_each(self, lacks: Callable[[str], str], began: float) -> dict[str, Arrival]:
        """Waits for all members in parallel. ``lacks`` gets the name of a member."""
        names = list(self.members)
        arrivals = parallel_map(
            lambda name: self.wait(partial(lacks, name), began), names, workers=len(names)
        )
        return dict(zip(names, arrivals, strict=True))

    def prepare(self, lacks: Callable[[str], str], began: float) -> None:
        """Waits for the initial state, as the positive control. Raises `Inconclusive` if a member does not reach it."""
        for name, arrival in self.wait_for_each(lacks, began).items():
            if not arrival.after.bounded:
                problem = f"the trial's workload did not start in {name}: {arrival.problem or arrival.lacks}"
                raise Inconclusive(
                    problem + self.reported(name), remedy="FLT-FED-001 and FLT-FED-002 judge that"
                )

    def reported(self, cluster: str) -> str:
        """Returns what the engine reports about a member, as a clause to append to a message."""
        return f"; the engine {self.engine.name} reports: {self.engine.status().get(cluster) or 'no problem'}"


def _namespace(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


@contextmanager
def temporary_sample(engine: FederationEngine, feature: Feature | None = None) -> Iterator[Sample]:
    """Yields a sample that is not submitted yet, and deletes its objects after the block.

    Raises `NotEvaluated` if the engine has no hub or lacks the feature, and `Inconclusive` if a
    cluster is not a member of the hub.
    """
    if not isinstance(engine, HubEngine):
        problem = f"the engine {engine.name} has no hub"
        raise NotEvaluated(
            problem, remedy="name an engine in the federation plan: see docs/multi-cluster.md"
        )

    distinct(engine.clusters)
    members = members_of(engine, engine.clusters)
    if feature:
        engine.require(feature)

    unknown = sorted(members.keys() - set(engine.members()))
    if unknown:
        problem = f"the hub {engine.hub.name} has no member {', '.join(map(engine.id_of, unknown))}"
        raise Inconclusive(
            problem, remedy="give the hub's name for the cluster under `ids` in the federation plan"
        )

    sample = Sample(engine, members, nonce("k8sha-share"))
    try:
        yield sample
    finally:
        engine.remove([_namespace(sample.namespace)])


def judge_time(
    judge: Judge,
    subject: str,
    arrival: Arrival,
    limit: float,
    code: str,
    *,
    note: str = "",
    remedy: str = "",
) -> bool:
    """Compares the time until a state was reached with its limit. Returns whether the state was reached at all."""
    after = arrival.after
    step = ObjectRef.for_name(subject)
    judge.measure(
        subject,
        after.hi if after.bounded else after.lo,
        "s",
        after.lo,
        after.hi if after.bounded else None,
    )
    description = f"done after {after} s, {limit:g} s allowed"
    if not after.bounded:
        description = f"not done after {after.lo:.1f} s, {limit:g} s allowed: {arrival.lacks}{note}"

    verdict = arrival.verdict(limit)
    if verdict is Verdict.INCONCLUSIVE:
        judge.inconclusive(step, arrival.problem or description)
    else:
        judge.that(verdict is Verdict.PASSED, step, seen=description, code=code, remedy=remedy)
    return after.bounded


def outage(cluster: ConnectedCluster, plan: Plan) -> Experiment:
    """Returns the experiment that takes a cluster down. Raises `NotEvaluated` if nothing can do that."""
    title = f"the loss of cluster {cluster.name}"
    commands = plan.outages.get(cluster.name)
    if commands is not None:
        is_reachable = partial(_api_answers, cluster)
        fault = cluster_faults.by_commands(
            commands.lose, commands.restore, Path.cwd(), is_reachable
        )
        return cluster_faults.experiment(cluster, ClusterPart("cluster", title), {"path": fault})

    if cluster.provider.faults(cluster.state) is None:
        remedy = f"add outages: {{{cluster.name}: {{lose: COMMAND, restore: COMMAND}}}} to the federation plan"
        raise NotEvaluated(
            f"k8sha cannot stop cluster {cluster.name}, which it did not create", remedy=remedy
        )

    return cluster_faults.experiment(cluster, ClusterPart("cluster", title, COMPONENTS), {})


def _api_answers(cluster: ConnectedCluster) -> Observation:
    try:
        cluster.client.request("GET", "/api/v1/namespaces/kube-system", timeout=3.0)
    except (TransportError, ApiError) as error:
        is_down = isinstance(error, TransportError) or error.status >= 500
        # Another error, such as 403, is evidence neither of a working API nor of an outage.
        return Observation(False if is_down else None, f"the API of {cluster.name}: {error}")
    return Observation(holds=True, seen=f"the API of {cluster.name} answers")
