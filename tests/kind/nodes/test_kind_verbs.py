"""What a team does with its own service on real pods: its image, its port, its logs, and why it does not start."""

from __future__ import annotations

import os
import shutil
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ProgramFailed, WaitFailed, WaitTimeout
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from tests.child import LIGHT
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images

PORT = 8080


def deployment(image: str, *, replicas: int = 1, **container: Any) -> dict[str, Any]:
    """A Deployment called ``shop`` that answers HTTP, unless ``container`` says something else."""
    serving = {"name": "shop", "image": image, "args": ["netexec", f"--http-port={PORT}"]}
    serving |= {"ports": [{"name": "http", "containerPort": PORT}], **container}
    labels = {"app": "shop"}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [serving], "terminationGracePeriodSeconds": 1},
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "shop"},
        "spec": spec,
    }


SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "shop"},
    "spec": {"selector": {"app": "shop"}, "ports": [{"port": 80, "targetPort": "http"}]},
}


def asked(url: str) -> str:
    with urllib.request.urlopen(f"{url}/hostname", timeout=30) as answer:  # noqa: S310 - an address of ours
        return str(answer.read().decode())


@pytest.fixture
def own_image(engine: Engine, images: Images) -> Iterator[str]:
    """An image that this machine has just built, and that no node and no registry has."""
    name = f"shop:{nonce('v')}"
    engine.run("tag", images.probe, name)
    yield name
    engine.run("rmi", name)


def test_a_service_that_was_just_built(
    kind_cluster: Cluster, images: Images, space: str, own_image: str
) -> None:
    """The image comes to the nodes with the manifest that names it. The forwarded URL leads to another pod when the
    first is replaced, and each verb finds its pod by the Deployment or the Service."""
    kind_cluster.apply([deployment(own_image, imagePullPolicy="IfNotPresent"), SERVICE], space)
    with kind_cluster.forward("service/shop", 80, space) as url:  # the moment that the pod runs
        first = asked(url)
        assert first.startswith("shop-")
        kind_cluster.restart("deployment/shop", space)
        assert asked(url) not in {"", first}
    kind_cluster.scale("deployment/shop", 2, space)
    program = "agnhost" if images.rigged else "/agnhost"
    assert "netexec" in kind_cluster.execute("deployment/shop", f"{program} --help", space).stdout
    assert kind_cluster.logs("deployment/shop", space).count("Started HTTP server") == 2
    assert {event["reason"] for event in kind_cluster.events("deployment/shop", space)} == {
        "ScalingReplicaSet"
    }
    assert len(kind_cluster.kubectl("get pods -l app=shop", namespace=space)["items"]) >= 2


def test_an_image_that_is_built_again(
    kind_cluster: Cluster, engine: Engine, images: Images, space: str, tmp_path: Path
) -> None:
    """Under the same tag the nodes get the newer build: a test never passes for the program of yesterday."""
    name = f"shop:{nonce('v')}"

    def printed(version: str) -> str:
        command = ["sh", "-c", "echo $VERSION"]
        container = {
            "name": "main",
            "image": name,
            "imagePullPolicy": "IfNotPresent",
            "command": command,
        }
        spec = {"restartPolicy": "Never", "containers": [container]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": version}, "spec": spec}
        kind_cluster.wait(kind_cluster.apply(pod, space)[0], ".status.phase=Succeeded")
        return kind_cluster.logs(f"pod/{version}", space)

    dockerfile = tmp_path / "Dockerfile"
    dockerfile.write_text(f"FROM {images.shell}\nENV VERSION=first\n")
    kind_cluster.load_image(name, build=tmp_path)
    try:
        assert printed("one") == "first\n"
        dockerfile.write_text(f"FROM {images.shell}\nENV VERSION=second\n")
        engine.build(name, tmp_path, timeout=120)
        assert printed("two") == "second\n"
    finally:
        engine.run("rmi", "-f", name)


def test_an_image_that_is_nowhere(kind_cluster: Cluster, space: str) -> None:
    """A wait ends at once where no pull will be tried, and at its deadline where a registry says nothing; the
    message has the pod, the reason and the remedy."""
    deadline = clock.Deadline(60)
    kind_cluster.apply([deployment("shop:absent", imagePullPolicy="Never")], space)
    with pytest.raises(
        WaitFailed, match=r"(?s)container shop: ErrImageNeverPull.*build it on this machine"
    ):
        kind_cluster.wait("deployment/shop", "available", space)
    assert deadline.spent < 60

    kind_cluster.apply([deployment("localhost:9/shop")], space)
    with pytest.raises(
        WaitTimeout, match=r"(?s)(ErrImagePull|ImagePullBackOff).*default of the tag latest"
    ):
        kind_cluster.wait("deployment/shop", "", space, timeout=30)


def test_a_container_that_crashes(kind_cluster: Cluster, images: Images, space: str) -> None:
    """The message has the exit code and the last lines of the log, without what a Secret holds."""
    secret = nonce("planted")
    kind_cluster.apply(
        [
            {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": "s"},
                "stringData": {"k": secret},
            }
        ],
        space,
    )
    script = f"echo no table orders; echo password {secret}; exit 3"
    crashing = deployment(
        images.shell, command=["sh", "-c", script], args=[], imagePullPolicy="IfNotPresent"
    )
    kind_cluster.apply([crashing], space)
    with pytest.raises(
        WaitFailed, match=r"(?s)CrashLoopBackOff: ended with exit code 3.*no table orders"
    ) as error:
        kind_cluster.wait("deployment/shop", "", space)
    assert secret not in str(error.value)


def test_a_job(kind_cluster: Cluster, images: Images, space: str) -> None:
    """One that ends well is complete, and its log is there; one that gives up ends the wait."""

    def job(name: str, script: str) -> dict[str, Any]:
        container = {"name": "main", "image": images.shell, "imagePullPolicy": "IfNotPresent"}
        pod = {
            "restartPolicy": "Never",
            "containers": [{**container, "command": ["sh", "-c", script]}],
        }
        spec = {"backoffLimit": 0, "template": {"spec": pod}}
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}

    kind_cluster.apply(
        [job("good", "echo migrated"), job("bad", "echo no database; exit 1")], space
    )
    assert kind_cluster.wait("job/good", "", space)["status"]["succeeded"] == 1
    assert kind_cluster.logs("job/good", space) == "migrated\n"
    with pytest.raises(WaitFailed, match=r"(?s)BackoffLimitExceeded.*no database"):
        kind_cluster.wait("job/bad", "", space)


def test_a_pod_that_no_node_takes(kind_cluster: Cluster, images: Images, space: str) -> None:
    """The wait ends after seconds with the words of the scheduler, and a quota's with those of its refusal."""
    kind_cluster.apply([deployment(images.probe, resources={"requests": {"cpu": "900"}})], space)
    with pytest.raises(WaitFailed, match="Insufficient cpu"):
        kind_cluster.wait("deployment/shop", "", space)
    quota = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q"},
        "spec": {"hard": {"pods": "0"}},
    }
    kind_cluster.delete("deployment/shop", space)
    kind_cluster.apply([quota], space)
    kind_cluster.apply([deployment(images.probe)], space)
    with pytest.raises(WaitFailed, match="exceeded quota: q"):
        kind_cluster.wait("deployment/shop", "", space)


@pytest.mark.skipif(not shutil.which("kubectl"), reason="there is no kubectl")
def test_kubectl_on_an_existing_cluster(kind_cluster: Cluster, space: str, tmp_path: Path) -> None:
    """On a cluster that may be used up to *exercise*, kubectl changes the run's own namespace and nothing else. What it
    makes carries the run's label. The library `kubernetes` takes the same way."""
    name, uid = kind_cluster.state.details["cluster"], kind_cluster.capabilities.uid
    with kind_clusters.fleet(tmp_path, f"west=kind:{name},ceiling=exercise,uid={uid}") as fleet:
        west = fleet["west"]
        own = west.create_namespace()
        made = west.kubectl("create configmap colours --from-literal=sky=blue", namespace=own)
        assert made["metadata"]["labels"]["k8sha.dev/run"] == west.run.id
        assert west.kubectl("get", "configmap", "colours", namespace=own)["data"] == {"sky": "blue"}
        with pytest.raises(ProgramFailed, match="above the ceiling of west"):
            west.kubectl("create configmap colours", namespace=space)
        from kubernetes.client import CoreV1Api

        assert CoreV1Api(west.api_client).read_namespaced_config_map("colours", own).data == {
            "sky": "blue"
        }
        west.delete_namespace(own, wait=False)


TEST = """
import urllib.request

def test_it_answers(cluster, apply):
    apply("shop.yaml", images={"shop": IMAGE})
    cluster.wait("deployment/shop")
    with cluster.forward("deployment/shop") as url:
        assert urllib.request.urlopen(f"{url}/hostname").read().startswith(b"shop-")
    assert "started" in cluster.logs("deployment/shop").lower()

def test_it_sells(cluster, apply):
    apply("shop.yaml", images={"shop": IMAGE})
    cluster.wait("deployment/shop")
    assert cluster.execute("deployment/shop", "agnhost no-such-command").stdout == "sold"
"""


def run_pytest(cluster: Cluster, folder: Path, *arguments: str, ceiling: str) -> str:
    """Runs the tests of a folder on the cluster, and returns the output."""
    name = cluster.state.details["cluster"]
    option = f"--k8sha-cluster=dev=kind:{name},ceiling={ceiling},uid={cluster.capabilities.uid}"
    argv = [sys.executable, "-m", "pytest", *LIGHT, "-p", "no:cacheprovider", option, *arguments]
    env = {**os.environ, "K8SHA_STATE": str(folder / "state")}
    done = processes.run(argv, env=env, cwd=folder, timeout=600, check=False)
    return done.stdout + done.stderr


def test_the_first_test_of_a_team(
    kind_cluster: Cluster, engine: Engine, own_image: str, tmp_path: Path
) -> None:
    """In a folder with a manifest and a test, and nothing else: one test passes, and for the other, which fails by its
    own assert, the terminal shows what the pods are and said."""
    import json

    (tmp_path / "shop.yaml").write_text(
        json.dumps(deployment("shop", imagePullPolicy="IfNotPresent"))
    )
    (tmp_path / "test_shop.py").write_text(f"IMAGE = {own_image!r}\n{TEST}")
    output = run_pytest(kind_cluster, tmp_path, ceiling="exercise")
    assert "1 failed, 1 passed" in output, output
    assert "log of shop-" in output
    assert "image 1 of 1" in output


@pytest.fixture
def service_tests(images: Images, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with the tests of data/service_verbs.py."""
    monkeypatch.setenv("K8SHA_PROBE_IMAGE", images.probe)
    shutil.copy(
        Path(__file__).parents[1] / "data" / "service_verbs.py", tmp_path / "test_service.py"
    )
    return tmp_path


def test_a_port_forward_waits_for_the_application(
    kind_cluster: Cluster, service_tests: Path
) -> None:
    """A failure shows the log of the pod that a module-scoped fixture forwards to."""
    output = run_pytest(kind_cluster, service_tests, "-k", "test_forward", ceiling="exercise")
    assert "1 failed, 2 passed" in output, output
    assert "log of frontend-" in output


def test_a_wait_ends_when_the_service_is_routed(kind_cluster: Cluster, service_tests: Path) -> None:
    """Another pod's first call succeeds after `apply`, a restart and a scaling. A timeout names the probe."""
    source = Path(__file__).parents[1] / "data" / "routed_services.py"
    shutil.copy(source, service_tests / "test_service.py")

    output = run_pytest(kind_cluster, service_tests, ceiling="disrupt")
    assert "2 passed" in output, output


def test_traffic_to_a_grpc_service(kind_cluster: Cluster, service_tests: Path) -> None:
    """gRPC is detected from the probe, and a rollout differs from the loss of the only pod."""
    output = run_pytest(kind_cluster, service_tests, "-k", "test_grpc", ceiling="disrupt")
    assert "2 passed" in output, output
