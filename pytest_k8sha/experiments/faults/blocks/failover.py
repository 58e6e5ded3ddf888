"""Keeps a fault that its target can serve through until a failover can have happened.

A leader that is cut off, or whose agent is frozen, goes on acknowledging writes. They are lost only when the others
replace it, and until then every measurement counts as recovered.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.fault_events import observers

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.blocks.members import Members, WorkloadMembers

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

TIMEOUT = 45.0
"""Seconds from the start of the fault. By default, Patroni and Redis Sentinel replace a leader after 30 s."""


@contextmanager
def awaited(
    workload: WorkloadMembers | None, members: Members | None, names: Collection[str]
) -> Iterator[None]:
    """If anything measures, waits after the block until another pod than ``names`` has the role by which ``members``
    has selected them, or until `TIMEOUT` has passed."""
    deadline = clock.Deadline(TIMEOUT)
    yield
    if not observers():
        return

    has_successor = workload.successor_test(members, names) if workload else lambda: False
    wait_at_most(has_successor, goal="another member takes over", timeout=deadline.left)
