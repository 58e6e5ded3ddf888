"""What `k8sha install` prints, in real pods of the image of ci/Containerfile."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers import s3
from tests.kind import kind_clusters
from tests.webhook import webhook

NAMESPACE = "k8sha"


@dataclass
class Site:
    """A cluster with the image. ``host`` is this machine as its pods reach it."""

    cluster: Cluster
    image: str
    host: str

    def install(self, name: str, environment: dict[str, str], *options: str) -> None:
        objects = []
        for part in (["--prerequisites"], []):
            done = CliRunner().invoke(
                app, ["install", *part, f"--name={name}", f"--image={self.image}", *options]
            )
            assert done.exit_code == 0, done.output
            objects += yaml.safe_load_all(done.stdout)

        objects[-1]["spec"]["suspend"] = True  # the tests start its Jobs, whatever the time is
        self.cluster.apply(objects)
        self.secret(name, environment)

    def secret(self, name: str, data: dict[str, str]) -> None:
        self.cluster.resource("v1", "Secret").create(
            {"metadata": {"name": name}, "stringData": data}, NAMESPACE
        )

    def start(self, cronjob: str, job: str) -> None:
        """As `kubectl create job --from`."""
        template = self.cluster.resource("batch/v1", "CronJob").get(cronjob, NAMESPACE)["spec"][
            "jobTemplate"
        ]
        self.cluster.resource("batch/v1", "Job").create(
            {**template, "metadata": {"name": job}}, NAMESPACE
        )

    def pod(self, job: str, index: int | None = None, fields: str | None = None) -> str:
        labels = f"job-name={job}" + (
            "" if index is None else f",batch.kubernetes.io/job-completion-index={index}"
        )
        pods = self.cluster.resource("v1", "Pod")
        listed = eventually(
            lambda: pods.list(NAMESPACE, labels=labels, fields=fields), what=labels, timeout=600
        )
        return str(listed[0]["metadata"]["name"])

    def log(self, job: str, index: int | None = None) -> str:
        """Of a pod, once it has ended."""
        name = self.pod(job, index, "status.phase!=Pending,status.phase!=Running")
        text = str(self.cluster.client.get(f"/api/v1/namespaces/{NAMESPACE}/pods/{name}/log"))
        sys.stdout.write(f"\n--- {name}\n{text}")
        return text


def shop(image: str) -> list[dict[str, Any]]:
    meta, labels = {"name": "web", "namespace": "shop"}, {"app": "web"}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "web", "image": image, "args": ["pause"]}]},
    }
    deployment = {"replicas": 2, "selector": {"matchLabels": labels}, "template": pod}
    budget = {"maxUnavailable": 1, "selector": {"matchLabels": labels}}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": deployment},
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": meta,
            "spec": budget,
        },
    ]


@pytest.fixture(scope="module")
def site(
    engine: Engine, images: kind_clusters.Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Site]:
    image = processes.run(
        [kind_clusters.ROOT / "ci" / "install" / "image"], timeout=1800
    ).stdout.strip()
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("nightly"), images.order("prod", nodes=1)
    ) as fleet:
        cluster = fleet["prod"]
        cluster.apply(shop(images.probe))
        cluster.load_image(image)
        deployments = cluster.resource("apps/v1", "Deployment")
        eventually(
            lambda: deployments.get("web", "shop")["status"].get("readyReplicas") == 2, timeout=300
        )
        (network,) = json.loads(engine.run("network", "inspect", "kind").stdout)
        yield Site(
            cluster,
            image,
            next(c["Gateway"] for c in network["IPAM"]["Config"] if "." in c["Subnet"]),
        )


def test_from_the_installation_to_the_second_night(site: Site) -> None:
    """All suites in a restricted pod with the printed role. The volume has the first night, so the second one notifies
    once, of the one thing that changed."""
    with webhook(host=site.host) as hook:
        # A missing budget is a suggestion, which the default level does not notify about.
        site.install("k8sha", {"K8SHA_NOTIFY": hook.url}, "--", "--fail-on=new")
        site.start("k8sha", "first")
        assert "No earlier nightly run" in site.log("first")
        site.cluster.resource("policy/v1", "PodDisruptionBudget").delete("web", "shop")
        site.start("k8sha", "second")
        assert "Earlier problems" in site.log("second")
    _, second = hook.bodies
    assert second["data"]["lost"] == {}
    # A control plane on a busy machine can have findings of its own.
    new = [
        (item["check"], item["subject"])
        for item in second["data"]["findings"]
        if "shop" in item["subject"]
    ]
    assert new == [("AVL-PDB-001", "Deployment shop/web")]


def test_an_indexed_job_reports_the_shard_that_was_killed(site: Site, tmp_path: Path) -> None:
    """Four shards over a fleet of eight names, which all lead to this cluster; the records are in a bucket."""
    fleet = tmp_path / "fleet.yaml"
    fleet.write_text(
        yaml.safe_dump({"clusters": {f"c{number}": {"provider": "context"} for number in range(8)}})
    )
    kubeconfig = yaml.safe_load(Path(site.cluster.state.kubeconfig).read_text())
    address = site.cluster.resource("v1", "Service").get("kubernetes", "default")["spec"][
        "clusterIP"
    ]
    kubeconfig["clusters"][0]["cluster"]["server"] = f"https://{address}"
    with s3.service() as endpoint, webhook(host=site.host) as hook:
        env = {name.upper(): value for name, value in s3.KEYS.items()}
        env |= {
            "AWS_ENDPOINT_URL": f"http://{site.host}:{endpoint.rpartition(':')[2]}",
            "K8SHA_NOTIFY": hook.url,
        }
        options = [f"--fleet={fleet}", "--shards=4", "--bucket=s3://bare/fleet"]
        site.install(
            "fleet", env, *options, "--", "AVL-PDB-001", "--silence=45", "--parallel=1", "--details"
        )
        site.start("fleet", "shards")
        site.cluster.resource("v1", "Pod").delete(site.pod("shards", 2), NAMESPACE, grace=0)
        # No pod starts without it.
        site.secret("fleet-kubeconfig", {"config": yaml.safe_dump(kubeconfig)})
        log = site.log("shards", 4)
    (notification,) = hook.bodies
    assert notification["data"]["lost"].keys() == {"c2", "c6"}
    assert "cluster c6 was not checked: shard 2 of 4 never started" in notification["text"]
    assert all(f"c{number}: 1 checked" in log for number in (0, 1, 3, 4, 5, 7))
