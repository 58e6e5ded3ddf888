"""What the engine of Chaos Mesh makes of the words of a controller, which are written here by hand."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.chaos.effects.meters import TargetsMeter
from pytest_k8sha.faults.chaos.engine import Observation, Plan
from pytest_k8sha.faults.chaos.experiment import Experiment
from pytest_k8sha.faults.chaos.manifests import spec_from_manifest as as_order
from pytest_k8sha.faults.chaos.preflight import Refused
from pytest_k8sha.faults.probes.cluster_health import canary
from pytest_k8sha.systems.chaos_mesh import build
from pytest_k8sha.systems.chaos_mesh.build import Selected
from pytest_k8sha.systems.chaos_mesh.engine import ABORTED, ChaosMesh
from tests.conftest import KeptCluster
from tests.integration.helpers import mesh_kinds, quotas


@pytest.fixture
def cluster(
    local_cluster: KeptCluster, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    with mesh_kinds.cluster_in(local_cluster, tmp_path_factory.mktemp("private")) as made:
        yield made


class Always:
    """A meter that feels everything."""

    def before(self) -> None: ...

    def look(self) -> Observation:
        return Observation(holds=True, seen="it is felt")


def injected(*pods: str) -> dict[str, Any]:
    records = [{"id": pod, "phase": "Injected", "injectedCount": 1} for pod in pods]
    return {"status": {"experiment": {"desiredPhase": "Run", "containerRecords": records}}}


def test_a_pod_in_the_place_of_a_target_escapes_the_fault(cluster: Cluster) -> None:
    """What its controller calls injected counts for the very pods that were chosen: not when it names another one, and
    not when a target was replaced meanwhile, though the meter goes on to feel something."""
    space = cluster.create_namespace("engine")
    mesh_kinds.workload(cluster, space, least=1)
    mesh_kinds.controller(cluster, space)
    wanted = build.partition(Selected(space, {canary.LABEL: "web"}), accept=["budget"])
    engine = ChaosMesh(cluster, meter=Always())
    plan = Plan(wanted, engine.resolve(wanted).targets)
    engine.inject(plan)
    assert engine.observe(plan).seen.startswith("not injected: no target was selected")
    experiments = cluster.resource(mesh_kinds.API_VERSION, "NetworkChaos")
    (made,) = experiments.list(space)
    (pod,) = (target.name for target in plan.targets)
    assert made["spec"]["selector"]["pods"] == {space: [pod]}

    experiments.patch(
        made["metadata"]["name"], injected(f"{space}/{pod}", f"{space}/stranger"), space
    )
    assert engine.observe(plan).seen == f"it affected {space}/stranger, which was not selected"
    experiments.patch(made["metadata"]["name"], injected(f"{space}/{pod}"), space)
    assert engine.observe(plan).holds is True
    cluster.resource("v1", "Pod").delete(pod, space, grace=0)
    seen = engine.observe(plan)
    assert (seen.holds, seen.seen.partition(" was")[0]) == (False, f"{space}/{pod}")
    assert "does not affect its replacement" in seen.seen
    assert "gone" in engine.recover(plan)
    cluster.delete_namespace(space, wait=False)


def test_both_sides_of_a_partition_are_judged(cluster: Cluster, tmp_path: Path) -> None:
    """It drops at both ends, in whatever direction: pods on its far side that are somebody else's, or the cluster's
    own, are refused as targets are. Those that a delay is about are not changed."""
    space = cluster.create_namespace("sides")
    mesh_kinds.workload(cluster, space, least=1)
    mesh_kinds.controller(cluster, space)
    pods, name = cluster.resource("v1", "Pod"), nonce("far")
    far = {"schedulerName": "nobody", "containers": [{"name": "main", "image": "none"}]}
    pods.create({"metadata": {"name": name, "labels": {"far": name}}, "spec": far}, "kube-system")
    target = {
        "mode": "all",
        "selector": {"namespaces": ["kube-system"], "labelSelectors": {"far": name}},
    }
    spec = {**Selected(space, {canary.LABEL: "web"}).as_spec(), "direction": "to", "target": target}
    body = {
        "apiVersion": mesh_kinds.API_VERSION,
        "kind": "NetworkChaos",
        "metadata": {"name": "x", "namespace": space},
    }
    theirs = Cluster(
        dataclasses.replace(cluster.state, made=False, options={"uid": cluster.capabilities.uid}),
        cluster.provider,
        run=cluster.run,
        private=tmp_path,
        ceiling=Impact.DISRUPT,
    )

    def preflight(action: str) -> Plan:
        wanted = as_order({**body, "spec": {**spec, "action": action}}, accept=["hang"])
        return Experiment(theirs, wanted, ChaosMesh(theirs)).preflight()

    try:
        with pytest.raises(Refused) as caught:
            preflight("partition")
        assert [reason.partition(" (")[0] for reason in caught.value.reasons] == [
            "pods in the namespace kube-system would be affected",
            f"Pod kube-system/{name} was not created by k8sha",
        ]
        assert [target.namespace for target in preflight("delay").targets] == [space]
    finally:
        pods.delete(name, "kube-system", grace=0)
        cluster.delete_namespace(space, wait=False)


def begun(cluster: Cluster, flow: dict[str, Any], template: dict[str, Any], pod: str) -> None:
    """What the controller makes of a template that holds an experiment."""
    kind, meta = template["templateType"], flow["metadata"]
    if kind == "Serial":
        return
    owner = {
        "apiVersion": mesh_kinds.API_VERSION,
        "kind": "Workflow",
        "name": meta["name"],
        "uid": meta["uid"],
    }
    body = {
        "metadata": {"name": f"{template['name']}-1", "ownerReferences": [owner]},
        **injected(pod),
    }
    cluster.resource(mesh_kinds.API_VERSION, kind).create(body, meta["namespace"])


def test_a_workflow_is_looked_at_again(cluster: Cluster) -> None:
    """What is felt before its experiments are injected is none of its doing. What it does comes and goes. It did not
    last when it was aborted, by its own StatusCheck for one, nor when a pod is another one by now and escapes the rest;
    one that it kills itself is no loss."""
    space = cluster.create_namespace("flow")
    mesh_kinds.workload(cluster, space, least=1)
    mesh_kinds.controller(cluster, space)
    chosen = Selected(space, {canary.LABEL: "web"}).as_spec()
    cut = {"name": "cut", "templateType": "NetworkChaos", "deadline": "60s"}
    cut["networkChaos"] = {"action": "partition", **chosen}
    kill = {
        "name": "kill",
        "templateType": "PodChaos",
        "podChaos": {"action": "pod-kill", **chosen},
    }
    both = {"name": "all", "templateType": "Serial", "children": ["cut", "kill"]}
    flows, pods = (
        cluster.resource(mesh_kinds.API_VERSION, "Workflow"),
        cluster.resource("v1", "Pod"),
    )
    for templates in ([cut], [both, cut, kill]):
        body = {"entry": templates[0]["name"], "templates": templates}
        meta = {"name": "flow", "namespace": space}
        wanted = as_order(
            {
                "apiVersion": mesh_kinds.API_VERSION,
                "kind": "Workflow",
                "metadata": meta,
                "spec": body,
            }
        )
        engine = ChaosMesh(cluster, meter=Always())
        plan = Plan(wanted, engine.resolve(wanted).targets)
        engine.inject(plan)
        assert "has not started its NetworkChaos partition" in engine.observe(plan).seen
        (target,), (made,) = plan.targets, flows.list(space)
        for template in templates:
            begun(cluster, made, template, f"{space}/{target.name}")
        assert (engine.lasts(plan), engine.observe(plan).holds) == (True, True)
        pods.delete(target.name, space, grace=0)
        seen = engine.observe(plan)
        assert ("does not affect its replacement" in seen.seen) is (len(templates) == 1), seen
        flows.patch(
            made["metadata"]["name"], {"metadata": {"annotations": {ABORTED: "true"}}}, space
        )
        assert "aborted" in engine.observe(plan).seen
        engine.recover(plan)
        back = partial(engine.steady, wanted)
        eventually(back, what="two pods", timeout=60, accept=lambda seen: seen.holds is True)
    cluster.delete_namespace(space, wait=False)


class Some(TargetsMeter):
    """Feels the fault at these pods."""

    def __init__(self, space: str) -> None:
        self.space, self.pods = space, dict[str, bool]()

    def before(self) -> None: ...

    def looks(self) -> list[tuple[str, Observation]]:
        return [
            (f"{self.space}/{pod}", Observation(holds, f"{pod}: {holds}"))
            for pod, holds in self.pods.items()
        ]


def test_a_fault_is_over_when_no_pod_feels_it(cluster: Cluster) -> None:
    """One that has recovered says nothing of the other one, and neither does one that was replaced meanwhile. As many
    pods are wanted back as there were: one that was killed and not made anew is missed."""
    space = cluster.create_namespace("over")
    mesh_kinds.workload(cluster, space, least=1)
    mesh_kinds.controller(cluster, space)
    wanted = build.partition(
        Selected(space, {canary.LABEL: "web"}, mode="all"), accept=["budget", "outage"]
    )
    meter = Some(space)
    engine = ChaosMesh(cluster, meter=meter)
    plan = Plan(wanted, engine.resolve(wanted).targets)
    first, second = (target.name for target in plan.targets)
    engine.inject(plan)
    engine.recover(plan)
    meter.pods = {first: False, second: True}
    seen = engine.steady(wanted)
    assert (seen.holds, seen.seen) == (False, f"the fault is still in effect: {second}: True")
    meter.pods = {first: True, second: True}
    pods = cluster.resource("v1", "Pod")
    quotas.fill(cluster, space)
    pods.delete(first, space, grace=0)
    eventually(lambda: pods.find(first, space) is None, what="it is gone")
    seen = engine.steady(wanted)
    assert (seen.holds, seen.seen) == (False, f"ReplicaSet {space}/web has 1 ready, down from 2")
    cluster.resource("v1", "ResourceQuota").delete(quotas.FULL, space)
    eventually(
        lambda: "still in effect" in engine.steady(wanted).seen,
        what="another one is ready",
        timeout=60,
    )
    meter.pods = {first: True, second: False}
    assert engine.steady(wanted).holds is True
    cluster.delete_namespace(space, wait=False)
