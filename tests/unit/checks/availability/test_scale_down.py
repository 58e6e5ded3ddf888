"""What an autoscaler leaves of a service in a minute without load."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads.scaling import scale_down
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from tests.unit.workload_sample import inventory, thing


def policy(kind: str, value: int, seconds: int) -> dict[str, Any]:
    return {"type": kind, "value": value, "periodSeconds": seconds}


def scaler(least: int, most: int, down: dict[str, Any] | None) -> dict[str, Any]:
    behavior = {} if down is None else {"behavior": {"scaleDown": down}}
    return thing("HorizontalPodAutoscaler", minReplicas=least, maxReplicas=most, **behavior)


@pytest.mark.parametrize(
    ("down", "left"),
    [
        (None, 20),  # the API's default waits
        ({"policies": [policy("Percent", 100, 15)]}, 20),
        ({"stabilizationWindowSeconds": 60}, 20),  # the example of the documentation
        ({"stabilizationWindowSeconds": 59}, 2),
        ({"stabilizationWindowSeconds": 0}, 2),
        ({"stabilizationWindowSeconds": 0, "selectPolicy": "Disabled"}, 20),
        ({"stabilizationWindowSeconds": 0, "policies": [policy("Percent", 10, 60)]}, 18),
        ({"stabilizationWindowSeconds": 0, "policies": [policy("Percent", 50, 15)]}, 2),  # 10, 5, 2
        # At the first look and the third.
        ({"stabilizationWindowSeconds": 0, "policies": [policy("Pods", 4, 30)]}, 12),
        # At the last two.
        ({"stabilizationWindowSeconds": 30, "policies": [policy("Pods", 4, 15)]}, 12),
        (
            {
                "stabilizationWindowSeconds": 0,
                "policies": [policy("Percent", 100, 15), policy("Pods", 1, 60)],
            },
            2,
        ),
        (
            {
                "stabilizationWindowSeconds": 0,
                "policies": [policy("Percent", 100, 15), policy("Pods", 1, 60)],
                "selectPolicy": "Min",
            },
            19,
        ),
    ],
)
def test_what_is_left_after_a_minute(down: dict[str, Any] | None, left: int) -> None:
    """Window and policies count together, as the controller has them; a default one keeps all."""
    (seen,) = scale_down.dips(inventory(autoscalers=[scaler(2, 20, down)]))
    assert f" {left} of 20 " in seen.seen
    assert seen.verdict is (Verdict.PASSED if left >= 10 else Verdict.FAILED)


@pytest.mark.parametrize(("least", "verdict"), [(4, Verdict.FAILED), (5, Verdict.PASSED)])
def test_a_high_minimum_is_enough(least: int, verdict: Verdict) -> None:
    """An autoscaler that never has less than half cannot lose more, however quickly it goes."""
    (seen,) = scale_down.dips(
        inventory(autoscalers=[scaler(least, 9, {"stabilizationWindowSeconds": 0})])
    )
    assert seen.verdict is verdict


def test_without_an_autoscaler_nothing_is_judged() -> None:
    """None was promised."""
    with pytest.raises(NotEvaluated, match="no HorizontalPodAutoscaler"):
        list(scale_down.dips(inventory()))
