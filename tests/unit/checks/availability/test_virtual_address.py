"""What the readings of the load balancer hosts prove, and how the plan's commands are run."""

from __future__ import annotations

from typing import Any

import pytest
from pydantic import ValidationError

from pytest_k8sha import Judge
from pytest_k8sha.checks.availability.control_plane.virtual_address import (
    BalancerHosts,
    Reading,
    judge_holders,
    judge_state,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.federation.api_balancers import BalancerPlan

PLAN: dict[str, Any] = {
    "system": "keepalived",
    "address": "10.0.0.1",
    "hosts": {"a": ["a"], "b": ["b"]},
}
HOSTS = BalancerHosts(BalancerPlan(**PLAN))


def readings(*holders: str, stopped: str = "", step: float = 0.4) -> list[Reading]:
    """Each letter is a holder; ``?`` means that host b could not be read."""
    return [
        Reading(
            i * step,
            i * step + 0.05,
            tuple(text.strip("?")),
            tuple(stopped),
            {"b": "down"} if "?" in text else {},
        )
        for i, text in enumerate(holders)
    ]


@pytest.mark.parametrize(
    ("samples", "verdict"),
    [
        (readings("a", "", "b", "b"), Verdict.PASSED),
        (readings("a", "ab", "b", "ab", "a"), Verdict.PASSED),
        (readings("a", "ab", "ab", "ab", "b"), Verdict.FAILED),
        (readings("a", "b", step=6), Verdict.INCONCLUSIVE),
        (readings("a", *["a?"] * 20), Verdict.INCONCLUSIVE),
    ],
    ids=["moves", "moves during a reading", "two holders", "slow readings", "a host is unreadable"],
)
def test_only_a_lasting_overlap_is_two_holders(samples: list[Reading], verdict: Verdict) -> None:
    judge = Judge()
    judge_holders(judge, HOSTS, samples)
    assert judge.conclude()[0] is verdict


@pytest.mark.parametrize(
    ("samples", "verdict", "holder"),
    [
        (readings("a", "a", "a"), Verdict.PASSED, "a"),
        (readings("a", "a", "a", stopped="b"), Verdict.FAILED, ""),
        (readings("ab", "ab", "ab"), Verdict.FAILED, ""),
        (readings("", "", ""), Verdict.FAILED, ""),
        (readings("a", "b", "b"), Verdict.INCONCLUSIVE, ""),
        (readings("?", "?", "?"), Verdict.INCONCLUSIVE, ""),
    ],
    ids=["good", "dead standby", "two holders", "no holder", "moving", "unreadable"],
)
def test_a_proxy_is_stopped_only_in_a_safe_state(
    samples: list[Reading], verdict: Verdict, holder: str
) -> None:
    judge = Judge()
    assert (judge_state(judge, HOSTS, samples), judge.conclude()[0]) == (holder, verdict)


def test_a_reading_compares_whole_addresses_and_names_failed_hosts() -> None:
    outputs = {
        "a": "echo k8sha-proxy-runs inet 10.0.0.1/24",
        "b": "echo inet 10.0.0.11/24",
        "c": "exit 255",
        "d": ":",
    }
    plan = BalancerPlan(
        **PLAN | {"hosts": {name: ["sh", "-c", command] for name, command in outputs.items()}}
    )
    reading = BalancerHosts(plan).read()
    assert (reading.holders, reading.stopped, [*reading.errors]) == (("a",), ("b",), ["c", "d"])


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"address": "10.0.0.1:6443"}, "without a port"),
        ({"system": "vrrp"}, "allowed: keepalived"),
        ({"hosts": {"a": ["a"]}}, "at least 2"),
        ({"hosts": {"a": ["a"], "b": []}}, "at least 1"),
    ],
)
def test_an_invalid_plan_is_refused(change: dict[str, Any], message: str) -> None:
    with pytest.raises(ValidationError, match=message):
        BalancerPlan(**PLAN | change)
