"""The remedies of RST-COV-001 for a backup CronJob, followed with the real CronJob controller and real pods.

Scripts stand in for `aws` and `pg_dump`. They connect to no store, and `aws` fails if it cannot reach the cluster DNS.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.models.backups.tools import THEN_BACK_UP
from tests.kind.kind_clusters import Images

UPLOAD = "aws s3 sync /data s3://dumps/orders"
APPLICATION = """
apiVersion: v1
kind: ConfigMap
metadata: {name: programs}
data:
  aws: "#!/bin/sh\\ntimeout 3 getent hosts kubernetes.default.svc.cluster.local.\\n"
  pg_dump: "#!/bin/sh\\necho rows\\n"
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: orders}
spec: {selector: {app: orders}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: postgres
        image: IMAGE
        command: [sleep, "3600"]
        ports: [{containerPort: 5432}]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: orders}}]
"""


@dataclass
class Shop:
    cluster: Cluster
    namespace: str
    image: str
    folder: Path

    def apply(self, api_version: str, kind: str, name: str, **fields: Any) -> None:
        metadata = {"name": name, "namespace": self.namespace}
        self.cluster.apply(
            [{"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}]
        )

    def schedule(self, script: str, *extra: dict[str, Any], mounts_claim: bool = True) -> None:
        """Applies the CronJob. ``extra`` has the sources of further volumes."""
        volumes = {"/usr/local/bin": {"configMap": {"name": "programs", "defaultMode": 0o755}}}
        volumes |= {f"/extra-{index}": source for index, source in enumerate(extra)}
        if mounts_claim:
            volumes["/data"] = {"persistentVolumeClaim": {"claimName": "orders"}}

        container = {
            "name": "job",
            "image": self.image,
            "command": ["sh", "-ec", script],
            "env": [{"name": "PATH", "value": "/usr/local/bin:/usr/bin:/bin"}],
            "volumeMounts": [{"name": f"v{n}", "mountPath": at} for n, at in enumerate(volumes)],
        }
        pod = {
            "restartPolicy": "Never",
            "containers": [container],
            "volumes": [{"name": f"v{n}", **source} for n, source in enumerate(volumes.values())],
        }
        job = {"spec": {"backoffLimit": 0, "template": {"spec": pod}}}
        spec = {"schedule": "0 2 * * *", "jobTemplate": job}
        self.apply("batch/v1", "CronJob", "backup", spec=spec)

    def kubectl(self, *arguments: str) -> None:
        kubeconfig = f"--kubeconfig={self.cluster.state.kubeconfig}"
        processes.run(["kubectl", kubeconfig, "-n", self.namespace, *arguments], timeout=60)

    def back_up(self) -> bool:
        """Creates a Job of the CronJob as a user does, and returns whether it succeeds."""
        name = nonce("backup")
        self.kubectl("create", "job", name, "--from=cronjob/backup")
        status = eventually(
            lambda: self.cluster.resource("batch/v1", "Job").get(name, self.namespace)["status"],
            accept=lambda status: status.get("completionTime") or status.get("failed"),
            what="the Job ends",
            timeout=90,
        )
        if status.get("failed"):
            return False

        cronjobs = self.cluster.resource("batch/v1", "CronJob")
        eventually(
            lambda: value_at(cronjobs.get("backup", self.namespace), "status.lastSuccessfulTime"),
            accept=lambda time: time == status["completionTime"],
            what="the CronJob reports the success",
            timeout=30,
        )
        return True

    def finding(self) -> Finding:
        judge = Judge()
        state, run = self.cluster.state, self.cluster.run
        reader = Cluster(state, LocalProvider(), run=run, private=self.folder)
        check_coverage(reader, [self.namespace], judge, RestorePlan())
        (finding,) = [f for f in judge.findings if f.object and f.object.name == "orders"]
        return finding

    def remedy(self, problem: str) -> str:
        """Asserts that the claim fails with a problem, and returns the remedy."""
        finding = self.finding()
        assert finding.verdict is Verdict.FAILED, finding.seen
        assert problem in finding.seen
        return finding.remedy

    def assert_passes(self) -> None:
        finding = self.finding()
        assert finding.verdict is Verdict.PASSED, finding.seen


@pytest.fixture
def shop(kind_cluster: Cluster, images: Images, tmp_path: Path) -> Iterator[Shop]:
    namespace = kind_cluster.create_namespace("shop")
    objects = list(yaml.safe_load_all(APPLICATION.replace("IMAGE", images.shell)))
    for obj in objects:
        obj["metadata"]["namespace"] = namespace

    try:
        kind_cluster.apply(objects)
        kind_cluster.wait("deployment/orders", ".status.readyReplicas=1", namespace=namespace)
        yield Shop(kind_cluster, namespace, images.shell, tmp_path)
    finally:
        kind_cluster.delete_namespace(namespace, wait=False)


def test_an_overdue_cronjob_needs_a_new_backup_after_its_correction(shop: Shop) -> None:
    shop.schedule(f"false; {UPLOAD}")
    assert not shop.back_up()
    status = {"lastSuccessfulTime": f"{clock.wall() - timedelta(days=3):%Y-%m-%dT%H:%M:%SZ}"}
    cronjobs = shop.cluster.resource("batch/v1", "CronJob")
    cronjobs.patch("backup", {"status": status}, shop.namespace, subresource="status")
    cronjobs.patch("backup", {"spec": {"suspend": True}}, shop.namespace)
    assert THEN_BACK_UP in shop.remedy("is suspended")
    cronjobs.patch("backup", {"spec": {"suspend": False}}, shop.namespace)
    remedy = shop.remedy("allows at most")

    shop.schedule(UPLOAD)
    assert shop.finding().verdict is Verdict.FAILED

    assert shop.back_up()
    shop.assert_passes()
    assert THEN_BACK_UP in remedy


@pytest.mark.parametrize(
    ("script", "problem", "addition"),
    [
        pytest.param(f"{UPLOAD} --dryrun", "dry runs", UPLOAD, id="dry-run"),
        pytest.param(
            "pg_dump -h orders > /orders.sql; aws s3 ls s3://dumps/",
            "only lists",
            "aws s3 cp /orders.sql s3://dumps/orders.sql",
            id="listing",
        ),
    ],
)
def test_an_added_upload_counts_after_the_next_backup(
    shop: Shop, script: str, problem: str, addition: str
) -> None:
    mounts_claim = "/data" in script
    shop.schedule(script, mounts_claim=mounts_claim)
    assert shop.back_up()
    if mounts_claim:
        assert THEN_BACK_UP in shop.remedy(problem)
    else:  # the volume with the stand-ins might receive the dump, so the claim does not fail
        finding = shop.finding()
        assert (finding.verdict, problem in finding.seen) == (Verdict.NOT_EVALUATED, True)

    shop.schedule(f"{script}; {addition}", mounts_claim=mounts_claim)
    assert shop.finding().verdict is Verdict.NOT_EVALUATED

    assert shop.back_up()
    shop.assert_passes()


def test_a_missing_configmap_or_claim_has_to_be_provided_before_the_next_backup(shop: Shop) -> None:
    shop.schedule(UPLOAD)
    assert shop.back_up()

    settings = {"configMap": {"name": "settings"}}
    shop.schedule(UPLOAD, settings)
    assert "ConfigMap settings" in shop.remedy("ConfigMap settings")
    shop.apply("v1", "ConfigMap", "settings")
    assert shop.finding().verdict is Verdict.NOT_EVALUATED

    shop.schedule(UPLOAD, settings, {"persistentVolumeClaim": {"claimName": "work"}})
    assert THEN_BACK_UP in shop.remedy("PersistentVolumeClaim work")
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    shop.apply("v1", "PersistentVolumeClaim", "work", spec=spec)
    assert shop.back_up()
    shop.assert_passes()


def test_a_cronjob_that_names_only_a_bucket_needs_the_cluster_dns(shop: Shop) -> None:
    def allow(*ports: dict[str, Any]) -> None:
        spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"ports": list(ports)}]}
        shop.apply("networking.k8s.io/v1", "NetworkPolicy", "egress", spec=spec)

    # The pause gives the network plugin the time to apply the policy to the new pod.
    shop.schedule(f"sleep 3; {UPLOAD}")
    assert shop.back_up()

    allow({"port": 443})
    assert "UDP and TCP port 53" in shop.remedy("DNS")
    assert not shop.back_up()

    allow({"port": 443}, {"port": 53, "protocol": "UDP"}, {"port": 53})
    shop.assert_passes()
    assert shop.back_up()
