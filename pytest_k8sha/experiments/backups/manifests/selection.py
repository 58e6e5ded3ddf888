"""Selects the objects of a backup that the restore of one namespace needs."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.experiments.backups.outcome import state

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def of_namespace(
    objects: Mapping[Key, Object], namespace: str, existing: Collection[Key]
) -> dict[Key, Object]:
    """Returns a namespace and its objects, with their volumes and classes unless those are ``existing``."""
    selected = {}
    for key, obj in objects.items():
        its_namespace = key.name if key.qualified == "Namespace" else key.namespace
        if its_namespace != namespace:
            continue

        selected[key] = obj
        for needed in _cluster_scoped_dependencies(key, obj):
            if needed in objects and needed not in existing:
                selected[Key.of(objects[needed])] = objects[needed]
    return selected


def _cluster_scoped_dependencies(key: Key, obj: Object) -> Iterator[Key]:
    if key.qualified == state.CLAIM:
        yield state.volume_key(obj)
        yield state.class_key(obj)
    elif key.qualified in state.WORKLOADS:
        pod = template_of(obj)
        yield Key("scheduling.k8s.io", "PriorityClass", "", value_at(pod, "spec.priorityClassName"))
        yield Key("node.k8s.io", "RuntimeClass", "", value_at(pod, "spec.runtimeClassName"))
