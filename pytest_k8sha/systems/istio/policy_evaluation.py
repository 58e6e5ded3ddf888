"""Evaluates the AuthorizationPolicies and PeerAuthentications of Istio for connections to a pod.

`read` collects the policies of a cluster. For each pod, `Istio.inbound` then returns a list of
steps, of which the first that matches a connection decides:

- A port that is not redirected to the proxy is open.
- Strict mutual TLS rejects the clients outside the mesh.
- DENY and CUSTOM policies apply before ALLOW policies.
- If no ALLOW policy selects the pod, everything else is allowed.

What the objects do not determine, such as the answer of an external authorizer, is `Unknown`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import zip_longest
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.extension import NotEvaluated, annotations_of, labels_of, name_of, selects
from pytest_k8sha.models.network.cluster_view import tcp_ports
from pytest_k8sha.models.network.conditions import (
    Comparison,
    Unknown,
    Variable,
    all_of,
    any_of,
    assign,
    atoms,
    negate,
)
from pytest_k8sha.models.network.enforcers import (
    MALFORMED,
    InboundProxy,
    Mesh,
    policy_name,
    unknown_fields,
)
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, allow_all, without_source
from pytest_k8sha.systems.istio.mesh_objects import is_enforced, selector_of, spec_of
from pytest_k8sha.systems.istio.policy_rules import AUTHENTICATED, WELL_FORMED, Filter, RuleReader

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView
    from pytest_k8sha.models.network.conditions import Condition
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.network.openings import Workload

GROUP = "security.istio.io"
ROOT_NAMESPACES = ("istio-system", "istio-config", "aks-istio-system")
"""The usual root namespaces, whose policies apply to the whole mesh."""
WAYPOINT = "istio.io/use-waypoint"
REVISION = "istio.io/rev"
HBONE_PORT = 15008
"""The port of the mutual TLS tunnel through which ambient mode carries connections."""
OWN_PORTS = {"15020", "15021", "15090"}
"""The ports on which the sidecar itself serves its health and metrics."""
NOT_HTTP = {"tcp", "tls", "https", "mongo", "mysql", "redis"}
SERVER_FIRST_PORTS = {25, 53, 3306, 27017}
"""Istio treats these ports as TCP unless a Service names their protocol."""
SPEC_FIELDS = {"selector", "action", "rules", "provider", "targetRef", "targetRefs"}


class MeshSettings(NamedTuple):
    root: str
    trust_domains: tuple[str, ...] = ("cluster.local",)


@dataclass(frozen=True)
class Proxy:
    """The Istio proxy of a pod, and which inbound traffic is redirected to it."""

    mode: Literal["sidecar", "ambient", "other"]
    """``other`` is a gateway, a waypoint, or a proxy to which traffic is not redirected."""
    included: str = "*"
    """The ports that are redirected, separated by commas; ``*`` for all."""
    excluded: str = ""
    """The ports that are not redirected, even if they are included."""
    accepts_tunnel: bool = False
    revision: str = ""
    excluded_interfaces: str = ""


def read(view: ClusterView) -> Istio | None:
    """Returns the policies of Istio in a cluster; None if it has none.

    Raises `NotEvaluated` if the root namespace or the trust domain cannot be determined.
    """
    policies = [obj for obj in view.objects(GROUP, "AuthorizationPolicy") if is_enforced(obj)]
    authentications = view.objects(GROUP, "PeerAuthentication")
    if not policies and not authentications:
        return None

    maps = [*view.settings(name="istio"), *view.settings(label=REVISION)]
    maps = [obj for obj in maps if "mesh" in (obj.get("data") or {})]
    settings_in_use = {_settings(obj) for obj in maps}
    if len(settings_in_use) > 1:
        raise NotEvaluated("the revisions of Istio have different root namespaces or trust domains")

    homes = {obj["metadata"]["namespace"] for obj in (*policies, *authentications)}
    if not settings_in_use and homes & {*ROOT_NAMESPACES[1:]}:
        raise NotEvaluated("no ConfigMap with Istio's mesh configuration names the root namespace")

    settings = next(iter(settings_in_use), MeshSettings(ROOT_NAMESPACES[0]))
    undiscovered = {
        labels_of(obj).get(REVISION, "default"): _undiscovered(view, obj, settings.root)
        for obj in maps
    }
    istio = Istio(view, policies, authentications, settings, undiscovered)
    if not settings_in_use:
        istio.assumption = (
            "no mesh configuration was found; istio-system and cluster.local are assumed"
        )
    return istio


def _settings(config_map: Object) -> MeshSettings:
    try:
        mesh = yaml_io.load(config_map["data"]["mesh"]) or {}
        domains = (
            mesh.get("trustDomain") or "cluster.local",
            *(mesh.get("trustDomainAliases") or ()),
        )
        return MeshSettings(
            str(mesh.get("rootNamespace") or ROOT_NAMESPACES[0]), tuple(map(str, domains))
        )
    except (yaml_io.InvalidYaml, *MALFORMED) as error:
        raise NotEvaluated(
            f"the mesh configuration in ConfigMap {name_of(config_map)} is not valid"
        ) from error


def _undiscovered(view: ClusterView, config_map: Object, root: str) -> set[str]:
    """Returns which of the tenants' namespaces and the root namespace the discovery selectors exclude."""
    selectors = (yaml_io.load(config_map["data"]["mesh"]) or {}).get("discoverySelectors")
    if not selectors:
        return set()

    labels = {name: {NAMESPACE_NAME: name} for name in (root, *view.namespaces)}
    for namespace in view.objects("", "Namespace"):
        if name_of(namespace) in labels:
            labels[name_of(namespace)].update(labels_of(namespace))

    try:
        return {
            name
            for name in labels
            if not any(selects(selector, labels[name]) for selector in selectors)
        }
    except MALFORMED as error:
        raise NotEvaluated(
            f"the discoverySelectors in ConfigMap {name_of(config_map)} are not valid"
        ) from error


def _has_target(obj: Object) -> bool:
    return bool(spec_of(obj).get("targetRef") or spec_of(obj).get("targetRefs"))


class Istio(Mesh):
    """The policies of a mesh, and how the proxy of each pod enforces them."""

    name = "Istio"

    def __init__(
        self,
        view: ClusterView,
        policies: Sequence[Object],
        authentications: Sequence[Object],
        settings: MeshSettings,
        undiscovered: Mapping[str, set[str]] | None = None,
    ) -> None:
        """``undiscovered`` has the namespaces that each installed revision does not watch."""
        self._undiscovered = undiscovered or {"default": set()}
        self._view = view
        self._settings = settings
        self._policies = policies
        self._authentications = sorted(
            authentications, key=lambda obj: obj["metadata"].get("creationTimestamp", "")
        )
        self._by_namespace: dict[str, list[int]] = {}
        for index, obj in enumerate(policies):
            home = obj["metadata"]["namespace"]
            # The root namespace also holds the policies of its own gateways.
            if home != settings.root or not _has_target(obj) or "GatewayClass" in str(spec_of(obj)):
                self._by_namespace.setdefault(home, []).append(index)

        self._rules = cache(self._read_rules)

    def conditions(self) -> Iterator[Condition]:
        for index in range(len(self._policies)):
            yield from self._rules(index, "http")

        keys = {
            key for obj in (*self._policies, *self._authentications) for key in selector_of(obj)
        }
        for key in (*keys, WAYPOINT):
            yield Comparison(Variable("target", "label", key), "exists")

    def proxy(self, pod: Object) -> Proxy | None:
        """Returns the proxy of a running pod; None if the pod is outside the mesh."""
        annotations = annotations_of(pod)
        containers = all_containers(pod.get("spec") or {})
        container = next((each for each in containers if each["name"] == "istio-proxy"), None)
        if container is None:
            if annotations.get("ambient.istio.io/redirection") != "enabled":
                return None
            return Proxy("ambient")

        if (
            {"router", "waypoint"} & {*(container.get("args") or ())}
            or annotations.get("sidecar.istio.io/interceptionMode") == "NONE"
            or "grpc" in annotations.get("inject.istio.io/templates", "")
        ):
            return Proxy("other")

        included = annotations.get("traffic.sidecar.istio.io/includeInboundPorts", "*")
        excluded = annotations.get("traffic.sidecar.istio.io/excludeInboundPorts", "")
        interfaces = annotations.get("traffic.sidecar.istio.io/excludeInterfaces", "")
        # The options of the init container, which sets up the redirection, override the annotations.
        for each in containers:
            if each["name"] == "istio-init":
                options = {flag.name: flag.value for flag in parse_flags(command_line(each))}
                included = options.get("-b", included)
                excluded = options.get("-d", excluded)
                interfaces = options.get("-c", interfaces)

        excluded = ",".join(port for port in excluded.split(",") if port.strip() not in OWN_PORTS)
        accepts_tunnel = labels_of(pod).get("networking.istio.io/tunnel") == "http"
        return Proxy(
            "sidecar", included, excluded, accepts_tunnel, annotations.get(REVISION, ""), interfaces
        )

    def inbound(self, target: Workload) -> InboundProxy | None:
        """Returns how the pod's proxy decides on a connection; None if no policy of Istio restricts the pod."""
        pod = target.pod
        selecting = self._policies_for(pod)
        strict, disabled = self._mutual_tls(pod)
        if not selecting and strict is False:
            return None

        # A workload without pods is judged by the proxy that a new pod would get.
        proxy = self.proxy(target.obj) if target.count else _injected(pod.namespace.labels)
        if proxy is None or proxy.mode == "other":
            return self._without_enforcement(target, proxy, selecting)

        steps = [
            OrderedRule(
                _bypasses(proxy),
                "allow",
                "the port is not redirected to the Istio proxy",
                default=True,
            )
        ]
        reason = self._possibly_ignored(selecting, pod, proxy)
        if reason:
            steps += [OrderedRule(Unknown(reason), "allow"), OrderedRule(when=True, action="deny")]

        if proxy.excluded_interfaces:
            reason = f"connections to the interfaces {proxy.excluded_interfaces} of {target}, which bypass its proxy"
            steps.append(OrderedRule(Unknown(reason), "allow"))

        # Strict mutual TLS rejects the clients outside the mesh.
        steps.append(OrderedRule(all_of([strict, negate(self.member)]), "deny"))

        is_ambient = proxy.mode == "ambient"
        if is_ambient and self._has_waypoint(pod):
            doubt = all_of([self.member, Unknown(f"connections through the waypoint of {target}")])
            steps += [OrderedRule(doubt, "allow"), OrderedRule(self.member, "deny")]

        authenticated = self.member if is_ambient else all_of([self.member, negate(disabled)])
        enforced = [index for index in selecting if not _has_target(self._policies[index])]
        for step in self._authorization(enforced, pod, proxy):
            steps.append(_with_authentication(step, authenticated))

        tunnel_port = HBONE_PORT if is_ambient or proxy.accepts_tunnel else 0
        return InboundProxy(tuple(steps), tunnel_port, is_ambient)

    def _policies_for(self, pod: Pod) -> list[int]:
        """Returns the indexes of the policies that select a pod, from its own and from the root namespace."""
        indexes = []
        for home in sorted({self._settings.root, pod.namespace.name}):
            for index in self._by_namespace.get(home, ()):
                if selector_of(self._policies[index]).items() <= pod.labels.items():
                    indexes.append(index)
        return indexes

    def _without_enforcement(
        self, target: Workload, proxy: Proxy | None, selecting: Sequence[int]
    ) -> InboundProxy:
        """Returns the steps for a pod that policies select, but that has neither a sidecar nor ambient mode."""
        policies = [policy_name(self._policies[index]) for index in selecting[:3]]
        names = ", ".join(policies) or "PeerAuthentication"
        if proxy:
            step = OrderedRule(
                Unknown(f"{names} for a gateway or a pod without redirection"), "allow"
            )
        elif target.count:
            step = allow_all(f"the pod has no Istio proxy to enforce {names}", default=True)
        else:
            step = OrderedRule(Unknown(f"{names} for a new pod, which may get no proxy"), "allow")

        return InboundProxy((step,), exists=False)

    def _possibly_ignored(self, indexes: Sequence[int], pod: Pod, proxy: Proxy) -> str:
        """Describes a policy for the pod that its istiod may not read; empty if there is none."""
        home = pod.namespace.name
        revisions = {*self._undiscovered}
        if proxy.revision:
            revisions = {proxy.revision}
        elif pod.namespace.labels.get(REVISION) in revisions:
            revisions = {pod.namespace.labels[REVISION]}

        nearby = (
            obj
            for obj in self._authentications
            if obj["metadata"]["namespace"] in {home, self._settings.root}
        )
        authentications = (obj for obj in nearby if selector_of(obj).items() <= pod.labels.items())
        for obj in (
            *(self._policies[i] for i in indexes if not _has_target(self._policies[i])),
            *authentications,
        ):
            label = labels_of(obj).get(REVISION)
            if label is not None and revisions != {label}:
                return f"{policy_name(obj)}, which applies only to the revision {label}"
            for namespace in (home, obj["metadata"]["namespace"]):
                if any(namespace in self._undiscovered.get(revision, ()) for revision in revisions):
                    return f"{policy_name(obj)}, because Istio's discoverySelectors exclude {namespace}"
        return ""

    def _authorization(self, indexes: Sequence[int], pod: Pod, proxy: Proxy) -> list[OrderedRule]:
        """Returns the steps of the AuthorizationPolicies with these indexes: first those that deny."""
        # A sidecar evaluates a rule differently on HTTP and TCP ports, so each rule is read twice.
        not_http = any_of(
            tcp_ports(str(n)) for n, entry in self._view.service_ports(pod) if _is_not_http(entry)
        )
        denials = []
        allowances = []
        for index in indexes:
            name = policy_name(self._policies[index])
            action = spec_of(self._policies[index]).get("action") or "ALLOW"
            if proxy.mode == "ambient":
                rules = self._rules(index, "ztunnel")
            else:
                pairs = zip_longest(
                    self._rules(index, "http"), self._rules(index, "tcp"), fillvalue=False
                )
                rules = [
                    any_of([all_of([negate(not_http), http]), all_of([not_http, tcp])])
                    for http, tcp in pairs
                ]

            when = any_of(rules)
            if action == "ALLOW":
                why = f"{'some requests are ' if _reads_request(when) else ''}authorized by {name}"
                for number, rule in enumerate(rules):
                    allowances.append(
                        OrderedRule(
                            rule, "allow", why, rule=_allow_rule(self._policies[index], number)
                        )
                    )
            elif action == "DENY":
                denials.append(OrderedRule(when, "deny"))
            # The action is CUSTOM.
            elif proxy.mode != "ambient":
                denials.append(
                    OrderedRule(
                        all_of([when, Unknown(f"the external authorizer of {name}")]), "deny"
                    )
                )

        # Every real request has a method, a host and a path that starts with a slash.
        if any(_reads_request(step.when) for step in (*denials, *allowances)):
            denials.append(OrderedRule(negate(WELL_FORMED), "deny"))

        if not allowances:
            allowances.append(allow_all("no ALLOW policy of Istio selects the pod", default=True))
        return [*denials, *allowances]

    def _read_rules(self, index: int, kind: Filter) -> list[Condition]:
        """Returns the condition of each rule, or a single one for a policy that has none or is not understood."""
        obj = self._policies[index]
        name = policy_name(obj)
        spec = spec_of(obj)
        allows = (spec.get("action") or "ALLOW") == "ALLOW"
        reader = RuleReader(
            name, obj["metadata"]["namespace"], allows, kind, self._settings.trust_domains
        )
        try:
            doubts = unknown_fields(spec, SPEC_FIELDS, name)
            if doubts:
                return [doubts[0]]
            return [*map(reader.condition, spec.get("rules") or ())] or [False]
        except MALFORMED as error:
            return [Unknown(f"{name}, which is not valid ({error})")]

    def _mutual_tls(self, pod: Pod) -> tuple[Condition, Condition]:
        """Returns the ports on which mutual TLS is required, and those on which it is disabled."""
        root = self._settings.root
        home = pod.namespace.name
        # From the widest level to the narrowest, which inherits a mode that it does not set.
        levels = [(root, False), (home, False)]
        if home != root:
            levels.append((home, True))

        mode = "PERMISSIVE"
        by_port: Object = {}
        for namespace, for_workload in levels:
            spec = self._oldest_authentication(pod, namespace, for_workload=for_workload)
            if spec is not None:
                mode = _mode(spec.get("mtls"), mode)
                if for_workload:
                    by_port = spec.get("portLevelMtls") or {}

        other_ports = negate(tcp_ports(",".join(map(str, by_port))))
        modes = [(other_ports, mode)]
        for port, entry in by_port.items():
            modes.append((tcp_ports(str(port)), _mode(entry, mode)))

        strict = any_of(ports for ports, each in modes if each == "STRICT")
        disabled = any_of(ports for ports, each in modes if each == "DISABLE")
        return strict, disabled

    def _oldest_authentication(
        self, pod: Pod, namespace: str, *, for_workload: bool
    ) -> Object | None:
        """Returns the spec of the PeerAuthentication that applies at one level. Of several, that is the oldest."""
        for obj in self._authentications:
            if obj["metadata"]["namespace"] == namespace:
                selector = selector_of(obj)
                if bool(selector) is for_workload and selector.items() <= pod.labels.items():
                    return spec_of(obj)
        return None

    def _has_waypoint(self, pod: Pod) -> bool:
        labels = [pod.labels, pod.namespace.labels, *map(labels_of, self._view.services(pod))]
        return any(each.get(WAYPOINT, "none") != "none" for each in labels)


def _allow_rule(policy: Object, number: int) -> AllowRule | None:
    """Describes one rule of an ALLOW policy for findings; None if the policy has no valid rule there."""
    name = f"spec.rules[{number}] of {policy_name(policy)}"
    rules = spec_of(policy).get("rules")
    if not (rules and isinstance(rules, list) and isinstance(rule := rules[number], dict)):
        return None
    if rule.get("from"):
        return AllowRule(name)

    return without_source(name, "from", "to" if rules[1:] and "to" in rule else "")


def _bypasses(proxy: Proxy) -> Condition:
    """Returns the ports that are not redirected to a proxy."""
    not_included = False if proxy.included == "*" else negate(tcp_ports(proxy.included))
    return any_of([not_included, tcp_ports(proxy.excluded)])


def _with_authentication(step: OrderedRule, authenticated: Condition) -> OrderedRule:
    """Replaces the placeholder `AUTHENTICATED` in a step with the condition that holds for its target."""
    when = assign(
        step.when, lambda atom: authenticated if atom[0] == AUTHENTICATED.variable else None
    )
    return step._replace(when=when)


def _mode(entry: Object | None, inherited: str) -> str:
    mode = (entry or {}).get("mode") or "UNSET"
    return inherited if mode == "UNSET" else str(mode)


def _injected(labels: Mapping[str, str]) -> Proxy | None:
    """Returns the proxy that a new pod gets in a namespace with these labels."""
    if labels.get("istio-injection", "enabled" if "istio.io/rev" in labels else "") == "enabled":
        return Proxy("sidecar")
    if labels.get("istio.io/dataplane-mode") != "ambient":
        return None
    return Proxy("ambient")


def _is_not_http(entry: Object) -> bool:
    """Returns whether Istio treats a Service port as TCP, from its ``appProtocol``, name or number."""
    protocol = (entry.get("appProtocol") or entry.get("name") or "").lower().partition("-")[0]
    is_http = protocol in {"http", "http2", "grpc", "kubernetes.io/h2c"}
    return protocol in NOT_HTTP or (not is_http and entry["port"] in SERVER_FIRST_PORTS)


def _reads_request(condition: Condition) -> bool:
    """Returns whether a condition depends on the request, such as on its path or method."""
    variables = (atom.variable for atom in atoms(condition) if isinstance(atom, Comparison))
    return any(
        variable.attribute == "request" and variable != AUTHENTICATED.variable
        for variable in variables
    )
