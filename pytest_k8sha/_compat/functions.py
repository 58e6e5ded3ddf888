"""Functions of earlier releases that the package no longer uses. `pytest_k8sha._compat.names` refers to them."""

from __future__ import annotations

from typing import Any


def denying(cluster: Any, namespace: str, direction: str) -> list[str]:
    """The names of the default-deny NetworkPolicies of a namespace for one direction."""
    names = []
    for policy in cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list(namespace):
        spec = policy["spec"]
        if direction not in (spec.get("policyTypes") or ["Ingress"]):
            continue
        if not spec.get("podSelector") and not spec.get(direction.lower()):
            names.append(policy["metadata"]["name"])
    return names


def unmanaged_groups(inventory: Any) -> dict[str, list[Any]]:
    """The pods of no workload, by ``Kind namespace/name`` of their owner."""
    from pytest_k8sha.rules.workloads.unmanaged_pods import by_owner

    return {str(owner): pods for owner, pods in by_owner(inventory).items()}
