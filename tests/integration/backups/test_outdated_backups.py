"""A backup counts only while its settings stand. Runs the command on a real control plane; no backup tool runs."""

from __future__ import annotations

import json
import time  # noqa: TID251 - written as a user would
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.integration.helpers.commands import Home
from tests.integration.helpers.user_lab import Lab, Object, claim, definition, make

KINDS = {
    "volsync.backube": ["ReplicationSource"],
    "k8up.io": ["Schedule", "Backup", "Snapshot"],
    "longhorn.io": ["RecurringJob", "Volume", "BackupTarget"],
    "postgresql.cnpg.io": ["Cluster", "ScheduledBackup", "Backup"],
    "velero.io": ["Schedule", "Backup", "BackupStorageLocation", "VolumeSnapshotLocation"],
    "policy.networking.k8s.io": ["AdminNetworkPolicy"],
}
NIGHTLY = "0 1 * * *"
REPOSITORY = "s3:https://s3.amazonaws.com/vault"


def volsync(space: str) -> list[Object]:
    restic = {"repository": "store", "copyMethod": "Direct"}
    spec = {"sourcePVC": "files", "trigger": {"schedule": NIGHTLY}, "restic": restic}
    values = {"RESTIC_REPOSITORY": f"{REPOSITORY}/{space}", "AWS_SECRET_ACCESS_KEY": "first"}
    return [
        *claim(space),
        *claim(space, "spare"),
        make("v1/Secret", "store", stringData=values),
        make(
            "volsync.backube/v1/ReplicationSource", "a", spec=spec, status={"lastSyncTime": "NOW"}
        ),
    ]


def k8up(space: str) -> list[Object]:
    backend = {"s3": {"endpoint": "https://s3.amazonaws.com", "bucket": "vault"}}
    snapshot = {"date": "NOW", "paths": ["/data/files"], "repository": REPOSITORY}
    spec = {"backend": backend, "backup": {"schedule": NIGHTLY}}
    return [
        *claim(space),
        make("k8up.io/v1/Schedule", "a", spec=spec),
        make("k8up.io/v1/Snapshot", "a", spec=snapshot),
    ]


def longhorn(space: str) -> list[Object]:
    target = {"backupTargetURL": "nfs://10.9.9.9:/first"}
    job = {"task": "backup", "groups": ["default"], "cron": NIGHTLY}
    return [
        *claim(space, driver="driver.longhorn.io"),
        make("longhorn.io/v1/BackupTarget", space, spec=target, status={"available": True}),
        make("longhorn.io/v1/RecurringJob", "a", spec=job),
        make(
            "longhorn.io/v1/Volume",
            f"{space}-files",
            spec={"backupTargetName": space},
            status={"lastBackupAt": "NOW"},
        ),
    ]


def postgres(space: str) -> list[Object]:
    volume, data = claim(space)
    data["metadata"]["labels"] = {"cnpg.io/cluster": "a"}
    login = {"secretAccessKey": {"name": "store", "key": "login"}}
    archive = {"destinationPath": f"s3://{space}", "s3Credentials": login}
    spec = {"instances": 1, "backup": {"barmanObjectStore": archive}}
    schedule = {"cluster": {"name": "a"}, "schedule": f"0 {NIGHTLY}"}
    return [
        volume,
        data,
        make("v1/Secret", "store", stringData={"login": "first"}),
        make(
            "postgresql.cnpg.io/v1/Cluster", "a", spec=spec, status={"lastSuccessfulBackup": "NOW"}
        ),
        make("postgresql.cnpg.io/v1/ScheduledBackup", "a", spec=schedule),
    ]


def velero(space: str) -> list[Object]:
    location = {"provider": "aws", "default": True, "objectStorage": {"bucket": "first"}}
    template = {"includedNamespaces": [space], "ttl": "24h"}
    status = {"phase": "Completed", "startTimestamp": "NOW", "volumeSnapshotsCompleted": 2}
    server = {"containers": [{"name": "velero", "image": "velero/velero:v1.18.1"}]}
    labels = {"app": "velero"}
    pods = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": server},
    }
    return [
        *claim(space),
        *claim(space, "spare"),
        make("apps/v1/Deployment", "velero", spec=pods),
        make("velero.io/v1/BackupStorageLocation", "a", spec=location),
        make("velero.io/v1/VolumeSnapshotLocation", "a", spec={"provider": "aws"}),
        make(
            "velero.io/v1/Schedule",
            "a",
            spec={"schedule": NIGHTLY, "template": template},
            status={"phase": "Enabled"},
        ),
        make(
            "velero.io/v1/Backup",
            "a",
            {"velero.io/schedule-name": "a"},
            spec=template,
            status=status,
        ),
    ]


def cronjob(space: str) -> list[Object]:
    container = {
        "name": "copy",
        "image": "amazon/aws-cli",
        "command": ["sh", "-c", "aws s3 sync /files s3://vault/$FOLDER"],
        "env": [
            {"name": "FOLDER", "valueFrom": {"configMapKeyRef": {"name": "a", "key": "folder"}}}
        ],
        "volumeMounts": [{"name": "files", "mountPath": "/files"}],
    }
    volumes = [{"name": "files", "persistentVolumeClaim": {"claimName": "files"}}]
    pod = {"restartPolicy": "Never", "containers": [container], "volumes": volumes}
    spec = {"schedule": "0 1 29 2 *", "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    return [
        *claim(space),
        make("v1/ConfigMap", "a", data={"folder": "first", "colour": "red"}),
        make("batch/v1/CronJob", "backup", spec=spec),
    ]


def patch(target: str, path: str, value: object) -> list[str]:
    for key in reversed(path.split("/")):
        value = {key: value}
    return ["patch", target, "--type=merge", "-p", json.dumps(value)]


@dataclass
class Case:
    """A set-up, the kubectl command that changes it, and the status of a claim afterwards."""

    create: Any
    change: list[str]
    status: str = "unknown"
    claim: str = "files"


SOURCE, K8UP, SCHEDULE = "replicationsource/a", "schedules.k8up.io/a", "schedules.velero.io/a"
DATABASE, POD = "clusters.postgresql.cnpg.io/a", "spec/jobTemplate/spec/template/spec"
KEPT = "backed-up"
CASES = {
    "volsync-claim": Case(volsync, patch(SOURCE, "spec/sourcePVC", "spare"), claim="spare"),
    "volsync-new-field": Case(volsync, patch(SOURCE, "spec/restic/skip", ["*.db"])),
    "volsync-store": Case(volsync, patch("secret/store", "stringData/RESTIC_REPOSITORY", REPOSITORY)),
    "volsync-login": Case(volsync, patch("secret/store", "stringData/AWS_SECRET_ACCESS_KEY", "second"), KEPT),
    "volsync-retention": Case(volsync, patch(SOURCE, "spec/restic/retain/daily", 9), KEPT),
    "volsync-label": Case(volsync, ["label", SOURCE, "team=blue"], KEPT),
    "k8up-user": Case(k8up, patch(K8UP, "spec/podSecurityContext/runAsUser", 7)),
    "k8up-pruning": Case(k8up, patch(K8UP, "spec/prune/schedule", "@weekly"), KEPT),
    "longhorn-store": Case(longhorn, patch("backuptarget/longhorn-store", "spec/backupTargetURL", "nfs://10.9.9.8:/b")),
    "longhorn-poll": Case(longhorn, patch("backuptarget/longhorn-poll", "spec/pollInterval", "9m"), KEPT),
    "postgres-store": Case(postgres, patch(DATABASE, "spec/backup/barmanObjectStore/destinationPath", "s3://b")),
    "postgres-key": Case(postgres, patch("secret/store", "data/login", None), "no-backup"),
    "postgres-size": Case(postgres, patch(DATABASE, "spec/instances", 3), KEPT),
    "velero-store": Case(velero, patch("backupstoragelocation/a", "spec/objectStorage/bucket", "second")),
    "velero-hook": Case(velero, patch(SCHEDULE, "spec/template/hooks/resources", [{"name": "freeze"}])),
    "velero-deleted": Case(velero, ["delete", "pvc/spare", "pv/velero-deleted-spare"]),
    "velero-retention": Case(velero, patch(SCHEDULE, "spec/template/ttl", "48h"), KEPT),
    "job-setting": Case(cronjob, patch("configmap/a", "data/folder", "second")),
    "job-user": Case(cronjob, patch("cronjob/backup", f"{POD}/securityContext/runAsUser", 7)),
    "job-other-key": Case(cronjob, patch("configmap/a", "data/colour", "green"), KEPT),
    "job-priority": Case(cronjob, patch("cronjob/backup", f"{POD}/tolerations", [{"operator": "Exists"}]), KEPT),
    "volsync-closed": Case(volsync, ["label", "namespace/volsync-closed", "egress=closed"], "no-backup"),
    "k8up-closed": Case(k8up, ["label", "namespace/k8up-closed", "egress=closed"], "no-backup"),
}  # fmt: skip
CLOSED = make(
    "policy.networking.k8s.io/v1alpha1/AdminNetworkPolicy",
    "closed",
    spec={
        "priority": 1,
        "subject": {"namespaces": {"matchLabels": {"egress": "closed"}}},
        "egress": [{"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}]}],
    },
)


@pytest.fixture(scope="module")
def statuses(
    local_cluster: Any, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[dict[str, str], dict[str, str]]]:
    """The statuses before and after the change of each case, which has a namespace of its own."""
    lab = Lab(Home(tmp_path_factory.mktemp("home")), str(local_cluster.kubeconfig))
    definitions = [definition(group, kind) for group in KINDS for kind in KINDS[group]]
    objects = [make("v1/Namespace", name) for name in CASES]
    for name, case in CASES.items():
        for obj in case.create(name):
            obj["metadata"]["namespace"] = name
            objects.append(obj)

    try:
        lab.kubectl("create", "-f-", objects=definitions)
        lab.kubectl("wait", "--for=condition=Established", "-f-", objects=definitions)
        lab.kubectl("create", "-f-", objects=[*objects, CLOSED])
        report_success(lab, objects)
        before = statuses_in(lab)

        time.sleep(1)  # managedFields have whole seconds
        for name, case in CASES.items():
            lab.kubectl("-n", name, *case.change)
        yield before, statuses_in(lab)
    finally:
        built_in = [obj for obj in objects if "." not in obj["apiVersion"]]
        lab.kubectl("delete", "--ignore-not-found", "--wait=false", "-f-", objects=built_in)
        lab.kubectl("delete", "--ignore-not-found", "-f-", objects=definitions)


def statuses_in(lab: Lab) -> dict[str, str]:
    """Runs the check, and returns the status of each claim by its namespace and name."""
    result = lab.result("RST-COV-001", "--namespace", ",".join(CASES))
    rows = result["tables"]["recovery points"]
    return {f"{row['namespace']}/{row['claims']}": row["status"] for row in rows}


def report_success(lab: Lab, objects: list[Object]) -> None:
    """Replaces each NOW with the present time, as the tools do after a backup."""
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    server_side = ["apply", "--server-side", "--force-conflicts", "--field-manager=tool", "-f-"]

    reports, cronjobs = [], []
    for obj in objects:
        identity = {key: obj[key] for key in ("apiVersion", "kind", "metadata")}
        if obj["kind"] == "CronJob":
            cronjobs.append(identity | {"status": {"lastSuccessfulTime": now}})
        for part in ("spec", "status"):
            times = {key: now for key, value in obj.get(part, {}).items() if value == "NOW"}
            if times:
                reports.append(identity | {part: times})

    lab.kubectl(*server_side, objects=reports)
    lab.kubectl(*server_side, "--subresource=status", objects=cronjobs)


@pytest.mark.parametrize("name", CASES)
def test_only_a_harmless_change_keeps_a_backup(
    statuses: tuple[dict[str, str], dict[str, str]], name: str
) -> None:
    before, after = statuses
    case = CASES[name]

    assert before[f"{name}/files"] == "backed-up"
    assert after[f"{name}/{case.claim}"] == case.status
