"""Which pods can lose power, and the order of the steps. tests/kind/power_loss has the effect on real volumes."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.providers.kind.disks import DiskChanged
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.experiments.faults.engine import Plan, Target
from pytest_k8sha.experiments.faults.engines import power_loss
from pytest_k8sha.experiments.faults.engines.power_loss import PowerLossEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec

SPEC = experiment_spec("outage", "power-loss", pods={"namespaces": ["shop"]})


def pod(name, node):
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "controller": True}
    return {
        "metadata": {"name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner]},
        "spec": {
            "nodeName": node,
            "containers": [{"name": "db", "volumeMounts": [{"name": "data"}]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
        },
        "status": {
            "phase": "Running",
            "containerStatuses": [{"containerID": name, "state": {"running": {}}}],
        },
    }


class World:
    """Two pods on two nodes. It is the cluster, its resources and its disks, and records each step."""

    name = "east"
    state = None

    def __init__(self):
        self.pods = {"db-0": pod("db-0", "a"), "db-1": pod("db-1", "b")}
        self.paths = {name: f"/var/local-path-provisioner/{name}" for name in self.pods}
        self.steps = []
        self.failures = []
        self.journal = set()
        self.faults = SimpleNamespace(begin=self.journal.add, end=self.journal.remove)
        self.provider = SimpleNamespace(disks=lambda _: self)

    def resource(self, _, kind):
        return {
            "Pod": SimpleNamespace(
                find=lambda name, _: self.pods.get(name),
                list=lambda _: list(self.pods.values()),
                delete=lambda *_, **__: self.steps.append("delete"),
            ),
            "PersistentVolumeClaim": SimpleNamespace(
                get=lambda name, _: {"metadata": {"name": name}, "spec": {"volumeName": name}}
            ),
            "PersistentVolume": SimpleNamespace(
                get=lambda name: {"spec": {"hostPath": {"path": self.paths[name]}}}
            ),
        }[kind]

    def pause(self, node, _, **__):
        assert any(entry.endswith(f" {node}") for entry in self.journal)
        self.steps.append("pause")

    def copy(self, node):
        self.steps.append("copy")
        if node == "b" and self.failures:
            raise self.failures.pop()

    def revert(self, *_):
        self.steps.append("revert")

    def finish(self, _):
        self.steps.append("finish")

    def lose_power(self):
        plan = Plan(SPEC, tuple(Target("Pod", name, "shop", name) for name in self.pods))
        engine = PowerLossEngine(self)
        try:
            engine.inject(plan)
        finally:
            engine.recover(plan)

    def refusal(self):
        with pytest.raises(UsageError) as error:
            PowerLossEngine(self).risks(SPEC, (Target("Pod", "db-0", "shop", "db-0"),))
        assert error.value.remedy
        return error.value


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(power_loss, "PAUSE_BETWEEN_ATTEMPTS", 0)
    created = World()
    yield created
    assert created.journal == set()


def twice(*steps):
    return [step for step in steps for _ in range(2)]


def test_all_nodes_are_paused_before_any_is_copied(world):
    world.lose_power()

    assert world.steps == twice("pause", "copy", "revert", "delete", "finish")


def test_all_nodes_start_again_if_one_disk_changed(world):
    world.failures = [DiskChanged("the disk was written to")]

    world.lose_power()

    first_attempt = twice("pause", "copy", "finish")
    assert world.steps == first_attempt + twice("pause", "copy", "revert", "delete", "finish")


@pytest.mark.parametrize(
    "failures",
    [[DiskChanged("the disk was written to")] * power_loss.ATTEMPTS, [Inconclusive("no marker")]],
)
def test_no_volume_is_changed_without_a_good_copy_of_each_disk(world, failures):
    world.failures = list(failures)

    with pytest.raises(Inconclusive):
        world.lose_power()

    assert world.steps == twice("pause", "copy", "finish") * len(failures)


@pytest.mark.parametrize(
    "path",
    ["/mnt/data", "/var/local-path-provisioner", "/var/local-path-provisioner/..", "", "/a/b/c"],
)
def test_a_claim_that_is_not_on_the_disk_is_refused(world, path):
    world.paths["db-0"] = path

    assert world.refusal().value == "db-0"


@pytest.mark.parametrize("source", ["hostPath", "nfs", "csi", "aFutureType"])
def test_a_writable_volume_that_would_keep_its_writes_is_refused(world, source):
    spec = world.pods["db-0"]["spec"]
    spec["volumes"].append({"name": "log", source: {}})
    spec["containers"][0]["volumeMounts"].append({"name": "log"})

    assert world.refusal().value == "log"


def test_a_claim_that_another_pod_goes_on_using_is_refused(world):
    world.pods["db-1"]["spec"]["volumes"] = world.pods["db-0"]["spec"]["volumes"]

    assert world.refusal().value == "db-0"


def test_a_pod_without_a_claim_is_refused(world):
    world.pods["db-0"]["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]

    assert "PersistentVolumeClaim" in world.refusal().remedy


def test_a_pod_that_would_not_come_back_is_refused(world):
    del world.pods["db-0"]["metadata"]["ownerReferences"]

    assert world.refusal().value == "db-0"


def test_a_cluster_without_disks_is_refused_with_the_option_to_add(world):
    world.provider = SimpleNamespace(disks=lambda _: None)
    assert "east=kind,disk=4Gi" in world.refusal().remedy

    world.provider = SimpleNamespace()
    with pytest.raises(NotEvaluated):
        PowerLossEngine(world)
