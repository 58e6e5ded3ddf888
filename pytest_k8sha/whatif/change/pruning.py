"""Decides which objects a change deletes.

With a base, those are the objects of the base that the new manifests lack. Without one, the scope is inferred: if a
manifest matches an object of a Helm release, for example, the manifests are taken to be that whole release.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cache
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.kube.changes import managed_by, tools_of
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of, owner_references
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.changes import ObjectsOfKind
    from pytest_k8sha.core.kubernetes.objects import Object

_PLAIN_KINDS = {
    "": ("Service", "PersistentVolumeClaim"),
    "apps": ("Deployment", "StatefulSet", "DaemonSet"),
    "autoscaling": ("HorizontalPodAutoscaler",),
    "batch": ("CronJob",),
    "networking.k8s.io": ("Ingress", "NetworkPolicy"),
    "policy": ("PodDisruptionBudget",),
}
"""Pruned although no tool tracks them. Other kinds, such as Secrets, are often created outside the manifests."""
_API_SERVICE = Key("", "Service", "default", "kubernetes")


class Pruning(NamedTuple):
    """The objects that a change deletes. ``scope`` describes the objects that were considered."""

    scope: str
    deleted: list[Key]
    kept: list[Key]
    """In the scope, but exempt by an annotation or by a setting of its source."""
    absent: Mapping[str, bool] = MappingProxyType({})
    """Without a base, the releases of which the manifests have no object, and whether they may have had some."""


def is_hook(obj: Object) -> bool:
    """Whether a deployment tool runs the object as a hook, which is never pruned."""
    return any(tool.is_hook(obj) for tool in tools_of(obj))


def plan(
    live: Mapping[Key, Object], desired: Mapping[Key, Object], base: Mapping[Key, Object] | None
) -> Pruning:
    """Returns the objects that are deleted because the ``desired`` manifests lack them."""
    candidates: Mapping[Key, Object]
    if base is None:
        scope, candidates = _derive_scope(live, desired)
    else:
        scope = "the objects of the base"
        candidates = base

    before = _by_kind(live)
    after = _by_kind({**live, **desired})
    deleted = []
    kept = []
    for key, manifest in candidates.items():
        obj = live.get(key, manifest)
        if key in desired or is_hook(obj):
            continue

        # An object is kept only if its source exempts it both before and after the change.
        if _is_kept(obj, before) and _is_kept(obj, after):
            kept.append(key)
        else:
            deleted.append(key)
    absent = _absent_releases(live, desired) if base is None else {}
    return Pruning(scope, sorted(deleted), kept, absent)


def _absent_releases(live: Mapping[Key, Object], desired: Collection[Key]) -> dict[str, bool]:
    """Returns `Pruning.absent`. The manifests of a single release say nothing about other namespaces."""
    sources = {key: _source(obj) for key, obj in _declared(live)}
    present = {sources[key] for key in desired if key in sources} - {""}
    namespaces = {_home(key) for key in desired}

    absent: dict[str, bool] = {}
    for key, source in sources.items():
        if source and source not in present and key.namespace:
            is_alongside = len(present) > 1 and not is_system(key.namespace)
            absent[source] = absent.get(source) or is_alongside or key.namespace in namespaces
    return absent


def with_dependents(live: Mapping[Key, Object], deleted: Collection[Key]) -> list[Key]:
    """Adds what Kubernetes deletes with namespaces, CRDs and owners. Owners come before their dependents."""
    result = dict.fromkeys(key for key in deleted if key in live)  # an ordered set
    result |= dict.fromkeys(_contents(live, result))

    owners = {}
    for key, obj in live.items():
        owners[key] = {ref["uid"] for ref in owner_references(obj)}

    # The garbage collector deletes an object once all its owners are gone.
    while True:
        uids = {live[key]["metadata"].get("uid") for key in result}
        orphans = [key for key in live if key not in result and owners[key] and owners[key] <= uids]
        if not orphans:
            return list(result)
        result |= dict.fromkeys(orphans)


def _contents(live: Mapping[Key, Object], deleted: Collection[Key]) -> list[Key]:
    """Returns the objects of the deleted namespaces and CRDs: first those without an owner, and last the pods."""
    namespaces = set()
    kinds = set()
    for key in deleted:
        if (key.group, key.kind) == ("", "Namespace"):
            namespaces.add(key.name)
        elif key.kind == "CustomResourceDefinition":
            spec = live[key]["spec"]
            kinds.add((spec["group"], spec["names"]["kind"]))

    contents = [
        key for key in live if key.namespace in namespaces or (key.group, key.kind) in kinds
    ]
    return sorted(contents, key=lambda key: (key.kind == "Pod", bool(owner_of(live[key]))))


def _derive_scope(
    live: Mapping[Key, Object], desired: Collection[Key]
) -> tuple[str, dict[Key, Object]]:
    """Infers which objects the manifests manage, from those that exist. Returns a description and the objects."""
    sources = {key: _source(obj) for key, obj in _declared(live)}
    existing = [key for key in desired if key in sources]
    tracked = {sources[key] for key in existing} - {""}

    # Where no deployment tool tracks the existing objects, the manifests are taken to own the namespace.
    namespaces = {_home(key) for key in existing}
    namespaces -= {_home(key) for key in existing if sources[key]}
    namespaces = {name for name in namespaces if name and not is_system(name)}

    candidates = {}
    for key, source in sources.items():
        is_plain = key.namespace in namespaces and key.kind in _PLAIN_KINDS.get(key.group, ())
        if source in tracked or (is_plain and not source):
            candidates[key] = live[key]

    scopes = [f"the objects of {source}" for source in sorted(tracked)]
    if namespaces:
        kinds = "workloads, Services, Ingresses, claims, budgets, autoscalers and NetworkPolicies"
        names = ", ".join(sorted(namespaces))
        scopes.append(f"the {kinds} without an owner or deployment tool in {names}")

    scope = "; ".join(scopes) or "nothing"
    return f"{scope} (derived from the cluster; --base DIR makes it exact)", candidates


def _declared(live: Mapping[Key, Object]) -> Iterator[tuple[Key, Object]]:
    """Yields the objects that may come from a manifest.

    Omits the objects that controllers generate, which can inherit tracking labels.
    """
    # A StatefulSet names its claims TEMPLATE-STATEFULSET-ORDINAL, and by default does not own them.
    claims = {
        (key.namespace, f"{name_of(template)}-{key.name}")
        for key, obj in live.items()
        if key.kind == "StatefulSet"
        for template in value_at(obj, "spec.volumeClaimTemplates") or ()
    }
    for key, obj in live.items():
        is_generated = (
            key.kind == "PersistentVolumeClaim"
            and (key.namespace, key.name.rpartition("-")[0]) in claims
        )
        if not (owner_of(obj) or is_generated or key.kind == "Endpoints" or key == _API_SERVICE):
            yield key, obj


def _home(key: Key) -> str:
    """Returns the namespace of an object, or its own name if it is a Namespace."""
    return key.name if key.kind == "Namespace" else key.namespace


def _source(obj: Object) -> str:
    """Returns the release, application or ApplySet that tracks an object; empty if none does."""
    apply_set = labels_of(obj).get("applyset.kubernetes.io/part-of")
    return managed_by(obj) or (f"ApplySet {apply_set}" if apply_set else "")


def _by_kind(objects: Mapping[Key, Object]) -> ObjectsOfKind:
    return cache(
        lambda group, kind: [
            obj for key, obj in objects.items() if (key.group, key.kind) == (group, kind)
        ]
    )


def _is_kept(obj: Object, objects: ObjectsOfKind) -> bool:
    """Whether its deployment tool exempts an object from pruning."""
    return any(tool.keeps(tool.with_options(obj, obj, objects)) for tool in tools_of(obj))
