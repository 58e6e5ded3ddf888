"""Makes CustomResourceDefinitions work without their conversion webhooks, and makes them cheaper to serve."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.policies import POLICIES
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated
from pytest_k8sha.core.kubernetes.objects import group_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_references

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

HAD_WEBHOOK = "k8sha.dev/had-conversion-webhook"
_ANY = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def with_schemas(snapshot: ClusterSnapshot, groups: Collection[str]) -> ClusterSnapshot:
    """Keeps only the schemas of these API groups, or all for ``*``. Large ones take most of the time in which a copy
    starts, and only a write needs them."""
    if not snapshot[DEFINITIONS]:
        return snapshot

    definitions = []
    for definition in snapshot[DEFINITIONS]:
        if "*" in groups or definition["spec"]["group"] in groups:
            definitions.append(definition)
        else:
            definitions.append(_without_schema(definition))

    return replace(snapshot, objects={**snapshot.objects, DEFINITIONS: definitions})


def _without_schema(definition: Object) -> Object:
    """Returns the definition with a schema that accepts any object."""
    spec = definition["spec"]
    versions = [{**version, "schema": _ANY} for version in spec["versions"]]
    return {**definition, "spec": {**spec, "versions": versions}}


def without_unused(snapshot: ClusterSnapshot, groups: Collection[str]) -> ClusterSnapshot:
    """Stops serving the custom kinds that have no objects and that nothing refers to. Their definitions stay.

    The controllers of a copy start only after the API server has prepared each served kind, one after another. The
    kinds of ``groups``, or all for ``*``, are served in any case. So is one kind of each other API group, because an
    add-on is recognized by its group.
    """
    if "*" in groups or not snapshot[DEFINITIONS]:
        return snapshot

    referenced = _referenced_kinds(snapshot)
    used = set()
    served_groups = set()
    for definition in snapshot[DEFINITIONS]:
        group = definition["spec"]["group"]
        kind = definition["spec"]["names"]["kind"]
        has_objects = bool(snapshot.objects.get(name_of(definition)))
        if group in groups or (group, kind) in referenced or has_objects:
            used.add(name_of(definition))
            served_groups.add(group)

    definitions = []
    for definition in snapshot[DEFINITIONS]:
        group = definition["spec"]["group"]
        if name_of(definition) in used or group not in served_groups:
            definitions.append(definition)
        else:
            definitions.append(_not_served(definition))

        if any(version.get("served") for version in definition["spec"]["versions"]):
            served_groups.add(group)

    return replace(snapshot, objects={**snapshot.objects, DEFINITIONS: definitions})


def _referenced_kinds(snapshot: ClusterSnapshot) -> set[tuple[str, str]]:
    """Returns the API group and the kind of each owner, and of the parameters of each admission policy."""
    references = [policy["spec"].get("paramKind") or {} for policy in snapshot[POLICIES]]
    for objects in snapshot.objects.values():
        for obj in objects:
            references += owner_references(obj)
    return {(group_of(reference), reference.get("kind", "")) for reference in references}


def _not_served(definition: Object) -> Object:
    spec = definition["spec"]
    versions = [{**version, "served": False} for version in spec["versions"]]
    return {**definition, "spec": {**spec, "versions": versions}}


def remove_conversion(snapshot: ClusterSnapshot) -> None:
    """Removes the conversion webhooks from the snapshot's definitions.

    The version that was read becomes the storage version, since the schema of another would prune its fields.
    """
    for index, definition in enumerate(snapshot[DEFINITIONS]):
        if value_at(definition, "spec.conversion.strategy") != "Webhook":
            continue

        spec = {**definition["spec"], "conversion": {"strategy": "None"}}
        status = definition.get("status") or {}
        objects = snapshot.objects.get(name_of(definition))
        if objects:
            stored = objects[0]["apiVersion"].rpartition("/")[2]
            spec["versions"] = [
                {**version, "storage": version["name"] == stored} for version in spec["versions"]
            ]
            status = {
                **status,
                "storedVersions": sorted({*(status.get("storedVersions") or ()), stored}),
            }

        snapshot[DEFINITIONS][index] = annotated(
            {**definition, "spec": spec, "status": status}, {HAD_WEBHOOK: "true"}
        )
