"""Looks for scheduled snapshots of the etcd of a self-managed control plane. Read-only."""

from __future__ import annotations

import re
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.coverage.cronjobs import NAMED
from pytest_k8sha.checks.restore.coverage.jobs.inputs import change_since_success
from pytest_k8sha.checks.restore.coverage.recency import recency
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.extension import Cause, Finding, ObjectRef, check
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.models.nodes import node_roles
from pytest_k8sha.systems.etcd import other_datastores

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import RestorePlan
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

_ETCD = ObjectRef.for_name("etcd")
_DATASTORE = ObjectRef.for_name("the cluster's datastore")
_UNKNOWN = "datastore-backup-unknown"
_SAVES_SNAPSHOT = re.compile(
    r"etcdctl\b.*\bsnapshot\s+save|cluster-backup\.sh|etcd-snapshot\s+save|talosctl\b.*\betcd\s+snapshot",
    re.DOTALL,
)
_NAMED_AS_BACKUP = re.compile(r"(etcd|talos).*(backup|snapshot)|(backup|snapshot).*etcd")
_OPERATED_BY_VENDOR = frozenset({"openshift-azure-operator", "openshift-backplane"})
"""Namespaces of the managed OpenShift services, whose control plane nodes are visible but not the user's."""


@check(
    "RST-ETC-009",
    "A self-managed control plane has scheduled snapshots of etcd",
    severity="high",
    impact="observe",
    why="etcd holds every object of the cluster. Its members do not bring back what was deleted or corrupted.",
    remedy="Schedule snapshots of etcd, and copy them out of the cluster.",
    controls=BACKUP,
    causes=[
        Cause(
            "no-etcd-backup",
            "loss",
            "No backup of etcd is visible in {object}; one that a host or an outside tool makes cannot be seen",
            object="cluster",
        ),
        Cause(
            "no-recent-etcd-backup",
            "loss",
            "{object} {has|have} not backed up etcd on schedule",
            code="backup-overdue",
        ),
    ],
    reads=["cronjobs.batch", "jobs.batch", "namespaces", "nodes", "pods"],
    needs_cluster="the nodes of the control plane",
    tags=["datastore-backup"],
)
def check_schedule(cluster: ConnectedCluster, judge: Judge, restore_plan: RestorePlan) -> None:
    """The check passes if a CronJob saves a snapshot on a control plane node, and has succeeded recently. It does not
    show where the snapshot goes, or that it restores. A timer on a host is not visible: name its snapshot in the
    restore plan, or accept the finding.

    k3s, RKE2, RKE and kOps take snapshots themselves, and are skipped, unless k3s or RKE2 has them turned off. So is a
    CronJob that is only named like a backup of etcd. Managed control planes, kind and local clusters need none.
    A CronJob is also skipped if it has changed since its last success, as in [RST-COV-001](#rst-cov-001).

    Control plane nodes without a visible etcd fail too, such as k3s with SQLite, MicroK8s, or a cluster with an
    external datastore. k0s, k3s and RKE2 are skipped if their servers are not nodes.
    """
    if restore_plan.etcd.snapshot:
        judge.not_applicable(_ETCD, "the restore plan names a snapshot, which RST-ETC-002 checks")
        return

    judge.add(judge_schedules(ClusterObjects(cluster)))


def judge_schedules(objects: ClusterObjects) -> list[Finding]:
    """Raises `NotEvaluated` if the cluster shows no etcd that its owner would have to back up."""
    # A cluster of kind is disposable.
    nodes = [node for node in objects.list("", "Node") if not _is_of_kind(node)]
    members = _member_nodes(objects, nodes)
    servers = other_datastores.servers(nodes)
    namespaces = set(map(name_of, objects.list("", "Namespace")))
    is_self_managed = members or servers or other_datastores.has_hidden_servers(nodes)
    if not is_self_managed or namespaces & _OPERATED_BY_VENDOR:
        raise NotEvaluated("no node runs a control plane that you would have to back up")

    cronjobs = filter(_may_back_up_etcd, objects.list("batch", "CronJob"))
    findings = [_judge_cronjob(objects, job) for job in cronjobs if not job["spec"].get("suspend")]
    if findings:
        return findings

    if not members:
        return [_without_etcd(servers)]

    if any(map(_takes_snapshots, members)):
        reason = "its distribution takes snapshots by default; whether they succeed and leave the nodes is not checked"
        return [Finding.skipped(_ETCD, reason, code=_UNKNOWN)]

    remedy = f"{_first_step(members[0])}, and copy the files out of the cluster. If that is done already, accept this"
    seen = "no active CronJob saves a snapshot, and the distribution takes none"
    return [Finding.failed(_ETCD, seen, code="no-snapshot-schedule", remedy=remedy)]


def _without_etcd(servers: list[Object]) -> Finding:
    if not servers:
        reason = "the servers of its distribution are not nodes, so their backups are not visible"
        return Finding.skipped(_DATASTORE, reason, code=_UNKNOWN)

    first_step = other_datastores.first_step(servers[0])
    return Finding.failed(
        _DATASTORE,
        "no node shows an etcd member, and no active CronJob backs up another datastore",
        code="no-snapshot-schedule",
        remedy=f"{first_step}, and keep the files outside the cluster. If that is done already, accept this",
        title="No backup of the datastore is visible in {object}; one that a host or an outside tool makes cannot "
        "be seen",
    )


def _is_of_kind(node: Object) -> bool:
    return str(value_at(node, "spec.providerID")).startswith("kind://")


def _member_nodes(objects: ClusterObjects, nodes: list[Object]) -> list[Object]:
    """Returns the nodes that run etcd."""
    pods = objects.list("", "Pod")
    hosts = {pod["spec"].get("nodeName") for pod in pods if node_roles.component_of(pod) == "etcd"}
    return [node for node in nodes if name_of(node) in hosts or node_roles.runs_etcd(node)]


def _may_back_up_etcd(cronjob: Object) -> bool:
    # The chart of an application's own etcd has such a CronJob too, but it runs anywhere, and mounts no host path.
    is_for_application = labels_of(cronjob).get("app.kubernetes.io/name") == "etcd"
    if is_for_application and not _uses_host(cronjob):
        return False

    name = f"{cronjob['metadata']['namespace']}/{name_of(cronjob)}"
    is_named = bool(_NAMED_AS_BACKUP.search(name))
    return _saves_snapshot(cronjob) or is_named or _mounts_datastore(cronjob)


def _mounts_datastore(cronjob: Object) -> bool:
    paths = [
        value_at(item, "hostPath.path") or "" for item in _pod_spec(cronjob).get("volumes", ())
    ]
    is_mounted = any(path.startswith(other_datastores.FOLDERS) for path in paths)
    return is_mounted and bool(NAMED.search(name_of(cronjob)))


def _pod_spec(cronjob: Object) -> Object:
    return value_at(cronjob, "spec.jobTemplate.spec.template.spec") or {}


def _saves_snapshot(cronjob: Object) -> bool:
    spec = _pod_spec(cronjob)
    containers = [*spec.get("initContainers", ()), *spec.get("containers", ())]
    return any(_SAVES_SNAPSHOT.search(" ".join(command_line(item))) for item in containers)


def _uses_host(cronjob: Object) -> bool:
    """The etcd of a control plane listens on its host, which also has the client certificates."""
    spec = _pod_spec(cronjob)
    return bool(spec.get("hostNetwork")) or any(
        "hostPath" in item for item in spec.get("volumes", ())
    )


def _judge_cronjob(objects: ClusterObjects, cronjob: Object) -> Finding:
    last_success = value_at(cronjob, "status.lastSuccessfulTime") or ""
    created = cronjob["metadata"]["creationTimestamp"]
    result = recency(objects, cronjob["spec"]["schedule"], last_success=last_success, since=created)

    if result.is_overdue:
        remedy = "read the log of its last Job, correct the error, and run it once"
        return Finding.failed(cronjob, result.problem, code="backup-overdue", remedy=remedy)
    problem = result.problem or change_since_success(objects, cronjob)
    if problem:
        return Finding.skipped(cronjob, problem, code=_UNKNOWN)
    if not (_saves_snapshot(cronjob) and _uses_host(cronjob)):
        reason = "it may back up the cluster's datastore, but its pod does not show that"
        return Finding.skipped(cronjob, reason, code=_UNKNOWN)
    return Finding.passed(cronjob, f"it saves a snapshot, and last succeeded at {last_success}")


def _has_snapshots_disabled(node: Object) -> bool:
    following = dict(pairwise([*other_datastores.server_arguments(node), ""]))
    return following.get("--etcd-disable-snapshots", "false") != "false"


def _takes_snapshots(node: Object) -> bool:
    version = str(value_at(node, "status.nodeInfo.kubeletVersion"))
    if "+k3s" in version or "+rke2" in version:
        return not _has_snapshots_disabled(node)

    keys = (*labels_of(node), *annotations_of(node))
    return any(key.startswith(("kops.k8s.io/", "rke.cattle.io/")) for key in keys)


def _first_step(node: Object) -> str:
    if _has_snapshots_disabled(node):
        return "remove etcd-disable-snapshots from the configuration of each server"
    if "node.openshift.io/os_id" in labels_of(node):
        return "schedule /usr/local/bin/cluster-backup.sh on one control plane node"
    if str(value_at(node, "status.nodeInfo.osImage")).startswith("Talos"):
        return "schedule `talosctl etcd snapshot`"
    return "schedule `etcdctl snapshot save` on one control plane node"
