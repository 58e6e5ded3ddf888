"""AVL-REL-002 fails if a program no longer finds its data, and not for a harmless change of its mounts."""

import pytest

from pytest_k8sha.charts import deletions
from pytest_k8sha.charts.steps import StepName
from tests.unit.charts.test_release_rules import FAILED, SKIPPED, history, obj, step, verdicts

CLAIMS = [obj("v1", "PersistentVolumeClaim", name) for name in ("a", "b", "own-app-0")]
PG = "/var/lib/postgresql/data"
VOLUMES = [
    {"name": "a", "persistentVolumeClaim": {"claimName": "a"}},
    {"name": "alias", "persistentVolumeClaim": {"claimName": "a"}},
    {"name": "b", "persistentVolumeClaim": {"claimName": "b"}},
    {"name": "empty", "emptyDir": {}},
    {"name": "one", "hostPath": {"path": "/srv/one"}},
    {"name": "two", "hostPath": {"path": "/srv/two"}},
]


def container(mounts, **fields):
    """Each mount is VOLUME:PATH or VOLUME:PATH:SUBPATH."""
    keys = ("name", "mountPath", "subPath")
    entries = [dict(zip(keys, mount.split(":"), strict=False)) for mount in mounts.split()]
    return {"name": "app", "image": "app:1", "volumeMounts": entries, **fields}


def app(mounts="a:/data", kind="StatefulSet", init=(), **fields):
    pod = {"containers": [container(mounts, **fields)], "initContainers": init, "volumes": VOLUMES}
    spec = {"template": {"spec": pod}}
    if kind == "CronJob":
        return obj("batch/v1", kind, "app", spec={"jobTemplate": {"spec": spec}})

    spec["volumeClaimTemplates"] = [{"metadata": {"name": "own"}}]
    return obj("apps/v1", kind, "app", spec=spec)


def postgres(mounts=f"a:{PG}", directory="", image="postgres:16"):
    return app(
        mounts, image=image, env=[{"name": "PGDATA", "value": directory}] if directory else []
    )


CASES = {
    "unmounted": (app(), app(""), FAILED),
    "sub-path": (app(), app("a:/data:new", image="app:2", name="renamed"), FAILED),
    "mount-moved": (app(), app("a:/files"), FAILED),
    "server-mount-moved": (postgres(), postgres("a:/data", image="postgres:16.4"), FAILED),
    "directory-moved": (postgres(), postgres(directory=f"{PG}/new"), FAILED),
    "own-image": (postgres("a:/d", "/d/x", "db:1"), postgres("a:/d", "/d/y", "db:1"), FAILED),
    "swapped": (app("a:/data b:/logs"), app("b:/data a:/logs"), FAILED * 2),
    "host-path": (app("one:/data"), app("two:/data"), FAILED),
    "empty-dir": (app("own:/data"), app("empty:/data"), FAILED),
    "cron-job": (app(kind="CronJob"), app("b:/data", "CronJob"), FAILED),
    "cron-job-unchanged": (app("one:/data", "CronJob"), app("one:/data", "CronJob"), []),
    "renamed": (app(), app("alias:/data/", name="renamed"), []),
    "both-moved": (postgres(), postgres("a:/data", "/data"), []),
    "same-directory": (postgres(f"a:{PG}:x"), postgres(directory=f"{PG}/x"), []),
    "node-logs": (app("one:/var/log"), app("two:/var/log"), []),
    "node-files": (app("one:/var/lib/kubelet"), app(""), SKIPPED),
    "with-image": (app(), app("a:/files", image="app:2"), SKIPPED),
    "with-option": (app(), app("a:/files", args=["--store=/files"]), SKIPPED),
    "mount-corrected": (postgres("a:/wrong"), postgres(), SKIPPED),
    "migrated": (
        app(),
        app("a:/data:new", init=[container("a:/v", name="move", args=["move"])]),
        SKIPPED,
    ),
    "database-renamed": (
        obj("postgresql.cnpg.io/v1", "Cluster", "old"),
        obj("postgresql.cnpg.io/v1", "Cluster", "new"),
        FAILED,
    ),
    "unknown-resource": (obj("example.com/v1", "Cluster", "old"), app(), SKIPPED),
    "built-in-resource": (obj("networking.k8s.io/v1", "Ingress", "old"), app(), []),
}


@pytest.mark.parametrize(("old", "new", "expected"), CASES.values(), ids=CASES)
def test_only_a_certain_loss_fails(old, new, expected):
    upgrade = step(StepName.UPGRADE, [old, *CLAIMS], [new, *CLAIMS])
    assert verdicts(deletions.findings(history(upgrade))) == expected
