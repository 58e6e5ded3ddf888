"""The simulated nodes of a cluster: their objects, and their heartbeats.

kwok simulates the kubelets. It manages a node while the node has the heartbeat label on. When the label changes, no
lease is renewed and no pod starts or ends, so to the control plane the node has lost power.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local.commands import HEARTBEAT_LABEL
from pytest_k8sha.core import wait
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.kubernetes import well_known_labels
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.taints import NOT_READY
from pytest_k8sha.core.model import Impact, Run

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.local.options import LocalOptions

_ZONES = "abcdefghijklmnopqrstuvwxyz"
REGION = "local"
INSTANCE_TYPE = "k8sha.simulated"
_HEAL_TIMEOUT = 30.0


def connect(kubeconfig: Path, private: Path) -> Client:
    """A client with the administrator's certificate, for the provider's own requests."""
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.kubeconfig import load
    from pytest_k8sha.core.safety.guard import Guard

    guard = Guard("local", Impact.DISRUPT, Run(id="provider", owner="provider", expires=0))
    return Client(
        load(kubeconfig).connector(private), guard=guard, private=private, who="kubernetes-admin"
    )


class Nodes:
    """The simulated nodes of one cluster, through its API."""

    def __init__(self, client: Client) -> None:
        self.client = client

    @classmethod
    def of_cluster(cls, folder: Path) -> Nodes:
        """Connects to the cluster whose files are in ``folder``."""
        return cls(connect(folder / "kubeconfig", folder / "config"))

    def create(self, options: LocalOptions, version: str) -> None:
        """Makes the node objects, as kubelets would by registering."""
        for index in range(options.nodes):
            # As bytes, since the guard stamps objects with a run: these belong to the cluster.
            body = json.dumps(manifest(index, options, version)).encode()
            self.client.request("POST", "/api/v1/nodes", body=body)

    def ready(self) -> list[str]:
        """Returns the names of the nodes that are Ready and accept pods."""
        items = self.client.get("/api/v1/nodes")["items"]
        return [node["metadata"]["name"] for node in items if accepts_pods(node)]

    def heartbeat(self, node: str, *, on: bool) -> None:
        """Starts or stops the heartbeats of one node; idempotent. Raises `ApiError` when there is no such node."""
        patch = json.dumps(
            {"metadata": {"labels": {HEARTBEAT_LABEL: "on" if on else "off"}}}
        ).encode()
        self.client.request(
            "PATCH",
            f"/api/v1/nodes/{node}",
            body=patch,
            content_type="application/merge-patch+json",
        )

    def await_server(self, timeout: float) -> None:
        """Waits for an API server that is ready. It may have been down until now."""
        wait.eventually(
            lambda: self.client.get("/readyz"), what="the API server is ready", timeout=timeout
        )

    def resume_all(self) -> None:
        """Every node that was silenced reports again."""

        def resume() -> bool:
            stopped = self.client.get("/api/v1/nodes", labelSelector=f"{HEARTBEAT_LABEL}=off")
            for node in stopped["items"]:
                with ApiError.suppress(404):  # it was deleted meanwhile
                    self.heartbeat(node["metadata"]["name"], on=True)
            return True

        wait.eventually(resume, what="the nodes' heartbeats resume", timeout=_HEAL_TIMEOUT)

    def has_service_account(self) -> bool:
        """Whether pods can be made: the controller manager gave the default namespace its ServiceAccount."""
        try:
            self.client.get("/api/v1/namespaces/default/serviceaccounts/default")
        except RequestError:
            return False
        return True


def manifest(index: int, options: LocalOptions, version: str) -> dict[str, Any]:
    """Returns Node number ``index``, with a round-robin zone, its own pod range, and a kubelet's status."""
    name = f"node-{index}"
    zone = f"{REGION}-{_ZONES[index % options.zones]}"
    labels = {
        well_known_labels.HOSTNAME: name,
        well_known_labels.OPERATING_SYSTEM: "linux",
        well_known_labels.ARCHITECTURE: "amd64",
        well_known_labels.INSTANCE_TYPE: INSTANCE_TYPE,
        well_known_labels.REGION: REGION,
        well_known_labels.ZONE: zone,
        HEARTBEAT_LABEL: "on",
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "podCIDR": pod_range(index),
            "podCIDRs": [pod_range(index)],
            "providerID": f"k8sha://{zone}/{name}",
        },
        "status": _status(name, index, options, version),
    }


def _status(name: str, index: int, options: LocalOptions, version: str) -> dict[str, Any]:
    """Returns the status with which a kubelet would register the node."""
    capacity = {
        "cpu": options.cpu,
        "memory": options.memory,
        "pods": str(options.pods),
        "ephemeral-storage": "100Gi",
    }
    address = f"198.18.{index // 250}.{1 + index % 250}"
    return {
        "capacity": capacity,
        "allocatable": capacity,
        "addresses": [
            {"type": "InternalIP", "address": address},
            {"type": "Hostname", "address": name},
        ],
        "nodeInfo": {
            "architecture": "amd64",
            "bootID": f"boot-{name}",
            "containerRuntimeVersion": "kwok://0",
            "kernelVersion": "simulated",
            "kubeProxyVersion": "",
            "kubeletVersion": f"v{version}",
            "machineID": f"machine-{name}",
            "operatingSystem": "linux",
            "osImage": "simulated by kwok",
            "systemUUID": f"system-{name}",
        },
    }


def pod_range(index: int) -> str:
    """The addresses of one node's pods: the ``index``-th /24 of 10.240.0.0/12."""
    return f"10.{240 + index // 256}.{index % 256}.0/24"


def accepts_pods(node: dict[str, Any]) -> bool:
    """Whether a node is Ready and has lost the not-ready taint. The controller manager removes that taint a moment
    after the condition has changed; until then all pods would go to the other nodes."""
    taints = {taint["key"] for taint in node["spec"].get("taints") or []}
    return is_ready(node) and NOT_READY not in taints
