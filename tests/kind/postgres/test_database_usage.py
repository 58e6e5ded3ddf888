"""The database trials as users start them: with one line in a test, and with `k8sha run`."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.partitions import CHAIN
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.operators import await_primary
from pytest_k8sha.systems.postgres import SYSTEM
from tests.integration.helpers import commands
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters, stateful_rig
from tests.kind.databases import database_trials
from tests.kind.kind_clusters import Images

PATRONI, STREAMING = (
    database_trials.good("use-patroni", "good"),
    database_trials.good("use-streaming", "streaming"),
)

TEST = """
import pytest

@pytest.mark.parametrize("namespace", ["use-patroni", "use-streaming"])
def test_the_database_fails_over(cluster, namespace):
    cluster.check_databases(namespace, without=[f"AVL-DBS-{number:03}" for number in (2, 5, 8, 9, 10, 11)])
"""


@pytest.fixture(scope="module")
def cluster(
    three_nodes: Cluster, postgres_image: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    images, folder = {"postgres": postgres_image}, tmp_path_factory.mktemp("usage")
    with database_trials.running(
        three_nodes, SYSTEM.fixtures, [PATRONI, STREAMING], images, folder
    ):
        stateful_rig.ready(three_nodes, [PATRONI])
        yield three_nodes


@pytest.fixture
def home(cluster: Cluster, tmp_path: Path) -> Home:
    """A user who has created the cluster with `k8sha up`."""
    home = Home(tmp_path)
    home.reuse(cluster)
    return home


def test_one_line_passes_with_failover_and_fails_without(home: Home, images: Images) -> None:
    (home.work / "test_database.py").write_text(TEST)
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-v",
        "--k8sha-cluster",
        images.order("east", nodes=3),
    ]
    done = processes.run(command, env=home.env, cwd=home.work, timeout=600, check=False)
    assert "use-patroni] PASSED" in done.stdout, done.stdout
    assert "use-streaming] FAILED" in done.stdout, done.stdout
    assert "it has no automatic failover" in done.stdout


def test_recover_removes_the_partition_the_tables_and_the_roles_of_a_killed_run(
    cluster: Cluster, home: Home, images: Images, engine: Engine
) -> None:
    """The plan names a wrong password, so the clients of the Service log in with a temporary role."""
    nodes, database = (
        kind_clusters.containers(engine, cluster.state.details["cluster"]),
        PATRONI.name,
    )
    script = "for net in /run/netns/*; do nsenter --net=$net iptables -w -t raw -S; done"

    def is_partitioned() -> bool:
        return any(
            CHAIN in engine.execute(node, "sh", "-c", script, check=False).stdout for node in nodes
        )

    def roles() -> list[tuple[str, ...]]:
        found = stateful_rig.system(cluster, database)
        with found.sql(await_primary(found, 60)) as sql:
            return sql("SELECT rolname FROM pg_roles WHERE rolname ~ '^k8sha'")

    entry = f"engine: PostgreSQL, namespace: {database}, name: orders, selector: {{application: patroni}}"
    (home.work / "restore.yaml").write_text(f"databases: [{{{entry}, password_env: PATH}}]")
    options = ["--cluster", images.order("east", nodes=3), "--namespace", database]
    run = home.start("run", "AVL-DBS-009", *options, "--", "--k8sha-restore=restore.yaml")
    try:
        eventually(
            lambda: run.code is not None or is_partitioned(),
            what="the primary is partitioned",
            timeout=200,
        )
        assert run.code is None, home.log.read_text()
    finally:
        if run.code is None:
            commands.kill(run, group=True)
    assert is_partitioned()
    assert roles()
    done = home.run("recover")
    assert done.code == 0, done.stdout + done.stderr
    assert not is_partitioned()
    database_trials.await_replication(cluster, database)
    assert stateful_rig.leftover_tables(stateful_rig.system(cluster, database)) == []
    assert roles() == []
