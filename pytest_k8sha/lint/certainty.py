"""Finds the warnings whose consequence is certain, and which are therefore broken.

A missing object is never certain: it may exist in the cluster, and not in the repository.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine.finding import FieldPath, without_indexes
from pytest_k8sha.lint.relations.paths import Field, find

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest

_EXCLUSIVE = {
    ("Service", "spec.ports[].nodePort"),
    ("Service", "spec.clusterIP"),
    ("PersistentVolumeClaim", "spec.volumeName"),
    ("PriorityClass", "globalDefault"),
}
"""The kinds and fields whose value only one object of a cluster can have."""
_ASKS_CONTROLLER = re.compile("generat|inject|replicat")
"""Matches the annotations that ask a controller to fill in a ConfigMap or Secret."""


def is_certain(
    finding: LintFinding, applied: ManifestSet, applied_with: Mapping[str, object]
) -> bool:
    """Whether a warning proves that something is refused, or can never start or route. ``applied_with`` has the
    kustomization of each file that one lists."""
    code, _, name = finding.code.partition(":")
    if code in finding.rule.broken_warnings:
        return True

    if finding.rule.id == "LNT-115" and code == "missing-key":
        return not _may_get_keys(name, finding, applied) and not _is_unused_volume(finding, applied)
    if finding.rule.id == "LNT-115":  # the target is in the manifests, and lacks a port or a route
        return code == "missing-member"
    if finding.rule.id == "LNT-116":
        return _is_claimed_twice(finding, applied, applied_with)
    if finding.rule.id == "LNT-117":  # client-go refuses such periods of a leader election
        return code == "contradiction" and name in {"command", "args"}
    return False


def _source(finding: LintFinding, applied: ManifestSet) -> Manifest | None:
    """Returns the manifest that a finding is about."""
    return next(
        (manifest for manifest in applied.manifests if manifest.ref == finding.object), None
    )


def _values(manifest: Manifest, path: str) -> list[str]:
    return [
        str(match.value) for match in find(Field(manifest.data, FieldPath(manifest.data)), path)
    ]


def _may_get_keys(name: str, finding: LintFinding, applied: ManifestSet) -> bool:
    """Whether a controller or a Job may add keys to the ConfigMap or Secret with this name."""
    for manifest in applied.manifests:
        if manifest.ref == finding.object:
            continue

        if manifest.kind in {"ConfigMap", "Secret"}:
            annotations = manifest.data["metadata"].get("annotations") or {}
            asks_controller = any(_ASKS_CONTROLLER.search(key) for key in annotations)
            is_token = manifest.data.get("type") == "kubernetes.io/service-account-token"
            if manifest.name == name and (asks_controller or is_token):
                return True
        elif manifest.kind in {"Role", "ClusterRole"}:
            if any(_allows_change(rule, name) for rule in manifest.data.get("rules") or ()):
                return True
        elif _is_custom(manifest) and (
            manifest.name == name or repr(name) in repr(manifest.data.get("spec"))
        ):
            return True
    return False


def _is_custom(manifest: Manifest) -> bool:
    return "." in manifest.group and not manifest.group.endswith(".k8s.io")


def _allows_change(rule: Mapping[str, list[str]], name: str) -> bool:
    may_write = not {"update", "patch", "*"}.isdisjoint(rule.get("verbs") or ())
    return may_write and name in (rule.get("resourceNames") or ())


def _is_unused_volume(finding: LintFinding, applied: ManifestSet) -> bool:
    """Whether a finding is about a volume that no container mounts. The kubelet does not set up such a volume."""
    pod, separator, rest = finding.field.partition(".volumes[")
    source = _source(finding, applied)
    if not separator or source is None or "." in source.group:
        return False

    index, _, _ = rest.partition("]")
    node, _ = source.node(f"{pod}.volumes[{index}]")
    volume = node.text("name")
    return volume not in _values(source, pod + ".{containers,initContainers}[].volumeMounts[].name")


def _is_claimed_twice(
    finding: LintFinding, applied: ManifestSet, applied_with: Mapping[str, object]
) -> bool:
    """Whether another object of the same cluster has the value that only one can have, such as a node port.

    Only objects of one file, chart or kustomization are sure to go to the same cluster.
    """
    source = _source(finding, applied)
    path = without_indexes(finding.field)
    if source is None or (source.kind, path) not in _EXCLUSIVE:
        return False

    value = finding.code.partition(":")[2]
    unit = applied_with.get(source.path, source.path)
    rivals = [
        other for other in applied.manifests if other.kind == source.kind and other is not source
    ]
    return any(
        applied_with.get(other.path, other.path) == unit and value in _values(other, path)
        for other in rivals
    )
