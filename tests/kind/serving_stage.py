"""The stage of the trials: every set-up, good and broken, each in a namespace of its name, and what each trial found.

One trial takes something away from all of them at the same time. What belongs to the whole cluster is tried in turn.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.control_plane import admission
from pytest_k8sha.checks.availability.disruptions import (
    baseline,
    draining,
    node_loss,
    pod_loss,
    rolling_update,
    scaling,
    zones,
)
from pytest_k8sha.checks.availability.networking import (
    cluster_dns,
    ingress_replica_loss,
    node_network_agents,
    sessions,
)
from pytest_k8sha.checks.availability.stateful import data_persistence, volume_provisioning
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.models.workloads.model import Inventory
from tests.kind import name_servers, serving_rig
from tests.kind.kind_clusters import ROOT, Images
from tests.kind.serving_rig import MUTANTS, SHOP

PATIENT = (
    "agents",
    "delete",
    "image",
    "ingress",
    "kill",
    "names-node",
    "scale",
    "sessions",
    "update",
    "webhook",
)
"""Trials of which no mutant fails by its slowness: a busy machine is given time."""

THRESHOLDS = traffic_thresholds.read(
    [
        *(f"{name} within 180s" for name in PATIENT),
        # A Service with errors is probed for all of it; the slowest good one needs 22 s.
        "calm within 40s",
        "drain within 100s",  # one that a budget blocks takes all of it
        "storage within 120s",  # beside the others, while all set-ups start
        "kill: longest <= 10s, recovery <= 20s",  # a request of the slow service may take as long
        # Until the nodes have other rules, as for sessions.
        "ingress: longest <= 5s, recovery <= 20s",
        # A client waits at the lost pod until its node has other rules.
        "sessions: longest <= 20s, recovery <= 30s",
        "webhook: longest <= 10s",  # the API server of a busy machine answers some writes too late
    ]
)

LOST = 2
"""The node, in the order of their names, that is lost."""

LONGEST = 600.0
"""Seconds for a trial to end; each has deadlines of its own."""

CANNOT = 75
"""The exit code of ``ci/install/programs`` on a machine that cannot build them."""


Trial = Callable[["Stage"], None]


@dataclass
class Stage:
    """The cluster with its set-ups, and what each trial found. A trial is run once, when it is first asked for."""

    cluster: Cluster
    images: Images
    nodes: list[str]
    pool: ThreadPoolExecutor
    """Where the trials run: one after another, and those that mostly wait beside them."""
    judges: dict[str, Judge] = field(default_factory=dict)
    runs: dict[Trial, Future[None]] = field(default_factory=dict)
    lacking: dict[str, str] = field(default_factory=dict)
    """Why a set-up is not there, by its name or its base."""
    programs: str = ""
    """The image of ``tests/kind/programs``."""
    authority: Authority = field(default_factory=lambda: Authority.create("webhooks"))
    """Signs what webhooks serve with."""

    def put(self, mutant: Mutant) -> None:
        more = {"programs": self.programs}
        if mutant.base == "admission":
            served = self.authority.issue("hooks", hosts=(f"hooks.{mutant.name}.svc",))
            pems = {
                "authority": self.authority.pair.cert,
                "certificate": served.cert,
                "key": served.key,
            }
            more |= {name: base64.b64encode(pem.encode()).decode() for name, pem in pems.items()}
        objects = serving_rig.objects(mutant, self.images, self.nodes[LOST], **more)
        for manifest in objects:
            if (mutant.base, manifest["kind"]) == ("stateful-set", "StatefulSet"):
                # else the node that is lost may have none of its pods.
                manifest["spec"]["replicas"] = len(self.nodes)
        self.cluster.apply(objects)

    def inventory(self, *bases: str, checks: Collection[str]) -> Inventory:
        """The good set-ups and the mutants of these checks alone: all others would only load the machine."""
        spaces = [
            m.name for m in MUTANTS.values() if m.base in bases and set(m.checks) & set(checks)
        ]
        return serving_rig.whole(self.cluster, [*spaces, *(f"{SHOP}-{base}" for base in bases)])

    def begin(self, trial: Trial) -> Future[None]:
        """The run of a trial. What it raises is raised for each test that asks for its result."""
        if trial not in self.runs:
            self.runs[trial] = self.pool.submit(trial, self)
        return self.runs[trial]

    def found(self, check: str, name: str) -> list[Finding]:
        """What a check found of one set-up. One that was tried by itself has a judge of its own."""
        self._there(
            next(
                (m.base for m in MUTANTS.values() if m.name == name), name.removeprefix(f"{SHOP}-")
            )
        )
        if check in GROUND:
            wait(self.runs.values(), timeout=LONGEST)
        self.begin(TRIALS[check]).result(timeout=LONGEST)
        self._there(name)
        alone = self.judges.get(f"{check} {name}")
        return alone.findings if alone else serving_rig.part(self.judges[check], name)

    def all_of(self, check: str) -> list[Finding]:
        """What a check found of all set-ups, with its controls."""
        return [
            f
            for key, judge in self.judges.items()
            if key.split()[0] == check
            for f in judge.findings
        ]

    def fresh(self, check: str) -> Judge:
        return self.judges.setdefault(check, Judge(rule=check))

    def _there(self, name: str) -> None:
        if name in self.lacking:
            pytest.skip(f"not run, since {self.lacking[name]}")


def _pods(check: str, trial: Callable[..., None], base: str = "serving", **more: Any) -> Trial:
    def run(stage: Stage) -> None:
        inventory = stage.inventory(base, checks=[check])
        trial(
            cluster=stage.cluster,
            current_inventory=inventory,
            judge=stage.fresh(check),
            **{"thresholds": THRESHOLDS, **more},
        )

    return run


def _drain(stage: Stage) -> None:
    drained = draining.drain(
        stage.cluster,
        stage.inventory("serving", checks=["AVL-NOD-003", "AVL-SRV-002"]),
        THRESHOLDS["drain"],
    )
    draining.check_drain(drained, stage.fresh("AVL-NOD-003"))
    draining.check_evictions(drained, stage.fresh("AVL-SRV-002"))


def _kubelet(stage: Stage) -> None:
    """The mutant of what users feel is made here: its pods are on one node for as long as nobody moves them."""
    for mutant in _of("AVL-SRV-004"):
        stage.put(mutant)
    inventory = stage.inventory("serving", "stateful-set", checks=["AVL-SRV-004", "AVL-STS-002"])
    spaces = {mutant.name for mutant in _of("AVL-SRV-004")}
    used = {
        pod["spec"]["nodeName"] for pod in inventory.pods if pod["metadata"]["namespace"] in spaces
    }
    assert used == {stage.nodes[LOST]}, (
        "the scheduler has spread the mutant's pods, so it is not broken"
    )
    with ExitStack() as stack:
        for mutant in MUTANTS.values():
            if mutant.cluster.get("operator") == "force":
                stack.enter_context(serving_rig.forcing(stage.cluster, mutant.name))
        seen = node_loss.kubelet(
            stage.cluster, inventory, THRESHOLDS["kubelet"], node=stage.nodes[LOST]
        )
    node_loss.check_pod_identity(seen, stage.fresh("AVL-STS-002"))
    node_loss.check_kubelet_loss(without_kubelet=seen, judge=stage.fresh("AVL-SRV-004"))


def _zone(stage: Stage) -> None:
    """The mutant is made here: its pods are in one zone for as long as nobody moves them."""
    for mutant in _of("AVL-NOD-004"):
        stage.put(mutant)
    zones.lose(
        stage.cluster,
        stage.fresh("AVL-NOD-004"),
        stage.inventory("serving", checks=["AVL-NOD-004"]),
        THRESHOLDS["zone"],
    )


def _webhooks(stage: Stage) -> None:
    check = "AVL-WBH-002"
    spaces = sorted({w.namespace for w in stage.inventory("admission", checks=[check]).workloads})
    admission.check_replica_loss(stage.cluster, spaces, THRESHOLDS, stage.fresh(check))


def _name_server(stage: Stage) -> None:
    """Each mutant of the name server loses a node, then the good one, which stays."""
    check = "AVL-DNS-003"
    changes = {m.name: change.patch or {} for m in _of(check) for change in m.patch} | {
        f"{SHOP}-name-server": {}
    }
    for name, change in changes.items():
        name_servers.set_up(stage.cluster, manifests.fill(change, {"node": stage.nodes[LOST]}))
        cluster_dns.check_node_loss(stage.cluster, THRESHOLDS, stage.fresh(f"{check} {name}"))


def _claims(stage: Stage) -> None:
    """The broken classes are there for as long as this takes. Another claim could get one of them, so every StatefulSet
    has its own before."""
    sets = stage.cluster.resource("apps/v1", "StatefulSet")
    eventually(
        lambda: all(
            (one.get("status") or {}).get("readyReplicas") == one["spec"]["replicas"]
            for one in sets.list()
        ),
        what="every StatefulSet has its pods",
        timeout=300,
        interval=0.5,
    )
    space = stage.cluster.create_namespace("claims")
    overlays = [o for mutant in _of("AVL-VOL-001") for o in mutant.overlay]
    try:
        stage.cluster.apply(overlays)
        volume_provisioning.check_claims(
            stage.cluster, space, THRESHOLDS, stage.fresh("AVL-VOL-001")
        )
    finally:
        for one in overlays:
            stage.cluster.resource(one["apiVersion"], one["kind"]).delete(one["metadata"]["name"])
        stage.cluster.delete_namespace(space, wait=False)


def _agents(stage: Stage) -> None:
    """Once as they are, once with each mutant of their DaemonSet, where this cluster has that one."""
    check = "AVL-NET-001"
    space = stage.cluster.create_namespace("agents")
    good = stage.fresh(f"{check} {SHOP}-agents")
    node_network_agents.check_network_agents(stage.cluster, space, THRESHOLDS, good)
    assert [row["were"] for row in good.tables["agents that were taken away"]] == [
        "killed",
        "replaced",
    ]
    for mutant in _of(check):
        (change,) = mutant.patch
        if stage.cluster.resource("apps/v1", "DaemonSet").find(change.name, "kube-system") is None:
            stage.lacking[mutant.name] = f"the network of this cluster is not {change.name}"
            continue
        with _changed(stage.cluster, mutant):
            node_network_agents.check_network_agents(
                stage.cluster, space, THRESHOLDS, stage.fresh(f"{check} {mutant.name}")
            )
    stage.cluster.delete_namespace(space, wait=False)


@contextmanager
def _changed(cluster: Cluster, mutant: Mutant) -> Iterator[None]:
    """The mutant's DaemonSet for the time of the block; then every node has the good one again, as others need it."""
    (change,) = mutant.patch
    resource = cluster.resource("apps/v1", "DaemonSet")

    def set_spec(spec: dict[str, Any]) -> None:
        eventually(  # its controller writes the status at the same time
            lambda: resource.replace({**resource.get(change.name, "kube-system"), "spec": spec}),
            what=f"DaemonSet {change.name} is changed",
        )

    found = resource.get(change.name, "kube-system")
    (broken,) = mutant.changed([found])
    set_spec(broken["spec"])
    try:
        yield
    finally:
        set_spec(found["spec"])
        serving_rig.await_agents(cluster, change.name)


def _scaling(stage: Stage) -> None:
    """Each by itself: the good one need not wait until a broken one is too old to be called young. At last without a
    metrics server."""
    check, cluster = "AVL-HPA-002", stage.cluster
    down = next(m.name for m in _of(check) if m.cluster)
    _awake(cluster, f"{SHOP}-scaling", active=True)
    for space in (f"{SHOP}-scaling", *(m.name for m in _of(check) if m.name != down)):
        scaling.check_autoscaling(
            cluster,
            serving_rig.whole(cluster, [space]),
            THRESHOLDS,
            stage.fresh(f"{check} {space}"),
        )
    cluster.resource("apps/v1", "Deployment").patch(
        "metrics-server", {"spec": {"replicas": 0}}, "kube-system"
    )
    try:
        _awake(cluster, down, active=False)
        scaling.check_autoscaling(
            cluster, serving_rig.whole(cluster, [down]), THRESHOLDS, stage.fresh(f"{check} {down}")
        )
    finally:  # namespaces stay for as long as there is an API that nobody answers for
        cluster.resource("apiregistration.k8s.io/v1", "APIService").delete("v1beta1.metrics.k8s.io")


def _awake(cluster: Cluster, space: str, *, active: bool) -> None:
    """Waits until the autoscaler there has its metrics, and is at rest: it may have taken a start for load; or until it
    has them no more."""
    scalers = cluster.resource("autoscaling/v2", "HorizontalPodAutoscaler")

    def state() -> str:
        (found,) = scalers.list(space)
        status = found.get("status") or {}
        if active and status.get("desiredReplicas") != found["spec"].get("minReplicas", 1):
            return f"{status.get('desiredReplicas')} replicas are wanted"
        return next(
            (
                str(c["status"])
                for c in status.get("conditions") or []
                if c["type"] == "ScalingActive"
            ),
            "",
        )

    eventually(
        state,
        what=f"ScalingActive is {active}",
        timeout=300,
        interval=0.5,
        accept=lambda s: s == str(active),
    )


def _of(check: str) -> list[Mutant]:
    return [mutant for mutant in MUTANTS.values() if check in mutant.checks]


TRIALS: dict[str, Trial] = {
    "AVL-SRV-006": _pods("AVL-SRV-006", sessions.check_session_affinity, "sessions"),
    "AVL-VOL-002": _pods(
        "AVL-VOL-002",
        data_persistence.check_data_persistence,
        "stateful-set",
        thresholds={"storage": THRESHOLDS["delete"]},
    ),
    "AVL-ING-001": _pods(
        "AVL-ING-001",
        ingress_replica_loss.check_replica_loss,
        "ingress",
        ingress_finders=[],
        namespaces=[f"{SHOP}-ingress"],
    ),
    "AVL-WBH-002": _webhooks,
    "AVL-SLO-002": _pods("AVL-SLO-002", baseline.check_services),
    "AVL-SRV-001": _pods("AVL-SRV-001", rolling_update.check_rollout),
    "AVL-IMG-002": _pods("AVL-IMG-002", rolling_update.check_unpullable_image),
    "AVL-SRV-003": _pods("AVL-SRV-003", pod_loss.check_pod_deletion),
    "AVL-SRV-005": _pods("AVL-SRV-005", pod_loss.check_container_kill),
    "AVL-PRB-003": _pods("AVL-PRB-003", pod_loss.check_unresponsive_pod),
    "AVL-VOL-001": _claims,
    "AVL-HPA-002": _scaling,
    "AVL-NET-001": _agents,
    "AVL-SRV-002": _drain,
    "AVL-NOD-003": _drain,
    "AVL-STS-002": _kubelet,
    "AVL-SRV-004": _kubelet,
    "AVL-NOD-004": _zone,
    "AVL-DNS-003": _name_server,
}
"""Each once, in this order."""

CALM = frozenset({"AVL-VOL-001", "AVL-HPA-002"})
"""Trials that mostly wait, and take nothing away: they go on beside the others."""

GROUND = frozenset(
    {
        "AVL-NET-001",
        "AVL-SRV-002",
        "AVL-NOD-003",
        "AVL-STS-002",
        "AVL-SRV-004",
        "AVL-NOD-004",
        "AVL-DNS-003",
    }
)
"""Trials that take away what all others stand on: they wait until those have ended."""

GOOD = ("serving", "stateful-set", "sessions", "scaling", "ingress", "admission")
"""The set-ups that are as they should be."""

SETUPS = {
    "AVL-STS-002": f"{SHOP}-stateful-set",
    "AVL-SRV-006": f"{SHOP}-sessions",
    "AVL-VOL-001": "standard",
    "AVL-VOL-002": f"{SHOP}-stateful-set",
    "AVL-ING-001": f"{SHOP}-ingress",
    "AVL-WBH-002": f"{SHOP}-admission",
    "AVL-HPA-002": f"{SHOP}-scaling",
    "AVL-NET-001": f"{SHOP}-agents",
    "AVL-DNS-003": f"{SHOP}-name-server",
}
"""The good set-up of each check, where it is not that of what serves. ``standard`` is a cluster's own storage class."""


def _base(check: str) -> str:
    return SETUPS.get(check, f"{SHOP}-serving").removeprefix(f"{SHOP}-")


@contextmanager
def filled(cluster: Cluster, images: Images, wanted: Collection[str]) -> Iterator[Stage]:
    """The stage with the set-ups that these checks are tried on. Calm trials begin at once; the block ends when they
    have."""
    nodes = sorted(n["metadata"]["name"] for n in cluster.resource("v1", "Node").list())
    with ThreadPoolExecutor(max_workers=1 + len(CALM)) as pool:
        stage = Stage(cluster, images, nodes, pool)
        _fill(stage, wanted)
        for check in CALM & {*wanted}:
            if _base(check) not in stage.lacking:
                stage.begin(TRIALS[check])
        yield stage


def _fill(stage: Stage, wanted: Collection[str]) -> None:
    """Puts the set-ups there, with what they need besides. The rest of a mutant's world is not part of it."""
    tried = {TRIALS[check] for check in wanted}
    # Some trials serve several checks.
    wanted = {check for check, trial in TRIALS.items() if trial in tried}
    bases = [_base(check) for check in TRIALS if check in wanted] + ["serving"] * (
        "AVL-STS-002" in wanted
    )
    # Those that are asked for first start first.
    bases = [base for base in dict.fromkeys(bases) if base in GOOD]
    if {*bases} & {"scaling", "ingress"}:
        built = processes.run(
            [ROOT / "ci" / "install" / "programs", stage.cluster.state.details["engine"]],
            timeout=600,
            check=False,
        )
        assert built.code in {0, CANNOT}, built.stderr
        if built.code == CANNOT:
            stage.lacking |= dict.fromkeys(("scaling", "ingress"), built.stdout.strip())
            bases = [base for base in bases if base not in stage.lacking]
        else:
            stage.programs = built.stdout.strip()
            stage.cluster.provider.ensure_image(stage.cluster.state, stage.programs)  # type: ignore[attr-defined]
    if "scaling" in bases:
        path = ROOT / "tests" / "kind" / "programs" / "metrics.yaml"
        stage.cluster.apply(manifests.load([path], {"programs": stage.programs}))
    good = [
        Mutant(title="as it should be", checks=["AVL-ALL-000"], name=f"{SHOP}-{b}", base=b)
        for b in bases
    ]
    late = {"AVL-NOD-004", "AVL-SRV-004"}
    broken = [m for m in MUTANTS.values() if m.base in bases and {*m.checks} & {*wanted} - late]
    for mutant in sorted([*good, *broken], key=lambda m: bases.index(m.base)):
        stage.put(mutant)
