"""Objects of Istio that compete, or cannot see each other, are reported; their nearest correct forms are not."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files


def obj(kind, spec, namespace="shop"):
    return kind, namespace, spec


def route(more="", namespace="shop"):
    http = "http: [{route: [{destination: {host: pay.example}}]}]"
    return obj("VirtualService", f"hosts: [pay.example], {http}, {more}", namespace)


def gateway(protocol, host, more=""):
    server = f"port: {{number: 443, name: web, protocol: {protocol}}}, hosts: ['{host}'], {more}"
    return obj("Gateway", f"selector: {{istio: edge}}, servers: [{{{server}}}]")


def entry(protocol="TLS", more="", namespace="shop"):
    ports = f"ports: [{{number: 443, name: web, protocol: {protocol}}}]"
    return obj("ServiceEntry", f"hosts: [pay.example], {ports}, {more}", namespace)


def distribute(weights):
    setting = f"localityLbSetting: {{distribute: [{{from: east/*, to: {{{weights}}}}}]}}"
    policy = f"outlierDetection: {{interval: 5s}}, loadBalancer: {{{setting}}}"
    return obj("DestinationRule", f"host: pay.example, trafficPolicy: {{{policy}}}")


TLS, LOCAL, BOUND = "tls: {mode: SIMPLE, credentialName: site}", "exportTo: [.]", "gateways: [o0]"
MATCHES = "hosts: [pay.example], http: [{match: [{port: 1}], redirect: {uri: /}}, {match: [%s], redirect: {uri: /}}]"


@pytest.mark.parametrize(
    ("codes", "objects"),
    [
        ("shared-host", [entry(), route(), route()]),
        ("", [entry(), route(LOCAL), route(LOCAL, "bank")]),
        ("", [gateway("HTTP", "shop/pay.example"), route(BOUND), route(BOUND)]),
        ("namespace-not-served", [gateway("HTTP", "bank/pay.example"), route(BOUND)]),
        ("shared-port", [gateway("HTTP", "a.example"), gateway("TCP", "b.example")]),
        ("", [gateway("HTTP", "a.example"), gateway("HTTP", "a.example")]),
        (
            "shared-certificate",
            [gateway("HTTPS", "a.example", TLS), gateway("HTTPS", "b.example", TLS)],
        ),
        ("shared-port", [entry(), entry("HTTP")]),
        ("not-exported", [entry(more=LOCAL, namespace="bank"), route()]),
        ("shared-pods", [obj("Sidecar", ""), obj("Sidecar", "")]),
        ("", [obj("Sidecar", ""), obj("Sidecar", "workloadSelector: {labels: {app: web}}")]),
        ("match-shadowed", [entry(), obj("VirtualService", MATCHES % "{port: 1}, {port: 2}")]),
        ("one-locality", [distribute("east/*: 100")]),
        ("", [distribute("east/*: 99, west/*: 1")]),
    ],
)
def test_the_causes(codes, objects):
    text = "---\n".join(
        f"apiVersion: networking.istio.io/v1\nkind: {kind}\nmetadata: {{name: o{i}, namespace: {namespace}}}\n"
        f"spec: {{{spec}}}\n"
        for i, (kind, namespace, spec) in enumerate(objects)
    )
    findings = linter.lint(files.Texts([files.Text("a.yaml", text)])).findings
    assert {finding.code.partition(":")[0] for finding in findings} == set(codes.split())
