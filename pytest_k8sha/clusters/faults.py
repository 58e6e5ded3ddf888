"""Faults that are journalled before injection, so that `k8sha recover` can undo them after a crash."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, cast

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import (
        Address,
        Faults,
        SupportsPartitions,
    )
    from pytest_k8sha.core.safety.journal import Journal


@dataclass(frozen=True)
class InjectedFault:
    """A fault that took effect. ``targets`` are pods and nodes; without any, it concerns the whole cluster."""

    targets: Sequence[ObjectRef] = ()
    at: float = field(default_factory=clock.now)


class JournalledFaults:
    """The `Faults` of a cluster's provider. The ``journal`` has each fault from before its injection until it is
    undone. ``injected`` gets those on nodes and on the control plane; an experiment adds those on pods."""

    def __init__(
        self, cluster: str, provider: Faults, journal: Journal | None, injected: list[InjectedFault]
    ) -> None:
        self.provider = provider
        self._cluster = cluster
        self._journal = journal
        self._injected = injected
        self._open: dict[tuple[str, int], list[int]] = {}

    def begin(self, on: str, member: int = 0) -> None:
        """Journals a fault that the provider's ``heal`` undoes. ``on`` names its target."""
        if self._journal:
            number = self._journal.intent("fault", cluster=self._cluster, on=on, member=member)
            self._open.setdefault((on, member), []).append(number)

    def end(self, on: str, member: int = 0) -> None:
        """Journals that the faults on a target are undone."""
        if self._journal:
            self._journal.gone(self._open.pop((on, member), []))

    def heal(self) -> None:
        self.provider.heal()
        for on, member in list(self._open):
            self.end(on, member)

    # Nodes

    @contextmanager
    def _on_node(self, on: str, node: str) -> Iterator[None]:
        self.begin(on)
        yield
        self._injected.append(InjectedFault([ObjectRef("Node", node)]))

    def stop_heartbeat(self, node: str) -> None:
        with self._on_node(f"heartbeat of {node}", node):
            self.provider.stop_heartbeat(node)

    def resume_heartbeat(self, node: str) -> None:
        self.provider.resume_heartbeat(node)
        self.end(f"heartbeat of {node}")

    def stop_kubelet(self, node: str) -> None:
        with self._on_node(f"kubelet of {node}", node):
            self.provider.stop_kubelet(node)

    def start_kubelet(self, node: str) -> None:
        self.provider.start_kubelet(node)
        self.end(f"kubelet of {node}")

    def partition(
        self,
        node: str,
        pod: str,
        addresses: Sequence[Address],
        name: str = "",
        direction: str = "both",
    ) -> None:
        self.begin(f"network of {node} {pod}{name}")
        cast("SupportsPartitions", self.provider).partition(node, pod, addresses, name, direction)
        if not pod:
            self._injected.append(InjectedFault([ObjectRef("Node", node)]))

    def reaches(self, node: str, pod: str, addresses: Sequence[Address]) -> list[Address]:
        return cast("SupportsPartitions", self.provider).reaches(node, pod, addresses)

    def rejoin(self, node: str, pod: str, name: str = "") -> None:
        cast("SupportsPartitions", self.provider).rejoin(node, pod, name)
        self.end(f"network of {node} {pod}{name}")

    # Containers

    def kill_container(self, node: str, container: str) -> None:
        # The kubelet starts it again by itself, and a freeze has ended with its processes.
        self.provider.kill_container(node, container)
        self.end(f"container {container} on {node}")

    def freeze_container(self, node: str, container: str) -> None:
        self.begin(f"container {container} on {node}")
        self.provider.freeze_container(node, container)

    def is_frozen(self, node: str, container: str) -> bool:
        return self.provider.is_frozen(node, container)

    def thaw_container(self, node: str, container: str) -> None:
        self.provider.thaw_container(node, container)
        self.end(f"container {container} on {node}")

    # The control plane

    @contextmanager
    def _on_member(self, on: str, member: int) -> Iterator[None]:
        self.begin(on, member)
        yield
        self._injected.append(InjectedFault())

    def stop(self, component: str, member: int = 0) -> None:
        with self._on_member(component, member):
            self.provider.stop(component, member)

    def kill(self, component: str, member: int = 0) -> tuple[float, float] | None:
        with self._on_member(component, member):
            return self.provider.kill(component, member)

    def start(self, component: str, member: int = 0) -> None:
        self.provider.start(component, member)
        self.end(component, member)

    def freeze(self, component: str, member: int = 0) -> None:
        with self._on_member(component, member):
            self.provider.freeze(component, member)

    def thaw(self, component: str, member: int = 0) -> None:
        self.provider.thaw(component, member)
        self.end(component, member)

    def cut(self, component: str, member: int = 0) -> None:
        with self._on_member(f"links of {component}", member):
            self.provider.cut(component, member)

    def delay(self, component: str, member: int, seconds: float) -> None:
        with self._on_member(f"links of {component}", member):
            self.provider.delay(component, member, seconds)

    def mend(self, component: str, member: int = 0) -> None:
        self.provider.mend(component, member)
        self.end(f"links of {component}", member)

    def certify(self, component: str, member: int, seconds: float) -> None:
        with self._on_member(f"certificate of {component}", member):
            self.provider.certify(component, member, seconds)

    def fill(self, component: str, member: int = 0) -> None:
        with self._on_member(f"space of {component}", member):
            self.provider.fill(component, member)

    def relieve(self, component: str, member: int = 0) -> None:
        self.provider.relieve(component, member)
        self.end(f"space of {component}", member)

    def halted(self, component: str, member: int = 0) -> bool:
        return self.provider.halted(component, member)

    def member_of(self, identity: str) -> int | None:
        return self.provider.member_of(identity)

    def running(self, component: str) -> tuple[int, ...]:
        return self.provider.running(component)

    def instance(self, component: str, member: int = 0) -> str:
        return self.provider.instance(component, member)
