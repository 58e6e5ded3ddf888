"""What the user asked to rehearse."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

DEFAULT_REHEARSALS = (
    Tag.ZONE_REHEARSAL,
    Tag.NODE_REHEARSAL,
    Tag.DRAIN_REHEARSAL,
    Tag.LOAD_REHEARSAL,
    Tag.NEW_POD_REHEARSAL,
    Tag.RECOVERY_DEPENDENCIES,
)
"""The checks that use a copy, and need no option."""

DRY_RUN_CHECKS = (Tag.ESCALATION, Tag.ENDPOINTS, Tag.NAMESPACE_CHANGE)
"""The isolation checks that a read-only run answers on that copy. They send only dry runs, which roles and admission
policies decide. Read-only checks already report cluster-wide permissions, quotas and Pod Security labels."""

WHOLE_CLUSTER = "cluster"
"""The value of ``--lose`` that stands for the cluster itself."""


@dataclass(frozen=True)
class WhatIf:
    """The options of ``k8sha whatif``. ``lose`` and ``drain`` hold node selectors, such as ``zone=eu-1a``."""

    lose: tuple[str, ...] = ()
    drain: tuple[str, ...] = ()
    change: Path | None = None
    base: Path | None = None
    """The manifests before the change."""
    upgrade: str = ""
    """A minor version, such as ``1.36``."""
    dependencies: tuple[Path, ...] = ()
    """The records of fault searches, which say how each call is needed."""

    @property
    def lost_nodes(self) -> tuple[str, ...]:
        """The values of ``lose`` that select nodes."""
        return tuple(selector for selector in self.lose if selector != WHOLE_CLUSTER)

    @property
    def checks(self) -> list[str]:
        """The ids and groups of the checks that answer the question."""
        from pytest_k8sha.core.catalogue.check_index import prefixes_of  # `--help` does not need it

        selected: list[str] = []
        if WHOLE_CLUSTER in self.lose:
            selected += [Tag.STANDBY_REHEARSAL, Tag.BACKUP_COVERAGE, "RST-CLU"]
        if self.lost_nodes or self.drain:
            selected += [Tag.SELECTED_REHEARSAL, Tag.LOAD_REHEARSAL]
        if self.upgrade:
            selected += [Tag.DRAIN_REHEARSAL, "AVL-UPG"]
        if self.change:
            selected.append("AVL-CHG")

        selected = selected or [Tag.READS_ALL_KINDS, "AVL-STA", "AVL-USE", *DEFAULT_REHEARSALS]
        return list(prefixes_of(*selected))

    @property
    def pytest_options(self) -> list[str]:
        options = [f"--k8sha-lose={selector}" for selector in self.lose]
        options += [f"--k8sha-drain={selector}" for selector in self.drain]
        options += [f"--k8sha-dependencies={path}" for path in self.dependencies]
        values = {"change": self.change, "base": self.base, "upgrade": self.upgrade}
        return options + [f"--k8sha-{name}={value}" for name, value in values.items() if value]

    def validate(self) -> None:
        """Raises `UsageError` or `FileProblems` for the mistakes that show without a cluster."""
        if self.base and not self.change:
            message = "the manifests before a change are specified, but no change"
            remedy = "add --change DIR, or --k8sha-change DIR for pytest"
            raise UsageError(message, value=str(self.base), remedy=remedy)

        # Each module is imported only if its option is given, to keep the start of a command fast.
        for selector in (*self.lost_nodes, *self.drain):
            from pytest_k8sha.whatif import scenarios

            scenarios.parse(selector)

        if self.upgrade:
            from pytest_k8sha.whatif.upgrade import versions

            versions.parse(self.upgrade)

        # Reading the manifests validates them.
        _ = self.manifests, self.base_manifests

    @cached_property
    def manifests(self) -> list[Object]:
        """The objects of ``change``, which are read once. Raises `FileProblems`."""
        return _load(self.change, allow_empty=bool(self.base))

    @cached_property
    def base_manifests(self) -> list[Object]:
        """The objects of ``base``, which are read once. Raises `FileProblems`."""
        return _load(self.base, allow_empty=bool(self.manifests))


def _load(path: Path | None, *, allow_empty: bool) -> list[Object]:
    if not path:
        return []

    from pytest_k8sha.whatif.change import manifests

    return manifests.load(path, allow_empty=allow_empty)
