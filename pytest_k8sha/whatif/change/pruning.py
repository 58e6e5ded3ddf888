"""Decides which objects a change deletes."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.kube.changes import managed_by, tools_of
from pytest_k8sha.clusters.kube.objects import labels_of, name_of, owner_of, value_at
from pytest_k8sha.rules.workloads.namespaces import is_system
from pytest_k8sha.whatif.change.manifests import Key

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.changes import ObjectsOfKind
    from pytest_k8sha.clusters.kube.resources import Object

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
    scope: str
    deleted: list[Key]
    kept: list[Key]
    """In the scope, but exempt by an annotation or by a setting of its source."""


def is_hook(obj: Object) -> bool:
    return any(tool.is_hook(obj) for tool in tools_of(obj))


def plan(
    live: Mapping[Key, Object], desired: Mapping[Key, Object], base: Mapping[Key, Object] | None
) -> Pruning:
    """An object is kept only if its source exempts it both before and after the change."""
    scope, candidates = (
        _derived(live, desired) if base is None else ("the objects of the base", base)
    )
    missing = {key: live.get(key, obj) for key, obj in candidates.items() if key not in desired}
    missing = {key: obj for key, obj in missing.items() if not is_hook(obj)}
    states = [_by_kind(live), _by_kind({**live, **desired})]
    kept = [
        key for key, obj in missing.items() if all(_is_kept(obj, objects) for objects in states)
    ]
    return Pruning(scope, sorted(missing.keys() - kept), kept)


def with_dependents(live: Mapping[Key, Object], deleted: Collection[Key]) -> list[Key]:
    """Adds what Kubernetes deletes with namespaces, CRDs and owners. Owners come before their dependents."""
    result = dict.fromkeys(key for key in deleted if key in live)
    namespaces = {key.name for key in result if key[:2] == ("", "Namespace")}
    definitions = [live[key]["spec"] for key in result if key.kind == "CustomResourceDefinition"]
    kinds = {(spec["group"], spec["names"]["kind"]) for spec in definitions}
    contents = [key for key in live if key.namespace in namespaces or key[:2] in kinds]
    result |= dict.fromkeys(
        sorted(contents, key=lambda key: (key.kind == "Pod", bool(owner_of(live[key]))))
    )
    owners = {
        key: {ref["uid"] for ref in obj["metadata"].get("ownerReferences") or ()}
        for key, obj in live.items()
    }
    while True:
        uids = {live[key]["metadata"].get("uid") for key in result}
        orphans = [key for key in live if key not in result and owners[key] and owners[key] <= uids]
        if not orphans:
            return list(result)
        result |= dict.fromkeys(orphans)


def _derived(live: Mapping[Key, Object], desired: Collection[Key]) -> tuple[str, dict[Key, Object]]:
    sources = {key: _source(obj) for key, obj in _declared(live)}
    matched = [key for key in desired if key in sources]
    tracked = {sources[key] for key in matched} - {""}
    namespaces = {_home(key) for key in matched} - {_home(key) for key in matched if sources[key]}
    namespaces = {name for name in namespaces if name and not is_system(name)}
    candidates = {
        key: live[key]
        for key, source in sources.items()
        if source in tracked
        or (
            not source
            and key.namespace in namespaces
            and key.kind in _PLAIN_KINDS.get(key.group, ())
        )
    }
    scopes = [f"the objects of {source}" for source in sorted(tracked)]
    if namespaces:
        kinds = "workloads, Services, Ingresses, claims, budgets, autoscalers and NetworkPolicies"
        scopes.append(
            f"the {kinds} without an owner or deployment tool in {', '.join(sorted(namespaces))}"
        )

    return (
        f"{'; '.join(scopes) or 'nothing'} (derived from the cluster; --base DIR makes it exact)",
        candidates,
    )


def _declared(live: Mapping[Key, Object]) -> Iterator[tuple[Key, Object]]:
    """Omits the objects that controllers generate, which can inherit tracking labels."""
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
    return key.name if key.kind == "Namespace" else key.namespace


def _source(obj: Object) -> str:
    apply_set = labels_of(obj).get("applyset.kubernetes.io/part-of")
    return managed_by(obj) or (f"ApplySet {apply_set}" if apply_set else "")


def _by_kind(objects: Mapping[Key, Object]) -> ObjectsOfKind:
    return cache(
        lambda group, kind: [obj for key, obj in objects.items() if key[:2] == (group, kind)]
    )


def _is_kept(obj: Object, objects: ObjectsOfKind) -> bool:
    return any(tool.keeps(tool.with_options(obj, obj, objects)) for tool in tools_of(obj))
