"""Good configurations of load balancers, addresses, DNS and Consul, and changes that each add one mistake."""

from __future__ import annotations

import yaml

from pytest_k8sha.systems import consul, external_dns, haproxy, keepalived, metallb, submariner

_SYSTEMS = {"consul": consul, "dns": external_dns, "metallb": metallb, "submariner": submariner}
_PROXY = list(yaml.safe_load_all((haproxy.SYSTEM.fixtures / "good.yaml").read_text()))[1]["data"][
    "haproxy.cfg"
]

GOOD = {
    **{
        f"{name}.yaml": (package.SYSTEM.fixtures / "good.yaml").read_text()
        for name, package in _SYSTEMS.items()
    },
    **{
        path.name: path.read_text()
        for path in sorted((keepalived.SYSTEM.fixtures / "hosts").glob("*.conf"))
    },
    "haproxy.cfg": f"{_PROXY}listen stats\n    bind :8404\n    mode http\n    stats auth ops:k3Jd8sQ1\n",
    "kubeadm.yaml": """\
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: east
controlPlaneEndpoint: api.example.com:6443
networking: {podSubnet: "10.1.0.0/16,fd00:1::/56", serviceSubnet: 10.101.0.0/16}
etcd: {external: {endpoints: [etcd-a, etcd-b, etcd-c]}}
apiServer:
  extraArgs:
  - {name: audit-log-path, value: /var/log/audit/api.log}
  - {name: audit-policy-file, value: /etc/audit/policy.yaml}
  extraVolumes: [{name: log, hostPath: /var/log/audit, mountPath: /var/log/audit}]
scheduler:
  extraArgs: [{name: leader-elect-lease-duration, value: 20s}]
""",
    "services.yaml": """\
apiVersion: v1
kind: Service
metadata:
  name: fixed
  annotations: {metallb.io/loadBalancerIPs: 10.30.1.11, metallb.io/address-pool: office}
spec: {type: LoadBalancer, ports: [{port: 443}]}
---
apiVersion: types.kubefed.io/v1beta1
kind: FederatedService
metadata: {name: web, namespace: shop}
spec:
  placement: {clusters: [{name: east}, {name: west}]}
  template:
    spec: {type: LoadBalancer, ports: [{port: 443}]}
  overrides:
  - clusterName: east
    clusterOverrides:
    - op: add
      path: /metadata/annotations
      value: {external-dns.kubernetes.io/hostname: web.example.com, external-dns.kubernetes.io/set-identifier: east}
  - clusterName: west
    clusterOverrides:
    - {op: add, path: /metadata/annotations, value: {external-dns.kubernetes.io/hostname: web.example.com}}
    - {op: add, path: /metadata/annotations/external-dns.kubernetes.io~1set-identifier, value: west}
""",
}


def changed(name: str, *edits: str) -> dict[str, str]:
    """Returns the good files, with pairs of old and new text replaced in one of them. An empty old text appends."""
    text = GOOD[name]
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert old in text
        text = text.replace(old, new, 1) if old else text + new
    return GOOD | {name: text}


def _entry(kind: str, name: str, spec: str) -> str:
    metadata = f"metadata: {{name: {name}, namespace: consul}}"
    return f"---\napiVersion: {consul.API_VERSION}\nkind: {kind}\n{metadata}\nspec: {spec}\n"


def _agent(settings: str) -> str:
    config = f'{{"datacenter": "east", "connect": {{"enabled": true}}, {settings}}}'
    return (
        "---\napiVersion: v1\nkind: ConfigMap\nmetadata: "
        f"{{name: agent}}\ndata: {{agent.json: '{config}'}}\n{PEERING}"
    )


PEERING = _entry("PeeringAcceptor", "west", "{}")
H, K, A, C = "haproxy.cfg", "keepalived-lb1.conf", "kubeadm.yaml", "consul.yaml"
DENY = '  - {name: "*", action: deny}\n'
CHANGES: list[tuple[str, ...]] = [
    ("LNT-055 error ranges-overlap", A, "10.101.0.0/16", "10.0.0.0/12"),
    ("LNT-055 error ranges-overlap", A, "10.101.0.0/16", "10.30.0.0/16"),
    ("LNT-055 error invalid-range", A, "10.101.0.0/16", "10.101.0.0"),
    ("LNT-055 error invalid-range", "metallb.yaml", "10.30.0.0/28", "10.30.0.9-10.30.0.1"),
    ("LNT-055 error pools-overlap", "metallb.yaml", "10.30.0.0/28", "10.30.0.0/23"),
    (
        "LNT-055 error clusters-overlap",
        "submariner.yaml",
        "cluster_cidr: [10.2.",
        "cluster_cidr: [10.1.",
    ),
    (
        "Globalnet allows an overlap",
        "submariner.yaml",
        *("cluster_cidr: [10.2.", "cluster_cidr: [10.1."),
        *(
            "global_cidr: []",
            "global_cidr: [242.0.0.0/16]",
            "global_cidr: []",
            "global_cidr: [242.1.0.0/16]",
        ),
    ),
    ("LNT-056 warning even-etcd", A, ", etcd-c", ""),
    ("LNT-056 warning no-endpoint", A, "controlPlaneEndpoint", "#"),
    ("LNT-056 warning no-audit-policy", A, "audit-policy-file", "audit-log-format"),
    (
        "LNT-056 warning audit-log-not-mounted",
        A,
        "mountPath: /var/log/audit",
        "mountPath: /var/log/au",
    ),
    (
        "LNT-056 note apiserver-count",
        A,
        "  extraArgs:\n",
        "  extraArgs:\n  - {name: apiserver-count, value: '3'}\n",
    ),
    ("LNT-056 error election-times", A, "20s", "10s"),
    (
        "LNT-056 warning no-election",
        A,
        "leader-elect-lease-duration, value: 20s",
        "leader-elect, value: 'false'",
    ),
    ("LNT-056 error extra-args-form", A, "v1beta4", "v1beta3"),
    ("LNT-057 error yaml-syntax", H, "defaults", "defaults:"),
    ("LNT-057 error outside-section", H, "defaults", "daemon\ndefaults"),
    ("LNT-057 error unknown-backend", H, "default_backend api-servers", "default_backend api"),
    ("LNT-057 error duplicate-server", H, "server two", "server one"),
    ("LNT-057 error mode-mismatch", H, "    bind :8443", "    mode http\n    bind :8443"),
    ("LNT-057 error no-final-line-break", H, "k3Jd8sQ1\n", "k3Jd8sQ1"),
    ("LNT-057 error unmatched-brace", K, "{ proxy }", "{ proxy"),
    ("LNT-057 error unknown-script", K, "{ proxy }", "{ haproxy }"),
    ("LNT-057 error invalid", K, "priority 100", "priority 300"),
    ("LNT-058 error no-health-check", H, "default-server check ", "default-server "),
    ("LNT-058 warning port-check-only", H, "    option httpchk GET /readyz\n", ""),
    (
        "LNT-058 warning port-check-only",
        H,
        " check-ssl verify none",
        "",
        "/readyz",
        "/readyz\n    option ssl-hello-chk",
    ),
    ("LNT-058 error plaintext-health-check", H, " check-ssl verify none", ""),
    ("LNT-058 warning one-server", H, "    server two 10.213.77.12:6443\n", ""),
    ("LNT-058 error http-mode", H, "mode tcp", "mode http"),
    ("LNT-058 warning short-idle-timeout", H, "client 1h", "client 20000"),
    ("LNT-058 note short-idle-timeout", H, "server 1h", "server 1m"),
    ("a tunnel timeout replaces the others", H, "client 1h", "client 20s\n    timeout tunnel 1h"),
    (
        "another port is not the API",
        H,
        ":6443",
        ":80",
        ":6443",
        ":80",
        " check-ssl verify none",
        "",
    ),
    ("LNT-059 warning nothing-tracked", K, "    track_script { proxy }\n", ""),
    ("LNT-059 error weight-too-small", K, "fall 2", "weight -10"),
    ("a weight above the gap moves the address", K, "fall 2", "weight -11"),
    ("LNT-059 warning weight-too-small", K, "fall 2", "weight 2", "77.100", "77.101"),
    (
        "LNT-059 warning weight-without-preemption",
        K,
        "fall 2",
        "weight -20",
        "MASTER",
        "BACKUP\n    nopreempt",
    ),
    ("LNT-059 error two-holders", K, "id 51", "id 52"),
    (
        "LNT-059 error two-holders",
        K,
        "advert_int 1",
        "authentication {\n auth_type PASS\n auth_pass abc\n }",
    ),
    (
        "LNT-059 note process-check-only",
        K,
        "/bin/bash -c ': </dev/tcp/127.0.0.1/6443'",
        "/usr/bin/pgrep haproxy",
    ),
    ("LNT-060 warning common-password", H, "k3Jd8sQ1", "admin"),
    ("LNT-061 error invalid-ttl", "dns.yaml", 'ttl: "30"', "ttl: 30 seconds"),
    ("LNT-061 error invalid-weight", "dns.yaml", '"50"', '"50%"'),
    ("LNT-061 error invalid-failover", "dns.yaml", "PRIMARY", "primary"),
    ("LNT-061 error no-set-identifier", "dns.yaml", "    setIdentifier: east\n", ""),
    (
        "LNT-061 error several-policies",
        "dns.yaml",
        "    - {name: aws/f",
        "    - {name: aws/weight, value: '1'}\n    - {name: aws/f",
    ),
    (
        "LNT-061 error no-health-check",
        "dns.yaml",
        "    - {name: aws/health-check-id, value: east}\n",
        "",
    ),
    ("LNT-061 error invalid-target", "dns.yaml", "[10.30.0.2]", "[lb.example.com]"),
    ("LNT-061 warning unknown-annotation", "dns.yaml", "/hostname", "/hostnames"),
    ("LNT-061 error prefix-not-read", "dns.yaml", "v0.22.0", "v0.21.0"),
    ("a tag without a version reads either prefix", "dns.yaml", "v0.22.0", "latest"),
    ("LNT-061 warning dry-run", "dns.yaml", "--policy=sync", "--policy=sync, --dry-run"),
    ("LNT-061 warning no-registry", "dns.yaml", "--policy=sync", "--policy=sync, --registry, noop"),
    ("LNT-061 error record-contested", "services.yaml", "value: west", "value: east"),
    (
        "LNT-062 warning not-advertised",
        "metallb.yaml",
        "matchLabels: {announce: bgp}",
        "matchLabels: {announce: arp}",
    ),
    ("LNT-062 warning unknown-pool", "services.yaml", "pool: office", "pool: offices"),
    ("LNT-062 warning address-outside-pools", "services.yaml", "10.30.1.11", "10.30.0.1"),
    ("LNT-062 error invalid-address", "services.yaml", "10.30.1.11", "10.30.1.11/32"),
    (
        "LNT-062 error two-requests",
        "services.yaml",
        "spec: {type",
        "spec: {loadBalancerIP: 10.30.1.11, type",
    ),
    ("LNT-063 error needs-http", C, "", _entry("ServiceDefaults", "orders", "{protocol: tcp}")),
    ("LNT-063 error unknown-subset", C, "serviceSubset: canary", "serviceSubset: next"),
    ("LNT-063 error wrong-name", C, "", _entry("ProxyDefaults", "default", "{}")),
    ("LNT-063 warning unknown-peer", C, "", PEERING.replace("west", "north")),
    (
        "LNT-063 warning peer-not-limited",
        C,
        DENY,
        f"{DENY}  - {{name: shop, peer: west, action: allow}}\n",
    ),
    ("LNT-063 warning peering-without-tls", C, "", _agent('"ports": {"grpc": 8502}')),
    ("LNT-063 warning default-allow", C, DENY, "", "", _agent('"tls": {"grpc": {}}')),
    (
        "ACLs deny by default",
        C,
        DENY,
        "",
        "",
        _agent('"tls": {"grpc": {}}, "acl": {"default_policy": "deny"}'),
    ),
    ("LNT-003 warning unknown-field", C, "methods:", "method:"),
    ("TEN-CON-001 error no-action", C, "{action: allow, http", "{http"),
    ("TEN-CON-001 error relative-path", C, "/orders", "orders"),
    ("TEN-CON-001 error unknown-method", C, "GET", "get"),
    ("TEN-CON-001 error invalid-source", C, DENY, DENY * 2),
    (
        "TEN-CON-001 error wildcard-permissions",
        C,
        "destination: {name: orders}",
        'destination: {name: "*"}',
    ),
    ("FLT-CON-001 error unknown-subset", C, "defaultSubset: stable", "defaultSubset: main"),
    ("FLT-CON-001 error unknown-subset", C, "stable: {datacenters", "main: {datacenters"),
    ("FLT-CON-001 error no-failover-target", C, "{datacenters: [west]}", "{}"),
    (
        "FLT-CON-001 error conflicting-fields",
        C,
        "  defaultSubset",
        "  redirect: {service: other}\n  defaultSubset",
    ),
    ("FLT-CON-001 error failover-to-itself", C, "{datacenters: [west]}", "{serviceSubset: stable}"),
    ("another subset is a failover", C, "{datacenters: [west]}", "{serviceSubset: canary}"),
    ("FLT-CON-002 error weights", C, "weight: 10", "weight: 9.5"),
    ("FLT-CON-002 error duplicate-split", C, "serviceSubset: canary", "serviceSubset: stable"),
    ("FLT-CON-003 error invalid-consumer", C, "{peer: west}", "{peer: west, partition: a}"),
    (
        "FLT-SUB-003 warning ranges-overlap",
        "submariner.yaml",
        "serviceCIDR: 10.101.",
        "serviceCIDR: 10.1.",
    ),
    (
        "FLT-SUB-003 warning broker-not-verified",
        "submariner.yaml",
        "  debug",
        "  brokerK8sInsecure: true\n  debug",
    ),
]
"""The expected rule, severity and cause code, or why there is no finding; the file; pairs of old and new text."""
