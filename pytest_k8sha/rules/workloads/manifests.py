"""What a check gets when it runs on manifests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.finding import Finding

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory


class Manifests(Protocol):
    """The manifests that are applied together. Unlike a cluster, they may not show all objects."""

    inventory: Inventory
    complete: bool
    """False if an object could not be read."""

    def shows_pods(self, namespace: str) -> bool:
        """Whether the manifests seem to have all pods of a namespace."""

    def shows_services(self, namespace: str) -> bool:
        """Whether the manifests seem to have all Services of a namespace."""

    def later_labels(self, namespace: str, selector: Mapping[str, Any]) -> list[str]:
        """Returns the labels of a selector that pods may get only while they run."""


def unknown_services(subject: object, namespace: str) -> Finding:
    return Finding.inconclusive(subject, f"the manifests do not show all Services of {namespace}")
