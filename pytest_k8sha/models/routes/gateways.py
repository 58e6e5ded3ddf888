"""Gateway API objects, and the rules by which a route attaches to a listener and refers to another namespace.

The rules are those of the specification (https://gateway-api.sigs.k8s.io/reference/spec/). Kinds are identified by
their API group: Istio has a Gateway too, and Linkerd an HTTPRoute. The linter passes manifests that no API server has
validated or defaulted, so every field is read with its default and its type is checked.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import Object, namespace_of
from pytest_k8sha.core.kubernetes.selectors import label_keys, selects, text
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

GROUP = "gateway.networking.k8s.io"
HOSTNAME_ROUTES = ("HTTPRoute", "GRPCRoute", "TLSRoute")
ROUTES = (*HOSTNAME_ROUTES, "TCPRoute", "UDPRoute")
PARENTS = ("Gateway", "ListenerSet")

ROUTES_BY_PROTOCOL = {
    "HTTP": ("HTTPRoute", "GRPCRoute"),
    "HTTPS": ("HTTPRoute", "GRPCRoute"),
    "TLS": ("TLSRoute", "TCPRoute"),
    "TCP": ("TCPRoute",),
    "UDP": ("UDPRoute",),
}
"""A listener with an implementation-specific protocol may support any kind."""


def mapping(value: object, *path: str) -> Object:
    """The mapping at a path of keys; empty if it is missing or has another type."""
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value if isinstance(value, dict) else {}


def mappings(parent: Object, key: str) -> list[Object]:
    """The mappings in a list field."""
    return [item for item in _items(parent, key) if isinstance(item, dict)]


def _items(parent: Object, key: str) -> list[Any]:
    value = parent.get(key)
    return value if isinstance(value, list) else []


def hostnames(route: Object) -> list[str]:
    """The host names of a route; ``[""]``, which matches every host, if it has none."""
    return [str(name) for name in _items(mapping(route, "spec"), "hostnames")] or [""]


def rule_addresses(route: Object, rule: Object) -> tuple[str, ...]:
    """Returns each host and path for which a rule of a route takes requests, such as ``shop.example.com/cart``."""
    # The API server gives a rule without matches one for all paths.
    paths = [_path_of(match) for match in mappings(rule, "matches")] or ["/"]
    return tuple(host + path for host in hostnames(route) for path in paths)


def _path_of(match: Object) -> str:
    """Returns the path that a match of an HTTPRoute or a GRPCRoute selects."""
    grpc_method = mapping(match, "method")
    if grpc_method:
        return f"/{grpc_method.get('service', '*')}/{grpc_method.get('method', '*')}"

    path = mapping(match, "path")
    value = str(path.get("value") or "/")
    return f"{value} (exact)" if path.get("type") == "Exact" else value


def matches(pattern: str, host: str) -> bool:
    """Whether a host name or wildcard includes another one. A wildcard stands for one or more labels."""
    return pattern in {"", host} or (pattern.startswith("*.") and host.endswith(pattern[1:]))


def intersection(first: str, second: str) -> str | None:
    """The more specific of two host names; None if no request matches both."""
    if matches(first, second):
        return second
    return first if matches(second, first) else None


@dataclass(frozen=True)
class Reference:
    """The target of a parentRef, backendRef or certificateRef."""

    group: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, ref: Object, source: Object, group: str, kind: str) -> Reference:
        """Returns the target of a reference that the object ``source`` has.

        ``group`` and ``kind`` are the defaults of the field; the default namespace is that of
        ``source``.
        """
        group = str(ref.get("group", group))
        namespace = str(ref.get("namespace") or namespace_of(source))
        return cls(
            "" if group == "core" else group,
            str(ref.get("kind") or kind),
            namespace,
            str(ref.get("name", "")),
        )

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


@dataclass(frozen=True, eq=False)
class Listener:
    """One listener of a Gateway or ListenerSet."""

    parent: Object
    spec: Object

    @property
    def name(self) -> str:
        return str(self.spec.get("name", ""))

    @property
    def hostname(self) -> str:
        return str(self.spec.get("hostname") or "")

    @property
    def status(self) -> Object:
        statuses = mappings(mapping(self.parent, "status"), "listeners")
        return next((status for status in statuses if status.get("name") == self.name), {})

    @property
    def passthrough(self) -> bool:
        return mapping(self.spec, "tls").get("mode") == "Passthrough"

    @property
    def certificates(self) -> list[Reference]:
        refs = [] if self.passthrough else mappings(mapping(self.spec, "tls"), "certificateRefs")
        return [Reference.of(ref, self.parent, "", "Secret") for ref in refs]

    def supports(self, kind: str) -> bool:
        """Whether the listener allows a kind of route, by ``allowedRoutes.kinds`` and its protocol."""
        allowed = mappings(mapping(self.spec, "allowedRoutes"), "kinds")
        if allowed and not any(
            (k.get("group", GROUP), k.get("kind")) == (GROUP, kind) for k in allowed
        ):
            return False
        reported = [k.get("kind") for k in mappings(self.status, "supportedKinds")]
        return kind in reported or kind in ROUTES_BY_PROTOCOL.get(
            str(self.spec.get("protocol")), ROUTES
        )

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.of(self.parent)

    def __str__(self) -> str:
        return f"{subject(self.parent)} listener {self.name}"


class GatewayObjects:
    """Looks up the objects that routes and Gateways refer to.

    ``objects`` lists a kind by API group and name. ``complete`` says whether such a list has all objects of a kind in a
    namespace, which manifests may not. A lookup raises `Inconclusive` if it cannot know whether the object exists.
    ``namespace_is_assumed`` says whether an object is a manifest that may be applied to another namespace.
    """

    def __init__(
        self,
        objects: Callable[[str, str], list[Object]],
        selected: Callable[[str], bool] = lambda _namespace: True,
        complete: Callable[[str, str], bool] = lambda _kind, _namespace: True,
        namespace_is_assumed: Callable[[Object], bool] = lambda _obj: False,
    ) -> None:
        self.namespace_is_assumed = namespace_is_assumed
        self._objects = objects
        self._selected = selected
        self._complete = complete
        self._indexes: dict[tuple[str, str], dict[str, dict[str, Object]] | ApiError] = {}
        self._listeners: dict[int, list[Listener]] = {}

    def index(self, group: str, kind: str) -> dict[str, dict[str, Object]]:
        """The objects of a kind by namespace and name."""
        if (group, kind) not in self._indexes:
            index: dict[str, dict[str, Object]] = {}
            self._indexes[group, kind] = index
            try:
                for obj in self._objects(group, kind):
                    index.setdefault(namespace_of(obj), {})[obj["metadata"]["name"]] = obj
            except ApiError as error:
                self._indexes[group, kind] = error

        entry = self._indexes[group, kind]
        if isinstance(entry, ApiError):
            raise Inconclusive(f"cannot list the kind {kind}: {entry}")
        return entry

    def find(self, target: Reference) -> Object | None:
        """Returns the object; None if it does not exist. Raises `Inconclusive` if that cannot be known."""
        obj = self.index(target.group, target.kind).get(target.namespace, {}).get(target.name)
        if obj is None and not self._complete(target.kind, target.namespace):
            raise Inconclusive(
                f"{target} is not in the manifests, which may not have all objects of its namespace"
            )
        return obj

    def selected(self, *kinds: str) -> Iterator[Object]:
        """The objects of these kinds in the selected namespaces, without the kinds that `unreadable` reports."""
        for kind in kinds:
            try:
                index = self.index(GROUP, kind)
            except Inconclusive:
                continue
            yield from (
                obj
                for namespace, by_name in index.items()
                if self._selected(namespace)
                for obj in by_name.values()
            )

    def unreadable(self, *kinds: str) -> Iterator[Finding]:
        """An inconclusive result for each of these kinds that cannot be listed."""
        for kind in kinds:
            try:
                self.index(GROUP, kind)
            except Inconclusive as error:
                yield Finding.inconclusive(
                    ObjectRef.for_name(f"kind {kind}.{GROUP}"), error.problem
                )

    def is_granted(self, source: Object, target: Reference) -> bool:
        """Whether ``source`` may refer to ``target``: in its own namespace, or by a ReferenceGrant in the target's."""
        origin = GROUP, source["kind"], namespace_of(source)
        if target.namespace == namespace_of(source):
            return True

        for grant in self.index(GROUP, "ReferenceGrant").get(target.namespace, {}).values():
            spec = mapping(grant, "spec")
            origins = [
                (f.get("group"), f.get("kind"), f.get("namespace")) for f in mappings(spec, "from")
            ]
            targets = [
                (t.get("group", ""), t.get("kind"), t.get("name", target.name))
                for t in mappings(spec, "to")
            ]
            if origin in origins and (target.group, target.kind, target.name) in targets:
                return True

        if not self._complete("ReferenceGrant", target.namespace):
            raise Inconclusive(f"a ReferenceGrant for {target} may be in other manifests")
        return False

    def listeners(self, parent: Object, ref: Object | None = None) -> list[Listener]:
        """The listeners of a Gateway or ListenerSet; with a parentRef, those that its sectionName and port select."""
        if id(parent) not in self._listeners:
            specs = mappings(mapping(parent, "spec"), "listeners")
            self._listeners[id(parent)] = [Listener(parent, spec) for spec in specs]

        section = (ref or {}).get("sectionName")
        port = (ref or {}).get("port")
        return [
            listener
            for listener in self._listeners[id(parent)]
            if section in (None, listener.name) and port in (None, listener.spec.get("port"))
        ]

    def namespace_refusal(
        self, parent: Object, allowed: Object, namespace: str, default: str = "Same"
    ) -> str:
        """Why ``allowedRoutes`` or ``allowedListeners`` excludes a namespace; empty if it does not."""
        policy = mapping(allowed, "namespaces")
        source = policy.get("from", default)
        if source == "All" or (source == "Same" and namespace == namespace_of(parent)):
            return ""
        if source != "Selector":
            return f"does not allow namespace {namespace} (from: {source})"

        selector = _selector(mapping(policy, "selector")) if "selector" in policy else None
        labels = {NAMESPACE_NAME: namespace}
        # The Namespace may be unreadable, so it is read only if its name is not enough.
        if label_keys(selector) - {NAMESPACE_NAME}:
            labels |= mapping(
                self.find(Reference("", "Namespace", "", namespace)), "metadata", "labels"
            )
        if selects(selector, labels):
            return ""

        return f"does not allow namespace {namespace} (selector: {text(selector)})"

    def mismatch(self, listener: Listener, route: Object) -> str:
        """Why a listener would not accept a route in any namespace; empty if the kind and a host name match."""
        if not listener.supports(route["kind"]):
            return f"does not allow the kind {route['kind']}"
        if all(intersection(listener.hostname, host) is None for host in hostnames(route)):
            return f"has the host name {listener.hostname}, which matches none of the route's"
        return ""

    def refusal(self, listener: Listener, route: Object) -> str:
        """Why a listener does not accept a route; empty if it does."""
        mismatch = self.mismatch(listener, route)
        if mismatch:
            return mismatch

        allowed = mapping(listener.spec, "allowedRoutes")
        return self.namespace_refusal(listener.parent, allowed, namespace_of(route))

    def gateway_of(self, parent: Object) -> Object | None:
        """The Gateway itself, or the Gateway that a ListenerSet extends."""
        if parent["kind"] == "Gateway":
            return parent
        return self.find(
            Reference.of(mapping(parent, "spec", "parentRef"), parent, GROUP, "Gateway")
        )

    @cached_property
    def routes_by_listener(self) -> dict[Listener, list[Object]]:
        """The selected routes of each listener that has any, or that is in a selected namespace."""
        attached: dict[Listener, list[Object]] = {
            listener: []
            for parent in self.selected(*PARENTS)
            for listener in self.listeners(parent)
        }
        for route in self.selected(*ROUTES):
            for ref in mappings(mapping(route, "spec"), "parentRefs"):
                target = Reference.of(ref, route, GROUP, "Gateway")
                if target.group != GROUP or target.kind not in PARENTS:
                    continue

                try:
                    parent = self.find(target)
                    if parent:
                        for listener in self.listeners(parent, ref):
                            if not self.refusal(listener, route):
                                attached.setdefault(listener, []).append(route)
                except Inconclusive:
                    # `pytest_k8sha.models.routes.gateway_references` reports it for the route.
                    continue
        return attached

    def hosts_of(self, listener: Listener) -> list[str]:
        """Returns the host names that the selected routes serve through a listener; ``""`` stands for unknown ones."""
        own_host = listener.hostname
        # A request goes to the listener of its port with the most specific host name.
        more_specific = []
        for other in self.listeners(listener.parent, {"port": listener.spec.get("port")}):
            if other.hostname != own_host and matches(own_host, other.hostname):
                more_specific.append(other.hostname)

        served = set()
        for route in self.routes_by_listener[listener]:
            for route_host in hostnames(route):
                host = intersection(own_host, route_host)
                if host and not any(matches(name, host) for name in more_specific):
                    served.add(host)

        if served:
            return sorted(served)
        return [""] if own_host.startswith("*") else [own_host]


def gateway_objects(cluster: ConnectedCluster, namespaces: Collection[str]) -> GatewayObjects:
    """Returns the Gateway API objects in the given namespaces, or else in all but the system namespaces."""
    return GatewayObjects(
        cluster.snapshot.of_kind, lambda namespace: is_judged(namespace, namespaces)
    )


def _selector(selector: Object) -> Object:
    """A label selector with the types that `selects` expects."""
    expressions = [
        {
            "key": str(e.get("key")),
            "operator": str(e.get("operator")),
            "values": [*map(str, _items(e, "values"))],
        }
        for e in mappings(selector, "matchExpressions")
    ]
    labels = {str(key): str(value) for key, value in mapping(selector, "matchLabels").items()}
    return {"matchLabels": labels, "matchExpressions": expressions}


def skipped_routes(gateways: GatewayObjects, reason: str) -> Iterator[Finding]:
    """Names each route as skipped, for a check that supports only Ingresses."""
    for result in gateways.unreadable(*ROUTES):
        yield Finding.skipped(result.object, f"{reason}; {result.seen}")
    for route in gateways.selected(*ROUTES):
        yield Finding.skipped(route, reason)
