"""The trials of workloads on simulated nodes: what is taken away, and what is made of it. Nobody asks these pods."""

from __future__ import annotations

from dataclasses import replace
from socketserver import BaseRequestHandler, ThreadingTCPServer
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.chaos.engines.nodes import NodesEngine
from pytest_k8sha.faults.probes import traffic_thresholds
from pytest_k8sha.faults.probes.cluster_health import canary
from pytest_k8sha.faults.probes.cluster_health.state_recorder import StateRecorder
from pytest_k8sha.faults.probes.target import Target
from pytest_k8sha.faults.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads.inventory import read
from pytest_k8sha.rules.workloads.model import Inventory, Workload
from pytest_k8sha.suites.availability.broken_workloads import BrokenWorkloads, failure_of
from pytest_k8sha.suites.availability.disruptions import (
    draining,
    pod_loss,
    replica_loss,
    rolling_update,
)
from pytest_k8sha.suites.availability.disruptions.power_loss import CHOOSERS, PowerLosses
from tests import detection
from tests.beside import served
from tests.integration.helpers import quotas
from tests.integration.helpers.local_clusters import make, provider_in

if TYPE_CHECKING:
    from collections.abc import Iterator

QUICK = TrialThreshold("", 60.0, "a simulated pod starts at once, where somebody has time for it")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster of three nodes."""
    base = tmp_path_factory.mktemp("trials")
    made = make(provider_in(base), base, "trials", ProcessId.own(), nodes=3)
    log = journal.Journal(base / "journal.jsonl", run="r-trials", label="test")
    run = Run("r-trials", "test", 9_999_999_999)
    yield Cluster(made.state, made.provider, run=run, private=base, journal=log)
    log.close(clean=False)
    made.provider.delete(made.state)


@pytest.fixture
def spaces(cluster: Cluster) -> Iterator[list[str]]:
    """Two namespaces with a StatefulSet of the same name, and so with pods of the same names."""
    names = [cluster.create_namespace(word) for word in ("staging", "prod")]
    for name in names:
        body = canary.deployment("cart")
        spec = {
            **body["spec"],
            "replicas": 2,
            "serviceName": "cart",
            "podManagementPolicy": "Parallel",
        }
        body = {
            "metadata": body["metadata"],
            "spec": {k: v for k, v in spec.items() if k != "strategy"},
        }
        cluster.resource("apps/v1", "StatefulSet").create(body, name)
    eventually(lambda: len(uids(cluster, names)) == 4, what="two pods each", timeout=60)
    yield names
    for name in names:
        cluster.delete_namespace(name, wait=False)


def uids(cluster: Cluster, spaces: list[str]) -> dict[tuple[str, str], str]:
    """Of the pods that are ready, by namespace and name."""
    pods = [(name, pod) for name in spaces for pod in cluster.resource("v1", "Pod").list(name)]
    return {
        (name, pod["metadata"]["name"]): pod["metadata"]["uid"]
        for name, pod in pods
        if is_serving(pod)
    }


def look(cluster: Cluster, spaces: list[str]) -> Inventory:
    cluster.snapshot.forget()
    return read(cluster, spaces)


def test_a_pod_is_taken_in_its_own_namespace(cluster: Cluster, spaces: list[str]) -> None:
    """Of pods with the same names, those that were chosen, and no other one."""
    before, (staging, prod) = uids(cluster, spaces), spaces
    by_space = {w.namespace: w for w in look(cluster, spaces).scalable}
    taken = [
        pod_loss.PodTarget(by_space[staging], "cart-0"),
        pod_loss.PodTarget(by_space[prod], "cart-1"),
    ]
    with pod_loss.experiment(cluster, "one-each", "delete", taken, QUICK).running() as live:
        eventually(lambda: len(uids(cluster, spaces)) == 4, what="all are back", timeout=60)
    assert {t.uid for t in live.report.targets} == {
        before[staging, "cart-0"],
        before[prod, "cart-1"],
    }
    now = uids(cluster, spaces)
    assert {key for key in before if now[key] != before[key]} == {
        (staging, "cart-0"),
        (prod, "cart-1"),
    }


def test_one_pod_of_each_workload_is_replaced(cluster: Cluster, spaces: list[str]) -> None:
    """Each workload is whole again; one whose pod had gone before the fault is open, though it is whole as well."""
    judge, before = Judge(), uids(cluster, spaces)
    pod_loss.remove(cluster, judge, look(cluster, spaces), QUICK)
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    now = uids(cluster, spaces)
    assert {name for (_, name), uid in before.items() if uid not in now.values()} == {"cart-0"}
    known, judge = look(cluster, spaces), Judge()
    cluster.resource("apps/v1", "StatefulSet").patch("cart", {"spec": {"replicas": 0}}, spaces[0])
    eventually(lambda: len(uids(cluster, spaces)) == 2, what="one has no pod any more", timeout=60)
    pod_loss.remove(cluster, judge, known, QUICK)
    found = {f.subject: f.verdict for f in judge.findings}
    assert found[f"StatefulSet {spaces[0]}/cart"] is Verdict.INCONCLUSIVE
    assert found[f"StatefulSet {spaces[1]}/cart"] is Verdict.PASSED


def test_a_pod_that_never_comes_back_has_failed(cluster: Cluster, spaces: list[str]) -> None:
    """A quota lets nobody make another one: its workload has failed, and the other one is judged all the same."""
    quotas.fill(cluster, spaces[0])
    judge = Judge()
    pod_loss.remove(cluster, judge, look(cluster, spaces), replace(QUICK, within=30.0))
    found = {f.subject: f.verdict for f in judge.findings}
    assert found[f"StatefulSet {spaces[0]}/cart"] is Verdict.FAILED, judge.findings
    assert found[f"StatefulSet {spaces[1]}/cart"] is Verdict.PASSED, judge.findings
    assert found["experiment delete"] is Verdict.INCONCLUSIVE


def test_what_stands_behind_a_service_is_lost(cluster: Cluster, spaces: list[str]) -> None:
    """Its pods in turn, while somebody answers. A Service without a selector costs nobody a pod, and passes nothing."""
    before, services = uids(cluster, spaces), cluster.resource("v1", "Service")
    selectors = (canary.deployment("cart")["spec"]["selector"]["matchLabels"], None)
    made = [
        services.create(
            {"metadata": {"name": "door"}, "spec": {"ports": [{"port": 80}], "selector": selector}},
            space,
        )
        for space, selector in zip(spaces, selectors, strict=True)
    ]
    judge, threshold = Judge(), replace(QUICK, objective_text=traffic_thresholds.REPLACED)
    with served(ThreadingTCPServer(("127.0.0.1", 0), BaseRequestHandler)) as server:
        target = Target(f"tcp://127.0.0.1:{server.server_address[1]}")
        asked = [
            replica_loss.ServiceProbe(one["metadata"]["namespace"], one, target, 10.0, 2.0)
            for one in made
        ]
        replica_loss.lose_replicas(
            cluster, judge, asked, threshold, replica_loss.ReplicaFault("door", "kill")
        )
    found = [{f.verdict for f in judge.findings if f.subject.startswith(space)} for space in spaces]
    assert found == [{Verdict.PASSED}, {Verdict.INCONCLUSIVE}], judge.findings
    now = uids(cluster, spaces)
    assert [key for key, uid in before.items() if now.get(key) != uid] == [
        (spaces[0], "cart-0"),
        (spaces[0], "cart-1"),
    ]


def test_a_drain_ends_when_every_pod_is_gone(cluster: Cluster, spaces: list[str]) -> None:
    """The pods of one namespace are judged. That one of another is held up is a drain that did not end, and so is one
    that was let go and stays; a pod that nobody would make again is left, and told."""
    mine, other = spaces
    pods = cluster.resource("v1", "Pod")

    def drained(within: float) -> tuple[str, Judge]:
        judge, seen = (
            Judge(),
            draining.drain(cluster, look(cluster, [mine]), replace(QUICK, within=within)),
        )
        draining.judge_drain(judge, seen)
        return seen.node, judge

    node, judge = drained(60.0)
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    eventually(lambda: len(uids(cluster, spaces)) == 4, what="all are back", timeout=60)
    node = draining.choose_worker(look(cluster, [mine]))
    template: dict[str, Any] = canary.deployment("x")["spec"]["template"]["spec"]
    pods.create({"metadata": {"name": "bare"}, "spec": {**template, "nodeName": node}}, other)
    owner = cluster.resource("v1", "Namespace").get(other)["metadata"]
    controller = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "name": other,
        "uid": owner["uid"],
        "controller": True,
    }
    for name, more in (
        ("held", {"labels": {"app": "held"}}),
        ("stays", {"finalizers": ["k8sha.dev/test"]}),
    ):
        meta = {"name": name, "ownerReferences": [controller], **more}
        pods.create({"metadata": meta, "spec": {**template, "nodeName": node}}, other)
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "held"}}}
    cluster.resource("policy/v1", "PodDisruptionBudget").create(
        {"metadata": {"name": "held"}, "spec": budget}, other
    )
    try:
        where, judge = drained(8.0)
        assert where == node
        found = {f.subject: (f.verdict, f.code) for f in judge.findings}
        assert found[f"Pod {other}/held"] == (Verdict.FAILED, "eviction-blocked")
        assert found[f"Pod {other}/stays"] == (Verdict.FAILED, "timeout:ended")
        assert found[f"Pod {other}/bare"][0] is Verdict.NOT_EVALUATED
        assert not pods.get("bare", other)["metadata"].get("deletionTimestamp")
    finally:
        pods.patch("stays", {"metadata": {"finalizers": None}}, other)


@pytest.mark.parametrize(
    "initial", [[], ["migrate"]], ids=["no init container", "one init container"]
)
def test_an_update_that_hangs_is_in_no_release_s_way(cluster: Cluster, initial: list[str]) -> None:
    """A server-side apply has no conflict, neither meanwhile nor afterwards, and gets the template that it
    gave. The run's container is the first of all, and taken back once."""
    space, deployments = (
        cluster.create_namespace("hangs"),
        cluster.resource("apps/v1", "Deployment"),
    )
    body = canary.deployment("web")
    pod = body["spec"]["template"]["spec"]
    if initial:
        pod["initContainers"] = [{**pod["containers"][0], "name": name} for name in initial]

    def release(tag: str) -> Workload:
        pod["containers"][0]["image"] = f"registry.k8s.io/pause:{tag}"
        return Workload(deployments.apply(body, space, force=False))

    def initials() -> list[str]:
        there = Workload(deployments.get("web", space))
        return [one["name"] for one in there.pod.get("initContainers") or []]

    web = release("3.8")
    with (
        StateRecorder(cluster) as recorder,
        rolling_update.RolloutManager(cluster, [web], seconds=60) as updates,
    ):
        assert updates.roll_out_unpullable_image(recorder)
        assert initials() == [rolling_update.INIT_CONTAINER, *initial]
        release("3.9")
        assert initials() == [rolling_update.INIT_CONTAINER, *initial]
    assert initials() == initial
    assert Workload(deployments.get("web", space)).containers[0]["image"].endswith(":3.9")
    release("3.10")
    before = deployments.get("web", space)["metadata"]["generation"]
    rolling_update.remove_init_container(cluster, {"name": "web", "namespace": space})
    assert deployments.get("web", space)["metadata"]["generation"] == before
    cluster.delete_namespace(space, wait=False)


def test_a_broken_workload_is_reported_once(cluster: Cluster, spaces: list[str]) -> None:
    """Trials leave it out. They stay inconclusive until a check of the run has reported it."""
    body = canary.deployment("prices")
    body["spec"]["template"]["metadata"]["annotations"] = {"k8sha.dev/pull": "fails"}
    cluster.resource("apps/v1", "Deployment").create(body, spaces[0])
    broken, unreported, report, trial = BrokenWorkloads(), BrokenWorkloads(), Judge(), Judge()
    inventory = eventually(
        lambda: look(cluster, spaces),
        accept=lambda now: any(failure_of(now, w) for w in now.scalable),
        timeout=60,
    )
    broken.judge(cluster, report, inventory)
    assert report.count() == {"passed": 2, "failed": 1}
    assert "ImagePullBackOff" in report.conclude()[1]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("pytest_k8sha.rules.workloads.inventory.SETTLE", 0.0)
        for run in (broken, unreported):
            assert [workload.name for workload in run.healthy(cluster, spaces).scalable] == [
                "cart",
                "cart",
            ]
            run.judge_excluded(cluster, trial)
    assert [finding.verdict for finding in trial.findings] == [
        Verdict.NOT_EVALUATED,
        Verdict.INCONCLUSIVE,
    ]


def test_three_checks_share_one_loss(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """A zone of one node is stopped once, and each check has its own findings: the only replica was not spread, and
    was replaced."""
    shop, namespace = cluster.create_namespace("shop"), cluster.create_namespace("canary")
    cluster.resource("apps/v1", "Deployment").create(canary.deployment("web"), shop)
    eventually(lambda: uids(cluster, [shop]), what="the pod is ready", timeout=60)
    plans, inject = [], NodesEngine.inject

    def count(engine: NodesEngine, plan: Any) -> None:
        plans.append(plan)
        inject(engine, plan)

    monkeypatch.setattr(NodesEngine, "inject", count)
    losses, requests = PowerLosses([(cluster.name, check) for check in CHOOSERS], 300.0), Judge()
    losses.judge_requests(
        cluster, requests, namespace, look(cluster, [shop]), replace(QUICK, within=120.0)
    )
    assert detection.codes(requests)[0] in {"single-zone", "single-node"}
    assert "0 of 1" in requests.conclude()[1]
    for check, domain in zip(CHOOSERS, ("node", "zone"), strict=True):
        judge = Judge()
        losses.judge_replacement(check, cluster, judge, namespace, look(cluster, [shop]))
        assert [(f.subject, f.verdict) for f in judge.findings] == [
            (f"Deployment {shop}/web", Verdict.PASSED)
        ]
        assert f"{domain} not ready after" in {measure.name for measure in judge.measures}
    assert len(plans) == 1
