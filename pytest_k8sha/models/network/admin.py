"""Parses AdminNetworkPolicy and BaselineAdminNetworkPolicy (``policy.networking.k8s.io/v1alpha1``), and
ClusterNetworkPolicy, which replaces both.

Admin policies decide before NetworkPolicies, and the baseline after them; see `kubernetes_steps`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field, ValidationError, model_validator

from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.network import cluster_policy
from pytest_k8sha.models.network.policy import (
    DIRECTIONS,
    Cidr,
    Direction,
    IPBlock,
    PortNumber,
    Protocol,
    Selector,
    Strict,
)
from pytest_k8sha.models.network.port_ranges import PortRange

if TYPE_CHECKING:
    from pytest_k8sha.models.network.endpoints import Namespace

KINDS = ("AdminNetworkPolicy", "BaselineAdminNetworkPolicy")

Action = Literal["Allow", "Deny", "Pass"]


class PodsIn(Strict):
    namespace_selector: Selector = Field(default_factory=Selector)
    pod_selector: Selector = Field(default_factory=Selector)


class Subject(Strict):
    """Exactly one of the fields."""

    namespaces: Selector | None = None
    pods: PodsIn | None = None

    @model_validator(mode="after")
    def _one(self) -> Subject:
        if len(self.model_fields_set) != 1:
            raise ValueError(f"exactly one of {', '.join(type(self).model_fields)} is expected")
        return self

    @property
    def namespace_selector(self) -> Selector | None:
        if self.pods:
            return self.pods.namespace_selector
        return self.namespaces

    def pod_selector_in(self, namespace: Namespace) -> Selector | None:
        """The pods that it selects in a namespace; None if it does not select the namespace."""
        if self.namespace_selector is None or not self.namespace_selector.matches(namespace.labels):
            return None
        return self.pods.pod_selector if self.pods else Selector()

    @property
    def particular(self) -> bool:
        """Whether it selects specific peers; see `pytest_k8sha.models.network.evaluate.blanket_kind`."""
        selectors = (self.namespace_selector, self.pods.pod_selector if self.pods else None)
        return any(selector.particular for selector in selectors if selector)


class EgressPeer(Subject):
    networks: list[Cidr] | None = None
    nodes: Selector | None = None
    domain_names: list[str] | None = None
    """Domain names are outside the cluster, and match no pod."""

    @property
    def particular(self) -> bool:
        if self.networks is not None:
            return all(IPBlock.model_validate({"cidr": cidr}).particular for cidr in self.networks)
        return self.namespace_selector is None or super().particular


class Numbered(Strict):
    protocol: Protocol = "TCP"
    port: int = Field(ge=1, le=65535)


class Ranged(Strict):
    protocol: Protocol = "TCP"
    start: int = Field(ge=1, le=65535)
    end: int = Field(ge=1, le=65535)


class AdminPort(Strict):
    port_number: Numbered | None = None
    port_range: Ranged | None = None
    named_port: PortNumber | None = None

    @model_validator(mode="after")
    def _one(self) -> AdminPort:
        if len(self.model_fields_set) != 1:
            raise ValueError("exactly one of portNumber, portRange, namedPort is expected")
        return self

    @property
    def numbers(self) -> PortRange | None:
        """The port or the range of ports; None for a named port."""
        if self.port_number:
            return PortRange(
                self.port_number.protocol, self.port_number.port, self.port_number.port
            )

        ports = self.port_range
        if not ports:
            return None

        return PortRange(ports.protocol, ports.start, ports.end)


class AdminIngress(Strict):
    name: str = ""
    action: Action
    peers: list[Subject] = Field(alias="from", min_length=1)
    ports: list[AdminPort] | None = None


class AdminEgress(Strict):
    name: str = ""
    action: Action
    peers: list[EgressPeer] = Field(alias="to", min_length=1)
    ports: list[AdminPort] | None = None


AdminRule = AdminIngress | AdminEgress


class AdminSpec(Strict):
    """``priority`` is absent in a baseline."""

    priority: int | None = Field(None, ge=0, le=1000)
    subject: Subject
    ingress: list[AdminIngress] = Field(default_factory=list)
    egress: list[AdminEgress] = Field(default_factory=list)

    @property
    def every_rule(self) -> list[AdminIngress | AdminEgress]:
        return [*self.ingress, *self.egress]

    def rules(self, direction: Direction) -> Sequence[AdminIngress | AdminEgress]:
        return self.ingress if direction == "Ingress" else self.egress


@dataclass(frozen=True)
class AdminPolicy:
    """A parsed admin policy. A ``baseline`` decides only what no NetworkPolicy does."""

    name: str
    spec: AdminSpec
    baseline: bool = False

    kind: str = ""

    @classmethod
    def of(cls, obj: Mapping[str, Any], *, path: str = "the cluster") -> AdminPolicy:
        """Parses an object of either API version. Raises `FileProblems`."""
        raw_spec = obj.get("spec") or {}
        baseline = obj["kind"] == "BaselineAdminNetworkPolicy"
        if obj["kind"] == cluster_policy.KIND:
            baseline = raw_spec.get("tier") == "Baseline"
            raw_spec = cluster_policy.as_admin_spec(raw_spec)

        try:
            spec = AdminSpec.model_validate(raw_spec)
        except ValidationError as error:
            problems = []
            for detail in error.errors():
                field = ".".join(map(str, ("spec", *detail["loc"])))
                message = detail["msg"].removeprefix("Value error, ")
                problems.append(FileProblem(path, 0, field, message))
            raise FileProblems(problems) from error

        return cls(name_of(obj), spec, baseline, obj["kind"])

    def with_rules(self, keep: Callable[[Direction, AdminRule], AdminRule | None]) -> AdminPolicy:
        """Returns a copy in which ``keep`` has replaced or removed each rule."""
        changes = {}
        for direction in DIRECTIONS:
            rules = [keep(direction, rule) for rule in self.spec.rules(direction)]
            changes[direction.lower()] = [rule for rule in rules if rule]
        return replace(self, spec=self.spec.model_copy(update=changes))

    def __str__(self) -> str:
        default_kind = "BaselineAdminNetworkPolicy" if self.baseline else "AdminNetworkPolicy"
        return f"{self.kind or default_kind} {self.name}"


def without_blanket_allows(admin: Iterable[AdminPolicy]) -> list[AdminPolicy]:
    """The policies without the peers of Allow rules that match all namespaces or all addresses."""

    def narrowed(_: Direction, rule: AdminRule) -> AdminRule:
        peers = [peer for peer in rule.peers if rule.action != "Allow" or peer.particular]
        return rule.model_copy(update={"peers": peers})

    return [policy.with_rules(narrowed) for policy in admin]
