"""The set-up of Velero's backups. Velero does not run: the test writes its status and its store."""

from __future__ import annotations

import gzip
import io
import json
import tarfile
from datetime import timedelta
from pathlib import Path
from tempfile import mkdtemp

from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.systems.velero.archive import API
from pytest_k8sha.systems.velero.backup_checks import SCHEDULE
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan
from tests.integration.helpers.statuses import schemaless_crd
from tests.properties.helpers.backup_setups import VAULT
from tests.properties.helpers.core_setups import VELERO_KINDS
from tests.properties.helpers.setups import MUTANTS, Setup

NAMESPACES = ["vault", "cellar"]
RETENTION = timedelta(days=30)
TIME = "%Y-%m-%dT%H:%M:%SZ"
SAVED_VOLUME = {
    "pvcNamespace": "cellar",
    "pvcName": "wine",
    "backupMethod": "NativeSnapshot",
    "result": "succeeded",
}
BROKEN_BACKUP = Mutant(
    name="broken-backup",
    title="The backup lacks Secrets and volume data, a hook failed, and the bucket is unavailable",
    checks=["RST-VEL-001", "RST-VEL-002", "RST-VEL-005", "RST-VEL-007"],
    patch=[
        Change(kind="BackupStorageLocation", patch={"status": {"phase": "Unavailable"}}),
        Change(kind="Backup", patch={"status": {"hookStatus": {"hooksFailed": 1}}}),
        Change(kind="Backup", patch={"spec": {"excludedResources": ["secrets"]}}),
        Change(kind="Backup", patch={"spec": {"snapshotVolumes": False}}),
    ],
)


class Store:
    """A folder with the files of the Backup ``good``."""

    def __init__(self, lab, _stack):
        self._cluster = lab.cluster
        clock.pause(2)  # an object of the same second counts as younger than the backup

    def load(self, case):
        folder = Path(mkdtemp(dir=self._cluster.private))
        self._write_backup(folder / "backups" / "good")

        store = {"name": "velero", "folder": folder, "retention": RETENTION.total_seconds()}
        changes = case.mutant.plan if case.mutant else {}
        self.plan = VeleroPlan.model_validate({"store": store, "namespaces": NAMESPACES, **changes})

    def _write_backup(self, folder):
        now = clock.wall()
        validated = {"status": {"lastValidationTime": f"{now:{TIME}}"}}
        self._cluster.resource(API, "BackupStorageLocation").patch("default", validated, "velero")

        obj = self._cluster.resource(API, "Backup").get("good", "velero")
        obj["status"].update(
            startTimestamp=f"{now:{TIME}}",
            completionTimestamp=f"{now:{TIME}}",
            expiration=f"{now + RETENTION:{TIME}}",
        )
        folder.mkdir(parents=True)
        (folder / "velero-backup.json").write_text(json.dumps(obj))

        volumes = [SAVED_VOLUME] if obj["spec"].get("snapshotVolumes", True) else []
        content = gzip.compress(json.dumps(volumes).encode())
        (folder / "good-volumeinfo.json.gz").write_bytes(content)

        self._write_archive(folder / "good.tar.gz", obj["spec"].get("excludedResources", []))

    def _write_archive(self, path, excluded):
        objects, _ = backup.inventory(self._cluster)
        with tarfile.open(path, "w:gz") as archive:
            for key, obj in objects.items():
                resource = self._cluster.resource(obj["apiVersion"], key.kind).kind.qualified
                namespace = key.name if key.kind == "Namespace" else key.namespace
                if namespace not in NAMESPACES or resource in excluded:
                    continue

                scope = f"namespaces/{key.namespace}" if key.namespace else "cluster"
                content = json.dumps(obj).encode()
                entry = tarfile.TarInfo(f"resources/{resource}/{scope}/{key.name}.json")
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))


def _after_one_run(mutant):
    """Makes the mutant's Schedule the only one, and gives it a Backup, so that it has no other fault."""
    (schedule,) = (obj for obj in mutant.overlay if obj["kind"] == "Schedule")
    name = name_of(schedule)
    completed = {
        "apiVersion": API,
        "kind": "Backup",
        "metadata": {"name": name, "namespace": "velero", "labels": {SCHEDULE: name}},
        "spec": {"ttl": "720h0m0s", **schedule["spec"]["template"]},
        "status": {"phase": "Completed", "startTimestamp": "${now}"},
    }

    others = [obj for obj in mutant.overlay if obj["apiVersion"] != API]
    return Mutant(
        name=mutant.name,
        title=mutant.title,
        checks=["RST-VEL-004"],
        patch=[Change(kind="Schedule", delete=True)],
        overlay=[*others, {**schedule, "status": {"phase": "Enabled"}}, completed],
        plan={"namespaces": mutant.plan["namespaces"]},
    )


SCHEDULES = [m for m in MUTANTS.values() if m.suite == "velero" and "RST-VEL-004" in m.checks]
SETUPS = [
    Setup(
        "velero-backups",
        [BROKEN_BACKUP, *map(_after_one_run, SCHEDULES)],
        [VAULT, Path(__file__).with_name("velero.yaml")],
        [schemaless_crd("velero.io", kind) for kind in VELERO_KINDS],
        {
            "velero_plan": lambda lab: lab.environment.plan,
            "private_folder": lambda lab: lab.cluster.private,
        },
        environment=Store,
        shares_fixtures=True,
        reads_every_kind=True,
    )
]
