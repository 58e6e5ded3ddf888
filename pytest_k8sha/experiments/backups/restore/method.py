"""The part of a restore that depends on how the backup was made."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests import completeness

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards


class RestoreFailed(K8shaError, AssertionError):
    """A restore did not bring the application back."""


class RestoreMethod(ABC):
    """A backup, and the way to create its objects again. They have their original namespaces and status."""

    origin: str
    """The UID of the cluster that was backed up; empty if it is unknown."""
    objects: Mapping[Key, Object]
    """All objects that a restore may bring back, also through their controllers."""
    restorable: Mapping[Key, Object]
    """Those that it must bring back."""
    own_namespaces: Collection[str] = ()
    """The original namespaces that this run has created. Their copies need no safeguards."""
    absent: Collection[Key] = ()
    """The objects that pods may need, and that the backup lacks on purpose."""

    def namespace_object(self, original: str) -> Object:
        """Returns the Namespace whose labels and annotations a restored namespace gets."""
        return self.objects[Key("", "Namespace", "", original)]

    def leave_out(self, unsafe: Mapping[Key, str]) -> Mapping[Key, str]:
        """Returns all objects that `create` omits if it must omit ``unsafe``, each with the reason."""
        return unsafe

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
