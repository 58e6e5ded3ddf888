"""The mesh trials against a real Istio on two kind clusters: the good installation, and each mutant."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover import mesh_failover
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.systems.istio import SYSTEM
from tests.kind import kind_clusters
from tests.kind.add_ons import istio_policies, istio_rig, service_meshes
from tests.kind.add_ons.service_meshes import TRIALS
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

MUTANTS = mutants.load([SYSTEM.fixtures / "mutants" / "mesh-trials"])
FAILOVER = "FLT-MSH-001"
LIMIT = 20
"""Seconds. A mutant's trial waits that long, and it is longer than the life of the mutant's certificates."""


@pytest.fixture(scope="module")
def orders(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> dict[str, str]:
    options = {"nodes": 1, "probe-image": istio_rig.image(engine, tmp_path_factory.mktemp("image"))}
    return {
        name: images.order(name, subnet=subnet, **options)
        for subnet, name in enumerate(("east", "west"))
    }


@pytest.fixture(scope="module")
def mesh(orders: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    # A folder in which `kind_clusters.maker` keeps these clusters.
    kept = os.environ.get("K8SHA_TEST_ISTIO_FLEET")
    with (
        nullcontext(kind_clusters.opened(Path(kept)))
        if kept
        else kind_clusters.fleet(tmp_path_factory.mktemp("istio"), *orders.values())
    ) as fleet:
        istio_rig.install([*fleet.values()])
        yield fleet


@pytest.mark.parametrize("check", [*TRIALS, FAILOVER])
def test_the_good_installation_passes(
    mesh: Fleet, orders: dict[str, str], check: str, tmp_path: Path, matrix: Matrix
) -> None:
    names = ["east", "west"] if check == FAILOVER else ["east"]
    results = service_meshes.run(tmp_path, check, {mesh[name]: orders[name] for name in names})
    assert [result["verdict"] for result in results] == ["passed"] * len(names), results
    matrix.put(check, "mesh-trials/good", "passed")


@pytest.mark.parametrize(
    ("mutant", "check"),
    [
        pytest.param(mutant, check, id=f"{mutant.name}-{check}")
        for mutant in MUTANTS.values()
        for check in mutant.checks
    ],
)
def test_the_mutant_fails(mesh: Fleet, mutant: Mutant, check: str, matrix: Matrix) -> None:
    trials = {**TRIALS, FAILOVER: partial(mesh_failover.failover_trials, [mesh["west"]])}
    with istio_rig.mutated(mesh["east"], mutant):
        service_meshes.assert_detected(mesh["east"], mutant, check, trials[check], LIMIT)
    matrix.put(check, f"mesh-trials/{mutant.name}", "failed")


def test_the_evaluation_of_policies_agrees_with_the_proxy(mesh: Fleet) -> None:
    service_meshes.assert_agreement(istio_policies.comparisons(mesh["east"], range(30)))
