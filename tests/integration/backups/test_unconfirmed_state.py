"""What the objects do not confirm never passes, and the result says why. Runs the command on a real control plane."""

from __future__ import annotations

import json
import time  # noqa: TID251 - written as a user would
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import yaml

from tests.integration.helpers.commands import Home
from tests.integration.helpers.user_lab import Lab, Object, claim, definition, make

WORK = "work.open-cluster-management.io"
CNPG = "postgresql.cnpg.io"


@pytest.fixture
def lab(local_cluster: Any, tmp_path: Path) -> Lab:
    return Lab(Home(tmp_path), str(local_cluster.kubeconfig))


def test_the_answer_on_data_has_the_reason_of_its_row(lab: Lab) -> None:
    """The source is sound, but its repository is a path, which says nothing about the place."""
    labels = {"app": "wiki"}
    container = {"name": "a", "image": "wiki:1", "volumeMounts": [{"name": "a", "mountPath": "/a"}]}
    volumes = [{"name": "a", "persistentVolumeClaim": {"claimName": "files"}}]
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [container], "volumes": volumes}}
    application = [
        *claim("unplaced"),
        make("v1/Secret", "somewhere", stringData={"RESTIC_REPOSITORY": "/repository"}),
        make(
            "apps/v1/Deployment",
            "wiki",
            spec={"selector": {"matchLabels": labels}, "template": pod},
        ),
    ]
    spec = {"sourcePVC": "files", "restic": {"repository": "somewhere"}}

    with lab.having(definition("volsync.backube", "ReplicationSource")), lab.having(*application):
        status = {"lastSyncTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        with lab.having(
            make("volsync.backube/v1/ReplicationSource", "a", spec=spec, status=status)
        ):
            result = lab.result("RST-COV-001", "--namespace", "default")
            answer = lab.answers()["data"]

    (row,) = result["tables"]["recovery points"]
    assert result["verdict"] == "not evaluated"
    assert answer["answer"] == "not known"
    assert row["reason"] in answer["fact"]


@pytest.mark.parametrize(
    ("role", "version", "verdict"),
    [("control-plane", "v1.34.1+k3s1", "failed"), ("worker", "v1.34.1+k0s", "not evaluated")],
)
def test_a_datastore_without_etcd_needs_a_backup(
    lab: Lab, role: str, version: str, verdict: str
) -> None:
    labels = {f"node-role.kubernetes.io/{role}": "true"}
    status = {"nodeInfo": {"kubeletVersion": version}}
    with lab.having(make("v1/Node", "edge", labels, spec={"unschedulable": True}, status=status)):
        result = lab.result("RST-ETC-009")

    assert result["subjects"][verdict] == 1


def work(name: str, **feedback: int) -> Object:
    identity = {"resource": "deployments", "namespace": "shop", "name": "web"}
    deployment = {"kind": "Deployment", "metadata": {"namespace": "shop", "name": "web"}}
    rules = [{"type": "WellKnownStatus"}] if feedback else []
    spec = {
        "workload": {"manifests": [deployment]},
        "manifestConfigs": [{"resourceIdentifier": identity, "feedbackRules": rules}],
    }

    values = [{"name": key, "fieldValue": {"integer": count}} for key, count in feedback.items()]
    report = {
        "resourceMeta": identity | {"kind": "Deployment"},
        "statusFeedback": {"values": values},
    }
    conditions = [{"type": kind, "status": "True"} for kind in ("Applied", "Available")]
    status = {"conditions": conditions, "resourceStatus": {"manifests": [report]}}
    return make(f"{WORK}/v1/ManifestWork", name, spec=spec, status=status)


def test_a_work_passes_only_if_it_reports_ready_pods(lab: Lab) -> None:
    kinds = [
        definition(WORK, "ManifestWork"),
        definition("cluster.open-cluster-management.io", "Placement"),
    ]
    works = [work("silent"), work("down", Replicas=2), work("up", Replicas=2, ReadyReplicas=2)]
    with lab.having(*kinds), lab.having(*works):
        counts = lab.result("FLT-OCM-002")["subjects"]

    assert (counts["not evaluated"], counts["failed"], counts["passed"]) == (1, 1, 1)


def test_the_barman_plugin_archives_without_its_flag_and_so_needs_base_backups(lab: Lab) -> None:
    kinds = [definition(CNPG, kind) for kind in ("Cluster", "Backup", "ScheduledBackup")]
    plugin = {"name": "barman-cloud.cloudnative-pg.io", "parameters": {"barmanObjectName": "a"}}
    database = make(f"{CNPG}/v1/Cluster", "a", spec={"instances": 1, "plugins": [plugin]})
    with lab.having(*kinds), lab.having(database):
        result = lab.result("AVL-DBS-004", "--namespace", "default")

    assert result["verdict"] == "failed"


def within(namespace: str, *objects: Object) -> list[Object]:
    return [obj | {"metadata": obj["metadata"] | {"namespace": namespace}} for obj in objects]


def plan_option(lab: Lab, **sections: object) -> list[str]:
    """Writes a restore plan, and returns the option that names it."""
    path = lab.home.work / "restore.yaml"
    path.write_text(json.dumps(sections))
    return ["--", f"--k8sha-restore={path}"]


def test_snapshots_of_an_earlier_claim_do_not_count(lab: Lab) -> None:
    group = "snapshot.storage.k8s.io"
    kinds = [definition(group, "VolumeSnapshot"), definition(group, "VolumeSnapshotClass")]
    kinds[1]["metadata"]["name"] = f"volumesnapshotclasses.{group}"
    kinds[1]["spec"]["names"]["plural"] = "volumesnapshotclasses"

    def snapshot(name: str) -> Object:
        spec = {"source": {"persistentVolumeClaimName": name}, "volumeSnapshotClassName": "a"}
        return make(f"{group}/v1/VolumeSnapshot", name, spec=spec, status={"readyToUse": True})

    storage = [
        make("storage.k8s.io/v1/CSIDriver", "disks.example.com", spec={}),
        make(f"{group}/v1/VolumeSnapshotClass", "a", driver="disks.example.com"),
        *claim("snapshots", "kept"),
    ]
    volumes = [{"namespace": "default", "claim": name} for name in ("kept", "recreated")]

    with lab.having(*kinds), lab.having(*storage, snapshot("kept"), snapshot("recreated")):
        time.sleep(1)  # creation times have whole seconds
        with lab.having(*claim("snapshots", "recreated")):
            result = lab.result("RST-VOL-001", *plan_option(lab, volumes=volumes))

    assert result["verdict"] == "inconclusive"
    assert (result["subjects"]["passed"], result["subjects"]["not evaluated"]) == (1, 1)


def test_a_global_volume_policy_applies_after_that_of_a_schedule(lab: Lab) -> None:
    names = ("Schedule", "Backup", "BackupStorageLocation", "VolumeSnapshotLocation")
    labels = {"app": "velero"}
    flag = "--global-backup-volume-policies-configmap=skip"
    container = {"name": "velero", "image": "velero/velero:v1.18.3", "args": ["server", flag]}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    server = {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}
    objects = [*claim("policies"), make("apps/v1/Deployment", "velero", spec=server)]
    for action in ("skip", "snapshot"):
        rules = [{"conditions": {"csi": {}}, "action": {"type": action}}]
        policy = json.dumps({"version": "v1", "volumePolicies": rules})
        objects.append(make("v1/ConfigMap", action, data={"policy": policy}))
    store = {"name": "backups", "folder": "."}
    plan = plan_option(
        lab, velero={"store": store, "namespaces": ["default"], "namespace": "default"}
    )

    def codes(**template: object) -> list[str]:
        spec = {"schedule": "0 1 * * *", "template": template}
        with lab.having(make("velero.io/v1/Schedule", "a", spec=spec, status={"phase": "Enabled"})):
            findings = lab.result("RST-VEL-004", *plan)["findings"]
        return [finding["code"] for finding in findings if finding["verdict"] == "failed"]

    with lab.having(*(definition("velero.io", name) for name in names)), lab.having(*objects):
        assert codes() == ["no-schedule"]
        assert codes(resourcePolicy={"name": "snapshot"}) == ["no-completed-backup"]


@pytest.mark.parametrize(
    ("resource", "verdict"),
    [
        ({"name": "post", "rto": "5m"}, "passed"),
        ({"name": "post"}, "inconclusive"),
        ({"name": "post", "rto": "5m", "services": ["disk"]}, "failed"),
    ],
    ids=["fast", "no objective", "slower than a service that it lists"],
)
def test_each_dependency_of_an_impact_analysis_is_compared(
    lab: Lab, resource: Object, verdict: str
) -> None:
    common = {"criticality": "high", "rpo": "1h"}
    services = [
        {"name": "till", "rto": "1h", "dependencies": ["disk", "post"], **common},
        {"name": "disk", "rto": "1m", **common},
    ]
    analysis = {"services": services, "critical_resources": [resource]}
    (lab.home.work / "bia.yaml").write_text(json.dumps(analysis))

    assert lab.result("RST-BIA-001", *plan_option(lab, bia="bia.yaml"))["verdict"] == verdict


def test_one_selected_namespace_does_not_pass_for_another(lab: Lab) -> None:
    """The source in ``unplaced`` has a repository whose place is unknown."""
    repositories = {"placed": "s3:https://s3.amazonaws.com/vault", "unplaced": "/repository"}
    spec = {"sourcePVC": "files", "restic": {"repository": "store"}}
    objects, sources = [], []
    for name, repository in repositories.items():
        secret = make("v1/Secret", "store", stringData={"RESTIC_REPOSITORY": repository})
        objects += [make("v1/Namespace", name), *within(name, *claim(f"only-{name}"), secret)]

    with lab.having(definition("volsync.backube", "ReplicationSource")), lab.having(*objects):
        status = {"lastSyncTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        source = make("volsync.backube/v1/ReplicationSource", "a", spec=spec, status=status)
        for name in repositories:
            sources += within(name, source)
        with lab.having(*sources):
            alone = lab.result("RST-COV-001", "--namespace", "placed")
            both = lab.result("RST-COV-001", "--namespace", "placed,unplaced")

    assert (alone["verdict"], both["verdict"]) == ("passed", "not evaluated")
    assert "unplaced" in both["reason"]


def test_a_copy_knows_the_port_of_the_api_server(lab: Lab) -> None:
    """The local API server listens on neither 443 nor 6443, so only one of the policies is known to allow it."""
    server = yaml.safe_load(Path(lab.kubeconfig).read_text())["clusters"][0]["cluster"]["server"]
    spec = {"instances": 1, "backup": {"barmanObjectStore": {"destinationPath": "s3://orders"}}}
    objects = []
    for name, port in {"right-port": urlsplit(server).port, "usual-port": 6443}.items():
        ports = [{"port": 53, "protocol": "UDP"}, {"port": 443}, {"port": port}]
        rules = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"ports": ports}]}
        policy = make("networking.k8s.io/v1/NetworkPolicy", "egress", spec=rules)
        database = make(f"{CNPG}/v1/Cluster", "orders", spec=spec)
        objects += [make("v1/Namespace", name), *within(name, policy, database)]

    kinds = [definition(CNPG, kind) for kind in ("Cluster", "ScheduledBackup", "Backup")]
    with lab.having(*kinds), lab.having(*objects):
        result = lab.result("RST-CLU-002", cluster=("--cluster", "prod=twin"))

    skipped = [each for each in result["findings"] if each["verdict"] == "not evaluated"]
    assert ["usual-port" in each["subject"] for each in skipped] == [True]
