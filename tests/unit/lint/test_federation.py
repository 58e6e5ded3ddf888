"""The rules for federation engines: silent on each system's good set-up, and each finds the one change made for it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core.registry import systems
from pytest_k8sha.lint import reference
from pytest_k8sha.lint.engine.shapes import Shape, from_openapi
from pytest_k8sha.lint.for_systems.resource_fields import fields_of
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files
from tests import third_party

RULES = [rule for rule in reference.rules() if "LNT-020" <= rule.id <= "LNT-026"]

FIELDS = ("argo_cd", "flux", "karmada", "kubefed", "ocm")
GOOD = {
    name: (system.fixtures / "good.yaml").read_text()
    for system in systems()
    if (name := system.package.rpartition(".")[2]) in FIELDS
}
GOOD["script"] = """
apiVersion: batch/v1
kind: Job
metadata: {name: health}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: check
        image: curlimages/curl:8.9.0
        command:
        - sh
        - -c
        - |
          clusters="east west"
          for cluster in $clusters; do
            curl -sf https://$cluster:6443/readyz || exit 1
          done
          if [ $? -ne 0 ]; then curl -f -d @alert http://alertmanager:9093/api/v2/alerts; fi
"""
GOOD["autoscaler"] = """
apiVersion: v1
kind: ConfigMap
metadata: {name: cluster-autoscaler-priority-expander}
data:
  priorities: "50: [.*spot.*]"
---
apiVersion: v1
kind: Pod
metadata: {name: autoscaler}
spec:
  containers:
  - {name: main, image: "registry.k8s.io/autoscaling/cluster-autoscaler:v1.34.0", args: [--expander=priority]}
"""
GOOD["spot"] = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: "web:1"}]
      nodeSelector: {}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: "web"}}}
"""
GOOD["secret"] = "{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {key: aHVudGVyMg==}}"


def linted(name: str, *replacements: str) -> Result:
    text = GOOD[name]
    for old, new in zip(replacements[::2], replacements[1::2], strict=True):
        assert old in text
        text = text.replace(old, new, 1)
    return lint(files.Texts([files.Text("a.yaml", text)]))


def summary(result: Result) -> list[str]:
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    findings = [finding for finding in result.findings if finding.rule.id.startswith("LNT")]
    return [f"{f.rule.id} {f.severity} {f.code.partition(':')[0]}".strip() for f in findings]


@pytest.mark.parametrize("name", GOOD)
def test_good_manifests_have_no_findings(name: str) -> None:
    assert summary(linted(name)) == []


_AFFINITY = "clusterAffinity: {clusterNames: [east, west]}\n"
_SPREAD = _AFFINITY + "    spreadConstraints: [{%s}]\n"
_CLUSTERS = "    clusters: [{name: east}, {name: west}]\n  overrides"
_IMAGE = "/spec/template/spec/containers/0/image"
_PREFERENCE = "kind: ReplicaSchedulingPreference\nmetadata: {name: web"
_UNSCHEDULED = (f"{_PREFERENCE}, namespace: federated", f"{_PREFERENCE}, namespace: other")
_EAST = "  kubeConfig: {secretRef: {name: east-kubeconfig}}\n"

# The rule, severity and cause code; the file; pairs of old and new text.
MISTAKES = [
    ("LNT-002 error not-base64", "secret", "aHVudGVyMg==", "<kubeconfig>"),
    ("LNT-003 warning unknown-field", "kubefed", "rebalance:", "rebalanced:"),
    (
        "LNT-003 warning unknown-field",
        "flux",
        "kubeConfig: {secretRef: {name: west",
        "kubeconfig: {secretRef: {name: west",
    ),
    ("LNT-004 error", "kubefed", "scheduling.kubefed.io/v1alpha1", "types.kubefed.io/v1beta1"),
    ("LNT-004 error", "kubefed", "core.kubefed.io/v1beta1", "federation.k8s.io/v1alpha1"),
    ("LNT-007 error escaped-variable", "script", "in $clusters", "in \\$clusters"),
    ("LNT-007 error escaped-variable", "script", "[ $?", "[ \\$?"),
    ("LNT-014 error settings-not-read", "autoscaler", "priorities:", "priority:"),
    ("LNT-014 warning expander-not-enabled", "autoscaler", "=priority", "=random"),
    (
        "LNT-014 warning settings-not-read",
        "autoscaler",
        "priority-expander",
        "config",
        "50: [.*spot.*]",
        "scaleDown: {}",
    ),
    (
        "LNT-020 error annotations-dropped",
        "kubefed",
        "{labels: {app: web}}",
        "{annotations: {a: b}}",
    ),
    ("LNT-020 warning no-cluster", "kubefed", "clusterSelector: {}", "clusters: []"),
    (
        "LNT-020 warning selector-ignored",
        "kubefed",
        _CLUSTERS,
        "    clusterSelector: {matchLabels: {a: b}}\n  overrides",
    ),
    ("LNT-020 error too-few-clusters", "karmada", _AFFINITY, _SPREAD % "minGroups: 3"),
    ("LNT-020 warning set-not-bound", "ocm", "[production]", "[staging]"),
    (
        "LNT-020 warning template-syntax",
        "argo_cd",
        "goTemplate: true",
        "goTemplate: false",
        "{{.cluster}}",
        "{{cluster}}",
    ),
    ("LNT-020 error template-syntax", "argo_cd", "{{.cluster}}", "{{ cluster }}"),
    ("LNT-020 error unknown-parameter", "argo_cd", "{{.cluster}}", "{{.name}}"),
    ("LNT-020 error same-name", "argo_cd", "web-{{.cluster}}", "web"),
    ("LNT-020 warning same-cluster", "flux", "west-kubeconfig", "east-kubeconfig"),
    ("LNT-020 error dependency-cycle", "flux", "[{name: web-east}]", "[{name: web-west}]"),
    ("LNT-021 error missing-path", "kubefed", _IMAGE, "/spec/template/spec/containers/1/image"),
    ("LNT-021 note missing-path", "kubefed", _IMAGE, "/spec/template/spec/containers/0/env"),
    ("LNT-021 error invalid-overrides", "kubefed", _IMAGE, "/metadata/name"),
    ("LNT-021 warning replicas-overwritten", "kubefed", _IMAGE, "/spec/replicas"),
    (
        "LNT-021 warning cluster-not-placed",
        "kubefed",
        "clusterName: west",
        "clusterName: wset",
        *_UNSCHEDULED,
    ),
    (
        "LNT-021 warning cluster-not-placed",
        "karmada",
        "[west]}\n    overriders",
        "[wset]}\n    overriders",
    ),
    (
        "LNT-022 error total-not-reached",
        "kubefed",
        "{weight: 2}",
        "{maxReplicas: 9}",
        "weight: 1, ",
        "",
    ),
    ("LNT-022 error minimum-above-total", "kubefed", "minReplicas: 1", "minReplicas: 7"),
    ("LNT-022 warning no-target", "kubefed", _PREFERENCE, _PREFERENCE + "-replicas"),
    ("LNT-022 warning weights-ignored", "karmada", "Type: Divided", "Type: Duplicated"),
    (
        "LNT-022 warning weights-ignored",
        "karmada",
        "staticWeightList:",
        "dynamicWeight: a\n        staticWeightList:",
    ),
    ("LNT-022 warning weight-not-placed", "karmada", "[east]}, weight", "[eats]}, weight"),
    ("LNT-023 error empty-intersection", "kubefed", "rebalance:", "intersectWithClusterSelector:"),
    ("LNT-023 warning no-room-after-loss", "kubefed", "minReplicas: 1", "maxReplicas: 5"),
    ("LNT-023 error no-spare-cluster", "karmada", _AFFINITY, _SPREAD % "minGroups: 2"),
    (
        "LNT-023 error tolerates-loss",
        "karmada",
        _AFFINITY,
        _AFFINITY + "    clusterTolerations: [{operator: Exists}]\n",
    ),
    ("LNT-023 warning replicas-overridden", "karmada", "/spec/minReadySeconds", "/spec/replicas"),
    ("LNT-023 warning never-taints", "karmada", "  addOnConditions", "  # addOnConditions"),
    ("LNT-023 warning taint-stays", "karmada", "  removeOnConditions", "  # removeOnConditions"),
    ("LNT-023 warning tolerates-loss", "ocm", ", tolerationSeconds: 60", ""),
    ("LNT-024 error wrong-target-kind", "kubefed", "targetKind: Federated", "targetKind: "),
    (
        "LNT-024 error no-dependencies",
        "karmada",
        "{cluster: {purgeMode",
        "{application: {purgeMode",
    ),
    (
        "LNT-024 error no-cluster-constraint",
        "karmada",
        _AFFINITY,
        _SPREAD % "spreadByField: region",
    ),
    (
        "LNT-024 error two-override-forms",
        "karmada",
        "  overrideRules:",
        "  targetCluster: {exclude: [a]}\n  overrideRules:",
    ),
    (
        "LNT-024 error binding-name",
        "ocm",
        "{name: production",
        "{name: bound",
        "  clusterSets: [production]\n",
        "",
    ),
    ("LNT-024 error invalid-manifests", "ocm", "{name: settings, ", "{"),
    (
        "LNT-024 error invalid-manifests",
        "ocm",
        "{name: settings, ",
        "{name: settings, generateName: a, ",
    ),
    (
        "LNT-024 error invalid-manifests",
        "ocm",
        "- {apiVersion",
        "- &a {apiVersion",
        "shop}}",
        "shop}}\n    - *a",
    ),
    ("LNT-024 error invalid-toleration", "ocm", "operator: Exists", "operator: Exists, value: a"),
    (
        "LNT-024 error invalid-toleration",
        "ocm",
        "key: cluster.open",
        "value: cluster.open",
        "Exists",
        "Equal",
    ),
    ("LNT-024 warning config-unmatched", "ocm", "name: settings}", "name: setings}"),
    ("LNT-024 warning config-unmatched", "ocm", "namespace: shop, name", "name"),
    ("LNT-024 warning config-unmatched", "ocm", "v1, kind: ConfigMap", "apps/v1, kind: Deployment"),
    ("LNT-024 error two-destinations", "argo_cd", "namespace: shop}", "server: x}"),
    (
        "LNT-024 error matrix-size",
        "argo_cd",
        "  - list:",
        "  - matrix: {generators: [{git: {}}]}\n  - list:",
    ),
    ("LNT-024 error invalid-kubeconfig", "flux", _EAST, "  kubeConfig: {}\n"),
    ("LNT-025 error status-always-zero", "script", "|| exit 1", "|| echo down"),
    (
        "LNT-025 error matches-unhealthy-response",
        "script",
        "-sf",
        "-s",
        "readyz ||",
        "readyz | grep -q ok ||",
    ),
    ("LNT-026 warning only-spot", "spot", ", on-demand", ""),
    (
        "LNT-026 warning only-spot",
        "spot",
        "nodeSelector: {}",
        'nodeSelector: {cloud.google.com/gke-spot: "true"}',
    ),
    ("LNT-025 warning alertmanager-api-v1", "script", "api/v2", "api/v1"),
    (
        "LNT-025 error no-kubeconfig",
        "script",
        "curl -sf",
        "apk add kubectl; kubectl --context=$cluster get --raw",
    ),
]


@pytest.mark.parametrize("case", MISTAKES, ids=lambda case: f"{case[0]} in {case[1]}")
def test_each_mistake_is_found(case: tuple[str, ...]) -> None:
    assert summary(linted(*case[1:])) == [case[0]]


NO_MISTAKE = {
    "spot nodes without a budget": ("spot", ", on-demand", "", 'app: "web"', "app: other"),
    "a variable in a Secret": ("secret", "aHVudGVyMg==", '"${KEY}"'),
    "a later version of the API": (
        "kubefed",
        "scheduling.kubefed.io/v1alpha1",
        "scheduling.kubefed.io/v2",
        "rebalance:",
        "new:",
    ),
    "an override that adds a field": ("kubefed", f"path: {_IMAGE}", "op: add, path: /spec/paused"),
    "a weight for all other clusters": (
        "kubefed",
        "west: {weight: 1, minReplicas: 1",
        '"*": {weight: 1, maxReplicas: 1',
    ),
    "a placement by labels": (
        "karmada",
        _AFFINITY,
        "clusterAffinity: {labelSelector: {matchLabels: {a: b}}}\n",
    ),
    "a Placement of all clusters": (
        "ocm",
        ", tolerationSeconds: 60",
        "",
        "  numberOfClusters: 1\n",
        "",
    ),
    "a toleration of another value": ("ocm", "operator: Exists, tolerationSeconds: 60", "value: a"),
    "an identifier of a cluster-scoped kind": (
        "ocm",
        "ConfigMap",
        "PersistentVolume",
        "namespace: shop, name",
        "name",
    ),
    "a wildcard in an identifier": ("ocm", "name: settings}", 'name: "set*"}'),
    "parameters from Git": (
        "argo_cd",
        "{{.cluster}}",
        "{{.a}}",
        "list:\n      elements",
        "git:\n      files",
    ),
    "an escape for another shell": (
        "script",
        "in $clusters",
        "in \\$clusters",
        "clusters=",
        "eval $a; clusters=",
    ),
    "an exact match": ("script", "-sf", "-s", "readyz ||", "readyz | grep -qx ok ||"),
}


@pytest.mark.parametrize("reason", NO_MISTAKE)
def test_a_rule_is_silent_without_a_certain_mistake(reason: str) -> None:
    assert summary(linted(*NO_MISTAKE[reason])) == []


def test_every_rule_has_a_case_and_is_documented() -> None:
    manual = (Path(__file__).parents[3] / "docs" / "multi-cluster.md").read_text()
    assert {rule.id for rule in RULES} <= {case[0].split()[0] for case in MISTAKES}
    assert [rule.id for rule in RULES if f"| {rule.id} |" not in manual] == []


def test_a_secret_that_is_not_encoded_is_not_quoted() -> None:
    (finding,) = linted("secret", "aHVudGVyMg==", "hunter-2").findings
    assert "hunter" not in str(finding.as_dict())


def test_a_release_with_rules_is_still_listed_as_not_rendered() -> None:
    assert [entry.kind for entry in linted("flux").skipped if entry.type == "release"] == [
        "Kustomization"
    ] * 2


def test_an_object_inside_notes_is_linted() -> None:
    notes = "ideas:\n  first: " + GOOD["secret"].replace("aHVudGVyMg==", "a-b")
    assert summary(lint(files.Texts([files.Text("a.yaml", notes, explicit=True)]))) == [
        "LNT-002 error",
        "LNT-002 error not-base64",
    ]


def _differences(ours: Shape, real: Shape, path: str) -> list[str]:
    if ours.items and real.items:
        return _differences(ours.items, real.items, path)
    if ours.type == "any":
        return []
    differences = [f"{path}.{name}" for name in ours.fields.keys() ^ real.fields.keys()]
    for name in ours.fields.keys() & real.fields.keys():
        differences += _differences(ours.fields[name], real.fields[name], f"{path}.{name}")
    return differences


@pytest.mark.parametrize("name", FIELDS)
def test_the_field_names_are_those_of_the_real_crds(name: str) -> None:
    system = next(system for system in systems() if system.package.endswith(f".{name}"))
    fields, schemas = fields_of(system), dict[tuple[str, str], Any]()
    file = third_party.data(f"crds/{name.replace('_', '-')}.yaml")
    for spec in (crd["spec"] for crd in third_party.documents(file)):
        for version in spec["versions"]:
            schemas[spec["names"]["kind"], f"{spec['group']}/{version['name']}"] = version[
                "schema"
            ]["openAPIV3Schema"]
    real = {
        kind: from_openapi(schemas[kind, version]["properties"]["spec"])
        for kind, version in fields.versions.items()
    }
    assert [
        path for kind in real for path in _differences(fields.specs[kind], real[kind], kind)
    ] == []


HANDBOOK = {
    "advanced-placement": """12 LNT-020 empty-template; 30 LNT-004; 50 LNT-003 unknown-field; 57 LNT-004;
        60 LNT-022 no-target; 70 LNT-022 total-not-reached; 89 LNT-020 empty-template; 98 LNT-003 unknown-field;
        125 LNT-020 empty-template; 135 LNT-003 unknown-field""",
    "federated-deployment": """80 LNT-021 missing-path""",
    "failover-policy": """1 LNT-004""",
    "failover-strategy": """19 LNT-003 unknown-field; 34 LNT-020 empty-template; 44 LNT-021 replicas-overwritten;
        77 LNT-023 empty-intersection""",
    "failover-controller": """44 LNT-002 not-base64""",
    "use-case-multi-region": """62 LNT-020 selector-ignored; 67 LNT-021 replicas-overwritten;
        73 LNT-021 missing-path; 85 LNT-021 missing-path; 97 LNT-021 missing-path; 117 LNT-023 no-room-after-loss;
        143 LNT-020 annotations-dropped""",
    "cost-optimization": """7 LNT-002; 31 LNT-002; 46 LNT-014 settings-not-read""",
    "003-cross-cluster-health-check": """22 LNT-007 escaped-variable; 26 LNT-025 matches-unhealthy-response;
        31 LNT-006 missing-program; 31 LNT-025 no-kubeconfig; 37 LNT-007 escaped-variable;
        37 LNT-025 status-always-zero; 38 LNT-025 alertmanager-api-v1""",
}
"""By file: the line, rule and cause of each finding."""


@pytest.mark.parametrize("name", HANDBOOK)
def test_the_mistakes_of_the_handbook_are_found(name: str) -> None:
    """Rules of other families, which have higher numbers, are left out."""
    findings = lint(files.read([third_party.data(f"../handbook/{name}.yaml")])).findings
    actual = [
        f"{f.line} {f.rule.id} {f.code.partition(':')[0]}".strip()
        for f in findings
        if "LNT" < f.rule.id < "LNT-030"
    ]
    assert actual == [item.strip() for item in HANDBOOK[name].split(";")]
