"""The set-ups of the backups that a restore plan names, and of the CronJobs that make backups."""

from __future__ import annotations

from pathlib import Path
from tempfile import mkdtemp

import pytest

from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.systems import k8up, volsync
from pytest_k8sha.systems.etcd import restore, snapshot
from tests.integration.helpers import s3
from tests.integration.whatif.helpers.source_objects import workload
from tests.mutants.setups import GOOD_PLAN, Setups
from tests.properties.helpers.setups import FIXTURES, MUTANTS, Setup, mutants_of, named_mutants

VAULT = FIXTURES / "restore" / "vault.yaml"
GOOD = Mutant(
    title="Every kind of backup is intact",
    checks=["RST-ETC-001"],
    plan={**GOOD_PLAN, "etcd": {"snapshot": "${folder}/snapshot.db"}},
)


class Backups(Setups):
    """Backs up the lab's cluster once. Each case gets a copy of the backups, which its mutant damages."""

    def __init__(self, lab, stack):
        super().__init__(Path(mkdtemp(dir=lab.cluster.private)), lambda: lab.cluster)
        stack.callback(self.close)
        s3.use_credentials(stack.enter_context(pytest.MonkeyPatch.context()))

        self._cluster = lab.cluster
        snapshot.take(lab.cluster.storage, self._folder / "snapshot.db")
        clock.pause(2)  # an object of the same second counts as younger than the backup
        backup.make(lab.cluster, self._folder / "manifests")

    @property
    def backups(self):
        return self._folder

    snapshots = backups

    def load(self, case):
        folder = Path(mkdtemp(dir=self._folder))
        options = self.restore(case.mutant or GOOD, folder)
        self.plan = plan.load(Path(options["restore"]))

        # This starts etcd, and depends only on the file.
        path = self.plan.etcd.snapshot
        if path:
            place = Path(mkdtemp(dir=folder))
            self.etcd_snapshot = restore.examine(self._cluster.storage.tools, path, place)


def _damaged_backups():
    """Returns the mutants of the restore suite that need no second cluster."""
    mutants = [m for m in MUTANTS.values() if (m.suite, m.base) == ("restore", "good")]
    return [mutant for mutant in mutants if "RST-MAN-004" not in mutant.checks]


def _undeclared_call():
    """The other mutants of RST-BIA-001 fail without any object of the cluster."""
    variable = {"name": "COUNTER_URL", "value": "http://counter.vault.svc"}
    pod = {"containers": [{"name": "app", "image": "app:1", "env": [variable]}]}
    return Mutant(
        name="bia-undeclared-call",
        title="The shop calls a Service that the impact analysis omits",
        checks=["RST-BIA-001"],
        overlay=[workload("Deployment", "vault/shop", pod, replicas=1)],
        plan={"bia": GOOD_PLAN["bia"]},
    )


def _backup_tool(name, system):
    crds = manifests.load([system.fixtures / "crd.yaml"])
    return Setup(name, mutants_of("coverage", name), [system.fixtures / f"{name}.yaml"], crds)


SETUPS = [
    Setup(
        "backups",
        [*_damaged_backups(), _undeclared_call()],
        [VAULT],
        fixtures={
            "restore_plan": lambda lab: lab.environment.plan,
            "etcd_snapshot": lambda lab: lab.environment.etcd_snapshot,
            "private_folder": lambda lab: lab.cluster.private,
        },
        environment=Backups,
        shares_fixtures=True,
        reads_every_kind=True,
    ),
    Setup(
        "backup-job",
        named_mutants("applications", "job-fails-unseen", "job-suspended", "job-too-old"),
        [Path(__file__).with_name("backup_job.yaml")],
    ),
    _backup_tool("volsync", volsync.SYSTEM),
    _backup_tool("k8up", k8up.SYSTEM),
]
