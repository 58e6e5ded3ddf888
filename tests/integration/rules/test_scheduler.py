"""Taints, node affinity and spread: where we say that a pod fits, the scheduler places it."""

from __future__ import annotations

from functools import partial
from random import Random

from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.integration.rules.helpers.control_plane import ControlPlane, manifest, pod_of, workload

EFFECTS = ["NoSchedule", "NoExecute", "PreferNoSchedule"]
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def node(
    name: str, labels: dict[str, str], taints: list[Object] | None = None, pods: int = 1000
) -> Object:
    return manifest("Node", name, "", {HOSTNAME: name, **labels}, taints=taints) | {
        "status": {"capacity": {"pods": pods}}
    }


def deployment(name: str, namespace: str, replicas: int, **pod: object) -> Workload:
    scheduled = {"schedulerName": "default-scheduler", **pod}
    return Workload(workload("Deployment", name, namespace, scheduled, replicas=replicas))


def placed(plane: ControlPlane, cases: list[Workload]) -> list[bool | None]:
    """Whether all pods of each workload have a node."""
    decisions: dict[str, list[bool | None]] = {}
    for pod in plane.by_name("Pod", cases[0].namespace).values():
        decision = "nodeName" in pod["spec"] if pod["status"].get("conditions") else None
        decisions.setdefault(pod["metadata"]["labels"]["app"], []).append(decision)
    return [None if None in decisions[case.name] else all(decisions[case.name]) for case in cases]


def schedule(plane: ControlPlane, rule: str, cases: list[Workload], fits: list[bool]) -> None:
    plane.create(pod_of(case.obj, number) for case in cases for number in range(case.replicas))
    plane.compare(
        rule, [(case.replicas, case.pod) for case in cases], fits, partial(placed, plane, cases)
    )


def test_taints_and_node_affinity(plane: ControlPlane, random: Random) -> None:
    """A node is room for a workload exactly where the scheduler puts its pod there."""

    def keys() -> list[str]:
        return random.sample("ab", random.randint(0, 2))

    def taint(key: str) -> Object:
        return {"key": key, "value": random.choice(["", "1"]), "effect": random.choice(EFFECTS)}

    def toleration(key: str) -> Object:
        exists = {"key": random.choice([key, key, ""]), "operator": "Exists"}
        return {**random.choice([taint(key), exists]), "effect": random.choice(["", "", *EFFECTS])}

    def expression(key: str) -> Object:
        operator = random.choice(["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"])
        return {
            "key": key,
            "operator": operator,
            "values": [] if "Exist" in operator else [random.choice("123")],
        }

    def term(host: str) -> Object:
        by_name = {
            "key": "metadata.name",
            "operator": random.choice(["In", "NotIn"]),
            "values": [host],
        }
        return {
            "matchExpressions": [*map(expression, keys())],
            "matchFields": [by_name] * (random.random() < 0.2),
        }

    nodes = [
        node(f"n{n}", {key: random.choice("123x") for key in keys()}, [*map(taint, keys())])
        for n in range(20)
    ]
    plane.create(nodes)
    namespace, cases = plane.namespace(), []
    for n in range(200):
        host = random.choice(nodes)["metadata"]["name"]
        terms = [term(host) for _ in range(random.choice([0, 0, 1, 2]))]
        affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": terms}}} if terms else {}
        tolerations = [*map(toleration, keys())]
        cases.append(
            deployment(
                f"p{n}",
                namespace,
                1,
                nodeSelector={HOSTNAME: host},
                tolerations=tolerations,
                affinity=affinity,
            )
        )
    inventory = Inventory(cases, nodes=nodes)
    schedule(
        plane,
        "taints and node affinity",
        cases,
        [bool(inventory.room(case, HOSTNAME)) for case in cases],
    )


def spread_workload(random: Random, name: str, namespace: str, pool: str) -> Workload:
    """A workload on the nodes of a pool, with one constraint over zones that may or may not bind."""
    selectors: list[Object | None] = [
        *[{"matchLabels": {"app": name}}] * 6,
        {"matchLabels": {"app": "other"}},
        None,
    ]
    constraint: Object = {"topologyKey": ZONE, "labelSelector": random.choice(selectors)}
    pod: Object
    if random.random() < 0.35:
        constraint["namespaces"] = random.choice([[], [], [namespace], ["elsewhere"]])
        if random.random() < 0.3:
            by_name = {"kubernetes.io/metadata.name": random.choice([namespace, "elsewhere"])}
            constraint["namespaceSelector"] = {"matchLabels": random.choice([{}, by_name])}
        pod = {"affinity": {"podAntiAffinity": {REQUIRED: [constraint]}}}
    else:
        constraint |= {
            "maxSkew": random.choice([1, 1, 1, 2]),
            "whenUnsatisfiable": random.choice(["DoNotSchedule"] * 5 + ["ScheduleAnyway"]),
            "nodeTaintsPolicy": random.choice(["Honor", "Honor", "Ignore", None]),
        }
        if random.random() < 0.2:
            constraint |= {
                "labelSelector": {},
                "matchLabelKeys": random.choice([[], ["app"], ["absent"]]),
            }
        if constraint["whenUnsatisfiable"] == "DoNotSchedule" and random.random() < 0.4:
            constraint["minDomains"] = random.randint(2, 3)
        pod = {"topologySpreadConstraints": [constraint]}
    return deployment(name, namespace, random.randint(2, 3), nodeSelector={"pool": pool}, **pod)


def test_binding_spread(plane: ControlPlane, random: Random) -> None:
    """Of two zones one is full. The scheduler puts all replicas into the other exactly where AVL-SPR-001 fails."""
    nodes = [
        node(f"half-{pods}", {"pool": "half", ZONE: f"half-{pods}"}, pods=pods)
        for pods in (0, 1000)
    ]
    for obj in nodes:  # in order, so that the scheduler never knows the free zone alone
        plane.create([obj])
    namespace = plane.namespace()
    cases = [spread_workload(random, f"b{n}", namespace, "half") for n in range(100)]
    results = spread.spread_constraints(Inventory(cases, nodes=nodes))
    # The first rollout has no old pods that a constraint could count.
    colocated = [
        r.is_failed and r.code != "spread-counts-old-pods:zone"
        for r in results
        if r.subject.endswith("zones")
    ]
    schedule(plane, "spread: binding", cases, colocated)


def test_replacement_after_a_loss(plane: ControlPlane, random: Random) -> None:
    """With one zone unreachable all replicas have a node exactly where AVL-SPR-002 passed before the loss."""

    def nodes(taints: list[Object]) -> list[Object]:
        return [
            node(f"z{size}-{n}", {"pool": f"z{size}", ZONE: f"z{size}-{n}"}, None if n else taints)
            for size in (2, 3, 4)
            for n in range(size)
        ]

    # The lost zone first.
    for obj in nodes([{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]):
        plane.create([obj])
    namespace = plane.namespace()
    cases = [
        spread_workload(random, f"r{n}", namespace, f"z{random.randint(2, 4)}") for n in range(100)
    ]
    results = replacements.replaceable(Inventory(cases, nodes=nodes([])))
    schedule(plane, "spread: replacement", cases, [result.is_passed for result in results])
