"""When the effect of a Workflow or a Schedule is believed."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.faults.chaos_mesh import engine
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.effects.meters import effect_present
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest
from pytest_k8sha.experiments.faults.preflight import Refused
from tests.unit.experiments.faults.chaos_mesh.test_manifest import PARTITION, WORKFLOW, changed
from tests.unit.experiments.faults.test_preflight import THREE


class Always:
    """A command that fails by itself."""

    def before(self) -> None: ...

    def look(self) -> Any:
        return effect_present("exit code 1")


def test_a_measure_of_its_own_counts_while_the_fault_is_there(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A measurement for a Workflow shows nothing before its experiments are injected, each of them once."""
    there: dict[tuple[str, str], dict[str, Any]] = {}
    find = lambda name, _: next(status for (_, one), status in there.items() if one == name)  # noqa: E731
    cluster: Any = SimpleNamespace(client=None, resource=lambda *_: SimpleNamespace(find=find))
    monkeypatch.setattr(
        engine, "started", lambda *_: [(kind, {"name": name}) for kind, name in there]
    )
    mesh = MeshObject.of(spec_from_manifest(WORKFLOW))
    used = engine.ChaosMesh(cluster, meter=Always())
    used._selected, used._created = (
        [(part, []) for part in mesh.parts],
        ("Workflow", "shop", "both-1"),
    )
    meter = used._meters(mesh)

    def begun(kind: str, name: str, phase: str) -> None:
        record = {"id": "shop/web-0", "phase": phase, "injectedCount": int(phase == "Injected")}
        there[kind, name] = {"status": {"experiment": {"containerRecords": [record]}}}

    assert meter.look().seen.startswith("Workflow both-1 has not started its PodChaos pod-kill")
    begun("PodChaos", "kill-1", "Injected")
    begun("NetworkChaos", "cut-1", "Not Injected")
    assert meter.look().seen.startswith("NetworkChaos cut-1 is not injected")
    begun("NetworkChaos", "cut-1", "Injected")
    assert meter.look().holds is True


def test_an_experiment_does_not_count_for_one_whose_name_begins_its_own(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Both make the same pods slow, and the first was never injected: what is felt is the second one's."""
    injected = {"containerRecords": [{"id": "shop/web-0", "phase": "Injected", "injectedCount": 1}]}
    there = SimpleNamespace(find=lambda *_: {"status": {"experiment": injected}})
    cluster: Any = SimpleNamespace(client=None, resource=lambda *_: there)
    monkeypatch.setattr(
        engine, "started", lambda *_: [("NetworkChaos", {"name": "cut-more-x5k2p-w9zzt"})]
    )
    first, second = (
        EmbeddedExperiment("NetworkChaos", PARTITION["spec"], "Workflow", name)
        for name in ("cut", "cut-more")
    )
    used = engine.ChaosMesh(cluster)
    used._selected, used._created = [(first, []), (second, [])], ("Workflow", "shop", "both-1")
    assert "has not started" in used._unstarted(first)
    assert used._unstarted(second) == ""


@pytest.mark.parametrize(
    ("target", "measure", "is_reported"),
    [(False, False, False), (True, False, True), (True, True, False)],
)
def test_the_preflight_says_that_nothing_measures_the_effect(
    monkeypatch: pytest.MonkeyPatch, target: bool, measure: bool, is_reported: bool
) -> None:
    """Of a partition towards an outside host only a command of the user's can tell: that is said with the remedy before
    anything is changed."""
    monkeypatch.setattr(
        engine.install, "usable", lambda *_: SimpleNamespace(daemons=frozenset(["a"]))
    )
    pods = [{**pod, "spec": {"nodeName": "a", "containers": [{"name": "web"}]}} for pod in THREE]
    listed = {"Pod": pods, "PodDisruptionBudget": []}
    cluster: Any = SimpleNamespace(
        ceiling=Impact.DISRUPT,
        state=SimpleNamespace(made=True),
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: listed[kind]),
    )
    far = {"externalTargets": ["db.example"], "direction": "to"} if target else {}
    terms = {"measure": {"command": ["true"], "namespace": "shop", "pod": "a"}} if measure else {}
    wanted = spec_from_manifest(changed(PARTITION, **far), accept=["budget", "outage"], **terms)
    notes = Experiment(cluster, wanted, engine.ChaosMesh(cluster)).preflight().notes
    assert ("measure" in notes) is is_reported
    assert not is_reported or "NetworkChaos partition with a target" in notes["measure"]
    assert not is_reported or "k8sha.dev/measure" in notes["measure"]


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_io_faults_are_refused_on_arm64(monkeypatch: pytest.MonkeyPatch, architecture: str) -> None:
    """The daemon's image has the program for them only for amd64."""
    monkeypatch.setattr(
        engine.install, "usable", lambda *_: SimpleNamespace(daemons=frozenset(["a"]))
    )
    pods = [{**pod, "spec": {"nodeName": "a", "containers": [{"name": "web"}]}} for pod in THREE]
    node = {"metadata": {"labels": {"kubernetes.io/arch": architecture}}}
    resources = {
        "Pod": SimpleNamespace(list=lambda *_: pods),
        "PodDisruptionBudget": SimpleNamespace(list=lambda *_: []),
        "Node": SimpleNamespace(find=lambda _: node),
    }
    cluster: Any = SimpleNamespace(
        ceiling=Impact.DISRUPT,
        state=SimpleNamespace(made=True),
        resource=lambda _, kind: resources[kind],
    )
    spec = {"action": "latency", "delay": "1s", "mode": "one", "volumePath": "/data"}
    spec["selector"] = PARTITION["spec"]["selector"]
    wanted = spec_from_manifest({**PARTITION, "kind": "IOChaos", "spec": spec})
    experiment = Experiment(cluster, wanted, engine.ChaosMesh(cluster))

    if architecture == "amd64":
        assert experiment.preflight().targets
    else:
        with pytest.raises(Refused, match="arm64"):
            experiment.preflight()
