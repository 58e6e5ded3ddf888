"""Makes CustomResourceDefinitions work without their conversion webhooks, and without their schemas."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object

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


def remove_conversion(snapshot: ClusterSnapshot) -> None:
    """Removes the conversion webhooks from the snapshot's definitions.

    The version that was read becomes the storage version, since the schema of another would prune its fields.
    """
    for index, definition in enumerate(snapshot[DEFINITIONS]):
        if value_at(definition, "spec.conversion.strategy") != "Webhook":
            continue

        spec = {**definition["spec"], "conversion": {"strategy": "None"}}
        status = definition.get("status") or {}
        objects = snapshot[name_of(definition)]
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
