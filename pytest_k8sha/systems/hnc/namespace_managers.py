"""Finds the root of a namespace hierarchy. The labels are defined in ``api/v1alpha2/hierarchy_types.go`` of HNC."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pytest_k8sha.extension import NamespaceManager
from pytest_k8sha.models.tenants.discovery.namespace_owners import Owner

NAME = "HNC"
DEPTH_SUFFIX = ".tree.hnc.x-k8s.io/depth"
"""HNC gives each namespace one such label for itself, with the value 0, and one for each ancestor."""


def _owners(namespaces: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Owner]]:
    """Yields the name of each namespace in a tree, with the tree's root as its owner.

    A namespace without a parent or children has no owner.
    """
    root_of = {meta["name"]: _tree_root(meta) for meta in namespaces}
    roots = {root for name, root in root_of.items() if root != name}
    for name, root in root_of.items():
        if root in roots:
            yield name, Owner(root, f"HNC's tree of {root}", NAME)


def _tree_root(meta: Mapping[str, Any]) -> str:
    """Returns the most distant ancestor of a namespace, or its own name if it has no parent."""
    depths = {
        key.removesuffix(DEPTH_SUFFIX): int(value)
        for key, value in (meta.get("labels") or {}).items()
        if key.endswith(DEPTH_SUFFIX) and str(value).isdigit()
    }
    return max(depths, key=lambda name: depths[name], default=str(meta["name"]))


NAMESPACE_MANAGERS = [
    NamespaceManager(
        _owners,
        controls_label=lambda key: key.endswith(DEPTH_SUFFIX),
        priority=20,
        quota_denial=r'denied the request: exceeded hierarchical quota in namespace "[^"]+": "(?P<name>[^"]+)"',
    )
]
