"""How the Chaos Mesh engine interprets the status of experiments. The tests write it in place of a controller."""

import dataclasses

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.chaos_mesh import build
from pytest_k8sha.experiments.faults.chaos_mesh.build import Selected
from pytest_k8sha.experiments.faults.chaos_mesh.engine import ABORTED, ChaosMesh
from pytest_k8sha.experiments.faults.effects.meters import TargetsMeter
from pytest_k8sha.experiments.faults.engine import Observation, Plan
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest
from pytest_k8sha.experiments.faults.preflight import Refused
from pytest_k8sha.experiments.probes.cluster_health import canary
from tests.integration.helpers import mesh_kinds, quotas
from tests.integration.helpers.mesh_kinds import API_VERSION


@pytest.fixture(scope="module")
def cluster(local_cluster, tmp_path_factory):
    """A cluster on which Chaos Mesh appears to be installed."""
    with mesh_kinds.cluster_in(local_cluster, tmp_path_factory.mktemp("private")) as cluster:
        controller_namespace = cluster.create_namespace("controller")
        mesh_kinds.controller(cluster, controller_namespace)
        yield cluster
        cluster.delete_namespace(controller_namespace, wait=False)


@pytest.fixture
def namespace(cluster):
    """A namespace with two pods of the Deployment ``web``."""
    name = cluster.create_namespace("engine")
    mesh_kinds.workload(cluster, name, least=1)
    yield name
    cluster.delete_namespace(name, wait=False)


class AlwaysAffectedMeter:
    """Always measures an effect, so that only the state of the cluster decides."""

    def before(self): ...

    def look(self):
        return Observation(holds=True, seen="the fault has an effect")


class FakePodMeter(TargetsMeter):
    """Reports the effect that a test has set for each pod in ``affected``."""

    def __init__(self, namespace):
        self.namespace = namespace
        self.affected = {}

    def before(self): ...

    def looks(self):
        return [
            (f"{self.namespace}/{pod}", Observation(is_affected, f"{pod}: {is_affected}"))
            for pod, is_affected in self.affected.items()
        ]


class InjectedFault:
    """Injects a fault with the real engine, and keeps its plan and the names of its target pods."""

    def __init__(self, cluster, spec, meter):
        self.spec = spec
        self.meter = meter
        self.engine = ChaosMesh(cluster, meter=meter)
        self.plan = Plan(spec, self.engine.resolve(spec).targets)
        self.pods = [target.name for target in self.plan.targets]
        self.engine.inject(self.plan)

    def observe(self):
        return self.engine.observe(self.plan)

    def recover(self):
        return self.engine.recover(self.plan)

    def steady_state(self):
        return self.engine.steady(self.spec)


def select_web(namespace, **options):
    return Selected(namespace, {canary.LABEL: "web"}, **options)


def manifest(kind, namespace, spec):
    metadata = {"name": "fault", "namespace": namespace}
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}


def injected_status(namespace, pods):
    records = [
        {"id": f"{namespace}/{pod}", "phase": "Injected", "injectedCount": 1} for pod in pods
    ]
    return {"experiment": {"desiredPhase": "Run", "containerRecords": records}}


def report_injected(cluster, namespace, pods):
    """Writes the status of the only NetworkChaos, as the controller does after it has injected these pods."""
    experiments = cluster.resource(API_VERSION, "NetworkChaos")
    (experiment,) = experiments.list(namespace)
    status = injected_status(namespace, pods)
    experiments.patch(experiment["metadata"]["name"], {"status": status}, namespace)


def delete_pod(cluster, namespace, name):
    pods = cluster.resource("v1", "Pod")
    pods.delete(name, namespace, grace=0)
    eventually(lambda: pods.find(name, namespace) is None, what="the pod is deleted")


class TestInjection:
    @pytest.fixture
    def partition(self, cluster, namespace):
        spec = build.partition(select_web(namespace), accept=["budget"])
        return InjectedFault(cluster, spec, AlwaysAffectedMeter())

    def test_the_experiment_selects_its_target_by_name(self, cluster, namespace, partition):
        (pod,) = partition.pods

        (experiment,) = cluster.resource(API_VERSION, "NetworkChaos").list(namespace)

        assert experiment["spec"]["selector"]["pods"] == {namespace: [pod]}

    def test_an_experiment_without_a_status_is_not_injected(self, partition):
        assert partition.observe().seen.startswith("not injected: no target was selected")

    def test_the_fault_holds_once_its_target_is_injected(self, cluster, namespace, partition):
        report_injected(cluster, namespace, partition.pods)

        assert partition.observe().holds is True

    def test_an_injected_pod_that_is_not_a_target_is_reported(self, cluster, namespace, partition):
        report_injected(cluster, namespace, [*partition.pods, "other"])

        assert partition.observe().seen == f"it affected {namespace}/other, which was not selected"

    def test_the_fault_ends_when_its_target_is_replaced(self, cluster, namespace, partition):
        (pod,) = partition.pods
        report_injected(cluster, namespace, [pod])
        assert partition.observe().holds is True

        delete_pod(cluster, namespace, pod)

        observation = partition.observe()
        assert observation.holds is False
        assert observation.seen.startswith(f"{namespace}/{pod} was")
        assert "does not affect its replacement" in observation.seen

    def test_the_experiment_of_a_replaced_target_is_deleted(self, cluster, namespace, partition):
        report_injected(cluster, namespace, partition.pods)
        delete_pod(cluster, namespace, partition.pods[0])

        summary = partition.recover()

        assert "gone" in summary
        assert cluster.resource(API_VERSION, "NetworkChaos").list(namespace) == []


def preflight_network_fault(cluster, namespace, action, system_pod):
    """Plans a fault on the traffic from ``web`` to a pod in kube-system."""
    peer = {"namespaces": ["kube-system"], "labelSelectors": {"peer": system_pod}}
    fields = {
        **select_web(namespace).as_spec(),
        "action": action,
        "direction": "to",
        "target": {"mode": "all", "selector": peer},
    }
    spec = spec_from_manifest(manifest("NetworkChaos", namespace, fields), accept=["hang"])
    return Experiment(cluster, spec, ChaosMesh(cluster)).preflight()


class TestPreflight:
    @pytest.fixture
    def existing_cluster(self, cluster, tmp_path):
        """The same cluster, as if k8sha had not created it."""
        options = {"uid": cluster.capabilities.uid}
        state = dataclasses.replace(cluster.state, made=False, options=options)
        return Cluster(
            state, cluster.provider, run=cluster.run, private=tmp_path, ceiling=Impact.DISRUPT
        )

    @pytest.fixture
    def system_pod(self, cluster):
        pods = cluster.resource("v1", "Pod")
        name = nonce("peer")
        metadata = {"name": name, "labels": {"peer": name}}
        spec = {"schedulerName": "absent", "containers": [{"name": "main", "image": "none"}]}

        pods.create({"metadata": metadata, "spec": spec}, "kube-system")
        yield name
        pods.delete(name, "kube-system", grace=0)

    def test_a_partition_from_a_system_pod_is_refused(
        self, existing_cluster, namespace, system_pod
    ):
        """A partition drops packets at both ends, whatever its direction."""
        with pytest.raises(Refused) as refusal:
            preflight_network_fault(existing_cluster, namespace, "partition", system_pod)

        assert [reason.partition(" (")[0] for reason in refusal.value.reasons] == [
            "pods in the namespace kube-system would be affected",
            f"Pod kube-system/{system_pod} was not created by k8sha",
        ]

    def test_a_delay_targets_only_the_sender(self, existing_cluster, namespace, system_pod):
        plan = preflight_network_fault(existing_cluster, namespace, "delay", system_pod)

        assert [target.namespace for target in plan.targets] == [namespace]


def inject_workflow(cluster, namespace, kills_pod):
    """Injects a Workflow that partitions a pod, and optionally kills it afterwards."""
    selection = select_web(namespace).as_spec()
    partition = {
        "name": "partition",
        "templateType": "NetworkChaos",
        "deadline": "60s",
        "networkChaos": {"action": "partition", **selection},
    }
    kill = {
        "name": "kill",
        "templateType": "PodChaos",
        "podChaos": {"action": "pod-kill", **selection},
    }
    serial = {"name": "all", "templateType": "Serial", "children": ["partition", "kill"]}

    if kills_pod:
        fields = {"entry": "all", "templates": [serial, partition, kill]}
    else:
        fields = {"entry": "partition", "templates": [partition]}

    spec = spec_from_manifest(manifest("Workflow", namespace, fields))
    return InjectedFault(cluster, spec, AlwaysAffectedMeter())


def start_workflow_steps(cluster, namespace, pods):
    """Creates an injected experiment for each step of the only Workflow, as the controller does."""
    (workflow,) = cluster.resource(API_VERSION, "Workflow").list(namespace)
    owner = {
        "apiVersion": API_VERSION,
        "kind": "Workflow",
        "name": workflow["metadata"]["name"],
        "uid": workflow["metadata"]["uid"],
    }

    for template in workflow["spec"]["templates"]:
        if template["templateType"] != "Serial":
            metadata = {"name": f"{template['name']}-1", "ownerReferences": [owner]}
            body = {"metadata": metadata, "status": injected_status(namespace, pods)}
            cluster.resource(API_VERSION, template["templateType"]).create(body, namespace)


def abort_workflow(cluster, namespace):
    workflows = cluster.resource(API_VERSION, "Workflow")
    (workflow,) = workflows.list(namespace)
    patch = {"metadata": {"annotations": {ABORTED: "true"}}}
    workflows.patch(workflow["metadata"]["name"], patch, namespace)


@pytest.mark.parametrize("kills_pod", [False, True], ids=["partition", "partition and kill"])
class TestWorkflow:
    @pytest.fixture
    def workflow(self, cluster, namespace, kills_pod):
        return inject_workflow(cluster, namespace, kills_pod)

    @pytest.fixture
    def workflow_without_target(self, cluster, namespace, workflow):
        """A Workflow whose target was deleted while the fault was in effect."""
        (pod,) = workflow.pods
        start_workflow_steps(cluster, namespace, [pod])
        assert workflow.observe().holds is True

        delete_pod(cluster, namespace, pod)
        return workflow

    def test_an_effect_before_the_first_step_does_not_count(self, workflow):
        assert "has not started its NetworkChaos partition" in workflow.observe().seen

    def test_the_fault_holds_once_the_steps_are_injected(self, cluster, namespace, workflow):
        start_workflow_steps(cluster, namespace, workflow.pods)

        assert workflow.engine.lasts(workflow.plan) is True
        assert workflow.observe().holds is True

    def test_a_replaced_target_is_reported_unless_the_workflow_kills_it(
        self, workflow_without_target, kills_pod
    ):
        observation = workflow_without_target.observe()

        is_reported = "does not affect its replacement" in observation.seen
        assert is_reported is not kills_pod, observation

    def test_an_abort_is_reported(self, cluster, namespace, workflow_without_target):
        abort_workflow(cluster, namespace)

        assert "aborted" in workflow_without_target.observe().seen

    def test_the_steady_state_returns_after_an_abort(
        self, cluster, namespace, workflow_without_target
    ):
        abort_workflow(cluster, namespace)

        workflow_without_target.recover()

        eventually(
            lambda: workflow_without_target.steady_state().holds is True,
            what="both pods are ready",
            timeout=60,
        )


class TestSteadyState:
    @pytest.fixture
    def partition(self, cluster, namespace):
        """A partition of both pods that has been injected and undone."""
        spec = build.partition(select_web(namespace, mode="all"), accept=["budget", "outage"])
        fault = InjectedFault(cluster, spec, FakePodMeter(namespace))
        fault.recover()
        return fault

    def test_it_does_not_hold_while_one_pod_is_affected(self, partition):
        recovered, affected = partition.pods
        partition.meter.affected = {recovered: False, affected: True}

        observation = partition.steady_state()

        assert observation.holds is False
        assert observation.seen == f"the fault is still in effect: {affected}: True"

    def test_it_does_not_hold_while_a_replica_is_missing(self, cluster, namespace, partition):
        deleted, remaining = partition.pods
        partition.meter.affected = {deleted: True, remaining: True}
        quotas.fill(cluster, namespace)
        delete_pod(cluster, namespace, deleted)

        observation = partition.steady_state()

        assert observation.holds is False
        assert observation.seen == f"ReplicaSet {namespace}/web has 1 ready, down from 2"

    def test_it_ignores_the_effect_on_a_replaced_pod(self, cluster, namespace, partition):
        replaced, remaining = partition.pods
        partition.meter.affected = {replaced: True, remaining: True}
        delete_pod(cluster, namespace, replaced)
        eventually(
            lambda: "still in effect" in partition.steady_state().seen,
            what="the replacement is ready",
            timeout=60,
        )

        partition.meter.affected[remaining] = False

        assert partition.steady_state().holds is True
