"""Runs the backup CronJobs of one database product, and restores the dumps that they store (RST-APP-002).

jobs = DumpTrials(cluster, namespace)
good = jobs.add(cronjob, "good", "mysqldump -A | gzip > /dumps/$(date +%s).sql.gz")
empty = jobs.add(cronjob, "empty", "false | gzip > /dumps/$(date +%s).sql.gz")
jobs.run(good, empty)
assert codes(jobs.restore(good)) == set()
assert codes(jobs.restore(empty)) == {"dump-empty"}
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.restore import backup_cronjobs
from pytest_k8sha.checks.restore.databases import stored_dumps
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases.named import NamedDatabase
from tests.kind.databases.database_trials import figure

PROVABLE_AFTER = stored_dumps.MARGIN + 2
"""Seconds that rows must be older than a job for the check to fail a dump that lacks them."""


def codes(judge: Judge) -> set[str]:
    """Returns the cause codes of the failed findings, and the text of each inconclusive one. Empty means passed."""
    unsure = {
        f"inconclusive: {f.subject}: {f.seen}"
        for f in judge.findings
        if f.verdict is Verdict.INCONCLUSIVE
    }
    problems = unsure | {
        finding.code for finding in judge.findings if finding.verdict is Verdict.FAILED
    }
    assert problems or judge.conclude()[0] is Verdict.PASSED, judge.findings
    return problems


def concurrently(restore: Callable[[str], Judge], names: Iterable[str]) -> dict[str, Future[Judge]]:
    """Runs ``restore`` for each name, three at a time, because a restore mostly waits for its pod. Returns when all
    have ended; an error is raised only for the test that asks for that result."""
    with ThreadPoolExecutor(3) as pool:
        return {name: pool.submit(restore, name) for name in names}


@dataclass
class DumpTrials:
    """Backup jobs in the namespace of a running database. They are removed with the namespace."""

    cluster: Cluster
    namespace: str

    def add(self, cronjob: Object, name: str, script: str = "", **plan: Any) -> ApplicationPlan:
        """Creates a copy of a CronJob that is never due, and returns its plan with the keys ``plan``.

        ``script`` replaces the command of its first container. The job's claim is created if necessary, and the copy
        sees only the folder ``name`` of it.
        """
        cronjob = copy.deepcopy(cronjob)
        cronjob["metadata"] = {"name": f"backup-{name}", "namespace": self.namespace}
        cronjob["spec"]["schedule"] = f"15 {(clock.wall().hour + 12) % 24} * * *"
        cronjob.pop("status", None)
        spec = pod_spec_of(cronjob)
        container, volume = (
            spec["containers"][0],
            next(v for v in spec["volumes"] if "persistentVolumeClaim" in v),
        )
        if script:
            container.update(command=["sh", "-ec", script], args=[])
        next(mount for mount in container["volumeMounts"] if mount["name"] == volume["name"])[
            "subPath"
        ] = name
        claims, claim = (
            self.cluster.resource("v1", "PersistentVolumeClaim"),
            volume["persistentVolumeClaim"],
        )
        if claims.find(claim["claimName"], self.namespace) is None:
            size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
            claims.create({"metadata": {"name": claim["claimName"]}, "spec": size}, self.namespace)
        self.cluster.apply([cronjob])
        keys = {
            "cronjob": f"backup-{name}",
            "claim": claim["claimName"],
            "prefix": f"{name}/",
            **plan,
        }
        return ApplicationPlan(namespace=self.namespace, **keys)

    def run(self, *plans: ApplicationPlan) -> None:
        """Runs each CronJob once, as its controller would, and asserts that all jobs report success."""
        jobs = self.cluster.resource("batch/v1", "Job")
        names = []
        for plan in plans:
            cronjob = self.cluster.resource("batch/v1", "CronJob").get(plan.cronjob, self.namespace)
            owner = {
                "apiVersion": "batch/v1",
                "kind": "CronJob",
                "name": plan.cronjob,
                "controller": True,
            }
            owners = [{**owner, "uid": cronjob["metadata"]["uid"]}]
            metadata = {"generateName": f"{plan.cronjob}-", "ownerReferences": owners}
            job = jobs.create(
                {"metadata": metadata, "spec": cronjob["spec"]["jobTemplate"]["spec"]},
                self.namespace,
            )
            names.append(job["metadata"]["name"])
        for name in names:
            end = eventually(
                lambda name=name: finished_condition(jobs.get(name, self.namespace)) or {},  # type: ignore[misc]
                what=f"job {name} ends",
                timeout=400,
            )
            assert end["type"] == "Complete", f"job {name}: {backup_cronjobs.why(end)}"

    def restore(
        self, plan: ApplicationPlan, rto: float = 600.0, named: Sequence[NamedDatabase] = ()
    ) -> Judge:
        """Runs the check for one application, and prints the dump's size, age and restore time."""
        judge = Judge(rule="RST-APP-002")
        stored_dumps.restore(judge, self.cluster, [plan], rto, named)
        for row in judge.tables.get(stored_dumps.TABLE, []):
            figure(" | ".join(map(str, row.values())))
        return judge
