"""The resources of pods beside the API server: defaults, QoS classes, and what quotas count and require."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest

from pytest_k8sha.core.kubernetes import limit_ranges, pod_quotas, pod_resources, quantity
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.verdicts.denial import UNSPECIFIED
from pytest_k8sha.core.wait import eventually
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    DEADLINE,
    ControlPlane,
    each,
    manifest,
)

OF_CONTAINERS = [
    {},
    {"requests": {"cpu": "100m"}},
    {"requests": {"cpu": 0}},
    {"limits": {"cpu": 2}},
    {"requests": {"cpu": 0}, "limits": {"cpu": 1}},
    {"requests": {"cpu": "0.5"}, "limits": {"cpu": "1500m"}},
]
OF_PODS = [{"requests": {"cpu": 10}}, {"limits": {"cpu": 12}}]


@pytest.fixture
def specs(plane: ControlPlane, random: Random) -> list[Object]:
    """Pod specs with init containers, sidecars and, if the API server has the feature, pod-level resources."""
    sample = manifest("Pod", "pod", plane.namespace(), containers=[CONTAINER], resources=OF_PODS[0])
    has_pod_level = "resources" in dry_run(plane, sample)["spec"]

    def container(name: str) -> Object:
        return {**CONTAINER, "name": name, "resources": random.choice(OF_CONTAINERS)}

    generated: list[Object] = [{"containers": [CONTAINER]}]
    for _ in range(39):
        spec: Object = {"containers": [container("main")], "initContainers": []}
        for number in range(random.randint(0, 3)):
            policy = random.choice([{}, {"restartPolicy": "Always"}])
            spec["initContainers"].append(container(f"init-{number}") | policy)
        if has_pod_level and random.random() < 0.4:
            spec["resources"] = random.choice(OF_PODS)
        generated.append(spec)
    return generated


def dry_run(plane: ControlPlane, pod: Object) -> Object:
    return plane.resource("Pod").create(pod, dry_run=True)


def pods_in(namespace: str, specs: list[Object]) -> list[Object]:
    return [manifest("Pod", "pod", namespace, **spec) for spec in specs]


def quota_usage(plane: ControlPlane, namespace: str) -> pod_resources.Amounts:
    quota = plane.by_name("ResourceQuota", namespace)["quota"]
    return pod_resources.amounts(quota["status"].get("used"))


def test_best_effort(plane: ControlPlane, specs: list[Object]) -> None:
    """The API server gives the class BestEffort to exactly the pods that we say."""
    pods = pods_in(plane.namespace(), specs)
    ours = [pod_resources.is_best_effort(spec) for spec in specs]

    def is_best_effort(pod: Object) -> bool:
        return dry_run(plane, pod)["status"]["qosClass"] == "BestEffort"

    plane.compare("pods: BestEffort", specs, ours, lambda: each(is_best_effort, pods))


def test_quota_usage(plane: ControlPlane, specs: list[Object]) -> None:
    """The quota controller counts the requests and limits that we calculate from the manifest."""
    hard = dict.fromkeys(("pods", "cpu", "requests.cpu", "limits.cpu"), 100)
    namespaces = each(lambda _: plane.namespace(), specs)
    pods = [
        manifest("Pod", "pod", namespace, schedulerName="none", **spec)
        for namespace, spec in zip(namespaces, specs, strict=True)
    ]
    # The pods come first, because the quota would refuse those without a limit.
    plane.create(pods)
    plane.create(manifest("ResourceQuota", "quota", name, hard=hard) for name in namespaces)

    ours = [{name: usage.get(name, 0) for name in hard} for usage in map(pod_quotas.usage_of, pods)]
    plane.compare(
        "quotas: usage", specs, ours, lambda: each(partial(quota_usage, plane), namespaces)
    )


@pytest.mark.parametrize("resource", ["cpu", "limits.cpu"])
def test_resources_that_a_quota_requires(
    plane: ControlPlane, specs: list[Object], resource: str
) -> None:
    """A quota with room refuses exactly the pods in which we find a request or a limit missing."""
    namespace = plane.namespace()
    plane.create([manifest("ResourceQuota", "quota", namespace, hard={resource: 1000})])
    eventually(lambda: quota_usage(plane, namespace), timeout=DEADLINE)

    pods = pods_in(namespace, specs)
    ours = [bool(pod_quotas.missing_resource([resource], spec)) for spec in specs]
    plane.compare(
        "quotas: required resources",
        specs,
        ours,
        lambda: each(partial(plane.denies, UNSPECIFIED), pods),
    )


def test_container_defaults(plane: ControlPlane, specs: list[Object]) -> None:
    """A container is admitted with the resources that we say, also in a pod with pod-level resources."""
    namespace = plane.namespace()
    item = {"type": "Container", "default": {"cpu": 1}, "defaultRequest": {"cpu": "50m"}}
    limit_range = manifest("LimitRange", "defaults", namespace, limits=[item])
    plane.create([limit_range])

    # A missing pod-level request is derived before the LimitRange applies, and its defaults would then exceed it.
    for spec in specs:
        if "resources" in spec:
            spec["resources"] = {"requests": {"cpu": 10}, "limits": {"cpu": 12}}

    def cpu_of(container: Object) -> Object:
        resources = container["resources"]
        return {field: quantity.parse(values["cpu"]) for field, values in resources.items()}

    def admitted(pod: Object) -> Object:
        return cpu_of(dry_run(plane, pod)["spec"]["containers"][0])

    defaults = limit_ranges.container_defaults([limit_range])
    ours = [cpu_of(limit_ranges.with_defaults(spec["containers"][0], defaults)) for spec in specs]
    pods = pods_in(namespace, specs)
    plane.compare("limit ranges: admitted containers", specs, ours, lambda: each(admitted, pods))
