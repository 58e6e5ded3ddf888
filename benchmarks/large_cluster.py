"""A read-only run of all suites on a large local cluster: time, memory, requests, and what a bystander feels.

usage: python -m benchmarks.large_cluster [TENANTS…]      (default: 5 50)

A tenant has 20 nodes, 4 namespaces, 40 Deployments and 200 pods. Real controllers make one tenant. Its objects are
then copied into the etcd of a second cluster, whose controllers leave them alone: 50 tenants take seconds so.
"""

from __future__ import annotations

import json
import re
import statistics
import sys
import tempfile
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import psutil

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.commands import HEARTBEAT_LABEL
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.spec import FleetSpec
from pytest_k8sha.core import clock, yaml_io
from pytest_k8sha.core.model import LABEL_OWNER, LABEL_RUN, Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings, bundled
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

ORIGINAL = "team-000"
NODES, NAMESPACES, DEPLOYMENTS, REPLICAS = 20, 4, 10, 5
COPIED = {
    *(
        "nodes",
        "namespaces",
        "serviceaccounts",
        "limitranges",
        "resourcequotas",
        "networkpolicies",
        "roles",
    ),
    *(
        "rolebindings",
        "deployments",
        "replicasets",
        "pods",
        "services",
        "endpointslices",
        "poddisruptionbudgets",
    ),
}
ETCD_NAMES = {"nodes": "minions", "services": "services/specs"}
SKIP = "--skip=AVL-API-001,AVL-CRT-001"
"""They dial the addresses that a cluster advertises, and a local one does not listen there."""
IDLE = {"controller_manager_args": ["controllers=serviceaccount-controller"]}


@contextmanager
def local_cluster(folder: Path, name: str, **options: Any) -> Iterator[Cluster]:
    registry = Registry()
    provisioner = ClusterProvisioner(
        replace(Settings.from_environment(), state=folder), registry, lambda _: None
    )
    state = provisioner.keep(
        FleetSpec.model_validate({"clusters": {name: {"start_timeout": 400, **options}}})
    )[name]
    try:
        yield Cluster(
            state,
            registry.get("local"),
            run=Run(id="bench", owner="bench", expires=0),
            private=folder,
        )
    finally:
        provisioner.drop(name)


def manifests(namespace: str) -> Iterator[dict[str, Any]]:
    """The bundled good tenant and workload; one Deployment in ten has no budget."""
    for file in ("namespace", "accounts", "limits", "network", "roles"):
        text = bundled("fixtures", "tenants", "good", f"{file}.yaml").read_text()
        text = re.sub(r"\$\{tenant\}(?=:|-viewer)|(?<=tenant: )\$\{tenant\}", ORIGINAL, text)
        yield from filter(None, yaml_io.load_all(text.replace("${tenant}", namespace)))
    quota = {
        "metadata": {"name": "pods", "namespace": namespace},
        "spec": {"hard": {"pods": "200"}},
    }
    yield {"apiVersion": "v1", "kind": "ResourceQuota", **quota}
    shop = json.dumps(
        yaml_io.load_all(bundled("fixtures", "workloads", "good.yaml").read_text())[1:4]
    )
    for number in range(DEPLOYMENTS):
        deployment, service, budget = json.loads(
            shop.replace("shop", namespace).replace("web", f"app-{number}")
        )
        deployment["spec"]["replicas"], service["spec"]["clusterIP"] = REPLICAS, "None"
        yield from (deployment, service, budget) if number else (deployment, service)


def original(folder: Path) -> dict[str, str]:
    """The objects of one tenant as JSON, by their keys in etcd."""
    with local_cluster(folder, ORIGINAL, nodes=NODES, audit="none", node_grace=300) as cluster:
        cluster.apply(
            [obj for number in range(NAMESPACES) for obj in manifests(f"{ORIGINAL}-{number}")]
        )
        budgets, deployments = (
            cluster.resource("policy/v1", "PodDisruptionBudget"),
            cluster.resource("apps/v1", "Deployment"),
        )

        def ready() -> bool:
            counts = [item["status"].get("readyReplicas") for item in deployments.list()]
            return {*counts, *(item["status"]["currentHealthy"] for item in budgets.list())} == {
                REPLICAS
            }

        eventually(ready, what="the pods are ready", timeout=400, interval=2)
        objects = {}
        for kind in (kind for kind in cluster.kinds if kind.plural in COPIED):
            for item in cluster.resource(kind.api_version, kind.kind).list():
                meta = item["metadata"]
                meta |= {"resourceVersion": "", "creationTimestamp": "2026-01-01T00:00:00Z"}
                # The namespaces of runs are no tenants.
                for label in (HEARTBEAT_LABEL, LABEL_RUN, LABEL_OWNER):
                    meta.get("labels", {}).pop(label, None)
                path = [
                    "/registry",
                    ETCD_NAMES.get(kind.plural, kind.plural),
                    meta.get("namespace"),
                    meta["name"],
                ]
                objects["/".join(filter(None, path))] = json.dumps(item)
        nodes = "|".join(node["metadata"]["name"] for node in cluster.resource("v1", "Node").list())
    renamed = json.loads(re.sub(rf"\b({nodes})\b", rf"\1-{ORIGINAL}", json.dumps(objects)))
    return {key: text for key, text in renamed.items() if ORIGINAL in key}


def copy(cluster: Cluster, objects: dict[str, str], tenants: range) -> None:
    """The API server reads JSON from etcd as it reads protobuf."""
    etcd = cluster.etcd
    for number in tenants:
        name, pairs = f"team-{number:03d}", []
        for key, text in objects.items():
            value = re.sub(r'"uid": "\w{4}', f'"uid": "{number:04x}', text.replace(ORIGINAL, name))
            pairs.append((key.replace(ORIGINAL, name), value.encode()))
        # After their service accounts.
        pairs.sort(key=lambda pair: pair[0].startswith("/registry/namespaces/"))
        for start in range(0, len(pairs), 50):
            assert etcd.create(0, dict(pairs[start : start + 50]), timeout=60)


def bystander(cluster: Cluster, going: Callable[[], bool]) -> float:
    """The p99 of a small read, which is sent every 50 ms."""
    latencies = []
    while going():
        deadline = clock.Deadline(0.05)
        cluster.client.get("/api/v1/namespaces/default")
        latencies.append(deadline.spent)
        clock.pause(deadline.left)
    return statistics.quantiles(latencies, n=100, method="inclusive")[98]


def requests(cluster: Cluster, run_id: str) -> list[dict[str, Any]]:
    """The audit events of a run's requests."""
    with cluster.provider.logs(cluster.state)["audit-0"].open() as log:
        return [json.loads(line) for line in log if run_id in line and "ResponseComplete" in line]


def measure(cluster: Cluster, out: Path) -> float:
    """Prints the figures of one `k8sha run` without a mapping, and returns its CPU seconds."""
    rest = clock.Deadline(20)
    quiet = bystander(cluster, lambda: not rest.passed)
    target = f"--cluster=large=context,kubeconfig={cluster.state.kubeconfig}"
    deadline, before, memory = clock.Deadline(1800), sum(psutil.Process().cpu_times()[2:4]), [0]
    program = processes.start(
        [sys.executable, "-m", "pytest_k8sha.cli", "run", target, SKIP, "--out", out],
        die_with_parent=True,
    )
    started = [psutil.Process(program.pid)]

    def running() -> bool:
        with suppress(psutil.Error):
            started[1:] = started[1:] or started[0].children()
            memory.append(
                sum(process.memory_info().rss for process in started if process.is_running())
            )
        return program.code is None and not deadline.passed

    busy = bystander(cluster, running)
    wall, cpu, megabytes = (
        deadline.spent,
        sum(psutil.Process().cpu_times()[2:4]) - before,
        max(memory) / 1e6,
    )
    model = reports.load([out / "record.jsonl"])
    assert any(r.check == "TEN-ACC-001" and r.verdict != "not evaluated" for r in model.results), (
        "no tenant was judged"
    )
    print(f"  {wall:.0f} s, {cpu:.1f} CPU s, {megabytes:.0f} MB")
    print(
        f"  a bystander's p99: {quiet * 1000:.1f} ms alone, {busy * 1000:.1f} ms beside the run ({busy / quiet:.2f})"
    )
    print("  verdicts:", {str(verdict): count for verdict, count in model.totals.counts.items()})
    print(
        "  slowest:",
        [
            (r.check, round(r.duration, 1))
            for r in sorted(model.results, key=lambda r: -r.duration)[:8]
        ],
    )
    events = requests(cluster, model.runs[0].id)
    lists = Counter(
        event["objectRef"]["resource"]
        for event in events
        if event["requestURI"].endswith("?limit=500")
    )
    print(
        f"  {len(events):,} requests; listed more than once:",
        {name: n for name, n in lists.items() if n > 1},
    )
    return cpu


def main(sizes: list[int]) -> None:
    with tempfile.TemporaryDirectory(prefix="k8sha-bench-") as base:
        objects, costs = original(Path(base)), []
        with local_cluster(Path(base), "large", nodes=0, **IDLE) as cluster:
            for present, size in zip([0, *sizes], sizes, strict=False):
                copy(cluster, objects, range(present, size))
                print(
                    f"{size} tenants, {size * NODES:,} nodes, {size * NAMESPACES * DEPLOYMENTS * REPLICAS:,} pods"
                )
                costs.append(measure(cluster, Path(base, f"out-{size}")))
    print(f"{sizes[-1] / sizes[0]:g} times the size cost {costs[-1] / costs[0]:.1f} times the CPU")


if __name__ == "__main__":
    main(sorted(map(int, sys.argv[1:])) or [5, 50])
