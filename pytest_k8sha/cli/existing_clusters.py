"""Opens clusters that exist already, for read-only commands."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.spec import ClusterSpec
    from pytest_k8sha.core.settings import Settings


def opened(
    settings: Settings, registry: Registry, name: str, order: ClusterSpec, private: Path
) -> Cluster | None:
    """Opens a kept cluster or a kubeconfig context read-only. Returns None for a cluster that does not exist yet.

    Raises `K8shaError` if its provider cannot find it.
    """
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.base import Request
    from pytest_k8sha.clusters.provisioner import ClusterProvisioner
    from pytest_k8sha.core.model import Impact, Run
    from pytest_k8sha.core.safety.journal import Journal

    provider = registry.get(order.provider)
    if order.provider == "context":
        folder = private / name
        folder.mkdir(mode=0o700)
        journal = Journal(private / f"{name}.jsonl", run="look", label="look")
        request = Request(
            name,
            order.argument,
            order.provider_options(registry),
            folder,
            journal,
            lambda _: None,
            None,
        )
        state = provider.create(request)
        journal.close(clean=True)
    else:
        kept = ClusterProvisioner(settings, registry, lambda _: None).kept().get(name)
        if kept is None:
            return None
        state = kept

    run = Run(id="look", owner="look", expires=0)
    return Cluster(state, provider, run=run, private=private, ceiling=Impact.OBSERVE)
