"""`pod_fault` and `node_fault` build the same specs as a file would, and a database gets its own remedies."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.stateful.database_leader_loss import Case
from pytest_k8sha.experiments.faults.faults import node_fault, pod_fault
from pytest_k8sha.experiments.faults.spec import experiment_spec

UNUSED: Any = None


def test_a_pod_fault_targets_all_named_pods() -> None:
    experiment = pod_fault(
        UNUSED, "lost", "kill", ["b", "a", "b"], ["y", "x"], hold=10, recover_within=0.5
    )
    pods, accept = {"namespaces": ["a", "b"], "names": ["x", "y"]}, ["outage", "budget", "foreign"]
    expected = experiment_spec(
        "lost",
        "kill",
        pods=pods,
        blastRadius="100%",
        accept=accept,
        hold="10s",
        recoverWithin="500ms",
    )
    assert experiment.spec.model_dump() == expected.model_dump()


def test_a_node_fault_accepts_only_the_given_risks() -> None:
    experiment = node_fault(
        UNUSED, "cordon", "cordon", ["n"], recover_within=60.0, accept=["foreign"]
    )
    nodes = {"names": ["n"]}
    expected = experiment_spec(
        "cordon", "cordon", nodes=nodes, blastRadius="100%", accept=["foreign"], recoverWithin="60s"
    )
    assert experiment.spec.model_dump() == expected.model_dump()


@pytest.mark.parametrize(
    ("database", "specific"), [("PostgreSQL shop/db", True), ("MySQL shop/db", False)]
)
def test_only_postgres_gets_the_remedies_of_postgres(database: Any, specific: bool) -> None:
    remedies = Case(database, UNUSED, "freeze", guarded=False).remedies
    assert (
        ("Patroni" in remedies.outage) == ("synchronous_commit" in remedies.data_loss) == specific
    )
