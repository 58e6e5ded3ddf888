"""Experiments on a real Chaos Mesh: each is measured at its target, each is taken back, and what was not injected
passes nothing, whatever its controller says."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.errors import FileProblems, Inconclusive
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.chaos_mesh import controller_lease
from pytest_k8sha.experiments.faults.chaos_mesh import manifest as manifests
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.experiments.faults.chaos_mesh.engine import ChaosMesh
from pytest_k8sha.experiments.faults.chaos_mesh.forced_recovery import started
from pytest_k8sha.experiments.faults.chaos_mesh.status import Status
from pytest_k8sha.experiments.faults.engine import Observation, Plan
from pytest_k8sha.experiments.faults.experiment import Aborted
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest as as_order
from pytest_k8sha.experiments.faults.preflight import Refused
from tests.kind.chaos_mesh import mesh_rig
from tests.kind.chaos_mesh.mesh_rig import Stage, chaos


def far(space: str, app: str) -> dict[str, Any]:
    return {
        "target": {
            "mode": "all",
            "selector": {"namespaces": [space], "labelSelectors": {"app": app}},
        }
    }


ONE_SHOTS = {
    "pod-kill": {"action": "pod-kill"},
    "container-kill": {"action": "container-kill", "containerNames": ["web"]},
}


@pytest.mark.parametrize("action", list(ONE_SHOTS))
def test_what_is_killed_is_another_one(stage: Stage, action: str) -> None:
    """A killed pod is gone by its uid, a killed container by its id; all is ready again afterwards."""
    live = stage.experiment(chaos("PodChaos", stage.space, "web", ONE_SHOTS[action]))
    report = live.run()
    assert report.effect.startswith(
        "1 pods are gone" if action == "pod-kill" else "1 containers were restarted"
    )
    assert report.phase("steady after").ok
    assert mesh_rig.objects(stage.cluster, stage.space) == []


def test_a_pod_that_fails_is_not_ready(stage: Stage) -> None:
    """pod-failure is seen at the pod's readiness, lasts until it is taken back, and not longer."""
    manifest = chaos(
        "PodChaos", stage.space, "web", {"action": "pod-failure", "duration": "90s"}, hold="1s"
    )
    report = stage.experiment(manifest).run()
    assert report.effect == f"{stage.space}/{report.targets[0].name} is not ready"
    assert "no longer in effect" in report.phase("steady after").said
    stage.nothing_is_left()


@pytest.mark.parametrize(
    ("direction", "rules"),
    [("to", {"OUTPUT"}), ("from", {"INPUT"}), ("both", {"INPUT", "OUTPUT"})],
    ids=["to", "from", "both"],
)
def test_a_partition_is_measured_in_its_direction(
    stage: Stage, direction: str, rules: set[str]
) -> None:
    """A pod that is cut off answers nobody; the rules in its node are those of the direction, and go with the fault."""
    spec = {"action": "partition", "direction": direction}
    live = stage.experiment(chaos("NetworkChaos", stage.space, "web", spec))
    with live.running():
        found = {
            line.partition("CHAOS-")[2].partition("/")[0].split(" ")[0]
            for line in stage.ground.left()
        }
        assert found - {""} == rules
    assert "no answer" in live.report.effect
    assert "no longer in effect" in live.report.phase("steady after").said
    stage.nothing_is_left()


@pytest.mark.parametrize("own", [True, False], ids=["own-measure", "no-measure"])
def test_a_partition_between_two_workloads(stage: Stage, own: bool) -> None:
    """The far side has rules as well, and is no stray; what passes between others goes on. It is felt by the user's own
    command, and without one by connections between the two."""
    address = stage.pods("web")[0]["status"]["podIP"]
    spec = {"action": "partition", "direction": "both", **far(stage.space, "web")}
    options = (
        {"measure": stage.measure("one", "agnhost", "connect", f"{address}:8080", "--timeout=1s")}
        if own
        else {}
    )
    manifest = chaos("NetworkChaos", stage.space, "one", spec, **options, blastRadius="100%")
    report = stage.experiment(manifest).run()
    assert ("exit code 1" if own else "no answer") in report.effect
    assert [target.name for target in report.targets] == [stage.pods("one")[0]["metadata"]["name"]]
    stage.nothing_is_left()


def often(stage: Stage, **terms: str) -> dict[str, Any]:
    """A Schedule that kills a pod every three seconds."""
    kill = {
        "action": "pod-kill",
        "mode": "one",
        "selector": {"namespaces": [stage.space], "labelSelectors": {"app": "web"}},
    }
    manifest = chaos("Schedule", stage.space, "web", {}, **terms)
    manifest["spec"] = {
        "schedule": "@every 3s",
        "type": "PodChaos",
        "historyLimit": 5,
        "concurrencyPolicy": "Allow",
        "podChaos": kill,
    }
    return manifest


def test_a_schedule_fires_twice(stage: Stage) -> None:
    """Each time another pod is killed; what the schedule has started goes with it."""
    live = stage.experiment(often(stage))
    with live.running():
        (schedule,) = stage.cluster.resource(API_VERSION, "Schedule").list(stage.space)
        name = schedule["metadata"]["name"]

        def fired() -> int:
            found = started(stage.cluster.client, "Schedule", stage.space, name)
            kills = stage.cluster.resource(API_VERSION, "PodChaos")
            return sum(
                Status.of(kills.find(m["name"], stage.space) or {}).ever_injected for _, m in found
            )

        assert eventually(
            fired, what="it has fired twice", timeout=40, accept=lambda count: count >= 2
        )
    assert "gone (checked by UID)" in live.report.effect
    assert started(stage.cluster.client, "Schedule", stage.space, name) == []
    assert mesh_rig.objects(stage.cluster, stage.space) == []


def test_a_rare_schedule_is_run_once(stage: Stage) -> None:
    """What it would start in an hour is made at once, and it is said that it is not the Schedule."""
    manifest = often(stage)
    manifest["spec"]["schedule"] = "@every 1h"
    report = stage.experiment(manifest).run()
    assert report.effect.startswith("1 pods are gone")
    assert (
        report.notes["schedule"]
        == "the Schedule fires every 1h; its experiment is run once, immediately"
    )
    assert mesh_rig.objects(stage.cluster, stage.space) == []


def test_a_schedule_ends_without_its_driver(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its driver does nothing more, as after SIGKILL: Chaos Mesh itself ends it, and that is no longer the fault that
    was to be held."""
    monkeypatch.setattr(manifests, "MARGIN", 5.0)
    stage.fresh()
    order = as_order(often(stage, proveWithin="8s"))
    engine = ChaosMesh(stage.cluster)
    plan = Plan(order, engine.resolve(order).targets)
    engine.inject(plan)
    try:
        schedules = stage.cluster.resource(API_VERSION, "Schedule")
        assert eventually(
            lambda: schedules.list(stage.space), what="it has begun", timeout=15, interval=0.2
        )
        assert eventually(lambda: not schedules.list(stage.space), what="it has ended", timeout=60)
        assert engine.lasts(plan)
        seen = eventually(
            lambda: engine.observe(plan), accept=lambda seen: "its deadline passed" in seen.seen
        )
        assert seen.holds is False
    finally:
        engine.recover(plan)
    # What Chaos Mesh ended by itself is collected by Kubernetes, from the Schedule down, in its own time.
    eventually(
        lambda: mesh_rig.objects(stage.cluster, stage.space),
        what="nothing is left",
        timeout=60,
        accept=lambda o: not o,
    )


def test_a_workflow_of_two_steps(stage: Stage) -> None:
    """Two lasting faults, one after the other, are both felt, though never at the same time; neither stays."""
    select = {
        "mode": "one",
        "selector": {"namespaces": [stage.space], "labelSelectors": {"app": "web"}},
    }
    manifest = chaos("Workflow", stage.space, "web", {}, proveWithin="60s", hold="1s")
    manifest["spec"] = {
        "entry": "all",
        "templates": [
            {
                "name": "all",
                "templateType": "Serial",
                "deadline": "120s",
                "children": ["fail", "cut"],
            },
            {
                "name": "fail",
                "templateType": "PodChaos",
                "deadline": "10s",
                "podChaos": {"action": "pod-failure", **select},
            },
            {
                "name": "cut",
                "templateType": "NetworkChaos",
                "deadline": "60s",
                "networkChaos": {"action": "partition", "direction": "both", **select},
            },
        ],
    }
    live = stage.experiment(manifest)
    report = live.run()
    assert "not ready" in report.effect
    assert "no answer" in report.effect
    assert report.phase("steady after").said.count("no longer in effect") == 2
    stage.nothing_is_left()


def test_an_abort_takes_the_fault_back(stage: Stage) -> None:
    """The predicate that comes true in the middle ends the hold at once."""

    def held() -> Observation:
        return Observation(holds=live.report.phases[-1].name == "hold", seen="error rate 40 %")

    manifest = chaos(
        "PodChaos", stage.space, "web", {"action": "pod-failure", "duration": "200s"}, hold="100s"
    )
    live = stage.experiment(manifest, abort=held)
    with pytest.raises(Aborted, match="error rate 40 %"):
        live.run()
    assert live.report.phase("prove").ok
    assert live.report.phase("recover").ok
    assert live.report.phase("steady after").ok
    assert mesh_rig.objects(stage.cluster, stage.space) == []


def test_a_fault_is_paused_and_resumed(stage: Stage) -> None:
    """While it is paused it is not felt, and it is again afterwards; then it is taken back as any other."""
    live = stage.experiment(
        chaos("NetworkChaos", stage.space, "web", {"action": "partition"}, hold="60s")
    )
    assert isinstance(live.engine, ChaosMesh)
    with live.running():
        live.engine.pause()
        assert stage.ground.left() == []
        live.engine.resume()
        assert stage.ground.left()
    stage.nothing_is_left()


def test_the_controller_is_killed_midway(stage: Stage) -> None:
    """Its webhooks refuse every change while it is away: the way back waits for the next one, and takes all back."""
    live = stage.experiment(chaos("NetworkChaos", stage.space, "web", {"action": "partition"}))
    with live.running():
        stage.kill_controller()
    assert live.report.phase("recover").ok
    stage.nothing_is_left()


def test_a_pod_on_its_nodes_network_hangs_and_is_recovered(stage: Stage) -> None:
    """The preflight refuses it; where it is accepted, the experiment is inconclusive by the controller's own words, and
    only the ladder's last rungs end it."""
    manifest = chaos(
        "NetworkChaos",
        stage.space,
        "host",
        {"action": "partition"},
        accept="[outage]",
        blastRadius="100%",
    )
    with pytest.raises(Refused, match="host network"):
        stage.experiment(manifest).run()
    manifest["metadata"]["annotations"] |= {
        "k8sha.dev/accept": "[outage, hang]",
        "k8sha.dev/proveWithin": "8s",
    }
    live = stage.experiment(manifest)
    with pytest.raises(
        Inconclusive, match=r"not injected.*dangerous to inject network chaos on a pod"
    ):
        live.run()
    steps = re.findall(r"(\w+) \([0-9.]+ s\): ", live.report.phase("recover").said)
    assert steps[:3] == ["delete", "touch", "finalizer"]
    stage.nothing_is_left()


# --- what must not pass ----------------------------------------------------------------------------------------------


def _misses(stage: Stage) -> None:
    stage.experiment(chaos("PodChaos", stage.space, "nobody", {"action": "pod-kill"})).run()


def _nil(stage: Stage) -> None:
    """A partition that stands, between two who do not talk to each other: what is asked goes on."""
    address = stage.pods("web")[0]["status"]["podIP"]
    command = stage.measure("web", "agnhost", "connect", f"{address}:8080", "--timeout=1s")
    spec = {"action": "partition", "direction": "to", **far(stage.space, "web")}
    manifest = chaos(
        "NetworkChaos",
        stage.space,
        "one",
        spec,
        measure=command,
        proveWithin="10s",
        blastRadius="100%",
    )
    stage.experiment(manifest).run()


def _old(stage: Stage) -> None:
    path = stage.folder / "old.yaml"
    manifest = chaos(
        "PodChaos", stage.space, "web", {"action": "pod-kill", "scheduler": {"cron": "@every 1m"}}
    )
    path.write_text(json.dumps(manifest))
    files.load([path])


def _down(stage: Stage) -> None:
    scale(stage.cluster, 0)
    try:
        stage.experiment(chaos("PodChaos", stage.space, "web", {"action": "pod-kill"})).run()
    finally:
        scale(stage.cluster, 1)


def scale(cluster: Cluster, replicas: int) -> None:
    """Has the controller this many times, and waits for it. The lease of the last one goes with it: the next one would
    wait until it has expired."""
    deployments = cluster.resource("apps/v1", "Deployment")
    (found,) = deployments.list(mesh_rig.NAMESPACE, **mesh_rig.CONTROLLER)
    name = found["metadata"]["name"]
    deployments.patch(name, {"spec": {"replicas": replicas}}, mesh_rig.NAMESPACE)
    pods = cluster.resource("v1", "Pod")
    eventually(
        lambda: [is_ready(pod) for pod in pods.list(mesh_rig.NAMESPACE, **mesh_rig.CONTROLLER)],
        what=f"{replicas} controllers are ready",
        timeout=120,
        accept=lambda ready: ready == [True] * replicas,
    )
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")
    if not replicas and leases.find(controller_lease.LEASE, mesh_rig.NAMESPACE):
        leases.delete(controller_lease.LEASE, mesh_rig.NAMESPACE)


MUTANTS: dict[str, tuple[Callable[[Stage], None], type[Exception], str]] = {
    "a selector that misses": (_misses, Refused, "zero targets"),
    "an effect that is nil": (_nil, Inconclusive, "was not measured within 10 s: .*exit code 0"),
    "a manifest of 1.x": (_old, FileProblems, "scheduler"),
    "a controller scaled to zero": (_down, Inconclusive, "0 of 0 replicas ready"),
}


@pytest.mark.parametrize("mutant", list(MUTANTS))
def test_what_was_not_injected_passes_nothing(stage: Stage, mutant: str) -> None:
    """Each mutant is refused or inconclusive, for its own reason, and leaves nothing."""
    act, error, words = MUTANTS[mutant]
    with pytest.raises(error, match=words):
        act(stage)
    assert mesh_rig.objects(stage.cluster, stage.space) == []
