"""Seeded sets of Cilium policies."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from pytest_k8sha.core.kubernetes.objects import Object
from tests.kind.add_ons.policy_packets import APPS, TEAMS

NAMESPACE = "k8s:io.kubernetes.pod.namespace"
TEAM = "k8s:io.cilium.k8s.namespace.labels.team"
ACCOUNT = "io.cilium.k8s.policy.serviceaccount"


def _selector(random: Random, namespaces: Sequence[str], *, peer: bool) -> Object:
    app, namespace = random.choice(APPS), random.choice(namespaces)
    own: list[Object] = [
        {},
        {},
        {"matchLabels": {"app": app}},
        {"matchLabels": {"k8s:app": app}},
        {"matchLabels": {ACCOUNT: app}},
        {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": [app]}]},
    ]
    others: list[Object] = [
        {"matchLabels": {NAMESPACE: namespace}},
        {"matchLabels": {NAMESPACE.removeprefix("k8s:"): namespace, "app": app}},
        {"matchLabels": {TEAM: random.choice(TEAMS)}},
        {"matchExpressions": [{"key": NAMESPACE, "operator": "Exists"}]},
        {"matchExpressions": [{"key": NAMESPACE, "operator": "NotIn", "values": [namespace]}]},
        {"matchExpressions": [{"key": "canary", "operator": "DoesNotExist"}]},
    ]
    return random.choice(own + others if peer else own)


def _rule(random: Random, namespaces: Sequence[str], prefix: str) -> Object:
    peers: list[Object] = [
        *(
            {f"{prefix}Endpoints": [_selector(random, namespaces, peer=True) for _ in range(n)]}
            for n in (1, 1, 1, 1, 2, 2)
        ),
        {f"{prefix}Entities": [random.choice(["all", "cluster", "world", "host", "remote-node"])]},
        {f"{prefix}CIDR": [random.choice(["10.244.0.0/16", "0.0.0.0/0"])]},
        {},
    ]
    ports: list[Object] = [
        {"port": "8080", "protocol": "TCP"},
        {"port": "8080"},
        {"port": "8081", "protocol": "ANY"},
        {"port": "8000", "endPort": 8080, "protocol": "TCP"},
        {"port": "0", "protocol": "UDP"},
        *([{"port": "p-tcp-8081", "protocol": "TCP"}] if prefix == "from" else []),
    ]
    return random.choice(peers) | random.choice(
        [{}, {"toPorts": [{"ports": [random.choice(ports)]}]}]
    )


def generate(seed: int, namespaces: Sequence[str]) -> list[Object]:
    """Returns two to four policies. Those for the whole cluster select only pods in ``namespaces``."""
    random, policies = Random(seed), list[Object]()  # noqa: S311 - the cases must be reproducible
    for number in range(random.randint(2, 4)):
        metadata = {"name": f"seed-{seed}-{number}", "namespace": random.choice(namespaces)}
        kind = random.choices(
            ["CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy", "NetworkPolicy"], [5, 2, 1]
        )[0]
        if kind == "NetworkPolicy":
            peer = {"namespaceSelector": {"matchLabels": {"team": random.choice(TEAMS)}}}
            spec = {"podSelector": {}, "ingress": [{"from": [peer], "ports": [{"port": 8080}]}]}
            policies.append(
                {
                    "apiVersion": "networking.k8s.io/v1",
                    "kind": kind,
                    "metadata": metadata,
                    "spec": spec,
                }
            )
            continue
        selector = _selector(random, namespaces, peer=kind != "CiliumNetworkPolicy")
        if kind != "CiliumNetworkPolicy":
            del metadata["namespace"]
            selector.setdefault("matchExpressions", []).append(
                {"key": NAMESPACE, "operator": "In", "values": [*namespaces]}
            )
        spec = {"endpointSelector": selector}
        for field in random.choices(
            ["ingress", "egress", "ingressDeny", "egressDeny"], [4, 3, 1, 1], k=2
        ):
            prefix = "from" if field.startswith("ingress") else "to"
            spec[field] = [_rule(random, namespaces, prefix) for _ in range(random.randint(1, 2))]
        if random.random() < 0.25:
            spec["enableDefaultDeny"] = {"ingress": False, "egress": random.random() < 0.5}
        policies.append(
            {"apiVersion": "cilium.io/v2", "kind": kind, "metadata": metadata, "spec": spec}
        )
    return policies
