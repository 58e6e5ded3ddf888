"""What a read-only check can tell from objects alone, the linter tells too.

Each finding that a mutant expects must be reported for its manifests, unless the declaration of the check or the mutant
shows that it needs more, or `NEEDS_A_CLUSTER` says why.
"""

from __future__ import annotations

import json
import re
from fnmatch import fnmatchcase

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.model import Impact
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources.files import Text, Texts
from tests.canaries import set_ups

OBJECT_FIXTURES = {"cluster", "inventory", "judge", "namespaces", "request", "restarts"}
"""Any other fixture gives a check more than objects: tenants, a plan, a second cluster or a rehearsal."""

OTHER_RULE = {
    "AVL-LKD-001": "LNT-115",
    "AVL-STA-001": "LNT-115",
    "AVL-STA-002": "LNT-115",
    "AVL-STA-003": "LNT-115",
    "AVL-STA-004": "LNT-111",
    "AVL-STA-005": "LNT-111",
    "AVL-STA-006": "LNT-111",
    "AVL-CAL-001": "LNT-050",
    "AVL-HAP-001": "LNT-058",
    "AVL-KPL-001": "LNT-059",
    "RST-CLU-003": "LNT-125",
    "TEN-ACC-008": "TEN-ACC-008",
    "TEN-QUO-003": "TEN-QUO-003",
    "TEN-ACC-011": "TEN-ACC-008",
}
"""The rule that reports the mistakes of a check in manifests, where it may have cause codes of its own."""

NEEDS_A_CLUSTER = {
    "it reads the inventories in the status; LNT-125 reads the repository": ["*/first-sync-*"],
    "an object that the manifests lack may exist in the cluster": [
        "restarts/*-deleted",
        "availability/ingress-service-missing",
        "workflows/argo-workflows-missing-account",
        "entries/consul-without-gateway",
        "karmada/karmada-no-taint-policy",
        "kubefed/kubefed-namespace-not-federated",
        "mesh-objects/istio-services-not-exposed",
        "rebuild/restores-as-root",
        "rebuild/velero-under-another-name",
    ],
    "it depends on the nodes, or on where pods run": [
        "availability/anti-affinity-without-room",
        "restarts/node-pool-removed",
        "recovery/backup-has-database-labels",
        "network-addons/calico-one-typha",
        "network-addons/cilium-operators-share-a-node",
        "storage/ceph-*zones*",
        "storage/ceph-quorum-on-one-node",
        "storage/ceph-too-few-hosts",
    ],
    "it compares the running pods with their templates": ["references/service-port-not-deployed"],
    "a controller writes the object or the field": [
        "availability/api-stale-*",
        "availability/webhook-one-replica",
        "gateways/submariner-without-standby",
        "linkerd/linkerd-gateway-down",
        "linkerd/linkerd-pod-without-proxy",
        "storage/longhorn-*",
        "tenant-operators/rancher-quota-missing",
    ],
    "the linter reads the values of the chart, and not what it installs": ["vcluster/*"],
    "the setting is written on purpose, and matters only for what runs": [
        "flux/flux-suspended",
        "mesh-objects/istio-permissive",
        "mesh-objects/istio-plaintext-port",
        "rebuild/recovers-from-old-archive",
        "rebuild/recreated-with-initdb",
        "storage/cnpg-schedule-suspended",
    ],
    "it depends on which namespaces belong to other tenants": ["tenancy/open-*"],
}
"""The mutants that the linter does not report, by the reason."""


def reads_only_objects(spec) -> bool:
    if spec.impact is not Impact.OBSERVE or spec.needs_cluster:
        return False
    return bool(spec.on_manifests) or OBJECT_FIXTURES.issuperset(spec.fixtures)


def changes_status(mutant) -> bool:
    changes = mutant.model_dump_json(include={"patch", "overlay"})
    return bool(re.search(r'"status":|"/status', changes))


def linted(objects):
    # An overlay replaces the object of the good set-up.
    by_name = {}
    for obj in objects:
        by_name[obj["kind"], obj["metadata"].get("namespace"), obj["metadata"].get("name")] = obj
    text = "\n---\n".join(map(json.dumps, by_name.values()))
    return lint(Texts([Text("mutant.yaml", text)])).findings


def is_reported(check, expected, findings) -> bool:
    causes = {code.partition(":")[0] for code in expected.code.split(" | ")}
    for finding in findings:
        cause = finding.code.partition(":")[0]
        has_cause = any(fnmatchcase(cause, pattern) for pattern in causes)
        if finding.rule.id == OTHER_RULE.get(check):
            return True
        if has_cause and finding.rule.id.startswith((check, "LNT-")):
            return True
    return False


def test_the_linter_reports_each_mutant_that_objects_show() -> None:
    specs = bundled_checks()
    objects = {name.partition("/")[2]: set_up for name, (set_up, _) in set_ups().items()}
    patterns = [pattern for listed in NEEDS_A_CLUSTER.values() for pattern in listed]

    missed = {}
    reported = set()
    for name, mutant in mutants.built_in().items():
        checks = [check for check in mutant.checks if reads_only_objects(specs[check])]
        if not checks or name not in objects or changes_status(mutant):
            continue

        findings = linted(objects[name])
        for check in checks:
            for expected in mutant.findings:
                if expected.check not in {"", check}:
                    continue
                if is_reported(check, expected, findings):
                    reported.add(name)
                else:
                    missed[name] = f"{check} {expected.code}"

    unexplained = [
        f"{name}: {finding}"
        for name, finding in missed.items()
        if not any(fnmatchcase(name, pattern) for pattern in patterns)
    ]
    assert not unexplained, "\n".join(
        ["give the check on_manifests or needs_cluster:", *unexplained]
    )

    unused = [each for each in patterns if not any(fnmatchcase(name, each) for name in missed)]
    assert unused == []
    assert len(reported) >= 80


def test_each_check_of_the_configuration_runs_on_manifests_or_says_why_not() -> None:
    undeclared = []
    for spec in bundled_checks().values():
        is_linted = spec.on_manifests or spec.id in OTHER_RULE
        if spec.on_copy == "configuration" and reads_only_objects(spec) and not is_linted:
            undeclared.append(spec.id)
    assert undeclared == []
