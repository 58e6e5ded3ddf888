"""A backup CronJob counts only if all data reaches its store. Runs the command on a real control plane; no job runs."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.integration.helpers.commands import Home
from tests.integration.helpers.user_lab import Lab, Object, claim, make

DUMP = "pg_dump -h db shop"
SEND = "aws s3 cp - s3://vault/all"
SYNC = "aws s3 sync /files s3://vault/all"
COMPLETE = [
    f"{DUMP} -Fc -Z9 -U app --no-owner | gzip -9 | gpg --batch -e -r ops | {SEND} --sse AES256",
    f"pg_dumpall -h db -g | aws s3 cp - s3://vault/roles; {DUMP} | zstd -T0 | {SEND}",
    'F="a-$(date +%F).gz"; pg_dumpall -h db -c | gzip > /tmp/$F; aws s3 cp /tmp/$F s3://vault/$F; rm -f /tmp/$F',
    f"{DUMP} -f /tmp/a; xz /tmp/a; aws s3 cp /tmp/a.xz s3://vault/a; aws s3 rm s3://vault/$OLD",
    f"{DUMP} | tee /tmp/a | sha256sum; aws s3 cp /tmp/a s3://vault/a; aws s3 ls s3://vault/",
    f"{DUMP} | restic -r s3:s3.amazonaws.com/vault backup --stdin --tag db",
    f"{SYNC} --delete --exclude 'lost+found/*'",
    f"tar cfz - -C /files . | {SEND}",
]
PARTIAL = {
    f"pg_dumpall -h db -r | {SEND}": "-r of pg_dumpall",
    f"{DUMP} -Fc -n billing | {SEND}": "-n of pg_dump",
    f"{DUMP} --version | {SEND}": "--version",
    f"{DUMP} --option-of-next-year | {SEND}": "--option-of-next-year",
    f"{DUMP} -f /tmp/a | {SEND}": "",
    f"{DUMP} > /dev/null; date | {SEND}": "",
    f"{DUMP} | gzip | head -c 99 | {SEND}": "head",
    f"{DUMP} > /tmp/a; md5sum /tmp/a > /tmp/a.md5; aws s3 cp /tmp/a.md5 s3://vault/a": "",
    f"{DUMP} | {SEND}; aws s3 rm --recursive s3://vault/": "delete",
    f"{SYNC} --exclude '*.db'": "--exclude",
    f"tar c --no-recursion /files | {SEND}": "--no-recursion",
    "tar czf $OUT --newer=yesterday /files; aws s3 cp $OUT s3://vault/a": "--newer",
    "restic -r s3:s3.amazonaws.com/vault backup --files-from=/files/list": "--files-from",
    "gsutil rsync /files gs://vault": "-r",
    f"find /files | {SEND}": "",
}
"""Each script, with what the reason has to name."""
SPACES = {script: f"copies-{number}" for number, script in enumerate([*COMPLETE, *PARTIAL])}


def application(space: str, script: str) -> list[Object]:
    """Returns a server with a claim, and a job that mounts the claim if its script names that path."""
    volumes = [{"name": "files", "persistentVolumeClaim": {"claimName": "files"}}]
    mounts = [{"name": "files", "mountPath": "/files"}]
    is_copy = "/files" in script

    server = {
        "name": "db",
        "image": "nginx" if is_copy else "postgres:17",
        "env": [{"name": "PGDATA", "value": "/files/db"}],
        "volumeMounts": mounts,
    }
    labels = {"app": "db"}
    pods = {"metadata": {"labels": labels}, "spec": {"containers": [server], "volumes": volumes}}

    container: Object = {"name": "copy", "image": "tools", "command": ["sh", "-c", script]}
    pod: Object = {"restartPolicy": "Never", "containers": [container]}
    if is_copy:
        container["volumeMounts"] = mounts
        pod["volumes"] = volumes
    job = {"schedule": "0 1 29 2 *", "jobTemplate": {"spec": {"template": {"spec": pod}}}}

    workload = {"selector": {"matchLabels": labels}, "template": pods}
    objects = [
        make("v1/Namespace", space),
        *claim(space),
        make("apps/v1/Deployment", "db", spec=workload),
        make("v1/Service", "db", spec={"selector": labels, "ports": [{"port": 5432}]}),
        make("batch/v1/CronJob", "backup", spec=job),
    ]
    for obj in objects:
        obj["metadata"]["namespace"] = space
    return objects


@pytest.fixture(scope="module")
def rows(local_cluster: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Object]:
    """The row of the claim in each namespace, after a success of its job."""
    lab = Lab(Home(tmp_path_factory.mktemp("home")), str(local_cluster.kubeconfig))
    objects = [obj for script, space in SPACES.items() for obj in application(space, script)]
    try:
        lab.kubectl("create", "-f-", objects=objects)

        status = {"lastSuccessfulTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        reports = [obj | {"status": status} for obj in objects if obj["kind"] == "CronJob"]
        lab.kubectl("apply", "--server-side", "--subresource=status", "-f-", objects=reports)

        result = lab.result("RST-COV-001", "--namespace", ",".join(SPACES.values()))
        yield {row["namespace"]: row for row in result["tables"]["recovery points"]}
    finally:
        lab.kubectl("delete", "--ignore-not-found", "--wait=false", "-f-", objects=objects)


@pytest.mark.parametrize("script", COMPLETE, ids=SPACES.get)
def test_a_job_that_keeps_everything_is_a_backup(rows: Object, script: str) -> None:
    row = rows[SPACES[script]]
    assert row["status"] == "backed-up", row


@pytest.mark.parametrize("script", PARTIAL, ids=SPACES.get)
def test_any_other_job_leaves_the_backup_unknown(rows: Object, script: str) -> None:
    row = rows[SPACES[script]]
    assert row["status"] == "unknown", row
    assert PARTIAL[script] in row["reason"]
