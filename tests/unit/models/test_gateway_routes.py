"""Gateway API routes: their references and conditions, and the hosts of listeners."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.models.routes import gateway_references as routes
from pytest_k8sha.models.routes.gateways import GROUP, GatewayObjects

ALL = {"namespaces": {"from": "All"}}


def obj(kind: str, place: str, group: str = GROUP, **spec: Any) -> Object:
    namespace, _, name = place.rpartition("/")
    meta = {"name": name, "namespace": namespace, "generation": 2}
    return {"apiVersion": f"{group}/v1".lstrip("/"), "kind": kind, "metadata": meta, "spec": spec}


def gateway(*more: Object, **listener: Any) -> Object:
    first = {"name": "web", "port": 80, "protocol": "HTTP", "allowedRoutes": ALL, **listener}
    return obj("Gateway", "infra/edge", gatewayClassName="envoy", listeners=[first, *more])


def route(
    parent: Object | None = None,
    kind: str = "HTTPRoute",
    hosts: tuple[str, ...] = (),
    **backend: Any,
) -> Object:
    parents = [{"name": "edge", "namespace": "infra", **(parent or {})}]
    rules = [{"backendRefs": [{"name": "web", "port": 80, **backend}]}]
    return obj(kind, "shop/web", parentRefs=parents, hostnames=list(hosts), rules=rules)


def grant(kind: str = "HTTPRoute", namespace: str = "bank", **to: str) -> Object:
    source = {"group": GROUP, "kind": kind, "namespace": "shop"}
    return obj(
        "ReferenceGrant",
        f"{namespace}/g",
        **{"from": [source], "to": [{"group": "", "kind": "Service", **to}]},
    )


SERVICES = [
    obj("Service", f"{namespace}/web", "", ports=[{"port": 80}]) for namespace in ("shop", "bank")
]
BASE = [*SERVICES, obj("GatewayClass", "envoy"), obj("Namespace", "shop", "")]


def view(*objects: Object, forbidden: str = "") -> GatewayObjects:
    def listed(group: str, kind: str) -> list[Object]:
        if kind == forbidden:
            raise ApiError(403, method="GET", path="/apis")
        return [
            o
            for o in (*BASE, *objects)
            if (o["apiVersion"].rpartition("/")[0], o["kind"]) == (group, kind)
        ]

    return GatewayObjects(listed)


def codes(*objects: Object, forbidden: str = "") -> list[str]:
    """The codes of the failed results, and ``?`` for each inconclusive one."""
    results = list(routes.references(view(*objects, forbidden=forbidden)))
    assert results
    return [result.code or "?" for result in results if result.is_failed or result.is_inconclusive]


NOT_ALLOWED, NO_GRANT = "route-not-allowed:infra/edge", "missing-reference-grant:bank/web"
BY_LABEL = {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"public": "yes"}}}}
BY_NAME = {
    "namespaces": {
        "from": "Selector",
        "selector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}},
    }
}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([gateway(), route()], []),
        ([gateway(), route(name="wbe")], ["missing-service:shop/wbe"]),
        ([gateway(), route(name="old", weight=0)], []),
        ([gateway(), route(port=8080)], ["missing-port:shop/web:8080"]),
        ([gateway(protocol="UDP"), route(kind="UDPRoute")], ["missing-port:shop/web:80"]),
        ([gateway(), route(name="pool", group="example.com", kind="GRPCRoute")], []),
        ([gateway(), route(namespace="bank")], [NO_GRANT]),
        ([gateway(), route(namespace="bank"), grant()], []),
        ([gateway(), route(namespace="bank"), grant("GRPCRoute")], [NO_GRANT]),
        ([gateway(), route(namespace="bank"), grant(name="other")], [NO_GRANT]),
        ([gateway(), route(namespace="bank"), grant(namespace="shop")], [NO_GRANT]),
        (
            [
                route(
                    {"group": "", "kind": "Service", "namespace": "shop", "name": "web"},
                    namespace="bank",
                )
            ],
            [],
        ),
        (
            [route(), obj("Gateway", "infra/edge", "networking.istio.io")],
            ["missing-parent:infra/edge"],
        ),
        ([gateway(), route({"sectionName": "https"})], ["missing-listener:infra/edge/https"]),
        ([gateway(), route({"port": 443})], ["missing-listener:infra/edge"]),
        ([gateway(allowedRoutes={}), route()], [NOT_ALLOWED]),
        ([gateway(allowedRoutes=BY_LABEL), route()], [NOT_ALLOWED]),
        ([gateway(allowedRoutes=BY_NAME), route()], []),
        (
            [gateway(allowedRoutes={**ALL, "kinds": [{"kind": "GRPCRoute"}]}), route()],
            [NOT_ALLOWED],
        ),
        ([gateway(), route(kind="TCPRoute")], [NOT_ALLOWED]),
        ([gateway(hostname="*.example.com"), route(hosts=("a.b.example.com",))], []),
        ([gateway(hostname="*.example.com"), route(hosts=("example.com",))], [NOT_ALLOWED]),
        (
            [gateway(hostname="a.example"), route(hosts=("a.example", "b.example"))],
            ["hostname-not-served:b.example"],
        ),
        ([gateway(tls={"certificateRefs": [{"name": "web", "namespace": "bank"}]})], [NO_GRANT]),
        (
            [obj("Gateway", "a/b", gatewayClassName="envy", listeners=[{"name": "x"}])],
            ["missing-gateway-class"],
        ),
        (
            [
                gateway(),
                obj(
                    "ListenerSet",
                    "infra/more",
                    parentRef={"name": "edge"},
                    listeners=[{"name": "x"}],
                ),
            ],
            ["listener-set-not-allowed"],
        ),
    ],
)
def test_references_resolve_as_the_specification_says(
    objects: list[Object], expected: list[str]
) -> None:
    """Each broken reference has its own cause code, and its working counterpart has no finding."""
    assert codes(*objects) == expected


@pytest.mark.parametrize(
    ("parent", "generation", "backend", "expected"),
    [
        ("edge", 2, "web", ["condition:ResolvedRefs:BackendNotFound:infra/edge"]),
        ("edge", 1, "web", ["?"]),
        ("removed", 2, "web", []),
        ("edge", 2, "wbe", ["missing-service:shop/wbe"]),
    ],
)
def test_a_false_condition_fails_once(
    parent: str, generation: int, backend: str, expected: list[str]
) -> None:
    """Not if it is about an earlier spec or a former parent, or repeats another finding."""
    condition = {"type": "ResolvedRefs", "status": "False", "reason": "BackendNotFound"}
    entry = {"parentRef": {"name": parent, "namespace": "infra"}}
    status = {
        "parents": [{**entry, "conditions": [{**condition, "observedGeneration": generation}]}]
    }
    assert codes(gateway(), {**route(name=backend), "status": status}) == expected


@pytest.mark.parametrize("kind", ["HTTPRoute", "ReferenceGrant", "Service"])
def test_a_forbidden_kind_is_inconclusive(kind: str) -> None:
    """It is neither a missing object nor a pass."""
    assert codes(gateway(), route(namespace="bank"), forbidden=kind) == ["?"]


def test_a_host_belongs_to_its_most_specific_listener() -> None:
    """The certificate of a wildcard listener does not have to cover a host that has its own listener."""
    exact = {
        "name": "exact",
        "port": 80,
        "protocol": "HTTP",
        "hostname": "a.b.example",
        "allowedRoutes": ALL,
    }
    gateways = view(gateway(exact, hostname="*.example"), route(hosts=("a.b.example", "c.example")))
    hosts = {listener.name: gateways.hosts_of(listener) for listener in gateways.routes_by_listener}
    assert hosts == {"web": ["c.example"], "exact": ["a.b.example"]}


@pytest.mark.parametrize(
    "junk", ["text", 5, ["text"], [["x"]], {"a": ["b"]}, [{"name": [], "kind": {}, "port": []}]]
)
def test_malformed_manifests_raise_no_error(junk: object) -> None:
    """The linter passes custom resources that no schema has validated."""
    selector = {
        "namespaces": {
            "from": "Selector",
            "selector": {"matchLabels": junk, "matchExpressions": junk},
        }
    }
    for objects in (
        [
            gateway(),
            obj(
                "HTTPRoute",
                "shop/web",
                parentRefs=junk,
                hostnames=junk,
                rules=[{"backendRefs": junk}],
            ),
        ],
        [
            gateway(allowedRoutes=selector, tls=junk, hostname=junk, protocol=junk),
            route({"sectionName": junk}),
        ],
        [gateway(allowedRoutes=selector), route(port=junk), {**grant(), "spec": junk}],
    ):
        assert list(routes.references(view(*objects), live=False))
