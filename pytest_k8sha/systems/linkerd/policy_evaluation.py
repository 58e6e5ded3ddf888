"""Evaluates the Servers, authorizations and default policy of Linkerd for connections to a pod.

The result for a pod is a list of steps, of which the first that matches a connection decides:

- What bypasses the proxy, such as a skipped port, is allowed.
- On the port of a Server, its access policy and its authorizations allow clients, and all others are denied.
- On any other port, the default policy decides.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import boolean_flag, flag_values
from pytest_k8sha.extension import (
    NotEvaluated,
    annotations_of,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.network.cluster_view import declared_ports, tcp_ports
from pytest_k8sha.models.network.conditions import (
    BySourceNamespace,
    Comparison,
    Condition,
    Unknown,
    Variable,
    all_of,
    any_of,
    equals,
    negate,
    port_range,
    selected,
    within,
)
from pytest_k8sha.models.network.endpoints import TCP
from pytest_k8sha.models.network.enforcers import MALFORMED, InboundProxy, Mesh, policy_name
from pytest_k8sha.models.network.policy import Selector
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, allow_all

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView
    from pytest_k8sha.models.network.openings import Workload

GROUP = "policy.linkerd.io"
DEFAULT_POLICY = "config.linkerd.io/default-inbound-policy"
ACCESS_POLICIES = (
    "deny",
    "audit",
    "all-authenticated",
    "all-unauthenticated",
    "cluster-authenticated",
    "cluster-unauthenticated",
)
CONTROLLER = "linkerd.io/policy-controller"
PROXY_PORT = 4143
OWN_PORTS = {4190, 4191}
SKIPPED_BY_DEFAULT = ("4567", "4568")


class Settings(NamedTuple):
    """The cluster-wide settings, from the ConfigMap linkerd-config.

    ``identity_suffix`` follows ``ACCOUNT.NAMESPACE`` in an identity.
    """

    identity_suffix: str = ".serviceaccount.identity.linkerd.cluster.local"
    default_policy: str = ""
    networks: str = "0.0.0.0/0,::/0"


class Server(NamedTuple):
    """A parsed Server: the pods that it selects, and its steps. The last step denies the rest of its port."""

    selector: Selector
    steps: tuple[OrderedRule, ...]


@dataclass(frozen=True)
class Proxy:
    """The inbound settings of one pod's proxy. Ports and subnets are lists separated by commas."""

    default_policy: str
    skipped_ports: str = ""
    identity_ports: str = ""
    skipped_subnets: str = ""
    skips_ipv6: bool = False
    initial_policy: str = "deny"
    """Applies to a port that the pod does not declare, until the proxy has looked that port up."""


def has_proxy(pod: Object) -> bool:
    containers = all_containers(pod.get("spec") or {})
    return any(container["name"] == "linkerd-proxy" for container in containers)


def parent_statuses(route: Object) -> list[Object]:
    """Returns the entries of a route's ``status.parents`` that Linkerd's policy controller wrote."""
    parents = value_at(route, "status.parents") or ()
    return [parent for parent in parents if parent["controllerName"] == CONTROLLER]


def refusals(route: Object) -> Iterator[tuple[Object, str]]:
    """Yields each parent for which Linkerd did not accept a route, with the reason."""
    for parent in parent_statuses(route):
        for condition in parent.get("conditions") or ():
            if (condition["type"], condition["status"]) == ("Accepted", "False"):
                yield parent["parentRef"], condition["reason"]


def read(view: ClusterView) -> Linkerd | None:
    """Returns the cluster's Linkerd policies, or None if it has neither a Server nor a proxy."""
    servers = view.objects(GROUP, "Server")
    if not servers and not any(map(has_proxy, view.pods)):
        return None

    settings = {_settings(obj) for obj in view.settings(name="linkerd-config")}
    if len(settings) > 1:
        raise NotEvaluated("several ConfigMaps named linkerd-config have different policy settings")

    linkerd = Linkerd(view, servers, next(iter(settings), Settings()))
    if not settings:
        linkerd.assumption = (
            "no ConfigMap linkerd-config was found, so the trust domain cluster.local is assumed"
        )
    return linkerd


def _settings(config_map: Object) -> Settings:
    try:
        values = yaml_io.load(config_map["data"]["values"])
        domain = values.get("identityTrustDomain") or values.get("clusterDomain") or "cluster.local"
        suffix = f".serviceaccount.identity.{config_map['metadata']['namespace']}.{domain}"
        policy = (values.get("proxy") or {}).get("defaultInboundPolicy") or "all-unauthenticated"
        networks = values.get("clusterNetworks") or Settings().networks
        # Called only to raise an error for an invalid network.
        within("source", map(str.strip, networks.split(",")))
    except (yaml_io.InvalidYaml, *MALFORMED) as error:
        raise NotEvaluated("the values in ConfigMap linkerd-config are not valid") from error

    return Settings(suffix, str(policy), networks)


class Linkerd(Mesh):
    name = "Linkerd"

    def __init__(self, view: ClusterView, servers: Sequence[Object], settings: Settings) -> None:
        self._view = view
        self._settings = settings
        kinds = ("AuthorizationPolicy", "ServerAuthorization")
        authorizations = (obj for kind in kinds for obj in view.objects(GROUP, kind))
        self._authorizations = grouped(
            (obj["metadata"]["namespace"], obj) for obj in authorizations
        )
        self._referenced: dict[tuple[str, str], dict[tuple[str, str], Object]] = {}
        self._servers: dict[str, list[Server]] = {}
        # Of several Servers for one port, the oldest applies.
        for obj in sorted(
            servers, key=lambda obj: (obj["metadata"].get("creationTimestamp", ""), name_of(obj))
        ):
            if (obj.get("spec") or {}).get("podSelector") is not None:
                self._servers.setdefault(obj["metadata"]["namespace"], []).append(self._server(obj))

    def conditions(self) -> Iterator[Condition]:
        yield self._access("cluster-unauthenticated")

        proxies = [self.proxy(pod) for pod in self._view.pods]
        for subnets in {proxy.skipped_subnets for proxy in proxies if proxy}:
            yield _subnets(subnets)

        for servers in self._servers.values():
            for server in servers:
                yield selected(server.selector, "target")
                for step in server.steps:
                    yield step.when

    def proxy(self, pod: Object) -> Proxy | None:
        """Returns the settings of the proxy that runs in a pod; None if the pod has none."""
        containers = all_containers(pod.get("spec") or {})
        sidecars = (each for each in containers if each["name"] == "linkerd-proxy")
        sidecar = next(sidecars, None)
        if sidecar is None:
            return None

        variables = sidecar.get("env") or ()
        environment = {entry["name"]: entry.get("value", "") for entry in variables}
        injected_policy = environment.get("LINKERD2_PROXY_INBOUND_DEFAULT_POLICY", "")

        arguments: list[str] = []
        for container in containers:
            if container["name"] == "linkerd-init":
                arguments.extend(container.get("args") or ())

        ports = _skipped_ports(pod, ",".join(flag_values(arguments, "--inbound-ports-to-ignore")))

        proxy = self._configured(pod, injected_policy)
        # An annotation that is added later does not change what the init container has redirected.
        if arguments:
            subnets = ",".join(flag_values(arguments, "--subnets-to-ignore"))
            proxy = replace(proxy, skipped_ports=ports, skipped_subnets=subnets)

        initial_policy = injected_policy or proxy.default_policy
        skips_ipv6 = boolean_flag(arguments, "--ipv6") is False
        return replace(proxy, skips_ipv6=skips_ipv6, initial_policy=initial_policy)

    def _configured(self, obj: Object, injected_policy: str = "") -> Proxy:
        """Returns the proxy settings that the annotations of a pod or a namespace ask for."""
        annotations = annotations_of(obj)
        policy = (
            annotations[DEFAULT_POLICY]
            if annotations.get(DEFAULT_POLICY) in ACCESS_POLICIES
            else ""
        )
        return Proxy(
            policy or self._settings.default_policy or injected_policy or "all-unauthenticated",
            annotations.get("config.linkerd.io/skip-inbound-ports", ""),
            annotations.get("config.linkerd.io/proxy-require-identity-inbound-ports", ""),
            annotations.get("config.linkerd.io/skip-subnets", ""),
        )

    def inbound(self, target: Workload) -> InboundProxy | None:
        """Returns the steps that decide on connections to a workload, or None if Linkerd does not restrict them."""
        namespace = self._view.namespaces[target.pod.namespace.name]
        in_namespace = self._servers.get(name_of(namespace), ())
        servers = [server for server in in_namespace if server.selector.matches(target.pod.labels)]
        # A target without pods stands for a new pod, which gets the settings of its namespace.
        proxy = self.proxy(target.obj) if target.count else self._configured(namespace)
        if proxy is None:
            if not servers:
                return None
            why = "the pod has no Linkerd proxy to enforce its Server"
            return InboundProxy((allow_all(why, default=True),), exists=False)

        allows_by_default = proxy.default_policy in {"all-unauthenticated", "audit"}
        if allows_by_default and not servers and not proxy.identity_ports:
            return None

        injection = annotations_of(namespace).get("linkerd.io/inject")
        if not target.count and injection not in {"enabled", "ingress"}:
            if not servers:
                return None
            names = ", ".join(server.steps[-1].why for server in servers[:3])
            doubt = Unknown(f"{names} for a new pod, which may get no proxy")
            return InboundProxy((OrderedRule(doubt, "allow"),), exists=False)

        steps = self._bypasses(target, proxy, servers)
        for server in servers:
            steps.extend(server.steps)
        if proxy.default_policy != "audit":
            lacks_identity = all_of([tcp_ports(proxy.identity_ports), negate(self.member)])
            steps.append(OrderedRule(lacks_identity, "deny"))

        why = f"no Server selects the port, and Linkerd's default policy is {proxy.default_policy}"
        steps.append(OrderedRule(self._access(proxy.default_policy), "allow", why, default=True))
        return InboundProxy(tuple(steps), PROXY_PORT)

    def _bypasses(
        self, target: Workload, proxy: Proxy, servers: Sequence[Server]
    ) -> list[OrderedRule]:
        """Returns the steps that allow the connections on which no Server decides."""
        # A client's proxy connects to the port of this proxy, so a skipped subnet does not let it pass.
        subnets = all_of([_subnets(proxy.skipped_subnets), negate(self.member)])
        ports = [number for protocol, number in declared_ports(target.obj) if protocol == TCP]
        declared = any_of(port_range(TCP, port, port) for port in ports)
        undeclared = all_of([any_of(server.steps[-1].when for server in servers), negate(declared)])
        first_request = all_of([undeclared, self._access(proxy.initial_policy)])
        ipv6 = within("target", ["::/0"]) if proxy.skips_ipv6 else False

        bypasses: dict[str, Condition] = {
            "the port skips the Linkerd proxy": tcp_ports(proxy.skipped_ports),
            "the source's subnet skips the Linkerd proxy": subnets,
            "the pod does not declare the port, so its Server misses the first request": first_request,
            "IPv6 skips the Linkerd proxy, because disableIPv6 is set": ipv6,
        }
        return [
            OrderedRule(when, "allow", reason, default=True) for reason, when in bypasses.items()
        ]

    def _access(self, policy: str) -> Condition:
        """Returns the clients that one of `ACCESS_POLICIES` admits. ``audit`` admits all, and ``deny`` none."""
        scope, _, clients = policy.partition("-")
        if scope not in {"all", "cluster"} or clients not in {"authenticated", "unauthenticated"}:
            if policy in {"audit", "deny"}:
                return policy == "audit"
            return Unknown(f"the Linkerd policy {redact_text(policy, 'value')!r}")

        networks = scope == "all" or within(
            "source", map(str.strip, self._settings.networks.split(","))
        )
        return all_of([networks, clients == "unauthenticated" or self.member])

    def _server(self, server: Object) -> Server:
        """Converts a Server, and the authorizations that apply to it, to steps."""
        name = policy_name(server)
        spec = server["spec"]
        try:
            selector, port = Selector.model_validate(spec["podSelector"]), spec["port"]
            ports = (
                port_range(TCP, name=port)
                if isinstance(port, str)
                else port_range(TCP, int(port), int(port))
            )
        except MALFORMED:
            doubt = Unknown(f"{name}, which is not valid")
            return Server(
                Selector(), (OrderedRule(doubt, "allow"), OrderedRule(doubt, "deny", name))
            )

        access = spec.get("accessPolicy") or "deny"
        mistake = f"is {access}, which admits every namespace: authorize the clients that connect today, then set deny"
        rule = AllowRule(f"spec.accessPolicy of {name}", mistake)
        why = f"{name} has the accessPolicy {access}"
        steps = [OrderedRule(all_of([ports, self._access(access)]), "allow", why, rule=rule)]
        for obj in self._authorizations.get(server["metadata"]["namespace"], ()):
            authorize = (
                self._server_authorization if obj["kind"] == "ServerAuthorization" else self._policy
            )
            try:
                clients = authorize(obj, server)
            except MALFORMED as error:
                clients = Unknown(
                    f"{policy_name(obj)}, which is not valid ({str(error).splitlines()[0]})"
                )

            if clients is not False:
                mistake = "requires no particular identity: require the service accounts that connect today"
                rule = AllowRule(policy_name(obj), mistake)
                steps.append(
                    OrderedRule(
                        all_of([ports, clients]), "allow", f"authorized by {rule.name}", rule=rule
                    )
                )

        return Server(selector, (*steps, OrderedRule(ports, "deny", name)))

    def _server_authorization(self, obj: Object, server: Object) -> Condition:
        """Returns the clients that a ServerAuthorization admits to a Server. False if it is for another one."""
        chosen = obj["spec"]["server"]
        client = obj["spec"]["client"]
        if chosen.get("name", name_of(server)) != name_of(server):
            return False

        selector = chosen.get("selector") or {}
        if "name" not in chosen and not Selector.model_validate(selector).matches(
            labels_of(server)
        ):
            return False

        networks = (
            _networks(client["networks"])
            if client.get("networks")
            else self._access("cluster-unauthenticated")
        )
        mesh_tls = client.get("meshTLS") or {}
        if client.get("unauthenticated") or mesh_tls.get("unauthenticatedTLS"):
            return networks

        accounts = [
            {**entry, "kind": "ServiceAccount"} for entry in mesh_tls.get("serviceAccounts") or ()
        ]
        return all_of([networks, self._identities(mesh_tls.get("identities") or (), accounts, obj)])

    def _policy(self, obj: Object, server: Object) -> Condition:
        """Returns the clients that an AuthorizationPolicy admits to a Server.

        A client must satisfy every authentication. A policy that refers to a missing one authorizes no client.
        """
        if not self._targets(obj["spec"]["targetRef"], server):
            return False

        parts: list[Condition] = []
        for reference in obj["spec"].get("requiredAuthenticationRefs") or ():
            kind = reference["kind"].lower()
            home = reference.get("namespace") or obj["metadata"]["namespace"]
            if kind == "serviceaccount":
                parts.append(self._identities((), [reference], obj))
            elif kind == "meshtlsauthentication":
                authentication = self._find(GROUP, "MeshTLSAuthentication", home, reference["name"])
                spec = authentication.get("spec") or {}
                patterns = spec.get("identities") or ()
                references = spec.get("identityRefs") or ()
                parts.append(self._identities(patterns, references, authentication))
            elif kind == "networkauthentication":
                spec = (
                    self._find(GROUP, "NetworkAuthentication", home, reference["name"]).get("spec")
                    or {}
                )
                parts.append(_networks(spec.get("networks") or ()))
            else:
                raise ValueError(f"unknown kind of authentication: {reference['kind']}")
        return all_of(parts)

    def _targets(self, reference: Object, server: Object) -> bool:
        """Whether the targetRef of a policy is the Server, its namespace, or one of its routes.

        A policy for one route of a Server opens its port, because some requests pass.
        """
        kind = reference["kind"].lower()
        if kind in {"server", "namespace"}:
            return bool(kind == "namespace" or reference["name"] == name_of(server))

        route_kind = {"httproute": "HTTPRoute", "grpcroute": "GRPCRoute"}[kind]
        group = reference.get("group") or GROUP
        home = server["metadata"]["namespace"]
        route = self._find(group, route_kind, home, reference["name"])
        protocol = server["spec"].get("proxyProtocol")
        if protocol in {"opaque", "TLS"} or (protocol == "gRPC") != (route_kind == "GRPCRoute"):
            return False

        def is_server(parent: Object) -> bool:
            key = (
                parent.get("group", group),
                parent.get("kind"),
                parent.get("namespace", home),
                parent["name"],
            )
            return key == (GROUP, "Server", home, name_of(server))

        is_refused = any(is_server(parent) for parent, _ in refusals(route))
        return any(map(is_server, value_at(route, "spec.parentRefs") or ())) and not is_refused

    def _find(self, group: str, kind: str, namespace: str, name: str) -> Object:
        """Returns a referenced object, or an empty one if it does not exist."""
        if (group, kind) not in self._referenced:
            objects = self._view.objects(group, kind)
            self._referenced[group, kind] = {
                (obj["metadata"]["namespace"], name_of(obj)): obj for obj in objects
            }
        return self._referenced[group, kind].get((namespace, name), {})

    def _identities(
        self, patterns: Iterable[str], references: Iterable[Object], owner: Object
    ) -> Condition:
        """Returns the meshed clients that match an identity pattern, a ServiceAccount or a Namespace.

        A ServiceAccount without a namespace is in that of ``owner``.
        """
        suffix = self._settings.identity_suffix
        matches: list[Condition] = [
            BySourceNamespace(partial(_identity, pattern, suffix)) for pattern in patterns
        ]
        for reference in references:
            if reference["kind"].lower() == "namespace":
                matches.append(equals("source", "namespace", reference["name"]))
            else:
                home = equals(
                    "source",
                    "namespace",
                    reference.get("namespace") or owner["metadata"]["namespace"],
                )
                matches.append(all_of([home, equals("source", "account", reference["name"])]))

        return all_of([self.member, any_of(matches)])


def _skipped_ports(pod: Object, option: str) -> str:
    """Returns the ports of --inbound-ports-to-ignore that matter for a pod."""
    ignored = option.split(",")
    # The first two ports are the proxy's own. These and the chart's defaults count only if the pod declares them.
    implicit = (*ignored[:2], *SKIPPED_BY_DEFAULT)
    declared = {number for protocol, number in declared_ports(pod) if protocol == TCP} - OWN_PORTS
    unused = {port for port in implicit if port.isdecimal() and int(port) not in declared}
    return ",".join(port for port in ignored if port not in unused)


def _subnets(text: str) -> Condition:
    try:
        return within("source", text.replace(",", " ").split())
    except ValueError:
        return Unknown("the invalid subnets that skip the Linkerd proxy")


def _networks(entries: Iterable[Object]) -> Condition:
    return any_of(within("source", [entry["cidr"]], entry.get("except") or ()) for entry in entries)


def _identity(pattern: str, suffix: str, namespace: str) -> Condition:
    """Returns for which service accounts of a namespace the identity matches a name, ``*`` or ``*.SUFFIX``."""
    tail = f".{namespace}{suffix}"
    if pattern == "*" or (pattern.startswith("*.") and tail.endswith(pattern[1:])):
        return True
    if not pattern.endswith(tail):
        return False

    account = pattern.removesuffix(tail)
    if account.startswith("*."):
        return Comparison(Variable("source", "account"), "ends with", (account[1:],))

    return equals("source", "account", account)
