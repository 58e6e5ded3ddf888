"""The rules for vcluster, Kamaji, kcp and Cluster API: silent on good manifests, and each finds its mistake."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import cluster_api, kamaji, kcp, vcluster

GOOD = {
    system.SYSTEM.name: list(yaml.safe_load_all((system.SYSTEM.fixtures / "good.yaml").read_text()))
    for system in (vcluster, kamaji, kcp, cluster_api)
}
VALUES = """
controlPlane:
  backingStore: {etcd: {deploy: {enabled: true}}}
  statefulSet: {highAvailability: {replicas: 3}}
policies: {podSecurityStandard: baseline, networkPolicy: {enabled: true}}
networking: {replicateServices: {toHost: [{from: shop/web, to: web}], fromHost: [{from: data/db, to: shop/db}]}}
"""
LEGACY = "vcluster: {image: 'rancher/k3s:v1.28.2-k3s1'}\nisolation: {enabled: true}\n"


def linted(*documents: Any, explicit: bool = True) -> Result:
    text = "---\n".join(d if isinstance(d, str) else yaml.safe_dump(d) for d in documents)
    return lint(files.Texts([files.Text("input.yaml", text, explicit=explicit)]))


def codes(*documents: Any) -> list[str]:
    result = linted(*documents)
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    ours = (finding for finding in result.findings if finding.rule.id.startswith(("LNT", "CHL")))
    return sorted(f"{finding.severity} {finding.code.partition(':')[0]}" for finding in ours)


def config_map(data: dict[str, str], name: str = "values") -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


@pytest.mark.parametrize("explicit", [True, False], ids=["named", "in a folder"])
def test_good_values_are_checked_and_pass(*, explicit: bool) -> None:
    result = linted(VALUES, explicit=explicit)
    assert (result.findings, result.skipped, result.exit_code) == ([], [], 0)


def test_the_values_of_another_chart_are_not_taken_for_vclusters() -> None:
    result = linted(
        "controlPlane: {replicas: 3, mode: zone}\nsync: {interval: 5m}\n", explicit=False
    )
    assert (result.findings, [entry.reason for entry in result.skipped]) == (
        [],
        ["not a Kubernetes manifest"],
    )


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("policies: {podSecurityStandart: baseline}", ["error unknown-key"]),
        ("policies: {somethingNewer: true}", ["warning unknown-key"]),
        ("isolation: {enabled: true}", ["error unknown-key"]),
        ("controlPlane: {distro: {k3s: {enabled: true}}}", ["warning removed-key"]),
        ("telemetry: {enabled: 'no'}", ["error wrong-type"]),
        ("policies: {podSecurityStandard: strict}", ["error pod-security-level"]),
        (
            "controlPlane: {backingStore: {etcd: {embedded: {enabled: true}}}}",
            ["error several-stores"],
        ),
        ("controlPlane: {backingStore: null}", ["warning replicas-on-sqlite"]),
        (
            "controlPlane: {backingStore: {etcd: null, database: {embedded: {enabled: true}}}}",
            ["error replicas-on-sqlite"],
        ),
        (
            "controlPlane: {advanced: {virtualScheduler: {enabled: true}}}",
            ["warning scheduler-without-nodes"],
        ),
        (
            "exportKubeConfig: {secret: {name: a}, additionalSecrets: [{name: b}]}",
            ["error two-exports"],
        ),
        (
            "networking: {replicateServices: {toHost: [{from: shop/*, to: web}]}}",
            ["error service-mapping"],
        ),
        (
            "networking: {replicateServices: {toHost: [{from: shop/web, to: host/web}]}}",
            ["error service-mapping"],
        ),
        (
            "networking: {replicateServices: {toHost: [{from: a/b, to: '{{ .Release.Name }}'}]}}",
            ["warning not-expanded"],
        ),
        ("sync: {toHost: {persistentVolumes: {enabled: true}}}", ["warning host-access"]),
        (
            "sync: {toHost: {storageClasses: {enabled: true}}, fromHost: {storageClasses: {enabled: true}}}",
            ["error both-directions", "warning host-access"],
        ),
    ],
)
def test_a_mistake_in_the_values(change: str, expected: list[str]) -> None:
    values = yaml.safe_dump(merge(yaml.safe_load(VALUES), yaml.safe_load(change)))
    assert codes(values) == codes(config_map({"vcluster.yaml": values})) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("{}", []),
        ("vcluster: {storage: {size: 5Gi}}", ["error unknown-key"]),
        ("networking: {advanced: {}}", ["error unknown-key"]),
        ("isolation: {namespace: '{{ .Release.Name }}'}", ["error not-expanded"]),
        ("syncer: {replicas: 3}", ["warning replicas-on-sqlite"]),
        (
            "{syncer: {replicas: 3}, vcluster: {env: [{name: K3S_DATASTORE_ENDPOINT, value: x}]}}",
            [],
        ),
        ("vcluster: {extraArgs: [--service-cidr=10.0.0.0/16]}", ["warning service-range"]),
    ],
)
def test_a_mistake_in_values_before_0_20(change: str, expected: list[str]) -> None:
    assert codes(merge(yaml.safe_load(LEGACY), yaml.safe_load(change))) == sorted(
        ["warning legacy-layout", *expected]
    )


def test_a_finding_in_a_config_map_has_the_line_of_the_value() -> None:
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n"
    text += "  values: |\n    sync:\n      toHost:\n        pod: {}\n"
    assert [(finding.line, finding.remedy) for finding in linted(text).findings] == [
        (8, "write pods, or remove the key")
    ]


def test_settings_that_nothing_reads() -> None:
    data = {"network": "mode: a\nmode: b\n"}
    assert codes(config_map(data, "vcluster-network-config")) == [
        "error duplicate-key",
        "warning settings-not-read",
    ]
    assert codes(config_map(data, "shop-config")) == []


KEYS = st.sampled_from(
    [
        "sync",
        "toHost",
        "networking",
        "replicateServices",
        "from",
        "to",
        "vcluster",
        "image",
        "replicas",
        "enabled",
    ]
)


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.text(max_size=4),
        lambda inner: st.lists(inner, max_size=2) | st.dictionaries(KEYS, inner, max_size=3),
        max_leaves=8,
    ),
    st.sampled_from(["sync", "networking", "vcluster", "controlPlane", "isolation", "mapServices"]),
)
def test_values_of_any_type_are_checked(value: Any, key: str) -> None:
    assert linted(json.dumps({"exportKubeConfig": {}, key: value})).judged == 1


def policy(spec: str) -> dict[str, Any]:
    selector = {"podSelector": {"matchLabels": {"app": "vcluster", "release": "alpha"}}}
    metadata = {"name": "control-plane", "namespace": "guest-alpha"}
    body = {"metadata": metadata, "spec": selector | yaml.safe_load(spec)}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **body}


API = "{ports: [{port: 6443}]}"


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (f"{{policyTypes: [Egress], egress: [{API}]}}", []),
        (
            "{policyTypes: [Egress], egress: [{to: [{namespaceSelector: {}}]}]}",
            ["host-api-blocked"],
        ),
        ("{policyTypes: [Ingress]}", ["guest-api-blocked"]),
        ("{ingress: [{from: [{podSelector: {}}]}]}", ["control-plane-open"]),
        (
            f"{{policyTypes: [Egress], egress: [{API}, {{ports: [{{port: 53, protocol: UDP}}]}}]}}",
            ["dns-without"],
        ),
        (
            (
                "{policyTypes: [Egress], egress: [{ports: [{port: 443}]}, {to: [{namespaceSelector: {matchLabels: "
                "{name: kube-system}}}, {podSelector: {matchLabels: {k8s-app: kube-dns}}}]}]}"
            ),
            ["namespace-name-label", "selectors-not-combined"],
        ),
        (
            f"{{podSelector: {{matchLabels: {{app: a-vcluster}}}}, policyTypes: [Egress], egress: [{API}]}}",
            ["wrong-app-label"],
        ),
    ],
)
def test_a_policy_for_the_control_plane(spec: str, expected: list[str]) -> None:
    assert codes(*GOOD["vcluster"], policy(spec)) == [f"warning {code}" for code in expected]


def test_a_policy_for_the_pods_that_a_workload_creates_is_not_reported_as_unused() -> None:
    rbac = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "metadata": {"name": "syncer", "namespace": "guest-alpha"},
    }
    role = {
        **rbac,
        "kind": "Role",
        "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]}],
    }
    binding = {
        **rbac,
        "kind": "RoleBinding",
        "subjects": [{"kind": "ServiceAccount", "name": "syncer"}],
    }
    binding["roleRef"] = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "syncer"}
    account = {"spec": {"template": {"spec": {"serviceAccountName": "syncer"}}}}
    objects = [
        merge(obj, account) if obj["kind"] == "Deployment" else obj for obj in GOOD["vcluster"]
    ]
    assert "TEN-NET-015" in {finding.rule.id for finding in linted(*objects, role).findings}
    assert "TEN-NET-015" not in {
        finding.rule.id for finding in linted(*objects, role, binding).findings
    }


def test_a_policy_that_leaves_the_guests_pods_open() -> None:
    assert (
        codes(policy(f"{{policyTypes: [Egress], egress: [{API}]}}"))
        == ["warning pods-not-isolated"] * 2
    )


@pytest.mark.parametrize(
    ("app", "endpoint", "expected"),
    [
        ("vcluster", {"port": "https", "scheme": "https"}, []),
        ("vcluster", {"port": "metrics"}, ["no-such-port", "plain-http"]),
        ("team-vcluster", {"port": "https", "scheme": "https"}, ["wrong-app-label"]),
        ("shop", {"port": "metrics"}, []),
    ],
)
def test_a_service_monitor(app: str, endpoint: dict[str, str], expected: list[str]) -> None:
    spec = {"selector": {"matchLabels": {"app": app}}, "endpoints": [endpoint]}
    monitor = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "ServiceMonitor",
        "metadata": {"name": "a"},
        "spec": spec,
    }
    assert [f.code for f in linted(monitor).findings if f.rule.id == "LNT-093"] == expected


@pytest.mark.parametrize("system", GOOD)
def test_the_good_set_up_has_no_findings(system: str) -> None:
    assert codes(*GOOD[system]) == []


CLAIM = "{group: rbac.authorization.k8s.io, resource: clusterrolebindings, all: true, state: %s}"
ALWAYS_ALLOW = "{kubeadmConfigSpec: {clusterConfiguration: {apiServer: {extraArgs: %s}}}}"
EXTERNAL_ETCD = "kubeadmConfigSpec: {clusterConfiguration: {etcd: {external: {endpoints: ['https://etcd.example.com']}}}}"


@pytest.mark.parametrize(
    ("kind", "spec", "expected"),
    [
        (
            "NetworkPolicy",
            "egress: [{ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 8443}]}]",
            "warning guest-dns-blocked",
        ),
        ("TenantControlPlane", "dataStoreSchema: one", "warning shared-schema"),
        ("TenantControlPlane", "controlPlane: {deployment: {replicas: 1}}", "warning one-replica"),
        ("TenantControlPlane", "networkProfile: {podCidr: 10.96.0.0/12}", "error ranges-overlap"),
        (
            "TenantControlPlane",
            "networkProfile: {dnsServiceIPs: [10.0.0.10]}",
            "error dns-outside-range",
        ),
        (
            "TenantControlPlane",
            "controlPlane: {deployment: {extraArgs: {apiServer: [--authorization-mode=AlwaysAllow]}}}",
            "warning always-allow",
        ),
        ("DataStore", "driver: NATS", "error shared-nats"),
        ("DataStore", "driver: etcd", "error no-authority-key"),
        ("DataStore", "endpoints: ['https://db:5432']", "error invalid-endpoint"),
        (
            "DataStore",
            "basicAuth: {password: {content: aHVudGVyMg==}}",
            "warning inline-credential",
        ),
        ("Workspace", "type: {path: root/org}", "error invalid-path"),
        ("APIBinding", f"permissionClaims: [{CLAIM % 'Accepted'}]", "warning broad-claim"),
        ("APIBinding", f"permissionClaims: [{CLAIM % 'Rejected'}]", ""),
        ("Cluster", "clusterNetwork: {pods: {cidrBlocks: [10.0.0.0/8]}}", "error ranges-overlap"),
        ("Cluster", "paused: true", "warning paused"),
        ("Cluster", "topology: {controlPlane: {replicas: 1}}", "warning one-replica"),
        ("KubeadmControlPlane", "replicas: 1", "warning one-replica"),
        ("KubeadmControlPlane", "replicas: 2", "error even-replicas"),
        ("KubeadmControlPlane", f"replicas: 2\n{EXTERNAL_ETCD}", ""),
        (
            "KubeadmControlPlane",
            f"replicas: 2\nrolloutStrategy: {{rollingUpdate: {{maxSurge: 0}}}}\n{EXTERNAL_ETCD}",
            "error no-surge",
        ),
        ("KubeadmControlPlane", "version: v1.33.0", "warning version-skew"),
        (
            "KubeadmControlPlane",
            ALWAYS_ALLOW % "{authorization-mode: AlwaysAllow}",
            "warning always-allow",
        ),
        (
            "KubeadmControlPlane",
            ALWAYS_ALLOW % "[{name: authorization-mode, value: AlwaysAllow}]",
            "warning always-allow",
        ),
        ("MachineDeployment", "template: {spec: {clusterName: beta}}", "error other-cluster"),
        ("MachineDeployment", "selector: {matchLabels: {pool: other}}", "error selector-mismatch"),
        (
            "MachineDeployment",
            "rollout: {strategy: {rollingUpdate: {maxSurge: 0}}}",
            "error no-surge",
        ),
        ("MachineDeployment", "replicas: 1", "warning never-repairs"),
        ("MachineHealthCheck", "{remediation: null, maxUnhealthy: 0}", "warning never-repairs"),
        ("MachineHealthCheck", "{remediation: null, maxUnhealthy: 0, unhealthyRange: '[1-2]'}", ""),
        (
            "MachineHealthCheck",
            "selector: {matchLabels: {cluster.x-k8s.io/cluster-name: beta}}",
            "error invalid-selector",
        ),
    ],
)
def test_a_mistake_in_a_spec(kind: str, spec: str, expected: str) -> None:
    objects = next(
        objects for objects in GOOD.values() if any(obj["kind"] == kind for obj in objects)
    )
    change = {"spec": yaml.safe_load(spec)}
    changed = [
        merge(obj, {"status": None} | (change if obj["kind"] == kind else {})) for obj in objects
    ]
    assert set(codes(*changed)) == {expected} - {""}


def test_control_planes_that_share_an_etcd() -> None:
    original = next(obj for obj in GOOD["Cluster API"] if obj["kind"] == "KubeadmControlPlane")
    first = merge(original, {"spec": yaml.safe_load(EXTERNAL_ETCD)})
    second = merge(first, {"metadata": {"name": "beta"}})
    assert codes(first, second) == ["warning shared-etcd"] * 2
    assert (
        codes(first, merge(second, {"spec": yaml.safe_load(ALWAYS_ALLOW % "{etcd-prefix: /beta}")}))
        == []
    )
