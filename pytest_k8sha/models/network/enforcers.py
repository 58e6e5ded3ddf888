"""How a network plugin or a service mesh describes its decisions, so that tenants' connections can be evaluated."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.models.network.conditions import Comparison, Condition, Unknown, Variable

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies
    from pytest_k8sha.models.network.openings import Workload
    from pytest_k8sha.models.network.policy import Direction
    from pytest_k8sha.models.network.steps import Steps

MALFORMED = (ValueError, TypeError, KeyError, AttributeError)
"""What reading an object raises if a field has an unexpected type or value."""


def unknown_fields(obj: Object, fields: Collection[str], policy: str) -> list[Unknown]:
    """Returns an `Unknown` for each field of a part of a policy that is not one of the evaluated ``fields``."""
    return [Unknown(f"the field {key} of {policy}") for key in obj if key not in fields]


def policy_name(obj: Object) -> str:
    """Returns ``Kind.group namespace/name``, because several projects have kinds of the same name."""
    metadata = obj["metadata"]
    path = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
    return f"{obj['kind']}.{obj['apiVersion'].partition('/')[0]} {path}"


class Enforcer(ABC):
    """An add-on whose policies are evaluated. Subclass `NetworkPlugin` or `Mesh`."""

    name: str
    assumption: str = ""
    """What was assumed about settings that were not found. The results list it."""

    @abstractmethod
    def conditions(self) -> Iterable[Condition]:
        """Returns conditions with every label and address by which its policies tell pods apart."""


class NetworkPlugin(Enforcer):
    """Enforces its own policies together with those of Kubernetes."""

    @abstractmethod
    def steps(
        self, namespace: str, direction: Direction, kubernetes: KubernetesPolicies
    ) -> Mapping[str, Steps]:
        """Returns the steps for the pods of a namespace, by a description of who applies them. If there are several
        entries, a connection is decided only if all agree."""

    def external_egress(
        self,
        namespace: str,  # noqa: ARG002 - for subclasses
        *,
        to_api_server: bool,  # noqa: ARG002
    ) -> list[tuple[str, Condition]] | None:
        """Returns the peers of its own egress rules that may be a server outside the cluster, or else the API server.
        Each has a condition on the source and the port. None if that is not evaluated."""
        return None


@dataclass(frozen=True)
class InboundProxy:
    """What the proxy of a mesh does with TCP connections to one pod."""

    steps: Steps
    tunnel: int = 0
    """The port through which members of the mesh can reach all others. NetworkPolicies then see only this port."""
    always_tunnels: bool = False
    exists: bool = True
    """False if the pod may have no proxy."""


class Mesh(Enforcer):
    """Filters the TCP connections that the network has delivered to a pod."""

    @property
    def member(self) -> Condition:
        """Whether the source has an identity in the mesh. The creator of a pod can choose that."""
        return Comparison(Variable("source", "mesh", self.name), "exists")

    @abstractmethod
    def proxy(self, pod: Object) -> Hashable | None:
        """Returns the settings of a pod's proxy that affect decisions; None if the pod is not in the mesh."""

    @abstractmethod
    def inbound(self, target: Workload) -> InboundProxy | None:
        """Returns what the mesh does with connections to a workload; None if it restricts none."""
