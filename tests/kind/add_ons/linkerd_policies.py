"""Compares the evaluation of Linkerd's policies with requests through real proxies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Any

import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.meshes import callers
from pytest_k8sha.experiments.meshes.callers import Reply
from pytest_k8sha.systems.linkerd.policy_evaluation import DEFAULT_POLICY, GROUP
from pytest_k8sha.systems.linkerd.policy_rules import ACCESS_POLICIES, GATEWAY_API, INJECT
from tests.kind.add_ons.linkerd_rig import OFFICE, TIMEOUT, namespace
from tests.kind.add_ons.service_meshes import Comparison, evaluated

BANK, SHOP = "bank", "shop"
PORTS, MARKER, UNDECLARED = range(8001, 8013), 8100, 8200
"""Every server listens on all of them. The Server for `MARKER` shows when the proxies have new policies."""
HEALTH = "/healthz"
CACHE_SECONDS = 8
"""A client's proxy remembers the protocol of a port for 5 s after the last request, which was that of another case."""
UNSUPPORTED_PROTOCOL = 1
"""The exit code of curl if a Server for gRPC answers in HTTP/2, which says nothing about authorization."""
SUFFIX = "serviceaccount.identity.linkerd.cluster.local"
SETTING = "config.linkerd.io/"
IDENTITY_PORTS, OPAQUE_PORTS = (
    f"{SETTING}proxy-require-identity-inbound-ports",
    f"{SETTING}opaque-ports",
)
SKIPPED_PORTS = f"{SETTING}skip-inbound-ports"
VERSIONS = {"Server": "v1beta3", "ServerAuthorization": "v1beta1", "HTTPRoute": "v1beta3"}


def policy(
    kind: str, name: str, spec: Object | str, home: str = BANK, group: str = GROUP
) -> Object:
    version = VERSIONS.get(kind, "v1alpha1") if group == GROUP else "v1"
    metadata = {"name": name, "namespace": home, "labels": {"name": name}}
    spec = yaml.safe_load(spec) if isinstance(spec, str) else spec
    return {"apiVersion": f"{group}/{version}", "kind": kind, "metadata": metadata, "spec": spec}


def reference(obj: Object) -> Object:
    return {"group": obj["apiVersion"].partition("/")[0], "kind": obj["kind"], "name": name_of(obj)}


def server(port: int | str, name: str = "", **spec: Any) -> Object:
    return policy("Server", name or f"port-{port}", {"podSelector": {}, "port": port, **spec})


def authorization(target: Object | None, *required: Object) -> list[Object]:
    """Authorizes a Server, a route, or else the namespace. ``required`` are authentications, or references."""
    references = [
        {**reference(each), "namespace": each["metadata"]["namespace"]} if "spec" in each else each
        for each in required
    ]
    target = reference(target) if target else {"kind": "Namespace", "name": BANK}
    spec = {"targetRef": target, "requiredAuthenticationRefs": references}
    return [
        *(each for each in required if "spec" in each),
        policy("AuthorizationPolicy", nonce("policy"), spec),
    ]


def route(parent: Object, kind: str = "HTTPRoute", group: str = GROUP, **changes: Any) -> Object:
    match = (
        {"method": {"service": "a", "method": "b"}}
        if kind == "GRPCRoute"
        else {"path": {"value": "/a"}}
    )
    spec = {"parentRefs": [reference(parent) | changes], "rules": [{"matches": [match]}]}
    return policy(kind, nonce("route"), spec, group=group)


def account(name: str, home: str = "") -> Object:
    return {"kind": "ServiceAccount", "name": name, **({"namespace": home} if home else {})}


def mesh_tls(home: str = BANK, **spec: Any) -> Object:
    return policy("MeshTLSAuthentication", nonce("identities"), spec, home)


def network(cidr: str, *exceptions: str) -> Object:
    return policy(
        "NetworkAuthentication",
        nonce("networks"),
        {"networks": [{"cidr": cidr, "except": [*exceptions]}]},
    )


def server_authorization(selection: Object, **client: Any) -> Object:
    return policy("ServerAuthorization", nonce("clients"), {"server": selection, "client": client})


@dataclass
class Tenants:
    """Running pods by ``NAMESPACE/NAME``. Each pod's name is also its service account and its label ``app``."""

    cluster: Cluster
    clients: dict[str, Object]
    servers: dict[str, Object]

    def address(self, name: str) -> str:
        return str({**self.clients, **self.servers}[name]["status"]["podIP"])

    def send(
        self, client: str, ends: Sequence[tuple[str, int]], method: str = "POST", path: str = "/a/b"
    ) -> list[Reply]:
        """Sends one request to each server and port. Every route of these tests matches the default request."""
        pod, trailer = self.clients[client], "<k8sha %{http_code} %{exitcode} %{errormsg} k8sha>"
        command = [
            "curl",
            "--silent",
            "--max-time",
            "30",
            "--request",
            method,
            "--write-out",
            trailer,
        ]
        command += [
            "--header",
            "Connection: close",
            *(f"http://{self.address(n)}:{port}{path}" for n, port in ends),
        ]
        result = execute(
            self.cluster.client,
            name_of(pod),
            pod["metadata"]["namespace"],
            command,
            container="main",
            timeout=TIMEOUT,
        )
        return callers.parse(result.stdout)

    @contextmanager
    def configured(
        self, objects: Sequence[Object], annotations: Mapping[str, str] = {}
    ) -> Iterator[None]:
        """``annotations`` are added to the running pod ``bank/changing``."""
        cluster, pods = self.cluster, self.cluster.resource("v1", "Pod")
        try:
            pods.patch("changing", {"metadata": {"annotations": dict(annotations)}}, BANK)
            cluster.apply(objects)
            for obj in (obj for obj in objects if obj["kind"].endswith("Route")):
                self._await_status(obj)
            self._await_marker()
            yield
        finally:
            original = self.servers["bank/changing"]["metadata"]["annotations"]
            pods.patch(
                "changing",
                {"metadata": {"annotations": {key: original.get(key) for key in annotations}}},
                BANK,
            )
            for obj in objects:
                resource = cluster.resource(obj["apiVersion"], obj["kind"])
                resource.delete(name_of(obj), obj["metadata"]["namespace"], missing_ok=True)

    def _await_status(self, obj: Object) -> None:
        routes = self.cluster.resource(obj["apiVersion"], obj["kind"])
        if any(
            (parent["group"], parent["kind"]) == (GROUP, "Server")
            for parent in obj["spec"]["parentRefs"]
        ):
            eventually(
                lambda: value_at(routes.get(name_of(obj), BANK), "status.parents"),
                what="the route has a status",
                timeout=TIMEOUT,
            )

    def _await_marker(self) -> None:
        ends = [
            (name, MARKER)
            for name in self.servers
            if name.startswith(BANK) and name != "bank/plain"
        ]
        for access, status in (("audit", 200), ("deny", 403)):
            self.cluster.apply([server(MARKER, accessPolicy=access)])
            eventually(
                lambda: {reply.status for reply in self.send("bank/teller", ends)},
                accept={status}.__eq__,
                what="the proxies have the policies",
                describe=str,
                timeout=TIMEOUT,
            )

    def compare(
        self,
        case: str,
        objects: Sequence[Object],
        ports: Sequence[int],
        annotations: Mapping[str, str] = {},
    ) -> Iterator[Comparison]:
        """A refusal is 403, 404 for a request without a route, or a closed connection, which the client's proxy
        reports as 502. The servers answer every request with 200."""
        ends = [(name, port) for name in self.servers for port in ports]
        cache = clock.Deadline(CACHE_SECONDS)
        with self.configured(objects, annotations):
            connections = evaluated(self.cluster, [BANK, SHOP, OFFICE])
            clock.pause(cache.left)
            replies = parallel_map(lambda client: self.send(client, ends), self.clients, workers=2)
        workloads = {
            str(workload): workload
            for tenant in connections.tenants
            for workload in tenant.workloads
        }
        for client, answers in zip(self.clients, replies, strict=True):
            for (name, port), reply in zip(ends, answers, strict=True):
                answer = connections.reachability.allows(
                    workloads[client], workloads[name], "TCP", port
                )
                # The client's proxy chose TCP, but the Server authorizes only HTTP, which a client may choose too.
                is_opaque = (name, str(port)) == ("bank/changing", annotations.get(OPAQUE_PORTS))
                if reply.exit_code == UNSUPPORTED_PROTOCOL or (
                    is_opaque and answer and reply.is_closed
                ):
                    print(f"not compared: {case}, {client} to {name}:{port}: {reply}")  # noqa: T201 - the figures
                    continue
                assert reply.status in {200, 403, 404, 502} or reply.is_closed, (
                    case,
                    client,
                    name,
                    port,
                    reply,
                )
                yield f"{case}, {client} to {name}:{port} ({reply}):", answer, reply.status == 200


def pod(
    cluster: Cluster, path: str, annotations: Mapping[str, str], *, serves: bool = False
) -> Object:
    home, name = path.split("/")
    cluster.apply(
        [
            {
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": name, "namespace": home},
            }
        ]
    )
    container: Object = {
        "name": "main",
        "image": probe_pods.image_of(cluster),
        "args": ["porter" if serves else "pause"],
    }
    if serves:
        container["env"] = [
            {"name": f"SERVE_PORT_{port}", "value": name} for port in (*PORTS, MARKER, UNDECLARED)
        ]
        container["ports"] = [
            {"name": f"http-{port}", "containerPort": port} for port in (*PORTS, MARKER)
        ]
        container["startupProbe"] = {
            "httpGet": {"path": HEALTH, "port": PORTS[0]},
            "periodSeconds": 2,
            "failureThreshold": 200,
        }
    metadata = {
        "name": name,
        "labels": {"app": name},
        "annotations": {INJECT: "enabled", **annotations},
    }
    spec = {
        "containers": [container],
        "serviceAccountName": name,
        "terminationGracePeriodSeconds": 0,
    }
    return cluster.resource("v1", "Pod").create({"metadata": metadata, "spec": spec}, home)


def ready(cluster: Cluster, pods: Sequence[Object]) -> dict[str, Object]:
    running = helper_pods.wait_for(
        cluster, pods, what="the pods are ready", timeout=TIMEOUT, interval=1
    )
    return {f"{each['metadata']['namespace']}/{name_of(each)}": each for each in running}


@contextmanager
def running(cluster: Cluster) -> Iterator[Tenants]:
    """The default policy is ``cluster-authenticated`` in the cluster, and ``deny`` in the bank."""
    cluster.apply([namespace(BANK, annotations={DEFAULT_POLICY: "deny"}), namespace(SHOP)])
    try:
        unmeshed = {INJECT: "disabled"}
        settings = {"bank/teller": {}, "shop/web": {}, "shop/outsider": unmeshed}
        pods = [pod(cluster, path, annotations) for path, annotations in settings.items()]
        clients = ready(cluster, [*pods, *cluster.resource("v1", "Pod").list(OFFICE)])
        subnets = ",".join(
            f"{clients[name]['status']['podIP']}/32" for name in ("shop/web", "shop/outsider")
        )
        settings = {
            "bank/ledger": {},
            "bank/changing": {DEFAULT_POLICY: "all-unauthenticated"},
            "bank/skipping": {SKIPPED_PORTS: "8002,8011-8012", f"{SETTING}skip-subnets": subnets},
            "bank/plain": unmeshed,
            "shop/catalog": {},
        }
        servers = ready(
            cluster,
            [
                pod(cluster, path, annotations, serves=True)
                for path, annotations in settings.items()
            ],
        )
        yield Tenants(cluster, clients, servers)
    finally:
        for name in (BANK, SHOP):
            cluster.delete_namespace(name)


def chosen_cases(tenants: Tenants) -> Iterator[Comparison]:
    """Each Server has a port of its own, so that one set of policies has many cases."""
    web, outsider, servers = (
        account("web", SHOP),
        tenants.address("shop/outsider"),
        [*map(server, PORTS)],
    )
    yield from tenants.compare("default policies", [], PORTS[:2])
    for value in (*ACCESS_POLICIES, "misspelled"):
        annotations = {DEFAULT_POLICY: value, IDENTITY_PORTS: "8003", OPAQUE_PORTS: "8004"}
        yield from tenants.compare(
            f"the pod's default policy is {value}", [], [8001, 8003, 8004], annotations
        )
    yield from tenants.compare(
        "an annotation after the start", [], [8001], {DEFAULT_POLICY: "deny", SKIPPED_PORTS: "8001"}
    )

    objects = [
        server(port, accessPolicy=access)
        for port, access in zip(PORTS, ACCESS_POLICIES, strict=False)
    ]
    objects += [
        server("http-8007"),
        server(8008, podSelector={"matchLabels": {"app": "ledger"}}, accessPolicy="audit"),
    ]
    objects += [server(8009, "first"), server(8009, "second", accessPolicy="audit")]
    yield from tenants.compare("accessPolicy", objects, PORTS[:9], {IDENTITY_PORTS: "8002-8004"})

    requirements: list[list[Object]] = [
        [],
        [web],
        [web],
        [account("web")],
        [mesh_tls(identities=["*"])],
        [
            mesh_tls(
                identities=[
                    f"*.{BANK}.{SUFFIX}",
                    f"web.{SHOP}.serviceaccount.identity.linkerd.other.example",
                ]
            )
        ],
        [mesh_tls(SHOP, identityRefs=[account("web")])],
        [mesh_tls(identityRefs=[{"kind": "Namespace", "name": SHOP}])],
        [network("10.244.0.0/16", outsider)],
        [web, network(tenants.address("bank/teller"))],
        [reference(mesh_tls(identities=["*"]))],
    ]
    objects = [
        obj
        for target, required in zip(servers, requirements, strict=False)
        for obj in authorization(target, *required)
    ]
    yield from tenants.compare("authentications", [*servers, *objects], PORTS[:11])
    yield from tenants.compare(
        "a policy for the namespace", [servers[0], *authorization(None, web)], [8001, 8003]
    )

    objects = [
        server_authorization({"name": "port-8001"}, unauthenticated=True),
        server_authorization(
            {"name": "port-8003"}, unauthenticated=True, networks=[{"cidr": "0.0.0.0/0"}]
        ),
        server_authorization(
            {"name": "port-8004"}, meshTLS={"serviceAccounts": [{"name": "teller"}]}
        ),
        server_authorization(
            {"selector": {"matchLabels": {"name": "port-8005"}}}, meshTLS={"identities": ["*"]}
        ),
    ]
    yield from tenants.compare(
        "ServerAuthorization", [*servers, *objects], [8001, 8003, 8004, 8005, 8006]
    )

    protocols = [
        "unknown",
        "unknown",
        "HTTP/1",
        "opaque",
        "TLS",
        "gRPC",
        "gRPC",
        "unknown",
        "unknown",
        "HTTP/1",
    ]
    servers = [
        server(port, proxyProtocol=protocol)
        for port, protocol in zip(PORTS, protocols, strict=False)
    ]
    routes = [route(parent) for parent in servers[:6]]
    routes[2] = route(servers[2], group=GATEWAY_API)
    routes += [route(parent, "GRPCRoute", GATEWAY_API) for parent in servers[6:8]]
    routes += [{**route(servers[8], group=GATEWAY_API)}, route(servers[9])]
    routes[8]["spec"]["parentRefs"][0]["group"] = GATEWAY_API
    objects = [obj for each in routes for obj in authorization(each, web)]
    conflicting = route(servers[9], "GRPCRoute", GATEWAY_API)
    yield from tenants.compare(
        "routes", [*servers, conflicting, *routes, *objects], PORTS[:10], {OPAQUE_PORTS: "8001"}
    )


def random_policies(random: Random, tenants: Tenants, ports: Sequence[int]) -> list[Object]:
    addresses = [tenants.address(name) for name in tenants.clients]
    patterns = [
        "*",
        f"*.{SUFFIX}",
        f"*.{BANK}.{SUFFIX}",
        f"web.{SHOP}.{SUFFIX}",
        f"*.web.{SHOP}.{SUFFIX}",
        f"web.{BANK}.{SUFFIX}",
    ]
    accounts = [account("web", SHOP), account("web"), account("teller"), account("outsider", SHOP)]

    def some_network() -> Object:
        return (
            network(random.choice(addresses))
            if random.random() < 0.4
            else network("10.244.0.0/16", random.choice(addresses))
        )

    def requirements() -> list[Object]:
        identities = [
            random.choice(accounts),
            mesh_tls(identities=random.sample(patterns, 2)),
            mesh_tls(
                random.choice([BANK, SHOP]),
                identityRefs=[random.choice([*accounts, {"kind": "Namespace", "name": BANK}])],
            ),
        ]
        return [
            *random.sample(identities, random.random() < 0.7),
            *([some_network()] if random.random() < 0.4 else []),
        ]

    # A policy for the namespace must not authorize the client of `MARKER`.
    objects = authorization(None, account("web", SHOP)) if random.random() < 0.25 else []
    for port in random.sample(ports, len(ports) - 1):
        apps = {"key": "app", "operator": random.choice(["In", "NotIn"]), "values": ["ledger"]}
        target = server(
            random.choice([port, f"http-{port}"]),
            podSelector=random.choice([{}, {}, {"matchExpressions": [apps]}]),
            accessPolicy=random.choice(["deny"] * 8 + [*ACCESS_POLICIES]),
            proxyProtocol=random.choice(["unknown", "HTTP/1", "opaque"]),
        )
        objects.append(target)
        if random.random() < 0.5:
            objects += authorization(target, *requirements())
        if random.random() < 0.4:
            objects += [
                child := route(target, group=random.choice([GROUP, GATEWAY_API])),
                *authorization(child, *requirements()),
            ]
        if random.random() < 0.3:
            client: Object = random.choice(
                [{"unauthenticated": True}, {"meshTLS": {"identities": random.sample(patterns, 1)}}]
            )
            objects.append(
                server_authorization(
                    {"name": name_of(target)},
                    **client,
                    **random.choice([{}, some_network()["spec"]]),
                )
            )
    return objects


def generated_cases(tenants: Tenants, seeds: range) -> Iterator[Comparison]:
    for seed in seeds:
        random, ports = Random(seed), PORTS[2:6]  # noqa: S311 - test data
        annotations = {key: str(random.choice(ports)) for key in (IDENTITY_PORTS, OPAQUE_PORTS)}
        annotations[DEFAULT_POLICY] = random.choice(ACCESS_POLICIES)
        yield from tenants.compare(
            f"seed {seed}", random_policies(random, tenants, ports), ports, annotations
        )
