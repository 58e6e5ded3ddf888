"""Two kind clusters of one node in a Cilium mesh, with the DNS proxy and without Envoy."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import Engine
from tests.kind import plugin_rig, program_images
from tests.kind.add_ons import cilium_rig
from tests.kind.kind_clusters import Images
from tests.third_party import program

PROGRAMS = ("clustermesh-apiserver", "etcd", "agnhost")
DOCKERFILE = """
FROM {base}
RUN command -v curl || (apt-get update -q && apt-get install -qy --no-install-recommends curl)
COPY bin/ /usr/bin/
ENTRYPOINT ["agnhost"]
"""
IDS = {"east": 1, "west": 2}


def image(engine: Engine, folder: Path) -> str:
    """Returns the name of one image for Cilium and the probes."""
    files = {f"bin/{name}": program(name) for name in PROGRAMS}
    return program_images.build(
        engine, folder, "cilium-mesh", DOCKERFILE.format(base=cilium_rig.image()), files
    )


def objects(image: str, alias: str, peers: dict[str, str]) -> list[dict[str, Any]]:
    """``peers`` has the address of each other cluster, which gets a host alias as in Cilium's chart."""
    files = [cilium_rig.MANIFESTS, cilium_rig.MANIFESTS.with_name("cilium_mesh.yaml")]
    items = [
        obj
        for obj in manifests.load(files, {"image": image})
        if "hubble" not in obj["metadata"]["name"]
    ]
    config, agents, operator = (
        next(obj for obj in items if obj["kind"] == kind)
        for kind in ("ConfigMap", "DaemonSet", "Deployment")
    )
    config["data"] |= {
        "cluster-name": alias,
        "cluster-id": str(IDS[alias]),
        "clustermesh-config": "/peers",
        "clustermesh-sync-timeout": "10s",
        "enable-hubble": "false",
        "enable-l7-proxy": "true",
        "external-envoy-proxy": "true",
        "identity-management-mode": "agent",
    }
    operator["spec"]["replicas"], pod = 1, agents["spec"]["template"]["spec"]
    pod["hostAliases"] = [
        {"ip": address, "hostnames": [f"{peer}.mesh.cilium.io"]} for peer, address in peers.items()
    ]
    pod["volumes"].append({"name": "peers", "configMap": {"name": "cilium-clustermesh"}})
    pod["containers"][0]["volumeMounts"].append({"name": "peers", "mountPath": "/peers"})
    data = {peer: f"endpoints:\n- http://{peer}.mesh.cilium.io:32379\n" for peer in peers}
    return [
        {
            **config,
            "metadata": {"name": "cilium-clustermesh", "namespace": "kube-system"},
            "data": data,
        },
        *items,
    ]


@dataclass(frozen=True)
class Mesh:
    """``names`` has kind's name for each cluster."""

    image: str
    names: dict[str, str]

    def kubectl(self, alias: str, *arguments: str) -> str:
        return plugin_rig.kubectl(self.names[alias], "--namespace=kube-system", *arguments)

    def connect(self, alias: str) -> None:
        peers = [peer for peer in self.names if peer != alias]
        addresses = {
            peer: self.kubectl(
                peer, "get", "pods", "-l", "component=etcd", "-o", "jsonpath={..hostIP}"
            )
            for peer in peers
        }
        plugin_rig.apply(self.names[alias], objects(self.image, alias, addresses))
        for workload in (
            "daemonset/cilium",
            "deployment/cilium-operator",
            "deployment/clustermesh-apiserver",
        ):
            self.kubectl(alias, "rollout", "status", workload, "--timeout=400s")

    def orders(self, images: Images) -> list[str]:
        probes = Images(images.node, self.image, images.shell)
        return [plugin_rig.order(name, probes, alias) for alias, name in self.names.items()]


@contextmanager
def running(engine: Engine, images: Images, folder: Path) -> Iterator[Mesh]:
    """``K8SHA_TEST_EAST`` and ``K8SHA_TEST_WEST`` name clusters that this function has made."""
    mesh = Mesh(image(engine, folder), {})
    with ExitStack() as stack:
        for alias, number in IDS.items():
            items = objects(mesh.image, alias, {})
            cluster = plugin_rig.running(
                alias, folder, images, mesh.image, items, nodes=1, subnet=number
            )
            mesh.names[alias] = stack.enter_context(cluster)
        for alias in IDS:
            plugin_rig.keep_names_inside(mesh.names[alias])
            mesh.connect(alias)
        yield mesh
