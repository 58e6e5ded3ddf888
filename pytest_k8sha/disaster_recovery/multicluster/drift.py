"""Drift: the differences between objects that should be identical in two or more clusters.

Objects are normalized first (`pytest_k8sha.clusters.kube.normalize`): server-set fields are ignored, and so are objects
that clusters create themselves. Order is ignored in lists that Kubernetes merges by key or treats as sets.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.identity import DuplicateCluster
from pytest_k8sha.clusters.identity import duplicates as twins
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
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.disaster_recovery.backup.manifests.backup import Key
from pytest_k8sha.rules.workloads.route_apis import ROUTE_APIS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster

Object = dict[str, Any]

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
        *("verbs", "resources", "apiGroups", "resourceNames", "nonResourceURLs", "accessModes"),
        *("finalizers", "loadBalancerSourceRanges", "tolerations"),
    }
)
"""Other lists whose order does not matter."""

USUAL = (
    *(("apps/v1", kind) for kind in ("Deployment", "StatefulSet", "DaemonSet")),
    ("batch/v1", "CronJob"),
    *(
        ("v1", kind)
        for kind in ("ConfigMap", "Service", "ServiceAccount", "ResourceQuota", "LimitRange")
    ),
    *(("networking.k8s.io/v1", kind) for kind in ("Ingress", "NetworkPolicy")),
    ("policy/v1", "PodDisruptionBudget"),
    *(("rbac.authorization.k8s.io/v1", kind) for kind in ("Role", "RoleBinding")),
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
        return key.qualified == self.kind and self.where in {"", key.place}

    def covers(self, difference: Difference) -> bool:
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
    clusters: Mapping[str, Cluster],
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
    unreadable: dict[tuple[str, str], str] = {}

    def read_optional(cluster: Cluster) -> Iterator[Object]:
        for kind in cluster.client.discovery.preferred if optional else ():
            if (kind.group, kind.kind) in optional:
                try:
                    listed = cluster.resource(kind.api_version, kind.kind).list(
                        namespace, labels=labels or None
                    )
                except ApiError as error:
                    unreadable[kind.group, kind.kind] = f"cluster {cluster.name}: {error}"
                    continue

                # Clusters may prefer different versions of a kind.
                yield from (
                    {**obj, "apiVersion": f"{kind.group}/*"} for obj in listed if not skipped(obj)
                )

    def read_cluster(
        cluster: Cluster,
    ) -> tuple[str, list[Object], dict[tuple[str, str], NotEvaluated]] | K8shaError:
        objects: list[Object] = []
        absent = {}
        try:
            uid = str(cluster.client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"])
            for version, kind in kinds:
                try:
                    listed = cluster.resource(version, kind).list(namespace, labels=labels or None)
                    objects += [obj for obj in listed if not skipped(obj)]
                except NotEvaluated as error:
                    why = cluster.client.discovery.unavailable.get(version)
                    if why:
                        message = f"cannot determine whether {cluster.name} serves {version} {kind}: {why}"
                        raise RequestError(message) from error
                    absent[version, kind] = error
            objects += read_optional(cluster)
        except K8shaError as error:
            return error
        return uid, objects, absent

    answered = at_once(
        {name: partial(read_cluster, cluster) for name, cluster in clusters.items()}, timeout
    )
    timeout_message = (
        f"did not answer within {timeout:g} s; its credential plugin may be waiting for a login"
    )
    answers = {
        name: answered.get(name) or RequestError(f"cluster {name} {timeout_message}")
        for name in clusters
    }
    reading = Reading(skipped=dict(unreadable))
    duplicates = twins(
        {name: answer[0] for name, answer in answers.items() if isinstance(answer, tuple)}
    )
    lacking = [answer[2] for answer in answers.values() if isinstance(answer, tuple)]
    unserved = [kind for kind in kinds if all(kind in absent for absent in lacking)]
    for name, answer in answers.items():
        if isinstance(answer, K8shaError):
            reading.problems[name] = answer
        elif isinstance(answer, Exception):
            raise answer
        elif name in duplicates:
            reading.problems[name] = DuplicateCluster(name, duplicates[name])
        elif unserved:
            reading.problems[name] = answer[2][unserved[0]]
        else:
            left_out = {(f"{group}/*", kind) for group, kind in reading.skipped}
            reading.objects[name] = [
                o for o in answer[1] if (o.get("apiVersion"), o.get("kind")) not in left_out
            ]
    return reading


def read(
    clusters: Mapping[str, Cluster],
    kinds: Sequence[tuple[str, str]],
    namespace: str = "",
    timeout: float = TIMEOUT,
) -> dict[str, list[Object]]:
    """Like `gather`, but requires every cluster: one that was not read cannot be called identical.

    Raises `UsageError` for two names of one cluster, `NotEvaluated` if no cluster serves a kind, and `RequestError` if
    a cluster cannot be read.
    """
    reading = gather(clusters, kinds, namespace, timeout=timeout)
    for error in reading.problems.values():
        raise error
    return reading.objects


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

    keyed = {
        name: {Key.of(obj): _sorted(_normalized(obj)) for obj in objects}
        for name, objects in sets.items()
    }
    if not any(keyed.values()):
        raise Inconclusive("there is no object to compare in any of the clusters")

    first, *other_clusters = keyed
    drift: list[Difference] = []
    for other in other_clusters:
        for key in sorted({*keyed[first], *keyed[other]}):
            expected = keyed[first].get(key)
            actual = keyed[other].get(key)
            if expected is None or actual is None:
                drift.append(
                    Difference(other, first, key, how="missing" if actual is None else "extra")
                )
            elif expected != actual:
                paths = differences(untracked(expected), untracked(actual))
                drift += [
                    Difference(other, first, key, how="different", path=path) for path in paths
                ]

    kept = [
        difference
        for difference in drift
        if not any(override.covers(difference) for override in overrides)
    ]
    return kept + [difference for override in overrides for difference in override.broken(keyed)]


def idle(sets: Mapping[str, Iterable[Object]], overrides: Sequence[Override]) -> list[Override]:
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
    if built_in(obj) == "Service":
        managed = [
            entry.get("fieldsV1") or {} for entry in obj["metadata"].get("managedFields") or []
        ]
        ports = [(fields.get("f:spec") or {}).get("f:ports") or {} for fields in managed]
        managed_ports = {
            key for entry in ports for key, fields in entry.items() if "f:nodePort" in fields
        }
        for port, port_spec in zip(
            normalized["spec"].get("ports", ()), obj["spec"].get("ports") or (), strict=True
        ):
            key = {"port": port_spec["port"], "protocol": port_spec.get("protocol", "TCP")}
            if f"k:{json.dumps(key, separators=(',', ':'))}" in managed_ports:
                port["nodePort"] = port_spec.get("nodePort")
    return normalized


def _sorted(value: Any, field: str = "") -> Any:
    """Sorts unordered lists, and turns keyed lists into mappings, so that a path names an element, not its index."""
    if isinstance(value, dict):
        return {key: _sorted(element, key) for key, element in value.items()}
    if not isinstance(value, list):
        return value

    # A variable may refer to earlier ones, and then the order matters.
    has_references = field == "env" and any(
        "$(" in str(v.get("value", "")) for v in value if isinstance(v, dict)
    )
    for keys in () if has_references else KEYED.get(field, ()):
        if all(isinstance(element, dict) and keys[0] in element for element in value):
            defaults = {"protocol": "TCP"}  # as in the API server
            by_key = {
                ",".join(str(item.get(k, defaults.get(k, ""))) for k in keys): item
                for item in value
            }
            if len(by_key) == len(value):
                return {f"[{key}]": _sorted(element) for key, element in by_key.items()}

    elements = [_sorted(element) for element in value]
    if field not in UNORDERED:
        return elements

    return sorted(elements, key=partial(json.dumps, sort_keys=True))
