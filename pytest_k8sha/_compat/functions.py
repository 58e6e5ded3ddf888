"""Functions of earlier releases that the package no longer uses. `pytest_k8sha._compat.names` refers to them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.kubernetes.versions import minor_of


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


def defer() -> None:
    """Does nothing, as it always did from Python 3.13. On earlier versions, it only made imports faster."""


def lines(session: Any, record: Any) -> Iterator[dict[str, Any]]:
    """Yields the line of the record for each cluster that has patches, and whose losses were rehearsed."""
    from pytest_k8sha import reports
    from pytest_k8sha.plugin.rehearsals.patch_rehearsal import rehearse

    clusters: list[str] = []
    for result in reports.load([record]).results:
        if result.check.startswith("AVL-WIF-") and result.tables and result.cluster not in clusters:
            clusters.append(result.cluster)

    written: list[dict[str, Any]] = []
    rehearse(session, record, clusters, written.append)
    yield from written


def listed(items: Any, limit: int) -> str:
    """Returns a text such as ``a, b and 3 more``, with at most ``limit`` items."""
    from pytest_k8sha.core import text

    return text.listed(items, limit)


def unavailable(workload: Any, replicas: int) -> int:
    """How many of ``replicas`` pods an update stops before a new one is ready."""
    from pytest_k8sha.core.kubernetes.rollouts import max_unavailable

    return max_unavailable(workload.kind, workload.spec, replicas)


def is_recreated(workload: Any) -> bool:
    """Whether the workload has the Recreate strategy."""
    from pytest_k8sha.core.kubernetes.rollouts import uses_recreate

    return uses_recreate(workload.spec)


def repository(image: str) -> str:
    """Returns an image name without its tag and digest."""
    return split_image(image).repository


def image_tag(image: str) -> str:
    """Returns the digest of an image, or else its tag; empty if it has neither."""
    name = split_image(image)
    return name.digest or name.tag


def minor(version: str) -> int:
    """Returns 36 for ``v1.36.3``, and 0 for an invalid version."""
    return minor_of(version) or 0


def requested(spec: Any, resource: str) -> Any:
    """Returns a pod's effective request for one resource."""
    from fractions import Fraction

    from pytest_k8sha.core.kubernetes import pod_resources

    return pod_resources.requests(spec).get(resource, Fraction(0))


def job_pod_spec(cronjob: dict[str, Any]) -> dict[str, Any]:
    """Returns the spec of a CronJob's pods."""
    return pod_spec_of(cronjob)


def pod_containers(pod: Any) -> list[Any]:
    """Returns the app containers of a pod, then its init containers."""
    spec = pod.get("spec") or {}
    return [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]


def template_containers(template: Any) -> list[Any]:
    """Returns the init containers of a pod template, then its app containers."""
    from pytest_k8sha.core.kubernetes.containers import all_containers

    return all_containers(template["spec"])
