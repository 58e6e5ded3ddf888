"""Assigns a namespace to the manifests that have none, as is common in rendered charts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object


class Namespaces:
    """Chooses one namespace for the manifests that lack one. ``default`` is that namespace; empty if none does."""

    def __init__(
        self, manifests: Sequence[Object], kinds: Iterable[Kind], live: Collection[Key]
    ) -> None:
        # By API group and kind. The manifests may define kinds that the cluster does not serve yet.
        self._namespaced: dict[tuple[str, str], bool] = {}
        for obj in manifests:
            if obj["kind"] == "CustomResourceDefinition":
                group = str(value_at(obj, "spec.group"))
                name = str(value_at(obj, "spec.names.kind"))
                self._namespaced[group, name] = value_at(obj, "spec.scope") != "Cluster"
        for kind in kinds:
            self._namespaced[kind.group, kind.kind] = kind.namespaced

        keys = [Key.of(obj) for obj in manifests]
        namespaced = {key for key in keys if self._namespaced.get((key.group, key.kind))}
        self.default = _infer(namespaced, live)

    def assign(self, manifests: Iterable[Object]) -> dict[Key, Object]:
        """Returns the manifests by key, each with a namespace exactly if its kind is namespaced or unknown."""
        result = {}
        for manifest in manifests:
            key = Key.of(manifest)
            obj = {**manifest, "metadata": dict(manifest["metadata"])}
            if self._namespaced.get((key.group, key.kind), True):
                obj["metadata"]["namespace"] = key.namespace or self.default
            else:
                obj["metadata"].pop("namespace", None)
            result[Key.of(obj)] = obj
        return result


def _infer(keys: Collection[Key], live: Collection[Key]) -> str:
    """The namespace that already has most of the objects. Raises `Inconclusive` if several qualify."""
    incomplete = {key for key in keys if not key.namespace}
    if not incomplete:
        return ""

    counts = Counter(key.namespace for key in live if replace(key, namespace="") in incomplete)
    best = {name for name, count in counts.items() if count == max(counts.values())}
    explicit = {key.namespace for key in keys} - {""}
    # Prefer a namespace that both has the objects and is named by other manifests.
    candidates = sorted(best & explicit or best or explicit or {"default"})
    if len(candidates) > 1:
        raise Inconclusive(
            f"{min(incomplete)} has no namespace, and could belong to {' or '.join(candidates)}",
            remedy="set metadata.namespace in the rendered manifests",
        )
    return candidates[0]
