"""Decides from the running pods whether two peers of a NetworkPolicy were meant as one (LNT-081)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import workload_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.tenants.peers import is_split_peer

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.core.kubernetes.objects import Object

CODE = "selectors-not-combined"


def split_peers(lists: Snapshot, policy: Object) -> Iterator[Finding]:
    """Reports a podSelector that matches no pod where it applies, but some in the namespaces of the peer beside it."""
    namespace = policy["metadata"]["namespace"]
    spec = policy["spec"]
    if "Ingress" not in spec.get("policyTypes", ["Ingress"]):
        return

    for number, rule in enumerate(spec.get("ingress") or ()):
        peers = rule.get("from") or []
        for index, peer in enumerate(peers):
            if not is_split_peer(peers, index):
                continue

            own_pods = _running_pods(lists, namespace)
            clients = peer["podSelector"]
            if _matching(clients, own_pods) or not _matching(spec.get("podSelector", {}), own_pods):
                continue

            admitted = _admitted_pods(lists, peers[index - 1]["namespaceSelector"], namespace)
            if _matching(clients, admitted):
                yield _finding(policy, f"spec.ingress[{number}].from", clients, admitted)


def _finding(policy: Object, field: str, clients: Object, admitted: list[Object]) -> Finding:
    labels = selectors.text(clients)
    unintended = {
        (pod["metadata"]["namespace"], workload_of(pod))
        for pod in admitted
        if not selectors.selects(clients, labels_of(pod))
    }

    # The other workloads are only counted, because they may belong to another team.
    seen = (
        f"{field} has namespaceSelector and podSelector as two peers, so it admits all pods of those namespaces "
        f"(workloads without {labels}: {len(unintended)})"
    )
    return Finding.failed(
        policy,
        seen,
        remedy=f"check that every client has {labels}; then put both selectors in one item of {field} "
        f"of {ObjectRef.of(policy)}",
        code=CODE,
        field=field,
        related=[ObjectRef.for_namespace(policy["metadata"]["namespace"])],
        suggestion=not unintended,
        title="{object} {admits|admit} all pods of another namespace, not only the labeled clients",
    )


def _admitted_pods(lists: Snapshot, selector: Object, own_namespace: str) -> list[Object]:
    pods = []
    for namespace in _matching(selector, lists.list("v1", "Namespace")):
        if name_of(namespace) != own_namespace:
            pods += _running_pods(lists, name_of(namespace))
    return pods


def _running_pods(lists: Snapshot, namespace: str) -> list[Object]:
    return [pod for pod in lists.list("v1", "Pod", namespace) if not is_terminated(pod)]


def _matching(selector: Object, objects: list[Object]) -> list[Object]:
    return [obj for obj in objects if selectors.selects(selector, labels_of(obj))]
