"""Policies of network plugins and service meshes. Unless evaluated, they may overrule NetworkPolicies."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.network.addons import NETWORK_ADDONS, PolicyEffect, specs
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Selector
from pytest_k8sha.models.tenants.messages import listed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.endpoints import Namespace

SHOWN = 4


@dataclass(frozen=True)
class Unevaluated:
    """A policy, or a kind that could not be listed. It applies in ``namespace``, else in the namespaces of
    ``selector``, else everywhere. ``can_allow``: it can allow what NetworkPolicies deny, which a mesh cannot.
    ``external``: it affects only destinations that are not on the pod network."""

    name: str
    namespace: str = ""
    directions: tuple[Direction, ...] = DIRECTIONS
    can_allow: bool = True
    external: bool = False
    selector: Selector | None = None
    group: str = ""
    """The API group of a listed policy; for an aggregated API, that of the CRDs."""

    def applies_to(self, namespace: Namespace) -> bool:
        if self.namespace:
            return self.namespace == namespace.name
        return self.selector is None or self.selector.matches(namespace.labels)


def names(policies: Iterable[Unevaluated]) -> str:
    return listed((policy.name for policy in policies), SHOWN)


def effect_of(kind: Kind) -> PolicyEffect | None:
    """Returns the traffic that a kind can affect; None if it affects none. An undeclared kind named *NetworkPolicy
    can affect anything."""
    for addon in NETWORK_ADDONS:
        if addon.serves(kind) and kind.kind in addon.kinds:
            return addon.kinds[kind.kind]

    is_secondary_network = kind.kind == "MultiNetworkPolicy"
    if is_secondary_network or any(addon.ignores(kind) for addon in NETWORK_ADDONS):
        return None
    if not kind.kind.endswith("NetworkPolicy"):
        return None
    return PolicyEffect()


def read(cluster: ConnectedCluster, evaluated: Callable[[Kind], bool]) -> list[Unevaluated]:
    """Returns the policies of all kinds that are not ``evaluated``. A kind that cannot be listed counts as a
    cluster-wide policy."""
    policies: list[Unevaluated] = []
    read_kinds = set[tuple[str, str]]()
    crd_groups = {
        addon.aggregated_group: addon.group for addon in NETWORK_ADDONS if addon.aggregated_group
    }
    for kind in sorted(cluster.kinds, key=lambda kind: kind.group):
        effect = effect_of(kind)
        # An aggregated API serves the same objects as the CRDs, so only one of the two is read.
        crd_group = crd_groups.get(kind.group, kind.group)
        key = crd_group, kind.kind
        if effect is None or evaluated(kind) or "list" not in kind.verbs or key in read_kinds:
            continue

        try:
            objects = cluster.snapshot.current(kind.api_version, kind.kind)
        except RequestError as error:
            directions = effect.directions or DIRECTIONS
            policies.append(
                Unevaluated(
                    unlisted(kind, error), "", directions, effect.can_allow, effect.external
                )
            )
            continue

        read_kinds.add(key)
        policies += [
            replace(_policy(kind, effect, obj), group=crd_group)
            for obj in objects
            if effect.enforced(obj)
        ]

    # Discovery lists no kinds for an aggregated API server that is down, although its policies may exist.
    for aggregated, crd_group in crd_groups.items():
        is_down = any(
            version.startswith(f"{aggregated}/") for version in cluster.client.discovery.unavailable
        )
        if is_down and not any(group == crd_group for group, _ in read_kinds):
            policies.append(
                Unevaluated(f"the policies of {aggregated} (its API server is unavailable)")
            )
    return policies


def ip_block_skips_pods(cluster: ConnectedCluster) -> bool:
    """Returns whether the cluster has a network plugin in which an ipBlock does not match pod IPs."""
    addons = [addon for addon in NETWORK_ADDONS if not addon.ip_block_matches_pods]
    return any(addon.serves(kind) for addon in addons for kind in cluster.kinds)


def unlisted(kind: Kind, error: RequestError) -> str:
    """Names a kind that could not be listed, with the reason."""
    if isinstance(error, ApiError) and error.status == 403:
        return f"{kind.qualified} (no permission to list them; see `k8sha rbac`)"
    return f"{kind.qualified} ({error})"


def _policy(kind: Kind, effect: PolicyEffect, obj: Object) -> Unevaluated:
    namespace = obj["metadata"].get("namespace", "")
    path = f"{namespace}/{name_of(obj)}" if namespace else name_of(obj)
    return Unevaluated(
        name=f"{kind.kind}.{kind.group} {path}",
        namespace="" if effect.cluster_wide(obj) else namespace,
        directions=effect.directions or _directions(obj),
        can_allow=effect.can_allow,
        external=effect.external,
    )


def _directions(obj: Object) -> tuple[Direction, ...]:
    """Returns the directions that have rules, such as ``egress`` and ``egressDeny``, or are listed in ``types``."""
    words = []
    for spec in specs(obj):
        words += [str(key).lower() for key in spec]
        words += [str(name).lower() for name in spec.get("types") or ()]

    directions: list[Direction] = []
    for direction in DIRECTIONS:
        if any(word.startswith(direction.lower()) for word in words):
            directions.append(direction)
    return tuple(directions) or DIRECTIONS
