"""The database checks with OpsTree's Redis operator and Zalando's Postgres operator.

Each database starts with its operator's defaults, and fails. It then gets what the remedies say, and passes. Both get
their faults at the same time. The tests need ``redis-operator`` and ``postgres-operator`` on PATH; see
`tests.kind.databases.database_operators`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.registry import System
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.endpoints import endpoints_of
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.services import await_write_services
from pytest_k8sha.systems import redis, zalando_postgres
from pytest_k8sha.systems.redis.database import RedisDatabase
from tests.kind import serving_rig, stateful_rig
from tests.kind.databases import database_operators, database_trials, dump_trials
from tests.kind.databases.database_trials import CHECKS, Trials
from tests.matrix import Matrix

WITHIN = "90s"


@dataclass(frozen=True)
class Operator:
    """``entry`` is what the remedies add to the plan. ``endpoints`` are those of the database after the remedies."""

    system: System
    install: Callable[[Cluster], dict[str, str]]
    mutant: Mutant
    entry: dict[str, object]
    endpoints: list[str]

    @property
    def namespace(self) -> str:
        return str(self.mutant.name)

    @property
    def remedied(self) -> Mutant:
        setup = database_trials.good(self.namespace, self.mutant.base)
        return setup.model_copy(
            update={"plan": {"databases": [{**self.entry, "clients_reconnect": True}]}}
        )


OPSTREE = Operator(
    redis.SYSTEM,
    database_operators.install_opstree,
    mutants.of_system(redis.SYSTEM)["opstree/opstree-defaults"],
    {"engine": "Redis", "name": "carts", "selector": {"app": "carts"}, "wait_for_replicas": 1},
    ["Sentinel", "Service carts-master:6379"],
)
ZALANDO = Operator(
    zalando_postgres.SYSTEM,
    database_operators.install_zalando,
    mutants.of_system(zalando_postgres.SYSTEM)["trials/zalando-defaults"],
    {
        "engine": "PostgreSQL",
        "name": "orders",
        "selector": {"application": "spilo", "cluster-name": "orders"},
    },
    ["Service orders:5432", "Service orders-pooler:5432"],
)
OPERATORS = [OPSTREE, ZALANDO]

each_operator = pytest.mark.parametrize("operator", OPERATORS, ids=["opstree", "zalando"])


@pytest.fixture(scope="session", autouse=True)
def programs() -> None:
    """Skips before the cluster starts."""
    for program in ("redis-operator", "postgres-operator"):
        database_operators.files_of(program)


def await_database(cluster: Cluster, namespace: str, members: int, endpoints: int) -> PodDatabase:
    """Waits until the operator has created everything, and returns the only database that is found without a plan."""

    def complete() -> PodDatabase:
        try:
            [database] = operators.discover(cluster, [namespace]) or [None]
            assert isinstance(database, PodDatabase)
            assert (len(database.members()), len(endpoints_of(database))) == (members, endpoints)
            assert not database.failover_problem()
            assert not database.lagging(5)
            assert not any(await_write_services(database, database.primaries).values())
        except (K8shaError, ValueError) as error:
            raise AssertionError(str(error)) from error
        return database

    serving_rig.whole(cluster, [namespace], timeout=600)
    return eventually(
        complete, what=f"the database in {namespace} is complete", timeout=600, interval=10
    )


def attach_replicas(cluster: Cluster) -> None:
    """After a partition, the operator may leave a server as the replica of a replica, where no Sentinel finds it."""
    sentinels = cluster.resource("apps/v1", "StatefulSet")
    eventually(
        lambda: sentinels.find("carts-sentinel", OPSTREE.namespace),
        what="the Sentinels exist",
        timeout=600,
    )
    serving_rig.whole(cluster, [OPSTREE.namespace], timeout=600)
    [database] = operators.discover(cluster, [OPSTREE.namespace])
    assert isinstance(database, RedisDatabase)
    primary = operators.await_primary(database, 120)
    addresses = {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in database.pods()}
    for replica in addresses.keys() - {primary}:
        with database.session(replica) as session:
            session(f"REPLICAOF {addresses[primary]} 6379")


@pytest.fixture(scope="module")
def server_images(three_nodes: Cluster) -> Iterator[dict[str, str]]:
    """Installs the operators, each with a database that has its defaults."""

    def install(operator: Operator) -> dict[str, str]:
        images = operator.install(three_nodes)
        database_trials.deploy(three_nodes, operator.system.fixtures, operator.mutant, images)
        return images

    try:
        yield {
            key: image
            for images in parallel_map(install, OPERATORS, workers=2)
            for key, image in images.items()
        }
    finally:
        for operator in OPERATORS:
            three_nodes.delete_namespace(operator.namespace, wait=False)


@pytest.mark.usefixtures("server_images")
class TestDefaults:
    def test_they_are_found_without_a_plan(self, three_nodes: Cluster) -> None:
        carts = await_database(three_nodes, OPSTREE.namespace, members=3, endpoints=2)
        orders = await_database(three_nodes, ZALANDO.namespace, members=2, endpoints=1)
        assert (str(carts), str(orders)) == (
            "Redis opstree-defaults/carts",
            "PostgreSQL zalando-defaults/orders",
        )
        assert carts.managers() == [f"carts-sentinel-{number}" for number in range(3)]
        assert (carts.replication().detection, orders.replication().detection) == (5, 30)

    @each_operator
    def test_a_partition_loses_writes(
        self, operator: Operator, three_nodes: Cluster, tmp_path: Path, matrix: Matrix
    ) -> None:
        trials, mutant = Trials(three_nodes, [operator.mutant], tmp_path, WITHIN), operator.mutant
        [check] = mutant.checks
        matrix.put(
            check, f"{mutant.suite}/{mutant.name}", trials.verdict(check, operator.namespace)[0]
        )
        stateful_rig.assert_detected(trials, mutant)


class TestRemedies:
    @pytest.fixture(scope="class")
    @classmethod
    def trials(
        cls,
        three_nodes: Cluster,
        server_images: dict[str, str],
        tmp_path_factory: pytest.TempPathFactory,
    ) -> Trials:
        for operator in OPERATORS:
            database_trials.deploy(
                three_nodes, operator.system.fixtures, operator.remedied, server_images
            )
        attach_replicas(three_nodes)
        await_database(three_nodes, OPSTREE.namespace, members=3, endpoints=2)
        orders = await_database(three_nodes, ZALANDO.namespace, members=3, endpoints=2)
        eventually(
            lambda: stateful_rig.secured(orders),
            what="Patroni has chosen a synchronous replica",
            timeout=120,
        )
        setups = [operator.remedied for operator in OPERATORS]
        return Trials(three_nodes, setups, tmp_path_factory.mktemp("operators"), WITHIN)

    def test_the_dump_of_opstree_restores(
        self, trials: Trials, server_images: dict[str, str]
    ) -> None:
        """The job reads from the operator's Service for replicas."""
        [database] = trials.databases(OPSTREE.namespace)
        assert isinstance(database, RedisDatabase)
        with database.session(operators.primary_of(database)) as session:
            session("MSET first 1 second 2")
        assert not database.lagging(30)
        [cronjob] = manifests.load([redis.SYSTEM.fixtures / "backup.yaml"], server_images)
        jobs = dump_trials.DumpTrials(trials.cluster, OPSTREE.namespace)
        good = jobs.add(cronjob, "good", "redis-cli -h carts-replica --rdb /dumps/dump.rdb")
        empty = jobs.add(
            cronjob,
            "empty",
            "REDISCLI_AUTH=wrong redis-cli -h carts-replica --rdb - | gzip > /dumps/dump.gz",
        )
        jobs.run(good, empty)
        assert [dump_trials.codes(jobs.restore(plan)) for plan in (good, empty)] == [
            set(),
            {"dump-empty"},
        ]

    def test_the_logical_backup_of_zalando_restores(self, trials: Trials) -> None:
        """The operator's CronJob stores the dump on a claim instead of a bucket. It has Spilo's extensions."""
        database = stateful_rig.system(trials.cluster, ZALANDO.namespace)
        with database.sql(operators.primary_of(database), "shop") as sql:
            sql("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id")
        assert not database.lagging(30)
        cronjobs = trials.cluster.resource("batch/v1", "CronJob")
        cronjob = eventually(
            lambda: cronjobs.find("logical-backup-orders", ZALANDO.namespace),
            what="the CronJob exists",
            timeout=120,
        )
        spec = pod_spec_of(cronjob)
        spec["volumes"] = [{"name": "dumps", "persistentVolumeClaim": {"claimName": "dumps"}}]
        spec["containers"][0]["volumeMounts"] = [{"name": "dumps", "mountPath": "/dumps"}]
        jobs = dump_trials.DumpTrials(trials.cluster, ZALANDO.namespace)
        good, cut = (
            jobs.add(cronjob, "good"),
            jobs.add(cronjob, "cut", "/dump.sh; truncate -s -2000 /dumps/*.gz"),
        )
        jobs.run(good, cut)
        judge = jobs.restore(good)
        assert dump_trials.codes(judge) == set()
        assert "all 100 rows are equal" in serving_rig.format_findings(judge.findings)
        assert dump_trials.codes(jobs.restore(cut)) == {"dump-truncated"}

    @each_operator
    @pytest.mark.parametrize("check", CHECKS)
    def test_verdict(self, check: str, operator: Operator, trials: Trials, matrix: Matrix) -> None:
        result, text = trials.verdict(check, operator.namespace)
        matrix.put(check, "trials/good", result)
        assert result == "passed", text

    @each_operator
    def test_the_outage_is_measured_through_each_endpoint(
        self, operator: Operator, trials: Trials
    ) -> None:
        assert trials.outages("AVL-DBS-002", operator.namespace) == operator.endpoints
