"""Registers the reference mechanism, ``gate``: a small arbiter on HAProxy, for services that have no failover yet."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.failover.mechanisms.commands import Ordered
from pytest_k8sha.experiments.failover.plan import Gate, Orders, secret_file_problem
from pytest_k8sha.extension import MechanismKind

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.plan import Plan, Problem
    from pytest_k8sha.extension import ConnectedCluster


def credentials(gate: Gate, folder: Path) -> dict[str, str]:
    """Returns the gate's authorization header."""
    if not gate.token:
        return {}
    return {"Authorization": f"Bearer {(folder / gate.token).read_text().strip()}"}


def _create(
    gate: Gate, plan: Plan, folder: Path, _clusters: Mapping[str, ConnectedCluster]
) -> Ordered:
    """The gate's commands are HTTP calls, like those of any other mechanism."""
    base = f"http://{gate.control}"
    orders = Orders(
        status=[f"{base}/status"],
        switch=[f"{base}/switch?to=${{to}}"],
        drain=[f"{base}/drain?member=${{member}}"],
        failback=[f"{base}/failback"],
        # The gate waits for the write lease to expire, and for a health check of the new member.
        timeout=2 * (gate.lease + gate.timeout) + 10,
    )
    return Ordered(orders, plan.names, folder, credentials(gate, folder))


def _validate(gate: Gate, plan: Plan, folder: Path) -> Iterator[Problem]:
    for name, member in plan.members.items():
        for key in ("address", "health"):
            if getattr(member, key) is None:
                yield ("members", name), f"the gate needs its `{key}`"

    if gate.token and (problem := secret_file_problem(folder / gate.token)):
        yield ("mechanism", "gate", "token"), f"{folder / gate.token} {problem}"


@contextmanager
def _example(clusters: Mapping[str, ConnectedCluster], folder: Path) -> Iterator[Path]:
    from pytest_k8sha.systems.haproxy.example.environment import ExampleEnvironment

    with ExampleEnvironment(clusters, folder) as environment:
        yield environment.plan


FAILOVER_MECHANISMS = [MechanismKind("gate", Gate, _create, validate=_validate, example=_example)]
