"""Compares the evaluation of Istio's policies with requests through real proxies, on seeded random policies."""

from __future__ import annotations

import json
from collections.abc import Iterator
from random import Random

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.meshes.callers import CONTAINER, Caller
from pytest_k8sha.experiments.meshes.mesh import CALLERS, PORT, MeshService
from pytest_k8sha.experiments.meshes.testbed import OUTSIDER, Testbed
from pytest_k8sha.systems.istio.service_meshes import SECURITY, Istio
from tests.kind.add_ons.istio_rig import ROOT
from tests.kind.add_ons.service_meshes import Comparison, evaluated

METHODS, PATHS = ("GET", "POST", "PUT"), "/{a,b/x,other}"
"""One request for each case that the policies can tell apart. curl expands the braces."""


def random_policies(random: Random, service: MeshService, shop: str) -> list[Object]:
    bank, accounts = (
        service.namespace,
        [f"{shop}/{CALLERS[0]}", f"{service.namespace}/{CALLERS[0]}"],
    )
    principals = [
        f"cluster.local/ns/{shop}/sa/{CALLERS[0]}",
        f"cluster.local/ns/{bank}/*",
        f"*/sa/{CALLERS[1]}",
        "*",
    ]
    sources = {
        "principals": [*principals, f"other.example/ns/{shop}/sa/{CALLERS[0]}"],
        "namespaces": [shop, bank, "shop-*", "*"],
        "serviceAccounts": accounts,
        "ipBlocks": ["10.244.0.0/16", "10.96.0.0/16"],
    }
    operations = {
        "methods": ["GET", "POST", "*"],
        "paths": ["/a", "/b/*", "*"],
        "ports": [str(PORT), "9090"],
    }

    def condition(choices: dict[str, list[str]]) -> Object:
        field = random.choice([*choices])
        name = f"not{field[0].upper()}{field[1:]}" if random.random() < 0.3 else field
        return {name: random.sample(choices[field], random.randint(1, 2))}

    def rule() -> Object:
        parts = {
            "from": [{"source": condition(sources)} for _ in range(random.randint(1, 2))],
            "to": [{"operation": condition(operations) | condition(operations)}],
            "when": [{"key": "source.namespace", random.choice(["values", "notValues"]): [shop]}],
        }
        return {
            key: parts[key]
            for key, chance in (("from", 0.8), ("to", 0.5), ("when", 0.15))
            if random.random() < chance
        }

    objects = [
        service.object(
            SECURITY,
            "PeerAuthentication",
            {"mtls": {"mode": random.choice(["STRICT", "PERMISSIVE"])}},
        )
    ]
    for _ in range(random.randint(1, 3)):
        spec: Object = {
            "action": random.choice(["ALLOW", "ALLOW", "DENY"]),
            "rules": [rule() for _ in range(random.randint(1, 2))],
        }
        if app := random.choice(["", "server", "server", "other"]):
            spec["selector"] = {"matchLabels": {"app": app}}
        objects.append(service.object(SECURITY, "AuthorizationPolicy", spec, nonce("policy")))
        objects[-1]["metadata"]["namespace"] = random.choice([bank, bank, ROOT])
    return objects


def comparisons(cluster: Cluster, seeds: range) -> Iterator[Comparison]:
    bank, shop = (
        Testbed(Istio(), MeshService(cluster, nonce(name)), 60) for name in ("bank", "shop")
    )
    namespaces, origin = [bank.service.namespace, shop.service.namespace], bank.caller().origin
    with bank.running(["a"]), shop.running([], [*CALLERS, OUTSIDER]):
        for seed in seeds:
            policies = random_policies(Random(seed), bank.service, shop.service.namespace)  # noqa: S311 - test data
            _enforce(bank, policies, f"marker-{seed}-end")
            connections = evaluated(cluster, namespaces)
            workloads = [
                workload for tenant in connections.tenants for workload in tenant.workloads
            ]
            (server,) = (
                workload for workload in workloads if workload.pod.name == bank.server("a")
            )
            for source in (workload for workload in workloads if workload is not server):
                caller = Caller(cluster.client, source.pod.namespace.name, source.pod.name, origin)
                caller.send(3)  # an open connection keeps the earlier policies for one more request
                replies = [
                    reply for method in METHODS for reply in caller.send(method=method, path=PATHS)
                ]
                assert all(
                    reply.server or reply.is_denied or reply.is_closed for reply in replies
                ), replies
                answer = connections.reachability.allows(source, server, "TCP", PORT)
                yield (
                    f"seed {seed}, {source}: {json.dumps(policies)}",
                    answer,
                    any(reply.server for reply in replies),
                )


def _enforce(bank: Testbed, policies: list[Object], marker: str) -> None:
    """Applies the policies and then one without effect, and waits until the server's proxy has that."""
    service, rule = bank.service, {"to": [{"operation": {"ports": ["9"]}}]}
    bank.configure(policies)
    bank.configure(
        [
            *policies,
            service.object(
                SECURITY, "AuthorizationPolicy", {"action": "DENY", "rules": [rule]}, marker
            ),
        ]
    )
    command = ["curl", "--silent", "http://127.0.0.1:15000/config_dump?resource=dynamic_listeners"]

    def is_active() -> bool:
        dump = execute(
            service.cluster.client,
            bank.server("a"),
            service.namespace,
            command,
            container=CONTAINER,
        )
        return any(
            marker in str(listener.get("active_state"))
            for listener in json.loads(dump.stdout)["configs"]
        )

    eventually(is_active, what="the proxy has the policies", timeout=120, interval=0.3)
