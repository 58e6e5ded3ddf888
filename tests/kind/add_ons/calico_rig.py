"""The image and the objects of Calico with Typha, in VXLAN mode.

The tests need `PROGRAMS` on PATH. The folder ``calico-node.files`` beside ``calico-node`` has two parts of the same
release: the manifest ``calico-typha.yaml``, and ``filesystem``, the start scripts of the agent's image.

Typha v3.32.1 needs Go 1.25. With Go 1.26, it panics in its JSON library.
"""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.kind.engine import Engine
from tests.kind import program_images
from tests.third_party import documents, program

PROGRAMS = {
    "calico-node": "usr/bin/calico-node",
    "calico-typha": "usr/bin/calico-typha",
    "calico-cni": "opt/cni/bin/calico",
    "calico-cni-install": "opt/cni/bin/install",
}
"""The path of each program in the image."""
DOCKERFILE = """
FROM {base}
RUN apt-get update -q && apt-get install -qy --no-install-recommends conntrack iproute2 ipset iptables kmod nftables \
runit && rm -rf /var/lib/apt/lists /etc/service && mkdir -p /opt/cni/bin && ln -s calico /opt/cni/bin/calico-ipam
COPY root/ /
CMD ["start_runit"]
"""
SELECTORS = ("k8s-app=calico-node", "k8s-app=calico-typha")
AGENT_VARIABLES = {
    "FELIX_USAGEREPORTINGENABLED": "false",
    "FELIX_AWSSRCDSTCHECK": "DoNothing",
    # A program that was built without cgo cannot remove eBPF programs.
    "FELIX_DebugSkipCTLBCleanup": "true",
    "CLUSTER_TYPE": "k8s",
    "CALICO_IPV4POOL_CIDR": "10.244.0.0/16",
    "CALICO_IPV4POOL_IPIP": "Never",
    "CALICO_IPV4POOL_VXLAN": "Always",
}


def _files() -> Path:
    folder = program("calico-node").with_name("calico-node.files")
    if not folder.is_dir():
        pytest.skip(f"not run: {folder.name} is not beside calico-node")
    return folder


def image(engine: Engine, folder: Path) -> str:
    """Returns the name of one image for all containers."""
    files = {"root/etc": _files() / "filesystem/etc", "root/usr/sbin": _files() / "filesystem/sbin"}
    files |= {f"root/{target}": program(source) for source, target in PROGRAMS.items()}
    return program_images.build(
        engine, folder, "calico", DOCKERFILE.format(base=program_images.debian(engine)), files
    )


def objects(image: str) -> list[dict[str, Any]]:
    """Returns Calico's manifest with two replicas of Typha, and without BGP, eBPF and calico-kube-controllers."""
    items = copy.deepcopy(documents(_files() / "calico-typha.yaml"))
    items = [obj for obj in items if obj["metadata"]["name"] != "calico-kube-controllers"]
    config, agents, typha = (
        next(obj for obj in items if obj["kind"] == kind)
        for kind in ("ConfigMap", "DaemonSet", "Deployment")
    )
    config["data"]["calico_backend"], typha["spec"]["replicas"] = "vxlan", 2
    agent_pod, typha_pod = (obj["spec"]["template"]["spec"] for obj in (agents, typha))
    agent_pod["initContainers"] = [
        each for each in agent_pod["initContainers"] if each["name"] == "install-cni"
    ]
    for container in (
        *agent_pod["initContainers"],
        *agent_pod["containers"],
        *typha_pod["containers"],
    ):
        container["image"] = image
    (agent,), (server,) = agent_pod["containers"], typha_pod["containers"]
    agent["env"] = [
        variable for variable in agent["env"] if variable["name"] not in AGENT_VARIABLES
    ]
    agent["env"] += [{"name": name, "value": value} for name, value in AGENT_VARIABLES.items()]
    agent["livenessProbe"]["exec"]["command"].remove("-bird-live")
    agent["readinessProbe"]["exec"]["command"].remove("-bird-ready")
    # As in Typha's own image.
    server["command"], server["securityContext"]["runAsUser"] = ["calico-typha"], 999
    return items
