"""Writes the manifests of a change to the copy.

An update is a three-way merge, as in ``kubectl apply``: if the previous manifest had the labels a and b, the new one
has a, and a controller added c, the object ends with a and c. The copy holds only redacted values, so a manifest is
redacted before it is written. `_Versions` names the forms of one object that this involves.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.changes import tools_of
from pytest_k8sha.clusters.providers.twin import redaction
from pytest_k8sha.clusters.providers.twin.changeable import with_valid_data, without_delay
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS, DEFINITIONS
from pytest_k8sha.core.errors import ApiError, KindNotServed
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission.admission_requests import Request
from pytest_k8sha.models.fleet.drift import untracked
from pytest_k8sha.whatif.change import fields, merging, recreation
from pytest_k8sha.whatif.change.effects import (
    SERVED_ELSEWHERE,
    harmful,
    of_object,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.fix import Change
    from pytest_k8sha.core.kubernetes.objects import Object

_TIMEOUT = 120.0
_WEBHOOKS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
DATA = frozenset({("", "Secret"), ("", "ConfigMap")})
"""The kinds, as (group, kind), that only hold data for pods."""
_FINALIZED = frozenset(
    {"PersistentVolumeClaim", "PersistentVolume", "Namespace", "CustomResourceDefinition", "Pod"}
)
"""Their deletion waits for other objects, so the copy keeps them when a tool would recreate them."""
_PATCH_TYPES = {
    "strategic": "application/strategic-merge-patch+json",
    "merge": "application/merge-patch+json",
    "json": "application/json-patch+json",
}


@dataclass(frozen=True)
class _Versions:
    """The versions of an object that exists before the change."""

    manifest: Object
    """Its manifest after the change."""
    desired: Object
    """The same manifest, redacted. Only this form is written to the copy."""
    base: Object | None
    """Its manifest before the change, if the user gave one."""
    original: Object | None
    """The object in the source cluster, unredacted, if it is available."""
    live: Object
    """The object on the copy, redacted."""

    @cached_property
    def previous(self) -> Object | None:
        """The manifest that was applied last: the base, or else what ``kubectl apply`` recorded. None if unknown."""
        if self.base:
            return self.base

        recorded = merging.last_applied(self.original) if self.original else None
        return recorded and untracked(recorded)

    @property
    def has_declared_values(self) -> bool:
        """Whether the object already has every value of the manifest. Compares unredacted values if it can."""
        if self.original:
            return merging.contains(self.original, self.manifest)
        return merging.contains(self.live, self.desired)

    @property
    def seems_unchanged(self) -> bool:
        """Whether no base shows a change, and the manifest neither sets a new value nor drops an earlier one."""
        if self.base:
            return False
        return self.has_declared_values and merging.contains(self.manifest, self.previous)


@dataclass
class Applier:
    """Creates, updates and deletes objects on the copy, and remembers which of them changed.

    ``originals`` are the objects of the source before redaction, if available. They are only compared.
    """

    client: Client
    source: ClusterSnapshot
    originals: Mapping[Key, Object]
    custom_groups: Collection[str]
    autoscaled: Collection[Key]
    changed: set[Key] = field(default_factory=set)
    recreated: set[Key] = field(default_factory=set)
    with_extra_fields: list[Key] = field(default_factory=list)
    """The objects with fields that either the change removes or another writer added."""
    changed_fields: dict[Key, list[str]] = field(default_factory=dict)
    """What the manifests alter in existing objects, as `fields.changed` describes it."""

    def apply(self, manifest: Object, base: Object | None) -> Iterator[Finding]:
        """Creates or updates one object. ``base`` is its manifest before the change. Yields nothing if it is equal."""
        key = Key.of(manifest)
        try:
            kind = self.client.discovery.find(manifest["apiVersion"], key.kind)
        except KindNotServed:
            unless = "the copy may lack this API" if self._may_lack_group(key.group) else ""
            if not (unless and manifest == base):
                text = f"{manifest['apiVersion']} {key.kind} is not served"
                yield harmful(key, text, "kind-not-served", unless=unless)
            return

        if kind.qualified in self.source.unread:
            if manifest == base:
                return

            text = f"it was not applied, because {kind.qualified} could not be read"
            if (key.group, key.kind) in DATA:
                yield Finding.skipped(key, text)
            else:
                yield Finding.inconclusive(key, text)
            return

        write = partial(self._write, kind, manifest, base)
        try:
            verb = eventually(
                write, accept=lambda _: True, what=f"{key} is applied", timeout=_TIMEOUT
            )
        except _Skipped:
            reason = "it is not updated, because an annotation tells its deployment tool to skip it"
            yield Finding.skipped(key, reason)
            return
        except _Rejected as error:
            yield self._judge_rejection(key, manifest, str(error))
            return

        if not verb:
            return

        self.changed.add(key)
        yield of_object(key, verb, self.custom_groups)
        yield from self._webhook_effects(kind, manifest, verb)
        if key.kind == "CustomResourceDefinition":
            eventually(lambda: self._is_served(manifest), what=f"{key} is served", timeout=_TIMEOUT)

    def _may_lack_group(self, group: str) -> bool:
        """Whether the source may serve an API group that the copy does not, because something could not be read."""
        is_unread = any(name.endswith((f".{group}", DEFINITIONS)) for name in self.source.unread)
        return is_unread and group not in BUILT_IN_GROUPS

    def _judge_rejection(self, key: Key, manifest: Object, message: str) -> Finding:
        is_redacted = not merging.contains(redacted(manifest), without_delay(manifest))
        reads_values = key.group in self.custom_groups or "redacted-" in message
        unless = ""
        if is_redacted and reads_values:
            unless = "the cause may be a value that the copy redacts"
        return harmful(key, f"the API server rejects it: {message}", "rejected", unless=unless)

    def change(self, change: Change) -> Iterator[Finding]:
        """Makes one change of a fix. Yields only failed and inconclusive effects."""
        key = Key.of_change(change)
        try:
            kind = self.client.discovery.find(change.api_version, change.kind)
            path = kind.path(key.namespace, "" if change.action == "create" else key.name)
            query = None if change.action == "delete" else {"fieldValidation": "Strict"}
            media_type = _PATCH_TYPES[change.patch_type] if change.action == "patch" else None
            method = "POST" if change.action == "create" else change.action.upper()
            stored = self.client.request(
                method, path, body=change.body, query=query, content_type=media_type
            )
        except (ApiError, KindNotServed) as error:
            # After an earlier change to the same object, a rejection may be the fault of that one.
            if (
                isinstance(error, KindNotServed)
                or error.status not in {400, 403, 422}
                or key in self.changed
            ):
                yield Finding.inconclusive(key, f"it could not be changed on the copy: {error}")
            else:
                yield harmful(
                    key, f"the API server rejects the change: {error.message}", "rejected"
                )
            return

        self.changed.add(key)
        if change.action != "delete":
            yield from self._webhook_effects(
                kind, stored, "changed" if change.action == "patch" else "created"
            )

    def delete(self, obj: Object, *, dry_run: bool = False) -> str:
        """Deletes an object, if it exists. Returns why admission refuses; empty if it does not."""
        key = Key.of(obj)
        path = self.client.discovery.find(obj["apiVersion"], key.kind).path(key.namespace, key.name)
        query = {"propagationPolicy": "Background"} | ({"dryRun": "All"} if dry_run else {})
        try:
            self.client.request("DELETE", path, query=query)
        except ApiError as error:
            if error.status in {403, 422}:
                return error.message
            if error.status != 404:
                raise
        return ""

    def _write(self, kind: Kind, manifest: Object, base: Object | None) -> str:
        """Creates or updates one object. Returns "created", "changed" or "recreated"; empty if nothing changes.

        A conflict with a controller raises a retryable error.
        """
        key = Key.of(manifest)
        desired = redacted(manifest)
        try:
            live = self.client.get(kind.path(key.namespace, key.name))
        except ApiError as error:
            if error.status != 404:
                raise
            if manifest == base and key.kind in {"Job", "Pod"}:
                return ""  # it may have finished and been removed
            self._send("POST", kind.path(key.namespace), desired)
            return "created"

        if manifest == base:
            return ""

        original = self.originals.get(key)
        if any(tool.skips(manifest, live) for tool in tools_of(original or live)):
            raise _Skipped

        if base:  # this needs no answer of the API server, so a rejected manifest is described too
            self.changed_fields[key] = fields.changed(base, manifest)

        if not self.originals:
            # Another process redacted the source, so equal values have other placeholders than ours.
            desired = merging.with_placeholders_of(live, redacted(base or manifest), desired)

        return self._merge_and_update(kind, _Versions(manifest, desired, base, original, live))

    def _merge_and_update(self, kind: Kind, versions: _Versions) -> str:
        """Merges a manifest into the object that the copy has. Returns the verb, as `_write` does."""
        key = Key.of(versions.manifest)
        live = versions.live
        desired = versions.desired
        previous = versions.previous

        # The copy does not hold these kinds as the source does, so the result of a write cannot show a difference.
        is_custom = key.group in self.custom_groups
        is_opaque = is_custom or key.kind in {*SERVED_ELSEWHERE, "CustomResourceDefinition"}
        if is_opaque and versions.seems_unchanged:
            has_only_declared_fields = merging.contains(desired.get("spec"), live.get("spec"))
            if is_custom and not previous and not has_only_declared_fields:
                self.with_extra_fields.append(key)
            return ""

        if key.kind == "Namespace" and not previous:
            extra_labels = labels_of(live).keys() - {*labels_of(desired), NAMESPACE_NAME}
            if extra_labels:
                self.with_extra_fields.append(key)

        # Whether it counts as changed even if the copy stores the same object as before.
        has_new_data = key.kind == "ConfigMap" and not versions.has_declared_values
        differs = bool(versions.base) or is_opaque or has_new_data

        if key.kind == "Pod":  # admission adds to its lists, and little else in it can change
            desired["spec"] = {}
            previous = {}
            differs |= not merging.contains(_images(live), _images(versions.manifest))

        if previous:
            previous = redacted(previous)
        body = merging.applied(live, previous, desired, autoscaled=key in self.autoscaled)
        return self._update(kind, versions.manifest, live, body, differs=differs)

    def _update(
        self, kind: Kind, manifest: Object, live: Object, body: Object, *, differs: bool
    ) -> str:
        """Replaces ``live`` with ``body``, or recreates the object if its deployment tool would. Returns the verb."""
        key = Key.of(manifest)
        original = self.originals.get(key, live)
        stored = live
        try:
            if body != live:
                stored = self._send("PUT", kind.path(key.namespace, key.name), body)
        except _Invalid as error:
            if "redacted-" in str(error):
                raise  # the source may accept the real value
            if not recreation.if_invalid(manifest, original, self.source):
                raise
            self._recreate(kind, manifest, live)
            return "recreated"

        if not differs and merging.declared(stored) == merging.declared(live):
            return ""

        self._note_fields(manifest, live, stored)
        if recreation.always(manifest, original, self.source):
            self.recreated.add(key)

        return "recreated" if key in self.recreated else "changed"

    def _note_fields(self, manifest: Object, live: Object, stored: Object) -> None:
        """Notes what an update has altered, unless a base has shown that.

        Both objects come from the API server, so they have the same defaults.
        """
        key = Key.of(manifest)
        if key in self.changed_fields:
            return

        # The copy has no values of a ConfigMap, so only the source shows which of them change.
        original = self.originals.get(key)
        if original and (key.group, key.kind) == ("", "ConfigMap"):
            old_data = original.get("data") or {}
            new_data = old_data | (manifest.get("data") or {})
            live = {**live, "data": old_data}
            stored = {
                **stored,
                "data": {name: new_data.get(name) for name in stored.get("data", ())},
            }

        self.changed_fields[key] = fields.changed(live, stored, are_redacted=True)

    def _recreate(self, kind: Kind, manifest: Object, live: Object) -> None:
        """Deletes an object and creates it again. For an object that stays, both steps are dry runs.

        A custom resource stays in the copy, where no operator would bring back its dependents.
        """
        key = Key.of(manifest)
        stays = key.kind in _FINALIZED or key.group in self.custom_groups
        refusal = self.delete(live, dry_run=stays)
        if refusal:
            raise _Rejected(refusal)

        self.changed.add(key)
        self.recreated.add(key)
        try:
            self._send("POST", kind.path(key.namespace), redacted(manifest), dry_run=stays)
        except ApiError as error:
            # The name is checked after validation and admission.
            if not (stays and error.status == 409):
                raise

    def _send(self, method: str, path: str, body: Object, *, dry_run: bool = False) -> Object:
        """Writes an object and returns it as stored. Raises `_Rejected` if the API server refuses it."""
        query = {"fieldValidation": "Strict"} | ({"dryRun": "All"} if dry_run else {})
        try:
            return dict(self.client.request(method, path, body=body, query=query))
        except ApiError as error:
            if error.status not in {400, 403, 404, 405, 413, 422}:
                raise
            # The masked value says nothing, as in "Invalid value: [redacted]: field is immutable".
            first_line = error.message.partition("\n")[0]
            message = first_line.replace(f"Invalid value: {MASK}: ", "")
            raise (_Invalid if error.status == 422 else _Rejected)(message) from None

    def _is_served(self, crd: Object) -> bool:
        """Whether discovery lists every version that a CustomResourceDefinition serves."""
        self.client.discovery.forget()
        served = {
            kind.version for kind in self.client.discovery.kinds if kind.qualified == name_of(crd)
        }
        return served >= {
            version["name"] for version in crd["spec"]["versions"] if version.get("served")
        }

    def _webhook_effects(self, kind: Kind, obj: Object, verb: str) -> Iterator[Finding]:
        names = ", ".join(self._webhooks(kind, obj, verb))
        if names:
            yield Finding.inconclusive(
                Key.of(obj), f"webhooks that do not run on the copy may reject or alter it: {names}"
            )

    def _webhooks(self, kind: Kind, obj: Object, verb: str) -> Iterator[str]:
        """Yields the names of the source's admission webhooks that match the write, or may match it."""
        namespace: Mapping[str, Any] | None = obj if kind.kind == "Namespace" else None
        name = obj["metadata"].get("namespace")
        if name:
            namespace = self.client.look(name)

        operation = "UPDATE" if verb == "changed" else "CREATE"
        request = Request(operation, kind.group, kind.plural, namespace, labels_of(obj))
        for webhook_kind in _WEBHOOKS:
            for configuration in self.source.of_kind("admissionregistration.k8s.io", webhook_kind):
                for hook in configuration.get("webhooks") or ():
                    if request.matched_by(hook) is not False:
                        yield hook["name"]


class _Skipped(Exception):
    """The deployment tool does not apply a manifest."""


class _Rejected(Exception):
    """The API server refuses a manifest."""


class _Invalid(_Rejected):
    """Validation refuses it, for example because an immutable field changes."""


def _images(pod: Object) -> Object:
    return {
        container.get("name"): container.get("image")
        for container in value_at(pod, "spec.containers") or ()
    }


def redacted(manifest: Object) -> Object:
    """Redacts a manifest like the objects of the copy, so that equal objects stay equal."""
    obj = copy.deepcopy(with_valid_data(redaction.redact(without_delay(manifest))))
    if obj["kind"] == "CustomResourceDefinition" and value_at(obj, "spec.conversion"):
        obj["spec"]["conversion"] = {"strategy": "None"}
    return obj
