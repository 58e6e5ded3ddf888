"""The rule for objects that a workload needs, and that do not follow it to another cluster.

Karmada schedules each object by itself, even if one policy selects several. An application failover moves only what
is unhealthy, and ``propagateDeps`` adds only what the pod template refers to.
"""

from collections.abc import Iterator

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, route_references
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.selectors import covers, selects
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    labels_of,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.for_systems.federation import NO_FAILOVER
from pytest_k8sha.systems.karmada.lint_rules import POLICY, PROPAGATION, is_divided, named_clusters

_WORKLOADS = frozenset({"Deployment", "StatefulSet", "DaemonSet", "Rollout", "CloneSet"})
_ROUTES = (("networking.k8s.io", "Ingress"), (GATEWAY_API, "HTTPRoute"), (GATEWAY_API, "GRPCRoute"))
_TRAFFIC_KINDS = frozenset({"Service", *(kind for _, kind in _ROUTES)})
_POD_SELECTORS = (
    ("networking.k8s.io", "NetworkPolicy", "spec.podSelector"),
    ("policy", "PodDisruptionBudget", "spec.selector"),
)


@lint_rule(NO_FAILOVER, kinds=[(POLICY, kind) for kind in PROPAGATION])
def left_behind(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Reports the Services, routes and policies of a workload that a cluster lacks after a failover."""
    has_backup_group = len(value_at(policy, "spec.placement.clusterAffinities") or ()) > 1
    if not value_at(policy, "spec.failover") and not has_backup_group:
        return

    selected = list(_selected(policy, scope))
    moving = set()
    staying = set()
    for workload in selected:
        is_workload = workload["kind"] in _WORKLOADS or template_of(workload)
        if not is_workload or _has_custom_dependencies(workload, scope):
            continue

        for obj in _companions(workload, selected, scope):
            owner = policy if obj in selected else _owner(obj, scope)
            if owner and _stays(owner, policy) and not _is_shared_service(obj, scope):
                moving.add(_title(workload))
                staying.add(_title(obj))

    if staying:
        names = listed(sorted(staying))
        message = (
            f"a failover can move {listed(sorted(moving))} to a cluster without {names}: Karmada places each "
            "object separately, and propagateDeps covers only what the pods refer to"
        )
        clusters = ", ".join(sorted(named_clusters(policy) or ())) or "all clusters of this policy"
        remedy = (
            f"select {names} only in a separate policy that has one clusterAffinity with {clusters}, "
            "and no spreadConstraints"
        )
        at = FieldPath(policy, ("spec", "placement"))
        yield NO_FAILOVER.failed("left-behind", at, message, remedy, "warning")


def _title(obj: Object) -> str:
    name = name_of(obj)
    return f"{obj['kind']} {name}" if name else f"the selected {obj['kind']}"


def _selected(policy: Object, scope: Scope) -> Iterator[Object]:
    """Yields the objects that a policy propagates. One without a spec stands for those that are not in the input."""
    for selector in value_at(policy, "spec.resourceSelectors") or ():
        of_kind = scope.objects(group_of(selector), selector["kind"])
        matching = [obj for obj in of_kind if _precision(policy, selector, obj)]
        if not matching:
            metadata = {
                "name": selector.get("name", ""),
                "namespace": _namespace(policy, selector),
                "labels": value_at(selector, "labelSelector.matchLabels") or {},
            }
            matching = [
                {
                    "apiVersion": selector["apiVersion"],
                    "kind": selector["kind"],
                    "metadata": metadata,
                }
            ]
        yield from (obj for obj in matching if _owner(obj, scope) in (policy, None))


def _namespace(policy: Object, selector: Object) -> str:
    if policy["kind"] == "PropagationPolicy":
        return str(policy["metadata"]["namespace"])
    return selector.get("namespace") or ""


def _precision(policy: Object, selector: Object, obj: Object) -> int:
    """Returns 3 if a selector matches an object by its name, 2 by its labels, 1 by its kind, and otherwise 0."""
    if (selector.get("apiVersion"), selector.get("kind")) != (obj["apiVersion"], obj["kind"]):
        return 0
    if _namespace(policy, selector) not in {"", obj["metadata"].get("namespace")}:
        return 0
    if selector.get("name"):
        return 3 if selector["name"] == name_of(obj) else 0
    if selector.get("labelSelector") is None:
        return 1
    return 2 if selects(selector["labelSelector"], labels_of(obj)) else 0


def _owner(obj: Object, scope: Scope) -> Object | None:
    """Returns the policy that claims an object: a namespaced one first, then by priority, precision and name."""
    for kind in PROPAGATION:
        ranked = {}
        for policy in scope.objects(POLICY, kind):
            selectors = value_at(policy, "spec.resourceSelectors") or ()
            precision = max((_precision(policy, each, obj) for each in selectors), default=0)
            if precision:
                priority = value_at(policy, "spec.priority") or 0
                ranked[-priority, -precision, name_of(policy)] = policy
        if ranked:
            return ranked[min(ranked)]
    return None


def _companions(workload: Object, selected: list[Object], scope: Scope) -> Iterator[Object]:
    """Yields the objects that must be in the same cluster as a workload, and that refer to it."""
    # Without both manifests, the shared policy is the only sign that they belong together.
    for obj in selected:
        if obj["kind"] in _TRAFFIC_KINDS and not ("spec" in obj and "spec" in workload):
            yield obj

    namespace = workload["metadata"].get("namespace", "")
    labels = labels_of(template_of(workload))
    services = set()
    for name, service in scope.by_name("", "Service", namespace).items():
        if covers(value_at(service, "spec.selector"), labels):
            services.add(name)
            yield service

    for group, kind in _ROUTES:
        for route in scope.by_name(group, kind, namespace).values():
            if any(backend.get("name") in services for _, backend in route_references(route)):
                yield route

    for group, kind, path in _POD_SELECTORS:
        for obj in scope.by_name(group, kind, namespace).values():
            if selects(value_at(obj, path), labels):
                yield obj

    for autoscaler in scope.by_name("autoscaling", "HorizontalPodAutoscaler", namespace).values():
        target = value_at(autoscaler, "spec.scaleTargetRef") or {}
        if (target.get("kind"), target.get("name")) == (workload["kind"], name_of(workload)):
            yield autoscaler


def _stays(owner: Object, workload_policy: Object) -> bool:
    """Whether the objects of ``owner`` can be missing from a cluster to which the other policy moves its workload."""
    destinations = named_clusters(workload_policy)
    allowed = named_clusters(owner)
    if destinations and allowed and not destinations <= allowed:
        return True

    # The loss of a cluster evicts all objects alike.
    if value_at(workload_policy, "spec.failover.application") is None:
        return False

    groups = value_at(owner, "spec.placement.clusterAffinities") or []
    if len(groups) > 1:
        first = set(groups[0].get("clusterNames") or ())
        if not destinations or not destinations <= first:
            return True

    limit = _max_clusters(owner)
    return bool(limit) and (allowed is None or limit < len(allowed))


def _max_clusters(policy: Object) -> int:
    """Returns to how many clusters the spread constraints limit each object; 0 without a limit."""
    scheduling = value_at(policy, "spec.placement.replicaScheduling") or {}
    is_weighted = is_divided(policy) and scheduling.get("replicaDivisionPreference") != "Aggregated"
    if is_weighted and not value_at(scheduling, "weightPreference.dynamicWeight"):
        return 0  # static weights override the constraints

    for constraint in value_at(policy, "spec.placement.spreadConstraints") or ():
        is_by_cluster = constraint.get("spreadByField", "cluster") == "cluster"
        if is_by_cluster and not constraint.get("spreadByLabel"):
            return int(constraint.get("maxGroups", 0))
    return 0


def _has_custom_dependencies(workload: Object, scope: Scope) -> bool:
    """Whether a script decides what follows the workloads of this kind."""
    for obj in scope.objects("config.karmada.io", "ResourceInterpreterCustomization"):
        script = value_at(obj, "spec.customizations.dependencyInterpretation")
        if script and value_at(obj, "spec.target.kind") == workload["kind"]:
            return True
    return False


def _is_shared_service(obj: Object, scope: Scope) -> bool:
    """Whether a MultiClusterService propagates it instead."""
    namespace = obj["metadata"].get("namespace", "")
    shared = scope.by_name("networking.karmada.io", "MultiClusterService", namespace)
    return obj["kind"] == "Service" and name_of(obj) in shared


LINT_RULES = [LintRules.of(__name__)]
