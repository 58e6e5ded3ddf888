"""Which ports of the bank the shop reaches under the authorization policies of Istio and Linkerd."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.objects import Object
from tests.unit.addon_clusters import (
    CLOSED,
    EVERY_PORT,
    UNKNOWN,
    answer,
    config_map,
    connections,
    network_policy,
    pod,
    resource,
    rows,
)

SIDECARS = pod("shop/web", "istio-proxy"), pod("bank/ledger", "istio-proxy")
AMBIENT = [
    pod(path, annotations={"ambient.istio.io/redirection": "enabled"})
    for path in ("shop/web", "bank/ledger")
]
STRICT = resource(
    "PeerAuthentication.security.istio.io", "istio-system/default", "{mtls: {mode: STRICT}}"
)
DENY_SHOP = "{action: DENY, rules: [{from: [{source: {namespaces: [shop]}}]}]}"


def istio(spec: str = "{}", namespace: str = "bank") -> Object:
    return resource("AuthorizationPolicy.security.istio.io", f"{namespace}/p", spec)


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("namespaces: [bank]", CLOSED),
        ("namespaces: ['sh*']", "TCP"),
        ("notNamespaces: [shop]", "TCP without the proxy of Istio"),
        ("principals: ['*']", "TCP"),
        ("principals: [cluster.local/ns/shop/sa/web]", "TCP"),
        ("principals: [other.example/ns/shop/sa/web]", CLOSED),
        ("principals: ['cluster.local/ns/bank/*']", CLOSED),
        ("principals: ['*/ns/bank/sa/web']", CLOSED),
        (
            "principals: ['*/sa/audit']",
            "TCP with the proxy of Istio and with the service account audit",
        ),
        ("serviceAccounts: [web]", CLOSED),
        ("serviceAccounts: [shop/web]", "TCP"),
        ("ipBlocks: [192.168.0.0/16]", CLOSED),
        ("requestPrincipals: ['*']", UNKNOWN),
        ("requestPrincipals: ['*'], namespaces: [bank]", CLOSED),
    ],
)
def test_an_istio_source(source: str, expected: str) -> None:
    assert (
        answer(*SIDECARS, istio(f"{{rules: [{{from: [{{source: {{{source}}}}}]}}]}}")) == expected
    )


GET = "{rules: [{to: [{operation: {methods: [GET], ports: ['5432']}}]}]}"
DENY_ADMIN = "{action: DENY, rules: [{to: [{operation: {paths: ['/admin*']}}]}]}"
TCP_SERVICE = resource(
    "Service", "bank/db", "{selector: {app: ledger}, ports: [{name: tcp-sql, port: 5432}]}"
)
CUSTOM = istio("{action: CUSTOM, provider: {name: opa}, rules: [{}]}", "istio-system")
MESH = config_map("mesh/istio", {"mesh": "{rootNamespace: mesh, trustDomain: corp.example}"})


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([istio()], CLOSED),
        ([istio(namespace="istio-system")], CLOSED),
        ([istio(namespace="istio-system"), MESH], EVERY_PORT),
        ([istio(namespace="mesh"), MESH], CLOSED),
        (
            [
                istio(
                    "{rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/web]}}]}]}"
                ),
                MESH,
            ],
            "TCP",
        ),
        ([istio("{selector: {matchLabels: {app: other}}}")], EVERY_PORT),
        ([istio("{targetRefs: [{kind: Gateway, name: public}]}", "istio-system")], EVERY_PORT),
        ([istio("{action: DENY}")], "TCP"),
        ([istio(DENY_SHOP)], "TCP without the proxy of Istio"),
        ([istio(DENY_SHOP), STRICT], CLOSED),
        ([istio(GET)], "TCP 5432"),
        ([istio(GET), TCP_SERVICE], CLOSED),
        ([istio(DENY_ADMIN), TCP_SERVICE], "TCP 1-5431, 5433-65535"),
        ([istio(DENY_ADMIN.replace("/admin", "/"))], CLOSED),
        ([CUSTOM], UNKNOWN),
        ([CUSTOM, istio()], CLOSED),
        ([istio("{rules: [{}]}"), network_policy("bank")], CLOSED),
    ],
)
def test_istio_policies_combine(objects: list[Object], expected: str) -> None:
    assert answer(*SIDECARS, *objects) == expected


def test_a_port_without_strict_mutual_tls_escapes_a_denial_by_namespace() -> None:
    spec = "{selector: {matchLabels: {app: ledger}}, portLevelMtls: {'80': {mode: DISABLE}}}"
    exception = resource("PeerAuthentication.security.istio.io", "bank/p", spec)
    assert answer(*SIDECARS, STRICT, exception, istio(DENY_SHOP)) == "TCP 80"


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        (pod("bank/ledger"), EVERY_PORT),
        (
            pod("bank/ledger", "istio-proxy", ports=[{"containerPort": 53, "protocol": "UDP"}]),
            "UDP 53",
        ),
        (
            pod(
                "bank/ledger",
                "istio-proxy",
                annotations={"traffic.sidecar.istio.io/excludeInboundPorts": "15020,80"},
            ),
            "TCP 80",
        ),
        (
            pod(
                "bank/ledger",
                "istio-proxy",
                annotations={"sidecar.istio.io/interceptionMode": "NONE"},
            ),
            UNKNOWN,
        ),
    ],
)
def test_what_bypasses_the_proxy_stays_open(target: Object, expected: str) -> None:
    assert answer(target, istio()) == expected


def test_isolation_by_a_mesh_names_what_it_does_not_cover() -> None:
    assert "UDP" in connections(*SIDECARS, istio()).not_evaluated()["traffic that bypasses Istio"]
    udp = network_policy("bank", "{ingress: [{ports: [{protocol: UDP, port: 53}]}]}")
    assert answer(*SIDECARS, istio(), udp) == "UDP 53"


def test_ambient_mode_tunnels_past_the_ports_of_a_network_policy() -> None:
    only_tunnel = network_policy("bank", "{ingress: [{ports: [{port: 15008}]}]}")
    sql = istio("{rules: [{to: [{operation: {ports: ['5432']}}]}]}")
    assert answer(*AMBIENT, only_tunnel, sql) == "TCP 5432"


def test_ambient_mode_drops_http_rules_unless_a_waypoint_may_apply_them() -> None:
    assert answer(*AMBIENT, istio(GET)) == CLOSED
    service = {
        **TCP_SERVICE,
        "metadata": {**TCP_SERVICE["metadata"], "labels": {"istio.io/use-waypoint": "w"}},
    }
    assert answer(*AMBIENT, istio(GET), service) == UNKNOWN


@pytest.mark.parametrize(
    ("names", "home", "expected"),
    [
        ("bank", "bank", CLOSED),
        ("shop", "bank", UNKNOWN),
        ("bank", "istio-system", UNKNOWN),
        ("bank, istio-system", "istio-system", CLOSED),
    ],
)
def test_istiod_reads_only_discovered_namespaces(names: str, home: str, expected: str) -> None:
    """A policy outside the discovery selectors proves no isolation."""
    selector = (
        f"matchExpressions: [{{key: kubernetes.io/metadata.name, operator: In, values: [{names}]}}]"
    )
    mesh = config_map("istio-system/istio", {"mesh": f"discoverySelectors: [{{{selector}}}]"})
    assert answer(*SIDECARS, mesh, istio(namespace=home)) == expected


@pytest.mark.parametrize(("revision", "expected"), [("stable", CLOSED), ("canary", UNKNOWN)])
def test_a_policy_for_one_revision(revision: str, expected: str) -> None:
    """The istiod of another revision does not read it."""
    target = pod("bank/ledger", "istio-proxy", annotations={"istio.io/rev": "stable"})
    for policy, others in ((istio(), []), (STRICT, [istio(DENY_SHOP)])):
        labelled = {
            **policy,
            "metadata": {**policy["metadata"], "labels": {"istio.io/rev": revision}},
        }
        assert answer(target, labelled, *others) == expected


def test_an_excluded_interface_may_bypass_the_proxy() -> None:
    """What a policy allows stays open."""
    target = pod(
        "bank/ledger",
        "istio-proxy",
        annotations={"traffic.sidecar.istio.io/excludeInterfaces": "eth0"},
    )
    assert answer(target, istio()) == UNKNOWN
    assert answer(target, istio("{rules: [{}]}")) == "TCP"


def linkerd(kind: str, spec: str, path: str = "bank/p") -> Object:
    return resource(f"{kind}.policy.linkerd.io", path, spec)


def authorization(*references: str, target: str = "kind: Server, name: p") -> Object:
    required = ", ".join(f"{{{reference}}}" for reference in references)
    return linkerd(
        "AuthorizationPolicy",
        f"{{targetRef: {{{target}}}, requiredAuthenticationRefs: [{required}]}}",
    )


def identities(spec: str) -> list[Object]:
    return [
        authorization("kind: MeshTLSAuthentication, name: p"),
        linkerd("MeshTLSAuthentication", spec),
    ]


SERVER = linkerd("Server", "{podSelector: {}, port: sql}")
DENYING = pod(
    "bank/ledger", "linkerd-proxy", annotations={"config.linkerd.io/default-inbound-policy": "deny"}
)
MESHED_WEB = pod("shop/web", "linkerd-proxy")
WEB = "kind: ServiceAccount, name: web, namespace: shop"
SUFFIX = "serviceaccount.identity.linkerd.cluster.local"
OFFICE = linkerd("NetworkAuthentication", "{networks: [{cidr: 192.168.0.0/16}]}")
ROUTE = linkerd("HTTPRoute", "{parentRefs: [{kind: Server, name: p}]}")


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([], CLOSED),
        ([authorization()], "TCP 5432"),
        ([authorization(target="kind: Server, name: other")], CLOSED),
        ([authorization(WEB, target="kind: Namespace, name: bank")], "TCP 5432"),
        ([authorization("kind: ServiceAccount, name: web")], CLOSED),
        ([authorization("kind: MeshTLSAuthentication, name: missing")], CLOSED),
        ([authorization(WEB, "kind: NetworkAuthentication, name: p"), OFFICE], CLOSED),
        (
            [
                authorization(WEB, target="group: policy.linkerd.io, kind: HTTPRoute, name: p"),
                ROUTE,
            ],
            "TCP 5432",
        ),
        (identities("{identities: ['*']}"), "TCP 5432"),
        (identities(f"{{identities: ['*.bank.{SUFFIX}']}}"), CLOSED),
        (identities(f"{{identities: ['*.shop.{SUFFIX}']}}"), "TCP 5432"),
        (
            identities(f"{{identities: [job.shop.{SUFFIX}]}}"),
            "TCP 5432 with the proxy of Linkerd and with the service account job",
        ),
        (identities("{identityRefs: [{kind: Namespace, name: shop}]}"), "TCP 5432"),
        (
            [
                linkerd(
                    "ServerAuthorization",
                    "{server: {selector: {}}, client: {unauthenticated: true}}",
                )
            ],
            "TCP 5432",
        ),
        (
            [
                linkerd(
                    "ServerAuthorization",
                    "{server: {name: p}, client: {meshTLS: {serviceAccounts: [{name: web}]}}}",
                )
            ],
            CLOSED,
        ),
        (
            [linkerd("Server", "{podSelector: {}, port: 80, accessPolicy: audit}", "bank/http")],
            "TCP 80",
        ),
    ],
)
def test_linkerd_authorizes_the_clients_of_a_server(objects: list[Object], expected: str) -> None:
    assert answer(MESHED_WEB, DENYING, SERVER, *objects) == expected


def test_the_default_policy_of_linkerd_covers_the_other_ports() -> None:
    meshed = MESHED_WEB, pod("bank/ledger", "linkerd-proxy"), SERVER
    (row,) = rows(*meshed)
    assert row["port"] == "TCP 1-5431, 5433-65535"
    assert "default policy is all-unauthenticated" in row["why"]
    settings = config_map(
        "linkerd/linkerd-config", {"values": "proxy: {defaultInboundPolicy: deny}"}
    )
    assert answer(*meshed, settings) == CLOSED
    assert answer(SERVER, settings) == EVERY_PORT


def test_an_invalid_default_policy_of_a_pod_leaves_that_of_the_cluster() -> None:
    ledger = pod(
        "bank/ledger",
        "linkerd-proxy",
        annotations={"config.linkerd.io/default-inbound-policy": "Deny"},
    )
    assert answer(ledger, SERVER) == "TCP 1-5431, 5433-65535"


def test_a_server_authorization_without_networks_admits_only_those_of_the_cluster() -> None:
    settings = config_map("linkerd/linkerd-config", {"values": "clusterNetworks: 192.168.0.0/16"})
    everybody = linkerd(
        "ServerAuthorization", "{server: {name: p}, client: {unauthenticated: true}}"
    )
    assert answer(DENYING, SERVER, everybody, settings) == CLOSED


REFUSED = {
    "controllerName": "linkerd.io/policy-controller",
    "parentRef": {"kind": "Server", "name": "p"},
    "conditions": [{"type": "Accepted", "status": "False", "reason": "RouteReasonConflicted"}],
}


@pytest.mark.parametrize(
    ("kind", "protocol", "parent", "statuses", "expected"),
    [
        ("HTTPRoute", "HTTP/1", "", [], "TCP 5432"),
        ("GRPCRoute", "gRPC", "", [], "TCP 5432"),
        ("HTTPRoute", "gRPC", "", [], CLOSED),
        ("GRPCRoute", "unknown", "", [], CLOSED),
        ("HTTPRoute", "HTTP/1", "group: gateway.networking.k8s.io", [], CLOSED),
        ("HTTPRoute", "HTTP/1", "", [REFUSED], CLOSED),
    ],
)
def test_a_route_opens_a_server_only_if_linkerd_uses_it(
    kind: str, protocol: str, parent: str, statuses: list[Object], expected: str
) -> None:
    server = linkerd("Server", f"{{podSelector: {{}}, port: sql, proxyProtocol: {protocol}}}")
    route = linkerd(kind, f"{{parentRefs: [{{kind: Server, name: p, {parent}}}]}}") | {
        "status": {"parents": statuses}
    }
    assert (
        answer(DENYING, server, route, authorization(target=f"kind: {kind}, name: p")) == expected
    )


def test_a_server_does_not_close_a_port_that_the_pod_does_not_declare() -> None:
    """The proxy applies the default policy to the first request."""
    server = linkerd("Server", "{podSelector: {}, port: 9090}")
    only_that_port = network_policy("bank", "{podSelector: {}, ingress: [{ports: [{port: 9090}]}]}")
    assert answer(pod("bank/ledger", "linkerd-proxy"), server, only_that_port) == "TCP 9090"
    assert (
        answer(
            pod("bank/ledger", "linkerd-proxy", ports=[{"containerPort": 9090}]),
            server,
            only_that_port,
        )
        == CLOSED
    )
    assert answer(DENYING, server, only_that_port) == CLOSED


def with_linkerd_init(arguments: str) -> Object:
    init = {"name": "linkerd-init", "args": arguments.split()}
    return {**DENYING, "spec": {**DENYING["spec"], "initContainers": [init]}}


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("--ipv6=false --inbound-ports-to-ignore 4190,4191,4567,4568", CLOSED),
        ("--inbound-ports-to-ignore 4190,4191,6379", "TCP 6379"),
        ("--inbound-ports-to-ignore 5190,5191", CLOSED),
        ("--inbound-ports-to-ignore=4190,4191,6379", "TCP 6379"),
        ("--subnets-to-ignore 10.0.0.0/8 --subnets-to-ignore 192.168.0.0/16", "TCP"),
        ("--subnets-to-ignore 192.168.0.0/16,10.0.0.0/8", "TCP"),
        ("--subnets-to-ignore 192.168.0.0/16", CLOSED),
        ("--subnets-to-ignore office", UNKNOWN),
    ],
)
def test_what_linkerd_does_not_redirect_stays_open(arguments: str, expected: str) -> None:
    """Skipped ports and subnets bypass the policies, even if no container declares the port."""
    assert answer(with_linkerd_init(arguments), SERVER) == expected


def test_an_annotation_does_not_change_what_the_init_container_has_redirected() -> None:
    ledger = with_linkerd_init("--inbound-ports-to-ignore 4190,4191")
    annotations = {
        **ledger["metadata"]["annotations"],
        "config.linkerd.io/skip-inbound-ports": "5432",
    }
    assert (
        answer({**ledger, "metadata": {**ledger["metadata"], "annotations": annotations}}, SERVER)
        == CLOSED
    )


def test_a_skipped_subnet_admits_only_clients_without_a_proxy() -> None:
    ledger = with_linkerd_init("--subnets-to-ignore 10.0.0.0/8")
    assert answer(MESHED_WEB, ledger, SERVER) == "TCP without the proxy of Linkerd"


def test_an_annotation_skips_subnets() -> None:
    """With Linkerd's CNI plugin, the pod has no init container that lists them."""
    annotations = {
        **DENYING["metadata"]["annotations"],
        "config.linkerd.io/skip-subnets": "10.0.0.0/8",
    }
    assert answer(pod("bank/ledger", "linkerd-proxy", annotations=annotations), SERVER) == "TCP"


@pytest.mark.parametrize(("arguments", "expected"), [("--ipv6=false", "TCP"), ("", CLOSED)])
def test_ipv6_bypasses_linkerd_unless_it_is_enabled(arguments: str, expected: str) -> None:
    """By default, Linkerd redirects only the IPv4 connections of a dual-stack pod."""
    pods = [
        {**obj, "status": {**obj["status"], "podIPs": [{"ip": obj["status"]["podIP"]}, {"ip": ip}]}}
        for obj, ip in ((MESHED_WEB, "fd00::1"), (with_linkerd_init(arguments), "fd00::2"))
    ]
    assert answer(*pods, SERVER) == expected


def test_the_value_of_a_header_is_not_shown() -> None:
    """A header may hold an API key. Braces mark a template only in a path."""
    (row,) = rows(
        *SIDECARS,
        istio("{rules: [{when: [{key: 'request.headers[x-key]', values: ['{s3cret}']}]}]}"),
    )
    assert "s3cret" not in str(row)
    assert row["observed"] == "open"
