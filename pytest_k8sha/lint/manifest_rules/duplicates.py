"""The rule for an object that one file or chart defines twice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import annotations_of
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath
from pytest_k8sha.lint.relations.evaluation import CLAIMED_TWICE

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.whole_set import WholeSet


@lint_rule(CLAIMED_TWICE, manifests="the names of all objects")
def defined_twice(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports two different objects with one name, as when a chart cuts long names off. Those of two files are
    alternatives, and are linted separately."""
    first_by_name: dict[tuple[object, ...], Manifest] = {}
    for manifest in whole_set.applied.manifests:
        obj = manifest.data
        _, has_name = manifest.node("metadata.name")
        if not has_name or "helm.sh/hook" in annotations_of(obj):  # a hook exists at another time
            continue

        _, has_namespace = manifest.node("metadata.namespace")
        namespace = manifest.namespace if has_namespace else ""
        key = (manifest.path, manifest.group, manifest.kind, namespace, manifest.name)
        first = first_by_name.setdefault(key, manifest)
        if first.data != obj:
            yield CLAIMED_TWICE.failed(
                "defined-twice",
                FieldPath(obj, ("metadata", "name")),
                "it is defined twice with different content, so one definition replaces the other or is refused",
                "rename or remove one of the two",
            )
