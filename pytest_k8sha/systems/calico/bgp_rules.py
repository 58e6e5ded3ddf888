"""The rules for BGPConfiguration and BGPPeer."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    FieldPath,
    annotations_of,
    labels_of,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.rules.lint.network_addons import (
    NO_EFFECT,
    NO_ROUTES,
    REJECTED,
    certainty,
    is_cluster,
)
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.objects import matches, of_kind, selector_mistakes
from pytest_k8sha.systems.calico.pool_rules import ignored_name, uses

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

ADVERTISED = ("serviceClusterIPs", "serviceExternalIPs", "serviceLoadBalancerIPs")
MESH_ONLY = ("nodeMeshPassword", "nodeMeshMaxRestartTime")
DEFAULT_ONLY = ("nodeToNodeMeshEnabled", "asNumber", *ADVERTISED, *MESH_ONLY)
EXCLUSIVE = (("node", "nodeSelector"), ("peerIP", "peerSelector"), ("asNumber", "peerSelector"))
OLD_ROLE = "node-role.kubernetes.io/master"


@lint_rule(REJECTED, NO_EFFECT, NO_ROUTES, kinds=[(group, "BGPConfiguration") for group in GROUPS])
def configuration_mistakes(configuration: Object, scope: Scope) -> Iterator[Finding]:
    spec = configuration.get("spec") or {}
    at = FieldPath(configuration, ("spec",))
    yield from ignored_name(configuration)
    if name_of(configuration) != "default":
        for field in filter(spec.__contains__, DEFAULT_ONLY):
            message = f"only the BGPConfiguration default can have {field}"
            yield REJECTED.failed(f"not-default:{field}", at / field, message, "move it there")
        return

    has_mesh = spec.get("nodeToNodeMeshEnabled") is not False
    pools = of_kind(scope, "IPPool")
    for field in () if has_mesh else filter(spec.__contains__, MESH_ONLY):
        yield REJECTED.failed(
            f"no-mesh:{field}", at / field, f"{field} needs nodeToNodeMeshEnabled", "remove it"
        )

    for field in ADVERTISED:
        for index, entry in enumerate(spec.get(field) or ()):
            try:
                ip_network("::/0" if "$" in str(entry) else entry["cidr"], strict=False)
            except (KeyError, TypeError, ValueError):
                remedy = "write an entry such as {cidr: 10.96.0.0/12}"
                yield REJECTED.failed(
                    "invalid-cidr", at / field / index, "the entry has no valid cidr", remedy
                )

    # manifests without a pool show only a part of the configuration.
    if of_kind(scope, "BGPPeer") or not pools:
        return

    no_peer = "there is no BGPPeer" if is_cluster(scope) else "these manifests have no BGPPeer"
    routed = (
        pool
        for pool in pools
        if not uses(pool, "vxlanMode") and not value_at(pool, "spec.disabled")
    )
    if (
        not has_mesh
        and spec.get("programClusterRoutes") != "Disabled"
        and (pool := next(routed, None))
    ):
        message = (
            f"the mesh is off and {no_peer}, so no node learns the routes of IPPool {name_of(pool)}"
        )
        remedy = "add the BGPPeers before you turn the mesh off"
        yield NO_ROUTES.failed(
            "no-peers", at / "nodeToNodeMeshEnabled", message, remedy, certainty(scope)
        )

    field = next(filter(spec.get, ADVERTISED), "")
    if field:
        message = f"it advertises Services, but {no_peer}, so no router outside the cluster learns a route to them"
        remedy = "add a BGPPeer for each router"
        yield NO_ROUTES.failed(
            "advertised-without-peer", at / field, message, remedy, certainty(scope)
        )


@lint_rule(REJECTED, NO_ROUTES, kinds=[(group, "BGPPeer") for group in GROUPS])
def peer_mistakes(peer: Object, scope: Scope) -> Iterator[Finding]:
    spec = peer.get("spec") or {}
    at = FieldPath(peer, ("spec",))
    yield from selector_mistakes(spec, at, REJECTED)
    for first, second in EXCLUSIVE:
        if spec.get(first) and spec.get(second):
            message = f"{first} and {second} exclude each other"
            yield REJECTED.failed(f"exclusive:{first}", at / first, message, "remove one of them")

    if not any(map(spec.get, ("peerIP", "peerSelector", "localWorkloadSelector"))):
        yield NO_ROUTES.failed(
            "no-peer", at, "it names no peer", "set peerIP and asNumber, or peerSelector"
        )
    elif (address := str(spec.get("peerIP", ""))) and "$" not in address:
        with_port = re.fullmatch(r"(?:\[(.+)\]|([\d.]+)):\d+", address)
        try:
            ip_address((with_port[1] or with_port[2]) if with_port else address)
        except ValueError:
            message = f"peerIP cannot be {address}"
            yield REJECTED.failed(
                "invalid-peer-ip", at / "peerIP", message, "write an IP address, or IP:PORT"
            )

    nodes = [_labels(node) for node in scope.objects("", "Node")] if is_cluster(scope) else []
    for field in ("nodeSelector", "peerSelector"):
        selector = spec.get(field)
        remedy = "select a label that the nodes have"
        if not isinstance(selector, str):
            continue
        if nodes and matches(selector, nodes) == 0:
            message = f"{field} {selector} selects no node, so there is no session"
            yield NO_ROUTES.failed(f"selects-no-node:{field}", at / field, message, remedy)
        elif not is_cluster(scope) and OLD_ROLE in selector:
            message = f"kubeadm removes the label {OLD_ROLE} when it upgrades a cluster to 1.24"
            yield NO_ROUTES.failed(
                f"removed-label:{field}", at / field, message, "use a label of your own", "warning"
            )
        elif (
            field == "peerSelector"
            and nodes[1:]
            and matches(selector, nodes) == 1
            and _is_only_source(scope)
        ):
            message = "all routes come from one route reflector"
            yield NO_ROUTES.failed(
                "one-reflector", at / field, message, "make a second node a route reflector"
            )


def _labels(node: Object) -> dict[str, str]:
    """Labels that were set with calicoctl are in an annotation."""
    return {
        **json.loads(annotations_of(node).get("projectcalico.org/labels", "{}")),
        **labels_of(node),
    }


def _is_only_source(scope: Scope) -> bool:
    meshes = (
        value_at(obj, "spec.nodeToNodeMeshEnabled") for obj in of_kind(scope, "BGPConfiguration")
    )
    return len(of_kind(scope, "BGPPeer")) == 1 and any(mesh is False for mesh in meshes)
