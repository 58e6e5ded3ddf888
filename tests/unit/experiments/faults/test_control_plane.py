"""What proves that a member of the control plane feels its fault."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.experiments.faults.engine import Plan, Target
from pytest_k8sha.experiments.faults.engines.control_plane import MembersEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec


@pytest.mark.parametrize(
    ("action", "halted", "running", "holds"),
    [
        ("freeze", True, (0,), True),
        ("freeze", False, (0,), False),
        ("freeze", False, (), False),
        ("kill", False, (), True),
        ("kill", False, (0,), False),
    ],
)
def test_a_program_without_a_known_address(
    action: str, halted: bool, running: tuple[int, ...], holds: bool
) -> None:
    """As on kind. A frozen one is still there, so that it is asked whether it is stopped; a killed one is gone."""
    faults = SimpleNamespace(halted=lambda *_: halted, running=lambda _: running)
    cluster: Any = SimpleNamespace(
        faults=faults, provider=SimpleNamespace(listeners=lambda _: ()), state=None
    )
    wanted = experiment_spec("one", action, members={"component": "kube-apiserver"})
    plan = Plan(wanted, (Target("kube-apiserver", "member-0", member=0),))
    assert MembersEngine(cluster).observe(plan).holds is holds


def test_members_that_are_restarted_are_gone_at_the_same_time() -> None:
    """One after the other would leave a quorum all the time, and prove nothing of its loss."""
    done: list[tuple[str, int]] = []
    faults = SimpleNamespace(
        instance=lambda *_: "1",
        kill=lambda _, member: done.append(("kill", member)),
        start=lambda _, member: done.append(("start", member)),
    )
    wanted = experiment_spec(
        "two", "restart", members={"component": "etcd", "count": 2}, accept=["quorum"]
    )
    plan = Plan(
        wanted, tuple(Target("etcd", f"member-{number}", member=number) for number in (0, 2))
    )
    cluster: Any = SimpleNamespace(faults=faults)
    MembersEngine(cluster).inject(plan)
    assert done == [("kill", 0), ("kill", 2), ("start", 0), ("start", 2)]


def test_a_member_that_is_named_and_does_not_run_is_missed() -> None:
    """Of two schedulers that are to be killed only one is there: what is left serves on, and shows nothing."""
    faults = SimpleNamespace(running=lambda _: (0, 2))
    provider = SimpleNamespace(listeners=lambda _: [SimpleNamespace(member=n) for n in range(3)])
    engine = MembersEngine(SimpleNamespace(faults=faults, provider=provider, state=None))  # type: ignore[arg-type]
    for numbers, expected in (([0, 1], ["member 1 runs no kube-scheduler"]), ([0], []), ([], [])):
        wanted = experiment_spec(
            "two", "kill", members={"component": "kube-scheduler", "numbers": numbers}
        )
        assert engine.risks(wanted, engine.resolve(wanted).targets)["empty"] == expected
