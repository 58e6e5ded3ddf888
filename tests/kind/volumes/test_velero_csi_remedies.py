"""The remedies of RST-COV-001 for Velero's CSI snapshots and data mover, with a real Velero and a real CSI driver."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.systems.csi_snapshots import snapshots
from pytest_k8sha.systems.velero.archive import API, ENDED
from pytest_k8sha.systems.velero.volume_methods import SNAPSHOT_CLASS
from tests.kind import csi_rig
from tests.kind.kind_clusters import Images
from tests.kind.shared_velero import NAMESPACE, shared_velero

GALLERY = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: photos}
spec: {storageClassName: folders, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: gallery}
spec:
  selector: {matchLabels: {app: gallery}}
  template:
    metadata: {labels: {app: gallery}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: gallery
        image: IMAGE
        command: [sh, -c, "date > /photos/first; sleep 3600"]
        volumeMounts: [{name: photos, mountPath: /photos}]
      volumes: [{name: photos, persistentVolumeClaim: {claimName: photos}}]
"""


@pytest.fixture
def gallery(kind_cluster: Cluster, engine: Engine, images: Images, tmp_path: Path) -> Iterator[str]:
    """The namespace of an application on a CSI volume, beside a Velero that has CSI snapshots enabled."""
    cluster = kind_cluster
    with csi_rig.storage(cluster, engine), shared_velero([cluster], tmp_path):
        deployments = cluster.resource("apps/v1", "Deployment")
        pod = deployments.get("velero", NAMESPACE)["spec"]["template"]
        arguments = ["--features=EnableCSI", "--item-operation-sync-frequency=1s"]
        pod["spec"]["containers"][0]["args"] += arguments
        deployments.patch("velero", {"spec": {"template": pod}}, NAMESPACE)

        namespace = cluster.create_namespace("gallery")
        objects = list(yaml.safe_load_all(GALLERY.replace("IMAGE", images.shell)))
        for obj in objects:
            obj["metadata"]["namespace"] = namespace
        try:
            cluster.apply(objects)
            cluster.wait("deployment/gallery", namespace=namespace)
            pods = cluster.resource("v1", "Pod")
            eventually(
                lambda: pods.list(NAMESPACE, labels="deploy=velero"),
                accept=lambda found: ["EnableCSI" in str(each["spec"]) for each in found] == [True],
                what="only the new server runs",
                timeout=120,
            )
            yield namespace
        finally:
            cluster.delete_namespace(namespace, wait=False)


def test_a_snapshot_class_and_the_node_agent_let_velero_move_the_data(
    kind_cluster: Cluster, gallery: str, tmp_path: Path
) -> None:
    cluster = kind_cluster
    schedules, backups = cluster.resource(API, "Schedule"), cluster.resource(API, "Backup")

    def finding() -> Finding:
        judge = Judge()
        reader = Cluster(cluster.state, LocalProvider(), run=cluster.run, private=tmp_path)
        check_coverage(reader, [gallery], judge, RestorePlan())
        (only,) = judge.findings
        return only

    def back_up() -> str:
        name = nonce("nightly")
        metadata = {"name": name, "labels": {"velero.io/schedule-name": "nightly"}}
        spec = schedules.get("nightly", NAMESPACE)["spec"]["template"]
        backups.create({"metadata": metadata, "spec": spec}, NAMESPACE)
        status = eventually(
            lambda: backups.get(name, NAMESPACE).get("status") or {},
            accept=lambda status: status.get("phase") in ENDED,
            what="the Backup ends",
            timeout=120,
        )
        return str(status["phase"])

    def recreate(api_version: str, kind: str, obj: dict[str, object], name: str) -> None:
        fields = {key: value for key, value in obj.items() if key not in {"metadata", "status"}}
        is_class = kind == "VolumeSnapshotClass"
        metadata = {"name": name, "labels": {SNAPSHOT_CLASS: "true"} if is_class else {}}
        resource = cluster.resource(api_version, kind)
        resource.create({"metadata": metadata, **fields}, "" if is_class else NAMESPACE)

    classes = cluster.resource(snapshots.API, "VolumeSnapshotClass")
    agents = cluster.resource("apps/v1", "DaemonSet")
    snapshot_class, agent = classes.get("folders"), agents.get("node-agent", NAMESPACE)
    classes.delete("folders")
    agents.delete("node-agent", NAMESPACE)

    spec = {"schedule": "0 1 * * *", "template": {"includedNamespaces": [gallery]}}
    schedules.create({"metadata": {"name": "nightly"}, "spec": spec}, NAMESPACE)
    assert back_up() == "PartiallyFailed"
    remedy = finding().remedy
    assert "create a VolumeSnapshotClass" in remedy

    recreate(snapshots.API, "VolumeSnapshotClass", snapshot_class, "folders")
    schedules.patch("nightly", {"spec": {"template": {"snapshotMoveData": True}}}, NAMESPACE)
    assert "install Velero's node agent" in finding().remedy

    recreate("apps/v1", "DaemonSet", agent, "node-agent")
    cluster.wait("daemonset/node-agent", namespace=NAMESPACE)
    assert back_up() == "Completed"
    result = finding()
    assert result.verdict is Verdict.PASSED, result.seen
    assert "moves the data" in result.seen
    assert "node agent" in remedy.partition("otherwise")[0]
