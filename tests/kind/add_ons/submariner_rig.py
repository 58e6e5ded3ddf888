"""Submariner on two kind clusters: installed by its operator, with VXLAN tunnels and the broker in the first cluster.

The tests need `PROGRAMS` on PATH. The folder ``submariner-operator.files`` beside the operator has two parts of the
same release: the operator's ``config``, and ``scripts``, the start scripts of the gateway and the route agent.
"""

from __future__ import annotations

import base64
import copy
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.connections.probing import probe_pods
from tests.kind import kind_clusters, plugin_rig, program_images
from tests.third_party import documents, program

NAMESPACE, BROKER = "submariner-operator", "submariner-k8s-broker"
GATEWAY_LABEL = "submariner.io/gateway=true"
PROGRAMS = (
    "submariner-operator",
    "submariner-gateway",
    "submariner-route-agent",
    "lighthouse-agent",
    "lighthouse-coredns",
    "agnhost",
)
COMPONENTS = ("gateway", "routeagent", "lighthouse-agent", "lighthouse-coredns", "metrics-proxy")
DOCKERFILE = """
FROM {base}
RUN command -v ipset || \
(apt-get update -q && apt-get install -qy --no-install-recommends curl iproute2 ipset iptables)
COPY bin/ /usr/local/bin/
RUN chmod 755 /usr/local/bin/*.sh && mkdir /app && ln -s /usr/local/bin/idle.sh /app/metricsproxy
ENTRYPOINT ["start.sh"]
"""
SCRIPTS = {
    # The operator names no command for the two containers of Lighthouse.
    "start.sh": 'case $1 in "") exec lighthouse-agent;; -conf) exec lighthouse-coredns "$@";; esac; exec agnhost "$@"',
    "idle.sh": "exec agnhost pause",
}


def _files() -> Path:
    folder = program("submariner-operator").with_name("submariner-operator.files")
    if not folder.is_dir():
        pytest.skip(f"not run: {folder.name} is not beside submariner-operator")
    return folder


def image(engine: Engine, folder: Path) -> str:
    """Returns the name of one image for all containers and the probes."""
    files = {"bin": _files() / "scripts", **{f"bin/{name}": program(name) for name in PROGRAMS}}
    scripts = {f"bin/{name}": f"#!/bin/sh\n{text}\n" for name, text in SCRIPTS.items()}
    dockerfile = DOCKERFILE.format(base=program_images.debian(engine))
    return program_images.build(engine, folder, "submariner", dockerfile, files | scripts)


def configuration(folder: Path, number: int, nodes: int) -> Path:
    """Writes kind's configuration for a cluster whose ranges of pods and Services no other number has."""
    ranges = {
        "podSubnet": f"10.244.{32 * number}.0/19",
        "serviceSubnet": f"10.96.{32 * number}.0/19",
    }
    path = folder / f"kind-{number}.json"
    options = KindOptions(nodes=nodes, tainted=nodes > 1)
    path.write_text(json.dumps(json.loads(options.configuration()) | {"networking": ranges}))
    return path


def kubectl(cluster: Cluster, *arguments: str) -> str:
    return plugin_rig.kubectl(cluster.state.details["cluster"], *arguments)


def apply(cluster: Cluster, objects: list[dict[str, Any]]) -> None:
    plugin_rig.apply(cluster.state.details["cluster"], objects)


def iptables(cluster: Cluster, rule: str) -> None:
    """Runs iptables on each node."""
    engine = Engine.find()
    for node in kind_clusters.containers(engine, cluster.state.details["cluster"]):
        engine.execute(node, "iptables", "-w", *rule.split())


def _namespace(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def _in_namespace(namespace: str, *patterns: str) -> list[dict[str, Any]]:
    files = [file for pattern in patterns for file in sorted((_files() / "config").glob(pattern))]
    objects = [
        copy.deepcopy(obj)
        for file in files
        for obj in documents(file)
        if obj["kind"] != "Namespace"
    ]
    for obj in objects:
        for part in (obj["metadata"], *obj.get("subjects", ())):
            part["namespace"] = namespace
    return objects


def _broker(cluster: Cluster) -> dict[str, str]:
    """Returns the fields of a Submariner resource that name the broker."""
    objects = _in_namespace(BROKER, "broker/broker-client/*.yaml")
    role, binding, _ = objects
    binding["roleRef"]["name"] = role["metadata"]["name"]
    spec = {"components": ["service-discovery", "connectivity"]}
    metadata = {"name": "submariner-broker", "namespace": BROKER}
    broker = {
        "apiVersion": "submariner.io/v1alpha1",
        "kind": "Broker",
        "metadata": metadata,
        "spec": spec,
    }
    apply(cluster, [_namespace(BROKER), *objects, broker])
    authority = cluster.resource("v1", "ConfigMap").get("kube-root-ca.crt", "default")["data"][
        "ca.crt"
    ]
    address = kubectl(cluster, "get", "endpoints", "kubernetes", "-o", "jsonpath={..ip}")
    return {
        "brokerK8sApiServer": f"{address}:6443",
        "brokerK8sApiServerToken": kubectl(
            cluster, "-n", BROKER, "create", "token", f"{BROKER}-client"
        ).strip(),
        "brokerK8sCA": base64.b64encode(authority.encode()).decode(),
        "brokerK8sRemoteNamespace": BROKER,
    }


def _start_operator(cluster: Cluster) -> None:
    (operator,) = _in_namespace(NAMESPACE, "manager/manager.yaml")
    pod = operator["spec"]["template"]["spec"]
    pod["securityContext"]["runAsUser"] = 1001
    pod["containers"][0] |= {
        "image": probe_pods.ensure_image(cluster),
        "imagePullPolicy": "Never",
        "resources": {},
    }
    roles = _in_namespace(NAMESPACE, "crd/bases/*.yaml", "rbac/*/[crs]*.yaml")
    apply(cluster, [_namespace(NAMESPACE), *roles, operator])
    kubectl(cluster, "wait", "--for=condition=Established", "crd", "--all", "--timeout=120s")
    kubectl(cluster, "label", "node", *probe_pods.usable_node_names(cluster), GATEWAY_LABEL)


def _join(cluster: Cluster, broker: dict[str, str]) -> None:
    spec = {
        **broker,
        # The gateway would otherwise ask public servers for its address.
        "airGappedDeployment": True,
        "broker": "k8s",
        "cableDriver": "vxlan",
        "ceIPSecDebug": False,
        "ceIPSecNATTPort": 4500,
        "clusterCIDR": "",
        "clusterID": cluster.name,
        "connectionHealthCheck": {"enabled": True, "intervalSeconds": 1, "maxPacketLossCount": 5},
        "debug": False,
        "imageOverrides": {
            f"submariner-{name}": probe_pods.image_of(cluster) for name in COMPONENTS
        },
        "namespace": NAMESPACE,
        "natEnabled": False,
        "serviceCIDR": "",
        "serviceDiscoveryEnabled": True,
    }
    metadata = {"name": "submariner", "namespace": NAMESPACE}
    apply(
        cluster,
        [
            {
                "apiVersion": "submariner.io/v1alpha1",
                "kind": "Submariner",
                "metadata": metadata,
                "spec": spec,
            }
        ],
    )


def gateways(cluster: Cluster) -> list[dict[str, Any]]:
    return [
        *json.loads(kubectl(cluster, "get", "--raw", "/apis/submariner.io/v1/gateways"))["items"]
    ]


def await_connection(cluster: Cluster, status: str = "connected") -> None:
    """Waits until the one connection of the cluster has this status."""

    def statuses() -> list[str]:
        return [
            entry["status"]
            for gateway in gateways(cluster)
            for entry in gateway["status"]["connections"]
        ]

    eventually(
        statuses, what=f"the tunnel is {status}", timeout=300, interval=2, accept=[status].__eq__
    )


def _await_pods(cluster: Cluster) -> None:
    def ready() -> set[str]:
        pods = cluster.resource("v1", "Pod").list(NAMESPACE)
        return (
            {pod["metadata"]["labels"].get("app", "") for pod in pods}
            if all(map(is_serving, pods))
            else set()
        )

    apps = {f"submariner-{name}" for name in COMPONENTS}
    eventually(
        ready,
        what="the pods of Submariner are ready",
        timeout=400,
        interval=2,
        accept=apps.issubset,
    )


def _add_standby(cluster: Cluster) -> None:
    kubectl(cluster, "label", "nodes", "--all", "--overwrite", GATEWAY_LABEL)
    nodes = cluster.resource("v1", "Node").list()
    eventually(
        lambda: len(gateways(cluster)) == len(nodes),
        what="each node has a gateway",
        timeout=180,
        interval=2,
    )


def install(clusters: list[Cluster]) -> None:
    """Ordinary pods run on the node of the active gateway. From another node, the network plugin would masquerade their
    requests to the Services of the other cluster."""
    for cluster in clusters:
        # Before `drop_unrouted_service_traffic`.
        iptables(cluster, "-t mangle -I POSTROUTING -o vx+ -j ACCEPT")
        _start_operator(cluster)
    broker = _broker(clusters[0])
    for cluster in clusters:
        _join(cluster, broker)
    for cluster in clusters:
        _await_pods(cluster)
        plugin_rig.keep_names_inside(cluster.state.details["cluster"])
    for cluster in clusters:
        await_connection(cluster)
        _add_standby(cluster)
        vars(cluster).pop("capabilities", None)  # they were read before the CRDs existed


@contextmanager
def without_health_checks(cluster: Cluster) -> Iterator[None]:
    def configure(*, enabled: bool) -> None:
        patch = json.dumps({"spec": {"connectionHealthCheck": {"enabled": enabled}}})
        kubectl(
            cluster,
            "-n",
            NAMESPACE,
            "patch",
            "submariner",
            "submariner",
            "--type=merge",
            "-p",
            patch,
        )

        def are_checked() -> list[bool]:
            return [
                "latencyRTT" in entry
                for obj in gateways(cluster)
                for entry in obj["status"]["connections"]
            ]

        eventually(
            are_checked,
            what="the gateway has restarted",
            timeout=300,
            interval=2,
            accept=[enabled].__eq__,
        )

    try:
        configure(enabled=False)
        yield
    finally:
        configure(enabled=True)


@contextmanager
def hanging_gateway(node: str) -> Iterator[None]:
    """Stops the process, so that it cannot delete its Gateway."""
    engine = Engine.find()
    pid = engine.run("exec", node, "pidof", "submariner-gateway").stdout.strip()
    engine.execute(node, "kill", "-STOP", pid)
    try:
        yield
    finally:
        engine.execute(node, "kill", "-CONT", pid)
