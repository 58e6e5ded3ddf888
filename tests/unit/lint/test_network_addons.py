"""The rules for Cilium and Calico: silent on good manifests, and each finds the one change made for it."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core import yaml_io
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files
from tests import third_party
from tests.unit.lint.test_lint import _fields

GOOD = {
    name: (Path(__file__).parents[1] / f"data/lint/{name}.yaml").read_text()
    for name in ("cilium", "calico")
}


def linted(text: str) -> Result:
    return lint(files.Texts([files.Text("file.yaml", text)]))


def found(result: Result) -> list[str]:
    return [
        f"{f.rule.id} {f.severity} {f.code}" for f in result.findings if f.rule.id.startswith("LNT")
    ]


@pytest.mark.parametrize("name", GOOD)
def test_good_manifests_have_no_findings(name: str) -> None:
    result = linted(GOOD[name])
    assert (found(result), [entry for entry in result.unknown if entry[0].startswith("LNT")]) == (
        [],
        [],
    )


def setting(*lines: str) -> tuple[str, str]:
    return "  cluster-name: east\n", "".join(
        f"  {line}\n" for line in (*lines, "cluster-name: east")
    )


ORDERS_ONLY = '{matchLabels: {"k8s:app": orders, io.cilium.k8s.policy.serviceaccount: default}}'
_WEB = 'kind: Pod\nmetadata: {name: web, namespace: shop}\nspec: {containers: [{name: main, image: "web:1"}]}'
SECOND_POD = "kind: Service\n", f"{_WEB}\n---\napiVersion: v1\nkind: Service\n"


def dns_rule_of(namespace: str, app: str) -> tuple[str, str]:
    """Moves the DNS rule to a second policy."""
    head = f"apiVersion: cilium.io/v2\nkind: CiliumNetworkPolicy\nmetadata: {{name: dns, namespace: {namespace}}}"
    spec = f"spec:\n  endpointSelector: {{matchLabels: {{app: {app}}}}}\n  egress:"
    return "example.com}]\n", f"example.com}}]\n---\n{head}\n{spec}\n"


DIRECT, BBR = (
    'auto-direct-node-routes: "true"',
    ('enable-bbr: "true"', 'enable-bandwidth-manager: "true"'),
)

# The findings, separated by semicolons; pairs of old and new text.
CILIUM = [
    ("LNT-045 error direct-routes-with-tunnel", *setting(DIRECT)),
    ("", *setting(DIRECT), "--config-dir=/config", "--auto-direct-node-routes=false"),
    ("LNT-045 error no-native-routing-cidr", "mode: tunnel", "mode: native"),
    (
        "",
        "mode: tunnel",
        "mode: native",
        *setting(DIRECT, "ipv4-native-routing-cidr: 10.0.0.0/8", "bpf-lb-mode: dsr"),
    ),
    ("LNT-045 error invalid-value:routing-mode", "mode: tunnel", "mode: vxlan"),
    ("LNT-045 error eni-with-tunnel", *setting("ipam: eni")),
    ("LNT-045 error dsr-with-tunnel", *setting("bpf-lb-mode: hybrid")),
    ("LNT-046 warning dsr-with-tunnel", *setting("bpf-lb-mode: hybrid"), "v1.20.5", "v1.13.0"),
    ("", *setting("bpf-lb-mode: dsr", "tunnel-protocol: geneve", "bpf-lb-dsr-dispatch: geneve")),
    ("LNT-045 error bbr-without-bpf-routing", *setting(*BBR)),
    ("", *setting(*BBR, 'enable-bpf-masquerade: "true"')),
    ("LNT-046 warning replaced-setting:tunnel", *setting("tunnel: geneve")),
    ("", *setting("tunnel: geneve"), "v1.20.5", "v1.13.0"),
    ("LNT-046 warning unknown-setting:operator-replicas", *setting('operator-replicas: "3"')),
    ("LNT-046 warning unknown-setting:routingMode", *setting("routingMode: native")),
    ("LNT-046 warning metrics-not-enabled", *setting('operator-prometheus-serve-addr: ":9963"')),
    (
        "LNT-046 warning hubble-without-certificate",
        *setting('enable-hubble: "true"', 'hubble-listen-address: ":4244"'),
    ),
    (
        "LNT-002 error wrong-type; LNT-045 error direct-routes-with-tunnel",
        *setting("hubble-metrics: [dns]", DIRECT),
    ),
    ("LNT-047 error wrong-probe-port:livenessProbe", "9879", "9876"),
    ("", "9879", "9876", *setting('agent-health-port: "9876"')),
    ("LNT-047 error probe-not-on-loopback:livenessProbe", "host: localhost, ", ""),
    ("", "host: localhost, ", "", *setting('operator-api-serve-addr: ":9234"')),
    (
        "LNT-047 error no-privileges; LNT-002 error bidirectional-not-privileged",
        "privileged: true",
        "runAsUser: 0",
    ),
    ("LNT-047 warning plugin-not-installed", "      initContainers: [", "      # "),
    ("LNT-047 warning no-host-network", "hostNetwork: true", "hostNetwork: false"),
    (
        "LNT-047 warning not-ready-not-tolerated",
        "{operator: Exists}",
        "{operator: Exists, effect: NoExecute}",
    ),
    (
        "LNT-047 warning not-ready-not-tolerated",
        "{operator: Exists}",
        "{key: node.kubernetes.io/not-ready, value: 'true'}",
    ),
    ("LNT-048 warning update-needs-spare-node", "50%", "25%"),
    ("LNT-007 error optional-key-missing:DEBUG", '  debug: "false"\n', ""),
    (
        "LNT-051 error combined-fields",
        "  - fromEntities",
        "  - fromCIDR: [10.0.0.0/8]\n    fromEntities",
    ),
    ("LNT-051 error unknown-entity", "[cluster]", "[internet]"),
    ("LNT-051 warning unknown-field:toEntities", "fromEntities", "toEntities"),
    ("LNT-051 error invalid-cidr", "10.0.0.0/8", "10.0.0/8"),
    ("LNT-051 error port-not-quoted", '"53"', "53"),
    ("LNT-051 error http-without-tcp", ", protocol: TCP", ""),
    ("LNT-051 error dns-on-ingress", "http: [{method: GET}]", "dns: [{matchName: a}]"),
    ("LNT-051 error node-selector", "endpointSelector", "nodeSelector"),
    (
        "LNT-051 error no-selector; LNT-051 warning unknown-field:podSelector",
        "endpointSelector",
        "podSelector",
    ),
    ("LNT-051 error proxy-off; LNT-051 error proxy-off", *setting('enable-l7-proxy: "false"')),
    ("LNT-052 warning selects-no-pod", '"k8s:app": orders', '"k8s:app": order'),
    ("", '"k8s:app": orders', '"reserved:init": ""'),
    ("LNT-052 warning no-dns-rule", ', rules: {dns: [{matchPattern: "*"}]}', ""),
    ("", *dns_rule_of("shop", "orders")),
    ("LNT-052 warning no-dns-rule", *dns_rule_of("bank", "orders")),
    ("LNT-052 warning no-dns-rule", *dns_rule_of("shop", "orders"), *SECOND_POD, ORDERS_ONLY, "{}"),
    # It may have another account.
    ("", *dns_rule_of("shop", "orders"), *SECOND_POD, '"k8s:app": orders, ', ""),
    ("", *SECOND_POD, ORDERS_ONLY, "{}"),
    ("LNT-052 warning no-dns-rule; LNT-052 warning selects-no-pod", *dns_rule_of("shop", "web")),
    ("LNT-051 error layer-7-without-port", 'ports: [{port: "53"}], ', ""),
    ("LNT-051 error layer-7-without-port", '"53"', '"53", endPort: 54'),
    ("LNT-051 error layer-7-without-port", 'port: "80"', 'port: "0"'),
    (
        "LNT-051 error combined-fields",
        '"53"}], rules: {',
        '"53", protocol: TCP}], rules: {http: [{}], ',
    ),
    ("LNT-053 error invalid-cluster-id", '"1"', '"256"'),
    ("", '"1"', '"256"', *setting('max-connected-clusters: "511"')),
    ("LNT-053 error default-cluster-name", "name: east", "name: default"),
    ("LNT-053 error invalid-cluster-name", "name: east", "name: US_East"),
    ("LNT-053 warning no-cluster-id", '"1"', '"0"'),
    ("LNT-053 error invalid-annotation", "affinity: local", "affinity: nearest"),
    ("LNT-053 error not-global", 'service.cilium.io/global: "true", ', ""),
    ("", "service.cilium.io/global", "io.cilium/global-service"),
    ("LNT-053 warning headless", "spec: {selector: {app", "spec: {clusterIP: None, selector: {app"),
]
CALICO = [
    ("LNT-045 error invalid-json", "}]}\n", "},]}\n"),
    ("LNT-047 warning no-mtu", '  veth_mtu: "0"\n', ""),
    ("LNT-046 warning typha-unused", "name: calico-typha\n  veth", "name: none\n  veth"),
    ("LNT-047 warning typha-not-found", "name: calico-typha\n  veth", "name: typha\n  veth"),
    ("LNT-047 error typha-not-found", "spec: {selector: {k8s-app", "spec: {selector: {app"),
    ("LNT-047 error typha-port-name", "5473, name: calico-typha", "5473, name: typha"),
    ("LNT-047 error health-disabled", "TYPHA_HEALTHENABLED", "TYPHA_PROMETHEUSMETRICSENABLED"),
    ("LNT-047 error probe-not-on-loopback:livenessProbe", "host: localhost, ", ""),
    (
        "LNT-046 note no-api-server",
        "crd.projectcalico.org/v1\nkind: BGPPeer",
        "projectcalico.org/v3\nkind: BGPPeer",
    ),
    ("LNT-049 error overlap", "10.21.0.0/16", "10.20.128.0/17"),
    ("LNT-049 error overlap", "10.21.0.0/16", "10.100.0.0/16"),
    ("LNT-049 error invalid-cidr", "10.21.0.0/16", "10.21.0.1/16"),
    ("LNT-049 error smaller-than-block", "10.21.0.0/16", "10.21.0.0/28"),
    ("LNT-049 error invalid-block-size", "blockSize: 26", "blockSize: 18"),
    ("LNT-049 error ipip-not-possible", "vxlanMode: Never", "vxlanMode: CrossSubnet"),
    ("LNT-049 error invalid-value:natOutgoing", "natOutgoing: true", "natOutgoing: Enabled"),
    ("LNT-049 error invalid-value:natOutgoing", "natOutgoing: Enabled", "natOutgoing: true"),
    ("LNT-049 warning unknown-field:encapsulation", "natOutgoing: true", "encapsulation: VXLAN"),
    (
        "LNT-050 warning no-peers; LNT-050 warning advertised-without-peer",
        "kind: BGPPeer",
        "kind: BGPFilter",
    ),
    (
        "LNT-050 warning removed-label:nodeSelector",
        "has(rack)",
        "has(node-role.kubernetes.io/master)",
    ),
    ("LNT-050 error no-peer", 'peerIP: "10.0.0.1:179", ', ""),
    ("LNT-045 error invalid-peer-ip", "10.0.0.1:179", "router.example.com"),
    ("LNT-045 error exclusive:node", "asNumber: 64513", "asNumber: 64513, node: a"),
    ("LNT-045 error invalid-selector", "has(rack)", "rack=1"),
    ("LNT-045 error invalid-cidr", "10.96.0.0/12", "10.96.0.0/33"),
    (
        "LNT-045 error no-mesh:nodeMeshMaxRestartTime",
        "  nodeToNode",
        "  nodeMeshMaxRestartTime: 1m\n  nodeToNode",
    ),
    (
        "LNT-045 error not-default:nodeToNodeMeshEnabled; LNT-045 error not-default:serviceClusterIPs",
        "default, labels: {for: bgp}",
        "node.a",
    ),
    ("LNT-046 error ignored-name", "default, labels: {for: felix}", "felix"),
    ("LNT-046 error ignored-name", "default, labels: {for: operator}", "calico"),
    ("LNT-050 error tunnel-disabled:ipipEnabled", "ipipEnabled: true", "ipipEnabled: false"),
    ("LNT-045 error unknown-field:typhaAddr", "ipipEnabled: true", "typhaAddr: a"),
    ("LNT-050 warning failsafe-missing:failsafeInboundHostPorts", ", {port: 5473}]", "]"),
    ("LNT-050 error pool-needs-bgp", "encapsulation: VXLAN, ", ""),
    ("", "encapsulation: VXLAN, ", "", "controlPlaneReplicas: 2", "cni: {type: AmazonVPC}"),
    ("LNT-048 warning one-replica", "controlPlaneReplicas: 2", "controlPlaneReplicas: 1"),
    (
        "LNT-045 error typha-replicas",
        "controlPlaneReplicas: 2",
        "typhaDeployment: {spec: {replicas: 3}}",
    ),
    ("LNT-051 error invalid-selector", "k8s-app == ", "k8s-app = "),
    ("LNT-051 error invalid-action", "Allow, protocol", "allow, protocol"),
    ("LNT-051 error ports-without-protocol", "protocol: TCP, ", ""),
    ("LNT-051 error invalid-value:notProtocol", "protocol: TCP", "protocol: TCP, notProtocol: ANY"),
    ("LNT-051 error invalid-value:ports", "ports: [5473]", "ports: ['0:5473']"),
    ("LNT-052 warning service-without-namespace", "nets: [10.0.0.0/8]", "services: {name: a}"),
    ("LNT-051 error invalid-cidr", "10.0.0.0/8", "everywhere"),
    ("LNT-051 error http-not-allowed", "Allow, protocol", "Deny, http: {methods: [GET]}, protocol"),
    ("LNT-051 error icmp-without-protocol", "protocol: TCP", "protocol: TCP, icmp: {type: 8}"),
    (
        "LNT-051 error ports-with-service",
        "ports: [5473]",
        "ports: [5473], services: {name: a, namespace: b}",
    ),
    ("LNT-051 warning unknown-field:from", "source:", "from:"),
    ("LNT-052 warning rules-ignored:ingress", "[Ingress]", "[Egress]"),
    ("LNT-052 warning selects-no-pod", "== 'calico-typha'", "== 'typha'"),
]


@pytest.mark.parametrize(
    ("name", "case"),
    [(name, case) for name, cases in (("cilium", CILIUM), ("calico", CALICO)) for case in cases],
    ids=lambda value: value if isinstance(value, str) else value[0] or "valid",
)
def test_a_change_has_exactly_these_findings(name: str, case: tuple[str, ...]) -> None:
    text = GOOD[name]
    for old, new in zip(case[1::2], case[2::2], strict=True):
        assert old in text
        text = text.replace(old, new)
    assert "; ".join(found(linted(text))) == case[0]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (
            "hubble: {enabled: true}\nroutingMode: tunnel\nautoDirectNodeRoutes: true",
            "error direct-routes-with-tunnel",
        ),
        ("autoDirectNodeRoutes: true", "warning direct-routes-with-tunnel"),
        ("autoDirectNodeRoutes: true\neni: {enabled: true}", ""),
        ("kubeProxyReplacement: true\noperator: {replicas: 1}", "warning one-replica"),
        ("hubble: {}\ncluster: {name: east, id: 600}", "error invalid-cluster-id"),
        ("hubble: {}\ntunnel: vxlan", "warning replaced-setting:tunnel"),
        (
            "installation:\n  calicoNetwork: {ipPools: [{cidr: 10.0.0.0/28}]}",
            "error smaller-than-block",
        ),
    ],
)
def test_helm_values_in_a_file_and_in_a_release(values: str, expected: str) -> None:
    """A mistake that depends on a default is a warning. The release is still listed as not rendered."""
    chart = "tigera-operator" if values.startswith("installation") else "cilium"
    spec = {"chart": {"spec": {"chart": chart}}, "values": yaml_io.load(values)}
    release = {
        "apiVersion": "helm.toolkit.fluxcd.io/v2",
        "kind": "HelmRelease",
        "metadata": {"name": "a"},
        "spec": spec,
    }
    results = [linted(values), linted(json.dumps(release))]
    assert ["; ".join(text.partition(" ")[2] for text in found(result)) for result in results] == [
        expected
    ] * 2
    assert [entry.type for entry in results[1].skipped] == ["release"]


OBJECTS = {name: yaml_io.load_all(text) for name, text in GOOD.items()}
FIELDS = [(name, *path) for name, objects in sorted(OBJECTS.items()) for path in _fields(objects)]


@given(
    st.sampled_from(FIELDS),
    st.sampled_from([None, [], {}, "x", "", 0, True, [None], ["x"], [{}], {"x": "y"}]),
)
def test_no_value_in_any_field_stops_the_linter(path: tuple[Any, ...], value: Any) -> None:
    parent = objects = {path[0]: copy.deepcopy(OBJECTS[path[0]])}
    for step in path[:-1]:
        parent = parent[step]
    parent[path[-1]] = value
    assert (
        linted("\n---\n".join(map(json.dumps, objects[path[0]]))).objects
        >= len(OBJECTS[path[0]]) - 1
    )


HANDBOOK = {
    "cilium-ha-config": """12 unknown-setting; 16 hubble-without-certificate; 19 wrong-type; 28 metrics-not-enabled;
        50 bbr-without-bpf-routing; 60 replaced-setting; 64 dsr-with-tunnel; 76 direct-routes-with-tunnel;
        104 no-privileges; 120 probe-not-on-loopback; 122 wrong-probe-port; 132 probe-not-on-loopback;
        134 wrong-probe-port; 153 bidirectional-not-privileged; 156 plugin-not-installed; 212 not-ready-not-tolerated;
        230 optional-key-missing; 247 probe-not-on-loopback; 255 probe-not-on-loopback""",
    "calico-ha-config": """15 no-mtu; 57 update-needs-spare-node; 147 no-api-server; 155 advertised-without-peer;
        163 no-api-server""",
}


@pytest.mark.parametrize("name", HANDBOOK)
def test_the_mistakes_of_the_handbook_are_found(name: str) -> None:
    findings = lint(files.read([third_party.data(f"../handbook/{name}.yaml")])).findings
    actual = [
        f"{f.line} {f.code.partition(':')[0]}" for f in findings if f.rule.id.startswith("LNT")
    ]
    assert actual == [item.strip() for item in HANDBOOK[name].split(";")]
