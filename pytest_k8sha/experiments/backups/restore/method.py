"""The part of a restore that depends on how the backup was made."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.backups.manifests import completeness
from pytest_k8sha.experiments.backups.restore.saved import SavedObjects

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards


class RestoreMethod(SavedObjects, ABC):
    """A backup, and the way to create its objects again."""

    @abstractmethod
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: Deadline
    ) -> list[Finding]:
        """Creates the objects and the data of their volumes, without the original cluster, which may be lost. Returns
        the errors that a comparison of the objects may not show."""

    def compare(
        self, saved: Mapping[Key, Object], live: Mapping[Key, Object], unlisted: Mapping[str, str]
    ) -> completeness.Completeness:
        """Compares the ``live`` objects with those that must come back. ``unlisted`` has the unreadable kinds."""
        restored = {key: live[key] for key in saved.keys() & live.keys()}
        return completeness.compare(saved, restored, unlisted)
