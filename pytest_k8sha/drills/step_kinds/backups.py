"""Implements the snapshot and restore steps."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from hashlib import file_digest, sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.monitor import UNKNOWN
from pytest_k8sha.drills.step_kinds import etcd_snapshots
from pytest_k8sha.experiments.backups.manifests import backup as manifests
from pytest_k8sha.experiments.backups.manifests import completeness, selection
from pytest_k8sha.experiments.backups.manifests.apply import is_restorable
from pytest_k8sha.experiments.backups.manifests.restore import ManifestRestore
from pytest_k8sha.experiments.backups.restore import driver
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.drills.spec import DrillStep, Restore, Snapshot
    from pytest_k8sha.systems.etcd.restore_result import ExaminedSnapshot


@dataclass(frozen=True)
class _Backup:
    """A backup. ``period`` is when it was taken, if known. ``content`` is a snapshot of etcd, or else a
    backup of manifests. The drill has created its ``own_namespaces``."""

    content: Any
    period: tuple[datetime, datetime] | None = None
    is_etcd: bool = False
    from_local_cluster: bool = False
    own_namespaces: frozenset[str] = frozenset()

    @property
    def details(self) -> dict[str, object]:
        if not self.is_etcd:
            digest = sha256(json.dumps(self.content.digests, sort_keys=True).encode())
        else:
            with self.content.path.open("rb") as file:
                digest = file_digest(file, sha256)

        started = (
            {"backup started": self.period[0].isoformat(timespec="seconds")} if self.period else {}
        )
        return {"backup": self.content.path.name, "sha256": digest.hexdigest(), **started}


class Backups:
    """The snapshots of a drill. They contain every Secret, so they stay in the run's private folder and are deleted
    with it."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._snapshots: dict[str, _Backup] = {}

    def snapshot(self, step: DrillStep, snapshot: Snapshot) -> StepOutcome:
        """Takes a backup, and keeps it under its name for a later restore step."""
        cluster = self._context.environment.cluster(step.cluster)
        start = self._context.recorder.wall()
        is_etcd = snapshot.of == "etcd"
        content: ExaminedSnapshot | manifests.Backup
        if is_etcd:
            content, outcome = etcd_snapshots.take(cluster)
            if outcome.verdict is not Verdict.PASSED:
                return outcome
            namespaces = set()
        else:
            content = manifests.make(cluster, cluster.private / nonce("backup"))
            outcome = StepOutcome(f"{len(content.objects)} objects")
            namespaces = {key.namespace for key in content.objects if key.namespace}

        backup = self._snapshots[snapshot.name] = _Backup(
            content,
            (start, self._context.recorder.wall()),
            is_etcd,
            sealing.is_local(cluster.state),
            frozenset(filter(cluster.guard.owns, namespaces)),
        )
        return replace(outcome, details=backup.details)

    def restore(self, step: DrillStep, source: Restore) -> StepOutcome:
        """Restores a backup. The recovery from the restore is measured like that from a fault.

        Without a ledger, the age of the backup counts as the data loss.
        """
        context = self._context
        cluster = context.environment.cluster(step.cluster)
        backup = self._read(cluster, source)
        fault = Fault(step.name, clock.now(), clock.now())
        if context.armed:
            context.monitor.mark(fault)
            context.fault = context.fault or fault

        if not backup.is_etcd:
            outcome = _restore_manifests(cluster, backup, source, step.namespace)
        else:
            for experiment in context.experiments:
                if experiment.cluster is cluster and experiment.spec.spec.members:
                    experiment.mark_undone()  # the restore replaces the lost members
            outcome = etcd_snapshots.restore(cluster, backup.content)

        if (
            context.armed
            and context.fault
            and context.monitor.writes is None
            and outcome.verdict is Verdict.PASSED
        ):
            context.monitor.data_losses.append(self._age(backup, context.fault))
            context.recorder.event("data complete", outcome.summary)

        return replace(outcome, details=backup.details | outcome.details)

    def _read(self, cluster: Cluster, source: Restore) -> _Backup:
        """Returns the backup that a restore step names: a file, or the result of an earlier step."""
        folder = self._context.drill.path.parent
        if source.etcd:
            return _Backup(etcd_snapshots.read(cluster, folder / source.etcd), is_etcd=True)

        if source.manifests:
            backup = manifests.read(folder / source.manifests)
            if not backup.about:
                return _Backup(backup)
            about = manifests.About.model_validate(backup.about)
            # The backup's times are in whole seconds, so it may have ended up to a second later.
            return _Backup(backup, (about.started, about.completed + timedelta(seconds=1)))
        if source.snapshot not in self._snapshots:
            raise Inconclusive("this run has not taken the snapshot", value=source.snapshot)

        return self._snapshots[source.snapshot]

    def _age(self, backup: _Backup, fault: Fault) -> tuple[Interval, str]:
        """Returns the bounds of the backup's age at the fault in seconds, and how they were found."""
        if backup.period is None:
            return UNKNOWN, "the backup does not say when it was taken"

        backup_start, backup_end = backup.period
        fault_start = self._context.recorder.wall(fault.start)
        fault_end = self._context.recorder.wall(fault.end or fault.start)
        age = Interval(
            (fault_start - backup_end).total_seconds(), (fault_end - backup_start).total_seconds()
        )
        if age.hi < 0:
            return UNKNOWN, "the backup was taken after the fault"

        return age.at_least(0.0), "age of the backup at the fault"


def _restore_manifests(
    cluster: Cluster, backup: _Backup, source: Restore, namespace: str
) -> StepOutcome:
    """Restores the objects of one namespace, or of all, compares them with the backup, and waits until they work."""
    existing, _ = manifests.inventory(cluster)
    objects = {key: obj for key, obj in backup.content.objects.items() if is_restorable(obj)}
    if namespace:
        objects = selection.of_namespace(objects, namespace, existing)

    if not objects:
        summary = f"the backup holds no object of {namespace or 'any namespace'}"
        return StepOutcome(summary, Verdict.FAILED)

    # The cluster outlives the drill, which removes the objects that carry its label.
    if cluster.guard.journal:
        for key, obj in objects.items():
            if key not in existing:
                objects[key] = cluster.guard.stamp(obj)

    selected = replace(backup.content, objects=objects)
    method = ManifestRestore(selected, cluster, own_namespaces=backup.own_namespaces)
    # Between local clusters, the drill defines the nodes. Added ones would hide a standby that is too small.
    destination = Destination(cluster, simulate=not backup.from_local_cluster)
    opt_out = "set `isolated: false` under `restore` in the drill"
    exemptions = Exemptions(source.allow_kinds, source.isolated, opt_out)
    restore = driver.Restore(method, destination, exemptions).run()

    counts = restore.comparison.counts
    equal = completeness.Class.EQUAL
    summary = f"{counts[equal]} of {len(objects)} objects are restored and equal"
    details: dict[str, Any] = {str(name): counts[name] for name in (equal, *completeness.FAILING)}
    details |= {str(key): note for key, note in method.adapted.notes.items()}
    return StepOutcome(summary, details=details).with_findings(restore.findings())
