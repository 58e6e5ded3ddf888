"""Checks Linkerd's policies, routes and Links on a cluster. Read-only."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.checks.availability.stateful.storage import report_problems
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, slices_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.extension import (
    Cause,
    Problem,
    Scope,
    check,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.workloads.model import require
from pytest_k8sha.systems.linkerd import links, policy_rules, traffic_rules
from pytest_k8sha.systems.linkerd.policy_evaluation import has_proxy, parent_statuses, refusals
from pytest_k8sha.systems.linkerd.policy_rules import AUTHENTICATIONS, GROUP, TARGETS

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object

MIRROR = "mirror.linkerd.io/mirrored-service"
SOURCE_CLUSTER = "mirror.linkerd.io/cluster-name"
EXTENSION = "linkerd.io/extension"
REMOTE_DISCOVERY = "multicluster.linkerd.io/remote-discovery"


def _problems(mistakes: Iterable[Finding]) -> list[Problem]:
    """Converts the findings of lint rules, which these checks also apply to a cluster's objects."""
    return [Problem(mistake.seen, mistake.code, remedy=mistake.remedy) for mistake in mistakes]


@check(
    "TEN-LKD-001",
    "Linkerd's Servers and authorizations apply to the pods and ports that they name",
    severity="high",
    impact="observe",
    why="Linkerd accepts a policy that protects nothing, or that authorizes no client, and reports neither.",
    remedy="Make the Server, its pods and its authorizations agree.",
    controls=ACCESS_CONTROL,
    requires=[f"kind:servers.{GROUP}"],
    causes=[
        Cause(
            "linkerd-policy-not-applied",
            "exposed",
            "{object} {does|do} not apply to the intended pods, ports or clients",
        )
    ],
)
def check_policies(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check finds:

    - a Server whose pods lack a proxy or its port;
    - an authorization that refers to a missing object, unless Linkerd's chart made it for an
      extension that is not installed.
    """
    scope = Scope(cluster.snapshot.of_kind)
    servers = scope.objects(GROUP, "Server")
    policies = [
        *scope.objects(GROUP, "AuthorizationPolicy"),
        *scope.objects(GROUP, "ServerAuthorization"),
    ]
    require([*servers, *policies], "Server or authorization of Linkerd")

    for server in servers:
        pods = cluster.snapshot.list("v1", "Pod", server["metadata"]["namespace"])
        _judge_server(judge, server, [pod for pod in pods if not is_terminated(pod)])

    for policy in policies:
        problems = list(missing_references(policy, scope))
        codes = {problem.code for problem in problems}
        if EXTENSION in labels_of(policy) and codes == {"missing:ServiceAccount"}:
            judge.skipped(policy, "Linkerd's chart authorizes an extension that is not installed")
        else:
            report_problems(judge, policy, problems, "the objects that it refers to exist")


def _judge_server(judge: Judge, server: Object, pods: list[Object]) -> None:
    """Judges whether a Server protects the pods that it selects. ``pods`` are those of its namespace."""
    try:
        selected = policy_rules.selected_pods(server, pods)
    except ValueError:
        judge.inconclusive(server, "its podSelector is not a valid label selector")
        return

    problems = _problems(policy_rules.server_mistakes(server, pods))
    unmeshed = [name_of(pod) for pod in selected if not has_proxy(pod)]
    if unmeshed:
        message = f"{len(unmeshed)} of its {len(selected)} pods, such as {unmeshed[0]}, have no proxy to enforce it"
        remedy = (
            "authorize their clients, then recreate the pods with the annotation linkerd.io/inject: enabled; if "
            "they had it, the injector was unavailable, so set webhookFailurePolicy: Fail in Linkerd's chart"
        )
        problems.append(Problem(message, "pod-without-proxy", remedy=remedy))

    if problems or selected:
        report_problems(judge, server, problems, f"its {len(selected)} pods have a proxy")
    else:
        judge.skipped(server, "it selects no running pod")


def missing_references(policy: Object, scope: Scope) -> Iterator[Problem]:
    """Yields the objects that an authorization names and that do not exist, and the mistakes of an
    AuthorizationPolicy."""
    spec = policy["spec"]
    own_namespace = policy["metadata"]["namespace"]
    if policy["kind"] == "AuthorizationPolicy":
        references = [spec["targetRef"], *spec["requiredAuthenticationRefs"]]
        yield from _problems(policy_rules.authorization_mistakes(policy, scope))
    elif "name" in spec["server"]:
        references = [{"group": GROUP, "kind": "Server", **spec["server"]}]
    else:
        references = []  # the ServerAuthorization selects its Servers by label

    for reference in references:
        kind = policy_rules.referenced_kind(reference, (*TARGETS[1:], *AUTHENTICATIONS))
        namespace = reference.get("namespace") or own_namespace
        name = reference["name"]
        if kind and name not in scope.by_name(*kind, namespace):
            _, kind_name = kind
            message = f"{kind_name} {namespace}/{name} does not exist, so it authorizes no client"
            yield Problem(
                message,
                f"missing:{kind_name}",
                remedy="correct the reference, or create the object",
            )


@check(
    "AVL-LKD-001",
    "Linkerd's routes, traffic splits and profiles send requests to backends that exist",
    severity="high",
    impact="observe",
    why="The share of requests for a missing backend fails, and a route that Linkerd ignores shifts no traffic.",
    remedy="Correct the backends and the parent of the route.",
    controls=REDUNDANCY,
    requires=["kind:serviceprofiles.linkerd.io"],
    causes=[
        Cause("linkerd-route-broken", "broken", "{object} {does|do} not route requests as written")
    ],
)
def check_traffic(cluster: ConnectedCluster, judge: Judge, namespaces: Sequence[str]) -> None:
    """The check finds the mistakes of LNT-043 in routes, such as weights that are all 0 or a backend
    with a port that its Service lacks. It also finds a weighted backend that does not exist, and a
    route that its parent did not accept. An HTTPRoute without problems is inconclusive until
    Linkerd's policy controller has written its status.
    """
    scope = Scope(cluster.snapshot.of_kind)
    objects: list[Object] = []
    for kind in (traffic_rules.ROUTE, traffic_rules.SPLIT, traffic_rules.PROFILE):
        objects.extend(scope.objects(*kind))
    if namespaces:
        objects = [obj for obj in objects if obj["metadata"]["namespace"] in namespaces]
    require(objects, "HTTPRoute, TrafficSplit or ServiceProfile of Linkerd")

    for obj in objects:
        problems = _problems(traffic_rules.traffic_mistakes(obj, scope))
        problems.extend(_missing_backends(obj, scope))

        for parent, reason in refusals(obj):
            message = f"its parent {parent['name']} did not accept it: {reason}"
            problems.append(Problem(message, "not-accepted"))

        if problems or parent_statuses(obj) or obj["kind"] != "HTTPRoute":
            report_problems(judge, obj, problems, "its backends exist")
        else:
            judge.inconclusive(obj, "Linkerd's policy controller has written no status")


def _missing_backends(route: Object, scope: Scope) -> Iterator[Problem]:
    """Yields the backends that get a share of a route's requests, but whose Service does not exist."""
    remedy = "correct the name; for a mirrored Service, check its Link and its export label"
    for group in traffic_rules.backends(route):
        for _, namespace, name, _, has_weight in group:
            if name and has_weight and name not in scope.by_name("", "Service", namespace):
                message = f"the backend {namespace}/{name} does not exist"
                yield Problem(message, "no-backend", remedy=remedy)


@check(
    "FLT-LKD-001",
    "Every Linkerd Link mirrors its Services, and the mirrors have ready endpoints",
    severity="critical",
    impact="observe",
    why="A broken Link shows only when traffic must move to the other cluster.",
    remedy="Run `linkerd multicluster check`, and read the log of the Link's mirror controller.",
    controls=NETWORK_CONTROLS,
    requires=[f"kind:links.{links.GROUP}"],
    causes=[
        Cause("linkerd-mirror-broken", "loss", "{object} cannot carry traffic to another cluster")
    ],
)
def check_links(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check finds a Link without credentials, a selector, or the details of its gateway. It also
    finds a Service that failed to mirror, and a mirror without a Link or a ready endpoint. A Link
    that mirrors no Service is inconclusive.
    """
    scope = Scope(cluster.snapshot.of_kind)
    all_links = scope.objects(links.GROUP, "Link")
    mirrors = []
    faulty_exports = []
    for service in scope.objects("", "Service"):
        labels = labels_of(service)
        if labels.get(MIRROR) == "true" and SOURCE_CLUSTER in labels:
            mirrors.append(service)
        problems = _problems(links.export_mistakes(service, scope))
        if problems:
            faulty_exports.append((service, problems))

    exported = [service for service, _ in faulty_exports]
    require([*all_links, *mirrors, *exported], "Link of Linkerd")

    for link in all_links:
        problems = [*_problems(links.link_mistakes(link, scope)), *mirror_failures(link)]
        target = value_at(link, "spec.targetClusterName")
        has_mirror = any(labels_of(mirror)[SOURCE_CLUSTER] == target for mirror in mirrors)
        if problems or has_mirror or value_at(link, "status.federatedServices"):
            report_problems(judge, link, problems, f"it mirrors the Services of {target}")
        else:
            reason = f"it mirrors no Service: {target} exports none, or cannot be read"
            judge.inconclusive(link, reason)

    targets = {value_at(link, "spec.targetClusterName") for link in all_links}
    for mirror in mirrors:
        _judge_mirror(judge, mirror, scope, is_linked=labels_of(mirror)[SOURCE_CLUSTER] in targets)

    for service, problems in faulty_exports:
        report_problems(judge, service, problems, "")


def mirror_failures(link: Object) -> Iterator[Problem]:
    """Yields the Services that a Link's status reports as not mirrored."""
    for key in ("mirrorServices", "federatedServices"):
        for entry in value_at(link, f"status.{key}") or ():
            for condition in entry.get("conditions") or ():
                if condition["status"] != "False":
                    continue
                name = f"{entry['remoteRef']['namespace']}/{entry['remoteRef']['name']}"
                message = f"Service {name} is not mirrored: {redact_text(condition['message'])}"
                yield Problem(message, f"not-mirrored:{condition['reason']}")


def _judge_mirror(judge: Judge, mirror: Object, scope: Scope, *, is_linked: bool) -> None:
    """Judges whether a mirrored Service can carry traffic. ``is_linked``: a Link to its source cluster exists."""
    source = labels_of(mirror)[SOURCE_CLUSTER]
    slices = scope.by_name("discovery.k8s.io", "EndpointSlice", mirror["metadata"]["namespace"])

    if not is_linked:
        remedy = f"link {source} again, or remove the routes to this Service and delete it"
        problems = [Problem(f"no Link to {source} keeps it up to date", "no-link", remedy=remedy)]
    elif REMOTE_DISCOVERY in labels_of(mirror):
        judge.skipped(mirror, f"with remote discovery, its endpoints are stored only in {source}")
        return
    elif ready_endpoints(slices_of(name_of(mirror), slices.values())):
        problems = []
    else:
        remedy = f"check the gateway with `linkerd multicluster gateways`, and the pods of the Service in {source}"
        problems = [Problem(f"it has no ready endpoint in {source}", "no-endpoints", remedy=remedy)]

    report_problems(judge, mirror, problems, f"it has a ready endpoint in {source}")


CHECKS = [check_policies, check_traffic, check_links]
