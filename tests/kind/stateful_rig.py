"""Databases on a real cluster: the good set-up and its mutants, each in a namespace of its own."""

from __future__ import annotations

import os
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.operators import await_primary
from pytest_k8sha.systems.postgres import SYSTEM as POSTGRES_SYSTEM
from pytest_k8sha.systems.postgres.database import Postgres, PostgresDatabase, PostgresOperator
from tests import detection
from tests.kind import serving_rig
from tests.kind.databases.database_trials import Trials
from tests.kind.serving_rig import SHOP, moved

ROOT = Path(__file__).parents[2]
MUTANTS = mutants.load(
    [POSTGRES_SYSTEM.fixtures / "mutants" / suite for suite in ("stateful", "trials")]
)


def postgres_image() -> str:
    """The image of the database; made where it is absent. Skips where it cannot be had."""
    done = processes.run(
        [ROOT / "ci" / "install" / "postgres"],
        cwd=ROOT,
        timeout=600,
        check=False,
        env=dict(os.environ),
    )
    if done.code:
        pytest.skip(f"not run, since there is no image of PostgreSQL: {done.stdout[-2000:]}")
    return done.stdout.strip().splitlines()[-1]


def objects(mutant: Mutant, image: str) -> list[dict[str, Any]]:
    """Everything of a set-up, in the namespace of its name."""
    values = {"postgres": image, "space": str(mutant.name)}
    base = manifests.load([POSTGRES_SYSTEM.fixtures / f"{mutant.base}.yaml"], values)
    return [moved(one, str(mutant.name)) for one in manifests.in_order(mutant.changed(base))]


def begin(cluster: Cluster, wanted: Iterable[Mutant], image: str) -> None:
    """Makes the set-ups, and does not wait for them."""
    cluster.provider.ensure_image(cluster.state, image)  # type: ignore[attr-defined]
    for mutant in wanted:
        cluster.apply(objects(mutant, image))


def ready(cluster: Cluster, wanted: Iterable[Mutant]) -> None:
    """Returns when every database has its members, and a replica that is waited for where there is to be one."""
    replicated = {str(mutant.name): mutant.checks != ["AVL-DBS-001"] for mutant in wanted}
    serving_rig.whole(cluster, list(replicated), timeout=400)
    for one in [system(cluster, name) for name, follows in replicated.items() if follows]:
        if len(one.members()) > 1:
            what = f"{one} has a replica that is waited for"
            eventually(partial(secured, one), what=what, timeout=120, interval=0.5)


def secured(database: PostgresDatabase) -> bool:
    """Whether a replica is waited for; that nobody leads, or can be asked, means not yet."""
    try:
        return database.is_synchronous()
    except K8shaError as error:
        raise AssertionError(str(error)) from error


def system(cluster: Cluster, space: str) -> Postgres:
    """The one database of a namespace."""
    (found,) = PostgresOperator().discover(cluster, [space])
    assert isinstance(found, Postgres)
    return found


def leftover_tables(database: PostgresDatabase) -> list[str]:
    """Returns the test tables on the primary."""
    with database.sql(await_primary(database, 60)) as sql:
        return [
            name for (name,) in sql("SELECT tablename FROM pg_tables WHERE tablename ~ '^k8sha_'")
        ]


def assert_detected(trials: Trials, mutant: Mutant) -> None:
    """Asserts that each check of the mutant fails, with the findings that the mutant expects."""
    name = str(mutant.name)
    results = {check: trials.findings(check, name) for check in mutant.checks}
    detection.assert_detected(mutant, results, {f" {name}/": f" {SHOP}/"})
