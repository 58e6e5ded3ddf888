"""The real helm and kubectl with a real API server, and requests that need a kubelet where nodes are simulated."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.clusters.verbs import container_logs, sources
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, NodesSimulated
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.models.diagnosis.failure_state import container_logs as diagnostic_logs
from pytest_k8sha.models.diagnosis.failure_state.object_reader import Reader
from tests.integration.setups.helpers.lab import Lab

CRD = """apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gauges.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Gauge, plural: gauges}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
TEMPLATE = """apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    app: first
    app: last
data:
  version: {{ .Capabilities.KubeVersion.Version }}
  budgets: "{{ .Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget" }}"
  gauges: "{{ .Capabilities.APIVersions.Has "example.com/v1/Gauge" }}"
  absent: "{{ .Capabilities.APIVersions.Has "example.org/v1" }}"
"""


@pytest.fixture
def chart(tmp_path: Path) -> Path:
    if not shutil.which("helm"):
        pytest.skip("helm is not on PATH; `ci/tools` installs it")
    files = {
        "Chart.yaml": "{apiVersion: v2, name: shop, version: 0.1.0}",
        "crds/gauges.yaml": CRD,
        "templates/settings.yaml": TEMPLATE,
    }
    for name, text in files.items():
        (tmp_path / "helm_chart" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "helm_chart" / name).write_text(text)
    return tmp_path / "helm_chart"


@pytest.fixture
def kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = Finder(Settings.from_environment(), DEFAULT_KUBERNETES).look("kubectl")
    folders = [str(tmp_path), *([str(program.path.parent)] if program else []), os.environ["PATH"]]
    monkeypatch.setenv("PATH", os.pathsep.join(folders))
    if not shutil.which("kubectl"):
        pytest.skip("there is no kubectl; `ci/tools` installs it")
    monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "cache"))


def test_a_chart_is_rendered_for_the_cluster(lab: Lab, chart: Path) -> None:
    """The chart sees the cluster's version and APIs and its own CRD, and the last of two equal keys counts."""
    _, settings = lab.cluster.apply(chart, "default")
    version = lab.cluster.client.get("/version")["gitVersion"]
    assert settings["data"] == {
        "version": version,
        "budgets": "true",
        "gauges": "true",
        "absent": "false",
    }
    assert settings["metadata"]["labels"]["app"] == "last"


def test_the_name_of_a_release(chart: Path, tmp_path: Path) -> None:
    """A package and a folder that Helm would refuse as a name get the chart's name. Another folder keeps its own."""

    def release(path: Path) -> str:
        return str(
            sources.read(path, folders=[tmp_path], namespace=lambda: "default")[-1]["metadata"][
                "name"
            ]
        )

    processes.run(["helm", "package", chart, "--destination", tmp_path], timeout=60)
    assert release(tmp_path / "shop-0.1.0.tgz") == release(chart) == "shop"
    assert release(chart.rename(tmp_path / "canary")) == "canary"


@pytest.mark.usefixtures("kubectl")
def test_a_kubectl_plugin(lab: Lab, tmp_path: Path) -> None:
    """A plugin runs, and the kubectl that it calls has the cluster and the namespace."""
    (tmp_path / "kubectl-mark").write_text('#!/bin/sh\nexec kubectl create configmap "$1"\n')
    (tmp_path / "kubectl-mark").chmod(0o755)
    lab.cluster.kubectl("mark by-plugin", namespace="kube-public")
    assert lab.cluster.get("configmap/by-plugin", "kube-public")


@pytest.mark.usefixtures("kubectl")
def test_kubectl_deletes_whatever_the_kuberc_says(lab, tmp_path, monkeypatch):
    (tmp_path / "kuberc").write_text(
        "apiVersion: kubectl.config.k8s.io/v1beta1\n"
        "kind: Preference\n"
        "defaults: [{command: delete, options: [{name: interactive, default: 'true'}]}]\n"
    )
    monkeypatch.setenv("KUBERC", str(tmp_path / "kuberc"))
    lab.cluster.kubectl("create configmap obsolete", namespace="default")

    lab.cluster.kubectl("delete configmap obsolete", namespace="default")

    assert lab.cluster.resource("v1", "ConfigMap").find("obsolete", "default") is None


@pytest.mark.usefixtures("kubectl")
def test_kubectl_with_objects_of_another_namespace(lab: Lab) -> None:
    """An object keeps the namespace that it names, and one without gets the given namespace."""
    manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a%s}"
    for field, expected in {", namespace: default": "default", "": "kube-public"}.items():
        created = lab.cluster.kubectl(
            "create -f -", namespace="kube-public", stdin=(manifest % field).encode()
        )
        assert created["metadata"]["namespace"] == expected


@pytest.fixture(scope="module")
def pod(lab: Lab) -> dict[str, Any]:
    spec = "{containers: [{name: main, image: shop:1}]}"
    lab.apply(f"{{apiVersion: v1, kind: Pod, metadata: {{name: web}}, spec: {spec}}}")
    return lab.cluster.wait("pod/web", namespace="default")


def test_no_log_is_requested_from_a_simulated_node(
    lab: Lab, pod: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Failure messages, diagnostics and the verbs say that the node is simulated, and do not request the log."""
    paths: list[str] = []
    request = Client.request

    def recorded(client: Client, method: str, path: str, **options: Any) -> Any:
        paths.append(path)
        return request(client, method, path, **options)

    monkeypatch.setattr(Client, "request", recorded)
    assert (
        "simulated"
        in container_logs.last_lines(lab.cluster.client, "default", [pod], "web", "main")[0]
    )
    reader = Reader(lab.cluster, clock.Deadline(30), Masks())
    diagnostic_logs.tell(reader, "default", [pod])
    assert "simulated" in reader.missing[0]
    with pytest.raises(NodesSimulated):
        lab.cluster.logs("pod/web", "default")
    with pytest.raises(NodesSimulated):
        lab.cluster.kubectl("exec web -- true", namespace="default")
    assert paths
    assert not [path for path in paths if path.endswith("/log")]


def test_the_api_server_does_not_connect_to_a_simulated_node(lab: Lab, pod: dict[str, Any]) -> None:
    """A request of any other client is refused too, because the API server selects no address of the node."""
    assert (
        "--kubelet-preferred-address-types=ExternalDNS"
        in Path(lab.cluster.state.place, "plan.json").read_text()
    )
    with pytest.raises(ApiError, match="no preferred addresses"):
        lab.cluster.client.get(f"/api/v1/namespaces/default/pods/{pod['metadata']['name']}/log")
