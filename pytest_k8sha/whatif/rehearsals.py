"""Lets the rehearsals of one cluster share a snapshot, a control plane, and the outcomes of scenarios."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import ExitStack
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin import changeable
from pytest_k8sha.core.runtime.background import BackgroundTask
from pytest_k8sha.whatif import resettable_copy
from pytest_k8sha.whatif.bare_copy import UsedCopy, without_absent
from pytest_k8sha.whatif.sweep import Sweep

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.safety.journal import Journal


class Rehearsals:
    """The scenarios of the checks and, ``with_patches``, the rounds of patches that follow them.

    The control plane starts with `start`, or when it is first needed. `stop` removes it, and keeps the outcomes.
    """

    def __init__(self, snapshot: ClusterSnapshot, journal: Journal, *, with_patches: bool) -> None:
        self.snapshot = snapshot
        self.journal = journal
        self._with_patches = with_patches
        self.sweep = Sweep(snapshot, journal)
        """Runs scenarios on the unchanged objects of the cluster, and remembers their outcomes."""
        self._copy: resettable_copy.ResettableCopy | None = None
        self._startup: BackgroundTask | None = None
        self._stack = ExitStack()

    @cached_property
    def changeable_snapshot(self) -> ClusterSnapshot:
        """The objects that the copy has after `reset`."""
        return changeable.adapted(self.snapshot)

    def start(self) -> None:
        """Starts the control plane for the scenarios in the background."""
        if self._startup is None:
            self._startup = BackgroundTask(self._start_for_scenarios, "k8sha-copy")

    def await_start(self) -> None:
        """Waits for the end of `start`. If that failed, the first scenario tries again, and raises the error."""
        if self._startup:
            self._startup.join()

    def reset(self, schema_groups: Collection[str]) -> ClusterState:
        """Ends the scenarios, and returns the copy with all objects of the cluster, and with its controllers."""
        self.await_start()
        self.sweep.close()

        copy = self._copy or self._start_copy()
        copy.reset(schema_groups)
        return copy.state

    def after_change(self, changed: ClusterSnapshot) -> Sweep:
        """Returns a sweep that takes over the copy, which has the ``changed`` objects. The caller closes it."""
        assert self._copy  # noqa: S101 - only `reset` gives out a copy that can be changed
        # Both sweeps must know what the API server has cached for admission.
        self.sweep.used = UsedCopy(self._copy.state, changed)
        return Sweep(changed, self.journal, self.sweep.used)

    def stop(self) -> None:
        if self._startup:
            self._startup.cancel()

        self._startup = None
        self._copy = None
        self.sweep.used = None
        with self._stack:
            self.sweep.close()

    def _start_for_scenarios(self) -> None:
        if not self.sweep.source.ready:  # no scenario has anything to judge
            return

        # Without patches, the sweep starts a copy that has only what the scheduler and admission read.
        if self._with_patches and not self._copy:
            self._start_copy()
        self.sweep.start()

    def _start_copy(self) -> resettable_copy.ResettableCopy:
        started = resettable_copy.start(self.changeable_snapshot, self.journal)
        self._copy = self._stack.enter_context(started)
        self.sweep.used = UsedCopy(self._copy.state, without_absent(self.snapshot))
        return self._copy
