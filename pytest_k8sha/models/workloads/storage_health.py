"""How a project or a system declares the health of a storage system."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.resource_checks import FixBuilder, Problem


@dataclass(frozen=True)
class StorageHealthRule:
    """A rule for the custom resources in which a storage system reports its health.

    Return it from the hook ``pytest_k8sha_storage_systems``. AVL-STO-004 then fails each object of
    the kind for which ``problems`` yields a problem::

        def offline(pool):
            state = pool.get("status", {}).get("pool_status")
            if state != "Online":
                yield f"it is {state or 'of unknown health'}"


        def pytest_k8sha_storage_systems(config):
            rule = "every pool is online"
            remedy = "check the pool's node"
            return [StorageHealthRule("openebs.io/v1beta3", "DiskPool", rule, remedy, offline)]

    ``skip_reason`` returns the reason to skip an object, or an empty string. ``fix`` is as for
    `resource_check`.
    """

    api_version: str
    kind: str
    rule: str
    remedy: str
    problems: Callable[[Object], Iterator[Problem | str]]
    skip_reason: Callable[[Object], str] = lambda _: ""
    fix: FixBuilder | None = None
