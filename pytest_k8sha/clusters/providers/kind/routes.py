"""Routes between the pods of two kind clusters. Their nodes share the engine's network ``kind``."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_network
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def connect(engine: str, first: Sequence[Object], second: Sequence[Object]) -> None:
    """Gives each node a route to the pods of each node of the other cluster.

    Raises `UsageError`, before any change, where two nodes give their pods the same addresses."""
    for node, peer in product(first, second):
        if ip_network(node["spec"]["podCIDR"]).overlaps(ip_network(peer["spec"]["podCIDR"])):
            problem = "the pods of both clusters have the same addresses"
            remedy = "give each cluster a subnet of its own, such as west=kind,subnet=1"
            raise UsageError(problem, value=node["spec"]["podCIDR"], remedy=remedy)

    for node, peer in (*product(first, second), *product(second, first)):
        gateway = next(
            entry["address"]
            for entry in peer["status"]["addresses"]
            if entry["type"] == "InternalIP"
        )
        route = ("ip", "route", "replace", peer["spec"]["podCIDR"], "via", gateway)
        Engine(engine).execute(node["metadata"]["name"], *route)
