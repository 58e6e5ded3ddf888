"""Connections between pods: which are tried, and by what."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.faults.effects import connectivity
from pytest_k8sha.experiments.faults.effects.before_after import AttemptResult, Command
from pytest_k8sha.experiments.faults.effects.connectivity import Paths, between


def pod(name: str, *ports: int) -> dict[str, Any]:
    return {
        "metadata": {"namespace": "shop", "name": name},
        "spec": {
            "containers": [{"name": "main", "ports": [{"containerPort": port} for port in ports]}]
        },
        "status": {"podIP": f"10.0.0.{name[-1]}"},
    }


def test_each_pod_is_tried_in_the_direction_of_a_port() -> None:
    """Every pod of both sides is on a path, which leads to a declared port; never from a pod to itself."""
    near, far = [pod("one-1"), pod("one-2")], [pod("web-3", 80), pod("web-4", 80)]
    forth = [
        "shop/one-1 to shop/web-3:80",
        "shop/one-2 to shop/web-3:80",
        "shop/one-1 to shop/web-4:80",
    ]
    assert list(map(str, between(near, far))) == forth
    assert sorted(map(str, between(far, near))) == sorted(
        [
            "shop/one-1 to shop/web-3:80",
            "shop/one-1 to shop/web-4:80",
            "shop/one-2 to shop/web-3:80",
        ]
    )
    same = [pod("web-3", 80), pod("web-4", 80)]
    assert {str(path) for path in between(same, same)} == {
        "shop/web-3 to shop/web-4:80",
        "shop/web-4 to shop/web-3:80",
    }


def test_a_side_without_a_path_is_not_measured() -> None:
    """No container declares a port, no pod is on the far side, or only the pod itself: then nothing can be told."""
    assert between([pod("one-1")], [pod("two-2")]) == []
    assert between([pod("one-1", 80)], []) == []
    assert between([pod("one-1", 80)], [pod("one-1", 80)]) == []


class Pods:
    """Pods that bring some programs; ``open`` is whether the path is."""

    def __init__(self, *programs: str) -> None:
        self.programs, self.open, self.asked = programs, True, list[str]()

    def __call__(self, cluster: Any, command: Command) -> AttemptResult:  # noqa: ARG002 - as `tries.run`
        program = command.argv[0]
        self.asked.append(program)
        if program not in self.programs:
            raise Inconclusive(f"no {program}")
        return AttemptResult(self.open, 0.01, "exit code 0" if self.open else "exit code 1")


def meter(monkeypatch: pytest.MonkeyPatch, pods: Pods) -> Paths:
    monkeypatch.setattr(connectivity, "run", pods)
    monkeypatch.setattr(
        "pytest_k8sha.experiments.faults.effects.before_after.BASELINE_TIMEOUT", 0.2
    )
    return Paths(None, between([pod("one-1")], [pod("web-3", 80)]))  # type: ignore[arg-type] - nothing is asked of it


def test_the_program_that_a_pod_brings_is_used(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first by which the path is open; from then on nothing else, and the path is felt when it is blocked."""
    pods = Pods("python3", "wget")
    made = meter(monkeypatch, pods)
    made.before()
    assert made.look().holds is False
    pods.open, pods.asked = False, []
    assert made.look().holds is True
    assert set(pods.asked) == {"python3"}


def test_without_a_program_nothing_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    """A pod that brings none of them, or whose path was never open, tells nothing of a partition."""
    with pytest.raises(Inconclusive, match="no tool in the pod could open a connection"):
        meter(monkeypatch, Pods()).before()
    closed = Pods("nc")
    closed.open = False
    with pytest.raises(Inconclusive, match="nc: exit code 1"):
        meter(monkeypatch, closed).before()
