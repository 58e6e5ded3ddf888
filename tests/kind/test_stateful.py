"""The loss of a database's leader on real pods: PostgreSQL by Patroni passes, and each mutant fails what it names."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from pytest_k8sha._wait import eventually
from pytest_k8sha.checks.judge import Judge
from pytest_k8sha.databases.operators import Database
from pytest_k8sha.errors import NotEvaluated
from pytest_k8sha.fleet.cluster import Cluster
from pytest_k8sha.probes import traffic_thresholds
from pytest_k8sha.probes.stores import SqlRefused
from pytest_k8sha.suites import undo_handlers
from pytest_k8sha.suites.availability import database_leader_loss, database_replication
from tests.kind import kind_clusters, serving_rig, stateful_rig
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import SHOP, told, verdict
from tests.kind.stateful_rig import GOOD, MUTANTS
from tests.matrix import Matrix

DEMAND = traffic_thresholds.DEFAULTS["leader"]
FAULTS = {"AVL-DBS-003": "freeze", "AVL-DBS-002": "container-kill"}
"""In this order: a mutant that loses writes when it is killed has a replica that is ahead of it, and cannot follow."""

CHECKS = ["AVL-DBS-001", *FAULTS]
PLACED = [(str(mutant.name), check) for check in CHECKS for mutant in MUTANTS.values() if check in mutant.checks]

LOCKED = """
initdb --pgdata=/tmp/data --username=postgres --auth=scram-sha-256 --pwfile=<(echo one) > /dev/null
exec postgres -D /tmp/data
"""


@dataclass
class Databases:
    """The good one and the mutants, and what each check found. A check is run once, when it is first asked for."""

    cluster: Cluster
    folder: Path
    judges: dict[str, Judge] = field(default_factory=dict)

    def systems(self, check: str) -> list[Database]:
        """The good one, and those that the check must fail on."""
        return database_replication.found(
            self.cluster, [GOOD.name, *(m.name for m in MUTANTS.values() if check in m.checks)]
        )

    def judge(self, check: str) -> Judge:
        if check not in self.judges:
            judge = self.judges[check] = Judge(rule=check)
            if check in FAULTS:
                database_leader_loss.lose(
                    self.cluster, judge, self.systems(check), DEMAND, self.folder, action=FAULTS[check]
                )
            else:
                database_replication.follow(judge, self.systems(check))
        return self.judges[check]


@pytest.fixture(scope="module")
def databases(
    good_database: Cluster, postgres_image: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Databases]:
    """Side by side on the shared cluster."""
    stateful_rig.begin(good_database, MUTANTS.values(), postgres_image)
    stateful_rig.ready(good_database, [GOOD, *MUTANTS.values()])
    yield Databases(good_database, tmp_path_factory.mktemp("ledgers"))
    stateful_rig.clear(good_database, MUTANTS.values())


@pytest.mark.parametrize("check", CHECKS)
def test_the_good_database_passes(check: str, databases: Databases, matrix: Matrix) -> None:
    """Its replica follows and takes over, and nothing that was acknowledged is lost."""
    found = serving_rig.part(databases.judge(check), str(GOOD.name))
    matrix.put(check, "stateful/good", verdict(found))
    assert verdict(found) == "passed", told(databases.judge(check).findings)


@pytest.mark.parametrize(("name", "check"), PLACED)
def test_the_mutant_fails_its_checks(name: str, check: str, databases: Databases, matrix: Matrix) -> None:
    """The check that the mutant names fails on it."""
    found = serving_rig.part(databases.judge(check), name)
    matrix.put(check, f"stateful/{name}", verdict(found))
    assert verdict(found) == "failed", told(found)


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_findings_say_why(mutant: stateful_rig.Mutant, databases: Databases) -> None:
    """The failed findings hold the words that the mutant asks for."""
    found = [f for check in mutant.checks for f in serving_rig.part(databases.judge(check), str(mutant.name))]
    text = told([f for f in found if str(f.verdict) == "failed"]).replace(f" {mutant.name}/", f" {SHOP}/")
    assert [words for words in mutant.says if words not in text] == [], text


def test_a_replica_that_is_held_up_does_not_follow(databases: Databases) -> None:
    """It answers, and is ready; a report on it reads a table that the leader has dropped, and holds up the rest."""
    system = stateful_rig.system(databases.cluster, str(GOOD.name))
    (replica,) = {*system.members()} - {system.leader()}
    judge = Judge(rule="follows")
    system.prepare(["k8sha_report"])
    with system.sql(replica) as sql:
        # By default a report is broken off after half a minute, and a busy machine may not have looked by then.
        sql("ALTER SYSTEM SET max_standby_streaming_delay = -1")
        sql("SELECT pg_reload_conf()")
        eventually(lambda: sql("SELECT to_regclass('k8sha_report')") == [("k8sha_report",)], what="the table is there")
        sql("BEGIN")
        sql("SELECT count(*) FROM k8sha_report")
        system.clear()
        database_replication.follow(judge, [system])
    assert verdict(judge.findings) == "failed"
    assert f"{replica}: it has replayed up to" in told(judge.findings)


def test_a_run_that_was_killed_leaves_no_table(databases: Databases) -> None:
    """What the journal holds of a trial's tables removes them, whichever member leads."""
    system = stateful_rig.system(databases.cluster, str(GOOD.name))
    system.prepare(["k8sha_left"])
    assert system.read("k8sha_left") == []
    undo_handlers.WAYS[undo_handlers.COMMAND](databases.cluster, system.drop_tables_undo(["k8sha_left"]))
    with pytest.raises(SqlRefused, match="does not exist"):
        system.read("k8sha_left")


def test_a_database_that_cannot_be_queried_is_not_judged(
    kind_cluster: Cluster, postgres_image: str, images: Images, space: str
) -> None:
    """No database is not evaluated; one without psql, or with another password, is inconclusive, and each says why."""
    with pytest.raises(NotEvaluated, match=f"no database was found in {space}; looked for PostgreSQL: pods with"):
        database_replication.found(kind_cluster, [space])
    kind_cluster.provider.ensure_image(kind_cluster.state, postgres_image)  # type: ignore[attr-defined]
    given = {"POSTGRES_PASSWORD": "another"}
    for name, image, words in (
        ("bare", images.shell, ["sleep", "3600"]),
        ("locked", postgres_image, ["bash", "-c", LOCKED]),
    ):
        labels = {"application": "patroni", "cluster-name": name}
        kind_clusters.pod(kind_cluster, space, image, words[1:], command=words[:1], labels=labels, env=given)
    bare, locked = database_replication.found(kind_cluster, [space])

    def found(system: Database) -> str:
        judge = Judge(rule="follows")
        database_replication.follow(judge, [system])
        return told(judge.findings)

    assert found(bare).startswith(f"inconclusive {bare}: {bare}: no member is the leader"), found(bare)
    assert "its image has no psql" in found(bare)
    reason = eventually(
        lambda: found(locked), what="the server is up", timeout=300, accept=lambda seen: "authentication" in seen
    )
    assert reason.startswith("inconclusive")
    assert 'password authentication failed for user "postgres"' in reason
