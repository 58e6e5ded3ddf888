"""Makes CustomResourceDefinitions work without their conversion webhooks, and without their schemas."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated

HAD_WEBHOOK = "k8sha.dev/had-conversion-webhook"
_ANY = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def with_schemas(snapshot: ClusterSnapshot, groups: Collection[str]) -> ClusterSnapshot:
    """Keeps only the schemas of these API groups, or all for ``*``. Large ones take most of the time in which a copy
    starts, and only a write needs them."""
    definitions = [
        crd
        if "*" in groups or crd["spec"]["group"] in groups
        else {
            **crd,
            "spec": {
                **crd["spec"],
                "versions": [{**v, "schema": _ANY} for v in crd["spec"]["versions"]],
            },
        }
        for crd in snapshot[DEFINITIONS]
    ]
    if not definitions:
        return snapshot
    return replace(snapshot, objects={**snapshot.objects, DEFINITIONS: definitions})


def remove_conversion(snapshot: ClusterSnapshot) -> None:
    """The version that was read becomes the storage version, since the schema of another would prune its fields."""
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
