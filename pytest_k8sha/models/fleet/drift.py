"""Drift: the differences between objects that should be identical in two or more clusters.

Objects are normalized first (`pytest_k8sha.clusters.kube.normalize`): server-set fields are ignored, and so are objects
that clusters create themselves. Order is ignored in lists that Kubernetes merges by key or treats as sets.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.identity import DuplicateCluster
from pytest_k8sha.clusters.identity import duplicates as duplicate_names
from pytest_k8sha.clusters.kube.normalize import built_in, differences, normal, skipped
from pytest_k8sha.core.add_ons import DriftRule
from pytest_k8sha.core.errors import (
    ApiError,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    RequestError,
    UsageError,
)
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.models.routes.route_apis import ROUTE_APIS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster


TIMEOUT = 60.0
"""The timeout in seconds for reading all clusters."""

KEYED: Mapping[str, tuple[tuple[str, ...], ...]] = {
    "containers": (("name",),),
    "env": (("name",),),
    "volumes": (("name",),),
    "volumeMounts": (("mountPath",),),
    "imagePullSecrets": (("name",),),
    "ports": (("containerPort", "protocol"), ("port", "protocol")),
    "subjects": (("kind", "namespace", "name"),),
    "topologySpreadConstraints": (("topologyKey", "whenUnsatisfiable"),),
    "hostAliases": (("ip",),),
}
"""The merge keys of each keyed list, by field name (``x-kubernetes-list-map-keys`` in the OpenAPI schema). Init
containers are omitted, because their order matters."""

UNORDERED = frozenset(
    {
        "verbs",
        "resources",
        "apiGroups",
        "resourceNames",
        "nonResourceURLs",
        "accessModes",
        "finalizers",
        "loadBalancerSourceRanges",
        "tolerations",
    }
)
"""Other lists whose order does not matter."""

USUAL = (
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("batch/v1", "CronJob"),
    ("v1", "ConfigMap"),
    ("v1", "Service"),
    ("v1", "ServiceAccount"),
    ("v1", "ResourceQuota"),
    ("v1", "LimitRange"),
    ("networking.k8s.io/v1", "Ingress"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("policy/v1", "PodDisruptionBudget"),
    ("rbac.authorization.k8s.io/v1", "Role"),
    ("rbac.authorization.k8s.io/v1", "RoleBinding"),
)
"""The kinds that are compared by default: those of applications. Secrets are not read."""

OVERRIDE = re.compile(r"[A-Za-z*][^\s]*")
OTHERS = "*"
"""Stands for the clusters that an override does not name."""
DECLARED = "what is declared for it"


DRIFT_RULES: ExtensionPoint[DriftRule] = ExtensionPoint("AddOn.drift_rules", DriftRule)


def optional_kinds() -> tuple[tuple[str, str], ...]:
    """Returns the kinds that are compared together with `USUAL` where a cluster serves them, as (API group, kind)."""
    routes = ((api.api_group, kind) for api in ROUTE_APIS for kind in api.route_kinds)
    return (*routes, *(kind for rule in DRIFT_RULES for kind in rule.kinds))


@dataclass(frozen=True)
class Difference:
    """``cluster`` differs from ``reference`` at ``path`` of an object. Values are omitted, as they may be secrets.

    ``how`` is missing, extra, different, or undeclared (the value is not the one that an override declares). ``path``
    is empty if the object exists on one side only.
    """

    cluster: str
    reference: str
    key: Key
    how: str
    path: str = ""

    @property
    def seen(self) -> str:
        """A description of the difference, without the names of the object and its cluster."""
        if self.how == "missing":
            return f"exists in {self.reference} but is missing here"
        if self.how == "extra":
            return f"exists here but is missing in {self.reference}"
        return f"differs from {self.reference} at {self.path}"

    @property
    def subject(self) -> str:
        return f"{self.key.qualified} {self.key.place}"

    def __str__(self) -> str:
        if self.how == "missing":
            return f"{self.subject} is in {self.reference} and not in {self.cluster}"
        if self.how == "extra":
            return f"{self.subject} is in {self.cluster} and not in {self.reference}"
        return f"{self.subject} differs in {self.cluster} from {self.reference} at {self.path}"

    def as_dict(self) -> dict[str, str]:
        names = {"kind": self.key.qualified, "namespace": self.key.namespace, "name": self.key.name}
        return {
            "cluster": self.cluster,
            "reference": self.reference,
            **names,
            "how": self.how,
            "path": self.path,
        }


@dataclass(frozen=True)
class Override:
    """An intended difference: ``Kind[/namespace/name]:path``, such as ``Deployment.apps/shop/web:spec.replicas``. The
    path includes everything below it.

    With ``values``, each cluster must have the value under its name, or else the one under `OTHERS`.
    """

    kind: str
    where: str
    path: str
    values: Mapping[str, Any] | None = None

    @classmethod
    def parse(cls, text: str, values: Mapping[str, Any] | None = None) -> Override:
        """Parses an override. Raises `UsageError` if it is invalid."""
        target, colon, path = text.partition(":")
        kind, _, where = target.partition("/")
        if not colon or not kind or not OVERRIDE.fullmatch(path):
            raise UsageError(
                "an override must have the form KIND[/NAMESPACE/NAME]:PATH", value=text
            )
        return cls(kind, where, path, values)

    def speaks_of(self, key: Key) -> bool:
        """Whether it applies to this object."""
        return key.qualified == self.kind and self.where in {"", key.place}

    def covers(self, difference: Difference) -> bool:
        """Whether it makes a difference an intended one."""
        return (
            difference.how == "different"
            and self.speaks_of(difference.key)
            and (
                difference.path == self.path
                or difference.path.startswith((f"{self.path}.", f"{self.path}["))
            )
        )

    def broken(self, known: Mapping[str, Mapping[Key, Object]]) -> Iterator[Difference]:
        """Yields a difference for each cluster that does not have its declared value."""
        if self.values is None:
            return

        field = re.split(r"[.\[]", self.path)[-1]
        for name, objects in known.items():
            declared = _sorted(self.values.get(name, self.values.get(OTHERS)), field)
            for key, obj in objects.items():
                if self.speaks_of(key) and at(obj, self.path) != declared:
                    yield Difference(name, DECLARED, key, "undeclared", self.path)

    def __str__(self) -> str:
        return f"{'/'.join(filter(None, (self.kind, self.where)))}:{self.path}"


@dataclass
class Reading:
    """The objects of each cluster that could be read, and the error of each other one."""

    objects: dict[str, list[Object]] = field(default_factory=dict)
    problems: dict[str, K8shaError] = field(default_factory=dict)
    skipped: dict[tuple[str, str], str] = field(default_factory=dict)
    """The optional kinds that one of the clusters could not list, with the reason. They are left out for all."""
    ignored: Counter[str] = field(default_factory=Counter)
    """How many objects the clusters or their controllers create themselves, by the reason."""


def kind_of(text: str) -> tuple[str, str]:
    """Splits ``apps/v1/Deployment`` into (apiVersion, kind). Raises `UsageError`."""
    version, slash, kind = text.rpartition("/")
    if not slash or not kind or not version:
        raise UsageError(
            "a kind must have the form APIVERSION/KIND",
            value=text,
            remedy="e.g. apps/v1/Deployment",
        )
    return version, kind


def gather(
    clusters: Mapping[str, ConnectedCluster],
    kinds: Sequence[tuple[str, str]],
    namespace: str = "",
    labels: str = "",
    timeout: float = TIMEOUT,
    optional: Sequence[tuple[str, str]] = (),
) -> Reading:
    """Lists the objects of all clusters in parallel, without those that clusters create themselves.

    ``kinds`` are (apiVersion, kind); an empty ``namespace`` means all. Waits at most ``timeout`` seconds, because a
    credential plugin may hang beyond the reach of request timeouts.

    A kind that only some clusters serve is a difference: the others have no such objects. A second name for one cluster
    is reported as a problem. ``optional`` are (API group, kind) that no cluster has to serve.
    """
    reader = _Reader(kinds, optional, namespace, labels)
    reads = {name: partial(reader.read, cluster) for name, cluster in clusters.items()}
    answers = at_once(reads, timeout)

    listings = {}
    for name in clusters:
        answer = answers.get(name)
        if isinstance(answer, _Listing):
            listings[name] = answer

    duplicates = duplicate_names({name: listing.uid for name, listing in listings.items()})
    # The kinds that no cluster serves.
    unserved = list(kinds)
    for listing in listings.values():
        unserved = [kind for kind in unserved if kind in listing.absent]

    reading = Reading(skipped=dict(reader.unreadable))
    left_out = {(f"{group}/*", kind) for group, kind in reading.skipped}
    for name in clusters:
        answer = answers.get(name)
        if answer is None:
            reading.problems[name] = RequestError(
                f"cluster {name} did not answer within {timeout:g} s; "
                "its credential plugin may be waiting for a login"
            )
        elif isinstance(answer, K8shaError):
            reading.problems[name] = answer
        elif isinstance(answer, Exception):
            raise answer
        elif name in duplicates:
            reading.problems[name] = DuplicateCluster(name, duplicates[name])
        elif unserved:
            reading.problems[name] = answer.absent[unserved[0]]
        else:
            reading.ignored += answer.ignored
            reading.objects[name] = [
                o for o in answer.objects if (o.get("apiVersion"), o.get("kind")) not in left_out
            ]
    return reading


@dataclass
class _Listing:
    """The objects of one cluster."""

    uid: str
    """That of the namespace kube-system, which identifies the cluster."""
    objects: list[Object] = field(default_factory=list)
    absent: dict[tuple[str, str], NotEvaluated] = field(default_factory=dict)
    """The kinds that the cluster does not serve."""
    ignored: Counter[str] = field(default_factory=Counter)


@dataclass
class _Reader:
    """Lists the same objects in each cluster. The arguments are those of `gather`."""

    kinds: Sequence[tuple[str, str]]
    optional: Sequence[tuple[str, str]]
    namespace: str
    labels: str
    unreadable: dict[tuple[str, str], str] = field(default_factory=dict)

    def read(self, cluster: ConnectedCluster) -> _Listing | K8shaError:
        try:
            system = cluster.client.get("/api/v1/namespaces/kube-system")
            listing = _Listing(str(system["metadata"]["uid"]))
            self._add_required(cluster, listing)
            if self.optional:
                self._add_optional(cluster, listing)
        except K8shaError as error:
            return error
        return listing

    def _add_required(self, cluster: ConnectedCluster, listing: _Listing) -> None:
        for version, kind in self.kinds:
            try:
                listing.objects += self._list(cluster, version, kind, listing)
            except NotEvaluated as error:
                # A group whose discovery failed may still have the kind.
                reason = cluster.client.discovery.unavailable.get(version)
                if reason:
                    raise RequestError(
                        f"cannot determine whether {cluster.name} serves {version} {kind}: {reason}"
                    ) from error
                listing.absent[version, kind] = error

    def _add_optional(self, cluster: ConnectedCluster, listing: _Listing) -> None:
        for kind in cluster.client.discovery.preferred:
            if (kind.group, kind.kind) not in self.optional:
                continue

            try:
                objects = self._list(cluster, kind.api_version, kind.kind, listing)
            except ApiError as error:
                self.unreadable[kind.group, kind.kind] = f"cluster {cluster.name}: {error}"
                continue

            # Clusters may prefer different versions of a kind.
            listing.objects += [{**obj, "apiVersion": f"{kind.group}/*"} for obj in objects]

    def _list(
        self, cluster: ConnectedCluster, version: str, kind: str, listing: _Listing
    ) -> list[Object]:
        objects = cluster.resource(version, kind).list(self.namespace, labels=self.labels or None)
        kept = []
        for obj in objects:
            reason = skipped(obj)
            if reason:
                listing.ignored[reason] += 1
            else:
                kept.append(obj)
        return kept


def compare(
    sets: Mapping[str, Iterable[Object]], overrides: Sequence[Override] = ()
) -> list[Difference]:
    """Returns each cluster's differences from the first one, and from the values that overrides declare. ``sets`` holds
    the objects by cluster name.

    Raises `UsageError` for fewer than two clusters, and `Inconclusive` if none has an object: empty lists prove
    nothing.
    """
    if len(sets) < 2:
        raise UsageError("drift needs at least two clusters to compare", value=", ".join(sets))

    keyed = {}
    for name, objects in sets.items():
        keyed[name] = {Key.of(obj): _sorted(_normalized(obj)) for obj in objects}
    if not any(keyed.values()):
        raise Inconclusive("there is no object to compare in any of the clusters")

    reference, *others = keyed
    drift = []
    for cluster in others:
        for difference in _differences(keyed, cluster, reference):
            if not any(override.covers(difference) for override in overrides):
                drift.append(difference)

    for override in overrides:
        drift += override.broken(keyed)
    return drift


def _differences(
    keyed: Mapping[str, Mapping[Key, Object]], cluster: str, reference: str
) -> Iterator[Difference]:
    for key in sorted({*keyed[reference], *keyed[cluster]}):
        expected = keyed[reference].get(key)
        actual = keyed[cluster].get(key)
        if actual is None:
            yield Difference(cluster, reference, key, how="missing")
        elif expected is None:
            yield Difference(cluster, reference, key, how="extra")
        elif expected != actual:
            for path in differences(untracked(expected), untracked(actual)):
                yield Difference(cluster, reference, key, how="different", path=path)


def idle(sets: Mapping[str, Iterable[Object]], overrides: Sequence[Override]) -> list[Override]:
    """Returns the overrides that declare values, but apply to no object in any cluster."""
    keys = {Key.of(obj) for objects in sets.values() for obj in objects}
    declared = [override for override in overrides if override.values is not None]
    return [override for override in declared if not any(map(override.speaks_of, keys))]


def at(value: Any, path: str) -> Any:
    """Returns the value at a path in the notation of `differences`, or None. A key may itself contain dots."""
    if not path:
        return value
    if not isinstance(value, list | dict):
        return None

    for key, child in enumerate(value) if isinstance(value, list) else value.items():
        step = f"[{key}]" if isinstance(key, int) else str(key)
        if path == step or path.startswith((f"{step}.", f"{step}[")):
            match = at(child, path[len(step) :].removeprefix("."))
            if match is not None:
                return match
    return None


def untracked(obj: Object) -> Object:
    """Returns a copy without the labels and annotations that `DRIFT_RULES` exempt."""
    meta = dict(obj["metadata"])
    for part in ("labels", "annotations"):
        keys = {key for rule in DRIFT_RULES for key in getattr(rule, part)}
        kept = {key: value for key, value in meta.pop(part, {}).items() if key not in keys}
        if kept:
            meta[part] = kept
    return {**obj, "metadata": meta}


def _normalized(obj: Object) -> Object:
    """Normalizes an object, but keeps the node ports that a user set by server-side apply. Those that the server chose
    have no field manager. `normal` cannot do this: it also serves backups, which lack the managers."""
    normalized = normal(obj)
    if built_in(obj) != "Service":
        return normalized

    managed = set(_managed_node_ports(obj))
    ports = normalized["spec"].get("ports", ())
    for port, original in zip(ports, obj["spec"].get("ports") or (), strict=True):
        key = {"port": original["port"], "protocol": protocol_of(original)}
        if f"k:{json.dumps(key, separators=(',', ':'))}" in managed:
            port["nodePort"] = original.get("nodePort")
    return normalized


def _managed_node_ports(service: Object) -> Iterator[str]:
    """Yields the key in ``managedFields`` of each port whose nodePort has a field manager."""
    for entry in service["metadata"].get("managedFields") or []:
        ports = value_at(entry, "fieldsV1.f:spec.f:ports") or {}
        for key, fields in ports.items():
            if "f:nodePort" in fields:
                yield key


def _sorted(value: Any, field: str = "") -> Any:
    """Sorts unordered lists, and turns keyed lists into mappings, so that a path names an element, not its index."""
    if isinstance(value, dict):
        return {key: _sorted(element, key) for key, element in value.items()}
    if not isinstance(value, list):
        return value

    by_key = _by_merge_key(value, field)
    if by_key is not None:
        return {f"[{key}]": _sorted(element) for key, element in by_key.items()}

    elements = [_sorted(element) for element in value]
    if field in UNORDERED:
        elements.sort(key=partial(json.dumps, sort_keys=True))
    return elements


def _by_merge_key(elements: list[Any], field: str) -> dict[str, Any] | None:
    """Returns the elements of a list by their merge key; None if they have none that tells them apart."""
    if not all(isinstance(element, dict) for element in elements):
        return None

    # A variable may refer to earlier ones, and then the order matters.
    if field == "env" and any("$(" in str(variable.get("value", "")) for variable in elements):
        return None

    for keys in KEYED.get(field, ()):
        if all(keys[0] in element for element in elements):
            by_key = {_merge_key(element, keys): element for element in elements}
            if len(by_key) == len(elements):
                return by_key
    return None


def _merge_key(element: Object, keys: Sequence[str]) -> str:
    with_defaults = {"protocol": "TCP", **element}  # as in the API server
    return ",".join(str(with_defaults.get(key, "")) for key in keys)
