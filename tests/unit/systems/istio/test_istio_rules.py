"""Istio's rules are silent on good manifests, and each finds the one change made for it."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.lint.engine.shapes import Shape, from_openapi
from pytest_k8sha.lint.for_systems.resource_fields import fields_of
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems.istio import SYSTEM, checks
from pytest_k8sha.systems.istio.cluster_rules import scope_of
from pytest_k8sha.systems.istio.mesh_objects import mesh_of
from tests import third_party

GOOD = (
    (SYSTEM.fixtures / "good.yaml").read_text()
    + """---
apiVersion: networking.istio.io/v1beta1
kind: ServiceEntry
metadata: {name: payments, namespace: meshed}
spec:
  hosts: [pay.example]
  ports: [{name: web, number: 443, protocol: TLS}]
  resolution: DNS
  endpoints: [{address: eu.pay.example, ports: {web: 8443}}]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: mesh, namespace: istio-system}
spec: {secretName: cacerts, isCA: true, issuerRef: {name: company-root}}
---
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
metadata: {name: primary}
spec:
  values: {global: {meshID: shop, network: east, externalIstiod: true}}
  components:
    ingressGateways:
    - name: istio-eastwestgateway
      enabled: true
      label: {topology.istio.io/network: "east"}
      k8s: {env: [], service: {ports: [{port: 15443}]}}
---
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
metadata: {name: remote}
spec:
  profile: remote
  values:
    istiodRemote: {injectionPath: /inject/cluster/west/net/west}
    global: {meshID: shop, network: west, remotePilotAddress: istiod.shop.example}
"""
)
_DETECTION = "    outlierDetection: {consecutive5xxErrors: 5, maxEjectionPercent: 100}\n"
_FAILOVER, _SPREAD = (
    "failover: [{from: east, to: west}]",
    "distribute: [{from: east/*, to: {east/*: 60, west/*: 40}}]",
)
_TEST_HEADER, _TIMEOUT = ", headers: {x-test: {exact: slow}}", "    timeout: 10s"
_RULES = GOOD[GOOD.index("  rules:") : GOOD.index("---\napiVersion: networking.istio.io/v1beta1")]
_SELECTOR = "  selector: {matchLabels: {app: orders}}\n  action"
_PERMISSIVE = (
    "---\n{apiVersion: security.istio.io/v1, kind: PeerAuthentication, "
    "metadata: {name: b, namespace: meshed}}\n"
)

# The rule, severity and cause code; then pairs of old and new text.
MISTAKES = [
    ("LNT-030 error no-weight", "weight: 100", "weight: 0"),
    ("LNT-030 error route-action", _TIMEOUT, "    redirect: {uri: /}"),
    ("LNT-030 error no-tls", "    tls: {mode: SIMPLE, credentialName: shop}\n", ""),
    ("LNT-030 error tls-on-http", "protocol: HTTPS", "protocol: HTTP"),
    ("LNT-030 error no-certificate", ", credentialName: shop", ""),
    ("LNT-030 error distribute-and-failover", _FAILOVER, f"{_FAILOVER}, {_SPREAD}"),
    ("LNT-030 error locality-weights", _FAILOVER, _SPREAD.replace("60", "50")),
    ("LNT-030 error failover-not-regions", "to: west", "to: west/a"),
    (
        "LNT-030 error wildcard-dns",
        "[pay.example]",
        '["*.example"]',
        "  endpoints: [{address: eu",
        "  # [{",
    ),
    ("LNT-030 error endpoints-unresolved", "resolution: DNS", "resolution: NONE"),
    ("LNT-030 error endpoint-port", "{web: 8443}", "{https: 8443}"),
    ("LNT-030 error no-rules", "ALLOW", "CUSTOM", _RULES, ""),
    (
        "LNT-030 error ports-without-selector",
        "{mtls: {mode: STRICT}}",
        '{portLevelMtls: {"80": {mode: DISABLE}}}',
    ),
    ("LNT-031 error no-subset:orders:old", "subset: stable", "subset: old"),
    (
        "LNT-031 warning no-subset:orders:stable",
        "host: orders.meshed.svc",
        "host: carts.meshed.svc",
    ),
    (
        "LNT-031 error empty-subset:orders:stable",
        "labels: {version: v1}",
        "labels: {cluster: east}",
    ),
    (
        "LNT-031 warning empty-subset:orders:stable",
        "labels: {version: v1}",
        "labels: {version: v0}",
    ),
    ("LNT-031 error no-host:orders.meshed", "host: orders, port", "host: orders.meshed, port"),
    ("LNT-031 error no-port:orders:8080", "number: 80}", "number: 8080}"),
    ("LNT-031 warning unresolvable-address", "eu.pay.example", "pay.shop.svc.west.global"),
    ("LNT-032 error host-not-served:public", "orders.shop.example", "orders.example"),
    ("LNT-032 warning mesh-only:orders.shop.example", "  gateways: [public]\n", ""),
    ("LNT-032 error route-shadowed:1", "{prefix: /}}", f"{{exact: /api/v2}}{_TEST_HEADER}}}"),
    ("LNT-032 error principal:web", "cluster.local/ns/meshed/sa/web", "web"),
    (
        "LNT-032 error other-namespace:cluster.local/ns/meshed/sa/web",
        "sa/web],",
        "sa/web], namespaces: [shop],",
    ),
    ("LNT-032 warning trust-domain:west.local", "[cluster.local", "[west.local"),
    ("LNT-032 error method:get", "[GET]", "[get]"),
    ("LNT-032 error path:/api/*/items", "/api/*", "/api/*/items"),
    ("LNT-032 error path:api/*", "/api/*", "api/*"),
    ("LNT-033 error no-outlier-detection", _DETECTION, ""),
    ("LNT-033 warning distribute-without-detection", _DETECTION, "", _FAILOVER, _SPREAD),
    ("LNT-033 warning disabled", "{enabled: true", "{enabled: false"),
    ("LNT-033 warning ejection-limit", "Percent: 100", "Percent: 50"),
    ("LNT-033 note panic-threshold", "Percent: 100", "Percent: 100, minHealthPercent: 40"),
    ("LNT-034 warning fault-injection:delay", _TEST_HEADER, ""),
    ("LNT-034 note writes-mirrored", _TIMEOUT, "    mirror: {host: orders}"),
    ("LNT-034 note writes-retried", "perTryTimeout: 3s", "perTryTimeout: 3s, retryOn: 5xx"),
    ("LNT-035 warning token-not-required", ', requestPrincipals: ["*"]', ""),
    ("LNT-035 warning split-rule", "    to: [{op", "  - to: [{op"),
    ("LNT-035 warning selects-no-pod", _SELECTOR, _SELECTOR.replace("app:", "name:")),
    (
        "LNT-035 error mesh-wide-allow",
        *(f"meshed}}\nspec:\n{_SELECTOR}", "istio-system}\nspec:\n  action"),
        *("  rules:\n", "  rules:\n  - {}\n"),
    ),
    ("LNT-036 warning separate-roots", "company-root", "self-signed"),
    ("LNT-036 warning no-external-istiod", ", externalIstiod: true", ""),
    ("LNT-036 warning no-injection-path", "injectionPath", "enabled"),
    ("LNT-036 warning pilot-address", "istiod.shop.example", "istiod.istio-system.svc"),
    ("LNT-036 warning gateway-label", '"east"', "west"),
    ("LNT-036 warning gateway-port", "{port: 15443}", "{port: 443}"),
    ("LNT-036 note services-not-exposed", "AUTO_PASSTHROUGH", "PASSTHROUGH"),
    (
        "LNT-036 error gateway-address:a",
        "Istiod: true",
        "Istiod: true, meshNetworks: {a: {gateways: [address: 0.0.0.0]}}",
    ),
    ("LNT-014 note router-mode", "env: []", "env: [name: ISTIO_META_ROUTER_MODE]"),
    ("LNT-014 warning weights-not-100", "weight: 100", "weight: 90"),
    ("LNT-014 warning fault-with-retries", "    fault:", f"{_TIMEOUT}\n    fault:"),
    ("LNT-014 warning no-time-to-retry", "perTryTimeout: 3s", "perTryTimeout: 10s"),
    ("LNT-014 warning consecutive-errors", "consecutive5xxErrors", "consecutiveErrors"),
    ("LNT-014 note gateway-errors", "5xxErrors: 5", "5xxErrors: 5, consecutiveGatewayErrors: 5"),
    ("LNT-014 note denies-tcp", "ALLOW", "DENY"),
    (
        "LNT-014 warning host-of-service:orders.meshed.svc.cluster.local",
        "[pay.example]",
        "[orders.meshed.svc.cluster.local]",
    ),
    ("LNT-014 warning competing-policies", "{mode: STRICT}}\n", "{mode: STRICT}}\n" + _PERMISSIVE),
]
HARMLESS = [
    (),
    ("/api/*", "/api/*, /api/**"),
    ("orders.shop.example", '"${HOST}"'),
    (
        _RULES,
        '  rules:\n  - from: [source: {requestPrincipals: ["*"]}]\n  - to: [operation: {paths: [/healthz]}]\n',
    ),
    ("labels: {version: v1}", "labels: {topology.istio.io/cluster: west}"),
    (
        "[cluster.local",
        "[west.local",
        "  profile:",
        "  meshConfig: {trustDomainAliases: [west.local]}\n  profile:",
    ),
    ("/api/*", '"/api/{*}/items"'),
    ("gateways: [public]", "gateways: [istio-system/other]"),
    ("{prefix: /}}", f"{{exact: /api/v2}}, ignoreUriCase: true{_TEST_HEADER}}}"),
    (
        _DETECTION,
        "",
        "{version: v1}}\n  - {name: canary",
        "{version: v1}, trafficPolicy: {outlierDetection: {}}}\n  - {name: canary",
        "{version: v2}",
        "{version: v2}, trafficPolicy: {outlierDetection: {}}",
    ),
]


def changed(*replacements: str) -> str:
    text = GOOD
    for old, new in zip(replacements[::2], replacements[1::2], strict=True):
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    return text


def findings(text: str) -> set[str]:
    result = lint(files.Texts([files.Text("mesh.yaml", text)]))
    unknown = [rule for rule, _, _ in result.unknown if rule.startswith("LNT")]
    assert unknown == ["LNT-115"] * ("istio-system/other" in text)
    return {
        f"{f.rule.id} {f.severity} {f.code}" for f in result.findings if f.rule.id.startswith("LNT")
    }


@pytest.mark.parametrize("case", MISTAKES, ids=lambda case: case[0])
def test_each_mistake_is_the_only_finding(case: tuple[str, ...]) -> None:
    assert findings(changed(*case[1:])) == {case[0]}


@pytest.mark.parametrize(
    "replacements", [("resolution:", "resolve:"), ("maxEjectionPercent", "maxEjection")]
)
def test_an_unknown_field_is_reported_in_each_version(replacements: tuple[str, ...]) -> None:
    assert any(finding.startswith("LNT-003") for finding in findings(changed(*replacements)))


def test_files_that_are_linted_separately_count_as_evidence() -> None:
    """Two files define each VirtualService and RequestAuthentication, and a third has the objects that they need."""
    objects = [obj for obj in yaml.safe_load_all(GOOD) if obj]
    twice = [obj for obj in objects if obj["kind"] in {"VirtualService", "RequestAuthentication"}]
    rest = [obj for obj in objects if obj not in twice]

    def codes(*parts: list[Any]) -> set[str]:
        texts = [
            files.Text(f"{number}.yaml", yaml.safe_dump_all(part))
            for number, part in enumerate(parts)
        ]
        return {
            f.code.partition(":")[0]
            for f in lint(files.Texts(texts)).findings
            if f.rule.id.startswith("LNT")
        }

    assert codes(twice, twice) == {"no-subset", "token-not-required"}
    assert codes(twice, twice, rest) == set()


@pytest.mark.parametrize("replacements", HARMLESS)
def test_valid_manifests_have_no_finding(replacements: tuple[str, ...]) -> None:
    assert findings(changed(*replacements)) == set()


@pytest.mark.parametrize(
    ("replacements", "has_peers", "codes"),
    [
        (("gateways: [public]", "gateways: [other]"), True, ["no-gateway:other"]),
        (("host: orders.meshed.svc", "host: carts.meshed.svc"), True, ["no-subset:orders:stable"]),
        (("host: orders, port", "host: carts, port"), False, ["no-host:carts"]),
        (("host: orders, port", "host: carts, port"), True, []),
        (
            ("labels: {version: v1}", "labels: {cluster: west}"),
            False,
            ["empty-subset:orders:stable"],
        ),
        (("labels: {version: v1}", "labels: {cluster: west}"), True, []),
    ],
)
def test_a_cluster_proves_what_is_missing_unless_it_may_be_in_another(
    replacements: tuple[str, ...], has_peers: bool, codes: list[str]
) -> None:
    objects = [*yaml.safe_load_all(changed(*replacements))]
    secrets = [{"data": {"west": ""}}] if has_peers else []
    cluster: Any = SimpleNamespace(
        snapshot=SimpleNamespace(
            of_kind=lambda _, kind: [obj for obj in objects if obj["kind"] == kind]
        ),
        resource=lambda *_: SimpleNamespace(list=lambda **_: secrets),
    )
    checks.check_routes(cluster, judge := Judge(), SimpleNamespace(getfixturevalue=lambda _: []))
    assert [finding.code for finding in judge.findings if finding.is_failed] == codes
    assert not all(finding.is_passed for finding in judge.findings)


def test_no_field_of_the_real_crds_is_unknown() -> None:
    def unknown(ours: Shape, real: Shape, path: str) -> list[str]:
        if ours.items and real.items:
            return unknown(ours.items, real.items, path)
        return [
            missing
            for name, shape in (real.fields.items() if ours.fields else ())
            for missing in (
                unknown(ours.fields[name], shape, f"{path}.{name}")
                if name in ours.fields
                else [path + name]
            )
        ]

    fields, crds = fields_of(SYSTEM), third_party.documents(third_party.data("crds/istio.yaml"))
    specs = {crd["spec"]["names"]["kind"]: crd["spec"] for crd in crds}
    for kind, shape in fields.specs.items():
        for version in specs[kind]["versions"]:
            assert fields.describes(f"{specs[kind]['group']}/{version['name']}", kind)
            assert (
                unknown(
                    shape,
                    from_openapi(version["schema"]["openAPIV3Schema"]["properties"]["spec"]),
                    kind,
                )
                == []
            )


HANDBOOK = {
    "advanced-traffic-management": """distribute-and-failover failover-not-regions ejection-limit panic-threshold
        gateway-errors no-subset mesh-only writes-mirrored writes-retried fault-injection fault-with-retries""",
    "cross-cluster-service": "host-of-service unresolvable-address consecutive-errors empty-subset writes-retried",
    "istio-multi-cluster": """gateway-address pilot-address no-injection-path no-external-istiod gateway-label
        gateway-port services-not-exposed router-mode""",
    "multi-cluster-security": "trust-domain token-not-required separate-roots",
}


@pytest.mark.parametrize("name", HANDBOOK)
def test_the_mistakes_of_the_handbook(name: str) -> None:
    codes = {
        finding.split()[2]
        for finding in findings(third_party.data(f"../handbook/{name}.yaml").read_text())
    }
    assert {code.partition(":")[0] for code in codes} == {*HANDBOOK[name].split()}


@pytest.mark.parametrize(("action", "dry_run"), [("AUDIT", "false"), ("ALLOW", "true")])
def test_a_policy_that_is_not_enforced_requires_no_token(action: str, dry_run: str) -> None:
    """Requests without a token pass an AUDIT policy and a dry run."""
    objects = [obj for obj in yaml.safe_load_all(GOOD) if obj]
    for policy in (obj for obj in objects if obj["kind"] == "AuthorizationPolicy"):
        policy["spec"]["action"], policy["metadata"]["annotations"] = (
            action,
            {"istio.io/dry-run": dry_run},
        )
    result = lint(files.Texts([files.Text("mesh.yaml", yaml.safe_dump_all(objects))]))
    assert "token-not-required" in {finding.code for finding in result.findings}


@pytest.mark.parametrize(
    ("common", "first", "second", "fails"),
    [
        ("", "LOCALITY", "DETECTION", True),
        ("LOCALITY", "DETECTION", "", True),
        ("LOCALITY, portLevelSettings: [{port: {number: 80}, DETECTION}]", "", "", True),
        ("DETECTION, portLevelSettings: [{port: {number: 80}, LOCALITY}]", "", "", True),
        ("DETECTION", "portLevelSettings: [{port: {number: 80}, LOCALITY}]", "", True),
        ("DETECTION", "LOCALITY", "", False),
        ("portLevelSettings: [{port: {number: 80}, DETECTION}]", "LOCALITY", "", False),
        ("portLevelSettings: [{port: {number: 80}, LOCALITY, DETECTION}]", "", "", False),
    ],
)
def test_outlier_detection_must_apply_to_the_same_traffic(
    common: str, first: str, second: str, fails: bool
) -> None:
    """A subset inherits from the host, and a port inherits nothing."""
    text = f"""apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {{name: orders, namespace: meshed}}
spec:
  host: orders
  trafficPolicy: {{{common}}}
  subsets: [{{name: a, trafficPolicy: {{{first}}}}}, {{name: b, trafficPolicy: {{{second}}}}}]
""".replace("LOCALITY", "loadBalancer: {localityLbSetting: {enabled: true}}")
    expected = {"LNT-033 error no-outlier-detection"} if fails else set()
    assert findings(text.replace("DETECTION", "outlierDetection: {}")) == expected


@pytest.mark.parametrize(
    ("dry_run", "expected"), [("true", set()), ("false", {"LNT-035 error mesh-wide-allow"})]
)
def test_a_dry_run_policy_allows_nothing(dry_run: str, expected: set[str]) -> None:
    """Istio only logs its decisions."""
    metadata = {
        "name": "all",
        "namespace": "istio-system",
        "annotations": {"istio.io/dry-run": dry_run},
    }
    policy = {
        "apiVersion": "security.istio.io/v1",
        "kind": "AuthorizationPolicy",
        "metadata": metadata,
    }
    assert findings(yaml.safe_dump({**policy, "spec": {"rules": [{}]}})) == expected


@pytest.mark.parametrize(
    "client", [{"service": {"namespace": "mesh"}}, {"url": "https://istiod.example"}]
)
def test_only_a_control_plane_names_the_root_namespace(client: dict[str, Any]) -> None:
    """A tenant can create a ConfigMap named istio, but cannot register a webhook."""
    maps = [
        {"metadata": {"name": "istio", "namespace": name}, "data": {"mesh": "{}"}}
        for name in ("mesh", "shop")
    ]
    webhook = {"name": "namespace.sidecar-injector.istio.io", "clientConfig": client}
    injector = {"metadata": {"name": "istio-sidecar-injector-mesh"}, "webhooks": [webhook]}
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(
            list=lambda **_: maps if kind == "ConfigMap" else [injector]
        )
    )
    assert mesh_of(scope_of(cluster)).root_namespaces == {"mesh"}
