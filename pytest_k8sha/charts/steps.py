"""The steps of a release, and what one of them did."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.systems.helm.releases.objects import State
    from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure
    from pytest_k8sha.systems.helm.releases.runner import Operation


class StepName(StrEnum):
    OLD_INSTALL = "install of the old version"
    UPGRADE = "upgrade"
    REPEAT = "repeated upgrade"
    TEST = "chart test"
    ROLLBACK = "rollback"
    RETRY = "upgrade after an interrupted one"
    UNINSTALL = "uninstall"
    NEW_INSTALL = "install of the new version"
    REFUSED_UPGRADE = "attempt to upgrade"


@dataclass
class ReleaseStep:
    name: StepName
    operation: Operation
    before: State
    after: State
    seconds: float = 0.0
    not_ready: list[PodFailure] = field(default_factory=list)
    foreign: list[Key] = field(default_factory=list)
    """If Helm failed before its first write: the objects of the chart that exist outside the release."""
    unserved: dict[Key, str] = field(default_factory=dict)
    """Likewise, the objects whose kind the cluster does not serve, with their apiVersion."""
    added_nodes: dict[Key, str] = field(default_factory=dict)
    """The workloads for which simulated nodes were added, with the labels that they select."""
    replaced: list[Key] = field(default_factory=list)
    """The objects that were deleted after a refused attempt. ``before`` is the state before the first attempt."""
    adopted: list[Key] = field(default_factory=list)
    """The objects that were marked as a part of the release after a refused attempt."""

    @property
    def succeeded(self) -> bool:
        return self.operation.succeeded

    @property
    def runs(self) -> bool:
        """Whether Helm succeeded, and no pod failed for a cause in the chart."""
        return self.succeeded and all(failure.depends_on_cluster for failure in self.not_ready)

    def continue_from(
        self, refused: ReleaseStep, *, replaced: list[Key], adopted: list[Key]
    ) -> None:
        """Makes this step cover a refused attempt too, which has already changed the other objects."""
        self.before = refused.before
        self.replaced = [*refused.replaced, *replaced]
        self.adopted = [*refused.adopted, *adopted]
        self.added_nodes |= refused.added_nodes

        stored = [write for write in refused.operation.writes if write.is_stored]
        self.operation.writes[:0] = stored
        # The second time, a hook finds the objects that the refused attempt has written.
        self.operation.missing[:0] = refused.operation.missing
