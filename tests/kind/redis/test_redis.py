"""The database checks on real servers: Redis with Sentinel, and a Valkey Cluster. The restore of their RDB files."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.stateful import database_replication
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import undo_handlers
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.databases.operators import Database, await_primary
from pytest_k8sha.systems.redis import SYSTEM
from pytest_k8sha.systems.redis.database import RedisDatabase
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind.databases import database_trials, dump_trials
from tests.kind.databases.database_trials import Trials
from tests.kind.kind_clusters import ROOT, Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix


def with_wait(name: str, base: str, engine: str, app: str) -> Mutant:
    entry = {"engine": engine, "name": app, "selector": {"app": app}, "wait_for_replicas": 1}
    return database_trials.good(name, base).model_copy(update={"plan": {"databases": [entry]}})


SENTINEL = with_wait("redis-sentinel", "sentinel", "Redis", "carts")
CLUSTER = with_wait("valkey-cluster", "cluster", "Valkey", "stock")
SHARDS = ["0-5460", "5461-10922", "10923-16383"]
MUTANTS = list(mutants.load([SYSTEM.fixtures / "mutants" / "trials"]).values())
SETUPS = {setup.name: setup for setup in (SENTINEL, CLUSTER, *MUTANTS)}

CODES = {
    "redis-wrong-masterauth": {"replication-lag"},
    "redis-restarts-empty": {"writes-lost"},
    "redis-unfenced-primary": {"split-brain", "writes-lost", "stale-read", "value-vanished"},
}


@dataclass
class FirstShard(Trials):
    """Shards get their faults one after the other, so all three would take three times as long. Each namespace is
    searched once, as in a run."""

    found: dict[str, list[Database]] = field(default_factory=dict)

    def databases(self, *namespaces: str) -> list[Database]:
        for namespace in set(namespaces) - set(self.found):
            self.found[namespace] = super().databases(namespace)
        found = [one for namespace in namespaces for one in self.found[namespace]]
        return [
            one for one in found if isinstance(one, RedisDatabase) and one.shard not in SHARDS[1:]
        ]


@pytest.fixture(scope="module")
def server_images() -> dict[str, str]:
    return {product: database_trials.image("redis", product) for product in ("redis", "valkey")}


@pytest.fixture(scope="module")
def trials(
    three_nodes: Cluster, server_images: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Trials]:
    folder, setups = tmp_path_factory.mktemp("redis"), list(SETUPS.values())
    with database_trials.running(
        three_nodes, SYSTEM.fixtures, setups, server_images, folder
    ) as running:

        def cluster_is_formed() -> bool:
            return [len(shard.members()) for shard in running.databases(CLUSTER.name)] == [3, 3, 3]

        eventually(
            cluster_is_formed, what="every node has joined its shard", timeout=200, interval=2
        )
        database_trials.await_replication(three_nodes, CLUSTER.name)
        yield FirstShard(three_nodes, setups, folder, running.within)


def database(trials: Trials, setup: Mutant) -> RedisDatabase:
    [found] = trials.databases(setup.name)
    assert isinstance(found, RedisDatabase)
    return found


def leftover_keys(found: RedisDatabase) -> list[str]:
    with found.session(await_primary(found)) as session:
        return [key.partition("{")[0] for key in session.values("KEYS k8sha*")]


def test_the_example_of_the_manual(three_nodes: Cluster, images: Images, tmp_path: Path) -> None:
    """As it is written, on a database that has not started when `apply` returns. Exactly the three trials that leave
    the old primary running find its lost writes."""
    home = Home(tmp_path)
    home.reuse(three_nodes)
    [example] = re.findall(
        r"(?ms)^```python\n(.*?)^```", (ROOT / "docs" / "databases.md").read_text()
    )
    (home.work / "test_manual.py").write_text(example)
    (home.work / "k8s").mkdir()
    manifest = Path(__file__).with_name("slow_redis.yaml").read_text()
    (home.work / "k8s" / "redis.yaml").write_text(
        manifest.replace("REDIS_IMAGE", database_trials.image("redis"))
    )
    command = [sys.executable, "-m", "pytest", "--k8sha-cluster", images.order("east", nodes=3)]
    output = processes.run(command, env=home.env, cwd=home.work, timeout=800, check=False).stdout
    database_trials.figure(output)
    results = set(re.findall(r"(AVL-DBS-\d+)  .*\n.*severity \w+: ([a-z ]+)", output))
    assert results == {(f"AVL-DBS-{number:03}", "failed") for number in (3, 9, 11)}, output
    assert "fixture-password" not in output


def test_each_shard_is_a_database_and_the_others_vote(trials: Trials) -> None:
    shards = {
        one.shard: one
        for one in operators.discover(trials.cluster, [CLUSTER.name])
        if isinstance(one, RedisDatabase)
    }
    pods = [f"stock-{shard}-{number}" for shard in "abc" for number in range(3)]
    assert [shards.pop(name).members() for name in SHARDS[1:]] == [pods[3:6], pods[6:]]
    [first] = shards.values()
    assert (str(first), first.members(), first.managers()) == (
        "Valkey valkey-cluster/stock-a, shard 0-5460",
        pods[:3],
        pods[3:],
    )


def test_sentinels_are_not_members(trials: Trials) -> None:
    sidecars, own_pods = (
        database(trials, SENTINEL),
        database(trials, SETUPS["redis-unfenced-primary"]),
    )
    assert (sidecars.container("carts-0"), sidecars.managers()) == ("redis", [])
    assert (own_pods.members(), len(own_pods.managers())) == (["carts-0", "carts-1"], 3)
    assert [one.replication().detection for one in (sidecars, own_pods)] == [5, 5]


@pytest.mark.parametrize(("check", "name"), database_trials.pairs(list(SETUPS.values())))
def test_verdict(check: str, name: str, trials: Trials, matrix: Matrix) -> None:
    """Clients of these topologies find the primary themselves, so there is no Service for writes to evaluate."""
    result, text = trials.verdict(check, name)
    if name in CODES:
        matrix.put(check, f"trials/{name}", result)
        assert trials.codes(check, name) == CODES[name], text
        detection.assert_detected(
            SETUPS[name], {check: trials.findings(check, name)}, {f" {name}/": " shop/"}
        )
    else:
        matrix.put(check, "trials/good", result)
        assert result == ("not evaluated" if check == "AVL-DBS-007" else "passed"), text


@pytest.mark.parametrize(
    "check", ["AVL-DBS-002", "AVL-DBS-003", "AVL-DBS-008", "AVL-DBS-009", "AVL-DBS-011"]
)
def test_the_outage_is_measured_with_a_client_of_sentinel(check: str, trials: Trials) -> None:
    assert trials.outages(check, SENTINEL.name) == ["Sentinel"]


def test_without_wait_the_same_servers_lose_writes_in_a_partition(trials: Trials) -> None:
    """min-replicas-to-write and cluster-node-timeout only limit the loss."""
    setups = [setup.model_copy(update={"plan": {}}) for setup in (SENTINEL, CLUSTER)]
    ordinary = FirstShard(trials.cluster, setups, trials.folder, trials.within)
    for setup in setups:
        text = ordinary.verdict("AVL-DBS-009", setup.name)[1]
        assert ordinary.codes("AVL-DBS-009", setup.name) - {"split-brain"} == {"writes-lost"}, text
        assert "clients do not send WAIT" in text


@pytest.mark.parametrize("setup", [SENTINEL, CLUSTER], ids=lambda setup: setup.name)
def test_no_key_is_left(setup: Mutant, trials: Trials) -> None:
    """The trials have deleted theirs, and the journal's undo step deletes those of a killed run."""
    found = database(trials, setup)
    assert leftover_keys(found) == []
    with found.session(await_primary(found)) as session:
        session.write("k8sha_left", 0, b"k8sha")
    assert leftover_keys(found) == ["k8sha_left"]
    step = found.drop_tables_undo(["k8sha_left"])
    undo_handlers.WAYS[step["of"]](trials.cluster, step)
    assert leftover_keys(found) == []


@pytest.mark.parametrize("setup", [SENTINEL, CLUSTER], ids=lambda setup: setup.name)
def test_a_wrong_password_is_inconclusive(setup: Mutant, trials: Trials) -> None:
    judge = Judge(rule="AVL-DBS-001")
    database_replication.check_replication(
        [replace(database(trials, setup), login=Login(password_env="PATH"))], judge
    )
    text = format_findings(judge.findings)
    assert verdict(judge.findings) == "inconclusive"
    assert "WRONGPASS" in text
    assert "/usr/bin" not in text
    assert "fixture-password" not in text


def test_a_cache_is_reached_with_tls_and_gets_no_fault(
    three_nodes: Cluster, server_images: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> None:
    authority, setup = Authority.create("cache-ca"), database_trials.good("valkey-cache", "cache")
    pair = authority.issue("cache", hosts=("cache",))
    secret = {"ca.crt": authority.pair.cert, "tls.crt": pair.cert, "tls.key": pair.key}
    metadata = {"name": "cache-tls", "namespace": "shop"}
    setup.overlay = [
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": secret}
    ]
    folder = tmp_path_factory.mktemp("cache")
    with database_trials.running(
        three_nodes, SYSTEM.fixtures, [setup], server_images, folder
    ) as trials:
        for check in ("AVL-DBS-001", "AVL-DBS-002", "AVL-DBS-009"):
            result, text = trials.verdict(check, setup.name)
            assert (result, "it is treated as a cache" in text) == ("not evaluated", True), text


FILL = (
    "EVAL \"for i = 1, 6000 do redis.call('SET', ARGV[1] .. i, 'item ' .. i) end "
    "for i = 1, 200 do redis.call('HSET', ARGV[1] .. 'hash' .. i % 40, i, 'a') redis.call('SADD', ARGV[1] .. 'set' .. "
    "i % 40, 'm' .. i) redis.call('ZADD', ARGV[1] .. 'scores' .. i % 40, i / 3, i) end\" 0 {3560}"
)
"""More keys than are sampled. Their hash tag belongs to the first shard."""

DUMP = "redis-cli -h carts-0 --rdb /tmp/dump.rdb"
JOBS = {
    "empty-server": (
        "unset REDISCLI_AUTH; redis-server --dir /dumps --daemonize yes; until redis-cli SAVE; do sleep 1; done",
        {"table-missing"},
    ),
    "gzip": ("", set()),
    "tar": (f"{DUMP}; tar -czf /dumps/data.tgz /tmp/dump.rdb", set()),
    "empty": ("redis-cli -h carts-0 -p 1 --rdb - | gzip > /dumps/dump.rdb.gz", {"dump-empty"}),
    "truncated": (
        f"{DUMP}; head -c 60000 /tmp/dump.rdb > /dumps/dump.rdb; printf %9s >> /dumps/dump.rdb",
        {"dump-truncated"},
    ),
    "altered": (
        f"{DUMP}; sed 's/item 777/item 888/' /tmp/dump.rdb > /dumps/dump.rdb",
        {"restore-errors"},
    ),
}
"""The script of each job, and the cause codes. The first needs keys that no check has read yet."""


def fill(found: RedisDatabase) -> None:
    with found.session(await_primary(found)) as session:
        session(FILL)


@pytest.fixture(scope="module")
def plans(trials: Trials, server_images: dict[str, str]) -> dict[str, ApplicationPlan]:
    fill(database(trials, SENTINEL))
    old_enough = clock.Deadline(dump_trials.PROVABLE_AFTER + 4)
    [cronjob] = manifests.load([SYSTEM.fixtures / "backup.yaml"], server_images)
    jobs = dump_trials.DumpTrials(trials.cluster, SENTINEL.name)
    plans = {name: jobs.add(cronjob, name, script) for name, (script, _) in JOBS.items()}
    first, *others = plans.values()
    jobs.run(*others)
    clock.pause(old_enough.left)
    jobs.run(first)
    return plans


@pytest.fixture(scope="module")
def restores(plans, trials):
    """The first is restored alone, before another one reads the keys."""
    jobs, (first, *others) = dump_trials.DumpTrials(trials.cluster, SENTINEL.name), plans
    restored = dump_trials.concurrently(lambda job: jobs.restore(plans[job]), [first])
    return restored | dump_trials.concurrently(lambda job: jobs.restore(plans[job]), others)


@pytest.mark.parametrize("job", JOBS)
def test_stored_dump(job, restores):
    judge = restores[job].result()
    assert dump_trials.codes(judge) == JOBS[job][1], format_findings(judge.findings)
    assert ("all 6120 rows are equal" in format_findings(judge.findings)) is (not JOBS[job][1])


def test_the_dump_of_a_shard_restores(trials: Trials, server_images: dict[str, str]) -> None:
    fill(database(trials, CLUSTER))
    [cronjob] = manifests.load(
        [SYSTEM.fixtures / "backup.yaml"], {"redis": server_images["valkey"]}
    )
    [container] = cronjob["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    container["env"][0]["valueFrom"]["secretKeyRef"]["name"] = "stock"
    jobs = dump_trials.DumpTrials(trials.cluster, CLUSTER.name)
    plan = jobs.add(
        cronjob, "plain", "valkey-cli -h stock-a-0.stock --rdb /dumps/a.rdb", system="stock-a"
    )
    jobs.run(plan)
    judge = jobs.restore(plan)
    assert (
        dump_trials.codes(judge),
        "all 6120 rows are equal" in format_findings(judge.findings),
    ) == (set(), True)
