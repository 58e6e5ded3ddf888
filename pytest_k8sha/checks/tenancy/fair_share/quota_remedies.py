"""Remedies that add a ResourceQuota or a LimitRange, in an order that keeps the pods of the namespace running.

Both apply only when a pod is created, so a wrong value goes unnoticed until the next rollout or drain.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.limit_ranges import container_defaults
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_resources import written_quantities
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.models.tenants.messages import listed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

MANDATORY = ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
"""A quota for one of these refuses every pod with a container that does not set it."""

LISTED = 5
"""The number of pods that a remedy names."""

CLAIM_SIZES = (
    "set min and max of storage in a LimitRange of type PersistentVolumeClaim; first check that all existing claims "
    "and volumeClaimTemplates are within that range, or they can no longer be updated or created"
)


@dataclass(frozen=True)
class QuotaRemedies:
    """The remedies for one namespace. ``pods`` holds pod specs, by a name such as ``Pod web-0``."""

    pods: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    limit_ranges: Sequence[Mapping[str, Any]] = ()

    @classmethod
    def read(cls, cluster: ConnectedCluster, namespace: str) -> QuotaRemedies:
        """Reads the pods and LimitRanges of a namespace.

        Without permission to list pods and LimitRanges, the remedies keep their warnings but
        name no pod.
        """
        try:
            pods = cluster.snapshot.current("v1", "Pod", namespace)
            limit_ranges = cluster.snapshot.current("v1", "LimitRange", namespace)
        except ApiError as error:
            if error.status != 403:
                raise
            return cls()

        return cls(
            {f"Pod {name_of(p)}": p["spec"] for p in pods if not is_terminated(p)}, limit_ranges
        )

    def add_quota(self, *resources: str) -> str:
        """Returns the remedy that adds resources to a quota, after the defaults that this requires."""
        add = (
            f"add {', '.join(resources)} to a ResourceQuota without scopes, above the current usage and with room for "
            "rolling updates"
        )
        missing = self._without_default(resources)
        if not missing:
            return add

        refused = []
        fields = []
        for part, name in missing:
            refused += [pod for pod, values in self._containers() if _lacks(values, part, name)]
            if part == "limits":
                fields.append(self._default_limit(name))

        # Without a default request, each container would request the default limit.
        for name in dict.fromkeys(name for _, name in missing):
            fields.append(f"a small defaultRequest.{name}")

        examples = ""
        if refused:
            examples = f", such as the replacements of {listed(sorted(refused), LISTED)}"

        lacking = " or ".join(f"{part}.{name}" for part, name in missing)
        return (
            f"the quota will refuse new pods without {lacking}{examples}: first create a "
            f"LimitRange of type Container with {' and '.join(fields)}; then {add}"
        )

    def _without_default(self, resources: Sequence[str]) -> list[tuple[str, str]]:
        """Returns the `MANDATORY` resources for which no LimitRange has a default, such as ``("limits", "cpu")``."""
        defaults = container_defaults(self.limit_ranges)
        missing = []
        for resource in resources:
            part, _, name = resource.partition(".")
            if resource in MANDATORY and name not in defaults[part]:
                missing.append((part, name))
        return missing

    def add_priority_quota(self, name: str) -> str:
        """Returns the remedy that adds a quota for a PriorityClass."""
        users = [pod for pod, spec in self.pods.items() if spec.get("priorityClassName") == name]
        add = f"add a ResourceQuota with a scopeSelector for PriorityClass {name}"
        if not users:
            return f"{add}, with pods: 0 unless the tenant needs the class"
        return (
            f"the class is used by {listed(sorted(users), LISTED)}: first move those workloads to another class, "
            f"or leave room for them in the quota; then {add}"
        )

    def set_defaults(self, name: str) -> str:
        """Returns the remedy that adds the default limit and request of ``cpu`` or ``memory``."""
        return f"set {self._default_limit(name)} and a small defaultRequest.{name} in a LimitRange of type Container"

    def set_range(self, name: str) -> str:
        """Returns the remedy that adds the minimum, maximum and ratio of a resource.

        Without defaults, the API server uses the maximum as the request.
        """
        sizes = []
        for pod, values in self._containers():
            for part in ("requests", "limits"):
                size = (values.get(part) or {}).get(name)
                if size:
                    sizes.append((parse(size), size, pod))

        current_range = ""
        if sizes:
            _, low, smallest = min(sizes)
            _, high, largest = max(sizes)
            current_range = f" (now from {low} in {smallest} to {high} in {largest})"

        return (
            f"first set default and defaultRequest of {name}, or max becomes both; then set min, max and "
            f"maxLimitRequestRatio of {name} in a LimitRange of type Container so that the running containers "
            f"fit{current_range}, or their replacements are refused"
        )

    def _default_limit(self, name: str) -> str:
        """Names the field for a default limit, with what its value must satisfy."""
        # A pod is invalid if a container gets a default limit below its own request.
        requests = []
        for pod, values in self._containers():
            request = (values.get("requests") or {}).get(name)
            if request and _lacks(values, "limits", name):
                requests.append((parse(request), request, pod))

        conditions = []
        if requests:
            _, highest, pod = max(requests)
            conditions.append(f"at least {highest}, which {pod} requests")
        if name == "memory":
            conditions.append(
                "above the peak usage of the containers, which are OOM-killed at the limit"
            )

        if not conditions:
            return f"default.{name}"
        return f"default.{name} ({', and '.join(conditions)})"

    def _containers(self) -> Iterator[tuple[str, Mapping[str, Any]]]:
        """The ``resources`` of each container, with the name of its pod."""
        for pod, spec in self.pods.items():
            for container in all_containers(spec):
                yield pod, container.get("resources") or {}


def _lacks(resources: Mapping[str, Any], part: str, name: str) -> bool:
    """Whether a container's ``requests`` or ``limits`` lack a resource. A request defaults to the limit."""
    return name not in written_quantities({"resources": resources}, part)
