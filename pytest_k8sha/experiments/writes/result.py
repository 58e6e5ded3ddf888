"""The object that `Cluster.writes` returns: a context manager that is also its own result."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core.assertions.blocks import must_enter
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.probes.objective import FASTEST
from pytest_k8sha.experiments.writes.continuous import ContinuousWrites, WritesSetup
from pytest_k8sha.experiments.writes.data_loss.writer import new_ledger
from pytest_k8sha.experiments.writes.data_loss.writes import WRITE_TIMEOUT
from pytest_k8sha.experiments.writes.functions import FunctionStore, require_function
from pytest_k8sha.experiments.writes.objective import WritesObjective
from pytest_k8sha.experiments.writes.stream import SLOWEST

if TYPE_CHECKING:
    from types import TracebackType

    from pytest_k8sha.core.verdicts.judge import Judge

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class Writes:
    """The context manager that `Cluster.writes` returns, and its results. Inside the block of a fault, each use of
    `lost`, `lost_keys` or `rpo` reads the data again.

    For example::

        with cluster.writes("statefulset/db", objective="rpo <= 5s") as writes:
            cluster.kill("pod/db-0")
        print(writes.acknowledged, writes.lost, writes.rpo)
    """

    def __init__(
        self,
        setup: AbstractContextManager[WritesSetup],
        judge: Judge,
        *,
        objective: str | None,
        rate: float,
        timeout: float,
        around_block: AbstractContextManager[None] | None = None,
    ) -> None:
        """``judge`` gets the timeline, and ``around_block`` is entered while the writes run."""
        if not _is_number(rate) or not SLOWEST <= rate <= FASTEST:
            raise UsageError("the rate must be 5 to 1,000 writes per second", value=rate)
        if not _is_number(timeout) or not 0 < timeout <= DAY:
            raise UsageError("the timeout must be more than 0 and at most 86,400 s", value=timeout)

        self._objective = WritesObjective.parse(objective, rate, min(WRITE_TIMEOUT, timeout))
        self._around_block = around_block or nullcontext()
        self._writes: ContinuousWrites | None = None
        self._block = must_enter("cluster.writes", self._running(setup, judge))

    @contextmanager
    def _running(self, setup: AbstractContextManager[WritesSetup], judge: Judge) -> Iterator[None]:
        with setup as stores, new_ledger() as ledger:
            self._writes = ContinuousWrites(stores, ledger, self._objective)
            try:
                with self._writes.running(), self._around_block:
                    yield
            finally:
                judge.timelines.append(self._writes.timeline.data)

    def __enter__(self) -> Self:
        self._block.__enter__()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._block.__exit__(kind, error, traceback)

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged writes."""
        writes = self._started()
        if writes.final:
            return writes.final.loss.acknowledged
        return len(writes.ledger.acknowledged())

    @property
    def lost(self) -> int:
        """The number of acknowledged writes that are missing or have another value."""
        return len(self.lost_keys)

    @property
    def lost_keys(self) -> list[str]:
        """The keys of those writes, oldest first."""
        writes = self._started()
        store = writes.primary.store
        key = store.entries.key if isinstance(store, FunctionStore) else str
        return [key(seq) for seq in writes.comparison().missing]

    @property
    def rpo(self) -> float:
        """An upper bound of the seconds of writes that were lost: 0 if none was, and infinite if the first was."""
        writes = self._started()
        return writes.rpo(writes.comparison()).hi

    def check_member(self, member: Any, read: Callable[[Any, Any], object]) -> None:
        """Waits until ``read(cluster, member)`` returns every write that has survived, or else raises
        `AssertionError`. The cluster is the standby, if there is one."""
        writes = self._started()
        store = (writes.standby or writes.primary).store
        if not isinstance(store, FunctionStore):
            raise UsageError(
                "the members of a database are compared at the end of the block",
                remedy="remove the call of check_member",
            )

        require_function(read, "read", "cluster", "member")
        is_object = isinstance(member, Mapping) and "metadata" in member
        name = name_of(member) if is_object else str(member)
        writes.check_member(name, partial(store.read_with, read, member))

    def _started(self) -> ContinuousWrites:
        if self._writes is None:
            raise UsageError("the writes have not started", remedy="write `with writes:` first")
        return self._writes

    def __bool__(self) -> bool:
        raise UsageError(
            "the result of cluster.writes is neither true nor false",
            remedy="remove the assertion, since the with block enforces the objective, or compare writes.lost",
        )

    def __repr__(self) -> str:
        """pytest shows this below a failed assert."""
        final = self._writes.final if self._writes else None
        if final is None:
            return "<writes>"

        counts = f"{len(final.missing)} of {final.loss.acknowledged}"
        return f"<{counts} acknowledged writes are lost on {final.source}>"


def _is_number(value: object) -> bool:
    return isinstance(value, int | float)
