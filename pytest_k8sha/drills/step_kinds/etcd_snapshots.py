"""Takes and restores etcd snapshots for the ``snapshot`` and ``restore`` steps of a drill."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.context import StepOutcome
from pytest_k8sha.experiments.backups.outcome.waiting import await_outcome, read_state
from pytest_k8sha.experiments.backups.plan import EtcdPlan
from pytest_k8sha.systems.etcd.gateway import Gateway
from pytest_k8sha.systems.etcd.restore import new_snapshot, restorable, restore_members

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster
    from pytest_k8sha.systems.etcd.restore_result import ExaminedSnapshot


def take(cluster: Cluster) -> tuple[ExaminedSnapshot, StepOutcome]:
    """Saves a snapshot in the cluster's private folder, and verifies it with a trial restore."""
    gateways = Gateway.all_of(cluster.storage.access)
    snapshot, difference = new_snapshot(
        cluster, EtcdPlan(), cluster.storage, gateways, cluster.private
    )
    if difference:
        return snapshot, StepOutcome(
            f"a trial restore of the snapshot differs from etcd: {difference}", Verdict.FAILED
        )

    summary = f"{len(snapshot.content)} keys at revision {snapshot.revision}; a trial restore has them all"
    return snapshot, StepOutcome(summary)


def read(cluster: Cluster, path: Path) -> ExaminedSnapshot:
    """Returns the snapshot in a file. Raises `Inconclusive` if it cannot be restored on this cluster."""
    return restorable(cluster, EtcdPlan(snapshot=path), cluster.storage, path)


def restore(cluster: Cluster, snapshot: ExaminedSnapshot) -> StepOutcome:
    """Replaces the data of all members, including those that a fault has stopped."""
    gateways = Gateway.all_of(cluster.storage.access)
    members = restore_members(
        cluster, EtcdPlan(), cluster.storage, gateways, snapshot, snapshot.revision
    )
    differences = [f"{member.name}: {member.difference}" for member in members if member.difference]
    if differences:
        return StepOutcome(
            f"etcd differs from the snapshot: {'; '.join(differences)}", Verdict.FAILED
        )

    summary = f"each of {len(members)} members has all {len(snapshot.content)} keys of the snapshot"
    findings = await_outcome(cluster, read_state(cluster).objects, simulate=False)
    return StepOutcome(summary).with_findings(findings)
