"""Compares the settings and the pod templates of a release before and after a step."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.whatif.change import fields

if TYPE_CHECKING:
    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object


def data_of(obj: Object) -> dict[str, str]:
    """Returns all entries of a ConfigMap or a Secret."""
    entries: dict[str, str] = {}
    for field in ("data", "binaryData", "stringData"):
        entries |= obj.get(field) or {}
    return entries


def differing_keys(old: Object, new: Object) -> set[str]:
    before = data_of(old)
    after = data_of(new)
    # For a key whose value is null, Helm 3 installs an empty string, which its first upgrade removes.
    return {name for name in before | after if before.get(name, "") != after.get(name, "")}


def changed_data(step: ReleaseStep, *kinds: str) -> dict[Key, set[str]]:
    """Returns the keys that Helm has changed in each existing ConfigMap or Secret. Programs may change others."""
    changed = {}
    for write in step.operation.writes:
        old = step.before.objects.get(write.key)
        if not write.is_stored or write.key.kind not in kinds or not old:
            continue

        names = differing_keys(old, write.answer)
        # A key that is not in the request was either removed, or written by a program.
        by_others = data_of(write.answer).keys() - data_of(write.sent).keys()
        if names - by_others:
            changed[write.key] = names - by_others
    return dict(sorted(changed.items()))


def changed_templates(step: ReleaseStep) -> dict[Key, list[str]]:
    """Returns the workloads whose pods a step replaces, each with the fields that have changed."""
    changed = {}
    for key, new in step.after.workloads().items():
        old = step.before.objects.get(key)
        if old and built_in_template(old) != built_in_template(new):
            only_template = {**old, "spec": {**old["spec"], "template": built_in_template(new)}}
            changed[key] = fields.changed(old, only_template)
    return changed
