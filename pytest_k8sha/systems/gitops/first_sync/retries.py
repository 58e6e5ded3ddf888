"""Finds the Applications whose first sync fails until another one has brought a CRD or a namespace.

That is harmless if a retry succeeds. But Argo CD does not sync a revision again after its last retry, and a parent
may not start the provider while it waits for the Application.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.systems.gitops.first_sync import argo_cd
from pytest_k8sha.systems.gitops.first_sync.graph import awaited
from pytest_k8sha.systems.gitops.first_sync.model import APPLICATION, CRD
from pytest_k8sha.systems.gitops.first_sync.problems import SyncProblem

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.model import Installation, Key, Sync
    from pytest_k8sha.systems.gitops.first_sync.needs import SyncPlan

_DEFAULT_WAVE = (0, 0)


def problems_of(plan: SyncPlan) -> Iterator[SyncProblem]:
    waves = _Waves(plan.installation)
    for need in plan.needs():
        user = need.step.sync
        if user.resource.kind != APPLICATION or need.key.kind not in {CRD, "Namespace"}:
            continue
        if not need.providers or not all(
            waves.is_late(each.step.sync, user) for each in need.providers
        ):
            continue

        is_awaited = all(plan.ready[user] in awaited(each.step, ()) for each in need.providers)
        if is_awaited or argo_cd.retry_limit(user) is not None:
            yield SyncProblem(
                need, None, need.doubt or need.providers[0].doubt, is_awaited=is_awaited
            )


class _Waves:
    """The wave of each object in the Application that deploys it."""

    def __init__(self, installation: Installation) -> None:
        self._installation = installation
        self._positions: dict[tuple[Sync, Key], argo_cd.Position] = {}
        for sync in installation.syncs.values():
            if sync.resource.kind == APPLICATION:
                for resource, position in argo_cd.positions(sync).items():
                    self._positions[sync, resource.key] = position

    def is_late(self, provider: Sync, user: Sync) -> bool:
        """Whether the waves of an Application that deploys both fail to put the provider first."""
        of_user = self._installation.lineage(user)
        of_provider = self._installation.lineage(provider)
        parent = next((sync for sync in of_user if sync in of_provider), None)
        if parent is None or parent.resource.kind != APPLICATION or parent in {user, provider}:
            return False

        user_wave = self._wave_in(parent, of_user)
        provider_wave = self._wave_in(parent, of_provider)
        if user_wave != provider_wave:
            return provider_wave > user_wave

        # Sharing a wave is an oversight only where the waves are what orders the Applications.
        is_ordered = APPLICATION in self._installation.health_checks and user_wave != _DEFAULT_WAVE
        return (is_ordered and of_user[1] is parent) or argo_cd.retry_limit(user) == 0

    def _wave_in(self, parent: Sync, lineage: list[Sync]) -> argo_cd.Position:
        child = lineage[lineage.index(parent) - 1]
        return self._positions.get((parent, child.key), _DEFAULT_WAVE)
