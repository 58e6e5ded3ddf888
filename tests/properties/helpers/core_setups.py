"""The set-ups of workloads, tenants and backups, whose files follow no common convention."""

from __future__ import annotations

from pathlib import Path

import yaml

from pytest_k8sha.checks.mutants import Change
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.systems import csi_snapshots, tenant_crd, velero
from tests.integration.helpers import metrics
from tests.integration.helpers.statuses import REBUILD_KINDS, schemaless_crd
from tests.integration.helpers.storage_plugin import PLUGIN_CRDS, POOLS
from tests.properties.helpers.equivalents import containers_of
from tests.properties.helpers.setups import (
    FIXTURES,
    READ_ONLY,
    Setup,
    combined,
    mutants_of,
    named_mutants,
)

WORKLOADS = FIXTURES / "workloads"
TENANTS = FIXTURES / "tenants"
VELERO_KINDS = ("Schedule", "Backup", "BackupStorageLocation", "VolumeSnapshotLocation")
ACCESS_REVIEWS = {
    "TEN-ACC-001",
    "TEN-ACC-002",
    "TEN-ACC-008",
    "TEN-ACC-009",
    "TEN-ESC-003",
    "TEN-VIS-001",
}
CONTROL_PLANE_CHECKS = ["AVL-CRT-001", "AVL-ETC-001", "AVL-ETC-002", "AVL-ETC-003", "AVL-LDR-001"]
"""Their mutants break the control plane, so they run only on the healthy one."""

MEASURED = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: dns, namespace: kube-system}
spec:
  selector: {matchLabels: {app: dns}}
  template:
    metadata: {labels: {app: dns}}
    spec:
      containers: [{name: dns, image: dns, resources: {limits: {cpu: 200m, memory: 170Mi}}}]
---
apiVersion: metrics.k8s.io/v1beta1
kind: PodMetrics
metadata: {name: dns-0, namespace: kube-system}
timestamp: "${now}"
containers: [{name: dns, usage: {cpu: 10m, memory: 20Mi}}]
---
apiVersion: metrics.k8s.io/v1beta1
kind: NodeMetrics
metadata: {name: node-0}
timestamp: "${now}"
usage: {cpu: '1', memory: 1Gi}
"""


def _workloads(name, suite, base, **options):
    return Setup(name, mutants_of(suite, base), [WORKLOADS / f"{base}.yaml"], **options)


def _tenancy_mutants():
    """Each check of access reviews keeps one mutant. It sends thousands, and no variation changes their answers."""
    selected = []
    covered = set()
    for mutant in mutants_of("tenancy"):
        checks = READ_ONLY.keys() & (set(mutant.checks) - covered)
        covered |= checks & ACCESS_REVIEWS
        if checks:
            selected.append(mutant.model_copy(update={"checks": sorted(checks)}))
    return selected


def _tenancy():
    """A tenant that the mutants change, and a good neighbour."""
    files = [*sorted(TENANTS.glob("good/*.yaml")), *sorted(TENANTS.glob("fairness/*.yaml"))]
    files.remove(TENANTS / "good" / "tenant.yaml")
    policies = manifests.load([FIXTURES / "policies"])
    neighbour = manifests.load(files, {"tenant": "neighbour"})

    models = Models()
    orders = [models.ordinary(name) for name in ("neighbour", "tenant")]

    def tenants(cluster):
        return [models.describe(cluster, order) for order in orders]

    return Setup(
        "tenancy", _tenancy_mutants(), files, [*policies, *neighbour], {"tenants": tenants}
    )


def _restarts():
    setup = _workloads("restarts", "restarts", "restarts", pods_keep_running=True)

    # This mutant is written for two nodes with two CPUs. The lab has three larger ones.
    (original,) = named_mutants("restarts", "replica-fills-its-node")
    resized = original.model_copy(deep=True)
    (deployment,) = resized.overlay
    deployment["spec"]["replicas"] = 3
    containers_of(deployment)[0]["resources"]["requests"]["cpu"] = "5"
    resized.patch.append(Change(kind="ResourceQuota", delete=True))

    setup.mutants[setup.mutants.index(original)] = resized
    return setup


def _usage():
    crds = [
        metrics.definition("pods", "PodMetrics", "Namespaced"),
        metrics.definition("nodes", "NodeMetrics", "Cluster"),
    ]
    return Setup("usage", mutants_of("usage"), support=[*crds, *yaml.safe_load_all(MEASURED)])


TENANCY = _tenancy()
HEALTH = Setup("health", [combined("unhealthy", mutants_of("health"))], [WORKLOADS / "good.yaml"])
"""Its checks report only symptoms that have lasted for a while, so the mutants wait together."""

SETUPS = [
    _workloads("workloads", "availability", "good"),
    _workloads(
        "ingress-with-tls",
        "availability",
        "ingress-with-tls",
        support=manifests.load([WORKLOADS / "good.yaml"]),
    ),
    _workloads("references", "references", "references"),
    _restarts(),
    Setup("control-plane", mutants_of("availability", "none"), checks=CONTROL_PLANE_CHECKS),
    Setup("dns", mutants_of("serving", "name-server"), [Path(__file__).with_name("dns.yaml")]),
    Setup(
        "new-nodes",
        named_mutants("recovery", "new-node-group-has-small-disks"),
        [WORKLOADS / "good.yaml"],
    ),
    _workloads(
        "storage-plugin",
        "storage",
        "storage-systems",
        support=manifests.load([PLUGIN_CRDS]),
        fixtures={"storage_systems": lambda: [POOLS]},
    ),
    _usage(),
    Setup(
        "tenant_crd",
        mutants_of("tenant-operators", "handbook"),
        [tenant_crd.SYSTEM.fixtures / "handbook.yaml"],
        manifests.load([tenant_crd.SYSTEM.fixtures / "handbook-crd.yaml"]),
    ),
    Setup(
        "rebuild",
        mutants_of("rebuild", "rebuild"),
        [FIXTURES / "restore" / "rebuild.yaml"],
        [schemaless_crd(*kind) for kind in REBUILD_KINDS],
    ),
    Setup(
        "coverage",
        mutants_of("coverage", "coverage"),
        [velero.SYSTEM.fixtures / "coverage.yaml"],
        [
            *(schemaless_crd("velero.io", kind) for kind in VELERO_KINDS),
            *manifests.load([csi_snapshots.SYSTEM.fixtures / "crd.yaml"]),
        ],
    ),
]
