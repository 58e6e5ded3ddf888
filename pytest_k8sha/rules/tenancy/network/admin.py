"""AdminNetworkPolicy and BaselineAdminNetworkPolicy (``policy.networking.k8s.io/v1alpha1``), and ClusterNetworkPolicy,
which replaces both.

Admin policies are evaluated first, starting with the lowest ``priority``. The first matching rule allows, denies, or
passes the connection to the NetworkPolicies. If those do not isolate the pod, the baseline applies. Each direction is
evaluated separately (https://network-policy-api.sigs.k8s.io/api-overview/).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_network
from typing import Any, Literal

from pydantic import Field, ValidationError, model_validator

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.rules.tenancy.network import cluster_policy
from pytest_k8sha.rules.tenancy.network.endpoints import TCP, Address, Namespace, Place, Pod
from pytest_k8sha.rules.tenancy.network.evaluate import (
    Decision,
    Side,
    exemption,
    is_subject_to_policies,
    judge,
)
from pytest_k8sha.rules.tenancy.network.policy import (
    DIRECTIONS,
    NAME_LABEL,
    Cidr,
    Direction,
    IPBlock,
    Policy,
    PortNumber,
    Protocol,
    Selector,
    Strict,
)
from pytest_k8sha.rules.tenancy.network.port_ranges import PortRange

API_VERSION = "policy.networking.k8s.io/v1alpha1"
KINDS = ("AdminNetworkPolicy", "BaselineAdminNetworkPolicy")

Action = Literal["Allow", "Deny", "Pass"]


class PodsIn(Strict):
    namespace_selector: Selector = Field(default_factory=Selector)
    pod_selector: Selector = Field(default_factory=Selector)

    def holds(self, pod: Pod) -> bool:
        return self.namespace_selector.matches(pod.namespace.labels) and self.pod_selector.matches(
            pod.labels
        )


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
        """Whether it selects specific peers; see `pytest_k8sha.rules.tenancy.network.evaluate.blanket_kind`."""
        selectors = (self.namespace_selector, self.pods.pod_selector if self.pods else None)
        return any(selector.particular for selector in selectors if selector)

    def holds(self, endpoint: Place) -> bool:
        if not isinstance(endpoint, Pod) or endpoint.host_network:
            return False
        if self.namespaces is not None:
            return self.namespaces.matches(endpoint.namespace.labels)
        return self.pods is not None and self.pods.holds(endpoint)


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

    def holds(self, endpoint: Place) -> bool:
        if self.networks is not None:
            return any(
                ip_address(endpoint.ip) in ip_network(cidr, strict=False) for cidr in self.networks
            )

        if self.nodes is not None:
            # Node labels are not modelled, so only a selector for all nodes can be evaluated.
            host = isinstance(endpoint, Address) or endpoint.host_network
            return bool(endpoint.node) and host and self.nodes.everything
        return super().holds(endpoint)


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
        """None for a named port."""
        if self.port_number:
            return PortRange(
                self.port_number.protocol, self.port_number.port, self.port_number.port
            )

        ports = self.port_range
        if not ports:
            return None

        return PortRange(ports.protocol, ports.start, ports.end)

    def holds(self, dst: Place, protocol: str, port: int) -> bool:
        numbers = self.numbers
        if numbers:
            return numbers.protocol == protocol and numbers.start <= port <= numbers.end
        return isinstance(dst, Pod) and port in dst.number(str(self.named_port), protocol)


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
            raw_spec, baseline = (
                cluster_policy.as_admin_spec(raw_spec),
                raw_spec.get("tier") == "Baseline",
            )

        try:
            spec = AdminSpec.model_validate(raw_spec)
        except ValidationError as error:
            raise FileProblems(
                FileProblem(
                    path,
                    0,
                    ".".join(map(str, ("spec", *e["loc"]))),
                    e["msg"].removeprefix("Value error, "),
                )
                for e in error.errors()
            ) from error

        return cls(name_of(obj), spec, baseline, obj["kind"])

    def with_rules(self, keep: Callable[[Direction, AdminRule], AdminRule | None]) -> AdminPolicy:
        """A copy in which ``keep`` has replaced or removed each rule."""
        rules = {
            d.lower(): [kept for rule in self.spec.rules(d) if (kept := keep(d, rule))]
            for d in DIRECTIONS
        }
        return replace(self, spec=self.spec.model_copy(update=rules))

    def __str__(self) -> str:
        return f"{self.kind or ('BaselineAdminNetworkPolicy' if self.baseline else 'AdminNetworkPolicy')} {self.name}"


def evaluate(
    policies: Iterable[Policy],
    admin: Iterable[AdminPolicy],
    src: Place,
    dst: Place,
    protocol: str,
    port: int,
) -> Decision:
    """As `pytest_k8sha.rules.tenancy.network.evaluate.evaluate`, with the administrator's policies."""
    exempt = exemption(src, dst)
    if exempt:
        return Decision(allowed=True, why=(exempt,))

    plain = list(policies)
    tiers = list(admin)
    sides = [
        side(plain, tiers, direction, src, dst, protocol, port)
        for direction in reversed(DIRECTIONS)
    ]
    deciding = [why for allowed, why in sides if not allowed] or [why for _, why in sides]
    return Decision(allowed=all(allowed for allowed, _ in sides), why=tuple(deciding))


def side(
    plain: Sequence[Policy],
    admin: Sequence[AdminPolicy],
    direction: Direction,
    src: Place,
    dst: Place,
    protocol: str,
    port: int,
) -> tuple[bool, str]:
    """Returns whether one direction allows the connection, and the deciding policies. Ignores exemptions."""
    subject = src if direction == "Egress" else dst
    first = deciding_rule([a for a in admin if not a.baseline], direction, src, dst, protocol, port)
    if first:
        return first[0].action == "Allow", f"{direction.lower()}: {first[1]}"

    below: Side = judge(plain, direction, src, dst, protocol, port)
    if below.isolated or not is_subject_to_policies(subject):
        return below.allowed, str(below)

    last = deciding_rule([a for a in admin if a.baseline], direction, src, dst, protocol, port)
    if last:
        return last[0].action == "Allow", f"{direction.lower()}: {last[1]}"
    return below.allowed, str(below)


def deciding_rule(
    tier: Sequence[AdminPolicy],
    direction: Direction,
    src: Place,
    dst: Place,
    protocol: str,
    port: int,
) -> tuple[AdminRule, str] | None:
    """The first matching rule of one tier and its description; None if no rule matches or its action is Pass."""
    subject, other = (src, dst) if direction == "Egress" else (dst, src)
    for policy in sorted(tier, key=lambda policy: policy.spec.priority or 0):
        if not policy.spec.subject.holds(subject):
            continue

        for number, rule in enumerate(policy.spec.rules(direction)):
            matches = any(peer.holds(other) for peer in rule.peers)
            if matches and (
                not rule.ports or any(p.holds(dst, protocol, port) for p in rule.ports)
            ):
                text = f"{rule.action} by {policy}, rule {rule.name or number}"
                return None if rule.action == "Pass" else (rule, text)
    return None


def default_action(
    tier: Sequence[AdminPolicy], pod: Pod, direction: Direction
) -> tuple[Action | None, str]:
    """Returns the action of one tier on all ports between a pod and an arbitrary namespace, and the deciding rule.
    Ignores a policy that the pod could escape by adding a label."""
    name = "any-other-namespace"
    other = Pod("any pod", Namespace(name, {NAME_LABEL: name}), "192.0.2.1")
    covering = [
        policy.with_rules(
            lambda _, rule: rule.model_copy(update={"peers": []}) if rule.ports else rule
        )
        for policy in tier
        if (selector := policy.spec.subject.pod_selector_in(pod.namespace))
        and selector.keys <= pod.labels.keys()
    ]
    src, dst = (pod, other) if direction == "Egress" else (other, pod)
    rule = deciding_rule(covering, direction, src, dst, TCP, 1)
    return (rule[0].action, rule[1]) if rule else (None, "")


def without_blanket_allows(admin: Iterable[AdminPolicy]) -> list[AdminPolicy]:
    """The policies without the peers of Allow rules that match all namespaces or all addresses."""

    def narrowed(_: Direction, rule: AdminRule) -> AdminRule:
        peers = [peer for peer in rule.peers if rule.action != "Allow" or peer.particular]
        return rule.model_copy(update={"peers": peers})

    return [policy.with_rules(narrowed) for policy in admin]
