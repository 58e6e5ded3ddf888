"""Evaluates the policies of Cilium between pods.

Cilium's policies have no order: a deny rule wins over every allow rule, and a pod that a policy
selects accepts only what some rule allows. Selectors see the labels of a pod's identity, which
leaves out some of the pod's labels and adds its namespace, service account and cluster.

Each spec becomes a `CompiledPolicy`. What cannot be determined is `Unknown`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.extension import NotEvaluated, redact_text
from pytest_k8sha.models.network.addons import specs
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
    equals,
    port_range,
    selected,
    within,
)
from pytest_k8sha.models.network.enforcers import (
    MALFORMED,
    NetworkPlugin,
    policy_name,
    unknown_fields,
)
from pytest_k8sha.models.network.kubernetes_steps import CompiledPolicy, KubernetesPolicies
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Selector
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, Steps, without_source
from pytest_k8sha.systems.cilium.policy_rules import (
    ENTITIES,
    PEERS,
    RULE_LISTS,
    SPEC_FIELDS,
    has_rules_for,
    rejections,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView

NAMESPACE = "io.kubernetes.pod.namespace"
NAMESPACE_LABELS = "io.cilium.k8s.namespace.labels."
ACCOUNT = "io.cilium.k8s.policy.serviceaccount"
CLUSTER = "io.cilium.k8s.policy.cluster"
ENTITIES_WITH_PODS = {"all", "cluster", "cluster-mesh"}
SETTINGS = (
    "enable-policy",
    "policy-audit-mode",
    "enable-k8s-networkpolicy",
    "enable-non-default-deny-policies",
    "enable-l7-proxy",
    "external-envoy-proxy",
    "policy-cidr-match-mode",
    "cluster-name",
    "cluster-id",
    "labels",
    "label-prefix-file",
)
KEPT_LABELS = [
    re.escape(key)
    for key in (NAMESPACE, NAMESPACE_LABELS[:-1], ACCOUNT, CLUSTER, "app.kubernetes.io")
]
IGNORED_LABELS = (
    r"io\.kubernetes|(topology\.|.*beta\.)?kubernetes\.io|k8s\.io|statefulset\.kubernetes\.io/pod-name"
    r"|apps\.kubernetes\.io/pod-index|batch\.kubernetes\.io/(job-completion-index|controller-uid)"
    r"|pod-template-(generation|hash)|controller-(revision-hash|uid)|annotation.*|etcd_node"
)
"""Labels that are not part of a pod's identity, so that no policy sees them."""


def read(view: ClusterView) -> Cilium | None:
    """Reads Cilium's policies and settings. Returns None if the cluster has neither."""
    policies = [
        *view.objects("cilium.io", "CiliumNetworkPolicy"),
        *view.objects("cilium.io", "CiliumClusterwideNetworkPolicy"),
    ]
    settings = _read_settings(view)
    if not policies and settings is None:
        return None

    return Cilium(view, policies, settings)


def _read_settings(view: ClusterView) -> dict[str, str] | None:
    """Returns the settings in cilium-config that affect policies; None if there is no such ConfigMap."""
    found = []
    for config_map in view.settings(name="cilium-config"):
        data = config_map.get("data") or {}
        found.append({key: data[key].strip() for key in SETTINGS if data.get(key)})

    if not found:
        return None

    settings = found[0]
    if any(other != settings for other in found):
        raise NotEvaluated("several ConfigMaps named cilium-config have different policy settings")
    if "label-prefix-file" in settings:
        raise NotEvaluated("label-prefix-file in cilium-config decides which labels policies see")
    return settings


class Cilium(NetworkPlugin):
    """The policies of Cilium in a cluster, compiled into steps under the settings in cilium-config."""

    name = "Cilium"

    def __init__(
        self, view: ClusterView, objects: Sequence[Object], settings: Mapping[str, str] | None
    ) -> None:
        self._view = view
        self._objects = objects
        self._settings = settings or {}
        if settings is None:
            self.assumption = (
                "no ConfigMap cilium-config was found, so the default enforcement mode is assumed"
            )
        elif settings.get("cluster-id", "0") != "0":
            self.assumption = "the cluster has an ID for a mesh; pods of other clusters are not considered as clients"

        # The setting `labels` has patterns for the labels of an identity. Those with a leading ! are left out.
        custom = [entry.removeprefix("k8s:") for entry in self._settings.get("labels", "").split()]
        kept = [entry for entry in custom if not entry.startswith("!")]
        ignored = [entry[1:] for entry in custom if entry.startswith("!")]
        self._keeps_only_listed = bool(kept)
        self._kept = _label_patterns([*KEPT_LABELS, *kept])
        self._ignored = _label_patterns([IGNORED_LABELS, *ignored])

        self._cidrs_match_pods = "pods" in self._settings.get("policy-cidr-match-mode", "")
        self._policies: dict[tuple[str, Direction], list[CompiledPolicy]] = {}
        for obj in objects:
            for direction in DIRECTIONS:
                key = obj["metadata"].get("namespace", ""), direction
                self._policies.setdefault(key, []).extend(self._compile(obj, direction))

    def conditions(self) -> Iterator[Condition]:
        for policy in (policy for policies in self._policies.values() for policy in policies):
            yield from (policy.isolates, *(step.when for step in policy.steps))

    def steps(
        self, namespace: str, direction: Direction, kubernetes: KubernetesPolicies
    ) -> Mapping[str, Steps]:
        for key, value in (("enable-policy", "never"), ("policy-audit-mode", "true")):
            if self._settings.get(key, "").lower() == value:
                why = f"{direction.lower()}: Cilium enforces no policy, because {key} is {value} in cilium-config"
                mistake = f"is {value}: test the policies, then let Cilium enforce them"
                setting = AllowRule(f"{key} in cilium-config", mistake)
                return {self.name: (OrderedRule(when=True, action="allow", why=why, rule=setting),)}

        policies = [
            policy
            for scope in ("", namespace)
            for policy in self._policies.get((scope, direction), ())
        ]
        if self._settings.get("enable-k8s-networkpolicy") != "false":
            for name, isolates, steps in kubernetes.network_policies(
                namespace, direction, self._cidrs_match_pods
            ):
                visible = tuple(
                    step._replace(when=assign(step.when, self._hide_ignored)) for step in steps
                )
                policies.append(CompiledPolicy(name, assign(isolates, self._hide_ignored), visible))

        steps = kubernetes.steps(direction, policies)
        if self._settings.get("enable-policy", "").lower() == "always":
            steps = steps[:-1]  # the last step allows a pod that no policy selects
        return {self.name: steps}

    def external_egress(
        self, namespace: str, *, to_api_server: bool
    ) -> list[tuple[str, Condition]] | None:
        peers: list[tuple[str, Condition]] = []
        for obj in self._objects:
            home = obj["metadata"].get("namespace", "")
            if home not in {"", namespace}:
                continue

            for spec in specs(obj):
                if spec.get("egressDeny"):
                    return None
                try:
                    peers += self._external_rules(
                        spec, policy_name(obj), home, to_api_server=to_api_server
                    )
                except MALFORMED:
                    return None
        return peers

    def _external_rules(
        self, spec: Object, name: str, namespace: str, *, to_api_server: bool
    ) -> Iterator[tuple[str, Condition]]:
        if "nodeSelector" in spec:
            return

        selects = self._selects(spec, namespace, "source")
        for rule in spec.get("egress") or ():
            ports = [_ports(entry, name, "Egress") for entry in rule.get("toPorts") or ()]
            when = all_of([selects, any_of(ports) if ports else True])
            for peer in _external_peers(rule, to_api_server=to_api_server):
                yield peer, when

    def _compile(self, obj: Object, direction: Direction) -> list[CompiledPolicy]:
        """Returns a compiled policy for each spec of an object that selects pods.

        The agent rejects an invalid policy as a whole, and may go on enforcing an earlier version
        of it.
        """
        name = policy_name(obj)
        namespace = obj["metadata"].get("namespace", "")
        try:
            for_pods = [spec for spec in specs(obj) if "nodeSelector" not in spec]
            if for_pods:
                _validate(
                    obj, has_proxy=self._settings.get("enable-l7-proxy", "").lower() != "false"
                )
            compiled = [self._compile_spec(spec, name, namespace, direction) for spec in for_pods]
        except MALFORMED as error:
            doubt = Unknown(f"{name}, which is not valid ({str(error).splitlines()[0]})")
            return [
                CompiledPolicy(
                    name, doubt, (OrderedRule(doubt, "deny"), OrderedRule(doubt, "allow"))
                )
            ]

        if has_rules_for("http", obj) and not self._has_ready_envoy:
            # Without Envoy, the agent leaves the pods as they were before this policy.
            doubt = Unknown(f"{name}, whose HTTP rules need an Envoy that is not known to run")
            return [each._replace(isolates=all_of([each.isolates, doubt])) for each in compiled]
        return compiled

    @cached_property
    def _has_ready_envoy(self) -> bool:
        """Whether Envoy is ready on every node. One inside the agent's container shows its state only in the log."""
        if self._settings.get("external-envoy-proxy", "").lower() != "true":
            return False

        for daemon_set in self._view.objects("apps", "DaemonSet"):
            if name_of(daemon_set) == "cilium-envoy":
                status = daemon_set.get("status") or {}
                ready: int = status.get("numberReady", 0)
                return ready > 0 and ready == status.get("desiredNumberScheduled")
        return False

    def _compile_spec(
        self, spec: Object, name: str, namespace: str, direction: Direction
    ) -> CompiledPolicy:
        """Converts one spec of the policy ``name`` into a step that denies, and a step for each allow rule."""
        field = direction.lower()
        selects = self._selects(spec, namespace, ends(direction)[0])
        allow = spec.get(field) or ()
        deny = spec.get(f"{field}Deny") or ()
        allows = [self._compile_rule(rule, name, namespace, direction) for rule in allow]
        denials = [self._compile_rule(rule, name, namespace, direction) for rule in deny]

        doubts = unknown_fields(spec, SPEC_FIELDS, name)
        denials += doubts
        # A requirement restricts the rules of all policies, in the versions that still support it.
        if any(rule.get("fromRequires") or rule.get("toRequires") for rule in allow):
            denials.append(Unknown(f"fromRequires or toRequires of {name}"))

        isolates = (spec.get("enableDefaultDeny") or {}).get(field) is not False
        if self._settings.get("enable-non-default-deny-policies") == "false":
            isolates = True

        certain: Condition = Unknown(doubts[0].reason) if doubts else True
        steps = [OrderedRule(all_of([selects, certain, any_of(denials)]), "deny")]
        why = f"{field}: allowed by {name}"
        for number, when in enumerate([*allows, *doubts]):
            rule = None
            if direction == "Ingress" and number < len(allow):
                rule = _ingress_rule(name, allow, number)
            steps.append(OrderedRule(all_of([selects, when]), "allow", why, rule=rule))

        has_rules = bool(allow or deny)
        return CompiledPolicy(name, all_of([selects, isolates, has_rules]), tuple(steps))

    def _selects(self, spec: Object, namespace: str, end: End) -> Condition:
        """Returns the pods that the endpointSelector of a spec selects."""
        selector = Selector.model_validate(spec["endpointSelector"])
        if namespace and selector.match_labels:  # the policy's own namespace replaces another one
            labels = dict(selector.match_labels)
            labels.pop(f"k8s:{NAMESPACE}", None)
            selector = selector.model_copy(update={"match_labels": labels})

        return assign(selected(selector, end), self._label)

    def _compile_rule(
        self, rule: Object, name: str, namespace: str, direction: Direction
    ) -> Condition:
        """Returns the connections that a rule of the policy ``name`` matches."""
        prefix = "from" if direction == "Ingress" else "to"
        peer_fields = [prefix + kind for kind in PEERS]
        fields = {*peer_fields, f"{prefix}Requires", "toPorts", "icmps", "authentication"}
        doubts = unknown_fields(rule, fields, name)
        if doubts:
            return doubts[0]

        entries = []
        has_empty_list = False
        for kind in PEERS:
            peers = rule.get(prefix + kind)
            if peers is not None:
                entries += [(kind, entry) for entry in peers]
                has_empty_list |= not peers

        if rule.get("icmps") or not (entries or rule.get("toPorts")):
            return False  # an empty rule only isolates the pod

        parts: list[Condition] = []
        if entries:
            other = ends(direction)[1]
            parts.append(
                any_of(self._peer(kind, entry, name, namespace, other) for kind, entry in entries)
            )
        if has_empty_list:
            parts.append(Unknown(f"an empty list of peers in {name}"))
        if rule.get("toPorts"):
            parts.append(any_of(_ports(entry, name, direction) for entry in rule["toPorts"]))

        authentication = rule.get("authentication") or {}
        if authentication.get("mode", "disabled") != "disabled":
            parts.append(Unknown(f"the authentication of {name}"))
        return all_of(parts)

    def _peer(
        self, kind: str, entry: Object | str, name: str, namespace: str, end: End
    ) -> Condition:
        """Returns the pods that one entry of a rule's peers matches. ``kind`` is one of `PEERS`."""
        if isinstance(entry, str):
            if kind == "CIDR":
                return all_of([within(end, [entry]), self._cidrs_match_pods])
            if entry not in ENTITIES:
                raise ValueError(f"unknown entity {entry}")
            return entry in ENTITIES_WITH_PODS

        if kind == "Endpoints":
            selector = Selector.model_validate(entry)
            keys = [key.removeprefix("k8s:").removeprefix("any:") for key in selector.keys]
            # In a namespaced policy, a selector that names no namespace stays in the policy's own.
            is_scoped = any(
                key == NAMESPACE or key.startswith((NAMESPACE_LABELS, "reserved:")) for key in keys
            )
            scope = equals(end, "namespace", namespace) if namespace and not is_scoped else True
            return all_of([scope, assign(selected(selector, end), self._label)])

        if kind == "Services":
            service = entry.get("k8sService") or entry["k8sServiceSelector"]
            home = service.get("namespace")
            pods = equals(end, "namespace", home) if home else True
            if home and service.get("serviceName"):
                pods = self._view.backends(end, home, service["serviceName"])

            return all_of(
                [
                    pods,
                    Unknown(f"toServices of {name}, whose effect on pods depends on the version"),
                ]
            )

        if kind == "CIDRSet" and entry.get("cidr"):
            return all_of(
                [within(end, [entry["cidr"]], entry.get("except") or ()), self._cidrs_match_pods]
            )

        if kind == "Nodes" or not self._cidrs_match_pods:
            return False
        return Unknown(f"the addresses that {name} refers to")

    def _label(self, atom: Atom) -> Condition | None:
        """Maps a label of a Cilium identity to the property of the pod that it comes from."""
        if not isinstance(atom, Comparison):
            return None

        end = atom.variable.end
        source, _, key = atom.variable.key.rpartition(":")
        if source not in {"", "k8s", "any"} or not self._is_kept(key):
            return False
        if key == CLUSTER:
            cluster = self._settings.get("cluster-name")
            if cluster or not atom.values:
                return atom.holds(cluster or "")
            return Unknown("the name of the cluster in Cilium")

        if key in {NAMESPACE, ACCOUNT}:
            variable = Variable(end, "namespace" if key == NAMESPACE else "account")
        elif key.startswith(NAMESPACE_LABELS):
            variable = Variable(end, "namespace label", key.removeprefix(NAMESPACE_LABELS))
        else:
            variable = Variable(end, "label", key)

        return Comparison(variable, atom.operator, atom.values)

    def _hide_ignored(self, atom: Atom) -> Condition | None:
        """Resolves a label in a NetworkPolicy of Kubernetes, which also sees only the labels of the identity."""
        if isinstance(atom, Comparison) and atom.variable.attribute == "label":
            return self._label(atom)
        return None

    def _is_kept(self, key: str) -> bool:
        """Returns whether a label is part of a pod's identity. Where both kinds of pattern match, the longer wins."""
        kept = max(_match_lengths(self._kept, key), default=0)
        ignored = min(_match_lengths(self._ignored, key), default=0)
        if kept > ignored:
            return True
        return not ignored and not self._keeps_only_listed


def _external_peers(rule: Object, *, to_api_server: bool) -> Iterator[str]:
    """Describes the peers of an egress rule that may be outside the cluster, or else the API server."""
    entities = (
        ("all", "cluster", "host", "remote-node", "kube-apiserver") if to_api_server else ("all",)
    )
    for kind in PEERS:
        for entry in rule.get(f"to{kind}") or ():
            is_other_entity = kind == "Entities" and not entry.startswith((*entities, "world"))
            is_other_host = kind == "FQDNs" and to_api_server
            if kind != "Endpoints" and not is_other_entity and not is_other_host:
                yield f"to{kind} {entry}"


def _label_patterns(patterns: Sequence[str]) -> list[re.Pattern[str]]:
    try:
        return [re.compile(pattern) for pattern in patterns]
    except re.error as error:
        problem = f"labels in cilium-config has a pattern that cannot be read: {error}"
        raise NotEvaluated(problem) from error


def _match_lengths(patterns: Sequence[re.Pattern[str]], key: str) -> list[int]:
    matches = [pattern.match(key) for pattern in patterns]
    return [match.end() for match in matches if match]


def _validate(obj: Object, *, has_proxy: bool) -> None:
    """Raises ValueError for a policy that the operator has marked as invalid, or that the agent rejects."""
    valid = condition(obj, "Valid")
    if valid.get("status") == "False":
        raise ValueError(redact_text(valid.get("message")) or "see its status")

    for mistake in rejections(dict(obj)):
        # Unknown fields are warnings. A policy that has no rule at all has no effect, whether it is valid or not.
        if not mistake.severity and (mistake.code != "no-rule" or len(specs(obj)) > 1):
            raise ValueError(mistake.seen)

    if not has_proxy and any(map(_has_layer_7_rules, specs(obj))):
        raise ValueError("it has layer 7 rules, but enable-l7-proxy is false in cilium-config")


def _has_layer_7_rules(spec: Object) -> bool:
    for field in RULE_LISTS:
        for rule in spec.get(field) or ():
            if any(entry.get("rules") for entry in rule.get("toPorts") or ()):
                return True
    return False


def _ingress_rule(policy: str, rules: Sequence[Object], number: int) -> AllowRule:
    """Describes an ingress rule for findings, with its mistake if it admits every pod."""
    name = f"ingress[{number}] of {policy}"
    rule = rules[number]
    entities = sorted(ENTITIES_WITH_PODS.intersection(rule.get("fromEntities") or ()))
    if entities:
        mistake = f"admits the entity {entities[0]}, which includes every pod"
        return AllowRule(name, f"{mistake}: replace it with the clients that connect today")

    has_source = any(rule.get(f"from{kind}") for kind in PEERS)
    if has_source:
        return AllowRule(name)

    return without_source(name, "fromEndpoints", "toPorts" if rules[1:] else "")


def _ports(entry: Object, name: str, direction: Direction) -> Condition:
    """Returns the ports that one entry of ``toPorts`` opens.

    A port with HTTP or other layer 7 rules is open, because some requests pass.
    """
    ports: list[Condition] = []
    if not entry.get("ports"):
        ports.append(Unknown(f"an entry of toPorts without ports in {name}"))
    for port in entry.get("ports") or ():
        text = str(port.get("port") or 0)
        protocol = str(port.get("protocol") or "ANY").upper()
        chosen = None if protocol == "ANY" else protocol
        if text.isdecimal():
            start = int(text)
            end = max(int(text), port.get("endPort") or 0)
            ports.append(port_range(chosen, start, end) if start else port_range(chosen))
        else:
            ports.append(port_range(chosen, name=text.lower()))
            if direction == "Egress":  # the agent may take the number from any pod of the cluster
                ports.append(
                    all_of(
                        [port_range(chosen), Unknown(f"the number of the port {text} in {name}")]
                    )
                )
    return any_of(ports)
