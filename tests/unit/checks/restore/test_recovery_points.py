"""A backup counts only if it can work, meets the RPO, and is not lost together with its data."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.checks.restore.coverage.recovery_points import TABLE
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core import clock, yaml_io
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.well_known_labels import REGION, SERVICE_NAME
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.models.backups.tools import THEN_BACK_UP
from tests.unit.models.diagnosis.test_health import DAY, HOUR, NOW, ago, make

DUMP = "pg_dump -h db"
TO_CLOUD = f"{DUMP} | aws s3 cp - s3://dumps/db"
TO_MINIO = f"{DUMP} | aws --endpoint-url http://minio:9000 s3 cp - s3://dumps/db"
TO_VOLUME = f"{DUMP} -f /mnt/dumps/db.sql"


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)


class ReadOnlyLists(Snapshot):
    read_only = True


def cluster_of(objects, forbidden=()):
    objects = [make("v1/Namespace", "shop"), make("v1/Namespace", "kube-system"), *objects]
    served = {(obj["apiVersion"], obj["kind"]) for obj in objects} | {("v1", "Secret")}
    kinds = []
    for api_version, kind in served:
        group, _, version = api_version.rpartition("/")
        kinds.append(Kind(group, version, kind, f"{kind.lower()}s", True, frozenset({"list"})))

    def resource(api_version, kind):
        if kind in forbidden:
            raise ApiError(403, method="GET", path=kind)
        own = [obj for obj in objects if (obj["apiVersion"], obj["kind"]) == (api_version, kind)]
        by_name = {name_of(obj): obj for obj in own}
        return SimpleNamespace(list=lambda *_, **__: own, get=lambda name, *_: by_name[name])

    client = SimpleNamespace(
        discovery=SimpleNamespace(preferred=kinds, unavailable={}),
        resource=resource,
        guard=SimpleNamespace(cluster="prod", run=None),
    )
    return SimpleNamespace(name="prod", client=client, kinds=kinds, snapshot=ReadOnlyLists(client))


def result_of(*objects, plan=None, forbidden=()):
    """Returns the rows and the findings, each by the name of its object."""
    judge = Judge()
    check_coverage(cluster_of(objects, forbidden), [], judge, plan or RestorePlan())
    rows = {row["name"]: SimpleNamespace(**row) for row in judge.tables[TABLE]}
    return rows, {finding.object.name: finding for finding in judge.findings}


def claim(name, driver="ebs.csi.aws.com", **source):
    spec = source or {"csi": {"driver": driver, "volumeHandle": name}}
    return [
        make("v1/PersistentVolumeClaim", name, spec={"volumeName": name}),
        make("v1/PersistentVolume", name, spec=spec),
    ]


def mounted(name):
    return {"name": name, "persistentVolumeClaim": {"claimName": name}}


def pod_spec(image, volumes, **container):
    mounts = [{"name": each["name"], "mountPath": f"/mnt/{each['name']}"} for each in volumes]
    container = {"name": "main", "image": image, "volumeMounts": mounts, **container}
    return {"containers": [container], "volumes": list(volumes)}


def server(name, image, port, *, claims=None, env=(), **source):
    """Returns a StatefulSet with a pod, a Service, and by default one claim."""
    claims = [name] if claims is None else claims
    labels = {"app": name}
    pod = pod_spec(image, list(map(mounted, claims)), env=list(env))
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    workload = make("apps/v1/StatefulSet", name, spec=spec)
    return [
        workload,
        make("v1/Pod", f"{name}-0", spec=pod, labels=labels, owner=workload),
        make("v1/Service", name, spec={"selector": labels, "ports": [{"port": port}]}),
        *(obj for each in claims for obj in claim(each, **source)),
    ]


def job(script, *volumes, name="backup", image="postgres:17", success=2 * HOUR, **container):
    pod = pod_spec(image, volumes, command=["sh", "-c", script], **container)
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"schedule": "@daily", "jobTemplate": {"spec": {"template": template}}}
    return make("batch/v1/CronJob", name, spec=spec, status={"lastSuccessfulTime": ago(success)})


def policy(app, direction, *rules):
    spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [direction]}
    return make("networking.k8s.io/v1/NetworkPolicy", spec={**spec, direction.lower(): list(rules)})


ON_CLAIM = [{"name": "PGDATA", "value": "/mnt/db/data"}]
DB = server("db", "postgres:17", 5432, env=ON_CLAIM)
MINIO = server("minio", "minio/minio", 9000)


def addressed_objects():
    def alias(name, host):
        return make("v1/Service", name, spec={"type": "ExternalName", "externalName": host})

    def manual(name, address):
        endpoints = make("discovery.k8s.io/v1/EndpointSlice", name, labels={SERVICE_NAME: name})
        return [make("v1/Service", name), {**endpoints, "endpoints": [{"addresses": [address]}]}]

    published = {
        "type": "LoadBalancer",
        "selector": {"app": "minio"},
        "clusterIP": "10.96.0.9",
        "ports": [{"port": 9000, "nodePort": 30900}],
    }
    paths = {"paths": [{"backend": {"service": {"name": "minio"}}}]}
    route = {"hostnames": ["gw.example.com"], "rules": [{"backendRefs": [{"name": "minio"}]}]}
    return [
        *MINIO,
        *server("gateway", "s3proxy", 80, claims=[]),
        *server("on-nas", "minio/minio", 9000, nfs={"server": "10.9.9.9"}),
        make(
            "v1/Service",
            "lb",
            spec=published,
            status={"loadBalancer": {"ingress": [{"ip": "10.5.0.1"}]}},
        ),
        make(
            "v1/Node", labels={REGION: "eu-west-1"}, status={"addresses": [{"address": "10.0.0.1"}]}
        ),
        make(
            "networking.k8s.io/v1/Ingress",
            spec={"rules": [{"host": "s3.example.com", "http": paths}]},
        ),
        make("gateway.networking.k8s.io/v1/HTTPRoute", spec=route),
        make(
            "route.openshift.io/v1/Route",
            spec={"host": "apps.example.com", "to": {"name": "minio"}},
        ),
        alias("cloud", "s3.wasabisys.com"),
        alias("back", "minio.shop.svc.cluster.local"),
        *manual("nas", "10.9.9.9"),
        *manual("on-node", "10.0.0.1"),
    ]


ADDRESSES = {
    "VOLUME": "minio minio.shop:9000 HTTP://Minio.shop.svc.corp.example./b s3:http://minio:9000/b 10.96.0.9 "
    "10.5.0.1:9000 10.0.0.1:30900 nfs://10.0.0.1:/b https://s3.example.com gw.example.com apps.example.com back "
    "on-node rest:https://user:hunter2@minio/b",
    "CLUSTER": "cloud nas on-nas s3://b gs:b:/ sftp:user@10.9.9.9:b s3:s3.eu-west-1.amazonaws.com/b",
    "REGION": "https://s3.us-east-2.amazonaws.com",
    "UNKNOWN": "gateway gone.kube-system other.example.com redacted-0123456789abcdef $(HOST) http://[ https://hunter2/x@minio",
}


@pytest.mark.parametrize("survives", ADDRESSES)
def test_an_address_is_classified_by_what_answers_there(survives):
    stores = stores_of(ClusterObjects(cluster_of(addressed_objects())))
    found = {each: stores.at_address(each, "shop") for each in ADDRESSES[survives].split()}

    assert {each: s.survives.name for each, s in found.items()} == dict.fromkeys(found, survives)
    assert "hunter2" not in str(found.values())


def test_a_host_is_not_taken_as_outside_if_the_routes_cannot_be_read():
    stores = stores_of(ClusterObjects(cluster_of(addressed_objects(), ["Ingress"])))
    assert stores.at_address("s3.example.com", "shop").survives.name == "UNKNOWN"


SCRIPT = {"name": "script", "configMap": {"name": "script"}}
TO_CLAIM = job(TO_VOLUME, mounted("dumps"))
LOST = {
    "minio": [*MINIO, job(TO_MINIO)],
    "claim": [*claim("dumps"), TO_CLAIM],
    "own-claim": [job(f"{DUMP} -f /mnt/db/dump.sql", mounted("db"))],
    "host-path": [job(TO_VOLUME, {"name": "dumps", "hostPath": {"path": "/srv"}})],
    "empty-dir": [job(TO_VOLUME, {"name": "dumps", "emptyDir": {}})],
    "own-nfs": [*server("nfs", "nfs", 2049), *claim("dumps", nfs={"server": "nfs.shop"}), TO_CLAIM],
    "ping": [
        *claim("dumps"),
        job(f"{TO_VOLUME}; curl https://ping.example.com/1", mounted("dumps")),
    ],
    "download": [*MINIO, job(f"wget https://storage.googleapis.com/tool; {TO_MINIO}")],
    "archive": [
        *claim("dumps"),
        job("tar cf /mnt/dumps/a /mnt/db", mounted("db"), mounted("dumps"), image="alpine"),
    ],
    "script": [
        *claim("dumps"),
        {**make("v1/ConfigMap", "script"), "data": {"run.sh": TO_VOLUME}},
        job("/mnt/script/run.sh", mounted("dumps"), SCRIPT),
    ],
}


@pytest.mark.parametrize("case", LOST)
def test_a_dump_that_stays_in_the_cluster_fails(case):
    rows, findings = result_of(*DB, *LOST[case])
    assert (findings["db"].code, findings["db"].suggestion) == ("store-in-cluster", False)
    assert (rows["db"].status, rows["db"].age) == ("in-cluster", 2 * HOUR)


def upload(name, success=HOUR):
    script = f"aws s3 sync /mnt/{name} s3://offsite"
    return job(script, mounted(name), name="backup-2", image="aws-cli", success=success)


KEPT = {
    "cloud": [job(TO_CLOUD)],
    "staged": [job(TO_CLOUD, {"name": "dumps", "emptyDir": {}})],
    "nas": [*claim("dumps", nfs={"server": "10.9.9.9"}), TO_CLAIM],
    "best-of-two": [*LOST["minio"], job(TO_CLOUD, name="dump")],
    "claim-copied": [*LOST["claim"], upload("dumps")],
    "minio-copied": [*LOST["minio"], upload("minio")],
    "allowed": [job(TO_CLOUD), policy("backup", "Egress", {})],
}


@pytest.mark.parametrize("case", KEPT)
def test_a_dump_that_leaves_the_cluster_passes(case):
    rows, findings = result_of(*DB, *KEPT[case])
    assert findings["db"].is_passed
    assert (rows["db"].status, rows["db"].survives) == ("backed-up", "cluster")


def test_the_store_needs_one_more_step_than_the_data_in_it():
    """After the dumps have moved to another store, its claim still has no backup."""
    _, before = result_of(*DB, *LOST["minio"])
    _, moved = result_of(*DB, *MINIO, job(TO_CLOUD))
    _, copied = result_of(*DB, *MINIO, job(TO_CLOUD), upload("minio"))

    assert before["minio"].remedy.startswith(before["db"].remedy)
    assert before["minio"].remedy != before["db"].remedy
    assert (moved["minio"].code, copied["minio"].is_passed) == ("not-selected", True)


def test_a_stale_copy_of_the_store_does_not_help():
    rows, _ = result_of(*DB, *LOST["minio"], upload("minio", 210 * DAY))
    assert rows["db"].status == "in-cluster"


@pytest.mark.parametrize(
    "objects",
    [
        [job(TO_MINIO), job("rclone sync local:dumps remote:dumps", name="mirror", image="rclone")],
        [job(f"{DUMP} | rclone rcat remote:db")],
    ],
)
def test_a_place_that_may_be_the_clusters_own_store_neither_passes_nor_fails(objects):
    rows, findings = result_of(*DB, *MINIO, *objects)
    assert (findings["db"].verdict, rows["db"].survives) == ("not evaluated", "unknown")


def test_hidden_commands_make_a_local_dump_a_suggestion():
    hidden = job("/run.sh", mounted("dumps"), env=[{"name": "PGHOST", "value": "db"}])
    _, findings = result_of(*DB, *claim("dumps"), hidden)
    assert (findings["db"].code, findings["db"].suggestion) == ("store-in-cluster", True)


WITH_SECRET = job(TO_CLOUD, envFrom=[{"secretRef": {"name": "login"}}])
BLOCKED = {
    "database-closed": [job(TO_CLOUD), policy("db", "Ingress")],
    "store-closed": [*LOST["minio"], policy("minio", "Ingress")],
    "no-dns": [job(DUMP), policy("backup", "Egress", {"ports": [{"port": 5432}]})],
    "no-way-out": [job(TO_CLOUD), policy("backup", "Egress", {"to": [{"namespaceSelector": {}}]})],
    "service": [job("pg_dump -h old.shop.svc")],
    "short-service": [job("pg_dump", env=[{"name": "PGHOST", "value": "old"}])],
    "short-argument": [job("pg_dump -U app -h old")],
    "secret": [WITH_SECRET],
    "claim": [TO_CLAIM],
}


@pytest.mark.parametrize("case", BLOCKED)
def test_a_recent_success_does_not_count_if_the_job_cannot_work(case):
    _, findings = result_of(*DB, *BLOCKED[case])
    assert findings["db"].code == "backup-blocked"


@pytest.mark.parametrize(
    ("ports", "dns_policy", "is_blocked"),
    [
        ([{"port": 443}], "ClusterFirst", True),
        ([{"port": 443}], "Default", False),
        ([{"port": 443}, {"port": 53, "protocol": "UDP"}], "ClusterFirst", False),
    ],
)
def test_an_upload_to_a_bucket_needs_dns(ports, dns_policy, is_blocked):
    copy = job("aws s3 sync /mnt/db s3://dumps/db", mounted("db"))
    copy["spec"]["jobTemplate"]["spec"]["template"]["spec"]["dnsPolicy"] = dns_policy

    _, findings = result_of(*DB, copy, policy("backup", "Egress", {"ports": ports}))

    assert findings["db"].code == ("backup-blocked" if is_blocked else "")


def test_a_secret_that_cannot_be_listed_is_not_missing():
    rows, findings = result_of(*DB, WITH_SECRET, forbidden=["Secret"])

    # The Secret may name the store, so its place is unknown.
    assert (rows["db"].status, findings["db"].verdict) == ("backed-up", "not evaluated")


@pytest.mark.parametrize(
    "other",
    [
        job("mongodump", image="mongo", env=[{"name": "DB_HOST", "value": "db"}]),
        job("kubectl create -f volumesnapshot.yaml", image="kubectl"),
        make("snapscheduler.backube/v1/SnapshotSchedule", namespace="blog"),
        job("etcdctl snapshot save", image="etcd"),
        job("pg_dump postgres://managed.example.com/app"),
        job("pg_dump -h managed.example.com"),
    ],
)
def test_the_backup_of_other_data_hides_no_missing_backup(other):
    rows, _ = result_of(*DB, other)
    assert rows["db"].status == "no-backup"


def test_each_database_has_one_row_with_any_number_of_claims():
    without_claims = server("db", "postgres:17", 5432, claims=[])
    with_two = server("orders", "mysql", 3306, claims=["data", "log"])
    rows, _ = result_of(*without_claims, *with_two, job(TO_CLOUD))
    assert {name: (row.claims, row.status) for name, row in rows.items()} == {
        "db": ("", "backed-up"),
        "orders": ("data, log", "no-backup"),
    }


@pytest.mark.parametrize(
    ("service", "rpo", "code"),
    [
        ("db", "1h", "exceeds-rpo"),
        ("web", "1h", "exceeds-rpo"),
        ("db", "24h", ""),
        ("blog", "1h", ""),
    ],
)
def test_the_age_is_compared_with_the_rpo_of_the_data_or_its_callers(tmp_path, service, rpo, code):
    entry = {"name": service, "criticality": "high", "rto": "4h", "rpo": rpo}
    bia = tmp_path / "bia.yaml"
    bia.write_text(yaml_io.dump({"services": [entry]}))
    web = server("web", "web", 80, claims=[], env=[{"name": "DB_HOST", "value": "db"}])

    _, findings = result_of(*DB, *web, job(TO_CLOUD), plan=RestorePlan(bia=bia))
    assert findings["db"].code == code


def test_a_shorter_interval_meets_the_rpo_only_after_a_new_backup():
    def finding(schedule, success):
        cronjob = job(TO_CLOUD, success=success)
        cronjob["spec"]["schedule"] = schedule
        plan = RestorePlan.model_validate({"objectives": {"rpo": "1h"}})
        return result_of(*DB, cronjob, plan=plan)[1]["db"]

    daily = finding("@daily", 12 * HOUR)
    assert (daily.code, THEN_BACK_UP in daily.remedy) == ("exceeds-rpo", True)
    assert finding("*/30 * * * *", 12 * HOUR).code == "backup-overdue"
    assert finding("*/30 * * * *", 60).is_passed


def snapshots(driver):
    api = "snapshot.storage.k8s.io/v1"
    spec = {"source": {"persistentVolumeClaimName": "db"}}
    ready = {"readyToUse": True}
    return [
        *server("db", "postgres:17", 5432, driver=driver),
        {**make(f"{api}/VolumeSnapshotClass"), "driver": driver, "parameters": {"type": "snap"}},
        *(
            make(f"{api}/VolumeSnapshot", f"s{n}", spec=spec, status=ready, age=n * DAY)
            for n in range(3)
        ),
    ]


@pytest.mark.parametrize(
    ("driver", "survives", "code"),
    [
        ("rook-ceph.rbd.csi.ceph.com", "nothing", "same-storage"),
        ("driver.longhorn.io", "nothing", "same-storage"),
        ("ebs.csi.aws.com", "cluster", ""),
        ("disk.example.com", "unknown", ""),
    ],
)
def test_snapshots_are_judged_by_their_driver(driver, survives, code):
    rows, findings = result_of(*snapshots(driver))
    assert (rows["db"].survives, findings["db"].code) == (survives, code)


def test_a_bound_claim_from_a_snapshot_is_the_last_restore():
    spec = {"volumeName": "copy", "dataSource": {"kind": "VolumeSnapshot", "name": "s1"}}
    copy = make("v1/PersistentVolumeClaim", "copy", spec=spec, age=HOUR)
    rows, _ = result_of(*snapshots("ebs.csi.aws.com"), copy)
    assert rows["db"].last_restore == ago(HOUR)


def longhorn(url, *keys):
    api = "longhorn.io/v1beta2"
    target = {"backupTargetURL": url, "credentialSecret": "store"}
    return [
        *server("db", "postgres:17", 5432, env=ON_CLAIM, driver="driver.longhorn.io"),
        make(
            f"{api}/RecurringJob", spec={"task": "backup", "groups": ["default"], "cron": "@daily"}
        ),
        make(f"{api}/Volume", "db", status={"lastBackupAt": ago(HOUR)}),
        make(f"{api}/BackupTarget", "default", spec=target, status={"available": True}),
        {**make("v1/Secret", "store"), "data": dict.fromkeys(keys, "")},
    ]


@pytest.mark.parametrize(
    ("objects", "survives"),
    [
        (longhorn("nfs://nfs.shop:/backups"), "volume"),
        (list(map(redact, longhorn("nfs://nfs.shop:/backups"))), "volume"),
        (longhorn("cifs://10.9.9.9/backups"), "cluster"),
        (longhorn("s3://backups@us-east-1/"), "cluster"),
        (longhorn("s3://backups@us-east-1/", "AWS_ENDPOINTS"), "unknown"),
    ],
)
def test_longhorn_is_judged_by_its_backup_target(objects, survives):
    rows, _ = result_of(*objects, *server("nfs", "nfs", 2049))
    assert rows["db"].survives == survives


@pytest.mark.parametrize(("is_running", "expected"), [(True, ""), (False, ago(DAY))])
def test_only_a_finished_restore_of_longhorn_counts(is_running, expected):
    spec = {"fromBackup": "nfs://10.9.9.9:/b?backup=b1&volume=db"}
    status = {"restoreInitiated": True, "restoreRequired": is_running}
    copy = make("longhorn.io/v1beta2/Volume", "copy", spec=spec, status=status, age=DAY)
    rows, _ = result_of(*longhorn("nfs://10.9.9.9:/b"), copy)
    assert rows["db"].last_restore == expected


UPLOAD = "aws s3 cp - s3://dumps/db"
RESTIC = "restic -r s3:s3.amazonaws.com/b"


@pytest.mark.parametrize(
    ("script", "verdict"),
    [
        (f"{DUMP} --schema-only | {UPLOAD}", "FAILED"),
        (f"pg_dumpall -h db -g | gzip | {UPLOAD}", "FAILED"),
        (f"{DUMP} shop > /dev/null", "FAILED"),
        (f"{DUMP} > /tmp/a", "FAILED"),
        (f"{DUMP} > /tmp/a; aws s3 cp /tmp/a s3://dumps/a", "PASSED"),
        (f"bash -euo pipefail -c '{DUMP} --schema-only | {UPLOAD}'", "FAILED"),
        (f"{DUMP} shop > /backup/$(date +%F).sql\n# {UPLOAD}", "FAILED"),
        (f"{DUMP} shop > /tmp/a; /send.sh -v", "NOT_EVALUATED"),
        ("aws s3 cp s3://dumps/db - | psql -h db", "NOT_EVALUATED"),
        (f"pg_dumpall -h db -g | {UPLOAD}; for d in a b; do {TO_CLOUD}; done", "PASSED"),
        (f"aws s3 cp s3://keys/a /tmp/a; {TO_CLOUD}", "PASSED"),
    ],
)
def test_a_dump_counts_only_if_it_has_rows_and_leaves_the_container(script, verdict):
    _, findings = result_of(*DB, job(script))
    assert findings["db"].verdict.name == verdict


@pytest.mark.parametrize(
    ("script", "verdict"),
    [
        ("aws s3 sync --dryrun /mnt/db s3://b", "FAILED"),
        ("aws s3 sync s3://b /mnt/db", "FAILED"),
        ("echo later", "FAILED"),
        (f"{RESTIC} forget --prune", "FAILED"),
        (f"nice {RESTIC} backup /mnt/db && {RESTIC} forget --prune", "PASSED"),
    ],
)
def test_a_job_that_mounts_a_claim_must_also_copy_it(script, verdict):
    _, findings = result_of(*DB, job(script, mounted("db"), image="tools"))
    assert findings["db"].verdict.name == verdict


@pytest.mark.parametrize("mounts", [[], [{"name": "db", "mountPath": "/db", "subPath": "logs"}]])
def test_a_job_that_does_not_mount_all_files_does_not_pass(mounts):
    partial = job("aws s3 sync /db s3://b", mounted("db"), image="tools", volumeMounts=mounts)
    rows, _ = result_of(*DB, partial)
    assert rows["db"].status == "unknown"


@pytest.mark.parametrize(
    ("script", "status"),
    [
        ("tar czf /tmp/$(date +%F).tgz /mnt/db", "no-backup"),
        ("tar -cf - /mnt/db | gzip > /tmp/a", "no-backup"),
        ("cp -a /mnt/db /backup", "no-backup"),
        ("tar czf /tmp/a /mnt/db; /send.sh", "unknown"),
        ("tar czf /mnt/db/a /mnt/db/files", "in-cluster"),
        ("tar czf /tmp/a /mnt/db; mv /tmp/a /mnt/db 2>/dev/null", "in-cluster"),
        ("tar czf /tmp/a /mnt/db; aws s3 cp /tmp/a s3://b", "backed-up"),
    ],
)
def test_a_copy_of_files_is_judged_by_its_path(script, status):
    rows, _ = result_of(*DB, job(script, mounted("db"), image="tools"))
    assert rows["db"].status == status


def test_a_copy_of_a_read_only_claim_must_leave_the_container():
    mounts = [{"name": "db", "mountPath": "/db", "readOnly": True}]
    local = job("tar czf /tmp/a /db", mounted("db"), image="tools", volumeMounts=mounts)
    _, findings = result_of(*DB, local)
    assert findings["db"].code == "backup-blocked"


K8UP_ELSEWHERE = make("k8up.io/v1/Schedule", namespace="blog")


@pytest.mark.parametrize(
    "kind",
    [
        "velero.io/v1/Schedule",
        "velero.io/v1/BackupStorageLocation",
        "longhorn.io/v1beta2/RecurringJob",
        "postgresql.cnpg.io/v1/Cluster",
        "volsync.backube/v1alpha1/ReplicationSource",
        "k8up.io/v1/Schedule",
    ],
)
@pytest.mark.parametrize("has_backup", [True, False])
def test_an_object_without_a_spec_neither_adds_nor_hides_a_backup(kind, has_backup):
    empty = make(kind, "empty")
    empty.pop("spec", None)
    objects = longhorn("nfs://10.9.9.9:/b")
    others = [obj for obj in objects if has_backup or obj["kind"] != "RecurringJob"]

    rows, findings = result_of(*others, empty)

    assert "db" in rows
    assert any(finding.is_passed for finding in findings.values()) == has_backup


@pytest.mark.parametrize(("has_backup_job", "code"), [(False, "same-storage"), (True, "")])
def test_a_snapshot_job_of_longhorn_needs_a_backup_job(has_backup_job, code):
    spec = {"task": "snapshot", "groups": ["default"], "cron": "@daily"}
    snapshot_job = make("longhorn.io/v1beta2/RecurringJob", "snapshots", spec=spec)
    objects = longhorn("nfs://10.9.9.9:/b")
    others = [obj for obj in objects if has_backup_job or obj["kind"] != "RecurringJob"]

    _, findings = result_of(*others, snapshot_job, K8UP_ELSEWHERE)
    assert findings["db"].code == code


@pytest.mark.parametrize(
    ("others", "code"), [(DB, "schedule-inactive"), (snapshots("ebs.csi.aws.com"), "")]
)
def test_a_snapshot_that_is_not_ready_matters_only_without_ready_ones(others, code):
    spec = {"source": {"persistentVolumeClaimName": "db"}}
    stuck = make("snapshot.storage.k8s.io/v1/VolumeSnapshot", "stuck", spec=spec, age=DAY)
    _, findings = result_of(*others, stuck, K8UP_ELSEWHERE)
    assert findings["db"].code == code


def test_snapshots_of_an_earlier_claim_with_the_same_name_do_not_pass():
    objects = snapshots("ebs.csi.aws.com")
    by_name = {(obj["kind"], name_of(obj)): obj["metadata"] for obj in objects}
    by_name["VolumeSnapshot", "s0"]["creationTimestamp"] = ago(2 * HOUR)
    by_name["PersistentVolumeClaim", "db"]["creationTimestamp"] = ago(HOUR)

    rows, _ = result_of(*objects)
    assert rows["db"].status == "unknown"


@pytest.mark.parametrize("reclaim", ["Delete", "Retain"])
def test_the_title_names_a_local_volume_without_a_backup(reclaim):
    volume = {"local": {"path": "/disk"}, "persistentVolumeReclaimPolicy": reclaim}

    _, findings = result_of(*server("wiki", "wiki:1", 80, claims=["pages"], **volume))

    title = findings["prod"].title
    assert "shop/wiki" in title
    assert "pages" in title
    assert ("Delete" in title) == (reclaim == "Delete")


@pytest.mark.parametrize(("has_claim", "counts"), [(False, [0]), (True, [])])
def test_a_cluster_with_a_claim_in_a_system_namespace_is_not_without_data(has_claim, counts):
    system_claim, _ = claim("vault")
    system_claim["metadata"]["namespace"] = "kube-system"
    cluster = cluster_of([system_claim] if has_claim else [])
    judge = Judge()

    with pytest.raises(NotEvaluated):
        check_coverage(cluster, [], judge, RestorePlan())

    assert [measure.value for measure in judge.measures] == counts


@pytest.mark.parametrize(
    ("volume", "backups", "is_problem"),
    [
        ({"name": "data", "hostPath": {"path": "/srv/db"}}, [], True),
        ({"name": "data", "hostPath": {"path": "/srv/db"}}, [job(TO_CLOUD)], False),
        ({"name": "logs", "hostPath": {"path": "/var/log"}}, [], False),
        ({"name": "data", "emptyDir": {}}, [], False),
    ],
)
def test_a_database_with_its_data_on_the_host_needs_a_backup(volume, backups, is_problem):
    workload, *others = server("db", "postgres:17", 5432, claims=[])
    workload["spec"]["template"]["spec"].update(pod_spec("postgres:17", [volume]))

    _, findings = result_of(workload, *others, *server("files", "nginx", 80), *backups)

    problems = {name for name, each in findings.items() if each.is_failed and not each.suggestion}
    assert ("db" in problems) is is_problem


@pytest.mark.parametrize(
    ("kind", "source", "is_read_only", "is_named"),
    [
        ("Deployment", {"nfs": {"server": "nas", "path": "/uploads"}}, False, True),
        ("Deployment", {"nfs": {"server": "nas", "path": "/uploads"}}, True, False),
        ("Deployment", {"hostPath": {"path": "/srv/files"}}, False, True),
        ("Deployment", {"hostPath": {"path": "/var/run/docker.sock"}}, False, False),
        ("Deployment", {"emptyDir": {}}, False, False),
        ("DaemonSet", {"hostPath": {"path": "/var/lib/agent"}}, False, False),
    ],
)
def test_a_workload_that_writes_to_a_volume_without_a_claim_is_named(
    kind, source, is_read_only, is_named
):
    pod = pod_spec("nginx", [{"name": "files", **source}])
    pod["containers"][0]["volumeMounts"][0]["readOnly"] = is_read_only
    workload = make(f"apps/v1/{kind}", "web", spec={"template": {"spec": pod}})
    judge = Judge()

    with pytest.raises(NotEvaluated):
        check_coverage(cluster_of([workload]), [], judge, RestorePlan())

    named = [(finding.object.name, finding.code) for finding in judge.findings]
    assert named == ([("web", "inline-volume")] if is_named else [])
