"""Backups of a real database by its own CronJob: whether they are made, and whether what they leave restores."""

from __future__ import annotations

import json
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore import backup_cronjobs
from pytest_k8sha.checks.restore.databases import dumps
from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.model import LABEL_EXPIRES, LABEL_OWNER, LABEL_RUN, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases.database import await_primary, primary_of
from pytest_k8sha.systems.postgres import SYSTEM as POSTGRES_SYSTEM
from pytest_k8sha.systems.postgres.database import Postgres
from tests import detection
from tests.beside import meanwhile
from tests.kind import kind_clusters, stateful_rig
from tests.kind.beside_rig import renamed
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = mutants.load([POSTGRES_SYSTEM.fixtures / "mutants" / "applications"])
GOOD = Mutant(title="as it should be", checks=["RST-ALL-000"], name="good", base="backup")
EMPTY = "applications/file-is-empty"
CHECKS = {"RST-APP-001": dumps.restore, "RST-JOB-001": backup_cronjobs.succeeding}

ROWS = """
CREATE TABLE orders (id INT PRIMARY KEY, item TEXT, at TIMESTAMPTZ DEFAULT now());
INSERT INTO orders SELECT n, 'order-' || n FROM generate_series(1, 200) n;
CREATE TABLE payments (id INT, amount NUMERIC(9, 2));
INSERT INTO payments VALUES (1, 9.99), (2, 0.50), (2, 0.50);
CREATE TABLE visits (page INT, seen INT DEFAULT 0);
INSERT INTO visits SELECT generate_series(1, 50)
"""
BUSY = (
    "UPDATE visits SET seen = 1 - seen WHERE page = 1",
    "INSERT INTO visits VALUES (0)",
    "DELETE FROM visits WHERE page = 0",
)
"""What users do meanwhile: a dump may hold rows that were there neither before nor after it."""

DRIVER = """
import json, sys
from pathlib import Path
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.checks.restore.databases import dumps
from tests.kind import kind_clusters

with kind_clusters.fleet(Path(sys.argv[1]), sys.argv[2]) as fleet:
    dumps.attempt(fleet["vault"], ApplicationPlan(**json.loads(sys.argv[3])))
"""


@dataclass
class Vault:
    """A database with rows, and every backup job beside it in one namespace."""

    cluster: Cluster
    space: str
    database: Postgres
    findings: dict[str, list[Finding]] = field(default_factory=dict)

    def plan(self, mutant: Mutant) -> ApplicationPlan:
        job, claim = f"backup-{mutant.name}", f"dumps-{mutant.name}"
        given = {
            "namespace": self.space,
            "cronjob": job,
            "claim": claim,
            "claim_only": True,
            "database": "shop",
        }
        given |= mutant.plan
        return ApplicationPlan(**given)

    def of(self, check: str, mutant: Mutant) -> list[Finding]:
        """What a check found of one set-up. All are tried at the same time, when the first is asked for."""
        if check not in self.findings:
            judge = Judge(rule=check)
            wanted = [GOOD, *(m for m in MUTANTS.values() if check in m.checks)]
            with self.busy():
                CHECKS[check](judge, self.cluster, [self.plan(m) for m in wanted])
            self.findings[check] = judge.findings
        job = str(self.plan(mutant))
        return [f for f in self.findings[check] if f.subject.partition(":")[0].split()[-1] == job]

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Users write to a table for the time of the block."""

        def visit(over: threading.Event) -> None:
            with self.database.sql(primary_of(self.database), "shop") as sql:
                while not over.wait(0.1):
                    for statement in BUSY:
                        sql(statement)

        with meanwhile(visit):
            yield

    def ours(self) -> dict[str, dict[str, str]]:
        """The labels of what a trial has made and not removed, by kind and name."""
        return {
            f"{kind} {one['metadata']['name']}": one["metadata"].get("labels") or {}
            for api, kind in (("batch/v1", "Job"), ("v1", "PersistentVolumeClaim"), ("v1", "Pod"))
            for one in self.cluster.resource(api, kind).list(self.space)
            if one["metadata"]["name"].startswith("k8sha-")
        }

    def run_once(self, names: list[str]) -> None:
        """What the controller does when a CronJob is due, for all of them at once."""
        resource = self.cluster.resource("batch/v1", "Job")
        for name in names:
            owner = self.cluster.resource("batch/v1", "CronJob").get(name, self.space)
            reference = {
                "apiVersion": "batch/v1",
                "kind": "CronJob",
                "name": name,
                "uid": owner["metadata"]["uid"],
            }
            body = {
                "metadata": {
                    "name": f"{name}-1",
                    "ownerReferences": [{**reference, "controller": True}],
                }
            }
            resource.create({**body, "spec": owner["spec"]["jobTemplate"]["spec"]}, self.space)
        for name in names:
            eventually(
                lambda name=name: finished_condition(resource.get(f"{name}-1", self.space)),  # type: ignore[misc]
                what=f"job {name}-1 ends",
                timeout=300,
            )


@pytest.fixture(scope="module")
def vault(kind_cluster: Cluster, postgres_image: str) -> Iterator[Vault]:
    """In a namespace of its own, which goes with it."""
    cluster, space = kind_cluster, nonce("vault")
    alone = stateful_rig.MUTANTS["stateful/single"].model_copy(update={"name": space})
    stateful_rig.begin(cluster, [alone], postgres_image)
    stateful_rig.ready(cluster, [alone])
    database = stateful_rig.system(cluster, space)
    leader = await_primary(database, 60)
    with database.sql(leader) as sql:
        sql("CREATE DATABASE shop")
    with database.sql(leader, "shop") as sql:
        for statement in ROWS.split(";"):
            sql(statement.strip())
    found = Vault(cluster, space, database)
    values = {"postgres": postgres_image}
    for mutant in (GOOD, *MUTANTS.values()):
        for one in renamed(mutant, ("backup", "dumps"), space, values, POSTGRES_SYSTEM.fixtures):
            status = one.pop("status", None)
            if one["kind"] == "CronJob":  # its real controller runs none of them while the tests do
                one["spec"]["schedule"] = f"15 {(clock.wall().hour + 12) % 24} * * *"
            cluster.apply([one])
            if status:  # written as the controller writes it
                path = {"subresource": "status"}
                cluster.resource("batch/v1", "CronJob").patch(
                    one["metadata"]["name"], {"status": status}, space, **path
                )
    found.run_once(["backup-good", "backup-job-fails", "backup-file-is-empty"])
    yield found
    cluster.delete_namespace(space, wait=False)


@pytest.mark.parametrize("check", CHECKS)
def test_a_good_backup_passes(check: str, vault: Vault, matrix: Matrix) -> None:
    """The job's last run succeeded; a dump that it makes brings every table back, also one that is written to."""
    found = vault.of(check, GOOD)
    matrix.put(check, "applications/good", verdict(found))
    assert verdict(found) == "passed", format_findings(found)
    if check == "RST-APP-001":
        seen = {f.subject.rpartition(" ")[2]: f.seen for f in found if str(f.verdict) == "passed"}
        assert set(seen) == {"public.orders", "public.payments", "public.visits"}
        assert "unchanged rows were restored" in seen["public.visits"], seen
    else:
        assert str(vault.plan(GOOD)) in map(
            str, backup_cronjobs.plans_to_check(vault.cluster, [])
        ), "it is not found by its name"


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails_its_check(mutant: Mutant, vault: Vault, matrix: Matrix) -> None:
    """Each of these jobs looks well to somebody; the check fails, and says why."""
    (check,) = mutant.checks
    found = vault.of(check, mutant)
    matrix.put(check, f"applications/{mutant.name}", verdict(found))
    assert verdict(found) == "failed", format_findings(found)
    detection.assert_detected(mutant, {check: found}, {str(vault.plan(mutant)): "shop/backup"})


def test_a_dump_that_is_not_restored_is_weighed(vault: Vault) -> None:
    """As of another database, or of a job that also writes elsewhere: its own claim is read, and an empty file seen."""
    alone = [
        vault.plan(one).model_copy(update={"claim_only": False}) for one in (GOOD, MUTANTS[EMPTY])
    ]
    judge = Judge()
    dumps.restore(judge, vault.cluster, alone)
    seen = [str(f.verdict) for f in judge.findings]
    assert seen == ["not evaluated", "not evaluated", "failed", "not evaluated"], format_findings(
        judge.findings
    )
    assert "has 0 bytes" in judge.findings[2].seen


def test_a_killed_trial_leaves_nothing(vault: Vault, tmp_path: Path) -> None:
    """SIGKILL while the application's job runs: its job and claim tell whose they are, and one `recover` removes them;
    of the trials that ended nothing is left either."""
    eventually(lambda: vault.ours() == {}, what="nothing is left of earlier trials", timeout=120)
    state = vault.cluster.state
    order = f"vault=context,kubeconfig={state.kubeconfig},ceiling=disrupt,uid={vault.cluster.capabilities.uid}"
    plan = vault.plan(GOOD).model_dump_json()
    words = [sys.executable, "-c", DRIVER, str(tmp_path), order, plan]
    driver = processes.start(
        words, log=tmp_path / "driver.log", cwd=kind_clusters.ROOT, die_with_parent=True
    )
    try:
        eventually(
            lambda: (
                driver.code is not None or any(name.startswith("Job ") for name in vault.ours())
            ),
            what="the trial's job is there",
            timeout=300,
            interval=0.05,
        )
    finally:
        driver.signal(9)
        driver.wait(10)
    left = vault.ours()
    assert {name.split()[0] for name in left} >= {"Job", "PersistentVolumeClaim"}, (
        tmp_path / "driver.log"
    ).read_text()
    for name, labels in left.items():
        assert {LABEL_RUN, LABEL_OWNER, LABEL_EXPIRES} <= labels.keys(), (
            f"{name}: {json.dumps(labels)}"
        )
    assert [result.remains for result in kind_clusters.recovered(tmp_path) if result.remains] == []
    assert vault.ours() == {}
