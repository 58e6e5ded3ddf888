"""Quotas, limit ranges, Pod Security and the reach of policies beside dry runs; and a list that expires."""

from __future__ import annotations

from fractions import Fraction
from functools import partial
from itertools import product
from random import Random
from typing import Any

import pytest

from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.quota_scopes import PodTraits
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.rules.denial import LIMITS, POD_SECURITY, POLICY, QUOTA
from pytest_k8sha.rules.tenancy import admission_rules, pod_variants
from pytest_k8sha.rules.tenancy.resource_usage import resource_limits
from pytest_k8sha.rules.tenancy.tenant import Tenant
from pytest_k8sha.rules.workloads.model import Inventory, Workload
from pytest_k8sha.rules.workloads.pod_specs import containers
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    DEADLINE,
    ControlPlane,
    each,
    manifest,
    pod_of,
    workload,
)

CLASSES = ["gold", "silver", "unnamed"]
TRAITS = [
    PodTraits(*traits)
    for traits in product((False, True), (False, True), ["", *CLASSES], (False, True))
]


def sized(namespace: str, request: int, limit: int) -> Object:
    resources = {"requests": {"cpu": request}, "limits": {"cpu": limit}}
    return manifest("Pod", "pod", namespace, containers=[{**CONTAINER, "resources": resources}])


def pod_with(namespace: str, traits: PodTraits) -> Object:
    pod = (
        manifest("Pod", "pod", namespace, containers=[CONTAINER])
        if traits.best_effort
        else sized(namespace, 1, 1)
    )
    pod["spec"]["priorityClassName"] = traits.priority_class
    if traits.terminating:
        pod["spec"]["activeDeadlineSeconds"] = 60
    if traits.cross_namespace_affinity:
        term = {"topologyKey": HOSTNAME, "namespaces": ["elsewhere"]}
        pod["spec"]["affinity"] = {
            "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
        }
    return pod


def scopes(random: Random) -> Object:
    """Up to two scopes that do not contradict each other, in either notation."""
    families = [
        ["Terminating", "NotTerminating"],
        ["BestEffort", "NotBestEffort"],
        ["CrossNamespacePodAffinity"],
    ]
    names, expressions = [], list[Object]()
    for name in map(
        random.choice, random.sample([*families, ["PriorityClass"]], random.randint(1, 2))
    ):
        operator = (
            random.choice(["In", "NotIn", "Exists", "DoesNotExist"])
            if name == "PriorityClass"
            else "Exists"
        )
        values = random.sample(CLASSES[:2], random.randint(1, 2)) if operator.endswith("In") else []
        if operator == "Exists" and random.random() < 0.5:
            names.append(name)
        else:
            expressions.append({"scopeName": name, "operator": operator, "values": values})
    return {"scopes": names} | (
        {"scopeSelector": {"matchExpressions": expressions}} if expressions else {}
    )


def enforce(
    plane: ControlPlane, specs: list[list[Object]]
) -> dict[str, list[resource_limits.Quota]]:
    """A namespace for each list of quotas, and the quotas as we read them."""
    by_namespace = {plane.namespace(): quotas for quotas in specs}
    plane.create(
        manifest("ResourceQuota", f"q{n}", namespace, **spec)
        for namespace, quotas in by_namespace.items()
        for n, spec in enumerate(quotas)
    )
    eventually(
        lambda: all(quota["status"] for quota in plane.resource("ResourceQuota").list()),
        timeout=DEADLINE,
    )
    return {
        namespace: resource_limits.quotas(plane.cluster, namespace) for namespace in by_namespace
    }


def test_quota_scopes(plane: ControlPlane, random: Random) -> None:
    """A quota of no pods refuses exactly the pods that we say it counts."""
    plane.create(manifest("PriorityClass", name) | {"value": 1} for name in CLASSES)
    quotas = enforce(
        plane,
        [
            [{"hard": {random.choice(["pods", "count/pods"]): 0}, **scopes(random)}]
            for _ in range(40)
        ],
    )
    cases = [
        (space, quota.scopes, traits)
        for space, (quota,) in quotas.items()
        for traits in random.sample(TRAITS, 8)
    ]
    ours = [
        all(scope.matches(traits) for scope in quota_scopes) for _, quota_scopes, traits in cases
    ]
    pods = [pod_with(namespace, traits) for namespace, _, traits in cases]
    plane.compare("quotas: scopes", cases, ours, lambda: each(partial(plane.denies, QUOTA), pods))


def test_quota_forms(plane: ControlPlane) -> None:
    """Where TEN-QUO-003 calls a resource bounded, by any name of it and any split, no object gets past a quota of 0."""

    def consumers(resource: str, namespace: str) -> list[Object]:
        if resource == "persistentvolumeclaims":
            size = {"requests": {"storage": "1Gi"}}
            return [
                manifest(
                    "PersistentVolumeClaim",
                    "data",
                    namespace,
                    accessModes=["ReadWriteOnce"],
                    resources=size,
                )
            ]
        if resource == "services.loadbalancers":
            return [
                manifest("Service", "front", namespace, type="LoadBalancer", ports=[{"port": 80}])
            ]
        kinds = product((False, True), (False, resource == "pods"))
        return [pod_with(namespace, PodTraits(*traits)) for traits in kinds]

    splits: list[list[list[str]]] = [
        [[]],
        [["Terminating"]],
        [["Terminating"], ["NotTerminating"]],
        [["NotBestEffort"]],
    ]
    cases = [
        (resource, [{"hard": {name: 0}, "scopes": names} for names in split])
        for resource in ("pods", "requests.cpu", "persistentvolumeclaims", "services.loadbalancers")
        for name in dict.fromkeys(
            [resource, f"count/{resource}", resource.removeprefix("requests.")]
        )
        for split in (
            splits
            if name.startswith("count/") or resource in {"pods", "requests.cpu"}
            else splits[:1]
        )
    ]
    quotas = enforce(plane, [specs for _, specs in cases])
    subjects = [
        (resource, namespace) for (resource, _), namespace in zip(cases, quotas, strict=True)
    ]
    verdicts = {
        result.subject: result.ok
        for item in quotas.items()
        for result in resource_limits.bounded(*item)
    }
    plane.compare(
        "quotas: names and splits",
        cases,
        [verdicts[f"{namespace}: {resource}"] for resource, namespace in subjects],
        lambda: each(
            lambda subject: all(plane.denies(QUOTA, obj) for obj in consumers(*subject)), subjects
        ),
    )


def test_quota_amounts(plane: ControlPlane, random: Random) -> None:
    """A pod is refused exactly where it asks for more than we say that the quotas leave."""

    def quota() -> Object:
        names = random.sample(["cpu", "requests.cpu", "limits.cpu"], random.randint(1, 3))
        hard = {
            name: random.choice(["{}", "{}500m", "{}e0", "0.00{}k"]).format(random.randint(1, 8))
            for name in names
        }
        return {
            "hard": hard,
            "scopes": random.choice([[], [], ["Terminating"], ["NotTerminating"]]),
        }

    quotas = enforce(plane, [[quota() for _ in range(random.randint(1, 2))] for _ in range(25)])
    left = {
        space: resource_limits.left(listed, "requests.cpu", "limits.cpu")
        for space, listed in quotas.items()
    }
    cases = [(namespace, size, quotas[namespace]) for namespace in quotas for size in range(1, 9)]
    pods = [sized(namespace, size, size) for namespace, size, _ in cases]
    ours = [size > (left[namespace] or size) for namespace, size, _ in cases]
    plane.compare("quotas: amounts", cases, ours, lambda: each(partial(plane.denies, QUOTA), pods))


def test_bounds_of_limit_ranges(plane: ControlPlane, random: Random) -> None:
    """Two LimitRanges refuse exactly the containers outside the bounds that we merge from them."""
    cases, pods, ours = [], [], []
    for _ in range(20):
        namespace = plane.namespace()
        for name in "ab":
            values = {
                "min": random.randint(1, 3),
                "max": random.randint(9, 12),
                "maxLimitRequestRatio": 2 + (name > "a"),
            }
            item = {
                "type": "Container",
                **{key: {"cpu": values[key]} for key in random.sample([*values], 2)},
            }
            plane.create([manifest("LimitRange", name, namespace, limits=[item])])
        bounds = resource_limits.bounds(plane.cluster, namespace)
        for _ in range(10):
            request, limit = sorted(random.choices(range(1, 14), k=2))
            cases.append((bounds, request, limit))
            pods.append(sized(namespace, request, limit))
            ours.append(
                request < bounds.least.get("cpu", 0)
                or limit > bounds.most.get("cpu", limit)
                or Fraction(limit, request) > bounds.ratio.get("cpu", limit)
            )
    plane.compare(
        "limit ranges: bounds", cases, ours, lambda: each(partial(plane.denies, LIMITS), pods)
    )


def test_defaults_of_limit_ranges(plane: ControlPlane, random: Random) -> None:
    """From the manifests alone, AVL-WRK-004 misses exactly the resources that the admitted pod lacks."""

    def some(**sizes: int) -> Object:
        return {
            key: {name: size for name in ("cpu", "memory") if random.random() < 0.25}
            for key, size in sizes.items()
        }

    limits, cases = [], []
    for _ in range(25):
        namespace, item = (
            plane.namespace(),
            {"type": "Container", **some(min=1, defaultRequest=2, default=3, max=4)},
        )
        limits.append(manifest("LimitRange", "limits", namespace, limits=[item]))
        for _ in range(8):
            pod: Object = {"containers": [{**CONTAINER, "resources": some(requests=2, limits=3)}]}
            pod |= {"resources": some(requests=5, limits=6)} if random.random() < 0.3 else {}
            cases.append((item, Workload(workload("Deployment", "app", namespace, pod))))
    plane.create(limits)
    needed = ["requests.cpu", "requests.memory", "limits.memory"]

    def lacking(case: tuple[Object, Workload]) -> list[str]:
        spec = plane.resource("Pod").create(pod_of(case[1].obj), dry_run=True)["spec"]
        parts = [*spec.get("resources", {}).items(), *spec["containers"][0]["resources"].items()]
        return [
            name
            for name in needed
            if name not in {f"{part}.{key}" for part, sizes in parts for key in sizes}
        ]

    results = containers.resources(
        Inventory([deployment for _, deployment in cases], limits=limits)
    )
    ours = [[name for name in needed if f"no {name}" in result.seen] for result in results]
    plane.compare("limit ranges: defaults", cases, ours, lambda: each(lacking, cases))


def test_pod_security(plane: ControlPlane) -> None:
    """Each violation is refused, in each kind of container, at exactly the levels and versions that we say."""
    newest = minor_of(plane.cluster.capabilities.version)
    violations = (*pod_variants.BASELINE, *pod_variants.RESTRICTED)
    positions = (pod_variants.CONTAINER, pod_variants.INIT, pod_variants.SIDECAR)
    label, cases, pods, ours = "pod-security.kubernetes.io/enforce", [], [], []
    for level, minor in product(("baseline", "restricted"), (25, *range(33, newest + 1))):
        namespace = plane.namespace({label: level, f"{label}-version": f"v1.{minor}"})
        tenant = Tenant(plane.cluster, "team", (namespace,), {})
        assert not plane.denies(POD_SECURITY, pod_variants.pod(tenant))
        # 1.34 forbids every one.
        for variant in pod_variants.variants(tenant, violations, positions, 34):
            cases.append(f"{variant}, {level} v1.{minor}")
            pods.append(variant.wrong)
            ours.append(
                variant.breach.level in {"baseline", level}
                and variant.breach.is_forbidden(level, minor)
            )
    plane.compare(
        "Pod Security", cases, ours, lambda: each(partial(plane.denies, POD_SECURITY), pods)
    )


def test_reach_of_admission_policies(plane: ControlPlane, random: Random) -> None:
    """A policy that always fails refuses exactly the operations that TEN-POL-007 reads from it and its binding."""

    def rules(*counts: int) -> list[Object]:
        return [
            {
                "apiGroups": random.choice([["*"], ["", "apps"], ["apps"]]),
                "apiVersions": random.choice([["*"], ["v1"]]),
                "operations": random.choice([["*"], ["CREATE"], ["UPDATE"], ["CREATE", "UPDATE"]]),
                "resources": random.choice(
                    [["*"], ["*/*"], ["pods", "deployments"], ["deployments/*"], ["*/status"]]
                ),
                "resourceNames": random.choice([[]] * 7 + [["other"]]),
                "scope": random.choice(["*"] * 4 + ["Namespaced", "Cluster"]),
            }
            for _ in range(random.choice(counts))
        ]

    namespace, policies = plane.namespace({"policies": "on"}), {}
    deployment = workload("Deployment", "app", namespace, paused=True)
    objects = {("apps", "deployments"): deployment, ("", "pods"): pod_of(deployment)}
    plane.create(objects.values())
    for name in (f"p{n}" for n in range(60)):
        constraints = {"resourceRules": rules(1, 2, 3), "excludeResourceRules": rules(0, 0, 1)}
        selector = {"objectSelector": {"matchLabels": {"policy": name}}}
        within = {
            "resourceRules": rules(0, 0, 2),
            "excludeResourceRules": rules(0, 0, 0, 1),
            "namespaceSelector": {"matchLabels": {"policies": random.choice(["on"] * 7 + ["off"])}},
        }
        kind = "ValidatingAdmissionPolicy"
        policies[name] = [
            manifest(
                kind,
                name,
                matchConstraints=constraints | selector,
                validations=[{"expression": "false"}],
            ),
            manifest(
                f"{kind}Binding",
                name,
                policyName=name,
                validationActions=["Deny"],
                matchResources=within,
            ),
        ]
    plane.create(obj for pair in policies.values() for obj in pair)
    cases = [
        *product(admission_rules.read(plane.cluster, namespace), objects, ("CREATE", "UPDATE"))
    ]

    def denies(case: tuple[admission_rules.AdmissionRule, tuple[str, str], str]) -> bool:
        rule, resource, operation = case
        metadata = {"labels": {"policy": rule.obj["metadata"]["name"]}}
        if operation == "UPDATE":
            return plane.denies(POLICY, objects[resource], {"metadata": metadata})
        return plane.denies(
            POLICY,
            objects[resource] | {"metadata": {"name": "new", "namespace": namespace, **metadata}},
        )

    ours = [
        not rule.elsewhere and verb in rule.operations(*resource) for rule, resource, verb in cases
    ]
    described = [
        (verb, resource, policies[rule.obj["metadata"]["name"]]) for rule, resource, verb in cases
    ]
    try:
        plane.compare(
            "admission policies: operations", described, ours, lambda: each(denies, cases)
        )
    finally:  # each later request would be matched against them
        plane.cluster.client.request(
            "DELETE", plane.resource("ValidatingAdmissionPolicyBinding").kind.path("")
        )


def test_a_list_that_expires(plane: ControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    """When etcd is compacted between two pages, the list has each object of the newer state once."""
    namespace, templates = plane.namespace(), plane.resource("PodTemplate")
    template = {"template": {"spec": {"containers": [CONTAINER]}}}
    plane.create(manifest("PodTemplate", name, namespace) | template for name in "abcde")
    request = templates.client.request

    def delayed(method: str, path: str, **options: Any) -> Any:
        if (options.get("query") or {}).get("continue"):
            templates.delete("a", namespace)
            plane.cluster.etcd.compact(0, plane.cluster.etcd.revision(0))
        return request(method, path, **options)

    monkeypatch.setattr(f"{type(templates).__module__}.PAGE", 2)
    monkeypatch.setattr(templates.client, "request", delayed)
    assert [obj["metadata"]["name"] for obj in templates.list(namespace)] == [*"bcde"]
