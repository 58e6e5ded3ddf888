"""The lint rules of Istio, and the objects that they compare: those of the manifests, or of a cluster."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import Object, Rule, Scope, annotations_of, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.lint.containers.pods import Pod

NETWORKING = "networking.istio.io"
SECURITY = "security.istio.io"
INSTALL = "install.istio.io"

REFUSED = Rule(
    "LNT-030",
    "error",
    "An object that Istio refuses",
    "None of its settings take effect.",
    "correct the field",
)
NO_DESTINATION = Rule(
    "LNT-031",
    "error",
    "A route to a destination that cannot serve",
    "Its requests fail.",
    "correct the destination",
)
NEVER_MATCHES = Rule(
    "LNT-032",
    "error",
    "A route or rule that never matches",
    "Requests are not treated as written.",
    "correct it",
)


class ClusterScope(Scope):
    """The objects of a cluster. Unlike manifests, it proves that an object does not exist. With ``has_peers``, other
    clusters may have more Services and pods."""

    has_peers = False


def is_enforced(obj: Mapping[str, Any]) -> bool:
    """Returns whether a policy affects requests: it is neither a dry run nor an AUDIT policy."""
    dry_run = str(annotations_of(obj).get("istio.io/dry-run")).lower() in {"true", "t", "1"}
    return not dry_run and (obj.get("spec") or {}).get("action") != "AUDIT"


def spec_of(obj: Mapping[str, Any]) -> Object:
    return obj.get("spec") or {}


def selector_of(obj: Object) -> dict[str, str]:
    return value_at(obj, "spec.selector.matchLabels") or {}


def full_host(host: str, namespace: str) -> str:
    """Returns the qualified name of a host: ``web`` in ``shop`` is ``web.shop.svc.cluster.local``.

    Istio completes only a name without any dot. The cluster's domain is replaced with the default
    one.
    """
    if "." not in host and host != "*":
        return f"{host}.{namespace}.svc.cluster.local"
    return re.sub(r"^([^.]+\.[^.]+\.svc)\..+", r"\1.cluster.local", host)


def overlap(first: str, second: str) -> bool:
    """Returns whether two hosts, each of which may start with a wildcard, have a name in common."""
    return fnmatchcase(first, second) or fnmatchcase(second, first)


def exported_to(obj: Object) -> set[str]:
    """Returns the namespaces that see an object or a Service; ``*`` stands for all."""
    annotation = (obj["metadata"].get("annotations") or {}).get(f"{NETWORKING}/exportTo", "")
    names = spec_of(obj).get("exportTo") or annotation.replace(",", " ").split() or ["*"]
    return {namespace_of(obj) if name == "." else name for name in names}


def mesh_hosts(obj: Object) -> list[str]:
    """Returns the hosts of a VirtualService or ServiceEntry for callers inside the mesh."""
    is_inside = "mesh" in (spec_of(obj).get("gateways") or ["mesh"])
    return [
        full_host(host, namespace_of(obj)) for host in spec_of(obj).get("hosts") or [] if is_inside
    ]


class MeshObjects:
    """Indexes of the objects in a scope, which the rules share. Get it from `mesh_of`.

    With ``is_cluster``, an object of Istio that is not in the scope does not exist. With
    ``has_all_pods``, the same holds for Services and pods.
    """

    def __init__(self, scope: Scope) -> None:
        self.scope = scope
        self.is_cluster = isinstance(scope, ClusterScope)
        self.has_all_pods = isinstance(scope, ClusterScope) and not scope.has_peers

    @cached_property
    def services(self) -> dict[str, Object]:
        """The Services, by their `full_host`."""
        return {
            full_host(name_of(s), namespace_of(s)): s for s in self.scope.objects("", "Service")
        }

    @cached_property
    def pods(self) -> dict[str, list[Pod]]:
        """The pods, by namespace."""
        by_namespace = defaultdict(list)
        for pod in self.scope.pods:
            by_namespace[pod.namespace].append(pod)
        return by_namespace

    @cached_property
    def entry_hosts(self) -> list[str]:
        """The hosts of all ServiceEntries."""
        entries = self.scope.objects(NETWORKING, "ServiceEntry")
        return [host for entry in entries for host in spec_of(entry).get("hosts") or []]

    def rivals(self, obj: Object) -> Iterator[tuple[str, Object]]:
        """Yields the other objects of the kind with one of its `mesh_hosts`. A more specific host takes precedence."""
        for host in mesh_hosts(obj):
            yield from (
                (host, other) for other in self.by_host[obj["kind"], host] if other is not obj
            )

    @cached_property
    def by_host(self) -> dict[tuple[str, str], list[Object]]:
        """The VirtualServices and ServiceEntries, by kind and host."""
        index = defaultdict(list)
        for kind in ("VirtualService", "ServiceEntry"):
            for obj in self.scope.objects(NETWORKING, kind):
                for host in mesh_hosts(obj):
                    index[kind, host].append(obj)
        return index

    def destination_rules(self, host: str) -> list[Object]:
        """Returns the DestinationRules whose host overlaps with this one."""
        return [rule for pattern, rule in self._destination_rules if overlap(host, pattern)]

    @cached_property
    def _destination_rules(self) -> list[tuple[str, Object]]:
        rules = self.scope.objects(NETWORKING, "DestinationRule")
        return [
            (full_host(spec_of(rule).get("host", ""), namespace_of(rule)), rule) for rule in rules
        ]

    @cached_property
    def settings(self) -> list[Object]:
        """The ``meshConfig`` of each installation."""
        configs = [
            spec_of(obj).get("meshConfig") or {}
            for obj in self.scope.objects(INSTALL, "IstioOperator")
        ]
        for obj in self.scope.objects("", "ConfigMap"):
            if re.fullmatch(r"istio(-.+)?", name_of(obj)) and (text := value_at(obj, "data.mesh")):
                try:
                    configs.append(
                        {"rootNamespace": namespace_of(obj), **(yaml_io.load(text) or {})}
                    )
                except yaml_io.InvalidYaml, TypeError:
                    continue  # istiod ignores it too
        return configs

    @cached_property
    def root_namespaces(self) -> set[str]:
        """The namespaces whose policies apply to the whole mesh."""
        return {config.get("rootNamespace", "istio-system") for config in self.settings or [{}]}


@lru_cache(maxsize=1)
def mesh_of(scope: Scope) -> MeshObjects:
    return MeshObjects(scope)
