"""Which effects can be measured, and which need a command of the user."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh import effects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from pytest_k8sha.experiments.faults.effects.reachability import Reachability


def pod(**limits: str) -> dict[str, Any]:
    return {
        "metadata": {"name": "web-0", "namespace": "shop", "uid": "1"},
        "spec": {
            "nodeName": "a",
            "containers": [
                {"name": "web", "ports": [{"containerPort": 80}], "resources": {"limits": limits}},
                {"name": "mute"},
            ],
        },
    }


def measured(kind: str, spec: dict[str, Any], **limits: str) -> bool:
    """Whether there is a meter; nothing is asked of a cluster for it."""
    none: Any = None
    return effects.meter(none, EmbeddedExperiment(kind, spec), [pod(**limits)]) is not None


@pytest.mark.parametrize(
    ("size", "limits", "known"),
    [
        ("256MB", {}, True),
        ("50%", {"memory": "1Gi"}, True),
        ("50%", {"cpu": "1"}, False),
        ("50%", {}, False),
        (None, {"memory": "1Gi"}, False),
    ],
)
def test_stress_of_memory_is_measured_or_nothing_is(
    size: str | None, limits: dict[str, str], known: bool
) -> None:
    """Busy processors prove nothing of the memory: where its size is not known, the whole is not measured."""
    memory = {"workers": 1} | ({"size": size} if size else {})
    assert measured("StressChaos", {"stressors": {"memory": memory}}, **limits) is known
    assert (
        measured("StressChaos", {"stressors": {"cpu": {"workers": 1}, "memory": memory}}, **limits)
        is known
    )


def test_a_percentage_is_one_of_the_limit() -> None:
    """The memory of the container that is stressed counts, and it must be there."""
    spec = {"stressors": {"memory": {"workers": 1, "size": "50%"}}, "containerNames": ["mute"]}
    assert not measured("StressChaos", spec, memory="1Gi")
    assert effects._size("50%", pod(memory="1Gi")["spec"]["containers"][:1]) == 2**29


@pytest.mark.parametrize(
    ("spec", "known"),
    [
        ({"timeOffset": "-10m"}, True),
        ({"timeOffset": "3s"}, True),
        ({"timeOffset": "-1s"}, False),
        ({"timeOffset": "-10m", "containerNames": ["web"]}, True),
        ({"timeOffset": "-10m", "containerNames": ["web", "mute"]}, False),
    ],
)
def test_a_clock_is_read_where_a_port_serves_the_time(spec: dict[str, Any], known: bool) -> None:
    """Each container that is hit has a port; an offset that rounding alone would show is none."""
    assert measured("TimeChaos", spec) is known


@pytest.mark.parametrize(
    ("spec", "known"),
    [
        ({"abort": True}, True),
        ({"delay": "200ms"}, True),
        ({"abort": True, "code": 200}, False),
        ({"replace": {"code": 500}}, False),
        ({"abort": True, "method": "POST"}, False),
    ],
)
def test_a_pattern_of_paths_is_asked_by_one_of_them(spec: dict[str, Any], known: bool) -> None:
    """Also a page that is not there is cut off or late; what a rule makes of another page is not seen in it."""
    assert measured("HTTPChaos", {"port": 80, "path": "/api/*", **spec}) is known


@pytest.mark.parametrize(
    ("late", "known"), [("200ms", True), ("20ms", True), ("10ms", False), ("1ms", False)]
)
def test_a_delay_that_is_noise_is_not_measured(late: str, known: bool) -> None:
    """Answers differ by some milliseconds without any fault."""
    assert measured("HTTPChaos", {"port": 80, "delay": late}) is known


TARGET = {"target": {"mode": "all", "selector": {}}}


@pytest.mark.parametrize(
    ("spec", "known"),
    [
        ({"action": "delay", "delay": {"latency": "5ms"}}, True),
        ({"action": "delay", "delay": {"latency": "100ms", "jitter": "1s"}, **TARGET}, True),
        ({"action": "loss", "loss": {"loss": "25", "correlation": "50"}}, True),
        ({"action": "netem", "loss": {"loss": "25"}, **TARGET}, True),
        ({"action": "partition", **TARGET}, True),
        ({"action": "loss", "loss": {"loss": "25"}, "externalTargets": ["db.example"]}, False),
        ({"action": "bandwidth", "bandwidth": {"rate": "1mbps"}}, False),
    ],
)
def test_delay_and_loss_within_the_cluster_need_no_command(spec, known):
    far = [pod()] if "target" in spec else []
    meter = effects.meter(None, EmbeddedExperiment("NetworkChaos", spec), [pod()], far=far)
    assert (meter is not None) is known


@pytest.mark.parametrize(("near", "far"), [("123", "1"), ("123", "123"), ("12", "23")])
def test_a_partition_is_measured_if_pods_are_on_both_sides(monkeypatch, near, far):
    pods = {
        number: pod()
        | {
            "metadata": {"name": number, "namespace": "shop", "uid": number},
            "status": {"podIPs": [{"ip": number}]},
        }
        for number in "123"
    }
    cut = []

    def reaches(_, source, addresses):
        return [item for item in addresses if {source["metadata"]["name"], item.ip} not in cut]

    def resource(_, kind):
        return SimpleNamespace(list=lambda _: list(pods.values()) if kind == "Pod" else [])

    monkeypatch.setattr(Reachability, "reaches", reaches)
    meter = effects.meter(
        SimpleNamespace(resource=resource),
        EmbeddedExperiment("NetworkChaos", {"action": "partition", **TARGET}),
        [pods[number] for number in near],
        far=[pods[number] for number in far],
    )
    meter.before()
    assert meter.look().holds is False

    cut += [{one, other} for one in near for other in far]
    assert meter.look().holds is True
