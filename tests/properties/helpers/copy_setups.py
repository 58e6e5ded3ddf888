"""The set-ups of `k8sha whatif`. Each evaluation of a loss or a change starts a control plane, so their mutants are
combined into one case."""

from __future__ import annotations

from pathlib import Path
from tempfile import mkdtemp

import yaml

from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.whatif.selection import WhatIf
from tests.integration.helpers import metrics
from tests.integration.whatif.helpers.source_objects import spread, workload
from tests.properties.helpers.evaluation import READER, reader
from tests.properties.helpers.setups import Setup, combined, mutants_of, named_mutants

CHANGED_FILE = Path(__file__).parents[2] / "integration" / "whatif" / "changes.yaml"
UNCHANGED_KINDS = {
    *("Secret", "ConfigMap", "HorizontalPodAutoscaler", "StatefulSet"),
    *("CustomResourceDefinition", "Queue"),
}
"""Kinds of that file that the selected mutants do not need. Each would cost another copy."""
APP = {"name": "app", "image": "app:1", "ports": [{"name": "http", "containerPort": 8080}]}

FULL_QUOTA = """
{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods, namespace: shop}, spec: {hard: {pods: '0'}}}
"""
LATE_FAULTS = Mutant(
    title="While the pods run, one loses a key of its ConfigMap, and another its quota",
    checks=["AVL-WIF-001", "AVL-WIF-002", "AVL-WIF-003"],
    patch=[Change(kind="ConfigMap", patch={"data": {"mode": None, "other": "live"}})],
    overlay=[yaml.safe_load(FULL_QUOTA)],
)

UPGRADE_MUTANTS = named_mutants(
    "upgrade", "in-tree-ceph-volume", "kube-proxy-left-behind", "selects-master-label"
)
POLICY_FOR_OLD_APIS = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: old-versions}
spec:
  matchConstraints:
    resourceRules:
    - apiGroups: [storage.k8s.io, scheduling.k8s.io]
      apiVersions: [v1alpha1, v1beta1]
      operations: [CREATE]
      resources: [volumeattributesclasses, workloads]
  validations: [{expression: "true"}]
"""
REMOVED_API = Mutant(
    title="An admission policy matches only API versions that 1.35, 1.36 and 1.37 remove",
    checks=["AVL-UPG-001"],
    overlay=[yaml.safe_load(POLICY_FOR_OLD_APIS)],
)
"""Unlike the bundled mutant, it does not need a server with alpha APIs."""


def _in_each_zone(name, kind="Deployment", **container):
    constraint = spread(name, ZONE, nodeTaintsPolicy="Honor")
    pod = {"containers": [APP | container], "topologySpreadConstraints": [constraint]}
    return workload(kind, name, pod, replicas=3)


def _cluster_with_journal(lab):
    cluster = reader(lab.cluster)
    path = Path(mkdtemp(dir=cluster.private), "journal.jsonl")
    cluster.journal = Journal(path, run=READER, label="test")
    yield cluster
    cluster.journal.close(clean=True)


def _on_a_copy(name, mutant, files, support, fixtures, **options):
    common = {
        "cluster": _cluster_with_journal,
        "_copies": lambda: None,
        "_copy_binaries": lambda: None,  # the lab runs the same programs
    }
    options |= {"starts_copies": True, "shares_fixtures": True, "reads_every_kind": True}
    return Setup(name, [mutant], files, support, common | fixtures, **options)


def _losses():
    mode = {"name": "MODE", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "mode"}}}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    with_volume = {"containers": [APP], "volumes": [volume]}
    support = [
        metrics.definition("pods", "PodMetrics", "Namespaced"),
        metrics.definition("nodes", "NodeMetrics", "Cluster"),
        _in_each_zone("default/web"),
        _in_each_zone("default/api", "StatefulSet", resources={"limits": {"cpu": "500m"}}),
        _in_each_zone("default/configured", env=[mode]),
        _in_each_zone("shop/limited"),
        workload("Deployment", "default/stored", with_volume, replicas=1),
    ]
    parts = [
        *mutants_of("whatif"),
        *mutants_of("load"),
        *named_mutants("recovery", "backup-has-database-labels", "sidecar-always-pulls"),
        LATE_FAULTS,
    ]
    mutant = combined("all", parts)
    mutant.checks = [check for check in mutant.checks if check.startswith("AVL-WIF")]

    files = [Path(__file__).with_name("losses.yaml")]
    fixtures = {"whatif": lambda: WhatIf(lose=("node=node-0",))}
    return _on_a_copy("losses", mutant, files, support, fixtures, pods_keep_running=True)


def _changes():
    deployed = [obj for obj in manifests.load([CHANGED_FILE]) if obj["kind"] not in UNCHANGED_KINDS]
    deployed += map(_in_each_zone, ("logs/ingester", "logs/reader", "shop/checkout"))
    parts = named_mutants(
        "changes",
        *("change-immutable-field", "change-narrow-selector", "change-drops-claim"),
        *("change-unschedulable", "change-opens-network", "change-strict-budget"),
    )
    change = combined("all", parts)

    def whatif(lab, variation):
        # The manifests are written like the live objects, or the difference would be another change.
        objects = change.changed(deployed)
        if variation.rewrite:
            for obj in objects:
                variation.rewrite(obj)

        path = Path(mkdtemp(dir=lab.cluster.private), "change.yaml")
        path.write_text(yaml.safe_dump_all(objects))
        return WhatIf(change=path)

    # The cluster itself stays as it is deployed.
    mutant = change.model_copy(update={"patch": []})
    fixtures = {"whatif": whatif, "namespace_teams": lambda: {"shop": "a", "logs": "b"}}
    return _on_a_copy("changes", mutant, [], deployed, fixtures)


def _upgrade():
    return Setup(
        "upgrade",
        [combined("all", [*UPGRADE_MUTANTS, REMOVED_API])],
        fixtures={"whatif": _next_version},
        shares_fixtures=True,
        reads_every_kind=True,
    )


def _next_version(lab):
    current = minor_of(lab.cluster.capabilities.version)
    return WhatIf(upgrade=f"1.{current + 1}")


SETUPS = [_upgrade(), _losses(), _changes()]
