"""Linkerd on kind: its programs from PATH, and its Helm charts from the folder beside ``linkerd-controller``."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.systems.linkerd.service_meshes import COMPONENT, INJECT
from tests.kind import kind_clusters
from tests.kind.add_ons import service_meshes
from tests.third_party import program

ROOT, OFFICE = "linkerd", "office"
"""The namespaces of the control plane, and of a pod whose address is not in Linkerd's ``clusterNetworks``."""
MULTICLUSTER = "linkerd-multicluster"
TIMEOUT = 240
PROGRAMS = {
    "usr/local/bin/agnhost": "agnhost",
    "controller": "linkerd-controller",
    "linkerd-policy-controller": "linkerd-policy-controller",
    **{
        f"usr/lib/linkerd/linkerd2-proxy{end}": f"linkerd2-proxy{end}"
        for end in ("", "-identity", "-init")
    },
}
ENTRYPOINT = """
case "$1" in
  "") exec /usr/lib/linkerd/linkerd2-proxy-identity ;;
  destination|identity|proxy-injector|sp-validator|service-mirror) exec /controller "$@" ;;
  *) exec agnhost "$@" ;;
esac
"""
VALUES = """
disableHeartBeat: true  # it would report to Linkerd's makers; nothing else in the cluster checks the version
proxyInit: {iptablesMode: legacy, runAsRoot: true}
identity: &patient {livenessProbe: {timeoutSeconds: 30}, readinessProbe: {timeoutSeconds: 30}}
destinationController: *patient
policyController: *patient
proxyInjector: *patient
spValidator: *patient
proxy:
  <<: *patient
  defaultInboundPolicy: cluster-authenticated
  inboundConnectTimeout: 3s
  outboundConnectTimeout: 3s
"""
LINK = """
apiVersion: v1
kind: Secret
metadata: {name: cluster-credentials-west}
type: mirror.linkerd.io/remote-kubeconfig
stringData:
  kubeconfig: |
    current-context: west
    contexts: [{name: west, context: {cluster: west, user: west}}]
    users: [{name: west, user: {tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token}}]
    clusters:
    - name: west
      cluster:
        server: https://kubernetes.default.svc
        certificate-authority: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
---
apiVersion: multicluster.linkerd.io/v1alpha3
kind: Link
metadata: {name: west}
spec:
  targetClusterName: west
  targetClusterDomain: cluster.local
  targetClusterLinkerdNamespace: linkerd
  clusterCredentialsSecret: cluster-credentials-west
  gatewayPort: "4143"
  gatewayIdentity: linkerd-gateway.linkerd-multicluster.serviceaccount.identity.linkerd.cluster.local
  probeSpec: {path: /ready, port: "4191", period: 2s, timeout: 5s}
  selector: {matchLabels: {mirror.linkerd.io/exported: "true"}}
"""


def charts() -> Path:
    """The folder with ``linkerd-crds``, ``linkerd-control-plane`` and ``linkerd-multicluster``, each with its
    dependencies."""
    folder = program("linkerd-controller").with_name("linkerd-controller.charts")
    if not folder.is_dir():
        pytest.skip(f"not run: {folder.name} is not beside the program")
    return folder


def image(engine: Engine, folder: Path) -> str:
    """Skips the test if anything that `install` needs is missing."""
    program("helm"), charts()
    files = {**{path: program(name) for path, name in PROGRAMS.items()}, "entrypoint": ENTRYPOINT}
    return service_meshes.image(engine, folder, "linkerd", files, ["sh", "/entrypoint"])


def rendered(cluster: Cluster, chart: str, values: Object, home: str = ROOT) -> list[Object]:
    (file := cluster.private / "values.json").write_text(json.dumps(values))
    options = [
        f"--namespace={home}",
        f"--values={file}",
        f"--kube-version={cluster.capabilities.version}",
    ]
    output = processes.run(
        ["helm", "template", "linkerd", charts() / chart, *options], timeout=120
    ).stdout
    return [obj for obj in yaml.load_all(output, yaml_io.FastLoader) if obj]


def namespace(name: str, **metadata: Any) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


def install(cluster: Cluster) -> None:
    if cluster.resource("v1", "ConfigMap").find("linkerd-config", ROOT):
        return
    cluster.apply(
        [
            namespace(OFFICE),
            namespace(ROOT, labels={"config.linkerd.io/admission-webhooks": "disabled"}),
        ]
    )
    cluster.await_namespace(OFFICE)
    address = kind_clusters.pod(cluster, OFFICE, probe_pods.ensure_image(cluster), ["pause"])[
        "status"
    ]["podIP"]
    networks = [
        *ip_network("10.244.0.0/16").address_exclude(ip_network(address)),
        kind_clusters.SERVICE_RANGE,
    ]
    name, _, tag = probe_pods.image_of(cluster).partition(":")
    root, values = Authority.create("identity.linkerd.cluster.local").pair, yaml.safe_load(VALUES)
    values |= {"controllerImage": name, "linkerdVersion": tag, "identityTrustAnchorsPEM": root.cert}
    values["clusterNetworks"] = ",".join(map(str, networks))
    values["identity"] = {
        **values["identity"],
        "issuer": {"tls": {"crtPEM": root.cert, "keyPEM": root.key}},
    }
    values["proxy"]["image"] = {"name": name}
    cluster.await_kinds(
        cluster.apply(rendered(cluster, "linkerd-crds", {"enableHttpRoutes": True})), timeout=180
    )
    objects = rendered(cluster, "linkerd-control-plane", values)
    assert "CronJob" not in {obj["kind"] for obj in objects}
    cluster.apply(objects)
    await_control_plane(cluster)
    vars(cluster).pop("capabilities", None)  # they were read before the CRDs existed


def await_control_plane(cluster: Cluster) -> None:
    helper_pods.wait_for_selected(
        cluster, [ROOT], COMPONENT, count=3, what="Linkerd is ready", timeout=TIMEOUT, interval=1
    )
    eventually(lambda: injected(cluster), what="the injector answers", timeout=TIMEOUT)


def injected(cluster: Cluster) -> list[object]:
    """Returns the settings of the containers that the injector adds to a new pod."""
    spec = {"containers": [{"name": "probe", "image": "unused"}]}
    pod = {"metadata": {"name": "probe", "annotations": {INJECT: "enabled"}}, "spec": spec}
    answer = cluster.resource("v1", "Pod").create(pod, OFFICE, dry_run=True)
    return [
        (each.get("args"), each.get("env"))
        for each in all_containers(answer["spec"])
        if each["name"] != "probe"
    ]


@contextmanager
def mutated(cluster: Cluster, mutant: Mutant) -> Iterator[None]:
    """A mutant changes the chart's values in the ConfigMap from which the injector reads them."""
    stored = cluster.resource("v1", "ConfigMap").get("linkerd-config", ROOT)
    original = {
        **stored,
        "kind": "ConfigMap",
        "data": {"values": yaml.safe_load(stored["data"]["values"])},
    }
    (changed,) = mutant.changed([original])
    try:
        _configure(cluster, changed["data"]["values"])
        yield
    finally:
        _configure(cluster, original["data"]["values"])


def _configure(cluster: Cluster, values: Object) -> None:
    before, pods = injected(cluster), cluster.resource("v1", "Pod")
    cluster.resource("v1", "ConfigMap").patch(
        "linkerd-config", {"data": {"values": yaml.safe_dump(values)}}, ROOT
    )
    # The kubelet then updates its volumes at once.
    for pod in pods.list(ROOT, labels=f"{COMPONENT}=proxy-injector"):
        pods.patch(
            name_of(pod),
            {"metadata": {"annotations": {"example.com/values": nonce("values")}}},
            ROOT,
        )
    eventually(
        lambda: injected(cluster) not in ([], before),
        what="the injector has the values",
        timeout=TIMEOUT,
    )


@contextmanager
def linked(cluster: Cluster) -> Iterator[None]:
    """Runs a gateway and a mirror controller. The target of the Link ``west`` is the same cluster."""
    name, _, tag = (probe_image := probe_pods.image_of(cluster)).partition(":")
    values = {
        "createNamespaceMetadataJob": False,
        "gateway": {"serviceType": "ClusterIP", "pauseImage": probe_image},
        "controllers": [
            {"link": {"ref": {"name": "west"}}, "image": {"name": name, "version": tag}}
        ],
    }
    objects = rendered(cluster, MULTICLUSTER, values, MULTICLUSTER)
    deployments = {name_of(obj): obj for obj in objects if obj["kind"] == "Deployment"}
    deployments["linkerd-gateway"]["spec"]["template"]["spec"]["containers"][0]["args"] = ["pause"]
    objects.remove(deployments["linkerd-local-service-mirror"])
    try:
        cluster.apply([namespace(MULTICLUSTER), *objects], MULTICLUSTER)
        (gateway,) = helper_pods.wait_for_selected(
            cluster,
            [MULTICLUSTER],
            "app=linkerd-gateway",
            count=1,
            what="the gateway is ready",
            timeout=TIMEOUT,
            interval=1,
        )
        secret, link = yaml.safe_load_all(LINK)
        link["spec"]["gatewayAddress"] = gateway["status"]["podIP"]
        cluster.apply([secret, link], MULTICLUSTER)
        yield
    finally:
        cluster.delete_namespace(MULTICLUSTER)
