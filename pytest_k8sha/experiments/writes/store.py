"""What `Cluster.writes` needs of the application or database on one cluster."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.writes import Record


class StoreUnavailable(K8shaError):
    """A write was not acknowledged, or a read has no result. The message is the reason."""

    retryable = True


class ClusterStore(ABC):
    """The data on the cluster ``name``. Any other error than `StoreUnavailable` is a mistake in the test."""

    threads = 8
    """The number of writes that may be in flight."""

    had_fault = False
    """Whether a fault has been injected into its cluster."""

    def __init__(self, name: str) -> None:
        self.name = name

    @abstractmethod
    def write(self, seq: int, payload: bytes) -> None:
        """Returns if the write was acknowledged."""

    @abstractmethod
    def read(self) -> list[Record]:
        """Returns the records that this test has written, to any cluster."""

    def members(self) -> Mapping[str, Callable[[], list[Record]]]:
        """Returns a function like `read` for each member that must hold all data, by name."""
        return {}

    def leader(self) -> str:
        """Returns the member that accepts writes, if the store has several and can tell; empty otherwise."""
        return ""

    def asynchronous_setting(self) -> str:
        """Returns the settings with which the store says that it waits for no replica; empty if it does not say so."""
        return ""

    def waits_for_another_cluster(self) -> bool:
        """Whether the store says that it waits for a replica, and has none in its own cluster."""
        return False

    def key(self, seq: int) -> str:
        """Returns the key under which users find a write in their data."""
        return str(seq)
