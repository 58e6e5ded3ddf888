"""`Cluster.chaos`, which runs experiment files on one cluster of a fleet."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.clusters.methods.outside_test import no_test_error

if TYPE_CHECKING:
    from contextlib import AbstractContextManager


class _Chaos(Protocol):
    """`pytest_k8sha.plugin.fixture_support.chaos_fixture.Chaos`."""

    def run(
        self,
        file: str | Path | None = None,
        /,
        *more: str | Path,
        namespace: str = "",
        **variables: Any,
    ) -> list[Any]: ...

    def running(
        self, file: str | Path | None = None, /, *, namespace: str = "", **variables: Any
    ) -> AbstractContextManager[Any]: ...


class ChaosVerbs:
    """The part of `Cluster` that runs experiment files."""

    _chaos_of_test: Callable[[], Any] | None = None

    @property
    def chaos(self) -> _Chaos:
        """The fixture `chaos` for this cluster, in a test that uses `fleet`: ``west.chaos.run("pod-kill.yaml")``."""
        if self._chaos_of_test is None:
            raise no_test_error()

        chaos: _Chaos = self._chaos_of_test()
        return chaos
