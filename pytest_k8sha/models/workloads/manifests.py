"""What a check gets when it runs on manifests."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

# The path of the pod template in each kind that is not a workload.
_TEMPLATES = {
    kind: "".join(f"{key}." for key in path)
    for (group, kind), path in TEMPLATE_PATHS.items()
    if group != "apps"
}


class Manifests(Protocol):
    """The manifests that are applied together. Unlike a cluster, they may not show all objects."""

    inventory: Inventory
    complete: bool
    """False if an object could not be read."""

    @property
    def other_pods(self) -> Inventory:
        """The Pods, Jobs and CronJobs, each as a workload with a ``spec.template``."""

    def shows_pods(self, namespace: str) -> bool:
        """Whether the manifests seem to have all pods of a namespace."""

    def shows_services(self, namespace: str) -> bool:
        """Whether the manifests seem to have all Services of a namespace."""

    def later_labels(self, namespace: str, selector: Mapping[str, Any]) -> list[str]:
        """Returns the labels of a selector that pods may get only while they run."""


def for_all_pods(
    manifests: Manifests,
    rule: Callable[[Inventory], Iterable[Finding]],
    kinds: Container[str] = _TEMPLATES,
) -> Iterator[Finding]:
    """Applies a rule about containers to the workloads, and to ``kinds``. On a cluster, these kinds are mostly
    generated or short-lived, and are skipped."""
    yield from rule(manifests.inventory)
    for result in rule(manifests.other_pods):
        if result.object and result.object.kind in kinds:
            # The rule saw a spec.template. Name the path that the manifest really has.
            template = _TEMPLATES[result.object.kind]
            field = result.location.field.replace("spec.template.", template)
            remedy = result.remedy.replace("spec.template.", template)
            yield replace(result, location=Location(field), remedy=remedy)


def unknown_services(subject: object, namespace: str) -> Finding:
    """Returns the finding for a subject whose Services may be in other manifests."""
    return Finding.inconclusive(subject, f"the manifests do not show all Services of {namespace}")
