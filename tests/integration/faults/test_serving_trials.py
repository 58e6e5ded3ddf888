"""Availability trials on simulated nodes: which pods each trial removes, and its verdicts."""

from contextlib import contextmanager
from dataclasses import replace
from socketserver import BaseRequestHandler, ThreadingTCPServer
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads, failure_of
from pytest_k8sha.checks.availability.disruptions import draining, pod_loss, replica_loss, rollouts
from pytest_k8sha.checks.availability.disruptions.power_loss import CHOOSERS, PowerLosses
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import unpullable_image
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import StateRecorder
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.models.workloads.inventory import read
from pytest_k8sha.models.workloads.model import Workload
from tests import detection
from tests.beside import served
from tests.integration.helpers import quotas
from tests.integration.helpers.local_clusters import make, provider_in

THRESHOLD = TrialThreshold("", 60.0, "a simulated pod starts at once unless the machine is busy")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("trials")
    local = make(provider_in(folder), folder, "trials", ProcessId.own(), nodes=3)
    run_journal = journal.Journal(folder / "journal.jsonl", run="r-trials", label="test")
    run = Run("r-trials", "test", 9_999_999_999)

    yield Cluster(local.state, local.provider, run=run, private=folder, journal=run_journal)

    run_journal.close(clean=False)
    local.provider.delete(local.state)


@contextmanager
def staging_and_prod(cluster):
    """Two namespaces, each with the StatefulSet ``cart`` and its pods ``cart-0`` and ``cart-1``."""
    deployment = canary.deployment("cart")
    spec = deployment["spec"]
    spec.pop("strategy", None)
    spec.update(replicas=2, serviceName="cart", podManagementPolicy="Parallel")
    stateful_set = {"metadata": deployment["metadata"], "spec": spec}

    namespaces = [cluster.create_namespace("staging"), cluster.create_namespace("prod")]
    try:
        for namespace in namespaces:
            cluster.resource("apps/v1", "StatefulSet").create(stateful_set, namespace)
        wait_for_ready_pods(cluster, namespaces, count=4)
        yield namespaces
    finally:
        for namespace in namespaces:
            cluster.delete_namespace(namespace, wait=False)


@pytest.fixture
def namespaces(cluster):
    with staging_and_prod(cluster) as names:
        yield names


def ready_pod_uids(cluster, namespaces):
    """Returns the UID of each ready pod, by namespace and name."""
    uids = {}
    for namespace in namespaces:
        for pod in cluster.resource("v1", "Pod").list(namespace):
            if is_serving(pod):
                uids[namespace, pod["metadata"]["name"]] = pod["metadata"]["uid"]
    return uids


def wait_for_ready_pods(cluster, namespaces, count):
    eventually(
        lambda: len(ready_pod_uids(cluster, namespaces)) == count,
        what=f"{count} pods are ready",
        timeout=60,
    )


def removed_pods(before, after):
    return {pod for pod, uid in before.items() if after.get(pod) != uid}


def read_inventory(cluster, namespaces):
    cluster.snapshot.forget()
    return read(cluster, namespaces)


def verdicts_by_subject(judge):
    return {finding.subject: finding.verdict for finding in judge.findings}


class TestPodLoss:
    def test_a_pod_with_the_same_name_in_another_namespace_is_not_deleted(
        self, cluster, namespaces
    ):
        staging, prod = namespaces
        before = ready_pod_uids(cluster, namespaces)
        inventory = read_inventory(cluster, namespaces)
        workloads = {workload.namespace: workload for workload in inventory.scalable}
        targets = [
            pod_loss.PodTarget(workloads[staging], "cart-0"),
            pod_loss.PodTarget(workloads[prod], "cart-1"),
        ]
        experiment = pod_loss.experiment(cluster, "one-each", "delete", targets, THRESHOLD)

        with experiment.running() as running:
            wait_for_ready_pods(cluster, namespaces, count=4)

        after = ready_pod_uids(cluster, namespaces)
        reported_uids = {target.uid for target in running.report.targets}
        assert removed_pods(before, after) == {(staging, "cart-0"), (prod, "cart-1")}
        assert reported_uids == {before[staging, "cart-0"], before[prod, "cart-1"]}

    def test_one_pod_of_each_workload_is_replaced(self, cluster, namespaces):
        staging, prod = namespaces
        before = ready_pod_uids(cluster, namespaces)
        judge = Judge()

        pod_loss.remove(cluster, judge, read_inventory(cluster, namespaces), THRESHOLD)

        after = ready_pod_uids(cluster, namespaces)
        assert judge.conclude()[0] is Verdict.PASSED, judge.findings
        assert removed_pods(before, after) == {(staging, "cart-0"), (prod, "cart-0")}

    def test_a_workload_scaled_to_zero_before_the_fault_is_inconclusive(self, cluster, namespaces):
        staging, prod = namespaces
        stale_inventory = read_inventory(cluster, namespaces)
        cluster.resource("apps/v1", "StatefulSet").patch("cart", {"spec": {"replicas": 0}}, staging)
        wait_for_ready_pods(cluster, namespaces, count=2)
        judge = Judge()

        pod_loss.remove(cluster, judge, stale_inventory, THRESHOLD)

        verdicts = verdicts_by_subject(judge)
        assert verdicts[f"StatefulSet {staging}/cart"] is Verdict.INCONCLUSIVE
        assert verdicts[f"StatefulSet {prod}/cart"] is Verdict.PASSED

    def test_only_the_workload_whose_quota_blocks_the_replacement_fails(self, cluster, namespaces):
        staging, prod = namespaces
        quotas.fill(cluster, staging)
        inventory = read_inventory(cluster, namespaces)
        judge = Judge()

        pod_loss.remove(cluster, judge, inventory, replace(THRESHOLD, within=30.0))

        verdicts = verdicts_by_subject(judge)
        assert verdicts[f"StatefulSet {staging}/cart"] is Verdict.FAILED, judge.findings
        assert verdicts[f"StatefulSet {prod}/cart"] is Verdict.PASSED, judge.findings
        assert verdicts["experiment delete"] is Verdict.INCONCLUSIVE


def create_probed_service(cluster, namespace, target, selector):
    body = {"metadata": {"name": "cart"}, "spec": {"ports": [{"port": 80}], "selector": selector}}
    service = cluster.resource("v1", "Service").create(body, namespace)
    return replica_loss.ServiceProbe(namespace, service, target, 10.0, 2.0)


@pytest.fixture(scope="module")
def replica_trial(cluster):
    """Kills the replicas of a Service with a selector and of one without. A local server answers the probes."""
    labels = canary.deployment("cart")["spec"]["selector"]["matchLabels"]
    threshold = replace(THRESHOLD, objective_text=traffic_thresholds.BRIEF_OUTAGE)
    fault = replica_loss.ReplicaFault("cart", "kill")
    judge = Judge()

    with (
        staging_and_prod(cluster) as namespaces,
        served(ThreadingTCPServer(("127.0.0.1", 0), BaseRequestHandler)) as server,
    ):
        staging, prod = namespaces
        target = Target(f"tcp://127.0.0.1:{server.server_address[1]}")
        probes = [
            create_probed_service(cluster, staging, target, selector=labels),
            create_probed_service(cluster, prod, target, selector=None),
        ]

        before = ready_pod_uids(cluster, namespaces)
        replica_loss.lose_replicas(cluster, judge, probes, threshold, fault)
        after = ready_pod_uids(cluster, namespaces)

    return SimpleNamespace(
        with_selector=staging,
        without_selector=prod,
        findings=judge.findings,
        removed_pods=removed_pods(before, after),
    )


def verdicts_in(namespace, findings):
    return {finding.verdict for finding in findings if finding.subject.startswith(namespace)}


class TestReplicaLoss:
    def test_a_service_that_keeps_responding_passes(self, replica_trial):
        verdicts = verdicts_in(replica_trial.with_selector, replica_trial.findings)

        assert verdicts == {Verdict.PASSED}, replica_trial.findings

    def test_a_service_without_a_selector_is_inconclusive(self, replica_trial):
        verdicts = verdicts_in(replica_trial.without_selector, replica_trial.findings)

        assert verdicts == {Verdict.INCONCLUSIVE}, replica_trial.findings

    def test_exactly_the_selected_pods_are_killed(self, replica_trial):
        namespace = replica_trial.with_selector

        assert replica_trial.removed_pods == {(namespace, "cart-0"), (namespace, "cart-1")}


def create_pods_that_resist_a_drain(cluster, namespace, node):
    # A drain evicts only pods that have a controller. Any existing object can be named as one.
    uid = cluster.resource("v1", "Namespace").get(namespace)["metadata"]["uid"]
    owner = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "name": namespace,
        "uid": uid,
        "controller": True,
    }
    spec = {**canary.deployment("pod")["spec"]["template"]["spec"], "nodeName": node}
    labels = {"app": "protected"}

    for metadata in (
        {"name": "unmanaged"},
        {"name": "protected", "ownerReferences": [owner], "labels": labels},
        {"name": "terminating", "ownerReferences": [owner], "finalizers": ["k8sha.dev/test"]},
    ):
        cluster.resource("v1", "Pod").create({"metadata": metadata, "spec": spec}, namespace)

    budget = {
        "metadata": {"name": "protected"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": labels}},
    }
    cluster.resource("policy/v1", "PodDisruptionBudget").create(budget, namespace)


@pytest.fixture(scope="module")
def blocked_drain(cluster):
    """Drains a node for the workloads of one namespace, while pods of another namespace stay on it."""
    pods = cluster.resource("v1", "Pod")
    judge = Judge()

    with staging_and_prod(cluster) as (staging, prod):
        node = draining.choose_worker(read_inventory(cluster, [staging]))
        create_pods_that_resist_a_drain(cluster, prod, node)
        try:
            inventory = read_inventory(cluster, [staging])
            drain = draining.drain(cluster, inventory, replace(THRESHOLD, within=8.0))
            unmanaged_pod = pods.get("unmanaged", prod)
        finally:
            pods.patch("terminating", {"metadata": {"finalizers": None}}, prod)

    assert drain.node == node
    draining.check_drain(drain, judge)
    findings = {finding.subject: finding for finding in judge.findings}
    return SimpleNamespace(namespace=prod, findings=findings, unmanaged_pod=unmanaged_pod)


class TestDrain:
    def test_a_drain_that_evicts_every_pod_passes(self, cluster, namespaces):
        staging, _ = namespaces
        judge = Judge()

        drain = draining.drain(cluster, read_inventory(cluster, [staging]), THRESHOLD)
        draining.check_drain(drain, judge)

        assert judge.conclude()[0] is Verdict.PASSED, judge.findings
        wait_for_ready_pods(cluster, namespaces, count=4)

    @pytest.mark.parametrize(
        ("pod", "code"),
        [("protected", "eviction-blocked"), ("terminating", "timeout:ended")],
        ids=["disruption budget", "finalizer"],
    )
    def test_a_pod_that_stays_on_the_node_fails(self, blocked_drain, pod, code):
        finding = blocked_drain.findings[f"Pod {blocked_drain.namespace}/{pod}"]

        assert finding.verdict is Verdict.FAILED
        assert finding.code == code

    def test_a_pod_without_a_controller_is_reported_and_not_evicted(self, blocked_drain):
        finding = blocked_drain.findings[f"Pod {blocked_drain.namespace}/unmanaged"]

        assert finding.verdict is Verdict.NOT_EVALUATED
        assert "deletionTimestamp" not in blocked_drain.unmanaged_pod["metadata"]


def apply_release(cluster, namespace, init_containers, tag):
    """Applies the Deployment ``web`` on the server side, as a user's pipeline does. Raises on a field conflict."""
    body = canary.deployment("web")
    pod = body["spec"]["template"]["spec"]
    container = pod["containers"][0]
    if init_containers:
        pod["initContainers"] = [{**container, "name": name} for name in init_containers]
    container["image"] = f"registry.k8s.io/pause:{tag}"

    return Workload(cluster.resource("apps/v1", "Deployment").apply(body, namespace, force=False))


def init_container_names(workload):
    return [container["name"] for container in workload.pod.get("initContainers") or []]


@pytest.fixture(
    scope="class", params=[[], ["migrate"]], ids=["no init container", "one init container"]
)
def rollout(cluster, request):
    """A Deployment at each stage of a stuck rollout, during which the user releases version 3.9."""
    init_containers = request.param
    namespace = cluster.create_namespace("stuck")
    deployments = cluster.resource("apps/v1", "Deployment")
    web = apply_release(cluster, namespace, init_containers, "3.8")

    with (
        StateRecorder(cluster) as recorder,
        rollouts.RolloutManager(cluster, [web], seconds=60) as manager,
    ):
        assert manager.roll_out_unpullable_image(recorder)
        while_stuck = Workload(deployments.get("web", namespace))
        after_release = apply_release(cluster, namespace, init_containers, "3.9")

    yield SimpleNamespace(
        namespace=namespace,
        init_containers=init_containers,
        while_stuck=while_stuck,
        after_release=after_release,
        after_trial=Workload(deployments.get("web", namespace)),
    )

    cluster.delete_namespace(namespace, wait=False)


class TestStuckRollout:
    def test_the_trial_inserts_its_init_container_first(self, rollout):
        names = init_container_names(rollout.while_stuck)

        assert names == [unpullable_image.INIT_CONTAINER, *rollout.init_containers]

    def test_a_release_during_the_trial_keeps_the_init_container(self, rollout):
        names = init_container_names(rollout.after_release)

        assert names == [unpullable_image.INIT_CONTAINER, *rollout.init_containers]

    def test_the_cleanup_leaves_the_template_of_the_latest_release(self, rollout):
        assert init_container_names(rollout.after_trial) == rollout.init_containers
        assert rollout.after_trial.containers[0]["image"].endswith(":3.9")

    def test_a_second_cleanup_does_not_change_a_later_release(self, cluster, rollout):
        release = apply_release(cluster, rollout.namespace, rollout.init_containers, "3.10")

        unpullable_image.remove_init_container(
            cluster, {"name": "web", "namespace": rollout.namespace}
        )

        deployment = cluster.resource("apps/v1", "Deployment").get("web", rollout.namespace)
        assert deployment["metadata"]["generation"] == release.obj["metadata"]["generation"]


def has_broken_workload(inventory):
    return any(failure_of(inventory, workload) for workload in inventory.scalable)


@pytest.fixture(scope="class")
def pull_failure(cluster):
    """Two healthy StatefulSets, and a Deployment whose image cannot be pulled."""
    body = canary.deployment("prices")
    body["spec"]["template"]["metadata"]["annotations"] = {"k8sha.dev/pull": "fails"}

    with staging_and_prod(cluster) as namespaces, pytest.MonkeyPatch.context() as patch:
        cluster.resource("apps/v1", "Deployment").create(body, namespaces[0])
        inventory = eventually(
            lambda: read_inventory(cluster, namespaces), accept=has_broken_workload, timeout=60
        )

        # The Deployment never becomes ready, so do not wait for it.
        patch.setattr("pytest_k8sha.models.workloads.inventory.SETTLE", 0.0)
        yield SimpleNamespace(namespaces=namespaces, inventory=inventory)


class TestBrokenWorkload:
    def test_it_fails_with_the_reason_of_the_kubelet(self, cluster, pull_failure):
        judge = Judge()

        BrokenWorkloads().judge(cluster, judge, pull_failure.inventory)

        assert judge.count() == {"passed": 2, "failed": 1}
        assert "ImagePullBackOff" in judge.conclude()[1]

    @pytest.mark.parametrize(
        ("is_reported", "verdict"),
        [(True, Verdict.NOT_EVALUATED), (False, Verdict.INCONCLUSIVE)],
        ids=["reported by an earlier check", "not reported yet"],
    )
    def test_it_is_excluded_from_trials(self, cluster, pull_failure, is_reported, verdict):
        broken_workloads = BrokenWorkloads()
        if is_reported:
            broken_workloads.judge(cluster, Judge(), pull_failure.inventory)
        judge = Judge()

        healthy = broken_workloads.healthy(cluster, pull_failure.namespaces)
        broken_workloads.judge_excluded(cluster, judge)

        assert [workload.name for workload in healthy.scalable] == ["cart", "cart"]
        assert [finding.verdict for finding in judge.findings] == [verdict]


@contextmanager
def recorded_node_faults():
    """Yields a list that receives the plan of each node fault. The faults are still injected."""
    plans = []
    inject = NodesEngine.inject

    def record_and_inject(engine, plan):
        plans.append(plan)
        inject(engine, plan)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NodesEngine, "inject", record_and_inject)
        yield plans


@pytest.fixture(scope="module")
def power_loss(cluster):
    """Runs the three checks of a power loss on a single replica. Each zone has one node."""
    shop = cluster.create_namespace("shop")
    canary_namespace = cluster.create_namespace("canary")
    cluster.resource("apps/v1", "Deployment").create(canary.deployment("web"), shop)
    wait_for_ready_pods(cluster, [shop], count=1)

    losses = PowerLosses([(cluster.name, check) for check in CHOOSERS], 300.0)
    threshold = replace(THRESHOLD, within=120.0)
    judges = {"requests": Judge(), "node": Judge(), "zone": Judge()}

    with recorded_node_faults() as faults:
        inventory = read_inventory(cluster, [shop])
        losses.judge_requests(cluster, judges["requests"], canary_namespace, inventory, threshold)

        for check, domain in zip(CHOOSERS, ("node", "zone"), strict=True):
            inventory = read_inventory(cluster, [shop])
            losses.judge_replacement(check, cluster, judges[domain], canary_namespace, inventory)

    return SimpleNamespace(workload=f"Deployment {shop}/web", judges=judges, faults=faults)


class TestPowerLoss:
    def test_three_checks_share_one_fault(self, power_loss):
        assert len(power_loss.faults) == 1

    def test_a_single_replica_fails_to_serve_requests(self, power_loss):
        judge = power_loss.judges["requests"]

        assert detection.codes(judge)[0] in {"single-zone", "single-node"}
        assert "0 of 1" in judge.conclude()[1]

    @pytest.mark.parametrize("domain", ["node", "zone"])
    def test_the_replica_is_replaced(self, power_loss, domain):
        (finding,) = power_loss.judges[domain].findings

        assert finding.subject == power_loss.workload
        assert finding.verdict is Verdict.PASSED

    @pytest.mark.parametrize("domain", ["node", "zone"])
    def test_the_time_to_detect_the_loss_is_measured(self, power_loss, domain):
        names = {measure.name for measure in power_loss.judges[domain].measures}

        assert f"{domain} not ready after" in names
