"""Sets of Calico policies: from short texts, and from seeds. They select only pods in namespaces with a team."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.objects import Object
from tests.kind.add_ons.policy_packets import APPS, TEAMS

CALICO = "crd.projectcalico.org/v1"
OTHER_KINDS = {
    "Kubernetes": ("networking.k8s.io/v1", "NetworkPolicy"),
    "ClusterNetworkPolicy": ("policy.networking.k8s.io/v1alpha2", "ClusterNetworkPolicy"),
    "Service": ("v1", "Service"),
}


def build(kind: str, path: str, spec: Object) -> Object:
    """``path`` is ``NAMESPACE/NAME`` or ``NAME``. A network set has its name as the label ``set``."""
    (version, kind), (namespace, _, name) = (
        OTHER_KINDS.get(kind, (CALICO, kind)),
        path.rpartition("/"),
    )
    metadata: Object = (
        {"name": name, "labels": {"set": name}} if kind.endswith("Set") else {"name": name}
    )
    if version == CALICO and kind.endswith("NetworkPolicy") and "Kubernetes" not in kind:
        types = [direction for direction in ("Ingress", "Egress") if direction.lower() in spec]
        spec = {"types": types, **({} if namespace else {"namespaceSelector": "has(team)"}), **spec}
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def parse(text: str, namespaces: Sequence[str]) -> list[Object]:
    """Each part between semicolons is ``KIND PATH SPEC``. ``$shop`` and ``$bank`` are the namespaces."""
    for team, namespace in zip(TEAMS, namespaces, strict=True):
        text = text.replace(f"${team}", namespace)
    parts = (part.split(maxsplit=2) for part in text.split(";"))
    return [build(kind, path, yaml_io.load(f"{{{spec}}}")) for kind, path, spec in parts]


def _selector(random: Random) -> str:
    app, second = random.sample(APPS, 2)
    simple = [
        f"app == '{app}'",
        f"app != '{app}'",
        f"app in {{'{app}', '{second}'}}",
        f"app not in {{'{app}'}}",
    ]
    simple += [
        "all()",
        "has(app)",
        "!has(canary)",
        f"app starts with '{app[0]}'",
        "app ends with 'b'",
    ]
    simple += [f"app contains '{app[1]}'", f"projectcalico.org/serviceaccount == '{app}'"]
    left, right = random.sample(simple, 2)
    return random.choice([left, left, left, f"{left} || {right}", f"{left} && !({right})"])


def _namespaces(random: Random, namespaces: Sequence[str]) -> str:
    team, name = random.choice(TEAMS), random.choice(namespaces)
    return random.choice(
        [
            f"team == '{team}'",
            f"projectcalico.org/name == '{name}'",
            f"has(team) && team != '{team}'",
        ]
    )


def _peer(random: Random, namespaces: Sequence[str], addresses: Sequence[str]) -> Object:
    app, nets = random.choice(APPS), [f"{address}/32" for address in random.sample(addresses, 3)]
    scopes = [_namespaces(random, namespaces), "all()", "global()"]
    fields: list[Object] = [
        {"selector": _selector(random)},
        {"notSelector": _selector(random)},
        {"namespaceSelector": random.choices(scopes, [4, 2, 1])[0]},
        {"serviceAccounts": random.choice([{"names": [app]}, {"selector": f"role != '{app}'"}])},
        {random.choice(["selector", "notSelector"]): "has(set)"},
        {random.choice(["nets", "notNets"]): nets},
    ]
    chosen = random.choices(fields, [3, 2, 4, 2, 1, 1], k=random.randint(0, 2))
    return {key: value for field in chosen for key, value in field.items()}


def _rule(random: Random, direction: str, peer: Object) -> Object:
    rule: Object = {
        "action": random.choices(["Allow", "Deny", "Pass"], [3, 1, 1])[0],
        "destination": {},
    }
    rule["source" if direction == "ingress" else "destination"] = peer
    rule |= random.choice(
        [{}, {}, {"notProtocol": "UDP"}, *({"protocol": each} for each in ("TCP", "TCP", 17))]
    )
    if "protocol" in rule and random.random() < 0.7:
        ports = random.sample([8080, 8081, "8000:8080", "p-tcp-8081"], random.randint(1, 2))
        rule["destination"][random.choice(["ports", "ports", "notPorts"])] = ports
    return rule


def generate(seed: int, namespaces: Sequence[str], addresses: Sequence[str]) -> list[Object]:
    """Returns two tiers, a network set with some of the pods' ``addresses``, and three to six policies."""
    random = Random(seed)  # noqa: S311 - the cases must be reproducible
    objects = [
        build("Tier", name, {"order": order, "defaultAction": random.choice(["Deny", "Pass"])})
        for name, order in (("first", 100), ("second", random.choice([50, 100, 2_000_000])))
    ]
    kind, path = random.choice(
        [("GlobalNetworkSet", "some"), ("NetworkSet", f"{random.choice(namespaces)}/some")]
    )
    objects.append(build(kind, path, {"nets": random.sample(addresses, 2)}))
    kinds = ["NetworkPolicy", "GlobalNetworkPolicy", "Kubernetes", "StagedNetworkPolicy"]
    for order in random.sample([-1, 0.5, 10, 999, 1001, 5000, None], random.randint(3, 6)):
        kind, path = (
            random.choices(kinds, [5, 3, 2, 1])[0],
            f"{random.choice(namespaces)}/seed-{seed}-{len(objects)}",
        )
        if kind == "Kubernetes":
            peer = {"namespaceSelector": {"matchLabels": {"team": random.choice(TEAMS)}}}
            rules = [
                {"from": [random.choice([peer, {"podSelector": {}}])], "ports": [{"port": 8080}]}
            ]
            objects.append(build(kind, path, {"podSelector": {}, "ingress": rules}))
            continue
        spec: Object = {
            "tier": random.choice(["default", "default", "first", "second"]),
            "selector": _selector(random),
        }
        spec |= {} if order is None else {"order": order}
        spec |= (
            {"serviceAccountSelector": f"role != '{random.choice(APPS)}'"}
            if random.random() < 0.2
            else {}
        )
        if kind == "GlobalNetworkPolicy":
            path, spec["namespaceSelector"] = (
                path.partition("/")[2],
                _namespaces(random, namespaces),
            )
        for direction in random.choice(
            [["ingress"], ["ingress"], ["egress"], ["ingress", "egress"]]
        ):
            peers = [_peer(random, namespaces, addresses) for _ in range(random.randint(1, 4))]
            spec[direction] = [_rule(random, direction, peer) for peer in peers]
        objects.append(build(kind, path, spec))
    return objects
