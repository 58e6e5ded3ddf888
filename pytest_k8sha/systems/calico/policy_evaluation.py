"""Evaluates the policies of Calico between pods: tiers in order, and the policies of each tier in order.

In a tier, the first rule that matches decides: Allow, Deny, or Pass to the next tier. If a policy
of the tier selects the pod and no rule matches, the tier denies, unless its default action is Pass.
The NetworkPolicies of Kubernetes are in the tier ``default``, with the order 1000.

Each rule becomes a `OrderedRule`. What cannot be determined, such as an unknown field, is `Unknown`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    NotEvaluated,
    RequestError,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.network.conditions import (
    Atom,
    Comparison,
    Condition,
    End,
    Unknown,
    Variable,
    all_of,
    any_of,
    assign,
    ends,
    negate,
    port_range,
    within,
)
from pytest_k8sha.models.network.enforcers import (
    MALFORMED,
    NetworkPlugin,
    policy_name,
    unknown_fields,
)
from pytest_k8sha.models.network.kubernetes_steps import (
    ACTIONS,
    CompiledPolicy,
    KubernetesPolicies,
    not_isolated,
)
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, Steps, tier, without_source
from pytest_k8sha.systems.calico.selector_language import has, parse

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView

GROUPS = ("crd.projectcalico.org", "projectcalico.org")
MIRRORED = ("knp.", "kanp.", "kbanp.", "kcnp.")
"""The name prefixes under which Calico's API server lists the policies of Kubernetes."""
NAMESPACE, ACCOUNT, NAME = (
    f"projectcalico.org/{key}" for key in ("namespace", "serviceaccount", "name")
)
# A pod inherits the labels of its namespace and of its service account, with these prefixes.
OF_NAMESPACE = "pcns."
OF_ACCOUNT = "pcsa."
KUBERNETES_ORDER = 1000
# The position of a tier is (order, name).
ADMIN_TIER = (1e3, "kube-admin")
DEFAULT_TIER = (1e6, "default")
BASELINE_TIER = (1e7, "kube-baseline")
PROTOCOLS = {"6": "TCP", "17": "UDP", "132": "SCTP"}
PROTOCOL_NAMES = ("TCP", "UDP", "SCTP", "ICMP", "ICMPv6", "UDPLite")
ICMP = {"ICMP", "ICMPV6", "1", "58"}
SPEC_FIELDS = {
    "tier",
    "order",
    "types",
    "ingress",
    "egress",
    "selector",
    "serviceAccountSelector",
    "performanceHints",
}
GLOBAL_FIELDS = {*SPEC_FIELDS, "applyOnForward", "doNotTrack", "namespaceSelector", "preDNAT"}
RULE_FIELDS = {
    "action",
    "protocol",
    "notProtocol",
    "ipVersion",
    "source",
    "destination",
    "icmp",
    "notICMP",
    "http",
    "metadata",
}
ENTITY_FIELDS = {
    "selector",
    "notSelector",
    "namespaceSelector",
    "serviceAccounts",
    "services",
    "nets",
    "notNets",
    "ports",
    "notPorts",
}


@dataclass(frozen=True)
class Ranked:
    """A policy with its position. Releases sort policies of equal order by ``name`` or by ``earlier_name``."""

    tier: str
    order: float
    name: str
    earlier_name: str
    policy: CompiledPolicy


def read(view: ClusterView) -> Calico | None:
    """Reads Calico's policies, tiers and network sets. Returns None if it has no policy of its own."""
    listed = [*_objects(view, "NetworkPolicy"), *_objects(view, "GlobalNetworkPolicy")]
    policies = [obj for obj in listed if is_native(obj)]
    if not policies:
        return None

    for obj in policies:
        if _has_undecodable_port(obj):
            raise NotEvaluated(
                f"Calico reads no policy of that kind while {policy_name(obj)} has an invalid port"
            )

    sets = [*_objects(view, "NetworkSet"), *_objects(view, "GlobalNetworkSet")]
    return Calico(view, policies, _objects(view, "Tier"), sets)


def _has_undecodable_port(policy: Object) -> bool:
    for field in ("ingress", "egress"):
        for rule in value_at(policy, f"spec.{field}") or ():
            if not all(_can_decode(port) for _, port in _ports_of(rule)):
                return True
    return False


def is_native(obj: Object) -> bool:
    """Returns whether a policy is one of Calico's own.

    Calico's API server also lists the policies of Kubernetes, with a name prefix. The CRDs accept
    any name.
    """
    return obj["apiVersion"].startswith(GROUPS[0]) or not name_of(obj).startswith(MIRRORED)


def _objects(view: ClusterView, kind: str) -> list[Object]:
    """Returns the objects of a kind from both API groups, each once.

    Calico's API server shows the objects of the CRDs again, and may remove the tier from their
    names.
    """
    stored = view.objects(GROUPS[0], kind)
    try:
        served = view.objects(GROUPS[1], kind)
    except RequestError:
        if any((each.group, each.kind) == (GROUPS[0], kind) for each in view.cluster.kinds):
            return stored
        raise

    identities = {*map(_identity, stored)}
    return [*stored, *(obj for obj in served if _identity(obj) not in identities)]


def _identity(obj: Object) -> tuple[str, str, str]:
    return (
        obj["metadata"].get("namespace", ""),
        _tier_of(obj),
        name_of(obj).removeprefix(f"{_tier_of(obj)}."),
    )


def _tier_of(obj: Object) -> str:
    return str((obj.get("spec") or {}).get("tier") or "default")


def _order(obj: Object) -> float:
    """Returns the order of a policy or a tier. One without an order comes last."""
    order = (obj.get("spec") or {}).get("order")
    return inf if order is None else float(order)


class Calico(NetworkPlugin):
    """The policies of Calico in a cluster, compiled into steps."""

    name = "Calico"

    def __init__(
        self,
        view: ClusterView,
        policies: Sequence[Object],
        tiers: Sequence[Object],
        sets: Sequence[Object],
    ) -> None:
        self._view = view
        self._tiers = {name_of(obj): obj for obj in tiers}
        namespaces = view.cluster.snapshot.current("v1", "Namespace") if sets else []
        labels = {name_of(obj): {**labels_of(obj), NAME: name_of(obj)} for obj in namespaces}
        self._sets = [
            (_labels_of_set(obj, labels), (obj.get("spec") or {}).get("nets") or ()) for obj in sets
        ]
        self._policies: dict[tuple[str, Direction], list[Ranked]] = {}
        for obj in policies:
            namespace = obj["metadata"].get("namespace", "")
            tier_name = _tier_of(obj)
            name = f"{name_of(obj)}/{namespace}/{obj['kind']}"
            earlier = (
                f"{namespace}/{tier_name}.{name_of(obj).removeprefix(f'{tier_name}.')}".lstrip("/")
            )
            for direction in DIRECTIONS:
                ranked = Ranked(
                    tier_name, _order(obj), name, earlier, self._compile(obj, direction)
                )
                self._policies.setdefault((namespace, direction), []).append(ranked)

    def conditions(self) -> Iterator[Condition]:
        for ranked in (ranked for policies in self._policies.values() for ranked in policies):
            yield from (ranked.policy.isolates, *(step.when for step in ranked.policy.steps))

    def steps(
        self, namespace: str, direction: Direction, kubernetes: KubernetesPolicies
    ) -> Mapping[str, Steps]:
        """Returns the steps for a namespace, twice if they depend on how a release sorts policies of equal order."""
        policies = [
            ranked
            for scope in ("", namespace)
            for ranked in self._policies.get((scope, direction), ())
        ]
        for policy in kubernetes.network_policies(namespace, direction, ip_blocks=True):
            names = (
                f"{policy.name}/{namespace}/KubernetesNetworkPolicy",
                f"{namespace}/knp.default.{policy.name}",
            )
            policies.append(Ranked("default", KUBERNETES_ORDER, *names, policy))

        current = self._steps(
            sorted(policies, key=lambda each: (each.order, each.name)), direction, kubernetes
        )
        earlier = self._steps(
            sorted(policies, key=lambda each: (each.order, each.earlier_name)),
            direction,
            kubernetes,
        )
        if current == earlier:
            return {self.name: current}

        return {
            self.name: current,
            "an earlier Calico, which sorts policies of equal order differently": earlier,
        }

    def _steps(
        self, policies: Sequence[Ranked], direction: Direction, kubernetes: KubernetesPolicies
    ) -> Steps:
        """Returns the steps of all tiers in order. ``policies`` are sorted already."""
        admin = {
            ADMIN_TIER: kubernetes.admin_tier(direction, baseline=False),
            BASELINE_TIER: kubernetes.admin_tier(direction, baseline=True),
        }
        tiers = []
        for name in dict.fromkeys(ranked.tier for ranked in policies):
            members = [ranked.policy for ranked in policies if ranked.tier == name]
            tiers.append(self._tier(name, members, admin))
        tiers += admin.items()
        tiers.sort(key=lambda entry: entry[0])

        ordered: list[OrderedRule] = []
        for _, steps in tiers:
            ordered += steps

        passes = []
        for ranked in policies:
            passes += [step.when for step in ranked.policy.steps if step.action == "pass"]

        why = f"{direction.lower()}: passed on by Calico, and no later tier decides"
        return (*ordered, OrderedRule(any_of(passes), "allow", why), not_isolated(direction))

    def _tier(
        self, name: str, members: Sequence[CompiledPolicy], admin: Mapping[tuple[float, str], Steps]
    ) -> tuple[tuple[float, str], Steps]:
        """Returns the position of a tier and its steps. ``admin`` has the tiers of Kubernetes' admin policies."""
        obj = self._tiers.get(name, {})
        position = DEFAULT_TIER if name == "default" and not obj else (_order(obj), name)
        isolates = any_of(policy.isolates for policy in members)
        steps = [step for policy in members for step in policy.steps]
        if admin.get(position):
            doubt = Unknown(
                f"the order of Calico's policies and the admin policies in the tier {name}"
            )
            steps = list(_undecidable_policy(name, all_of([isolates, doubt])).steps)
        elif (obj.get("spec") or {}).get("defaultAction") != "Pass":
            # The end of a tier denies a pod that one of its policies selects.
            steps.append(OrderedRule(isolates, "deny"))

        return position, tuple(tier(steps))

    def _compile(self, obj: Object, direction: Direction) -> CompiledPolicy:
        """Converts the rules of one direction into steps. An invalid policy has an unknown effect."""
        name = policy_name(obj)
        namespace = obj["metadata"].get("namespace", "")
        spec = obj.get("spec") or {}
        field = direction.lower()
        subject = ends(direction)[0]
        selects: Condition = True
        try:
            if spec.get("doNotTrack") or spec.get("preDNAT"):  # only for host endpoints
                return CompiledPolicy(name, isolates=False, steps=())

            selectors = [
                parse(spec.get("selector") or ""),
                _prefixed(parse(spec.get("namespaceSelector") or ""), OF_NAMESPACE),
                _prefixed(parse(spec.get("serviceAccountSelector") or ""), OF_ACCOUNT),
            ]
            selects = all_of(
                [
                    assign(all_of(selectors), partial(_resolve_for_pod, subject)),
                    _applies(spec, direction, name),
                ]
            )
            if _tier_of(obj) not in {"default", *self._tiers}:
                selects = all_of(
                    [selects, Unknown(f"{name}, whose tier {_tier_of(obj)} does not exist")]
                )

            doubts = unknown_fields(spec, GLOBAL_FIELDS, name)
            if doubts:
                return _undecidable_policy(name, all_of([selects, doubts[0]]))

            for rule in (*(spec.get("ingress") or ()), *(spec.get("egress") or ())):
                _validate(rule)

            steps = []
            for number, rule in enumerate(spec.get(field) or ()):
                if rule["action"] != "Log":
                    when = self._rule(rule, name, namespace)
                    title = f"spec.{field}[{number}] of {name}"
                    allow = (
                        AllowRule(title) if rule.get("source") else without_source(title, "source")
                    )
                    why = f"{field}: allowed by {name}, rule {number}"
                    steps.append(
                        OrderedRule(
                            all_of([selects, when]), ACTIONS[rule["action"]], why, rule=allow
                        )
                    )
        except MALFORMED as error:
            return _undecidable_policy(
                name, all_of([selects, Unknown(f"{name}, which is not valid ({error})")])
            )

        return CompiledPolicy(name, selects, tuple(steps))

    def _rule(self, rule: Object, name: str, namespace: str) -> Condition:
        """Returns the connections that a rule of the policy ``name`` matches.

        A rule with an HTTP match allows the connection, because some requests pass.
        """
        parts: list[Condition] = [*unknown_fields(rule, RULE_FIELDS, name)]
        for field, sign in _with_negation("protocol", "notProtocol"):
            if rule.get(field) is not None:
                parts.append(
                    sign(port_range(PROTOCOLS.get(str(rule[field]), str(rule[field]).upper())))
                )

        if rule.get("ipVersion"):
            parts.append(within("target", ["0.0.0.0/0" if rule["ipVersion"] == 4 else "::/0"]))

        parts.append(self._entity(rule.get("source") or {}, "source", name, namespace))
        return all_of(
            [*parts, self._entity(rule.get("destination") or {}, "target", name, namespace)]
        )

    def _entity(self, entity: Object, end: End, name: str, namespace: str) -> Condition:
        """Returns the condition of a rule's ``source`` or ``destination``."""
        parts: list[Condition] = [*unknown_fields(entity, ENTITY_FIELDS, name)]
        excluded = parse(entity["notSelector"]) if entity.get("notSelector") else False
        selector = _entity_selector(entity, namespace)
        if selector is not None:
            parts.append(self._members(all_of([selector, negate(excluded)]), end))
        elif excluded is not False:
            parts.append(negate(self._members(excluded, end)))

        for field, sign in _with_negation("nets", "notNets"):
            if entity.get(field):
                parts.append(sign(within(end, entity[field])))

        # A rule with notNets applies only to the IP versions of those networks.
        versions = {":" in net for net in entity.get("notNets") or ()}
        if versions:
            parts.append(
                len(versions) == 2 or within(end, ["::/0" if True in versions else "0.0.0.0/0"])
            )

        for field, sign in _with_negation("ports", "notPorts"):
            if entity.get(field):
                ports = (
                    any_of(map(_port, entity[field]))
                    if end == "target"
                    else Unknown(f"the source ports of {name}")
                )
                parts.append(sign(ports))

        service = entity.get("services")
        if service:
            home = service.get("namespace")
            if home:
                parts.append(
                    self._view.backends(end, home, service["name"], with_ports=end == "target")
                )
            else:  # the reference has a default for it, but the agents match nothing
                parts.append(Unknown(f"a Service without a namespace in {name}"))
        return all_of(parts)

    def _members(self, selector: Condition, end: End) -> Condition:
        """Returns when one end of a connection matches a selector.

        A selector of a rule matches pods, and the addresses of network sets.
        """
        sets = [
            nets
            for labels, nets in self._sets
            if assign(selector, partial(_resolve_for_set, labels)) is True
        ]
        return any_of(
            [
                assign(selector, partial(_resolve_for_pod, end)),
                within(end, [net for nets in sets for net in nets]),
            ]
        )


def _validate(rule: Object) -> None:
    """Raises ValueError for a rule that the CRD accepts, and for which the agent ignores the whole policy."""
    protocol = str(rule.get("protocol", "")).upper()
    for field, value in invalid_values(rule):
        raise ValueError(f"{field} cannot be {redact_text(value, 'value')}")

    if (rule.get("icmp") or rule.get("notICMP")) and protocol not in ICMP:
        raise ValueError("a rule with icmp needs the protocol ICMP or ICMPv6")

    for entity in (rule.get("source") or {}, rule.get("destination") or {}):
        _entity_selector(entity, "")
        parse(entity.get("notSelector") or "")
        if lacks_protocol(entity, protocol):
            raise ValueError("a rule with ports needs the protocol TCP, UDP or SCTP")


def lacks_protocol(entity: Object, protocol: str) -> bool:
    """Whether a source or destination has ports, but its rule has no protocol with ports. A named port needs none."""
    ports = (*(entity.get("ports") or ()), *(entity.get("notPorts") or ()))
    needs_protocol = any(protocol or str(port).replace(":", "").isdecimal() for port in ports)
    return needs_protocol and protocol not in {*PROTOCOLS, *PROTOCOLS.values()}


def invalid_values(rule: Object) -> Iterator[tuple[str, object]]:
    """Yields the fields and values of the protocols and ports that the CRD accepts, and the agent does not."""
    for field in ("protocol", "notProtocol"):
        text = str(rule.get(field, "TCP")).upper()
        if text.isdecimal():
            is_valid = 0 < int(text) < 256
        else:
            is_valid = text in map(str.upper, PROTOCOL_NAMES)

        if not is_valid:
            yield field, rule[field]
    yield from ((field, port) for field, port in _ports_of(rule) if not _is_valid_port(port))


def _ports_of(rule: Object) -> list[tuple[str, object]]:
    """Returns each port of a rule's source and destination, with the name of its field."""
    ports = []
    for end in ("source", "destination"):
        entity = rule.get(end) or {}
        for field in ("ports", "notPorts"):
            ports += [(field, port) for port in entity.get(field) or ()]
    return ports


def _can_decode(port: object) -> bool:
    """Returns whether Calico can parse a port: a number, a range such as ``80:90``, or a name."""
    numbers = re.fullmatch(r"([0-9]+)(?::([0-9]+))?", str(port))
    if numbers:
        return int(numbers[1]) <= int(numbers[2] or numbers[1]) < 2**16
    return bool(re.fullmatch(r"[A-Za-z0-9_.-]{1,128}", str(port)))


def _is_valid_port(port: object) -> bool:
    """Returns whether the agent accepts a port.

    A number is at least 1, and a name follows the rules of Kubernetes, so ``80-90`` is neither.
    """
    number = r"0*[1-9][0-9]*(:[0-9]+)?"
    name = r"(?=.*[a-z])(?!.{16})[a-z0-9]+(-[a-z0-9]+)*"
    return _can_decode(port) and bool(re.fullmatch(f"{number}|{name}", str(port)))


def _with_negation(field: str, negated: str) -> list[tuple[str, Callable[[Condition], Condition]]]:
    """Pairs a field such as ``nets`` and its opposite ``notNets`` with the function that gives each its sign."""
    return [(field, lambda condition: condition), (negated, negate)]


def _undecidable_policy(name: str, doubt: Condition) -> CompiledPolicy:
    """Returns a policy that may allow or deny any connection for which ``doubt`` may hold."""
    return CompiledPolicy(name, doubt, (OrderedRule(doubt, "allow"), OrderedRule(doubt, "deny")))


def _applies(spec: Object, direction: Direction, name: str) -> Condition:
    """Returns whether a policy applies to a direction.

    Calico's API derives missing types from the rules. Written directly to the CRD, a policy applies
    both ways.
    """
    if spec.get("types"):
        return direction in spec["types"]
    by_rules = bool(spec.get(direction.lower())) or (
        direction == "Ingress" and not spec.get("egress")
    )
    return by_rules or Unknown(
        f"whether {name} applies to {direction.lower()}, because it has no spec.types"
    )


def _entity_selector(entity: Object, namespace: str) -> Condition | None:
    """Combines the selectors of a rule's source or destination; None if it has none.

    In a namespaced policy, any selector limits the rule to the policy's namespace, unless it
    selects namespaces.
    """
    accounts = entity.get("serviceAccounts") or {}
    parts: list[Condition] = [parse(entity["selector"])] if entity.get("selector") else []
    if accounts.get("selector"):
        parts.append(_prefixed(parse(accounts["selector"]), OF_ACCOUNT))
    if accounts.get("names"):
        parts.append(Comparison(has(ACCOUNT).variable, "in", tuple(accounts["names"])))

    text = entity.get("namespaceSelector")
    if text:
        in_namespace = Comparison(Variable("source", "namespace", NAMESPACE), "exists")
        selector = parse(text, everything=in_namespace, outside_namespaces=negate(in_namespace))
        parts.append(_prefixed(selector, OF_NAMESPACE))
    elif namespace and (parts or entity.get("notSelector")):
        parts.append(Comparison(has(NAMESPACE).variable, "in", (namespace,)))

    return all_of(parts) if parts else None


def _prefixed(selector: Condition, prefix: str) -> Condition:
    """Adds a prefix to each label of a selector: ``team`` of a namespace is ``pcns.team`` on its pods."""

    def resolve(atom: Atom) -> Condition | None:
        if isinstance(atom, Comparison) and atom.variable.attribute == "label":
            return Comparison(has(prefix + atom.variable.key).variable, atom.operator, atom.values)
        return None

    return assign(selector, resolve)


def _resolve_for_pod(end: End, atom: Atom) -> Condition | None:
    """Maps a label of a workload endpoint to the property of the pod that it comes from."""
    if not isinstance(atom, Comparison):
        return None

    key = atom.variable.key
    if key == "projectcalico.org/orchestrator":
        return atom.holds("k8s")
    if key in {NAMESPACE, OF_NAMESPACE + NAME}:
        variable = Variable(end, "namespace")
    elif key in {ACCOUNT, OF_ACCOUNT + NAME}:
        variable = Variable(end, "account")
    elif key.startswith((OF_NAMESPACE, OF_ACCOUNT)):
        variable = Variable(
            end, "namespace label" if key.startswith(OF_NAMESPACE) else "account label", key[5:]
        )
    else:
        variable = Variable(end, "label", key)

    return Comparison(variable, atom.operator, atom.values)


def _resolve_for_set(labels: Mapping[str, str], atom: Atom) -> Condition | None:
    if not isinstance(atom, Comparison):
        return None
    return atom.holds(labels.get(atom.variable.key))


def _labels_of_set(obj: Object, namespaces: Mapping[str, Mapping[str, str]]) -> Mapping[str, str]:
    """Returns the labels of a network set. Like a pod, it inherits those of its namespace."""
    namespace = obj["metadata"].get("namespace")
    if not namespace:
        return labels_of(obj)
    inherited = {OF_NAMESPACE + key: value for key, value in namespaces.get(namespace, {}).items()}
    return {**inherited, **labels_of(obj), NAMESPACE: namespace}


def _port(port: int | str) -> Condition:
    start, _, end = str(port).partition(":")
    if start.isdecimal():
        return port_range(None, int(start), int(end or start))
    return port_range(None, name=start)
