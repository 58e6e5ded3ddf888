"""Faults that are journalled before injection, so that `k8sha recover` can undo them after a crash."""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from pytest_k8sha.clusters.providers.base import Faults, SupportsPartitions
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal


@dataclass(frozen=True)
class InjectedFault:
    """A fault that took effect. ``targets`` are pods and nodes; without any, it concerns the whole cluster."""

    targets: Sequence[ObjectRef] = ()
    at: float = field(default_factory=clock.now)


class _Target(NamedTuple):
    """The journal's name for a fault's target, and the methods of `Faults` that inject and undo its faults."""

    name: str
    inject: tuple[str, ...]
    undo: tuple[str, ...] = ()


_TARGETS = (
    _Target("heartbeat of {node}", ("stop_heartbeat",), ("resume_heartbeat",)),
    _Target("kubelet of {node}", ("stop_kubelet",), ("start_kubelet",)),
    # The kubelet starts a killed container again by itself.
    _Target(
        "container {container} on {node}",
        ("kill_container", "freeze_container"),
        ("kill_container", "thaw_container"),
    ),
    _Target("network of {node} {pod}", ("partition",), ("rejoin",)),
    _Target("{component}", ("stop", "kill", "freeze"), ("start", "thaw")),
    _Target("links of {component}", ("cut", "delay"), ("mend",)),
    _Target("certificate of {component}", ("certify",)),
    _Target("space of {component}", ("fill",), ("relieve",)),
)


def journalled(
    cluster: str, faults: Faults, journal: Journal | None, injected: list[InjectedFault]
) -> Faults:
    """Wraps the faults so that a ``journal`` has each before its injection, and ``injected`` after it."""
    return cast("Faults", JournalledFaults(cluster, faults, journal, injected))


class JournalledFaults:
    """The faults of one cluster, with every method of `pytest_k8sha.clusters.providers.base.Faults`."""

    def __init__(
        self, cluster: str, faults: Faults, journal: Journal | None, injected: list[InjectedFault]
    ) -> None:
        self._injected = injected
        self._cluster = cluster
        self._faults = faults
        self._journal = journal
        self._open: dict[tuple[str, int], list[int]] = {}

    def __getattr__(self, name: str) -> Any:
        """Returns a method of the provider's faults. One of `_TARGETS` is wrapped, so that it opens
        a journal entry before it injects a fault, and closes the target's entries after it undoes
        one.
        """
        method = getattr(self._faults, name)
        target = next(
            (target for target in _TARGETS if name in (*target.inject, *target.undo)), None
        )
        if target is None:
            return method

        # The protocol's signature gives names to the arguments, which fill the target's name.
        signature = inspect.signature(
            getattr(Faults, name, None) or getattr(SupportsPartitions, name)
        )

        def call(*args: Any, **kwargs: Any) -> Any:
            arguments = signature.bind(self, *args, **kwargs).arguments
            on = target.name.format_map(arguments)
            member = arguments.get("member", 0)
            if self._journal and name in target.inject:
                number = self._journal.intent("fault", cluster=self._cluster, on=on, member=member)
                self._open.setdefault((on, member), []).append(number)

            result = method(*args, **kwargs)
            if name in target.inject:
                self._note(arguments)
            if self._journal and name in target.undo:
                self._journal.gone(self._open.pop((on, member), []))
            return result

        return call

    def _note(self, arguments: Mapping[str, Any]) -> None:
        """Logs a fault on the control plane or on a node. One on a pod is logged by its experiment."""
        if "component" in arguments:
            self._injected.append(InjectedFault())
        elif not (arguments.get("container") or arguments.get("pod")):
            self._injected.append(InjectedFault([ObjectRef("Node", arguments["node"])]))

    def heal(self) -> None:
        self._faults.heal()
        if self._journal:
            self._journal.gone([number for numbers in self._open.values() for number in numbers])
        self._open.clear()
