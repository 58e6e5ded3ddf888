"""Placement, blocked drains and quota remedies, with the real scheduler, eviction API and admission."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.checks.availability.disruptions import draining
from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import QuotaRemedies
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers
from pytest_k8sha.experiments.faults.blocks.nodes import NodeFaults
from pytest_k8sha.experiments.faults.engines import blocking_budgets
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.engines.nodes import node_fault_spec as taken
from pytest_k8sha.experiments.faults.experiment import Blocked, Experiment
from pytest_k8sha.experiments.faults.preflight import pod_target
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.models.workloads import inventory
from tests.integration.setups.helpers.lab import Lab

SELECTOR = {"matchLabels": {"app": "web"}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def create(
    lab: Lab, namespace: str, api_version: str, kind: str, name: str, spec: Object
) -> Object:
    return lab.cluster.resource(api_version, kind).create(
        {"metadata": {"name": name}, "spec": spec}, namespace
    )


def namespace(lab: Lab, name: str) -> str:
    lab.cluster.resource("v1", "Namespace").create({"metadata": {"name": name}})
    eventually(lambda: lab.cluster.resource("v1", "ServiceAccount").get("default", name))
    return name


def deploy(
    lab: Lab,
    space: str,
    replicas: int,
    kind: str = "Deployment",
    more: Object | None = None,
    **pod: Any,
) -> Object:
    container = {"name": "web", "image": "web:1", "resources": {"requests": {"cpu": "200m"}}}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container], **pod}}
    return create(
        lab,
        space,
        "apps/v1",
        kind,
        "web",
        {"replicas": replicas, "selector": SELECTOR, "template": template, **(more or {})},
    )


def ready(lab: Lab, space: str, count: int) -> list[Object]:
    pods = lab.cluster.resource("v1", "Pod")
    return eventually(
        lambda: list(filter(is_serving, pods.list(space))),
        accept=lambda p: len(p) == count,
        timeout=60,
    )


def protect(lab: Lab, space: str, *bounds: Object) -> None:
    budgets = lab.cluster.resource("policy/v1", "PodDisruptionBudget")
    for index, bound in enumerate(bounds):
        create(
            lab,
            space,
            "policy/v1",
            "PodDisruptionBudget",
            f"budget-{index}",
            {"selector": SELECTOR, **bound},
        )
    eventually(
        lambda: all(budget["status"].get("observedGeneration") for budget in budgets.list(space))
    )


def test_a_drain_waits_for_a_replacement(lab: Lab, tmp_path: Path) -> None:
    """The second eviction is refused while the first replacement is gated, for longer than a permanent block takes."""
    space, pods = namespace(lab, "slow"), lab.cluster.resource("v1", "Pod")
    deploy(lab, space, 2, "ReplicaSet", nodeName="node-0")
    ready(lab, space, 2)
    protect(lab, space, {"minAvailable": 1})
    gated = {"nodeName": None, "schedulingGates": [{"name": "example.com/slow"}]}
    lab.cluster.resource("apps/v1", "ReplicaSet").patch(
        "web", {"spec": {"template": {"spec": gated}}}, space
    )
    engine, delay = NodesEngine(lab.cluster), clock.Deadline(5)

    def release() -> Any:
        for pod in pods.list(space) if delay.passed else ():
            if pod["spec"].get("schedulingGates"):
                pods.patch(pod["metadata"]["name"], {"spec": {"schedulingGates": None}}, space)

    Experiment(
        lab.cluster,
        taken("drain", "drain", ["node-0"], 60),
        engine,
        manual_abort=release,
        folder=tmp_path,
    ).run()
    assert (len(engine.evicted), engine.blocked, delay.passed) == (2, {}, True)


BLOCKING: dict[str, list[Object]] = {
    "all-replicas": [{"minAvailable": 2}],
    "none-unavailable": [{"maxUnavailable": 0}],
    "hundred-percent": [{"minAvailable": "100%"}],
    "rounded-up": [{"minAvailable": "51%"}],
    "two-budgets": [{"maxUnavailable": 1}, {"maxUnavailable": 1}],
}


@pytest.fixture(scope="module")
def blocked(lab: Lab) -> Object:
    """Each case has both its pods on node-1. Returns one of the Deployments."""
    deployments = [
        deploy(lab, namespace(lab, case), 2, nodeSelector={HOSTNAME: "node-1"}) for case in BLOCKING
    ]
    for case, bounds in BLOCKING.items():
        ready(lab, case, 2)
        protect(lab, case, *bounds)
    return deployments[0]


def test_a_blocked_drain_fails_quickly(lab: Lab, blocked: Object) -> None:
    """`cluster.drain` raises an AssertionError long before its timeout, and uncordons the node."""
    deadline = clock.Deadline(30)
    drain = NodeFaults(WorkloadMembers(lab.cluster, blocked), []).drained(120)
    with pytest.raises(Blocked, match="all-replicas/budget-0") as caught, drain:
        pass
    assert Judge().conclude(caught.value)[0] is Verdict.FAILED
    assert not deadline.passed
    assert not lab.cluster.resource("v1", "Node").get("node-1")["spec"].get("unschedulable")


@pytest.mark.usefixtures("blocked")
def test_the_suite_names_each_blocking_budget(lab: Lab) -> None:
    """AVL-NOD-003 does not wait for the end of its window either."""
    deadline, judge = clock.Deadline(30), Judge()
    lab.cluster.snapshot.forget()
    workloads = inventory.read(lab.cluster, list(BLOCKING))
    draining.check_drain(
        draining.drain(lab.cluster, workloads, traffic_thresholds.DEFAULTS["drain"]), judge
    )
    failures = {f.subject: f.seen for f in judge.findings if f.code == "eviction-blocked"}
    assert not deadline.passed
    for case, bounds in BLOCKING.items():
        assert all(
            f"{case}/budget-{index}" in failures[f"Deployment {case}/web"]
            for index in range(len(bounds))
        )


@pytest.mark.usefixtures("blocked")
def test_experiments_and_drills_fail_on_a_blocked_drain(lab: Lab, tmp_path: Path) -> None:
    """Both report a failure, not an inconclusive result."""
    uid = lab.cluster.capabilities.uid
    drain = {
        "action": "drain",
        "nodes": {"names": ["node-1"]},
        "accept": ["foreign", "outage"],
        "proveWithin": "5m",
    }
    experiment = {
        "apiVersion": "k8sha.dev/v1",
        "kind": "K8shaExperiment",
        "metadata": {"name": "drain"},
        "spec": drain,
    }
    (tmp_path / "drain.yaml").write_text(json.dumps(experiment))
    cluster = f"x=context:lab,ceiling=disrupt,uid={uid}"
    done = lab.home.run(
        "chaos",
        "run",
        tmp_path / "drain.yaml",
        "--cluster",
        cluster,
        "--json",
        KUBECONFIG=str(lab.kubeconfig),
    )
    assert (done.code, json.loads(done.stdout)["verdict"]) == (1, "failed"), done.stderr
    drill = {
        "scenario": "A node is drained.",
        "clusters": {
            "x": {
                "provider": "context",
                "kubeconfig": str(lab.kubeconfig),
                "ceiling": "disrupt",
                "uid": uid,
            }
        },
        "people": {"operator": "Ada", "witness": "Li", "approver": "Carla"},
        "impact": "disrupt",
        "objectives": {"slo": "downtime <= 5m", "stable": "1s"},
        "probe": {"api": True},
        "steps": [{"name": "Drain", "experiment": drain}],
    }
    (tmp_path / "drain.drill.yaml").write_text(json.dumps(drill))
    done = lab.home.run("drill", "run", tmp_path / "drain.drill.yaml", "--out", tmp_path)
    assert done.code == 1, done.stdout + done.stderr
    [result] = drill_record.load(*tmp_path.glob("drills/*"))
    assert result.end.verdict is Verdict.FAILED
    assert result.steps["1"].verdict is Verdict.FAILED
    assert "/budget-0" in result.steps["1"].summary


@pytest.mark.parametrize(
    ("replicas", "owned", "role"), [(2, True, False), (2, False, True), (1, False, False)]
)
def test_an_operator_gets_time_to_move_its_pod(
    lab: Lab, replicas: int, owned: bool, role: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its own budget, or one for a role, blocks permanently only at the timeout; no operator moves a single replica."""
    monkeypatch.setattr(blocking_budgets, "STABLE", 0.0)
    space, pods = (
        namespace(lab, f"operator-{replicas}-{owned}".lower()),
        lab.cluster.resource("v1", "Pod"),
    )
    owner = deploy(lab, space, replicas, nodeSelector={HOSTNAME: "node-5"})
    pod = ready(lab, space, replicas)[0]
    pods.patch(pod["metadata"]["name"], {"metadata": {"labels": {"role": "primary"}}}, space)
    reference = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "name": "web",
        "uid": owner["metadata"]["uid"],
    }
    spec = {
        "minAvailable": 1 if role else replicas,
        "selector": {"matchLabels": {"role": "primary"}} if role else SELECTOR,
    }
    budget = {"metadata": {"name": "web", "ownerReferences": [reference] * owned}, "spec": spec}
    lab.cluster.resource("policy/v1", "PodDisruptionBudget").create(budget, space)
    tracker, refused = (
        blocking_budgets.BlockingBudgets(lab.cluster, pods.list(space)),
        [pod_target(pod)],
    )
    assert bool(tracker.permanent(refused, timed_out=False)) is (replicas == 1)
    assert tracker.permanent(refused, timed_out=True)


def test_a_replacement_that_no_node_accepts(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The budget allows the first eviction, and would wait forever for its replacement."""
    monkeypatch.setattr(blocking_budgets, "UNSCHEDULABLE", 0.5)
    space = namespace(lab, "nowhere")
    deploy(lab, space, 2, nodeSelector={HOSTNAME: "node-2"})
    ready(lab, space, 2)
    protect(lab, space, {"maxUnavailable": 1})
    drain = Experiment(
        lab.cluster,
        taken("drain", "drain", ["node-2"], 60),
        NodesEngine(lab.cluster),
        folder=tmp_path,
    )
    with pytest.raises(Blocked, match=r"nowhere/budget-0 .* no node accepts"):
        drain.run()


def test_the_quota_remedy_keeps_pods_running(lab: Lab) -> None:
    """The pods that it names are refused by the quota alone, and are replaced once the LimitRange exists."""
    space, pods = namespace(lab, "quota"), lab.cluster.resource("v1", "Pod")
    template = deploy(lab, space, 2)["spec"]["template"]
    names = [pod["metadata"]["name"] for pod in ready(lab, space, 2)]
    remedy = QuotaRemedies.read(lab.cluster, space).add_quota("limits.cpu")
    assert all(name in remedy for name in names)
    assert "default.cpu (at least 200m" in remedy
    create(lab, space, "v1", "ResourceQuota", "compute", {"hard": {"limits.cpu": "16"}})
    eventually(
        lambda: (
            lab.cluster.resource("v1", "ResourceQuota").get("compute", space)["status"].get("used")
        )
    )
    with pytest.raises(ApiError, match=r"must specify limits\.cpu"):
        create(lab, space, "v1", "Pod", "replacement", template["spec"])
    defaults = {"type": "Container", "default": {"cpu": "200m"}, "defaultRequest": {"cpu": "10m"}}
    create(lab, space, "v1", "LimitRange", "defaults", {"limits": [defaults]})
    for name in names:
        pods.delete(name, space, grace=0)
    assert {pod["metadata"]["name"] for pod in ready(lab, space, 2)}.isdisjoint(names)


def test_selectors_volumes_and_node_pools(lab: Lab) -> None:
    """One read-only run: a zone selector, zonal volumes, a NodePool that adds the missing node, and a joining node."""
    spread = [
        {
            "topologyKey": key,
            "maxSkew": 1,
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": SELECTOR,
        }
        for key in (HOSTNAME, ZONE)
    ]
    deploy(
        lab,
        namespace(lab, "pinned"),
        3,
        nodeSelector={ZONE: "local-b"},
        topologySpreadConstraints=spread,
    )
    namespace(lab, "zonal")
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "",
        "resources": {"requests": {"storage": "1Gi"}},
    }
    for index, zone in enumerate("abc"):
        terms = [
            {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [f"local-{zone}"]}]}
        ]
        volume = {
            "accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": "zonal", "name": f"data-web-{index}"},
            "capacity": {"storage": "1Gi"},
            "csi": {"driver": "disk.example.com", "volumeHandle": zone},
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        }
        create(lab, "", "v1", "PersistentVolume", f"disk-{zone}", volume)
        create(
            lab,
            "zonal",
            "v1",
            "PersistentVolumeClaim",
            f"data-web-{index}",
            claim | {"volumeName": f"disk-{zone}"},
        )
    templates = {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}
    deploy(
        lab,
        "zonal",
        3,
        "StatefulSet",
        templates | {"podManagementPolicy": "Parallel"},
        topologySpreadConstraints=spread,
    )
    anti = {"podAntiAffinity": {REQUIRED: [{"topologyKey": HOSTNAME, "labelSelector": SELECTOR}]}}
    deploy(lab, namespace(lab, "crowded"), 6, affinity=anti)
    lab.install_crds("karpenter", "NodePool")
    node_class = {"group": "karpenter.example.com", "kind": "NodeClass", "name": "default"}
    create(
        lab,
        "",
        "karpenter.sh/v1",
        "NodePool",
        "default",
        {"template": {"spec": {"nodeClassRef": node_class, "requirements": []}}},
    )
    for space, count in (("pinned", 3), ("zonal", 3), ("crowded", 6)):
        ready(lab, space, count)
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    starting = {
        "type": "Ready",
        "status": "False",
        "reason": "KubeletNotReady",
        "lastTransitionTime": now,
    }
    joining = {"name": "joining", "labels": {"karpenter.sh/nodepool": "default"}}
    lab.cluster.resource("v1", "Node").create(
        {"metadata": joining, "status": {"conditions": [starting]}}
    )

    spaces = [word for space in ("pinned", "zonal", "crowded") for word in ("--namespace", space)]
    results = lab.run("AVL-SPR-001", "AVL-SPR-002", "AVL-PLC-002", "FLT-NOD-001", *spaces)

    failed = {(f.name, f.code) for f in results["AVL-SPR-001"].with_verdict(Verdict.FAILED)}
    assert failed == {
        ("Deployment pinned/web", "node-selector:zone"),
        ("Deployment crowded/web", "missing-spread-constraint:zone"),
    }
    [loss] = results["AVL-PLC-002"].with_verdict(Verdict.FAILED)
    assert f"nodeSelector ({ZONE}=local-b)" in loss.remedy
    assert results["AVL-SPR-002"].verdict is Verdict.PASSED
    skipped = {
        f.subject: f.seen for f in results["AVL-SPR-002"].with_verdict(Verdict.NOT_EVALUATED)
    }
    assert skipped.keys() == {
        "Deployment pinned/web over zones",
        "StatefulSet zonal/web over zones",
    }
    assert all(f"disk-{zone}" in skipped["StatefulSet zonal/web over zones"] for zone in "abc")
    assert results["FLT-NOD-001"].verdict is Verdict.PASSED
    assert "joining" in results["FLT-NOD-001"].with_verdict(Verdict.NOT_EVALUATED)[0].subject
