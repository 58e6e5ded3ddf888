"""Decides whether a deployment tool deletes an object and creates it again, instead of updating it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import DEPLOYMENT_TOOLS
from pytest_k8sha.whatif.change.pruning import is_hook

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot


def always(manifest: Object) -> bool:
    """Whether every change recreates the object."""
    return any(tool.always_recreates(manifest) for tool in DEPLOYMENT_TOOLS)


def if_invalid(manifest: Object, live: Object, source: ClusterSnapshot) -> bool:
    """Whether the object is recreated if the API server rejects the update as invalid."""
    is_forced = any(tool.recreates_if_invalid(manifest, live, source.of_kind) for tool in DEPLOYMENT_TOOLS)
    return is_forced or is_hook(manifest) or always(manifest)
