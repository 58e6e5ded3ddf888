"""The ground of the trials: a cluster of three nodes in two zones that gives a lost node up soon, and set-ups on it."""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.disruptions.rollouts import STRATEGIC
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.workloads.inventory import read
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.beside import meanwhile
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images

MUTANTS = mutants.load([bundled("fixtures", "mutants", "serving")])
SHOP = "shop"

KEPT = "K8SHA_TEST_SERVING"
"""Environment variable, for quick turns: a folder where ``python -m tests.kind.serving_rig FOLDER`` keeps the cluster
of the trials. It ends with that program."""

KUBELET = {
    "kind": "KubeletConfiguration",
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "nodeLeaseDurationSeconds": 8,
}
"""A kubelet renews its lease after a quarter of this; the default of 40 s makes a lost node one for 50 s."""
CONTROLLER_MANAGER = {
    "node-monitor-period": "1s",
    # A kubelet waits for its lease's whole time until it tries a lost renewal again: two may be lost.
    "node-monitor-grace-period": "20s",
    # There is one of each. On a machine that is busy it would lose its lease, and end.
    "leader-elect": "false",
    # An autoscaler looks every 15 s by default, and takes a new pod for one that still starts for minutes.
    "horizontal-pod-autoscaler-sync-period": "3s",
    "horizontal-pod-autoscaler-cpu-initialization-period": "10s",
    "horizontal-pod-autoscaler-initial-readiness-delay": "5s",
}
CONTROLLERS = {
    "kind": "ClusterConfiguration",
    "controllerManager": {"extraArgs": CONTROLLER_MANAGER},
    "scheduler": {"extraArgs": {"leader-elect": "false"}},
}
"""Without an apiVersion: kind writes kubeadm's v1beta3 before Kubernetes 1.36 and v1beta4 from then on, and silently
drops a patch for the other one."""


def configuration(folder: Path, nodes: int = 3) -> Path:
    """A file for `kind`: the control plane takes pods too; zones by turns."""
    config = json.loads(KindOptions(nodes=nodes, zones=2).configuration())
    config.setdefault("kubeadmConfigPatches", []).extend(
        [json.dumps(KUBELET), json.dumps(CONTROLLERS)]
    )
    path = folder / "kind.json"
    path.write_text(json.dumps(config))
    return path


@contextmanager
def cluster_in(base: Path, images: Images) -> Iterator[Cluster]:
    """The cluster of the trials: one that is kept, or one of its own."""
    kept = os.environ.get(KEPT)
    if kept:
        yield kind_clusters.opened(Path(kept))["avl"]
        return
    with kind_clusters.fleet(base, images.order("avl", config=configuration(base))) as fleet:
        favour(fleet["avl"], "kube-proxy")
        pods = fleet["avl"].resource("v1", "Pod").list("kube-system")
        flags = {flag for pod in pods for flag in pod["spec"]["containers"][0].get("command", [])}
        assert {f"--{name}={value}" for name, value in CONTROLLER_MANAGER.items()} <= flags, (
            "kind dropped the patch"
        )
        yield fleet["avl"]


def favour(cluster: Cluster, name: str) -> None:
    """Gives an agent of the nodes its share of a busy machine. Without a request of its own it gets what all others
    leave: services then lose requests for up to half a minute, as nobody has told the nodes of pods that went."""
    agents, shared = cluster.resource("apps/v1", "DaemonSet"), {"requests": {"cpu": "200m"}}
    change = {"template": {"spec": {"containers": [{"name": name, "resources": shared}]}}}
    quick = {
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "100%"}}
    }
    # The container keeps all else.
    agents.patch(name, {"spec": {**change, **quick}}, "kube-system", content_type=STRATEGIC)
    await_agents(cluster, name)


def await_agents(cluster: Cluster, name: str) -> None:
    """Waits until every node has the agent that its DaemonSet now asks for."""
    agents = cluster.resource("apps/v1", "DaemonSet")

    def there() -> bool:
        found = agents.get(name, "kube-system")
        seen, wanted = found["status"], found["status"]["desiredNumberScheduled"]
        return seen.get("observedGeneration") == found["metadata"]["generation"] and (
            wanted == seen.get("updatedNumberScheduled") == seen.get("numberReady")
        )

    eventually(there, what=f"every node has the new {name}", timeout=120, interval=0.5)


ALONE = frozenset({"admission", "ingress"})
"""Set-ups of which a mutant needs every object, as each is served by its own."""


def objects(mutant: Mutant, images: Images, node: str, **more: str) -> list[dict[str, Any]]:
    """A mutant's objects, in a namespace of its own name."""
    names = [mutant.base, *(["slow"] if mutant.base == "serving" else [])]
    bases = [
        path
        for name in names
        if (path := bundled("fixtures", "workloads") / f"{name}.yaml").exists()
    ]
    values = {
        "image": images.probe,
        "shell": images.shell,
        "node": node,
        "space": mutant.name,
        **more,
    }
    changed = mutant.changed(manifests.load(bases, values))
    touched = {change.name for change in mutant.patch}
    # What a mutant leaves as it is, the good set-up has already.
    if touched and mutant.base not in ALONE:
        changed = [
            o for o in changed if o["kind"] == "Namespace" or o["metadata"]["name"] in touched
        ]
    return [manifests.fill(moved(o, mutant.name), values) for o in manifests.in_order(changed)]


def moved(manifest: dict[str, Any], space: str) -> dict[str, Any]:
    """An object of the example's namespace, or that namespace, in or as another one."""
    meta = dict(manifest["metadata"])
    if manifest["kind"] == "Namespace":
        meta["name"] = space
    elif meta.get("namespace") == SHOP:
        meta["namespace"] = space
    return {**manifest, "metadata": meta}


def complete(workload: Workload) -> bool:
    """Whether its controller has done what is wanted: one replica too many would be there, and gone in a moment."""
    status = workload.obj.get("status") or {}
    seen = status.get("observedGeneration") == workload.obj["metadata"]["generation"]
    return seen and status.get("replicas") == status.get("readyReplicas") == workload.replicas


def whole(cluster: Cluster, namespaces: list[str], timeout: float = 300.0) -> Inventory:
    """The workloads of these namespaces, when their replicas and no others are ready, and the last old pod is gone."""

    def look() -> Inventory:
        cluster.snapshot.forget()
        return read(cluster, namespaces)

    def ready(found: Inventory) -> bool:
        return all(map(complete, found.scalable)) and not any(
            p["metadata"].get("deletionTimestamp") for p in found.pods
        )

    return eventually(
        look,
        what=f"all is ready in {', '.join(namespaces)}",
        timeout=timeout,
        interval=0.5,
        accept=ready,
        describe=lambda found: ", ".join(
            f"{w}: {(w.obj.get('status') or {}).get('readyReplicas')} of {w.replicas}"
            for w in found.scalable
        ),
    )


def part(judge: Judge, space: str) -> list[Finding]:
    """What was found of one namespace's objects, or of the one object of this name."""
    return [
        f for f in judge.findings if f" {space}/" in f.subject or f.subject.endswith(f" {space}")
    ]


def verdict(found: list[Finding]) -> str:
    """The verdict of these findings, as a judge comes to it."""
    verdicts = {f.verdict for f in found}
    for one in (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.PASSED):
        if one in verdicts:
            return str(one)
    return str(Verdict.NOT_EVALUATED)


def format_findings(found: list[Finding]) -> str:
    return "\n".join(f"{f.verdict} {f.subject}: {f.seen} | {f.remedy}" for f in found)


@contextmanager
def forcing(cluster: Cluster, namespace: str) -> Iterator[None]:
    """An operator of the sort that cannot wait: pods that are being deleted are deleted by force, at once."""

    def force(over: threading.Event) -> None:
        pods = cluster.resource("v1", "Pod")
        while not over.wait(0.5):
            try:
                for pod in pods.list(namespace):
                    if pod["metadata"].get("deletionTimestamp"):
                        pods.delete(
                            pod["metadata"]["name"], namespace, grace=0, uid=pod["metadata"]["uid"]
                        )
            except RequestError:
                continue

    with meanwhile(force):
        yield


if __name__ == "__main__":
    folder = Path(sys.argv[1])
    os.environ.pop(KEPT, None)
    with cluster_in(folder, Images.of(Engine.find())):
        sys.stdout.write("made\n")
        sys.stdout.flush()
        signal.pause()
