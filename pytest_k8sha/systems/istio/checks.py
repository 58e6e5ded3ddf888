"""Applies the lint rules of Istio to the objects of a cluster, and checks its mTLS modes and gateways. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL, TRAFFIC_INTEGRITY
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import (
    ApiError,
    Cause,
    Judge,
    ObjectRef,
    check,
    is_being_deleted,
    labels_of,
    value_at,
)
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.istio.cluster_rules import judge_kinds, scope_of, selected
from pytest_k8sha.systems.istio.failover_checks import check_east_west_gateways, check_localities
from pytest_k8sha.systems.istio.mesh_objects import NETWORKING, SECURITY, mesh_of, selector_of
from pytest_k8sha.systems.istio.service_meshes import remote_secrets

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Object

_ROUTE_KINDS = ["VirtualService", "Gateway", "ServiceEntry"]


@check(
    "AVL-IST-001",
    "Every Istio route can match, and leads to a host, port and subset that exist",
    severity="high",
    impact="observe",
    why="The API server accepts such a route, and its requests then fail with 503 or take another route.",
    remedy="Correct the route as the finding describes.",
    controls=REDUNDANCY,
    requires=[f"kind:virtualservices.{NETWORKING}"],
    causes=[
        Cause("istio-route-broken", "broken", "{object} {does|do} not route requests as written")
    ],
    reads=["mutatingwebhookconfigurations.admissionregistration.k8s.io", "secrets"],
)
def check_routes(cluster: ConnectedCluster, judge: Judge, request: Any) -> None:
    """The check reports the errors of the linter's Istio rules in VirtualServices, Gateways and
    ServiceEntries. On a cluster, a missing Gateway, Service or subset is an error too. If the
    cluster has remote secrets, or the check may not list Secrets, it skips a route whose Services
    or pods are not in this cluster, because they may be in another.
    """
    try:
        has_peers = bool(remote_secrets(cluster))
        unknown = "the other clusters of the mesh are not read"
    except ApiError as error:
        if error.status != 403:
            raise
        has_peers = True
        unknown = (
            "whether the mesh has other clusters is unknown, because the user may not list Secrets"
        )

    if has_peers:
        _judge_routes_with_peers(cluster, judge, request, unknown)
    else:
        judge_kinds(scope_of(cluster), judge, request, _ROUTE_KINDS)


def _judge_routes_with_peers(
    cluster: ConnectedCluster, judge: Judge, request: Any, unknown: str
) -> None:
    """Skips the routes that work only if another cluster has their Services or pods."""

    def findings(*, has_peers: bool) -> list[Finding]:
        scope = scope_of(cluster)
        scope.has_peers = has_peers
        result = Judge()
        judge_kinds(scope, result, request, _ROUTE_KINDS)
        return result.findings

    errors = {each.object: each.seen for each in findings(has_peers=False) if each.is_failed}
    for finding in findings(has_peers=True):
        if finding.is_passed and finding.object in errors:
            judge.skipped(finding.object, f"in this cluster, {errors[finding.object]}; {unknown}")
        else:
            judge.add([finding])


@check(
    "AVL-IST-002",
    "No Istio route injects faults into the requests of every caller",
    severity="high",
    impact="observe",
    why="A fault that is left over from a test keeps failing or delaying real requests.",
    remedy="Remove the fault, or move it to a route that matches a test header.",
    controls=REDUNDANCY,
    requires=[f"kind:virtualservices.{NETWORKING}"],
    causes=[
        Cause(
            "istio-fault-left-over", "broken", "{object} {injects|inject} faults into real requests"
        )
    ],
    reads=["mutatingwebhookconfigurations.admissionregistration.k8s.io"],
)
def check_faults(cluster: ConnectedCluster, judge: Judge, request: Any) -> None:
    """The check passes if each injected fault is limited to callers with a header, a query parameter,
    a label or a namespace.
    """
    judge_kinds(
        scope_of(cluster),
        judge,
        request,
        ["VirtualService"],
        lambda m: m.code.startswith("fault-injection"),
    )


@check(
    "TEN-IST-001",
    "Istio's access policies can match, do not open the whole mesh, and require the tokens that they validate",
    severity="high",
    impact="observe",
    why="A rule that never matches denies nothing, and a RequestAuthentication alone accepts requests without a token.",
    remedy="Correct the policy as the finding describes.",
    controls=ACCESS_CONTROL,
    requires=[f"kind:authorizationpolicies.{SECURITY}"],
    causes=[
        Cause(
            "istio-policy-ineffective",
            "exposed",
            "{object} {does|do} not control access as written",
        )
    ],
)
def check_access(cluster: ConnectedCluster, judge: Judge, request: Any) -> None:
    """The check reports the errors of the linter's Istio rules in AuthorizationPolicies and
    RequestAuthentications. On a cluster, a missing AuthorizationPolicy is an error too.
    """
    judge_kinds(scope_of(cluster), judge, request, ["AuthorizationPolicy", "RequestAuthentication"])


@check(
    "TEN-IST-002",
    "Every namespace with Istio proxies requires mTLS",
    severity="medium",
    impact="observe",
    why="By default, a proxy also accepts plaintext from callers that have no identity.",
    remedy="Once all of its callers are in the mesh, give the namespace a PeerAuthentication with mtls.mode: STRICT, "
    "and remove the other modes from its other PeerAuthentications, including portLevelMtls.",
    controls=TRAFFIC_INTEGRITY,
    requires=[f"kind:peerauthentications.{SECURITY}"],
    causes=[
        Cause(
            "istio-accepts-plaintext",
            "exposed",
            "{object} {accepts|accept} plaintext from outside the mesh",
        )
    ],
)
def check_mtls_modes(cluster: ConnectedCluster, judge: Judge, request: Any) -> None:
    """The mTLS mode of each pod with a sidecar or in ambient mode must be `STRICT`. So must that of each
    port in `portLevelMtls`. Gateways are not checked.

    The mode comes from the PeerAuthentication for the workload, else from that for the namespace,
    else from that for the mesh. Of several at one level, the oldest applies.
    """
    scope = scope_of(cluster)
    members = [pod for pod in selected(scope.objects("", "Pod"), request) if _is_member(pod)]
    require(members, "pod with an Istio proxy")

    policies = sorted(
        scope.objects(SECURITY, "PeerAuthentication"),
        key=lambda policy: policy["metadata"]["creationTimestamp"],
    )
    for_mesh = []
    for policy in policies:
        if namespace_of(policy) in mesh_of(scope).root_namespaces and not selector_of(policy):
            for_mesh.append(policy)

    modes: dict[str, set[str]] = {}
    weak_modes: dict[str, set[str]] = {}
    for pod in members:
        for mode, origin in _mtls_modes(pod, policies, for_mesh):
            modes.setdefault(namespace_of(pod), set()).add(f"{mode} {origin}")
            if mode != "STRICT":
                weak_modes.setdefault(namespace_of(pod), set()).add(f"{mode} {origin}")

    for namespace, in_use in sorted(modes.items()):
        weak = weak_modes.get(namespace)
        observation = f"the mTLS mode of its pods is {', '.join(sorted(weak or in_use))}"
        ref = ObjectRef.for_namespace(namespace)
        judge.that(not weak, ref, seen=observation, code="plaintext-accepted", namespace=namespace)


def _mtls_modes(
    pod: Object, policies: list[Object], for_mesh: list[Object]
) -> Iterator[tuple[str, str]]:
    """Yields each mTLS mode of a pod, and what sets it. Both lists start with the oldest policy."""
    for_workload = []
    for_namespace = []
    for policy in policies:
        if namespace_of(policy) != namespace_of(pod):
            continue

        selector = selector_of(policy)
        if not selector:
            for_namespace.append(policy)
        elif selector.items() <= labels_of(pod).items():
            for_workload.append(policy)

    by_port = value_at(for_workload[0], "spec.portLevelMtls") if for_workload else None
    for port, entry in (by_port or {}).items():
        if entry.get("mode") not in {None, "UNSET"}:
            yield entry["mode"], f"on port {port} by {subject(for_workload[0])}"

    for level in (for_workload, for_namespace, for_mesh):
        mode = value_at(level[0], "spec.mtls.mode") if level else None
        if mode not in {None, "UNSET"}:
            yield str(mode), f"by {subject(level[0])}"
            return

    yield "PERMISSIVE", "by default"


def _is_member(pod: Object) -> bool:
    """Returns whether a pod is in the mesh, with a sidecar or in ambient mode.

    A gateway is not a member: PeerAuthentications do not apply to its ports.
    """
    containers = all_containers(pod["spec"])
    has_sidecar = any(
        c["name"] == "istio-proxy" and "sidecar" in c.get("args", ()) for c in containers
    )
    annotations = pod["metadata"].get("annotations") or {}
    is_ambient = annotations.get("ambient.istio.io/redirection") == "enabled"
    return (has_sidecar or is_ambient) and not is_being_deleted(pod)


CHECKS = [
    check_routes,
    check_faults,
    check_localities,
    check_east_west_gateways,
    check_access,
    check_mtls_modes,
]
