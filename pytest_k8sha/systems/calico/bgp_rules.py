"""The rules for BGPConfiguration and BGPPeer.

By default every node peers with every other ("the mesh"). With ``nodeToNodeMeshEnabled: false``,
nodes learn routes only through BGPPeers, such as route reflectors.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.well_known_labels import MASTER
from pytest_k8sha.extension import (
    FieldPath,
    annotations_of,
    labels_of,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_addons import (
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


@lint_rule(REJECTED, NO_EFFECT, NO_ROUTES, kinds=[(group, "BGPConfiguration") for group in GROUPS])
def configuration_mistakes(configuration: Object, scope: Scope) -> Iterator[Finding]:
    """Finds the fields of a BGPConfiguration that Calico rejects, or that need a BGPPeer."""
    spec = configuration.get("spec") or {}
    at = FieldPath(configuration, ("spec",))
    yield from ignored_name(configuration)
    if name_of(configuration) != "default":
        for field in DEFAULT_ONLY:
            if field in spec:
                message = f"only the BGPConfiguration default can have {field}"
                yield REJECTED.failed(f"not-default:{field}", at / field, message, "move it there")
        return

    for field in MESH_ONLY:
        if not _has_mesh(spec) and field in spec:
            message = f"{field} needs nodeToNodeMeshEnabled"
            yield REJECTED.failed(f"no-mesh:{field}", at / field, message, "remove it")

    for field in ADVERTISED:
        for index, entry in enumerate(spec.get(field) or ()):
            if "$" not in str(entry) and not _has_valid_cidr(entry):
                message = "the entry has no valid cidr"
                remedy = "write an entry such as {cidr: 10.96.0.0/12}"
                yield REJECTED.failed("invalid-cidr", at / field / index, message, remedy)

    yield from _missing_peers(spec, at, scope)


def _has_mesh(spec: Object) -> bool:
    return spec.get("nodeToNodeMeshEnabled") is not False


def _has_valid_cidr(entry: Object) -> bool:
    try:
        ip_network(entry["cidr"], strict=False)
    except KeyError, TypeError, ValueError:
        return False
    return True


def _missing_peers(spec: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Finds the settings of a BGPConfiguration that need a BGPPeer, if there is none."""
    pools = of_kind(scope, "IPPool")
    # Manifests without a pool show only a part of the configuration.
    if of_kind(scope, "BGPPeer") or not pools:
        return

    no_peer = "there is no BGPPeer" if is_cluster(scope) else "these manifests have no BGPPeer"
    severity = certainty(scope)
    if not _has_mesh(spec) and spec.get("programClusterRoutes") != "Disabled":
        routed = [pool for pool in pools if _needs_bgp(pool)]
        if routed:
            message = f"the mesh is off and {no_peer}, so no node learns the routes of IPPool {name_of(routed[0])}"
            remedy = "add the BGPPeers before you turn the mesh off"
            location = at / "nodeToNodeMeshEnabled"
            yield NO_ROUTES.failed("no-peers", location, message, remedy, severity)

    advertised = [field for field in ADVERTISED if spec.get(field)]
    if advertised:
        message = f"it advertises Services, but {no_peer}, so no router outside the cluster learns a route to them"
        remedy = "add a BGPPeer for each router"
        location = at / advertised[0]
        yield NO_ROUTES.failed("advertised-without-peer", location, message, remedy, severity)


def _needs_bgp(pool: Object) -> bool:
    return not uses(pool, "vxlanMode") and not value_at(pool, "spec.disabled")


@lint_rule(REJECTED, NO_ROUTES, kinds=[(group, "BGPPeer") for group in GROUPS])
def peer_mistakes(peer: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a BGPPeer that Calico rejects, or that leads to no session."""
    spec = peer.get("spec") or {}
    at = FieldPath(peer, ("spec",))
    yield from selector_mistakes(spec, at, REJECTED)
    for first, second in EXCLUSIVE:
        if spec.get(first) and spec.get(second):
            message = f"{first} and {second} exclude each other"
            yield REJECTED.failed(f"exclusive:{first}", at / first, message, "remove one of them")

    address = str(spec.get("peerIP", ""))
    if not (spec.get("peerIP") or spec.get("peerSelector") or spec.get("localWorkloadSelector")):
        remedy = "set peerIP and asNumber, or peerSelector"
        yield NO_ROUTES.failed("no-peer", at, "it names no peer", remedy)
    elif address and "$" not in address and not _is_peer_address(address):
        message = f"peerIP cannot be {address}"
        remedy = "write an IP address, or IP:PORT"
        yield REJECTED.failed("invalid-peer-ip", at / "peerIP", message, remedy)

    yield from _node_selection_mistakes(spec, at, scope)


def _is_peer_address(address: str) -> bool:
    """Accepts an IP address, ``IPV4:PORT`` and ``[IPV6]:PORT``."""
    with_port = re.fullmatch(r"(?:\[(.+)\]|([\d.]+)):\d+", address)
    if with_port:
        address = with_port[1] or with_port[2]

    try:
        ip_address(address)
    except ValueError:
        return False
    return True


def _node_selection_mistakes(spec: Object, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Finds the selectors of a BGPPeer that select no node, or a single route reflector."""
    nodes = [_labels(node) for node in scope.objects("", "Node")] if is_cluster(scope) else []
    for field in ("nodeSelector", "peerSelector"):
        selector = spec.get(field)
        if not isinstance(selector, str):
            continue

        count = matches(selector, nodes) if nodes else None
        if count == 0:
            message = f"{field} {selector} selects no node, so there is no session"
            remedy = "select a label that the nodes have"
            yield NO_ROUTES.failed(f"selects-no-node:{field}", at / field, message, remedy)
        elif not is_cluster(scope) and MASTER in selector:
            message = f"kubeadm removes the label {MASTER} when it upgrades a cluster to 1.24"
            remedy = "use a label of your own"
            yield NO_ROUTES.failed(f"removed-label:{field}", at / field, message, remedy, "warning")
        elif field == "peerSelector" and len(nodes) > 1 and count == 1 and _is_only_source(scope):
            message = "all routes come from one route reflector"
            remedy = "make a second node a route reflector"
            yield NO_ROUTES.failed("one-reflector", at / field, message, remedy)


def _labels(node: Object) -> dict[str, str]:
    """Returns the labels of a node as Calico sees them.

    Labels that were set with calicoctl are in an annotation.
    """
    return {
        **json.loads(annotations_of(node).get("projectcalico.org/labels", "{}")),
        **labels_of(node),
    }


def _is_only_source(scope: Scope) -> bool:
    """Returns whether the mesh is off and there is one BGPPeer, from which all routes then come."""
    meshes = (
        value_at(obj, "spec.nodeToNodeMeshEnabled") for obj in of_kind(scope, "BGPConfiguration")
    )
    return len(of_kind(scope, "BGPPeer")) == 1 and any(mesh is False for mesh in meshes)
