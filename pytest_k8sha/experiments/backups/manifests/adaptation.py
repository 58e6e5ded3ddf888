"""Changes the objects of a backup that would not work in another cluster, or would do harm there.

Unlike `apply.clean`, this changes fields that are compared, so each change has a note for the user. The changes that
make objects work follow Velero's restore item actions (``pkg/restore/actions``).
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import is_condition_true
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.experiments.backups.manifests import tokens
from pytest_k8sha.experiments.backups.outcome.state import CLAIM, VOLUME, volume_key

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_NEVER = {"name": "k8sha.dev/test-restore", "expression": "false"}


@dataclass
class AdaptedObjects:
    """The ``objects`` to apply, ``notes`` on those that were changed, and why the others are ``skipped``."""

    objects: dict[Key, Object] = field(default_factory=dict)
    notes: dict[Key, str] = field(default_factory=dict)
    skipped: dict[Key, str] = field(default_factory=dict)

    def leave_out(self, reasons: Mapping[Key, str]) -> None:
        """Marks objects that could do harm as skipped, each with its reason."""
        self.skipped |= reasons
        for key in reasons:
            self.notes.pop(key, None)

        # A claim would wait forever for a volume that is left out.
        for key, obj in self.objects.items():
            if key.qualified == CLAIM and volume_key(obj) in reasons:
                self.notes[key] = "; ".join(_request_new_volume(obj["spec"]))


def adapt(
    objects: Mapping[Key, Object], existing: Collection[Key], *, is_local: bool, disconnect: bool
) -> AdaptedObjects:
    """Adapts objects for a cluster that has the ``existing`` ones. ``disconnect`` disables webhooks with a URL."""
    adapted = AdaptedObjects()
    for key, obj in objects.items():
        if key.qualified == "Job.batch" and _has_finished(obj):
            adapted.skipped[key] = "it has finished, and would run again"
        elif key.qualified == VOLUME and _is_disposable(obj) and not (is_local or key in existing):
            # Its disk is gone, or is still in use: a real provisioner would delete it with the restored claim.
            adapted.skipped[key] = "its reclaim policy is Delete, so its claim gets a new volume"
        elif tokens.is_requested(obj):
            adapted.objects[key] = tokens.emptied(obj)
        else:
            adapted.objects[key] = copy.deepcopy(obj)

    available = {*existing, *adapted.objects}
    for key, obj in adapted.objects.items():
        notes = []
        if key.qualified == CLAIM and volume_key(obj).name and volume_key(obj) not in available:
            notes = _request_new_volume(obj["spec"])
        elif key.qualified == VOLUME and is_local:
            notes = _retain_host_path(obj.get("spec") or {})
        elif key.qualified == "Pod":
            notes = _adapt_pod(obj.get("spec") or {})
        elif key.group == "admissionregistration.k8s.io":
            notes = _adapt_webhooks(obj, disconnect=disconnect)
        elif key.group == "apiextensions.k8s.io":
            notes = _adapt_definition(obj, disconnect=disconnect)

        if notes:
            adapted.notes[key] = "; ".join(notes)
    return adapted


def _has_finished(job: Object) -> bool:
    has_failed = is_condition_true(job, "Failed")
    return has_failed or bool(value_at(job, "status.completionTime"))


def _is_disposable(volume: Object) -> bool:
    is_provisioned = "pv.kubernetes.io/provisioned-by" in annotations_of(volume)
    return is_provisioned and value_at(volume, "spec.persistentVolumeReclaimPolicy") == "Delete"


def _request_new_volume(spec: Object) -> list[str]:
    volume = spec.pop("volumeName")
    spec.pop("dataSource", None)
    spec.pop("dataSourceRef", None)
    return [f"it requests a new volume, without the data of {volume}"]


def _retain_host_path(spec: Object) -> list[str]:
    if "hostPath" not in spec or spec.get("persistentVolumeReclaimPolicy") != "Delete":
        return []

    spec["persistentVolumeReclaimPolicy"] = "Retain"
    return ["its reclaim policy is Retain, because Delete could remove a directory of this machine"]


def _adapt_pod(spec: Object) -> list[str]:
    notes = []
    if spec.pop("ephemeralContainers", None):
        notes.append("its ephemeral containers are removed, because a new pod cannot have any")

    account = str(spec.get("serviceAccountName", "default"))
    for volume in list(spec.get("volumes") or ()):
        if not tokens.is_generated(str(volume["name"]), account):
            continue

        spec["volumes"].remove(volume)
        for container in all_containers(spec):
            mounts = container.get("volumeMounts") or ()
            container["volumeMounts"] = [m for m in mounts if m["name"] != volume["name"]]
        notes.append("it gets a new service account token")
    return notes


def _adapt_webhooks(configuration: Object, *, disconnect: bool) -> list[str]:
    notes = []
    for webhook in _items(configuration, "webhooks"):
        # Objects that were created as v1beta1 keep these values, which v1 rejects.
        if value_at(webhook, "sideEffects") in ("Unknown", "Some"):
            webhook["sideEffects"] = "None"
            notes.append(f"the webhook {webhook.get('name')} has sideEffects: None")
        if disconnect and value_at(webhook, "clientConfig.url"):
            webhook["matchConditions"] = [_NEVER]
            notes.append(f"the webhook {webhook.get('name')} is disabled, because it has a URL")
    return notes


def _adapt_definition(definition: Object, *, disconnect: bool) -> list[str]:
    notes = []
    if value_at(definition, "spec.preserveUnknownFields"):
        del definition["spec"]["preserveUnknownFields"]
        for version in _items(definition, "spec.versions"):
            schema = value_at(version, "schema.openAPIV3Schema") or {"type": "object"}
            if isinstance(schema, dict):
                schema["x-kubernetes-preserve-unknown-fields"] = True
            version["schema"] = {"openAPIV3Schema": schema}
        notes.append("preserveUnknownFields is moved into its schemas, as v1 requires")

    if disconnect and value_at(definition, "spec.conversion.webhook.clientConfig.url"):
        definition["spec"]["conversion"] = {"strategy": "None"}
        notes.append("its conversion webhook is disabled, because it has a URL")
    return notes


def _items(obj: Object, path: str) -> list[Object]:
    """Returns the mappings in a list. Anything else is left for the API server to reject."""
    items = value_at(obj, path)
    if not isinstance(items, list):
        return []
    return [item for item in items if isinstance(item, dict)]
