"""Creates the mechanism that a plan describes."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.disaster_recovery.failover.mechanisms.commands import Ordered
from pytest_k8sha.disaster_recovery.failover.mechanisms.dns_update import DnsUpdate
from pytest_k8sha.disaster_recovery.failover.mechanisms.object_patch import ObjectPatch
from pytest_k8sha.disaster_recovery.failover.plan import Plan, installed_kinds

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.disaster_recovery.failover.mechanisms.base import Mechanism


def mechanism(plan: Plan, folder: Path, clusters: Mapping[str, Cluster] | None = None) -> Mechanism:
    """Returns the mechanism of a plan in ``folder``. Of the built-in kinds, only ``object`` needs ``clusters``.

    Raises `UsageError` if something that the kind needs is missing.
    """
    config, names = plan.mechanism, plan.names
    if config.object:
        if config.object.cluster not in (clusters or {}):
            problem = "patching the object needs access to its cluster, which was not given"
            remedy = f"--cluster {config.object.cluster}=context:…"
            raise UsageError(problem, value=config.object.cluster, remedy=remedy)
        return ObjectPatch(config.object, names, (clusters or {})[config.object.cluster])
    if config.dns:
        return DnsUpdate(config.dns, names, folder)
    if config.orders:
        return Ordered(config.orders, names, folder)
    [(name, settings)] = config.configured.items()
    return installed_kinds()[name].create(settings, plan, folder, clusters or {})


def example_service(clusters: Mapping[str, Cluster], folder: Path) -> AbstractContextManager[Path]:
    """Runs the example service of the reference mechanism during a ``with`` block, and yields the path of its plan."""
    example = installed_kinds()["gate"].example
    assert example is not None  # noqa: S101 - the built-in system provides it
    return example(clusters, folder)
