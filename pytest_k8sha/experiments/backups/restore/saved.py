"""What a backup holds, however it was made."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.object_keys import Key

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


class SavedObjects:
    """The objects of a backup. They have their original namespaces and status."""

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
        """Returns all objects that a restore omits if it must omit ``unsafe``, each with the reason."""
        return unsafe
