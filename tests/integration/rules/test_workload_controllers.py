"""Budgets, evictions, rollouts and autoscalers: our arithmetic beside that of the controllers."""

from __future__ import annotations

import re
from collections.abc import Iterable
from random import Random
from typing import Any

from pytest_k8sha.checks.availability.disruptions.eviction import evict
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers, scale_down
from pytest_k8sha.core.clock import Deadline
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import is_observed
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.preflight import pod_risks
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    DEADLINE,
    ControlPlane,
    each,
    manifest,
    pod_of,
    workload,
)


def numbers(pattern: str, results: Iterable[Finding]) -> list[int]:
    """The number that each result tells the user."""
    return [int(re.findall(pattern, result.seen)[0]) for result in results]


def with_services(cases: list[Object]) -> Inventory:
    """The workloads, each with a Service: the rule skips a single replica that has none."""
    services = [
        manifest(
            "Service",
            meta["name"],
            meta["namespace"],
            selector=meta["labels"],
            ports=[{"port": 80}],
        )
        for meta in (case["metadata"] for case in cases)
    ]
    return Inventory([*map(Workload, cases)], services=services)


def amount(random: Random, least: int = 0) -> int | str:
    return random.randint(least, 5) if random.random() < 0.4 else f"{random.randint(least, 100)}%"


def bound(random: Random) -> Object:
    return (
        {}
        if random.random() < 0.05
        else {random.choice(["minAvailable", "maxUnavailable"]): amount(random)}
    )


def replica_sets(
    plane: ControlPlane, namespace: str, sizes: Iterable[int]
) -> tuple[list[Object], list[Object]]:
    """ReplicaSets of these sizes, and their pods."""
    owners = plane.create(
        workload("ReplicaSet", f"app-{n}", namespace, replicas=size) for n, size in enumerate(sizes)
    )
    return owners, plane.create(
        pod_of(owner, n) for owner in owners for n in range(owner["spec"]["replicas"])
    )


def test_budgets(plane: ControlPlane, random: Random) -> None:
    """A budget over one workload or several allows as many disruptions as AVL-PDB-002 says."""
    namespace = plane.namespace()
    owners, pods = replica_sets(plane, namespace, [1, 2, 3, 7, 12])
    plane.make_ready(pods)
    cases = []
    for n in range(300):
        names = [owner["metadata"]["name"] for owner in random.sample(owners, random.randint(1, 3))]
        expression = {
            "key": "app",
            "operator": random.choice(["In", "In", "NotIn"]),
            "values": names,
        }
        selectors: list[Object] = [
            {"matchExpressions": [expression]},
            {"matchLabels": {"app": names[0]}},
            {},
        ]
        selector = random.choice(selectors)
        cases.append(
            manifest(
                "PodDisruptionBudget", f"b{n:03}", namespace, selector=selector, **bound(random)
            )
        )
    plane.create(cases)
    plane.compare(
        "budgets: disruptions allowed",
        cases,
        numbers(
            r"allows (\d+) to be evicted",
            budgets.satisfiable(Inventory([*map(Workload, owners)], budgets=cases)),
        ),
        lambda: [
            budget["status"]["disruptionsAllowed"] if is_observed(budget) else None
            for budget in plane.by_name("PodDisruptionBudget", namespace).values()
        ],
    )


def test_evictions(plane: ControlPlane, random: Random) -> None:
    """The preflight names a budget exactly where the eviction of a ready pod is refused, also beside pods that are not
    ready or are being deleted."""
    namespace = plane.namespace()
    owners, pods = replica_sets(plane, namespace, [random.randint(1, 5) for _ in range(25)])
    targets = [pod for pod in pods if pod["metadata"]["name"].endswith("-0")]
    siblings = [pod for pod in pods if pod not in targets]
    plane.make_ready([*targets, *random.sample(siblings, len(siblings) * 4 // 5)])
    for pod in random.sample(siblings, 8):
        plane.patch(pod, {"metadata": {"finalizers": ["example.com/stay"]}})
        plane.resource("Pod").delete(pod["metadata"]["name"], namespace)
    pods = plane.resource("Pod").list(namespace)
    created = plane.create(
        manifest(
            "PodDisruptionBudget",
            owner["metadata"]["name"],
            namespace,
            selector=owner["spec"]["selector"],
        )
        for owner in owners
    )

    def is_refused(pod: Object) -> bool:
        try:
            evict(plane.cluster, pod, Deadline(DEADLINE))
        except ApiError as error:
            if error.status != 429:
                raise
            return True
        return False

    for _ in range(8):
        bounds = [{"minAvailable": None, "maxUnavailable": None, **bound(random)} for _ in created]
        each(
            lambda pair: plane.patch(pair[0], {"spec": pair[1]}), zip(created, bounds, strict=True)
        )
        counted = eventually(
            lambda: plane.resource("PodDisruptionBudget").list(namespace),
            accept=lambda listed: all(map(is_observed, listed)),
            timeout=DEADLINE,
        )
        ours = [
            bool(pod_risks(pods, counted, [pod["metadata"]["uid"]])["budget"]) for pod in targets
        ]
        plane.compare("evictions", bounds, ours, lambda: each(is_refused, targets))


def test_rollouts_of_deployments(plane: ControlPlane, random: Random) -> None:
    """While no new pod gets ready, the controller keeps as many old ones as AVL-WRK-006 says."""
    namespace = plane.namespace()
    cases = []
    for n in range(120):
        fences = {"maxUnavailable": amount(random, 1), "maxSurge": amount(random, 1)}
        fences[random.choice([*fences])] = random.choice([0, "0%", "5%", amount(random)])
        strategy = {
            "rollingUpdate": {
                name: value for name, value in fences.items() if random.random() < 0.85
            }
        }
        replicas = random.choice([1, 2, 3, random.randint(4, 60)])
        cases.append(
            workload("Deployment", f"d{n:03}", namespace, replicas=replicas, strategy=strategy)
        )

    def create_old_version(deployment: Object) -> None:
        name, replicas = deployment["metadata"]["name"], deployment["spec"]["replicas"]
        old = workload("ReplicaSet", name, namespace, {"hostname": "old"}, replicas=replicas)
        plane.resource("ReplicaSet").create(old)
        status = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), replicas)
        plane.patch(old, {"status": status}, subresource="status")

    def kept() -> list[Any]:
        deployments, sets = (
            plane.by_name("Deployment", namespace),
            plane.by_name("ReplicaSet", namespace),
        )
        return [
            sets[name]["spec"]["replicas"] if is_observed(obj) else None
            for name, obj in deployments.items()
        ]

    each(create_old_version, cases)
    plane.create(cases)
    ours = numbers(r"leaves (\d+) serving", updates.rollout(with_services(cases)))
    plane.compare("rollouts of Deployments", cases, ours, kept)


def test_rollouts_of_stateful_sets(plane: ControlPlane, random: Random) -> None:
    """While no new pod gets ready, the controller replaces as many as AVL-WRK-006 says. Each case needs its pods."""
    namespace = plane.namespace()
    cases = [
        workload(
            "StatefulSet",
            f"s{n:02}",
            namespace,
            replicas=random.randint(1, 5),
            podManagementPolicy="Parallel",
            updateStrategy={"rollingUpdate": {"maxUnavailable": amount(random, 1)}},
        )
        for n in range(30)
    ]
    plane.create(cases)
    total = sum(case["spec"]["replicas"] for case in cases)

    def pods() -> list[Object]:
        return [*plane.by_name("Pod", namespace).values()]

    def ready() -> int:
        return sum(
            obj["status"]["availableReplicas"]
            for obj in plane.by_name("StatefulSet", namespace).values()
        )

    plane.make_ready(
        eventually(pods, accept=lambda listed: len(listed) == total, timeout=DEADLINE, interval=0.5)
    )
    eventually(ready, accept=lambda count: count == total, timeout=DEADLINE, interval=0.5)
    each(
        lambda case: plane.patch(
            case, {"spec": {"template": {"metadata": {"labels": {"new": "yes"}}}}}
        ),
        cases,
    )

    def replaced() -> list[int]:
        old = [
            pod["metadata"]["labels"]["app"]
            for pod in pods()
            if "new" not in pod["metadata"]["labels"]
        ]
        return [case["spec"]["replicas"] - old.count(case["metadata"]["name"]) for case in cases]

    ours = numbers(r"stops (\d+) of", updates.rollout(with_services(cases)))
    plane.compare("rollouts of StatefulSets", cases, ours, replaced)


def serve_metrics(plane: ControlPlane) -> None:
    """The API of a metrics server as a custom resource, whose objects the test writes."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = manifest(
        "CustomResourceDefinition",
        "pods.metrics.k8s.io",
        group="metrics.k8s.io",
        scope="Namespaced",
        names={"plural": "pods", "kind": "PodMetrics"},
        versions=[{"name": "v1beta1", "served": True, "storage": True, "schema": schema}],
    )
    definition["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, for a test"}
    plane.cluster.await_kinds(plane.create([definition]))


def autoscaled(random: Random, name: str, namespace: str) -> tuple[Object, Object]:
    """A Deployment at the maximum of its autoscaler, and the autoscaler, whose policies allow one step."""

    def resources(size: str) -> Object:
        names = random.sample(["cpu", "memory"], random.choice([0, 1, 2, 2, 2]))
        return {random.choice(["requests", "limits"]): dict.fromkeys(names, size)}

    main, helper = (
        {**CONTAINER, "name": called, "resources": resources("1")} for called in ("main", "helper")
    )
    positions: list[Object] = [
        {},
        {"containers": [main, helper]},
        {"initContainers": [helper]},
        {"initContainers": [{**helper, "restartPolicy": "Always"}]},
    ]
    pod = {"containers": [main], **random.choice(positions)}
    if random.random() < 0.3:
        pod["resources"] = resources("4")
    utilization, value = (
        {"type": "Utilization", "averageUtilization": 50},
        {"type": "AverageValue", "averageValue": "1"},
    )
    source = {
        "name": random.choice(["cpu", "memory"]),
        "target": random.choice([utilization] * 4 + [value]),
    }
    metrics: list[list[Object]] = [
        [],
        [{"type": "Resource", "resource": source}],
        [
            {
                "type": "ContainerResource",
                "containerResource": {**source, "container": random.choice(["main", "helper"])},
            }
        ],
    ]
    policies = [
        {"type": "Percent", "value": random.randrange(10, 101, 10), "periodSeconds": 1800},
        {"type": "Pods", "value": random.randint(1, 20), "periodSeconds": 1800},
    ]
    rules = {
        "stabilizationWindowSeconds": random.choice([0, 0, 0, 0, 1800]),
        "selectPolicy": random.choice(["Max", "Max", "Min", "Min", "Disabled"]),
        "policies": random.sample(policies, random.randint(1, 2)),
    }
    replicas = random.choice([random.randint(4, 40), random.randrange(10, 101, 10)])
    return workload("Deployment", name, namespace, pod, replicas=replicas, paused=True), manifest(
        "HorizontalPodAutoscaler",
        name,
        namespace,
        scaleTargetRef={"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
        minReplicas=random.randint(2, 3),
        maxReplicas=replicas,
        metrics=random.choice(metrics),
        behavior={"scaleDown": rules},
    )


def idle_metrics(deployment: Workload) -> Object:
    running = [*deployment.containers, *deployment.sidecars]
    return manifest(
        "PodMetrics", f"{deployment.name}-0", deployment.namespace, deployment.labels
    ) | {
        "timestamp": "2020-01-02T00:00:00Z",
        "window": "30s",
        "containers": [
            {"name": container["name"], "usage": {"cpu": "0", "memory": "0"}}
            for container in running
        ],
    }


def test_autoscalers(plane: ControlPlane, random: Random) -> None:
    """An autoscaler is active where AVL-HPA-001 passes; without load it keeps the replicas that AVL-HPA-003 says."""
    serve_metrics(plane)
    namespace = plane.namespace()
    cases = [autoscaled(random, f"a{n:03}", namespace) for n in range(120)]
    deployments = [Workload(deployment) for deployment, _ in cases]
    for deployment, scaler in cases[:5]:  # two autoscalers of one target
        name = f"second-{scaler['metadata']['name']}"
        cases.append(
            (deployment, manifest("HorizontalPodAutoscaler", name, namespace, **scaler["spec"]))
        )
    inventory = Inventory(deployments, autoscalers=[scaler for _, scaler in cases])
    plane.make_ready(plane.create(pod_of(deployment.obj) for deployment in deployments))
    plane.create([*map(idle_metrics, deployments), *(deployment.obj for deployment in deployments)])
    plane.create(inventory.autoscalers)

    def active() -> list[bool | None]:
        statuses = [
            scaler["status"]
            for scaler in plane.by_name("HorizontalPodAutoscaler", namespace).values()
        ]
        conditions = [
            {c["type"]: c["status"] == "True" for c in status.get("conditions", [])}
            for status in statuses
        ]
        return [by_type.get("ScalingActive") for by_type in conditions]

    def replicas() -> list[int]:
        scaled = plane.by_name("Deployment", namespace)
        return [scaled[scaler["metadata"]["name"]]["spec"]["replicas"] for scaler in working]

    ours = [result.is_passed for result in autoscalers.autoscalers(inventory, real=False)]
    working = [scaler for scaler, ok in zip(inventory.autoscalers, ours, strict=True) if ok]
    plane.compare("autoscalers: metrics", cases, ours, active)
    left = numbers(
        r"(\d+) of \d+ replicas are left", scale_down.dips(Inventory(autoscalers=working))
    )
    plane.compare("autoscalers: one step down", working, left, replicas)
