"""Makes CustomResourceDefinitions work without their conversion webhooks."""

from __future__ import annotations

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated

HAD_WEBHOOK = "k8sha.dev/had-conversion-webhook"


def remove_conversion(snapshot: ClusterSnapshot) -> None:
    """The version that was read becomes the storage version, since the schema of another would prune its fields."""
    for index, definition in enumerate(snapshot[DEFINITIONS]):
        if value_at(definition, "spec.conversion.strategy") != "Webhook":
            continue
        spec, status = {**definition["spec"], "conversion": {"strategy": "None"}}, definition.get("status") or {}
        if objects := snapshot[name_of(definition)]:
            stored = objects[0]["apiVersion"].rpartition("/")[2]
            spec["versions"] = [{**version, "storage": version["name"] == stored} for version in spec["versions"]]
            status = {**status, "storedVersions": sorted({*(status.get("storedVersions") or ()), stored})}
        snapshot[DEFINITIONS][index] = annotated({**definition, "spec": spec, "status": status}, {HAD_WEBHOOK: "true"})
