"""Definitions for the custom resources of other projects, such as a ServiceMonitor, which a test cluster lacks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.charts.rendering import Rendering, objects_of
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import group_of, value_at
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.lint import api_versions
from pytest_k8sha.systems.helm.releases.objects import DEFINITION

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

_VALID_NAMES = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)+/[a-z][a-z0-9-]*/[A-Za-z][A-Za-z0-9-]*")
_ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def definitions_for(
    rendering: Rendering, served: list[Kind], later: Rendering | None = None
) -> list[Object]:
    """Returns a definition for each kind that the chart uses or requires, and whose API group is another project's.

    It also serves the versions in which a ``later`` version of the chart uses the kind.
    """
    definitions = objects_of(document for document in rendering.documents if document.is_definition)
    own_groups = {value_at(definition, "spec.group") for definition in definitions}
    known = {(kind.group, kind.kind) for kind in served}

    versions: dict[tuple[str, str], set[str]] = {}
    for api_version, kind in sorted(_used(rendering) | _only_required(rendering)):
        group, _, version = api_version.rpartition("/")
        is_foreign = "." in group and group not in BUILT_IN_GROUPS | own_groups
        if is_foreign and (group, kind) not in known and not _is_mistake(api_version, kind):
            versions.setdefault((group, kind), set()).add(version)

    for api_version, kind in _used(later or rendering):
        group, _, version = api_version.rpartition("/")
        if (group, kind) in versions and not _is_mistake(api_version, kind):
            versions[group, kind].add(version)

    return [_definition(group, kind, sorted(names)) for (group, kind), names in versions.items()]


def kind_of(manifest: Object) -> str:
    """Returns the kind of an object with its group, such as ``ServiceMonitor.monitoring.coreos.com``."""
    return f"{manifest['kind']}.{group_of(manifest)}"


def defined_kind(definition: Object) -> str:
    """Like `kind_of`, for the kind that a definition adds."""
    return f"{definition['spec']['names']['kind']}.{definition['spec']['group']}"


def moved(old: Rendering, new: Rendering) -> Iterator[tuple[Object, Object]]:
    """Yields both manifests of each object that moves to an API which the old version does not use."""
    old_apis = _used(old)
    remaining = {(obj["apiVersion"], Key.of(obj)) for obj in new.templates()}
    removed = [obj for obj in old.templates() if (obj["apiVersion"], Key.of(obj)) not in remaining]
    added = [obj for obj in new.templates() if (obj["apiVersion"], obj["kind"]) not in old_apis]

    for before, after in product(removed, added):
        has_same_name = Key.of(before).name == Key.of(after).name
        if has_same_name and _resembles(after["kind"], [before["kind"]]):
            yield before, after


def findings(history: History) -> Iterator[Finding]:
    """Yields the objects that move to an API of which the cluster has only a placeholder. It may not exist."""
    for before, after in moved(history.old, history.new):
        if kind_of(after) in history.placeholders:
            text = (
                f"it changes from {before['apiVersion']} {before['kind']} to {after['apiVersion']} {after['kind']}, "
                "and the cluster has no CRD that shows whether that exists; remedy: pass the CRD with --apply"
            )
            key = Key.of(after)
            key = replace(key, namespace=key.namespace or history.case.release)
            yield history.inconclusive(key, text, "api-unknown")


def _used(rendering: Rendering) -> set[tuple[str, str]]:
    return {(manifest["apiVersion"], manifest["kind"]) for manifest in rendering.templates()}


def _only_required(rendering: Rendering) -> set[tuple[str, str]]:
    """Returns the apiVersion and a kind of each API that the chart requires, and of which it has no object."""
    used = []
    for api_version, kind in _used(rendering):
        used += [api_version, f"{api_version}/{kind}"]

    required = set()
    for api in rendering.added_apis:
        # A chart that asks for a misspelt API cannot be installed anywhere.
        if not _resembles(api, [*used, *api_versions.SERVED.values()]):
            group, version, *kinds = api.split("/")
            required.add((f"{group}/{version}", kinds[0] if kinds else "Placeholder"))
    return required


def _is_mistake(api_version: str, kind: str) -> bool:
    """Whether no CRD can have these names, or they are those of a built-in kind in a wrong group."""
    if not _VALID_NAMES.fullmatch(f"{api_version}/{kind}"):
        return True

    group = api_version.partition("/")[0]
    if kind in api_versions.SERVED and group.endswith((".k8s.io", ".kubernetes.io")):
        return True
    return api_versions.not_served(api_version, kind) is not None


def _resembles(name: str, others: list[str]) -> bool:
    """Whether a name is one of the others, or differs from one in a letter or two."""
    return bool(get_close_matches(name, others, cutoff=0.9))


def _definition(group: str, kind: str, versions: list[str]) -> Object:
    plural = plural_of(kind).lower()
    schema = {"openAPIV3Schema": _ANYTHING}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": DEFINITION,
        "metadata": {
            "name": f"{plural}.{group}",
            # The API server requires this annotation for a group below k8s.io.
            "annotations": {"api-approved.kubernetes.io": "unapproved, a placeholder"},
        },
        "spec": {
            "group": group,
            "names": {"kind": kind, "plural": plural},
            # The real scope is unknown. Helm puts any object without a namespace into the release's.
            "scope": "Namespaced",
            "versions": [
                {"name": name, "served": True, "storage": name == versions[0], "schema": schema}
                for name in versions
            ],
        },
    }
