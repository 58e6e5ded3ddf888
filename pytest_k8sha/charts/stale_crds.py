"""Judges the CRDs in the folder crds/, which Helm installs once and never upgrades."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.charts import permissions
from pytest_k8sha.charts.rendering import Rendering, objects_of
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.helm.releases.objects import DEFINITION

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

REMEDY = (
    "Helm does not upgrade crds/. Apply the CRDs in a pre-upgrade hook; or tell users to apply them before "
    "this upgrade, and record that with `k8sha accept`."
)


def changed(old: Rendering, new: Rendering) -> dict[Key, Object]:
    """Returns the definitions in crds/ that are new or different."""
    documents = [document for document in new.not_in(old) if document.is_in_crds_folder]
    definitions = [obj for obj in objects_of(documents) if obj["kind"] == DEFINITION]
    return {replace(Key.of(obj), namespace=""): obj for obj in definitions}


def findings(history: History) -> Iterator[Finding]:
    upgrade = history.step(StepName.UPGRADE)
    if not upgrade:
        return

    if history.new.error and upgrade.succeeded and _may_have_crds(history, upgrade):
        text = f"its CRDs are unknown, because Helm cannot render it without a cluster: {history.new.error}"
        yield history.inconclusive(None, text, "not-rendered")

    for key, wanted in changed(history.old, history.new).items():
        live = history.definitions.get(key)
        if live:
            gaps = listed(list(_gaps(live, wanted)))
            text = f"after the upgrade it lacks {gaps}" if gaps else ""
        elif key in upgrade.before.objects:
            text = ""  # the check of deletions reports it
        else:
            text = "it is new in crds/, and the upgrade does not create it"

        if not text:
            continue
        if history.is_simulated and _updates_definitions(history):
            yield history.skipped(key, f"{text}. A program of the release may update it")
        else:
            yield history.failed(key, text, "crd-stale")


def _may_have_crds(history: History, upgrade: ReleaseStep) -> bool:
    return bool(upgrade.before.all(DEFINITION)) or any(history.case.new.chart.path.rglob("crds"))


def _updates_definitions(history: History) -> bool:
    """Whether a hook or an operator may apply the CRDs. Many operators patch them only to add a CA certificate."""
    resource = "customresourcedefinitions"
    by_hook = permissions.grants(history, resource, {"update", "patch"}, only_hooks=True)
    return by_hook or permissions.grants(history, resource, {"create"})


def _gaps(live: Object, wanted: Object) -> Iterator[str]:
    """Yields what the new definition accepts, and the one on the cluster drops or refuses."""
    served = {version["name"]: version for version in live["spec"]["versions"] if version["served"]}
    for version in value_at(wanted, "spec.versions") or ():
        if not version.get("served"):
            continue
        if version["name"] not in served:
            yield f"the version {version['name']}"
            continue

        old = value_at(served[version["name"]], "schema.openAPIV3Schema") or {}
        new = value_at(version, "schema.openAPIV3Schema") or {}
        yield from _schema_gaps(old, new, "")


def _schema_gaps(old: Object, new: Object, path: str) -> Iterator[str]:
    old_fields = old.get("properties") or {}
    keeps_any = old.get("x-kubernetes-preserve-unknown-fields") or old.get("additionalProperties")
    for name, schema in (new.get("properties") or {}).items():
        field = f"{path}.{name}".removeprefix(".")
        if name in old_fields:
            yield from _schema_gaps(old_fields[name], schema or {}, field)
        elif not keeps_any and field not in {"apiVersion", "kind", "metadata"}:
            yield f"the field {field}"

    for value in new.get("enum") or ():
        if old.get("enum") and value not in old["enum"]:
            yield f"the value {value} of {path}"

    for nested in ("items", "additionalProperties"):
        if isinstance(old.get(nested), dict) and isinstance(new.get(nested), dict):
            yield from _schema_gaps(old[nested], new[nested], f"{path}[]")
