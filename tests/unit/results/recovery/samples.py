"""Records with recovery points and real restores."""

from __future__ import annotations

from pytest_k8sha.checks.restore.coverage import recovery_points
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.experiments.backups import real_restores
from tests.unit.results.test_model import result

NOW = seconds_of("2026-03-02T08:00:00Z")
CLAIM = "PersistentVolumeClaim"
DATABASE = ObjectRef("Cluster", "pg", "shop")
NO_BACKUP = {"status": "no-backup", "saved_by": "", "age": None, "store": "", "survives": ""}


def point(name="files", namespace="shop", **fields):
    return {
        "namespace": namespace,
        "data": f"{CLAIM} {namespace}/{name}",
        "claims": name,
        "content": "files",
        "status": "backed-up",
        "saved_by": "Velero Schedule velero/nightly",
        "age": 7200,
        "store": "bucket acme-backups",
        "survives": "cluster",
        **fields,
    }


def database(**fields):
    return point(data=str(DATABASE), claims="pg-1, pg-2", content="database") | fields


def coverage(*points, cluster="east"):
    return result("passed", "RST-COV-001", cluster, tables={recovery_points.TABLE: list(points)})


def restore(verdict="passed", data=DATABASE, days_ago=1):
    time = NOW - days_ago * 86400
    figures = {"recovered_to": time - 42, "rpo": 42, "duration": 17, "time": time}
    return real_restores.RealRestore("east", data, Verdict(verdict), "Barman", **figures)


def restored(*restores):
    judge = Judge()
    real_restores.record(judge, restores)
    return result("passed", "RST-APP-002", tables=judge.tables)


def write_run(folder, *results, uid="uid-1", **facts):
    """Writes a record whose run is named after its folder."""
    clusters = sorted({data["cluster"] for data in results})
    with Record(folder / "record.jsonl", folder.name) as record:
        record.append("run.start", {"clusters": clusters})
        for name in clusters:
            record.append("cluster", {"name": name, "uid": uid, "made": False, **facts})
        for data in results:
            record.append("result", data)
        record.append("run.end", {"other_failures": 0})
    return record.path


def write_drill(folder, *restores, uid="uid-1"):
    step = drill_record.StepEntry(id="1", name="recover", kind="restore", verdict=Verdict.PASSED)
    end = drill_record.End(status="completed", verdict=Verdict.PASSED)
    with Record(folder / "record.jsonl", folder.name) as record:
        record.append("run.start", {"clusters": ["east"]})
        drill_record.append(record, "d1", drill_record.Plan(name="database"))
        record.append("cluster", {"name": "east", "uid": uid, "made": False})
        step = step.model_copy(update=real_restores.step_fields(restores))
        drill_record.append(record, "d1", step)
        drill_record.append(record, "d1", end)
        record.append("run.end", {})
    return record.path


def standby(**statuses):
    """Returns a result with one workload in each of the named namespaces."""
    pair = {"primary": "east", "standby": "west"}
    rows = [
        pair | {"namespace": name, "workload": f"Deployment {name}/web", "status": status}
        for name, status in statuses.items()
    ]
    summary = pair | {"other_failures": 0, "not_compared": "DNS records"}
    tables = {"standby summary": [summary], "standby workloads": rows}
    return result("passed", "AVL-WIF-008", "west", tables=tables)
