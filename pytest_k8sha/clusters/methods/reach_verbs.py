"""The cluster method that tests whether one workload can connect to another.

The probes and the model of network policies depend on `Cluster`, so the plugin injects them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.methods.outside_test import no_test_error
from pytest_k8sha.clusters.methods.reach_spec import ReachSpec
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.clusters.verbs.verbs import Verbs

if TYPE_CHECKING:
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.assertions.answers import ReachResult, YesOrNo

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def _outside_a_test(_: ReachSpec) -> ReachResult:
    raise no_test_error()


class ReachVerbs(Verbs):
    """The method of `Cluster` that tests connections."""

    _probe_reach: Callable[[ReachSpec], ReachResult] = staticmethod(_outside_a_test)
    _note_result: Callable[[YesOrNo], None] = staticmethod(lambda _: None)

    def can_reach(
        self,
        source: Reference,
        target: Reference,
        namespace: str = "",
        *,
        source_namespace: str = "",
        port: int | str = 0,
        timeout: float = READY_TIMEOUT,
    ) -> ReachResult:
        """Opens TCP connections from inside a workload's pod to a Service, a workload or a pod::

            assert cluster.can_reach("deployment/api", "service/db")
            assert not cluster.can_reach("deployment/shop", "service/db")

        The result is true if every port of the target accepts them, and false if none does. ``port`` selects one
        port, by number or name. Both ends are in ``namespace``, unless ``source_namespace`` is given. Each has
        ``timeout`` seconds to become ready.

        The connections come from an ephemeral container, so the image needs no shell. Raises `Inconclusive` if only
        some ports are open, if the target answers nobody, or if the source cannot send.
        """
        spec = ReachSpec(source, target, namespace, port, timeout, source_namespace or namespace)
        return self._probe_reach(spec)
