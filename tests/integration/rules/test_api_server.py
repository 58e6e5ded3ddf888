"""Compares our predictions of admission with dry runs on a real API server, and lists across a compaction.

Each comparison generates cases, predicts the answer to each, and passes both to `ControlPlane.compare`.
"""

from fractions import Fraction
from functools import partial
from itertools import product

import pytest

from pytest_k8sha.checks.availability.workloads.pod_specs import containers
from pytest_k8sha.checks.tenancy.admission import pod_violations
from pytest_k8sha.checks.tenancy.fair_share import quota_coverage
from pytest_k8sha.core.kubernetes.quota_scopes import PodTraits, traits_of
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.verdicts.denial import LIMITS, POD_SECURITY, POLICY, QUOTA
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.resource_usage import resource_limits
from pytest_k8sha.models.tenants.tenant import Tenant
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    DEADLINE,
    each,
    manifest,
    pod_of,
    workload,
)

CLASSES_IN_QUOTAS = ["gold", "silver"]
PRIORITY_CLASSES = [*CLASSES_IN_QUOTAS, "unnamed"]
ALL_POD_TRAITS = [
    PodTraits(terminating, best_effort, priority_class, cross_namespace_affinity)
    for terminating in (False, True)
    for best_effort in (False, True)
    for priority_class in ("", *PRIORITY_CLASSES)
    for cross_namespace_affinity in (False, True)
]
# A quota can have at most one scope of each group.
SCOPE_GROUPS = [
    ["Terminating", "NotTerminating"],
    ["BestEffort", "NotBestEffort"],
    ["CrossNamespacePodAffinity"],
    ["PriorityClass"],
]
REQUIRED_RESOURCES = ["requests.cpu", "requests.memory", "limits.memory"]


class PredictedDenials:
    """Collects pods, each with our prediction of whether an admission plugin denies it."""

    def __init__(self, plugin):
        self.plugin = plugin
        self.pods = []
        self.predictions = []
        self.descriptions = []

    def add(self, pod, *, denied, description):
        self.pods.append(pod)
        self.predictions.append(denied)
        self.descriptions.append(description)

    def assert_match(self, plane, title):
        denies = partial(plane.denies, self.plugin)
        plane.compare(title, self.descriptions, self.predictions, lambda: each(denies, self.pods))


def pod_with_cpu(namespace, request, limit):
    resources = {"requests": {"cpu": request}, "limits": {"cpu": limit}}
    return manifest("Pod", "pod", namespace, containers=[{**CONTAINER, "resources": resources}])


def pod_with_traits(namespace, traits):
    pod = pod_with_cpu(namespace, request=1, limit=1)
    spec = pod["spec"]
    spec["priorityClassName"] = traits.priority_class
    if traits.best_effort:
        spec["containers"] = [CONTAINER]
    if traits.terminating:
        spec["activeDeadlineSeconds"] = 60
    if traits.cross_namespace_affinity:
        term = {"topologyKey": HOSTNAME, "namespaces": ["elsewhere"]}
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
        spec["affinity"] = {"podAffinity": affinity}
    return pod


# ResourceQuota


def create_quotas(plane, spec_lists):
    """Creates a namespace for each list of specs. Returns the quotas as we read them, by namespace."""
    namespaces = []
    quotas = []
    for specs in spec_lists:
        namespace = plane.namespace()
        namespaces.append(namespace)
        for number, spec in enumerate(specs):
            quotas.append(manifest("ResourceQuota", f"q{number}", namespace, **spec))
    plane.create(quotas)

    eventually(
        lambda: all(quota["status"] for quota in plane.resource("ResourceQuota").list()),
        what="every quota has a status",
        timeout=DEADLINE,
    )
    return {namespace: resource_limits.quotas(plane.cluster, namespace) for namespace in namespaces}


def random_scope_expression(random, scope):
    expression = {"scopeName": scope, "operator": "Exists", "values": []}
    if scope == "PriorityClass":
        expression["operator"] = random.choice(["In", "NotIn", "Exists", "DoesNotExist"])
    if expression["operator"] in {"In", "NotIn"}:
        expression["values"] = random.sample(CLASSES_IN_QUOTAS, random.randint(1, 2))
    return expression


def random_quota_of_zero_pods(random):
    """Has one or two scopes, each in either ``scopes`` or ``scopeSelector``."""
    spec = {"hard": {random.choice(["pods", "count/pods"]): 0}, "scopes": []}
    expressions = []
    for group in random.sample(SCOPE_GROUPS, random.randint(1, 2)):
        scope = random.choice(group)
        expression = random_scope_expression(random, scope)
        if expression["operator"] == "Exists" and random.random() < 0.5:
            spec["scopes"].append(scope)
        else:
            expressions.append(expression)

    if expressions:
        spec["scopeSelector"] = {"matchExpressions": expressions}
    return spec


def test_a_quota_counts_the_pods_that_match_its_scopes(plane, random):
    plane.create(manifest("PriorityClass", name) | {"value": 1} for name in PRIORITY_CLASSES)
    quotas = create_quotas(plane, [[random_quota_of_zero_pods(random)] for _ in range(40)])

    denials = PredictedDenials(QUOTA)
    for namespace, (quota,) in quotas.items():
        for traits in random.sample(ALL_POD_TRAITS, 8):
            pod = pod_with_traits(namespace, traits)
            is_counted = all(scope.matches(traits_of(pod["spec"])) for scope in quota.scopes)
            denials.add(pod, denied=is_counted, description=(namespace, quota.scopes, traits))

    denials.assert_match(plane, "quotas: scopes")


def zero_quota_variants(resource):
    """Yields lists of quota specs that try to forbid the resource, with different names and scopes."""
    names = [resource, f"count/{resource}"]
    if resource == "requests.cpu":
        names.append("cpu")

    for name in names:
        unscoped = {"hard": {name: 0}, "scopes": []}
        yield [unscoped]

        # The API server rejects scopes on the other standard resource names.
        if name.startswith("count/") or resource in {"pods", "requests.cpu"}:
            terminating = unscoped | {"scopes": ["Terminating"]}
            yield [terminating]
            yield [terminating, unscoped | {"scopes": ["NotTerminating"]}]
            yield [unscoped | {"scopes": ["NotBestEffort"]}]


def objects_that_consume(resource, namespace):
    if resource == "persistentvolumeclaims":
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        return [manifest("PersistentVolumeClaim", "data", namespace, **spec)]
    if resource == "services.loadbalancers":
        return [manifest("Service", "front", namespace, type="LoadBalancer", ports=[{"port": 80}])]

    variants = [PodTraits(), PodTraits(terminating=True)]
    if resource == "pods":
        variants += [PodTraits(best_effort=True), PodTraits(terminating=True, best_effort=True)]
    return [pod_with_traits(namespace, traits) for traits in variants]


def is_reported_as_bounded(resource, namespace, quotas):
    """The answer of TEN-QUO-003."""
    findings = {finding.subject: finding for finding in quota_coverage.bounded(namespace, quotas)}
    return findings[f"{namespace}: {resource}"].is_passed


def test_a_resource_is_bounded_if_a_zero_quota_denies_every_consumer(plane):
    resources = ["pods", "requests.cpu", "persistentvolumeclaims", "services.loadbalancers"]
    cases = [(resource, specs) for resource in resources for specs in zero_quota_variants(resource)]
    quotas = create_quotas(plane, [specs for _, specs in cases])

    predicted = []
    consumers = []
    for (resource, _), namespace in zip(cases, quotas, strict=True):
        predicted.append(is_reported_as_bounded(resource, namespace, quotas[namespace]))
        consumers.append(objects_that_consume(resource, namespace))

    def denies_all(objects):
        return all(plane.denies(QUOTA, obj) for obj in objects)

    plane.compare("quotas: names and splits", cases, predicted, lambda: each(denies_all, consumers))


def random_cpu_quotas(random):
    specs = []
    for _ in range(random.randint(1, 2)):
        hard = {}
        for name in random.sample(["cpu", "requests.cpu", "limits.cpu"], random.randint(1, 3)):
            notation = random.choice(["{}", "{}500m", "{}e0", "0.00{}k"])
            hard[name] = notation.format(random.randint(1, 8))

        scopes = random.choice([[], [], ["Terminating"], ["NotTerminating"]])
        specs.append({"hard": hard, "scopes": scopes})
    return specs


def test_quotas_deny_a_pod_that_needs_more_cpu_than_remains(plane, random):
    quotas_by_namespace = create_quotas(plane, [random_cpu_quotas(random) for _ in range(25)])

    denials = PredictedDenials(QUOTA)
    for namespace, quotas in quotas_by_namespace.items():
        remaining = resource_limits.left(quotas, "requests.cpu", "limits.cpu")
        for cpus in range(1, 9):
            exceeds_quota = remaining is not None and cpus > remaining
            pod = pod_with_cpu(namespace, request=cpus, limit=cpus)
            denials.add(pod, denied=exceeds_quota, description=(namespace, cpus, quotas))

    denials.assert_match(plane, "quotas: amounts")


# LimitRange


def random_cpu_limit_range(random, name, namespace, max_ratio):
    """Sets two of the three kinds of bound."""
    bounds = {
        "min": random.randint(1, 3),
        "max": random.randint(9, 12),
        "maxLimitRequestRatio": max_ratio,
    }
    item = {"type": "Container"}
    for field in random.sample(list(bounds), 2):
        item[field] = {"cpu": bounds[field]}
    return manifest("LimitRange", name, namespace, limits=[item])


def is_out_of_bounds(bounds, request, limit):
    return (
        request < bounds.least.get("cpu", 0)
        or limit > bounds.most.get("cpu", limit)
        or Fraction(limit, request) > bounds.ratio.get("cpu", limit)
    )


def test_two_limit_ranges_deny_a_container_outside_their_merged_bounds(plane, random):
    denials = PredictedDenials(LIMITS)
    for _ in range(20):
        namespace = plane.namespace()
        plane.create([random_cpu_limit_range(random, "a", namespace, max_ratio=2)])
        plane.create([random_cpu_limit_range(random, "b", namespace, max_ratio=3)])

        bounds = resource_limits.bounds(plane.cluster, namespace)
        for _ in range(10):
            request, limit = sorted(random.choices(range(1, 14), k=2))
            denied = is_out_of_bounds(bounds, request, limit)
            pod = pod_with_cpu(namespace, request, limit)
            denials.add(pod, denied=denied, description=(bounds, request, limit))

    denials.assert_match(plane, "limit ranges: bounds")


def random_resources(random, **amounts):
    """Sets each field's amount for CPU, for memory, for both or for neither."""
    fields = {}
    for field, amount in amounts.items():
        fields[field] = {name: amount for name in ("cpu", "memory") if random.random() < 0.25}
    return fields


def deployment_with_random_resources(random, namespace):
    container = {**CONTAINER, "resources": random_resources(random, requests=2, limits=3)}
    pod_spec = {"containers": [container]}
    if random.random() < 0.3:
        pod_spec["resources"] = random_resources(random, requests=5, limits=6)
    return Workload(workload("Deployment", "app", namespace, pod_spec))


def resources_missing_in_finding(finding):
    return [name for name in REQUIRED_RESOURCES if f"no {name}" in finding.seen]


def resources_missing_after_admission(plane, deployment):
    spec = plane.resource("Pod").create(pod_of(deployment.obj), dry_run=True)["spec"]

    present = set()
    for resources in (spec.get("resources", {}), spec["containers"][0]["resources"]):
        for field, amounts in resources.items():
            present.update(f"{field}.{name}" for name in amounts)
    return [name for name in REQUIRED_RESOURCES if name not in present]


def test_a_resource_is_reported_as_missing_if_no_limit_range_defaults_it(plane, random):
    """AVL-WRK-004 has to know from the manifests alone what the admitted pod lacks."""
    limit_ranges = []
    cases = []
    for _ in range(25):
        namespace = plane.namespace()
        item = random_resources(random, min=1, defaultRequest=2, default=3, max=4)
        item["type"] = "Container"
        limit_ranges.append(manifest("LimitRange", "limits", namespace, limits=[item]))
        cases += [(item, deployment_with_random_resources(random, namespace)) for _ in range(8)]
    plane.create(limit_ranges)
    deployments = [deployment for _, deployment in cases]

    findings = containers.resources(Inventory(deployments, limits=limit_ranges))

    predicted = [resources_missing_in_finding(finding) for finding in findings]
    observe = partial(resources_missing_after_admission, plane)
    plane.compare("limit ranges: defaults", cases, predicted, lambda: each(observe, deployments))


# Pod Security admission


@pytest.fixture(scope="module")
def tenants_by_standard(plane):
    """A tenant for each level and minor version of the Pod Security Standards."""
    newest = minor_of(plane.cluster.capabilities.version)
    minors = [25, *range(33, newest + 1)]
    label = "pod-security.kubernetes.io/enforce"

    tenants = {}
    for level, minor in product(["baseline", "restricted"], minors):
        namespace = plane.namespace({label: level, f"{label}-version": f"v1.{minor}"})
        tenants[level, minor] = Tenant(plane.cluster, "team", (namespace,), {})
    return tenants


def pod_security_violations(tenant):
    """Each violation in each kind of container."""
    violations = (*pod_violations.BASELINE, *pod_violations.RESTRICTED)
    positions = (pod_violations.CONTAINER, pod_violations.INIT, pod_violations.SIDECAR)
    # Version 1.34 of the standards forbids all of them.
    return pod_violations.variants(tenant, violations, positions, 34)


def test_pod_security_admits_the_pod_without_violations(plane, tenants_by_standard):
    denied_by = [
        standard
        for standard, tenant in tenants_by_standard.items()
        if plane.denies(POD_SECURITY, pod_variants.pod(tenant))
    ]

    assert denied_by == []


def test_pod_security_denies_a_violation_by_level_and_version(plane, tenants_by_standard):
    denials = PredictedDenials(POD_SECURITY)
    for (level, minor), tenant in tenants_by_standard.items():
        for variant in pod_security_violations(tenant):
            applies_to_level = variant.breach.level in {"baseline", level}
            denied = applies_to_level and variant.breach.is_forbidden(level, minor)
            denials.add(variant.wrong, denied=denied, description=f"{variant}, {level} v1.{minor}")

    denials.assert_match(plane, "Pod Security")


# ValidatingAdmissionPolicy


def random_resource_rules(random, *, counts):
    """Returns as many rules as one of ``counts`` says. A repeated choice is more likely."""
    resources = [["*"], ["*/*"], ["pods", "deployments"], ["deployments/*"], ["*/status"]]
    return [
        {
            "apiGroups": random.choice([["*"], ["", "apps"], ["apps"]]),
            "apiVersions": random.choice([["*"], ["v1"]]),
            "operations": random.choice([["*"], ["CREATE"], ["UPDATE"], ["CREATE", "UPDATE"]]),
            "resources": random.choice(resources),
            "resourceNames": random.choice([[]] * 7 + [["other"]]),
            "scope": random.choice(["*"] * 4 + ["Namespaced", "Cluster"]),
        }
        for _ in range(random.choice(counts))
    ]


def random_policy(random, name):
    """Denies each request that it matches, but only for objects that have its name as a label."""
    constraints = {
        "resourceRules": random_resource_rules(random, counts=[1, 2, 3]),
        "excludeResourceRules": random_resource_rules(random, counts=[0, 0, 1]),
        "objectSelector": {"matchLabels": {"policy": name}},
    }
    spec = {"matchConstraints": constraints, "validations": [{"expression": "false"}]}
    return manifest("ValidatingAdmissionPolicy", name, **spec)


def random_binding(random, name):
    match = {
        "resourceRules": random_resource_rules(random, counts=[0, 0, 2]),
        "excludeResourceRules": random_resource_rules(random, counts=[0, 0, 0, 1]),
        "namespaceSelector": {"matchLabels": {"policies": random.choice(["on"] * 7 + ["off"])}},
    }
    spec = {"policyName": name, "validationActions": ["Deny"], "matchResources": match}
    return manifest("ValidatingAdmissionPolicyBinding", name, **spec)


@pytest.fixture
def policies(plane, random):
    """Pairs of a policy and its binding, by name."""
    names = [f"p{number}" for number in range(60)]
    pairs = {name: [random_policy(random, name), random_binding(random, name)] for name in names}
    plane.create(obj for pair in pairs.values() for obj in pair)

    yield pairs

    # Otherwise, the API server would match each request of the later tests against them.
    bindings = plane.resource("ValidatingAdmissionPolicyBinding")
    plane.cluster.client.request("DELETE", bindings.kind.path(""))


def policy_denies(plane, policy_name, operation, obj):
    labels = {"policy": policy_name}
    if operation == "UPDATE":
        return plane.denies(POLICY, obj, patch={"metadata": {"labels": labels}})

    metadata = {"name": "new", "namespace": obj["metadata"]["namespace"], "labels": labels}
    return plane.denies(POLICY, obj | {"metadata": metadata})


def test_a_policy_denies_the_operations_that_it_and_its_binding_match(plane, policies):
    """TEN-POL-007 depends on this prediction."""
    namespace = plane.namespace({"policies": "on"})
    deployment = workload("Deployment", "app", namespace, paused=True)
    objects = {("apps", "deployments"): deployment, ("", "pods"): pod_of(deployment)}
    plane.create(objects.values())

    rules = admission_rules.read(plane.cluster, namespace)

    cases = []
    predicted = []
    requests = []
    for rule, resource, operation in product(rules, objects, ["CREATE", "UPDATE"]):
        name = rule.obj["metadata"]["name"]
        cases.append((operation, resource, policies[name]))
        predicted.append(not rule.elsewhere and operation in rule.operations(*resource))
        requests.append((name, operation, objects[resource]))

    def observe():
        return each(lambda request: policy_denies(plane, *request), requests)

    plane.compare("admission policies: operations", cases, predicted, observe)


# Pagination


def test_a_list_starts_again_when_its_continue_token_expires(plane, monkeypatch):
    namespace = plane.namespace()
    # This control plane has no watch cache for PodTemplates, so each page comes from etcd.
    templates = plane.resource("PodTemplate")
    template = {"template": {"spec": {"containers": [CONTAINER]}}}
    plane.create(manifest("PodTemplate", name, namespace) | template for name in "abcde")
    send = templates.client.request

    def compact_between_pages(method, path, **options):
        query = options.get("query") or {}
        if query.get("continue"):
            templates.delete("a", namespace)
            plane.cluster.etcd.compact(0, plane.cluster.etcd.revision(0))
        return send(method, path, **options)

    monkeypatch.setattr(f"{type(templates).__module__}.PAGE", 2)
    monkeypatch.setattr(templates.client, "request", compact_between_pages)

    listed = templates.list(namespace)

    assert [obj["metadata"]["name"] for obj in listed] == ["b", "c", "d", "e"]
