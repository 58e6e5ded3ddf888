"""The database checks on real PostgreSQL servers: with Patroni, and as a StatefulSet with streaming replication."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.stateful import database_replication
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore.databases.dump_restore import DumpRestore
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import undo_handlers
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.databases.operators import primary_of
from pytest_k8sha.systems.postgres import SYSTEM
from pytest_k8sha.systems.postgres.database import Postgres, PostgresDatabase
from tests import detection
from tests.kind import kind_clusters, stateful_rig
from tests.kind.databases import database_trials
from tests.kind.databases.database_trials import CHECKS, Trials
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.kind.stateful_rig import MUTANTS, assert_detected, leftover_tables
from tests.matrix import Matrix

PATRONI, STREAMING = (
    database_trials.good("pg-patroni", "good"),
    database_trials.good("pg-streaming", "streaming"),
)
PATRONI.overlay = manifests.load([SYSTEM.fixtures / "pools.yaml"])
PATRONI.plan = {
    "databases": [
        {
            "engine": "PostgreSQL",
            "name": "orders",
            "selector": {"application": "patroni"},
            "clients_reconnect": True,
        }
    ]
}

ENDPOINTS = ["Service orders:5432", "Service orders-haproxy:5000", "Service orders-pgbouncer:5432"]

NEEDS_FAILOVER = {"AVL-DBS-003", "AVL-DBS-008", "AVL-DBS-009", "AVL-DBS-010", "AVL-DBS-011"}

LOSING = [MUTANTS["stateful/asynchronous-commits"], MUTANTS["trials/pg-retries-outlast-lock"]]
"""Their trials run together with those of the good set-ups."""

OTHERS = [mutant for mutant in MUTANTS.values() if mutant not in LOSING]

ORDER = sorted(CHECKS, key=lambda check: check == "AVL-DBS-002")
"""The kill comes last: a primary that loses writes leaves a replica that is ahead of it, and cannot follow it."""


@contextmanager
def running(
    cluster: Cluster, setups: Sequence[Mutant], image: str, folders: pytest.TempPathFactory
) -> Iterator[Trials]:
    images = {"postgres": image, "pools": database_trials.image("pools")}
    with database_trials.running(
        cluster, SYSTEM.fixtures, setups, images, folders.mktemp("pg")
    ) as trials:
        yield trials


def database(trials: Trials, setup: Mutant) -> PostgresDatabase:
    (found,) = trials.databases(str(setup.name))
    assert isinstance(found, PostgresDatabase)
    return found


class TestFaults:
    @pytest.fixture(scope="class")
    @classmethod
    def trials(
        cls, three_nodes: Cluster, postgres_image: str, tmp_path_factory: pytest.TempPathFactory
    ) -> Iterator[Trials]:
        with running(
            three_nodes, [PATRONI, STREAMING, *LOSING], postgres_image, tmp_path_factory
        ) as trials:
            synchronous = partial(stateful_rig.secured, database(trials, PATRONI))
            eventually(synchronous, what="Patroni has chosen a synchronous replica", timeout=120)
            yield trials

    def test_two_pods_with_the_primary_label_are_not_two_primaries(self, trials: Trials) -> None:
        """A primary that cannot reach the API server steps down, but cannot remove its label. It is not ready, so it
        leaves the Service.

        It comes first, because it watches the only run of AVL-DBS-010.
        """
        pods, labelled = trials.cluster.resource("v1", "Pod"), 0
        with ThreadPoolExecutor(1) as pool:
            codes = pool.submit(trials.codes, "AVL-DBS-010", str(PATRONI.name))
            while not wait([codes], timeout=0.5).done:
                labelled = max(labelled, len(pods.list(str(PATRONI.name), labels="role=master")))
        assert (labelled, codes.result()) == (2, set()), trials.verdict(
            "AVL-DBS-010", str(PATRONI.name)
        )[1]

    @pytest.mark.parametrize(
        ("check", "setup"),
        [
            pytest.param(check, setup, id=f"{check}-{setup.name}")
            for check in ORDER
            for setup in (PATRONI, STREAMING, *LOSING)
            if check in setup.checks
        ],
    )
    def test_verdict(self, check: str, setup: Mutant, trials: Trials, matrix: Matrix) -> None:
        """Patroni passes. Streaming replication fails only for its lack of failover. The mutants lose writes."""
        result, text = trials.verdict(check, str(setup.name))
        codes = trials.codes(check, str(setup.name))
        if setup is PATRONI:
            matrix.put(check, "stateful/good", result)
            assert result == "passed", text
        elif setup is STREAMING:
            expected = ("failed", {"no-failover"}) if check in NEEDS_FAILOVER else ("passed", set())
            assert (result, codes) == expected, text
        else:
            matrix.put(check, f"{setup.suite}/{setup.name}", result)
            assert result == "failed", text
            assert ("split-brain" if check == "AVL-DBS-003" else "writes-lost") in codes, text

    @pytest.mark.parametrize("mutant", LOSING, ids=lambda mutant: mutant.name)
    def test_the_findings_name_the_setting(self, mutant: Mutant, trials: Trials) -> None:
        assert_detected(trials, mutant)

    @pytest.mark.parametrize("check", sorted(NEEDS_FAILOVER | {"AVL-DBS-002"}))
    def test_the_outage_is_measured_through_the_service_and_each_pool(
        self, check: str, trials: Trials
    ) -> None:
        """Patroni keeps a primary that has lost only its replicas, where the clients run."""
        outages = trials.outages(check, str(PATRONI.name))
        assert outages in ([[], ENDPOINTS] if check == "AVL-DBS-009" else [ENDPOINTS])

    def test_without_the_superuser_the_clients_use_a_temporary_role(self, trials: Trials) -> None:
        """The Unix socket needs no password here, so only the logins over the network fail."""
        found = database(trials, PATRONI)
        found.login = Login(password_env="PATH")

        def roles() -> list[tuple[str, ...]]:
            with found.sql(primary_of(found)) as sql:
                return sql(
                    "SELECT rolsuper, rolvaliduntil < now() + interval '1 day' FROM pg_roles WHERE rolname ~ '^k8sha'"
                )

        writes = ConcurrentWrites(found, trials.folder, as_application=True)
        with writes:
            assert ([client.endpoint.name for client in writes.clients], writes.unusable) == (
                ENDPOINTS,
                {},
            )
            assert roles() == [("f", "t")] * len(ENDPOINTS)
        writes.drop_tables()
        assert roles() == []

    def test_both_are_found_and_can_restore_dumps(self, trials: Trials) -> None:
        """One by its labels, the other by its processes."""
        labelled, plain = (
            stateful_rig.system(trials.cluster, str(PATRONI.name)),
            database(trials, STREAMING),
        )
        assert (type(labelled), type(plain)) == (Postgres, PostgresDatabase)
        assert (str(plain), plain.members()) == (
            "PostgreSQL pg-streaming/orders",
            [f"orders-{n}" for n in range(3)],
        )
        assert isinstance(labelled, DumpRestore)
        assert isinstance(plain, DumpRestore)

    @pytest.mark.parametrize("setup", [PATRONI, STREAMING], ids=lambda setup: setup.name)
    def test_no_table_is_left(self, setup: Mutant, trials: Trials) -> None:
        """The trials have dropped theirs, and the journal's undo step drops those of a killed run."""
        found = database(trials, setup)
        assert leftover_tables(found) == []
        with found.temporary_tables(["k8sha_left"]):
            assert leftover_tables(found) == ["k8sha_left"]
            step = found.drop_tables_undo(["k8sha_left"])
            undo_handlers.WAYS[step["of"]](trials.cluster, step)
            assert leftover_tables(found) == []

    def test_a_wrong_password_is_inconclusive(self, trials: Trials) -> None:
        """The variable that the plan names holds something else, and neither value appears in the finding."""
        judge = Judge(rule="AVL-DBS-001")
        database_replication.check_replication(
            [replace(database(trials, STREAMING), login=Login(password_env="PGDATA"))], judge
        )
        text = format_findings(judge.findings)
        assert verdict(judge.findings) == "inconclusive"
        assert 'password authentication failed for user "postgres"' in text
        assert "/data/server" not in text
        assert "only-for-this-example" not in text

    def test_a_replica_whose_replay_is_paused_does_not_follow(self, trials: Trials) -> None:
        """Its pod is ready, and it still receives the WAL."""
        found, judge = database(trials, STREAMING), Judge(rule="AVL-DBS-001")
        assert primary_of(found) == "orders-0"
        with found.sql("orders-1") as sql:
            sql("SELECT pg_wal_replay_pause()")
            database_replication.check_replication([found], judge)
            sql("SELECT pg_wal_replay_resume()")
        assert detection.codes(judge) == ["replication-lag"]
        assert all(value in format_findings(judge.findings) for value in ("orders-1", "paused"))
        assert found.lagging(30) == {}

    def test_a_delayed_replica_is_no_fault(self, trials: Trials) -> None:
        judge = Judge(rule="AVL-DBS-001")
        with database(trials, STREAMING).sql("orders-2") as sql:
            sql("ALTER SYSTEM SET recovery_min_apply_delay = '1h'")
            sql("SELECT pg_reload_conf()")
        eventually(
            lambda: database(trials, STREAMING).delayed, what="the delay is in effect", timeout=30
        )
        database_replication.check_replication([database(trials, STREAMING)], judge)
        assert verdict(judge.findings) == "passed", format_findings(judge.findings)
        assert "orders-2 is delayed on purpose" in format_findings(judge.findings)


class TestMisconfigurations:
    @pytest.fixture(scope="class")
    @classmethod
    def trials(
        cls, three_nodes: Cluster, postgres_image: str, tmp_path_factory: pytest.TempPathFactory
    ) -> Iterator[Trials]:
        with running(three_nodes, OTHERS, postgres_image, tmp_path_factory) as trials:
            yield trials

    @pytest.mark.parametrize("mutant", OTHERS, ids=lambda mutant: mutant.name)
    def test_the_mutant_fails_its_checks(
        self, mutant: Mutant, trials: Trials, matrix: Matrix
    ) -> None:
        for check in mutant.checks:
            matrix.put(
                check, f"{mutant.suite}/{mutant.name}", trials.verdict(check, str(mutant.name))[0]
            )
        assert_detected(trials, mutant)


def test_a_database_that_cannot_be_queried_is_not_judged(
    three_nodes: Cluster, images: Images
) -> None:
    """A namespace without a database is not evaluated. A database without psql is inconclusive."""
    space, judge = nonce("pg-bare"), Judge(rule="AVL-DBS-001")
    three_nodes.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": space}}])
    try:
        with pytest.raises(
            NotEvaluated,
            match=f"no database was found in {space}; looked for PostgreSQL: pods with",
        ):
            database_replication.found(three_nodes, [space])
        labels = {"application": "patroni", "cluster-name": "bare"}
        kind_clusters.pod(
            three_nodes, space, images.shell, ["3600"], command=["sleep"], labels=labels
        )
        (bare,) = database_replication.found(three_nodes, [space])
        database_replication.check_replication([bare], judge)
    finally:
        three_nodes.delete_namespace(space, wait=False)
    assert format_findings(judge.findings).startswith(
        f"inconclusive {bare}: {bare}: no member is the leader"
    )
    assert "its image has no psql" in format_findings(judge.findings)
